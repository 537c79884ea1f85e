// Keeps an open mail page up to date, and shows when it cannot. The server's event stream reports
// changes to the mailbox; the page then fetches itself and takes over the parts that differ. It never
// touches the text of a message, a compose form or a list in which rows are selected.

// All times are in milliseconds.
const firstRetryDelay = 500;
const maxRetryDelay = 15_000;
/** The server sends an event at least every 30 seconds. */
const maxSilence = 75_000;
const refreshTimeout = 60_000;
const firstPendingDelay = 3000;
const maxPendingDelay = 30_000;
const postponedRefreshDelay = 1000;

const { htmx } = /** @type {{ htmx: { process(element: Element): void } }} */ (/** @type {unknown} */ (window));
const root = document.documentElement;

/** @param {Event} event */
const requestOf = (event) => /** @type {CustomEvent} */ (event).detail.ctx;

// Notices

/** @type {"action" | "load" | undefined} the kind of request that last went unanswered */
let failure;

/** @param {string} [connection] "open", "lost" or "signed-out" */
function showStatus(connection = root.dataset.connection) {
  if (connection) root.dataset.connection = connection;
  for (const notice of document.querySelectorAll("#connection [data-when]")) {
    const when = notice.getAttribute("data-when");
    notice.toggleAttribute("hidden", when !== connection && when !== failure);
  }
}

/** @param {{ request: { method: string } }} request */
function reportFailure({ request }) {
  // The warning about an action outlasts later failures to load.
  if (failure !== "action") failure = request.method === "GET" ? "load" : "action";
  showStatus();
  dispatchEvent(new Event("mail:unreachable"));
  connect(); // finds out whether the connection is lost, and refreshes the list if it is not
}

addEventListener("htmx:error", (event) => {
  if (requestOf(event)) reportFailure(requestOf(event));
});

// The page is more useful than the error page of a proxy or of another office, and it recovers by itself.
addEventListener("htmx:before:response", (event) => {
  if (![502, 503, 504].includes(requestOf(event).response.status) || !document.getElementById("connection")) return;
  event.preventDefault();
  reportFailure(requestOf(event));
});

addEventListener("htmx:after:settle", () => {
  failure = undefined;
  showStatus();
});

// Updating the page

/** @param {Element} element */
const markupOf = (element) => element.outerHTML.replaceAll(' data-htmx-powered="true"', "");

/**
 * Gives an element the children of its new version. Unchanged children stay in place, with their
 * focus and selected text; the focus in a changed child moves to its counterpart.
 * @param {Element | null} element
 * @param {Element | null} version
 */
function patchChildren(element, version) {
  if (!element || !version) return;
  const focused = element.contains(document.activeElement) ? document.activeElement : null;
  const selector = focused && selectorOf(focused);
  const old = new Map([...element.children].map((child) => [markupOf(child), child]));
  const children = [...version.children].map((child) => {
    const markup = markupOf(child), same = old.get(markup);
    old.delete(markup);
    return same ?? child;
  });
  for (const child of [...element.children]) if (!children.includes(child)) child.remove();
  children.forEach((child, i) => {
    if (element.children[i] !== child) element.insertBefore(child, element.children[i] ?? null);
  });
  htmx.process(element);
  const counterpart = selector && !element.contains(document.activeElement) ? element.querySelector(selector) : null;
  if (counterpart instanceof HTMLElement) counterpart.focus({ preventScroll: true });
}

/**
 * Returns a selector that finds a control again in a new version of the page.
 * @param {Element} control
 */
function selectorOf(control) {
  const row = control.closest(".row");
  if (row) return `#${CSS.escape(row.id)} > ${control.localName}`;
  const attribute = ["title", "href", "name"].find((name) => control.hasAttribute(name));
  return control.localName + (attribute ? `[${attribute}="${CSS.escape(control.getAttribute(attribute) ?? "")}"]` : "");
}

/**
 * Updates the list. Unless it is scrolled to the top, the rows in view stay where they are.
 * @param {HTMLElement} list
 * @param {Document} page
 */
