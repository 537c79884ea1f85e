// Opens the compose form inside the mail page, or enhances it on /webmail/write. Every webmail page loads this file;
// the form's code and the editor library are fetched when composing starts.
//
// The mail page provides empty ".compose-slot" elements that htmx leaves alone. A link to /webmail/write opens the
// form in the slot that its data-slot attribute names, or else in #compose-new.

import { readBackups, readBookmarks, removeBackup, setBookmark } from "./compose-backup.js";

/**
 * A form in the mail page, from the click that opens it until it is closed.
 * @typedef {object} Panel
 * @property {HTMLElement} element holds the form, or a temporary text field while the form loads
 * @property {string} slot ID of the slot that was asked for
 * @property {string} url
 * @property {Element | null} opener gets the focus back when the form closes
 * @property {import("./compose-form.js").Composer} [composer]
 */

const topSlot = "compose-new";
const closeWaitMs = 3000; // how long a new form waits for others to be saved; uploads can take much longer
const settings = /** @type {HTMLElement} */ (document.querySelector("script[data-user]")).dataset;
const version = new URL(import.meta.url).search;

/** @type {Set<Panel>} */
const panels = new Set();
let lastFinishedSlot = topSlot;
/** @type {Map<string, Promise<unknown>>} */
const files = new Map();

/** @param {string} name of a script or a style sheet */
function loadFile(name) {
  const url = new URL(name + version, import.meta.url).href;
  const loading = files.get(name) ?? new Promise((resolve, reject) => {
    const element = name.endsWith(".css") ? Object.assign(document.createElement("link"), { rel: "stylesheet", href: url }) :
      Object.assign(document.createElement("script"), { src: url });
    element.onload = resolve;
    element.onerror = () => {
      files.delete(name);
      reject(new Error(`load ${name}`));
    };
    document.head.append(element);
  });
  files.set(name, loading);
  return loading;
}

/** @returns {Promise<typeof import("./compose-form.js")>} */
async function loadComposer() {
  // Browsers remember a failed import until the page is reloaded, so the files that can be retried go first.
  await Promise.all(["purify.min.js", "squire.js", "compose.css"].map(loadFile));
  return import(`./compose-form.js${version}`);
}

/**
 * Returns the slot with that ID, or the best substitute on this page.
 * @param {string} id
 */
function findSlot(id) {
  return document.getElementById(id) ?? document.getElementById(topSlot) ?? document.querySelector("main") ?? document.body;
}

/**
 * Shows a text field at once, so that keys typed while the form loads are neither lost nor taken as shortcuts.
 * @param {Panel} panel
 */
function showPlaceholder(panel) {
  const field = Object.assign(document.createElement("textarea"), { className: "compose-placeholder", rows: 6 });
  field.setAttribute("aria-label", settings.loading ?? "");
  field.placeholder = settings.loading ?? "";
  field.addEventListener("compositionstart", () => field.toggleAttribute("data-composing", true));
  field.addEventListener("compositionend", () => field.toggleAttribute("data-composing", false));
  field.addEventListener("keydown", (event) => {
    if (event.key === "Escape" && !field.value) remove(panel);
    if (event.key !== "Tab" || event.shiftKey || field.nextSibling) return;
    event.preventDefault(); // the tab character marks where the next field of the form begins
    field.setRangeText("\t", field.selectionStart, field.selectionEnd, "end");
  });
  panel.element.replaceChildren(field);
  return field;
}

/**
 * Shows why the form could not be loaded, and resolves when the user wants to try again.
 * @param {Panel} panel
 * @param {string} reason
 */
function offerRetry(panel, reason) {
  const notice = Object.assign(document.createElement("p"), { className: "compose-notice bad", role: "alert" });
  /** @param {string | undefined} textContent */
  const button = (textContent) => Object.assign(document.createElement("button"), { type: "button", textContent });
  const retry = button(settings.retry), cancel = button(settings.cancel);
  notice.append(Object.assign(document.createElement("span"), { textContent: reason }), retry, cancel);
  panel.element.append(notice);
  cancel.onclick = () => remove(panel);
  return new Promise((resolve) => {
    retry.onclick = () => {
      panel.element.querySelector("textarea")?.focus();
      resolve(notice.remove());
    };
  });
}

