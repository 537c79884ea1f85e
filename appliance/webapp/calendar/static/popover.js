// Shows an event's details in a popover when the event is clicked. The server renders the content
// (pages/popover.html). Without this file, and on a double click or a click with a modifier key, the
// link opens the event's page.

const MARGIN = 8; // pixels between the popover and the event or the edge of the window
const TIMEOUT_MS = 20_000; // twice the time that the server waits for another office
const isSheet = matchMedia("(max-width: 600px)"); // as in popover.css

/**
 * @typedef {object} Popover
 * @property {HTMLDialogElement} dialog
 * @property {HTMLAnchorElement} link the event in the calendar
 * @property {HTMLAnchorElement} source leads to the copy that is shown; at first, this is link
 * @property {number} clickOffset distance of the click from the link's left edge, in pixels
 * @property {AbortController} [request]
 */

/** @type {Popover | undefined} */
let current;
/** Whether the previous click opened the popover, so that the next one may complete a double click. */
let wasJustOpened = false;

/** @param {EventTarget | null} target */
function eventLinkAt(target) {
  const link = target instanceof Element ? target.closest(".sheet a.event[href]") : null;
  return link instanceof HTMLAnchorElement ? link : null;
}

/**
 * Places the popover beside the event or, if the event is too wide for that, beside the click.
 * @param {Popover} popover
 */
function place({ dialog, link, clickOffset }) {
  dialog.style.left = dialog.style.top = "";
  if (isSheet.matches) return;
  const box = link.getBoundingClientRect(), { offsetWidth: width, offsetHeight: height } = dialog;
  const { clientWidth, clientHeight } = document.documentElement;
  const clickX = box.left + clickOffset;
  const candidates = [box.right + MARGIN, box.left - MARGIN - width, clickX + MARGIN, clickX - MARGIN - width];
  const left = candidates.find((x) => x >= MARGIN && x + width <= clientWidth - MARGIN) ?? (clientWidth - width) / 2;
  dialog.style.left = `${left}px`;
  dialog.style.top = `${Math.max(MARGIN, Math.min(box.top, clientHeight - MARGIN - height))}px`;
}

/**
 * @param {Popover} popover
 * @param {Node} content
 */
function show(popover, content) {
  const { dialog } = popover;
  // With replaceChildren, Chromium would drop a click on the backdrop that is in progress.
  dialog.firstElementChild?.remove();
  dialog.append(content);
  if (!dialog.open) dialog.showModal();
  place(popover);
  /** @type {HTMLElement | null} */ (dialog.querySelector(".popover-body"))?.focus({ preventScroll: true });
}

/**
 * Shows a template of the page under the event's title.
 * @param {Popover} popover
 * @param {"loading" | "error"} state
 * @param {string | null} [message] replaces the template's error text
 */
function showState(popover, state, message) {
  const template = /** @type {HTMLTemplateElement} */ (document.getElementById(`popover-${state}`));
  const content = document.importNode(template.content, true);
  content.querySelector("h2")?.append(popover.link.querySelector("b")?.textContent ?? "");
  if (message) content.querySelector("[role=alert]")?.replaceChildren(message);
  show(popover, content);
}

/**
 * Returns the URL of the event's page, from which the user returns to the current view.
 * @param {HTMLAnchorElement} link
 */
function pageURL(link) {
  const url = new URL(link.href), query = new URLSearchParams(location.search);
  query.delete("did"); // the notice about the previous change
  url.searchParams.set("back", `${location.pathname}?${query}`);
  return url;
}

/** @param {Popover} popover */
async function load(popover) {
  const request = popover.request = new AbortController(), url = pageURL(popover.source);
  const timer = setTimeout(() => request.abort(), TIMEOUT_MS);
  url.searchParams.set("popover", "1");
  showState(popover, "loading");
  try {
    const response = await fetch(url, { signal: request.signal });
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    const content = page.querySelector("body > .popover-content");
    if (popover !== current) return;
    if (content) show(popover, content);
    // A whole page is the sign-in page.
    else if (response.ok || response.status === 401) location.assign(popover.source.href);
    else showState(popover, "error", page.querySelector("main [role=alert]")?.textContent);
  } catch {
    if (popover === current) showState(popover, "error");
  } finally {
    clearTimeout(timer);
  }
}