function patchList(list, page) {
  const { top } = list.getBoundingClientRect();
  const positions = list.scrollTop === 0 ? [] : [...list.querySelectorAll(".row")]
    .map((row) => ({ id: row.id, top: row.getBoundingClientRect().top })).filter((row) => row.top >= top);
  patchChildren(list, page.getElementById("list"));
  for (const position of positions) {
    const row = document.getElementById(position.id);
    if (!row) continue;
    list.scrollTop += row.getBoundingClientRect().top - position.top;
    break;
  }
}

/**
 * Appends the messages that are new in the open conversation. They are collapsed and still unread.
 * @param {Document} page
 * @param {boolean} hasDelivery whether the page has the delivery status
 */
function patchConversation(page, hasDelivery) {
  const messages = document.getElementById("messages");
  if (!messages) return;
  for (const item of page.querySelectorAll("#messages > *")) {
    const shown = document.getElementById(item.id);
    if (shown) patchDrafts(shown, item);
    else messages.append(item);
  }
  for (const bar of messages.querySelectorAll(".scheduled")) { // its message may have been sent or canceled
    const item = /** @type {Element} */ (bar.parentElement), version = page.getElementById(item.id);
    if (!version && page.getElementById("messages")) item.remove();
    else if (!version?.querySelector(".scheduled")) bar.remove();
  }
  htmx.process(messages);
  const parts = [...messages.querySelectorAll(hasDelivery ? "[data-live]" : "[data-live='']")].map(({ id }) => id);
  for (const id of ["arrived", "replying", "stepper", "labels", "label-menu", "more-menu", ...parts]) {
    patchChildren(document.getElementById(id), page.getElementById(id));
  }
  for (const group of messages.querySelectorAll("[data-conversation]")) {
    const copy = /** @type {Element | undefined} */ (document.getElementById("more-menu")?.cloneNode(true));
    for (const entry of copy?.children ?? []) entry.removeAttribute("data-key");
    patchChildren(group, copy ?? null);
  }
}

/**
 * Updates the cards of the drafts below a message. Each save gives a draft a new URL.
 * @param {Element} item
 * @param {Element} version
 */
function patchDrafts(item, version) {
  const [cards, newCards] = [item, version].map((element) => [...element.querySelectorAll(":scope > [data-draft]")]);
  const hadFocus = cards.some((card) => card === document.activeElement);
  const targets = (/** @type {Element[]} */ links) => links.map((link) => link.getAttribute("href")).join();
  if (targets(cards) === targets(newCards)) return;
  for (const card of cards) card.remove();
  item.append(...newCards);
  if (hadFocus && newCards[0] instanceof HTMLElement) newCards[0].focus({ preventScroll: true });
}

let pendingRequests = 0;
let startedRequests = 0;

addEventListener("htmx:before:request", () => {
  pendingRequests++;
  startedRequests++;
});
addEventListener("htmx:finally:request", () => { pendingRequests = Math.max(0, pendingRequests - 1); });

const isListInUse = () => document.querySelector("#list :is(input:checked, details[open])") !== null;

/** Set while the list is older than the rest of the page, because it was in use. */
let isListStale = false;

/** @param {Document} page */
const isReplica = (page) => page.querySelector("#panes[data-replica]") !== null;

/** Replaces every control of the page through htmx, which leaves an open compose form alone. */
function reloadInPlace() {
  const link = Object.assign(document.createElement("a"), { href: location.href, hidden: true });
  link.setAttribute("hx-replace-url", "true");
  document.body.append(link);
  htmx.process(link);
  link.click();
}

