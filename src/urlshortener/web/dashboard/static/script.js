// Makes the pages more convenient. Everything except copying works without this script.
// It is served in one file with htmx, in strict mode (see render.py).
// Do not nest template literals: the minifier (rjsmin) does not support that.

Object.assign(htmx.config, {
  // The Content-Security-Policy forbids inline styles and `eval`.
  includeIndicatorStyles: false, attributesToSettle: [], allowEval: false,
  defaultSettleDelay: 0, // with a delay, htmx would ignore what is typed or clicked right after a page appears
  historyCacheSize: 0, refreshOnHistoryMiss: true,
});

// The page contains the texts of this script in the language of the reader, see layout.html.
const texts = () => document.getElementById("texts").dataset;
const announce = (text) => { document.getElementById("announcement").textContent = text; };
const complain = (text) => { document.getElementById("complaint").textContent = text; };

async function copy(text) {
  try {
    await navigator.clipboard.writeText(text);
    return true;
  } catch { // without TLS, browsers have no clipboard object
    const focused = document.activeElement;
    const field = document.createElement("textarea");
    field.value = text;
    document.body.append(field);
    field.select();
    const isCopied = document.execCommand("copy");
    field.remove();
    focused.focus();
    return isCopied;
  }
}

// WebKit allows copying only during a click or a key press. So copying a new link starts before the response arrives.
const newLinkButton = () => document.querySelector("[data-copy][data-new]");
let pendingCopy;

document.addEventListener("htmx:beforeSend", ({ detail: { elt, xhr } }) => {
  if (!elt.matches(".shorten") || !navigator.clipboard?.write) return;
  const previous = newLinkButton();
  const text = new Promise((resolve, reject) => xhr.addEventListener("loadend", () => {
    const button = newLinkButton();
    pendingCopy = undefined;
    if (button && button !== previous) resolve(new Blob([button.dataset.copy], { type: "text/plain" })); else reject();
  }));
  text.catch(() => {}); // without a new link, the clipboard keeps its content
  pendingCopy = navigator.clipboard.write([new ClipboardItem({ "text/plain": text })]).then(() => true, () => false);
});

async function copyFrom(button, pendingCopy) {
  const view = button.dataset.path ?? document.getElementById("links")?.dataset.view ?? "";
  const text = button.dataset.copy || new URL(view, location).href;
  const isCopied = (pendingCopy && await pendingCopy) || await copy(text);
  if (!isCopied) return complain(texts().copyFailed);
  if (document.getElementById("complaint").textContent === texts().copyFailed) complain("");
  button.dataset.label ??= button.textContent;
  button.style.minWidth = `${button.offsetWidth}px`; // so that the next button does not move under the pointer
  button.lastChild.textContent = texts().copied;
  announce(texts().copiedName.replace("{}", () => button.dataset.name ?? text));
  setTimeout(() => { button.lastChild.textContent = button.dataset.label; }, 3000);
}

// htmx replaces the body, and with it the link to a page's own styles. Without a copy in the head, the page would
// flicker after each action. The copy also applies to later pages, so its rules must not match anything there.
function keepPageStyles() {
  const link = document.querySelector("body link[rel=stylesheet]");
  if (link && ![...document.head.children].some(({ href }) => href === link.href)) document.head.append(link.cloneNode());
}

function prepare(root) {
  keepPageStyles();
  for (const button of root.querySelectorAll("[data-copy], [data-print], [data-scripted]")) button.hidden = false;
  for (const button of root.querySelectorAll(".links .icon[data-copy]")) button.title = button.ariaLabel;
  for (const button of root.querySelectorAll("[data-share]")) button.hidden = !navigator.share;
  for (const link of root.querySelectorAll("header nav a")) {
    const prefixes = link.pathname === "/ui" ? ["/ui/links/", "/ui/schedule/"] : [`${link.pathname}/`];
    const isParent = prefixes.some((prefix) => location.pathname.startsWith(prefix));
    link.ariaCurrent = link.pathname === location.pathname ? "page" : isParent ? "true" : null;
  }
  showHost();
  addRowMenus();
  prepareTagField();
  rememberList();
  highlightMatches();
  showSelection();
  showShortcuts();
  showUsedFromHints(root);
  for (const notice of root.querySelectorAll("[data-assumed-origin]")) notice.hidden = notice.dataset.assumedOrigin === location.origin;
}

// Wide windows show the host before each code, unless it would leave no room for titles.
const MAX_HOST_LENGTH = 24;

function showHost() {
  const host = document.querySelector("#links .icon[data-copy]")?.dataset.copy.split("/")[2];
  if (host?.length <= MAX_HOST_LENGTH) document.documentElement.style.setProperty("--host", `"${host}"`);
}

document.addEventListener("click", (event) => {
  const button = event.target.closest("[data-copy]");
  if (button) copyFrom(button);
  const url = event.target.dataset.share;
  if (url) navigator.share({ url }).catch(() => {}); // the user may cancel
  if (event.target.closest("[data-print]")) print();
  if (event.target.closest("[data-select-none]")) selectNone();
  if (event.target.id === "complaint") complain("");
});

document.addEventListener("keydown", ({ key }) => { if (key === "Escape") complain(""); });

// The page "Tags" begins to load its rows before tags.js has arrived, so their errors are handled here.
document.addEventListener("htmx:afterRequest", ({ target, detail }) => {
  if (target.matches(".tags td[colspan]") && !detail.successful) target.textContent = "–";
});

function setAndFireInput(field, state) {
  Object.assign(field, state);
  field.dispatchEvent(new Event("input", { bubbles: true }));
}

function selectPage(isSelected) {
  for (const box of document.querySelectorAll(".links [type=checkbox]")) setAndFireInput(box, { checked: isSelected });
}

// The box above the list shows whether all, some or none of its links are selected.
function showSelection() {
  const box = document.getElementById("select-all");
  if (!box) return;
  document.getElementById("press-again").hidden = true;
  box.checked = !document.querySelector(".links [type=checkbox]:not(:checked)");
  box.indeterminate = !box.checked && Boolean(document.querySelector(".links :checked"));
}

// The page shows this number only with CSS.
function announceSelection() {
  announce(`${document.querySelector("[data-count]").dataset.count} ${document.querySelectorAll(".links :checked").length}`);
}

function selectNone() {
  document.querySelector(".links :checked")?.focus(); // the button is about to disappear
  for (const box of document.querySelectorAll("#links :checked")) setAndFireInput(box, { checked: false });
  showSelection();
  announceSelection();
}

// "Select all links that match" checks every link on the page. Unchecking a link also unchecks this box.
document.addEventListener("change", ({ target }) => {
  if (!target.matches("#links [type=checkbox]")) return;
  if (target.id === "select-all" || target.name === "all" && target.checked) selectPage(target.checked);
  if (!target.checked) for (const box of document.querySelectorAll("#selected [type=checkbox]")) box.checked = false;
  showSelection();
  if (target.name !== "all") announceSelection();
});

