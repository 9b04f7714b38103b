// The page "Tags".

// The clicks of a period are loaded one row at a time, so only the browser can sort them.
function sortTags() {
  const body = document.querySelector("[data-sorted] tbody");
  if (!body || body.querySelector("td > span")) return; // wait for the last row
  const count = (row) => row.querySelector("data")?.value ?? -1;
  const focused = document.activeElement;
  body.append(...[...body.rows].sort((a, b) => count(b) - count(a)));
  focused.focus({ preventScroll: true });
}

// In the HTML, these links would exceed the size limit. Without scripts, the page of a tag has the same form.
function addTagEditLinks() {
  const template = document.getElementById("edit-tag");
  for (const row of template ? document.querySelectorAll(".tags tr:not(:has(.screen))") : []) {
    const cell = Object.assign(row.insertCell(), { className: "screen" });
    const tag = row.querySelector(".tag");
    if (!tag) continue;
    cell.append(template.content.cloneNode(true));
    cell.lastChild.href = `${tag.href}${tag.search ? "&" : "?"}edit=1`;
    cell.lastChild.ariaLabel += tag.textContent;
  }
}

document.addEventListener("htmx:afterRequest", sortTags);
document.addEventListener("htmx:load", addTagEditLinks);
// The page and its rows may have arrived before this script.
addTagEditLinks();
sortTags();