/** @returns {Promise<boolean>} whether the page is up to date; if not, it should be tried again */
async function refresh() {
  if (!document.getElementById("list")) return true;
  if (document.hidden || pendingRequests > 0) return false;
  const url = new URL(location.href), started = startedRequests;
  url.searchParams.set("refresh", document.getElementById("messages")?.dataset.last ?? "");
  if (document.querySelector(".fate[data-pending]")) url.searchParams.set("delivery", "");
  if (root.dataset.notice) url.searchParams.set("did", root.dataset.notice); // see notice.js
  const response = await fetch(url, { headers: { Accept: "text/html" }, signal: AbortSignal.timeout?.(refreshTimeout) });
  if (response.status >= 500) throw new Error(`refresh failed with status ${response.status}`);
  if (!response.ok || response.redirected) return true;
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  const list = document.getElementById("list");
  if (started !== startedRequests) return false; // the response is for a page that was left
  if (!list || !page.getElementById("list")) return true;
  if (isReplica(page) !== isReplica(document)) {
    reloadInPlace();
    return true;
  }
  for (const id of ["folders", "auto-reply", "outage", "outage-links", "storage"]) {
    patchChildren(document.getElementById(id), page.getElementById(id));
  }
  patchConversation(page, url.searchParams.has("delivery"));
  dispatchEvent(new CustomEvent("mail:refreshed", { detail: page }));
  isListStale = isListInUse();
  if (!isListStale) patchList(list, page);
  document.title = page.title;
  return true;
}

let isRefreshing = false;
let isRefreshWanted = false;

async function requestRefresh() {
  isRefreshWanted = true;
  if (isRefreshing) return;
  isRefreshing = true;
  while (isRefreshWanted || isListStale) {
    let pause = postponedRefreshDelay;
    if (isRefreshWanted || !isListInUse()) {
      isRefreshWanted = isListStale = false;
      const start = Date.now();
      try {
        // While many messages arrive, as during an import, the page keeps the server busy a fifth of the time.
        if (await refresh()) pause = Math.min(4 * (Date.now() - start), maxRetryDelay);
        else isRefreshWanted = true;
      } catch {
        // While the connection is lost, there is no need to try again: reconnecting causes a refresh.
        if (root.dataset.connection === "open") isRefreshWanted = true;
        pause = 5 * postponedRefreshDelay;
      }
    }
    await new Promise((resolve) => setTimeout(resolve, pause));
  }
  isRefreshing = false;
}

/** @type {number | undefined} */
let pendingTimer;

/** The delivery of a sent message does not change the mailbox, so no event reports it. */
function watchPending(delay = firstPendingDelay) {
  clearTimeout(pendingTimer);
  pendingTimer = setTimeout(() => {
    if (document.querySelector("[data-pending]")) requestRefresh();
    watchPending(Math.min(2 * delay, maxPendingDelay));
  }, delay);
}

addEventListener("htmx:after:settle", () => watchPending());
watchPending();

// The event stream. A browser gives up on an EventSource after any status but 200, which a
// restarting office returns, so reconnecting is done here.

/** @type {EventSource | undefined} */
let stream;
/** @type {number | undefined} */
let timer;
let failedAttempts = 0;
/** The mailbox state that the page shows. It is undefined if the page has none. */
let state = document.getElementById("panes")?.dataset.state;

function connect() {
  if (stream) state = ""; // changes may have been missed
  stream?.close();
  clearTimeout(timer);
  timer = setTimeout(disconnect, maxSilence);
  stream = new EventSource("/webmail/events");
  stream.addEventListener("error", disconnect);
  stream.addEventListener("mail", ({ data }) => {
    clearTimeout(timer);
    timer = setTimeout(disconnect, maxSilence);
    if (failedAttempts > 0 && failure === "load") failure = undefined;
    failedAttempts = 0;
    showStatus("open");
    if (state !== undefined && state !== data) requestRefresh();
    state = data;
  });
}

function disconnect() {
  stream?.close();
  clearTimeout(timer);
  timer = setTimeout(connect, Math.min(firstRetryDelay * 2 ** failedAttempts, maxRetryDelay));
  // A stream that ends and reopens at once is not worth a notice.
  if (++failedAttempts > 1 || !navigator.onLine) diagnose();
}

/** An EventSource does not reveal why it failed. A redirect leads to the sign-in page. */
async function diagnose() {
  if (root.dataset.connection !== "signed-out") showStatus("lost");
  const response = await fetch("/webmail/events", { method: "HEAD", redirect: "manual" }).catch(() => undefined);
  if (failedAttempts > 0) showStatus(response?.type === "opaqueredirect" ? "signed-out" : "lost");
}

function reconnectNow() {
  if (failedAttempts > 0 && !document.hidden) connect();
}

addEventListener("offline", disconnect);
addEventListener("online", reconnectNow);
document.addEventListener("visibilitychange", reconnectNow);
connect();

export {};
