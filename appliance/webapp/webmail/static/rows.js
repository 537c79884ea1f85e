// Actions on single rows of the list: the buttons of the row under the pointer or with the focus, and the
// request that they share with drag.js, swipe.js and contextmenu.js. A row that leaves the list is hidden at once,
// and its request waits for earlier ones in the queue of keyqueue.js.

/** @typedef {Record<string, string>} Fields the form fields that describe an action */
/** @typedef {(row: HTMLElement, fields: Fields, withSelection?: boolean) => void} Act */

const version = new URL(import.meta.url).search;
const { htmx } = /** @type {{ htmx: { process(element: Element): void } }} */ (/** @type {unknown} */ (window));
const { enqueue } = /** @type {typeof import("./keyqueue.js")} */ (await import(`./keyqueue.js${version}`));

const template = () => document.getElementById("row-actions");
/** @param {EventTarget | null} target */
const rowOf = (target) => target instanceof Element ? /** @type {HTMLElement | null} */ (target.closest(".row")) : null;
/** @param {EventTarget | null} target */
const buttonOf = (target) => target instanceof Element ? target.closest(".row-actions > button") : null;
/** @param {string} selector */
const inputs = (selector) => /** @type {HTMLInputElement[]} */ ([...document.querySelectorAll(selector)]);
/** @param {string} name */
const listField = (name) => inputs(`#list > [name=${name}]`)[0]?.value ?? "";

// The buttons

/** @type {{ x: number, y: number } | undefined} the position of the mouse */
let mouse;

/** @param {HTMLElement | null} row */
function addButtons(row) {
  const buttons = template()?.children;
  if (!row || !buttons || row.querySelector(".row-actions")) return;
  const bar = Object.assign(document.createElement("div"), { className: "row-actions" });
  const unused = row.querySelector(".flag") ? "flag" : "unflag";
  for (const button of buttons) {
    if (button.getAttribute("data-do") === unused) continue;
    const ariaLabel = button.getAttribute("title");
    bar.append(Object.assign(button.cloneNode(true), { type: "button", className: "icon-button", ariaLabel }));
  }
  row.append(bar);
}

function showButtons() {
  // :hover is out of date when a row has just moved under a resting mouse.
  const rows = [mouse ? rowOf(document.elementFromPoint(mouse.x, mouse.y)) : null, rowOf(document.querySelector(":focus-visible"))];
  for (const bar of document.querySelectorAll(".row-actions")) if (!rows.includes(rowOf(bar))) bar.remove();
  rows.forEach(addButtons);
}

/**
 * Focuses a row's button, or its link for the position -1.
 * @param {HTMLElement | null} row
 * @param {number} position
 */
function focusButton(row, position) {
  addButtons(row);
  const control = row?.querySelector(".row-actions")?.children[position] ?? row?.querySelector("a");
  if (control instanceof HTMLElement) control.focus({ preventScroll: true });
}

const focusedPosition = () => [...buttonOf(document.activeElement)?.parentElement?.children ?? []].findIndex((b) => b.matches(":focus"));

/** Takes the buttons out of the list while it is updated, and returns the function that puts them back. */
function suspendButtons() {
  const id = rowOf(document.activeElement)?.id ?? "", position = focusedPosition();
  if (position >= 0) focusButton(document.getElementById(id), -1);
  for (const bar of document.querySelectorAll(".row-actions")) bar.remove();
  return () => {
    hideLeavingRows();
    if (position >= 0) focusButton(document.getElementById(id), position);
    showButtons();
  };
}

/** @type {(() => void) | undefined} */
let resumeButtons;
addEventListener("htmx:before:swap", () => { resumeButtons = suspendButtons(); });
addEventListener("htmx:after:settle", () => {
  resumeButtons?.();
  resumeButtons = undefined;
});
// live.js updates the list right after this event, before any microtask runs.
addEventListener("mail:refreshed", () => queueMicrotask(suspendButtons()));

for (const type of /** @type {const} */ (["pointerover", "pointermove"])) {
  addEventListener(type, (event) => {
    mouse = event.pointerType === "touch" ? undefined : { x: event.clientX, y: event.clientY };
    if (type === "pointerover") showButtons();
  });
}
document.documentElement.addEventListener("pointerleave", () => {
  mouse = undefined;
  showButtons();
});
addEventListener("focusin", () => showButtons());