function close() {
  if (!current) return;
  const { dialog, link, request } = current;
  current = undefined;
  request?.abort();
  dialog.close();
  dialog.remove();
  link.classList.remove("selected");
  link.focus({ preventScroll: true });
}

/**
 * @param {HTMLAnchorElement} link
 * @param {MouseEvent} click
 */
function open(link, click) {
  const dialog = document.createElement("dialog"), box = link.getBoundingClientRect();
  const isPointer = click.detail > 0;
  const popover = current = { dialog, link, source: link, clickOffset: isPointer ? click.clientX - box.left : box.width / 3 };
  dialog.className = `popover ${[...link.classList].find((name) => /^k\d$/.test(name)) ?? ""}`;
  dialog.setAttribute("aria-labelledby", "popover-title");
  dialog.addEventListener("close", () => {
    if (popover === current) close();
  });
  dialog.addEventListener("toggle", () => place(popover), true); // the list of guests has changed its height
  dialog.addEventListener("submit", (event) => {
    if (dialog.hasAttribute("aria-busy")) event.preventDefault(); // a second request would fail as outdated
    dialog.setAttribute("aria-busy", "true");
  });
  link.classList.add("selected");
  document.body.append(dialog);
  wasJustOpened = isPointer;
  load(popover);
}

/** Whether the pointer went down outside the popover. Selecting its text can end outside, and must not close it. */
let wasPressedOutside = false;

addEventListener("pointerdown", (event) => {
  wasPressedOutside = event.target === current?.dialog; // the content fills the dialog, so this is the backdrop
});

// This listens on the document, after mouse.js has stopped the click that ends a drag on the window,
// and before a control in the popover can receive the second half of a double click.
document.addEventListener("click", (event) => {
  const isDoubleClick = wasJustOpened && event.detail === 2;
  wasJustOpened = false;
  const hasModifier = event.ctrlKey || event.metaKey || event.shiftKey || event.altKey;
  if (!current) {
    const link = eventLinkAt(event.target);
    if (!link || hasModifier || !document.getElementById("popover-loading") || !window.HTMLDialogElement) return;
    event.preventDefault();
    open(link, event);
    return;
  }
  const { dialog, link } = current, target = /** @type {Element} */ (event.target);
  const copy = target.closest("[data-load]");
  if (isDoubleClick) {
    event.preventDefault();
    location.assign(pageURL(link));
  } else if (target.closest("[data-close]")) {
    close();
  } else if (copy instanceof HTMLAnchorElement && !hasModifier) {
    event.preventDefault();
    current.source = copy;
    load(current);
  } else if (target.closest("[data-retry]")) {
    load(current);
  } else if (target === dialog && wasPressedOutside) {
    close();
    const next = eventLinkAt(document.elementFromPoint(event.clientX, event.clientY));
    if (next && next !== link && !isSheet.matches) open(next, event);
  }
}, true);

// While the popover is open, its shortcuts replace those of the calendar.
addEventListener("keydown", (event) => {
  if (!current) return;
  event.stopPropagation();
  if (event.ctrlKey || event.metaKey || event.altKey || event.repeat) return;
  const control = current.dialog.querySelector(`[data-shortcut="${CSS.escape(event.key)}"]`);
  if (!(control instanceof HTMLElement)) return;
  event.preventDefault();
  control.focus();
  control.click();
}, true);

addEventListener("resize", () => {
  if (current) place(current);
});

// The popover belongs to the view that it was opened in.
for (const type of ["pagehide", "popstate", "htmx:before:swap"]) addEventListener(type, close);