// In the form for the selected links, Enter presses a hidden button. Press the button after the field instead.
document.addEventListener("click", (event) => {
  if (!event.target.matches("#selected > button[hidden]")) return;
  event.preventDefault();
  document.querySelector("#selected span:focus-within > button")?.click();
});

// On a phone, the expiry fields may open below the viewport.
document.addEventListener("toggle", ({ target }) => {
  if (target.matches("#selected .foldable details[open]")) target.closest("#selected").scrollIntoView({ block: "nearest" });
}, true);

// ---- overlapping requests

// A late response would replace the next page or its URL. So cancel pending requests when a page arrives, except those
// for pages that were requested after it.
const pendingRequests = new Set();
const isSendingForm = () => [...pendingRequests].some((request) => request.requestConfig.verb !== "get");

document.addEventListener("htmx:beforeSend", ({ detail, target }) => {
  // Without this attribute, htmx does not update the URL if the link is replaced before its page arrives.
  if (detail.boosted) target.setAttribute("hx-push-url", "true");
  pendingRequests.add(Object.assign(detail, { sentAt: performance.now() }));
  detail.xhr.addEventListener("readystatechange", () => {
    if (detail.xhr.readyState === XMLHttpRequest.DONE) pendingRequests.delete(detail);
  });
});

document.addEventListener("htmx:afterSwap", ({ detail: page }) => {
  if (!page.boosted) return;
  for (const { boosted, sentAt, xhr } of pendingRequests) if (!boosted || sentAt < page.sentAt) xhr.abort();
});

// Send one form at a time. A queued form could include later input, and its response could replace an unread page.
// While the undo preview is skipping a link, its other URLs are outdated too.
document.addEventListener("htmx:confirm", (event) => {
  if (event.detail.verb === "get" && !event.target.matches("main:has(#skip.htmx-request) *")) return;
  complain(isSendingForm() ? texts().busy : "");
  if (isSendingForm()) event.preventDefault();
});

// A double click on a control is one action, even if the first click has put something else under the pointer.
// Its second `mousedown` is ignored too, because it would move the focus.
// The initial value makes this also apply if the first click was on the previous page.
let clickedControl = document.head;
for (const name of ["mousedown", "click"]) {
  document.addEventListener(name, (event) => {
    if (event.detail === 1) clickedControl = event.target.closest("a, button, summary");
    if (event.detail < 2 || !clickedControl || clickedControl.contains(event.target) && !isSendingForm()) return;
    event.preventDefault();
    event.stopPropagation();
  }, true);
}

// While the button of a form is disabled, the browser ignores Enter without any event for the form.
document.addEventListener("keydown", ({ isComposing, key, target }) => {
  const isSubmitting = key === "Enter" && !isComposing && target.matches("[method=post] input");
  if (isSubmitting && isSendingForm() && changedSinceRequest.size) complain(texts().busy);
});

// A search waits until the response to a form has arrived. Otherwise, that response would restore the earlier list.
const SEARCH_FORM = "[role=search]";
const unappliedFilters = new Set(); // the fields of the search form that were changed after the list was requested
const isSearch = ({ target }) => target?.id === "links";
let isSendingDelayedSearch = false;

document.addEventListener("htmx:confirm", (event) => {
  if (!isSearch(event.detail) || !isSendingForm()) return;
  event.preventDefault();
  for (const field of changedSinceRequest) if (field.closest("#links")) changedSinceRequest.delete(field);
});

document.addEventListener("htmx:beforeSend", ({ detail }) => {
  if (detail.requestConfig.verb === "get") return;
  for (const request of pendingRequests) if (isSearch(request)) request.xhr.abort();
  detail.xhr.addEventListener("loadend", sendDelayedSearch);
});

function sendDelayedSearch() {
  if (!unappliedFilters.size) return;
  for (const field of unappliedFilters) changedSinceRequest.delete(field);
  isSendingDelayedSearch = true; // so that input after the change of a filter is kept
  document.querySelector(SEARCH_FORM)?.requestSubmit();
  isSendingDelayedSearch = false;
}

// "Undo" returns to the current view, which a search may have changed.
document.addEventListener("htmx:configRequest", ({ detail }) => {
  if (detail.elt.matches("#undo")) detail.path = `/ui/change${location.search}`;
});

// ---- unsaved input

// A hidden field contains the saved or initial value of each field, unless that value is empty. See link_form.py.
const savedField = (field) => field.form.elements[`shown_${field.name}`];
const textOf = (field) => (field.type === "checkbox" && !field.checked ? "" : field.value);
const hasDefault = (field) => field.selectedOptions?.[0].defaultSelected
  ?? (field.type === "checkbox" ? field.checked === field.defaultChecked : field.value === field.defaultValue);
// A value that the server suggested, such as an old target, counts as input only after it is edited.
const isSuggested = (field) => "suggested" in field.form.dataset && hasDefault(field);

function editedFields(form) {
  const fields = [...document.querySelectorAll(`${form} [name]:not(button, [type=hidden], [hidden] *)`)];
  return fields.filter((field) => !isSuggested(field) && textOf(field) !== (savedField(field)?.value ?? ""));
}

const isUnfinished = () => isSendingForm() || Boolean(document.querySelector("form[hx-trigger^=load] progress"));
const hasUnsavedInput = () => isUnfinished() || editedFields(":is(.settings, #target-form)").length > 0
  || Boolean(document.querySelector(".cells, .while-sending") || document.querySelector("#table")?.value);
const confirmLeaving = () => confirm(isUnfinished() ? texts().unfinished : texts().discard);

let mayDiscard = false;
let shownUrl = location.href;

addEventListener("beforeunload", (event) => {
  if (hasUnsavedInput() && !mayDiscard) event.preventDefault();
});

document.addEventListener("htmx:afterSettle", () => { shownUrl = location.href; });

// After Back or Forward, the URL has already changed, and htmx is about to reload the page.
addEventListener("popstate", (event) => {
  if (!event.state?.htmx || !hasUnsavedInput()) return;
  mayDiscard = confirmLeaving();
  if (mayDiscard) return;
  event.stopImmediatePropagation();
  history.pushState(event.state, "", shownUrl);
});

// ---- keeping input when htmx replaces a page or the list

const KEPT_FORM = ":is(.settings, .shorten)"; // all unsaved input is kept
const KEPT_WHILE_WAITING = `:is(${KEPT_FORM}, .fields, #links, #target-form) *, #search, #tag-filter`; // input is kept if it came after the request
const changedSinceRequest = new Set();
let keptFields = [];
let fieldInUse; // the kept field that has the focus
let keptComplaint = "";