// Requests

/** @type {Set<{ leaving: string[] }>} the actions that are queued or under way, with the IDs of the rows that they remove */
const pending = new Set();

function hideLeavingRows() {
  const ids = [...pending].flatMap(({ leaving }) => leaving);
  for (const row of document.querySelectorAll(".row")) row.toggleAttribute("hidden", ids.includes(row.id));
}

/**
 * Returns the part of a mail page's URL that selects the list.
 * @param {string} address
 */
function listOf(address) {
  const { searchParams } = new URL(address, location.href);
  return JSON.stringify([searchParams.get("in"), searchParams.get("find")]);
}

/**
 * Posts an action from a form outside the body, which an update of the page leaves alone.
 * @param {string[][]} fields names and values
 * @param {() => void} done
 * @param {string} [action]
 */
function post(fields, done, action = "/webmail/act") {
  const form = Object.assign(document.createElement("form"), { method: "post", action, hidden: true });
  for (const [name, value] of Object.entries({ boost: "true", target: "body", swap: "innerMorph", "replace-url": "true" })) {
    form.setAttribute(`hx-${name}`, value);
  }
  for (const [name, value] of fields) form.append(Object.assign(document.createElement("input"), { type: "hidden", name, value }));
  form.addEventListener("htmx:finally:request", () => {
    form.remove();
    done();
  });
  document.documentElement.append(form);
  htmx.process(form);
  form.requestSubmit();
}

/**
 * Posts a form after the actions that are under way.
 * @param {Fields} fields
 * @param {string} action its URL
 */
export function submit(fields, action) {
  enqueue(() => post(Object.entries(fields), () => {}, action));
}

/**
 * Applies an action to a row, or to all selected rows.
 * @type {Act}
 */
export function act(row, fields, withSelection = false) {
  const boxes = withSelection ? inputs("#list :checked:is([name=id], [name=all])") : [...row.querySelectorAll("input")];
  const named = [...Object.entries(fields), ...boxes.map(({ name, value }) => [name, value]), ["rendered", listField("rendered")]];
  const back = listField("back");
  const isRemoval = !("assign" in fields) && !/^((un)?(flag|read|done)|unmute|attach|newlabel|(un|toggle)?label .+)$/.test(fields.do);
  if (isRemoval || withSelection) for (const box of [...boxes, ...inputs(".filters > :checked, #list [name=all]")]) box.checked = false;

  // A message that is moved still matches a search of all folders, unless it goes to Trash.
  const { searchParams } = new URL(back, location.href);
  const isLeaving = isRemoval && (fields.do === "delete" || searchParams.has("in") || !searchParams.has("find"));
  const action = { leaving: isLeaving ? boxes.flatMap((box) => rowOf(box)?.id ?? []) : [] };
  if (isLeaving && row.querySelector(":focus-visible")) {
    const rows = [...document.querySelectorAll(".row:not([hidden])")], i = rows.indexOf(row);
    focusButton(rowOf(rows[i + 1] ?? rows[i - 1]), focusedPosition());
  }
  const update = () => {
    hideLeavingRows();
    showButtons();
  };
  const done = () => {
    pending.delete(action);
    update();
  };
  pending.add(action);
  update();
  enqueue(() => {
    // Another conversation may be open by now. In another list, the action would have another scope.
    const isSameList = listField("back") !== "" && listOf(listField("back")) === listOf(back);
    const next = isSameList ? listField("next") : "";
    const isNextLeaving = inputs(".row[hidden] > input").some(({ value }) => value.split(" ").includes(next));
    post([...named, ["back", isSameList ? listField("back") : back], ["next", isNextLeaving ? "" : next]], done);
  }, done);
}