/**
 * Fetches a form. It returns null if the draft has been sent, and a sentence for the user if there is no form.
 * @param {string} address
 * @returns {Promise<HTMLFormElement | string | null>}
 */
async function fetchForm(address) {
  const response = await fetch(address);
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  const form = page.querySelector("form.compose");
  if (form) return /** @type {HTMLFormElement} */ (document.adoptNode(form));
  if (new URL(response.url).pathname === "/webmail") return null;
  if (response.ok) location.assign(address); // the sign-in page
  return page.querySelector("[role=alert]")?.textContent ?? settings.failed ?? "";
}

/**
 * Loads a form into a panel.
 * @param {Panel} panel
 * @param {boolean} takesFocus
 * @param {Promise<unknown>} [ready] must settle before the form is requested
 */
async function load(panel, takesFocus, ready) {
  const placeholder = showPlaceholder(panel);
  if (takesFocus) placeholder.focus();
  while (panels.has(panel)) {
    const request = Promise.resolve(ready).then(() => fetchForm(panel.url));
    const [form, code] = await Promise.all([request, loadComposer()]).catch(() => /** @type {const} */ ([settings.failed ?? ""]));
    if (placeholder.hasAttribute("data-composing")) {
      await new Promise((resolve) => placeholder.addEventListener("compositionend", resolve));
    }
    if (!panels.has(panel)) return;
    if (form === null) {
      removeBackup(new URL(panel.url, location.href).searchParams.get("id") ?? "");
      return remove(panel);
    }
    if (typeof form === "string" || !code) {
      await offerRetry(panel, String(form));
      continue;
    }
    const hasFocus = document.activeElement === placeholder;
    panel.element.replaceChildren(form);
    panel.composer = new code.Composer(form, {
      slot: panel.slot,
      url: panel.url,
      finish: (next) => finish(panel, next),
      reopen(url) {
        Object.assign(panel, { url, composer: undefined });
        load(panel, true);
      },
    });
    showBookmark();
    if (hasFocus || placeholder.value) panel.composer.start(placeholder.value);
    if (hasFocus) form.scrollIntoView({ block: "nearest" });
    return;
  }
}

/**
 * @param {string} url
 * @param {string} slot
 * @param {Element | null} opener
 */
function open(url, slot, opener) {
  const ready = Promise.race([Promise.all([...panels].map(close)), new Promise((resolve) => setTimeout(resolve, closeWaitMs))]);
  const element = Object.assign(document.createElement("div"), { className: "compose-panel" });
  element.setAttribute("hx-ignore", "");
  for (const type of ["keydown", "keyup"]) element.addEventListener(type, (event) => event.stopPropagation());
  const panel = { element, slot, url, opener };
  panels.add(panel);
  findSlot(slot).append(element);
  load(panel, true, ready);
}

/**
 * Saves and closes a form. One that cannot be saved stays in view and shows the reason.
 * @param {Panel} panel
 */
async function close(panel) {
  const isClosed = panel.composer ? await panel.composer.close() : !panel.element.querySelector("textarea")?.value;
  if (!panels.has(panel)) return;
  if (isClosed) finish(panel);
  else if (!panel.element.isConnected) findSlot(panel.slot).append(panel.element);
}

/** @param {Panel} panel */
function remove(panel) {
  const hadFocus = panel.element.contains(document.activeElement);
  panels.delete(panel);
  panel.element.remove();
  showBookmark();
  if (hadFocus && panel.opener instanceof HTMLElement) panel.opener.focus({ preventScroll: true });
}

/** Returns the latest draft that the user has left and that is not open. */
function findBookmark() {
  return readBookmarks().findLast(({ id }) => ![...panels].some(({ composer }) => composer?.id === id));
}

/** Shows the link back to that draft. */
function showBookmark() {
  const link = document.querySelector("#left-draft a"), bookmark = findBookmark();
  link?.parentElement?.toggleAttribute("hidden", !bookmark);
  if (!link || !bookmark) return;
  link.setAttribute("href", bookmark.url);
  link.setAttribute("data-slot", bookmark.slot || topSlot);
}

/**
 * Removes the bookmark that the user follows, or all if the link is dismissed. A draft that still exists sets its own again.
 * @param {MouseEvent} event
 */
