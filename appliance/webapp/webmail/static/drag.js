// Dragging a row, or all selected rows, to a folder or label in the sidebar. It uses pointer events, because the
// browser's own drag and drop ends when an update of the list replaces the row.

// All distances are in pixels.
const startDistance = 6;
/** Within this distance of its upper or lower edge, the sidebar scrolls by scrollStep in each frame. */
const scrollZone = 32;
const scrollStep = 8;

/** @type {{ rowID: string, x: number, y: number } | undefined} the row that is pressed, and the position of the mouse */
let press;
/** @type {HTMLElement | undefined} follows the mouse during a drag */
let image;
/** Set from the start of a drag until its button is released, which must not count as a click. */
let hasDragged = false;

const pressedRow = () => document.getElementById(press?.rowID ?? "");
const isSelected = () => Boolean(pressedRow()?.querySelector(":checked"));
const dropTarget = () => press && document.elementFromPoint(press.x, press.y)?.closest("#folders > :is([data-drop], [data-label])");

function createImage() {
  const element = Object.assign(document.createElement("div"), { className: "drag-image" });
  const count = document.querySelectorAll("#list [name=id]:checked").length;
  if (isSelected() && document.querySelector("#list [name=all]:checked")) {
    element.textContent = document.getElementById("row-actions")?.dataset.all ?? "";
  } else if (isSelected() && count > 1) {
    element.textContent = `${document.querySelector(".chosen .number")?.textContent}${count}`;
  } else {
    element.textContent = pressedRow()?.querySelector(".subject")?.textContent ?? "";
  }
  return document.documentElement.appendChild(element);
}

function render() {
  const target = image && dropTarget();
  for (const link of document.querySelectorAll("#folders > a")) link.classList.toggle("drop-target", link === target);
  document.documentElement.classList.toggle("dragging", Boolean(image));
  if (image && press) image.style.translate = `${press.x + 14}px ${press.y + 10}px`;
}

function scrollSidebar() {
  const sidebar = document.querySelector(".panes > aside");
  if (!image || !press || !sidebar) return;
  const { top, right, bottom } = sidebar.getBoundingClientRect();
  if (press.x < right) sidebar.scrollTop += scrollStep * (Number(press.y > bottom - scrollZone) - Number(press.y < top + scrollZone));
  render();
  requestAnimationFrame(scrollSidebar);
}

function end() {
  image?.remove();
  press = image = undefined;
  render();
}

/** @param {import("./rows.js").Act} act */
export function start(act) {
  addEventListener("pointerdown", ({ target, button, pointerType, clientX: x, clientY: y }) => {
    const row = target instanceof Element && !target.closest("button") ? target.closest(".row") : null;
    const canMove = document.getElementById("row-actions") && document.getElementById("folders")?.checkVisibility();
    hasDragged = false;
    if (row && canMove && button === 0 && pointerType === "mouse") press = { rowID: row.id, x, y };
  });
  addEventListener("dragstart", (event) => { if (press) event.preventDefault(); });
  addEventListener("pointermove", ({ clientX: x, clientY: y, buttons }) => {
    if (!press) return;
    if (buttons === 0) return end();
    if (!image && Math.hypot(x - press.x, y - press.y) < startDistance) return;
    press = { ...press, x, y };
    if (!image) {
      image = createImage();
      hasDragged = true;
      scrollSidebar();
    }
    render();
  });
  addEventListener("pointerup", () => {
    if (!press) return;
    const row = pressedRow(), target = image && dropTarget(), withSelection = isSelected();
    // A hand that slips a little, within the row, still clicks it.
    if (row?.contains(document.elementFromPoint(press.x, press.y))) hasDragged = false;
    end();
    if (!row || !(target instanceof HTMLAnchorElement)) return;
    if (target.dataset.label) act(row, { do: `label ${target.dataset.label}` }, withSelection);
    else act(row, { into: new URL(target.href).searchParams.get("in") ?? "INBOX" }, withSelection);
  });
  addEventListener("click", (event) => {
    if (!hasDragged || event.detail === 0) return;
    event.preventDefault();
    event.stopPropagation();
  }, true);
  addEventListener("keydown", ({ key }) => { if (key === "Escape" && press) end(); }, true);
  addEventListener("pointercancel", end);
  document.documentElement.classList.add("can-drag");
}
