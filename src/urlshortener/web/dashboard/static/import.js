// The preview of an import. The upload form also loads this script, so it is ready when the preview appears.

// Replacing UTM values or selecting all updates shows a new preview. So does choosing a column, except by keyboard:
// each arrow key would send a request.
let isChoosingByKeyboard = false;
for (const name of ["keydown", "pointerdown"]) {
  document.addEventListener(name, () => { isChoosingByKeyboard = name === "keydown"; });
}
document.addEventListener("change", ({ target }) => {
  const isChosen = target.matches("[name^=column-]") && !isChoosingByKeyboard;
  if (isChosen || target.matches("[name=replace], [name=update_all]")) document.querySelector("[name=check]").click();
});

// The table of an import keeps its position while it is corrected. The page after it begins at the top.
document.addEventListener("htmx:afterSettle", ({ detail }) => {
  if (detail.requestConfig?.elt.matches("form:has(.cells)") && !document.querySelector(".cells")) scrollTo(0, 0);
});

// After an edit, the numbers of valid and invalid rows are unknown.
document.addEventListener("input", ({ target }) => {
  if (!target.matches(".cells *")) return;
  for (const element of document.querySelectorAll("[data-after-edit]")) {
    element.textContent = element.dataset.afterEdit;
    delete element.dataset.afterEdit; // screen readers would announce an alert again after each key
  }
});

// Show "Check again" once an error may have been corrected, either here or in another tab.
const showCheckButton = () => document.querySelector("form:has(.cells)")?.classList.add("can-recheck");
for (const name of ["input", "blur"]) addEventListener(name, showCheckButton);

// Once a row is left out, the number on the button is wrong, so remove it.
document.addEventListener("input", ({ target }) => {
  const button = target.matches("[name=leave_out]") && document.querySelector("[data-create]");
  if (button) button.textContent = button.dataset.create;
});

// The choices in a row no longer apply after its code is edited, and the row may become a new link.
// import.css then changes the label of the button.
document.addEventListener("input", ({ target }) => {
  const choices = target.matches(".cells [name=code]") && target.closest("tr").querySelector("fieldset");
  if (!choices) return;
  choices.disabled = target.value.trim().toLowerCase() !== target.defaultValue.trim().toLowerCase();
});

// The error of a cell no longer applies after it is edited.
document.addEventListener("input", ({ target }) => {
  if (!target.matches(".cells [aria-invalid]")) return;
  for (const name of ["aria-invalid", "aria-describedby"]) target.removeAttribute(name);
  target.nextElementSibling.style.visibility = "hidden"; // without moving the next rows
  if (document.querySelector(".cells [aria-invalid]")) return;
  for (const outdated of document.querySelectorAll("#errors, #error-count, [name=valid], [name=finish]")) {
    outdated.style.visibility = "hidden";
  }
});

// The button in an error message enters the suggested code.
document.addEventListener("click", ({ target }) => {
  if (!target.matches(".cells .error button[value]")) return;
  const field = target.parentElement.previousElementSibling;
  field.value = target.value;
  field.focus();
  field.dispatchEvent(new Event("input", { bubbles: true }));
});