const pageOf = (url) => [url.pathname, url.searchParams.get("tab"), url.searchParams.get("restore")].join();
const replacesFields = (request) => request.boosted || isSearch(request);

document.addEventListener("htmx:beforeRequest", ({ detail }) => {
  if (replacesFields(detail) && !isSendingForm() && !isSendingDelayedSearch) changedSinceRequest.clear();
});

document.addEventListener("input", ({ target }) => {
  if (target.matches(KEPT_WHILE_WAITING)) changedSinceRequest.add(target);
  if (target.closest(SEARCH_FORM)) unappliedFilters.add(target);
});

// Keep what was changed while waiting. If the same page is loaded again, for example with another filter, keep unsaved
// input too. Ask before another page is loaded. An earlier selection is not kept, because it may be out of sight.
document.addEventListener("htmx:beforeSwap", (event) => {
  const { boosted, requestConfig, shouldSwap, xhr } = event.detail;
  if (!shouldSwap || !replacesFields(event.detail)) return;
  const isSamePage = pageOf(new URL(xhr.responseURL)) === pageOf(new URL(location));
  const isGet = requestConfig.verb === "get";
  if (!boosted) keptFields = [...changedSinceRequest].filter((field) => event.target.contains(field));
  else if (requestConfig.elt.matches(`${KEPT_FORM}, #target-form`)) keptFields = [...changedSinceRequest];
  else if (isSamePage && !isUnfinished()) keptFields = [...editedFields(KEPT_FORM), ...changedSinceRequest];
  else if (isGet && hasUnsavedInput() && !confirmLeaving()) event.preventDefault();
  if (!isGet) keptFields.push(...unappliedFilters);
  fieldInUse = keptFields.find((field) => field === document.activeElement);
  // An action clears the selection, unless somebody is already typing another action for the same links.
  const isSameSelection = !keptFields.some((field) => field.closest(`.links, ${SEARCH_FORM}`));
  if (boosted && isSameSelection && fieldInUse?.closest("#selected")) keptFields.unshift(...document.querySelectorAll(".links :checked"));
  keptComplaint = isGet ? "" : document.getElementById("complaint").textContent; // for example, about an ignored form
});

function replacementOf({ id, name, value }) {
  return document.getElementById(id) ?? document.querySelector(
    name === "code" ? `.links [value="${CSS.escape(value)}"]` : `:is(${KEPT_FORM}, ${SEARCH_FORM}) [name="${name}"]`);
}

document.addEventListener("htmx:afterSettle", ({ detail }) => {
  if (!replacesFields(detail)) return;
  if (keptComplaint) complain(keptComplaint);
  for (const field of unappliedFilters) if (detail.boosted || !changedSinceRequest.has(field)) unappliedFilters.delete(field);
  for (const old of keptFields.splice(0)) {
    const field = replacementOf(old);
    field?.closest("details")?.setAttribute("open", "");
    if (field) setAndFireInput(field, { value: old.value, checked: old.checked });
  }
  showSelection();
  // The form for the selected links is visible only now, after they have been checked.
  const field = fieldInUse && replacementOf(fieldInUse);
  field?.focus();
  if (Number.isInteger(fieldInUse?.selectionStart)) field?.setSelectionRange(fieldInUse.selectionStart, fieldInUse.selectionEnd);
});

// ---- forms

// Larger files would be refused only after they were sent.
document.addEventListener("change", (event) => {
  const file = event.target.files?.[0];
  if (!file || file.size <= event.target.dataset.maxBytes) return;
  complain(event.target.dataset.tooLarge);
  event.target.value = "";
});

// A file can be dropped anywhere on a page with a file field. Otherwise, the browser would leave the page to open it.
for (const name of ["dragover", "drop"]) {
  document.addEventListener(name, (event) => {
    const field = document.querySelector("[type=file]");
    if (!field || !event.dataTransfer.types.includes("Files")) return;
    event.preventDefault();
    if (name === "dragover") return;
    field.files = event.dataTransfer.files;
    field.dispatchEvent(new Event("change", { bubbles: true }));
  });
}

// Links to a field focus it. Without a fragment in the URL, the browser also focuses fields with an error later.
document.addEventListener("click", (event) => {
  const link = event.target.closest("a[href^='#']");
  if (!link) return;
  event.preventDefault();
  const target = document.querySelector(link.matches(".skip-link") ? "main h1" : link.hash);
  if (target.tabIndex < 0) target.tabIndex = -1; // makes a heading focusable
  target.closest("details")?.setAttribute("open", "");
  target.focus({ preventScroll: true });
  (target.closest(".settings details") ?? target).scrollIntoView();
});

// When a section is opened, its content may be outside the viewport or behind the "Save" button.
document.addEventListener("toggle", ({ target }) => {
  const isOpenedByUser = target.open && target.firstElementChild.matches(":focus, :hover");
  if (isOpenedByUser && target.matches(".danger, .settings details")) target.scrollIntoView({ block: "nearest" });
  if (isOpenedByUser && target.matches("#downloads, #share")) target.lastElementChild.scrollIntoView({ block: "nearest" });
}, true);

// On phones, "Export & share" also opens "Share view", which saves a tap.
document.addEventListener("click", ({ target }) => {
  if (!target.matches("#extras:not([open]) > summary")) return;
  const share = document.getElementById("share");
  share.open = true;
  setTimeout(() => share.lastElementChild.scrollIntoView({ block: "nearest" })); // after the browser has shown it
});

// Typing replaces the name of a tag, and the campaign source that was copied from another link, until they are edited.
function selectOldText() {
  const field = document.querySelector(":is(#new-name, #utm_source[autofocus]):focus");
  if (field && hasDefault(field)) field.select();
}
document.addEventListener("focusin", selectOldText);
selectOldText();

const SCREEN_READER_DELAY_MS = 250; // time for a screen reader to notice a new page
const currentPeriod = () => [...document.querySelectorAll(".periods > [aria-current]")].find((each) => each.checkVisibility());

function moveCaretToEnd(field) {
  if (field?.matches("textarea")) field.selectionStart = field.value.length;
}

document.addEventListener("DOMContentLoaded", () => moveCaretToEnd(document.getElementById(location.hash.slice(1))));