function useBookmark({ target }) {
  if (!(target instanceof Element) || !target.closest("#left-draft :is(a, button)")) return;
  const used = target.closest("a") ? [findBookmark()] : readBookmarks();
  for (const bookmark of used) if (bookmark) setBookmark(bookmark.id);
  setTimeout(showBookmark); // the link keeps its address until the click is handled
}

/**
 * Ends the compose page. A window of its own closes, and the mail page that opened it reports the result.
 * @param {string | undefined} next as in finish
 * @param {string} back
 */
function finishPage(next, back) {
  let isReported = false;
  try {
    isReported = window.opener?.dispatchEvent(new CustomEvent("compose:finished", { detail: next, cancelable: true })) === false;
  } catch {
    // That tab shows another site by now.
  }
  if (isReported) window.close();
  if (!window.closed) location.replace(next ?? back);
}

/** @param {Event} event from finishPage in another window */
function reportWindow(event) {
  if (!document.getElementById(topSlot)) return;
  event.preventDefault();
  const token = new URL(Reflect.get(event, "detail") ?? "", location.href).searchParams.get("did");
  if (!token) return;
  const url = new URL(location.href);
  url.searchParams.set("did", token);
  lastFinishedSlot = topSlot;
  visit(url.href);
}

/**
 * Removes a form whose work is done, and shows the result.
 * @param {Panel} panel
 * @param {string} [next] the page that reports what happened to the message
 */
function finish(panel, next) {
  const isInConversation = panel.element.isConnected && panel.element.parentElement?.id !== topSlot;
  remove(panel);
  if (next) lastFinishedSlot = panel.slot;
  if (next || isInConversation && panel.composer?.isEdited) visit(next); // the conversation shows the saved draft
}

/**
 * Loads a page through htmx, which leaves open forms alone.
 * @param {string} [url] the current page by default
 */
function visit(url) {
  const link = Object.assign(document.createElement("a"), { href: url ?? location.href, hidden: true });
  if (!url) {
    link.search = String(new URLSearchParams([...new URLSearchParams(link.search)].filter(([name]) => name !== "did")));
    link.setAttribute("hx-replace-url", "true");
  }
  document.body.append(link);
  Reflect.get(window, "htmx")?.process(link);
  link.click();
}

/**
 * Opens the form inline when an action leads to the compose page, as undoing Send and forwarding a selection do.
 * @param {Event} event
 */
function openRedirect(event) {
  const { hx } = Reflect.get(event, "detail").ctx;
  if (event.defaultPrevented || !hx?.redirect?.startsWith("/webmail/write?") || !document.getElementById(topSlot)) return;
  event.preventDefault();
  const isForward = hx.redirect.includes("attach=");
  if (isForward) for (const box of document.querySelectorAll("#list input:checked")) Object.assign(box, { checked: false });
  // Canceling a scheduled message removes it, so the response names the page to go on with.
  const back = isForward ? null : new URL(hx.redirect, location.href).searchParams.get("back");
  open(hx.redirect, isForward || back ? topSlot : lastFinishedSlot, null);
  visit(back ?? undefined);
}

/** @type {{ field: HTMLElement, selection?: [Node, number, Node, number] } | undefined} where the user is typing */
let caret;

function rememberCaret() {
  const field = document.activeElement, selection = getSelection();
  if (field === document.body) return; // the field may have been removed from the page a moment ago
  caret = field instanceof HTMLElement && field.closest(".compose-panel") ? { field } : undefined;
  if (caret?.field.isContentEditable && selection?.anchorNode && selection.focusNode) {
    caret.selection = [selection.anchorNode, selection.anchorOffset, selection.focusNode, selection.focusOffset];
  }
}

/**
 * The editor may have shortened or split the nodes since the selection was remembered.
 * @param {Node} anchor
 * @param {number} anchorOffset
 * @param {Node} focus
 * @param {number} focusOffset
 */
function restoreSelection(anchor, anchorOffset, focus, focusOffset) {
  const length = (/** @type {Node} */ node) => node.nodeValue?.length ?? node.childNodes.length;
  getSelection()?.setBaseAndExtent(anchor, Math.min(anchorOffset, length(anchor)), focus, Math.min(focusOffset, length(focus)));
}

/** @type {WeakSet<Panel>} */
const leaving = new WeakSet();