addEventListener("click", (event) => {
  if (!(event.target instanceof Element)) return;
  const row = rowOf(event.target), action = buttonOf(event.target)?.getAttribute("data-do");
  const link = event.target.closest(".row > a, #folders > a");
  if (row && action === "snooze") {
    const anchor = event.target.getBoundingClientRect(), position = focusedPosition();
    const menu = document.querySelector(".chosen .snooze > .menu"), label = buttonOf(event.target)?.ariaLabel ?? "";
    const refocus = () => { if (event.detail === 0) focusButton(document.getElementById(row.id), position); };
    import(`./popupmenu.js${version}`).then(async ({ choose }) => {
      const choice = await choose(menu, anchor, label);
      refocus();
      if (choice) act(document.getElementById(row.id) ?? row, choice.fields);
    }, () => act(row, { do: action })); // the server then asks for the time
  } else if (row && action) {
    act(row, { do: action });
  } else if (link && pending.size > 0 && event.isTrusted && !(event.ctrlKey || event.metaKey || event.shiftKey)) {
    // The page that the link opens must not overtake the actions, or it would lack their effect and their notice.
    event.preventDefault();
    event.stopPropagation();
    const selector = row ? `#${CSS.escape(row.id)} > a` : `#folders > [href="${CSS.escape(link.getAttribute("href") ?? "")}"]`;
    enqueue(() => /** @type {HTMLElement | null} */ (document.querySelector(selector))?.click());
  }
}, true);

/** @type {Element | undefined} the row or folder whose menu the last press has opened */
let menuOwner;

// WebKit can end that press with a click, which would follow the link.
addEventListener("click", (event) => {
  if (!event.isTrusted || !(event.target instanceof Node) || !menuOwner?.contains(event.target)) return;
  menuOwner = undefined;
  event.preventDefault();
  event.stopImmediatePropagation();
}, true);
for (const type of ["pointerdown", "keydown"]) addEventListener(type, () => { menuOwner = undefined; }, true);

/**
 * Opens the context menu of a row or a folder, or the menu in a message's header. With Shift, a click opens the browser's own.
 * @param {MouseEvent | KeyboardEvent} event
 */
export function openMenu(event) {
  const { target } = event, isMouse = event instanceof MouseEvent && event.button === 2;
  const isTouch = event instanceof PointerEvent && event.pointerType === "touch"; // a long press selects
  if (!(target instanceof Element) || isTouch || isMouse && event.shiftKey) return;
  const folder = target.closest(":is(#folders, .elsewhere > nav) > a[class*=level]:not([href*='find='])");
  const owner = rowOf(target) ?? folder;
  const summary = target.closest("article.msg > header")?.querySelector(".message-actions summary:not([open] > *)");
  if (owner instanceof HTMLElement) {
    if (event instanceof MouseEvent) menuOwner = owner;
    const { left, bottom } = owner.getBoundingClientRect();
    const anchor = isMouse ? new DOMRect(event.clientX, event.clientY) : new DOMRect(left + 16, bottom - 4);
    import(`./contextmenu.js${version}`).then(({ show }) => show(owner, anchor)).catch(console.warn);
  } else if (isMouse && summary instanceof HTMLElement && !target.closest("a") && getSelection()?.isCollapsed) {
    summary.click();
  } else {
    return;
  }
  event.preventDefault();
  event.stopPropagation();
}

addEventListener("contextmenu", openMenu);
addEventListener("keydown", (event) => {
  const isMenuKey = event.key === "." || event.key === "F10" && event.shiftKey; // not every system makes that a contextmenu event
  if (isMenuKey && !event.ctrlKey && !event.metaKey && !event.altKey) openMenu(event);
}, true);

// A browser reports no click if an update replaces the button while it is pressed.
/** @type {{ button: Element | null, rowID?: string }} */
let pressed = { button: null };
addEventListener("pointerdown", (event) => {
  pressed = { button: event.button === 0 ? buttonOf(event.target) : null, rowID: rowOf(event.target)?.id };
});
addEventListener("pointerup", ({ target }) => {
  const button = buttonOf(target), isSame = button?.getAttribute("data-do") === pressed.button?.getAttribute("data-do");
  const isReplaced = pressed.button?.isConnected === false && rowOf(target)?.id === pressed.rowID;
  if (isReplaced && isSame && button instanceof HTMLElement) button.click();
});

// This module is loaded by the first use of the mouse or the keyboard, which may have reached a row already.
showButtons();
if (matchMedia("(hover: hover)").matches) addButtons(document.querySelector(".row:hover"));
if (!matchMedia("(pointer: coarse)").matches || matchMedia("(any-pointer: fine)").matches) {
  import(`./drag.js${version}`).then(({ start }) => start(act), console.warn);
}