document.addEventListener("htmx:afterSettle", (event) => {
  if (!event.detail.boosted || fieldInUse) return; // outside the field, the next keys would be shortcuts
  const saved = document.getElementById("saved");
  // After Enter in a field, the result may be outside the window.
  (saved ?? document.querySelector(".settings .field:has(.error), .settings .error"))?.scrollIntoView({ block: "nearest" });
  // A screen reader notices that htmx has replaced the page only if the focus moves.
  // With `autofocus`, it would move too early, and Orca would continue to read somewhere else.
  const first = document.querySelector("[data-read-first]:not([hidden] *)");
  const didBulkAction = staysInList && document.activeElement.matches("#selected:not(:has(.error)) input");
  if (first || didBulkAction) document.activeElement.blur(); // htmx has returned the focus to the form
  const row = staysInList ? listedLinks()[lastRow] : null;
  const period = event.detail.requestConfig.elt.closest(".periods") && currentPeriod();
  const change = document.getElementById(event.detail.requestConfig.elt.closest(".of-day form")?.closest("li").id);
  const start = saved ?? first ?? row ?? period ?? change ?? document.getElementById(event.detail.pathInfo?.anchor) ?? document.querySelector("h1");
  const result = document.querySelector("p.message, #undo:not(:focus-within) p, #saved")?.firstChild;
  const messages = [result, document.querySelector("main p[role=alert]")];
  const moveFocus = () => {
    removeEventListener("keydown", moveFocus, true);
    if (!start || document.activeElement !== document.body) return;
    if (!start.matches("a, button, input, textarea")) start.tabIndex = -1;
    start.focus({ preventScroll: true });
    moveCaretToEnd(start);
  };
  if (start === row) addEventListener("keydown", moveFocus, true); // a key press ends the delay
  setTimeout(() => {
    moveFocus();
    // Screen readers ignore messages that arrive with the page, so insert them again.
    setTimeout(() => messages.forEach((each) => each?.replaceWith(each.cloneNode(true))), SCREEN_READER_DELAY_MS);
  }, SCREEN_READER_DELAY_MS);
});

document.addEventListener("htmx:afterSettle", (event) => {
  if (event.target.id === "links") announce(document.querySelector("#total, #links .empty p")?.textContent ?? "");
});

// ---- tag fields

// The tags move to a hidden field, and each gets a button that removes it. The visible field is for the next tag.
// The service adds its text too, so a tag is saved even without Enter.
const COMMA = /[,、､，]/;
const splitTags = (text, comma = COMMA) => text.split(comma).map((tag) => tag.trim().toLowerCase().replace(/\s+/g, " ")).filter(Boolean);
const tagField = () => document.getElementById("tags");
const chosenTags = () => splitTags(tagField().nextElementSibling.value, ","); // an existing tag may contain a Japanese comma
const shownTags = () => [...new Set([...chosenTags(), ...campaignTags().map(([tag]) => tag)])];

function setTags(tags) {
  setAndFireInput(tagField().nextElementSibling, { value: [...new Set(tags)].join(", ") });
  announce(shownTags().join(", ") || texts().noTags);
}

const parameterOf = (box) => box.form.elements[`utm_${box.name.replace("_tag", "")}`];

// Returns the campaign parameters that will become tags, each with its checkbox. See link_form.py.
function parameterTags() {
  const boxes = [...tagField().form.querySelectorAll("[name$=_tag]:checked")];
  const tagOf = (box) => splitTags(parameterOf(box).value).join(" ").slice(0, 64).trim();
  return boxes.map((box) => [tagOf(box), box]).filter(([tag]) => tag);
}

// If the tag of a campaign was renamed, the link gets the new name, unless the user types the old one.
const newTagNames = new Map();
const currentName = (tag) => !chosenTags().includes(tag) && newTagNames.get(tag) || tag;
const campaignTags = () => parameterTags().map(([tag, box]) => [currentName(tag), box]);
const LOOKUP_DELAY_MS = 250;
let lookupTimer;

async function lookUpRenamedTags() {
  for (const [tag] of tagField() ? parameterTags() : []) {
    try {
      const response = await fetch(`/ui/tags?renamed=${encodeURIComponent(tag)}`);
      const name = await response.json();
      if (!response.ok || name === (newTagNames.get(tag) ?? null)) continue;
      newTagNames.set(tag, name);
      if (tagField()) showTags();
    } catch { // keep the name that is already known
    }
  }
}

document.addEventListener("input", ({ target }) => {
  if (!target.matches(".campaign input")) return;
  clearTimeout(lookupTimer);
  lookupTimer = setTimeout(lookUpRenamedTags, LOOKUP_DELAY_MS);
});

function removeTag(name) {
  for (const [tag, box] of campaignTags()) if (tag === name) setAndFireInput(box, { checked: false });
  setTags(chosenTags().filter((tag) => tag !== name));
}

function prepareTagField() {
  const field = tagField();
  if (field?.name !== "tags") return;
  // With autocomplete, Back would restore an earlier value that the buttons do not show.
  field.after(Object.assign(document.createElement("input"), { name: "tags", hidden: true, autocomplete: "off", defaultValue: field.value }));
  Object.assign(field, { name: "typed_tag", value: "", placeholder: texts().addTag });
  showTags();
  lookUpRenamedTags();
}

function showTags() {
  for (const button of document.querySelectorAll(".tag-field .tag")) button.remove();
  for (const tag of shownTags()) {
    const button = Object.assign(document.createElement("button"), { type: "button", className: "tag", textContent: tag });
    button.ariaLabel = texts().removeTag.replace("{}", () => tag);
    button.dataset.color = new TextEncoder().encode(tag).reduce((sum, byte) => sum + byte, 0) % 10; // as in labels.py
    tagField().before(button);
  }
  showRenamedTags();
}

function showRenamedTags() {
  for (const note of document.querySelectorAll("[data-renamed]")) {
    const [tag] = parameterTags().find(([, box]) => note.parentElement.contains(parameterOf(box))) ?? [];
    const text = tag && currentName(tag) !== tag ? note.dataset.renamed.replace("{}", () => currentName(tag)) : "";
    if (note.textContent !== text) note.textContent = text; // otherwise, screen readers would repeat it
  }
}

// Add the tags in `text`, and leave `rest` in the field.
function addTags(text, rest = "") {
  const afterCaret = tagField().value.length - tagField().selectionEnd;
  setTags([...chosenTags(), ...splitTags(text)]);
  setAndFireInput(tagField(), { value: rest.trimStart() });
  tagField().selectionEnd = Math.max(0, tagField().value.length - afterCaret);
}

for (const name of ["input", "compositionend"]) {
  document.addEventListener(name, ({ inputType, isComposing, isTrusted, target, type }) => {
    if (target.matches(".tag-field [hidden], .campaign input")) showTags();
    if (target.name !== "typed_tag" || isComposing) return;
    const parts = target.value.split(COMMA);
    const isSuggestion = isTrusted && type === "input" && [undefined, "insertReplacementText"].includes(inputType);
    if (isSuggestion) addTags(target.value);
    else if (parts.length > 1) addTags(parts.slice(0, -1).join(), parts.at(-1));
  });
}

