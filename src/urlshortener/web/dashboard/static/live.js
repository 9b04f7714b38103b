// The page "Live". It uses `complain`, `isReading` and `isUpdating` from script.js.
document.addEventListener("htmx:beforeRequest", (event) => {
  if (event.target.id !== "live") return;
  const isInUse = isReading(event.target) || Boolean(event.target.querySelector("a:focus-visible"));
  document.getElementById("paused").hidden = !(isInUse && isUpdating());
  if (isInUse || !isUpdating() || event.target.querySelector(":is(a, summary):active")) event.preventDefault();
});

// The technical details open when a problem begins. They stay open until the reader closes them.
let previousDetails;
document.addEventListener("htmx:beforeSwap", ({ target }) => {
  if (target.id === "live") previousDetails = document.getElementById("technical-details");
});
document.addEventListener("htmx:afterSwap", ({ target }) => {
  if (target.id !== "live") return;
  const details = document.getElementById("technical-details");
  details.open = previousDetails.open || details.open && !("problem" in previousDetails.dataset);
  complain(""); // the service answers again
});

// If an update fails, the page must not go on showing that everything works.
for (const name of ["htmx:sendError", "htmx:responseError"]) {
  document.addEventListener(name, ({ target }) => {
    if (target.id !== "live") return;
    for (const value of target.querySelectorAll("dd")) {
      value.lastChild.textContent = ` ${target.dataset.unknown}`; // after the name of a system
      value.classList.remove("saved", "error");
    }
    target.querySelector(".live-summary")?.remove();
  });
}