/** Handles a page update that removed or moved a slot: a form in use stays where it can be seen, and others are closed. */
function afterPageChange() {
  const typing = caret;
  for (const panel of panels) {
    const isInUse = typing && panel.element.contains(typing.field);
    if (!panel.element.isConnected && !leaving.has(panel)) {
      if (isInUse || document.getElementById(panel.slot) && panel.slot !== topSlot) {
        findSlot(panel.slot).append(panel.element);
      } else {
        leaving.add(panel);
        close(panel).finally(() => leaving.delete(panel));
      }
    }
    if (isInUse && document.activeElement === document.body) {
      typing.field.focus();
      if (typing.selection) restoreSelection(...typing.selection);
    }
  }
}

/** @param {MouseEvent} event */
function onClick(event) {
  const link = event.target instanceof Element ? event.target.closest("a[href]") : null;
  if (!(link instanceof HTMLAnchorElement) || link.isContentEditable || link.target || link.origin !== location.origin) return;
  if (event.ctrlKey || event.metaKey || event.shiftKey || event.altKey || !document.getElementById(topSlot)) return;
  if (link.closest("#list") && new URLSearchParams(link.search).has("open")) {
    // A form in the top slot would hide the conversation.
    for (const panel of panels) if (panel.element.parentElement?.id === topSlot) panel.element.remove();
    caret = undefined;
  }
  if (link.pathname !== "/webmail/write") return;
  event.preventDefault();
  event.stopPropagation();
  link.closest("details[open]:has(.menu)")?.removeAttribute("open");
  const parent = [...panels].find((panel) => panel.element.contains(link));
  const slot = link.dataset.slot ?? parent?.slot ?? topSlot;
  const same = [...panels].find((panel) => panel.url === link.href && panel.slot === slot && panel.element.isConnected);
  if (!same || parent || slot === topSlot && same.composer) open(link.href, slot, link);
  else if (same.composer) same.composer.start("");
  else same.element.querySelector("textarea")?.focus();
}

/** Reopens the form that was open before a reload, or one whose text has not reached the server. */
function reopenBackup() {
  const [navigation] = /** @type {PerformanceNavigationTiming[]} */ (performance.getEntriesByType("navigation"));
  for (const [id, backup] of readBackups()) {
    if (!backup.isDirty && (navigation?.type !== "reload" || !backup.slot)) removeBackup(id);
    else if (!panels.size) open(backup.url, backup.slot || topSlot, null);
  }
}

const pageForm = document.querySelector(".compose-page form.compose");
if (pageForm instanceof HTMLFormElement) {
  pageForm.addEventListener("keydown", (event) => event.stopPropagation());
  const [, backQuery = ""] = /^\/webmail(\?.*)$/.exec(String(new FormData(pageForm).get("back"))) ?? [];
  loadComposer().then(({ Composer }) => new Composer(pageForm, {
    slot: "",
    finish: (next) => finishPage(next, `/webmail${backQuery}`),
    reopen: (url) => location.replace(url),
  }), () => {}); // without its scripts the form still works as plain HTML
} else {
  addEventListener("click", useBookmark, true);
  document.addEventListener("click", onClick, true);
  addEventListener("compose:finished", reportWindow);
  for (const type of ["htmx:after:settle", "pageshow"]) addEventListener(type, showBookmark);
  addEventListener("htmx:after:request", openRedirect);
  addEventListener("focusin", rememberCaret);
  document.addEventListener("selectionchange", rememberCaret);
  addEventListener("popstate", () => { caret = undefined; });
  addEventListener("pointerdown", (event) => {
    if (!(event.target instanceof Element && event.target.closest(".compose-panel"))) caret = undefined;
  }, true);
  addEventListener("beforeunload", (event) => {
    if ([...panels].some((panel) => !panel.composer && panel.element.querySelector("textarea")?.value)) event.preventDefault();
  });
  // The mail page hands over keys that waited in its queue behind the shortcut that opened the form.
  document.addEventListener("compose:type", (event) => {
    if (document.activeElement?.closest(".compose-panel")) document.execCommand("insertText", false, Reflect.get(event, "detail"));
  });
  new MutationObserver(afterPageChange).observe(document.body, { childList: true, subtree: true });
  if (document.getElementById(topSlot)) reopenBackup();
  showBookmark();
}