// Cells from a spreadsheet become one tag each. The browser would join them with spaces.
document.addEventListener("paste", (event) => {
  const cells = event.target.name === "typed_tag" ? event.clipboardData.getData("text").split(/[\t\n]/) : [];
  if (cells.length < 2) return;
  event.preventDefault();
  const field = event.target;
  field.setRangeText(cells.join(), field.selectionStart, field.selectionEnd, "end");
  addTags(field.value);
});

// Enter adds a tag. In the empty field, it submits the form, and Backspace makes the last tag editable again.
let isEnterPending = false;

document.addEventListener("keydown", (event) => {
  const { isComposing, key, keyCode, repeat, target } = event;
  const isTagKey = target.name === "typed_tag" && !isComposing && keyCode !== 229; // Safari ends a composition before its Enter
  isEnterPending = isTagKey && key === "Enter";
  if (!isTagKey) return;
  const tags = chosenTags();
  if (key !== "Backspace" || target.value || !tags.length || repeat) return;
  event.preventDefault();
  setAndFireInput(target, { value: tags.pop() });
  setTags(tags);
}, true);

// WebKit inserts a chosen suggestion only after `keydown`, and then sends no `keypress`.
for (const name of ["keypress", "keyup"]) {
  document.addEventListener(name, (event) => {
    if (!isEnterPending || event.target.name !== "typed_tag" || !event.target.value.trim()) return;
    isEnterPending = false;
    event.preventDefault();
    addTags(event.target.value);
  });
}

document.addEventListener("click", ({ target }) => {
  if (!target.matches(".tag-field, .tag-field .tag")) return;
  if (target.matches(".tag")) removeTag(target.textContent);
  tagField().focus();
});

// Otherwise, a double click would move the focus to the next tag, and typing a space would remove it.
document.addEventListener("mousedown", (event) => { if (event.target.matches(".tag-field .tag")) event.preventDefault(); });

// ---- clicks

const clicks = () => document.getElementById("clicks");
const isUpdating = () => !document.hidden && document.getElementById("updating").checked;

let clickedNode;
for (const name of ["click", "auxclick", "contextmenu"]) {
  document.addEventListener(name, () => { clickedNode = getSelection().anchorNode; });
}

// Whether text in a part of the page is selected, or a screen reader has moved the caret there.
function isReading(part) {
  const { anchorNode, isCollapsed } = getSelection();
  const isMoved = anchorNode !== clickedNode && !document.getElementById("why")?.contains(anchorNode);
  return part.contains(anchorNode) && anchorNode !== part && (isMoved || !isCollapsed);
}

// Refresh the clicks only while somebody looks at them, and not while this would disturb them.
const mayRefresh = () => isUpdating() && !isReading(clicks()) && !clicks().querySelector(":focus-visible");

document.addEventListener("htmx:beforeRequest", (event) => {
  if (event.target.id === "clicks" && !mayRefresh()) event.preventDefault();
});

let openDetails = [];

document.addEventListener("htmx:beforeSwap", (event) => {
  if (event.target.id === "clicks") openDetails = [...clicks().querySelectorAll("details[open]")].map((each) => each.id);
});

document.addEventListener("htmx:afterSwap", (event) => {
  if (event.target.id === "clicks") for (const id of openDetails) document.getElementById(id)?.setAttribute("open", "");
});

// Show the numbers of the point that is nearest to the pointer. They are in the table below the graph.
function showPoint(graph, x) {
  const { left, width } = graph.getBoundingClientRect();
  const rows = document.querySelectorAll("#numbers tbody tr");
  const position = Math.min(rows.length - 1, Math.max(0, Math.floor((x - left) / width * rows.length)));
  const names = document.querySelectorAll("#numbers thead th");
  const [time, ...counts] = rows[position].cells;
  const reading = graph.querySelector(".reading");
  reading.textContent = [time.textContent, ...counts.map((each, n) => `${names[n + 1].textContent}: ${each.textContent.trim()}`)].join("\n");
  reading.hidden = false;
  const isLeft = position < rows.length / 2; // then the text is to the right of the point
  reading.style.left = isLeft ? `${(position + 1) / rows.length * 100}%` : "auto";
  reading.style.right = isLeft ? "auto" : `${(1 - position / rows.length) * 100}%`;
  const pointed = graph.querySelector(".pointed");
  pointed.setAttribute("x", position);
  pointed.setAttribute("width", 1);
}

function hidePoint() {
  const reading = document.querySelector(".reading:not([hidden])");
  if (!reading) return;
  reading.hidden = true;
  document.querySelector(".pointed").setAttribute("width", 0);
}

for (const name of ["pointermove", "pointerdown"]) {
  document.addEventListener(name, (event) => {
    const graph = event.target.closest?.(".graph");
    if (graph) showPoint(graph, event.clientX); else hidePoint();
  });
}

// Messages refer to the submitted text, so remove them when it is edited.
document.addEventListener("input", (event) => {
  if (event.isTrusted) complain("");
  event.target.form?.querySelector(".saved")?.remove();
  if (event.isTrusted && event.target.id === "code") document.querySelector("[name=suggested_code]")?.remove();
});

// An earlier "Saved." must not remain if saving fails this time.
document.addEventListener("submit", (event) => event.target.querySelector(".saved")?.remove());

// ---- list of links

// After an action on some links, the list keeps its position in the window.
const LIST_ACTION_FORMS = "#selected, #restored, #undo, #row-menu, .reselect";
const listTop = () => document.getElementById("links")?.getBoundingClientRect().top;
let staysInList = false;
let keptListTop;

document.addEventListener("htmx:beforeSwap", ({ detail }) => {
  staysInList = detail.requestConfig.elt.matches(LIST_ACTION_FORMS) && new URL(detail.xhr.responseURL).pathname === "/ui";
  keptListTop = staysInList && scrollY ? listTop() : undefined;
  if (staysInList) detail.swapOverride = "innerHTML show:none";
});

document.addEventListener("htmx:afterSettle", () => {
  if (keptListTop !== undefined) scrollBy(0, listTop() - keptListTop);
});

// The checkboxes of "Change target" update the preview, also if one was changed while the previous preview was loading.
function updateTargetPreview() {
  const boxes = [...document.querySelectorAll("#target-form:has([name=previewed_target]) [type=checkbox]")];
  if (!boxes.every(hasDefault)) document.getElementById("preview").click();
}
document.addEventListener("change", ({ target }) => target.matches("#target-form [type=checkbox]") && updateTargetPreview());
document.addEventListener("htmx:afterSettle", updateTargetPreview);

// A browser may translate the visible code, so it is only used for viewers, whose rows have no checkbox.
const codeOf = (row) => row.querySelector("[name=code]")?.value ?? row.querySelector(".name > *").textContent;

