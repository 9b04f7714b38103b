// Shows a new password while "Show password" is checked.
document.addEventListener("change", ({ target }) => {
  if (target.id === "show-password") target.form.elements.password.type = target.checked ? "text" : "password";
});