// All rows share one menu, which keeps the page small. Without scripts, the page of a link has the same actions.
function addRowMenus() {
  const template = document.getElementById("row-menu-button");
  for (const cell of template ? document.querySelectorAll(".row-action:not(:has(.more))") : []) {
    cell.append(template.content.cloneNode(true));
    cell.lastChild.ariaLabel += codeOf(cell.closest("li"));
  }
}

document.addEventListener("click", ({ target }) => {
  if (!target.matches(".row-action .more")) return;
  const menu = target.popoverTargetElement;
  const row = target.closest("li");
  const isDisabled = Boolean(row.querySelector(".disabled"));
  if (menu.elements.code.value !== codeOf(row)) menu.hidePopover(); // it may be open for another row
  menu.elements.code.value = codeOf(row);
  // With `position-try-fallbacks`, WebKit ignores how far the page is scrolled.
  menu.classList.toggle("above", target.getBoundingClientRect().top > innerHeight / 2);
  menu.querySelector("[value=disable]").hidden = isDisabled;
  menu.querySelector("[value=enable]").hidden = !isDisabled;
  for (const link of menu.querySelectorAll("a")) link.href = link.dataset.href.replace("{}", encodeURIComponent(codeOf(row)));
});

document.addEventListener("htmx:afterSwap", ({ detail }) => {
  if (detail.requestConfig?.elt.id === "row-menu") document.querySelector(".reselect")?.remove(); // nothing was selected
});

let composition; // resolves when an input method, such as the Japanese one, has finished its text
document.addEventListener("compositionstart", () => {
  composition = new Promise((resolve) => document.addEventListener("compositionend", () => setTimeout(resolve), { once: true }));
});

// The page contains only a few tags and names. Load the others when somebody is about to use their field.
async function suggestMore({ target: { list } }) {
  if (!list?.dataset.more || "requested" in list.dataset) return;
  list.dataset.requested = "";
  try {
    const more = await (await fetch(list.dataset.more)).json();
    const options = new Map([...more.map((name) => new Option(name)), ...list.options].map((option) => [option.value, option]));
    await composition; // changing the list earlier would make Chromium insert the unconverted text
    list.replaceChildren(...[...options.keys()].sort().map((name) => options.get(name)));
  } catch { // any value can still be typed
    delete list.dataset.requested;
  }
}

for (const name of ["focusin", "pointerover"]) document.addEventListener(name, suggestMore);

// A column heading sends the search form, so that text that was just typed there is kept.
document.addEventListener("click", (event) => {
  const { sort } = event.target.dataset;
  if (!sort || event.ctrlKey || event.metaKey || event.shiftKey || !document.querySelector(SEARCH_FORM).checkValidity()) return;
  event.preventDefault();
  setAndFireInput(document.getElementById("sort"), { value: sort });
  document.querySelector(SEARCH_FORM).requestSubmit();
});

// The filter looks like a menu, but Firefox would open it only on the second click.
document.addEventListener("click", ({ target }) => { if (target.id === "tag-filter") target.showPicker?.(); });

// Convert an offset in an element's text to a text node and an offset in it. Child elements must contain only text.
function locate(element, offset) {
  for (const node of [...element.childNodes].map((child) => child.firstChild ?? child)) {
    if (offset <= node.length) return [node, offset];
    offset -= node.length;
  }
}

function highlightMatches() {
  const search = new URL(document.getElementById("links")?.dataset.view ?? "/", location).searchParams.get("q") ?? "";
  const words = search.replace(/https:\/\/(?:www\.)?([^\s?]*)\S*/g, "$1").match(/[^\s"“”]+/g) ?? []; // rows show shortened URLs
  const ranges = [];
  for (const element of document.querySelectorAll("#links li :is(.name > :first-child, .title, .tag, .target > span)")) {
    for (const word of words) {
      for (const { 0: text, index } of element.textContent.matchAll(new RegExp(word.replace(/\W/g, "\\$&"), "gi"))) {
        const range = new Range();
        range.setStart(...locate(element, index));
        range.setEnd(...locate(element, index + text.length));
        ranges.push(range);
      }
    }
  }
  CSS.highlights?.set("match", new Highlight(...ranges));
}

// "Back to the list" leads to the view that was shown last, and to the row of the link.
document.addEventListener("htmx:configRequest", ({ detail }) => {
  if (detail.elt.matches("[data-row]")) detail.path = sessionStorage.getItem("list") ?? detail.path;
});

function rememberList() {
  const view = document.getElementById("links")?.dataset.view;
  if (view) sessionStorage.setItem("list", view);
  // If the URL is sent to a colleague, it must not show them the result of an action. So a reload removes it too.
  if (view && /[?&](done|deleted)=/.test(location.search)) history.replaceState(history.state, "", view);
}

document.addEventListener("htmx:afterSettle", ({ detail }) => {
  const code = detail.requestConfig?.elt.dataset.row;
  const link = code && listedLinks().find((row) => codeOf(row) === code)?.querySelector("a");
  if (link) setTimeout(() => link.focus()); // after htmx has scrolled to the top
});

// The result of an action stays in view until the next selection or search.
document.addEventListener("input", ({ isTrusted, target }) => {
  if (!isTrusted) return;
  document.querySelector(".message")?.classList.remove("sticky");
  if (target.closest(SEARCH_FORM)) document.querySelector(".reselect")?.remove(); // it would return to the earlier view
});

// Pressing Enter twice must not replace the new link with an error about the empty field.
document.addEventListener("submit", (event) => {
  if (!event.target.matches(".shorten:has(#url:placeholder-shown)") || event.submitter?.name || !newLinkButton()) return;
  event.preventDefault();
  event.stopImmediatePropagation();
}, true);

// Downloads are not swapped into the page.
document.addEventListener("submit", (event) => {
  if ("download" in (event.submitter?.dataset ?? {})) event.stopImmediatePropagation();
}, true);

const splitAtQuery = (url) => url.trim().match(/^([^?#]*)\??([^#]*)(.*)$/s).slice(1);
const parametersOf = (url) => new URLSearchParams(splitAtQuery(url)[1]);

// Show where the link will lead. The service builds an equivalent URL, see link_form.py.
function showTarget(form) {
  const { url } = form.elements;
  const fields = [...form.querySelectorAll("[name^=utm_]")];
  const filled = fields.filter((field) => field.value.trim());
  // A pasted URL with a campaign of its own replaces the saved values.
  const shown = parametersOf(savedField(url)?.value ?? "");
  const hasCampaign = fields.some(({ name }) => parametersOf(url.value).get(name) && !shown.has(name));
  const added = filled.filter((field) => !hasCampaign || field.value !== savedField(field)?.value);
  for (const field of filled) field.classList.toggle("replaced", !added.includes(field));
  const [address, query, fragment] = splitAtQuery(url.value);
  const kept = query.split("&").filter((part) => part && !added.some((field) => field.name === part.split("=")[0]));
  const parameters = added.map((field) => `${field.name}=${encodeURIComponent(field.value.trim())}`);
  const output = form.querySelector("[data-target]");
  output.textContent = `${address}?${[...kept, ...parameters].join("&")}${fragment}`;
  output.parentElement.hidden = !filled.length || !address;
}

document.addEventListener("input", ({ target }) => {
  if (target.matches("#url, [name^=utm_]") && target.form?.querySelector("[data-target]")) showTarget(target.form);
});

// "Valid until" is the last day of the old target, which is easy to get wrong. So show when the new target begins.
function showUsedFromHints(root) {
  for (const url of root.querySelectorAll("details #expired_url, #expired-url")) {
    const { end, expires_at: date = end, expires_at_time: time, remove_dates: removal } = url.form.elements;
    const start = new Date(`${date.value}T${time?.value || "24:00"}Z`); // parsed and formatted as UTC, so it is unchanged
    const format = { dateStyle: "long", timeStyle: time?.value ? "short" : undefined, hourCycle: "h23", timeZone: "UTC" };
    const text = texts().usedFrom.replace("{}", start.toLocaleString(document.documentElement.lang, format));
    const hint = document.getElementById(`${url.id}-hint`);
    hint.dataset.usual ??= hint.textContent;
    hint.textContent = url.value.trim() && start.getTime() > 0 && !removal?.checked ? text : hint.dataset.usual;
  }
}

document.addEventListener("input", ({ target }) => {
  if (target.matches("[name^=expire], [name=remove_dates], #end")) showUsedFromHints(target.form);
});

// "Use again" fills in the fields without a request, because "Shorten" would be ignored until the response arrives.
document.addEventListener("click", (event) => {
  if (!event.target.matches("[name^=fill]")) return;
  event.preventDefault();
  const { form, name, value } = event.target;
  const campaign = new URLSearchParams(value);
  const fields = name === "fill" ? "[name^=utm_]" : "[name^=utm_]:not(#utm_campaign)";
  for (const field of form.querySelectorAll(fields)) setAndFireInput(field, { value: campaign.get(field.name) ?? "" });
});

// Analytics tools treat "Instagram" and "instagram" as different sources, so point out the spelling of other links.
document.addEventListener("input", ({ target }) => {
  if (!target.matches("[name^=utm_][list]")) return;
  const known = [...target.list.options].map((option) => option.value);
  const typed = target.value.trim();
  const usual = !known.includes(typed) && known.find((value) => value.toLowerCase() === typed.toLowerCase());
  target.list.nextElementSibling.textContent = usual ? texts().usualSpelling.replace("{}", () => usual) : "";
});

// The field for the target wraps a long URL, but Enter saves it as in the other fields.
document.addEventListener("keydown", (event) => {
  if (event.key !== "Enter" || event.isComposing || !event.target.matches("textarea#url")) return;
  event.preventDefault();
  event.target.form.requestSubmit();
});

// Arrow keys move through the items of an open menu.
document.addEventListener("keydown", (event) => {
  const menu = document.querySelector(":popover-open");
  if (!menu || event.ctrlKey || event.metaKey || event.altKey || event.target.matches(TEXT_FIELD)) return;
  if (!menu.contains(event.target) && !event.target.matches("body, [popovertarget]")) return; // Tab has left the menu
  const items = [...menu.querySelectorAll("a, button")].filter((item) => item.checkVisibility());
  const current = items.indexOf(document.activeElement);
  const next = { ArrowDown: current + 1, ArrowUp: Math.max(current, 0) - 1, Home: 0, End: -1 }[event.key];
  if (next === undefined) return;
  event.preventDefault();
  items.at(next % items.length).focus();
});

// ---- keyboard shortcuts

// A control names its key in `aria-keyshortcuts`. In the list, the keys of a link work while the link has the focus.
const KEY_NAMES = { Backspace: "Delete" }; // some keyboards have only one of them
const TEXT_FIELD = "input:not([type=checkbox]), select, textarea";
const usesShortcuts = () => localStorage.getItem("shortcuts") !== "off";

function showShortcuts() {
  document.documentElement.classList.toggle("shortcuts", usesShortcuts());
  for (const box of document.querySelectorAll("[data-use-shortcuts]")) box.checked = usesShortcuts();
}

// Shortcuts also reach the collapsed parts of the form for the selected links, and "Back" and "Edit" in narrow windows.
const isUsable = (control) =>
  control.matches(".back > a, .link-header a") || (control.closest("#selected") ?? control).checkVisibility();

function askToPressAgain(key) {
  const button = document.querySelector(`#selected [aria-keyshortcuts=${key}]`);
  if (!button || getComputedStyle(button).display === "none") return selectNone(); // the action does not apply to this link
  const hint = document.getElementById("press-again");
  const values = [button.firstChild.textContent, `/${document.querySelector(".links :checked").value}`, button.lastChild.textContent];
  Object.assign(hint, { key, hidden: false, textContent: hint.dataset.text.replace(/{(\d)}/g, (_, index) => values[index]) });
  announce(hint.textContent);
}

function press(key) {
  const selector = `[aria-keyshortcuts="${CSS.escape(key)}"]`;
  const link = document.activeElement.closest(".links li");
  // Without a selection, these keys select the link that has the focus. A change needs a second key press.
  const isChange = ["d", "r", "Delete"].includes(key);
  const selects = link && (isChange || key === "t") && !document.querySelector(".links :checked");
  if (selects) link.querySelector("[type=checkbox]")?.click();
  const awaitedKey = document.querySelector("#press-again:not([hidden])")?.key ?? key;
  if (isChange && (selects || key !== awaitedKey)) {
    askToPressAgain(key);
    return true;
  }
  const control = link?.querySelector(selector)
    ?? [...document.querySelectorAll(selector)].find((each) => !each.closest(".links") && isUsable(each));
  if (!control) return false;
  if (control.matches("input:not([type=checkbox])")) {
    control.closest("details")?.setAttribute("open", "");
    control.select();
    control.scrollIntoView({ block: "nearest" });
  } else control.click();
  return true;
}

// If the focus is outside the list, `j` and `k` return to the row that last had it.
const listedLinks = () => [...document.querySelectorAll(".links li")];
const focusedRow = () => listedLinks().indexOf(document.activeElement.closest(".links li"));
let lastRow = 0;

document.addEventListener("focusin", () => { if (focusedRow() >= 0) lastRow = focusedRow(); });
document.addEventListener("htmx:beforeSend", ({ detail }) => {
  if (!detail.elt.matches(LIST_ACTION_FORMS)) lastRow = 0;
});

function goToLink(step) {
  const links = listedLinks();
  if (document.activeElement.id === "search") lastRow = 0;
  const afterList = document.querySelector("#links :is(.older .button, .empty .actions > *)"); // follows the last link
  const position = document.activeElement === afterList ? links.length : focusedRow();
  const row = links[position < 0 ? Math.min(lastRow, links.length - 1) : position + step];
  // A deleted link has no page.
  const next = row?.querySelector(".name > a") ?? row?.querySelector("input") ?? (step > 0 && !row ? afterList : null);
  next?.focus();
  return Boolean(next);
}

// After a click on a link's checkbox, the checkbox has the focus. After an action, its row has it.
function openLink() {
  const link = document.querySelector(".links input:focus ~ .name > a:first-child, #links li:focus .name > a:first-child");
  link?.click();
  return Boolean(link);
}

function openShortcuts() {
  const list = document.getElementById("shortcuts");
  list?.showModal();
  list?.querySelector("button").focus({ preventScroll: true }); // with `autofocus`, browsers would try this when the page appears
  list?.scrollTo(0, 0);
  return Boolean(list);
}

// If a field may be showing suggestions, Escape only closes them. Outside the field, letters would be shortcuts.
let previousKey;

function mayShowSuggestions({ list, value }) {
  if (!list || previousKey === "Escape" || !value && previousKey !== "ArrowDown") return false;
  return [...list.options].some((option) => option.value.toLowerCase().includes(value.toLowerCase()));
}

document.addEventListener("keydown", (event) => {
  if (event.isComposing) return;
  if (event.key === "Escape" && mayShowSuggestions(event.target)) event.stopPropagation();
  previousKey = event.key;
}, true);

// A response may remove a field while somebody types in it. The rest of their text must not be taken for shortcuts.
const TYPING_PAUSE_MS = 1000;
let typedAt = -Infinity;

document.addEventListener("pointerdown", () => { typedAt = -Infinity; });

document.addEventListener("keydown", (event) => {
  const isTyping = event.target.matches(TEXT_FIELD) || event.timeStamp - typedAt < TYPING_PAUSE_MS;
  typedAt = isTyping && !["Escape", "Tab", "Enter"].includes(event.key) ? event.timeStamp : -Infinity;
  if (isTyping && !event.target.matches(TEXT_FIELD)) {
    if ([" ", "Enter"].includes(event.key)) event.preventDefault(); // a button such as "Undo" may have the focus now
    return;
  }
  if (event.ctrlKey || event.metaKey || event.altKey || event.isComposing || event.repeat && !"jk ".includes(event.key)) return;
  if (!usesShortcuts() || event.target.closest("dialog[open]") || document.querySelector(":popover-open")) return;
  const isInEmptyUrl = event.target.matches(".shorten #url:placeholder-shown");
  if (event.target.matches(TEXT_FIELD)) {
    if (event.key === "Escape" && document.querySelector("#shortcuts, .settings")) {
      event.preventDefault(); // the browser would empty the search field, but the list would stay filtered
      event.target.blur();
    }
    // The URL field has the focus when the list appears. While it is empty, / and ? are shortcuts: no URL begins with them.
    const isShortcut = isInEmptyUrl && "/?".includes(event.key);
    if (!isShortcut && event.key !== "ArrowDown") return;
  }
  const isInRow = document.activeElement.matches("#links .name > a, .links li"); // a row has the focus after an action
  const actions = {
    "?": openShortcuts, j: () => goToLink(1), k: () => goToLink(-1), Enter: openLink,
    // From the search field, do not move into an outdated list.
    ArrowDown: () => (event.target.id === "search" ? !unappliedFilters.size : isInRow || isInEmptyUrl) && goToLink(1),
    ArrowUp: () => isInRow && goToLink(-1),
    // Holding the key must not scroll the page.
    " ": () => event.target.matches("#links .name > a") && (event.repeat || press("x")),
  };
  const isDone = actions[event.key]?.() ?? press(KEY_NAMES[event.key] ?? event.key);
  if (!isDone) return;
  event.preventDefault(); // do not type the key into the field that now has the focus
  typedAt = -Infinity;
});

document.addEventListener("click", (event) => {
  if (event.target.closest("[data-shortcuts]")) openShortcuts();
});

document.addEventListener("change", (event) => {
  if (!("useShortcuts" in event.target.dataset)) return;
  localStorage.setItem("shortcuts", event.target.checked ? "on" : "off");
  showShortcuts();
});

document.addEventListener("DOMContentLoaded", () => prepare(document));

document.addEventListener("htmx:afterSwap", (event) => {
  prepare(document);
  if (newLinkButton() && event.detail.boosted) copyFrom(newLinkButton(), pendingCopy);
  if (event.target.id === "rest") complain(""); // more QR codes were loaded, perhaps after an error
});

// Show errors without replacing the page, so that nothing typed there is lost.
// During an outage, requests for clicks are repeated without a message.
const loadsClicks = (element) => element.id === "clicks";
document.addEventListener("htmx:sendError", (event) => {
  if (!loadsClicks(event.target)) complain(texts().unreachable);
});
document.addEventListener("htmx:responseError", (event) => {
  if (!loadsClicks(event.target)) complain(errorIn(event.detail.xhr));
});

function errorIn(xhr) {
  try {
    const { detail, status } = JSON.parse(xhr.response);
    return status === 503 ? `${detail} ${texts().tryAgain}` : detail;
  } catch { // a proxy sent this response
    return texts().noAnswer;
  }
}

// Show once why updates fail, for example because the session has ended. Clear the message after a successful update.
let clicksError = "";
document.addEventListener("htmx:afterRequest", ({ target, detail: { xhr } }) => {
  if (!loadsClicks(target) || !xhr.status || xhr.status >= 500) return;
  const error = xhr.status < 400 ? "" : errorIn(xhr);
  if (error !== clicksError) complain(error);
  clicksError = error;
});

// If somebody goes back while the page is still loading, the browser changes the URL but not the page. Then reload it.
const loaded = performance.getEntriesByType("navigation")[0]?.name;
if (history.state?.htmx && URL.canParse(loaded) && new URL(loaded).pathname === location.pathname
    && new URL(loaded).search !== location.search) location.reload();

// WebKit restores earlier pages despite `no-store`, even after signing out.
addEventListener("pageshow", ({ persisted }) => { if (persisted) location.reload(); });

const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
const knownZone = () => document.cookie.match(/(?:^|; )timezone=([^;]*)/)?.[1] ?? "UTC";
const zoneOfPage = knownZone();
document.cookie = `timezone=${zone}; path=/ui; max-age=31536000; samesite=lax`;
if (knownZone() !== zoneOfPage) location.reload();
