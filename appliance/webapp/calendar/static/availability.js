// Sets the event's time from the availability grid. The server renders the grid, and event.js requests it after each change.
// Without this file, the grid's buttons submit the form.

const stepMinutes = 30, dayMinutes = 24 * 60;

/**
 * @param {string} day
 * @param {string} [time]
 * @returns {number} Minutes of the wall clock since 1970, or NaN.
 */
const parse = (day, time = "00:00") => Date.parse(`${day}T${time}Z`) / 60_000;

/**
 * @param {number} minutes As from parse.
 * @returns {string[]} The date and the time.
 */
const format = (minutes) => new Date(minutes * 60_000).toISOString().slice(0, 16).split("T");

/**
 * @param {HTMLFormElement} form
 * @param {HTMLElement} section
 */
function setUp(form, section) {
  /** @param {string} name */
  const field = (name) => /** @type {HTMLInputElement} */ (form.querySelector(`[name=${name}]`));
  const slider = () => /** @type {SVGElement} */ (section.querySelector("#grid-time"));
  const width = () => Number(section.dataset.minutes);
  const origin = () => parse(section.dataset.day ?? "") + 60 * Number(section.dataset.firstHour);
  const start = () => parse(field("day").value, field("from").value);

  /** @returns {number} The event's length in minutes, or an hour if the form has none. */
  function length() {
    const last = field("last").value, minutes = parse(last || field("day").value, field("to").value) - start();
    const total = minutes < 0 && !last ? minutes + dayMinutes : minutes;
    return total > 0 && !field("allday").checked ? total : 60;
  }

  /** @param {number} from As from parse. */
  function moveTo(from) {
    const minutes = length(), [day, time] = format(from), [last, to] = format(from + minutes);
    for (const [name, value] of [["day", day], ["from", time]]) {
      if (field(name).value === value) continue;
      field(name).value = value;
      field(name).dispatchEvent(new Event("change")); // event.js remembers the previous value
    }
    field("to").value = to;
    field("last").value = last;
    field("implied-last").value = last === day || minutes <= dayMinutes / 2 ? last : "";
    field("allday").checked = false;
    field("grid-day").value = "";
    slider().firstElementChild?.setAttribute("x", String(from - origin()));
    slider().firstElementChild?.setAttribute("width", String(minutes));
    for (const type of ["input", "change"]) field("to").dispatchEvent(new Event(type, { bubbles: true }));
  }

  function enhance() {
    section.classList.add("is-live");
    field("place").placeholder = section.dataset.room ?? "";
    const attributes = { role: "slider", tabindex: 0, "aria-valuemin": 0, "aria-valuemax": width(),
      "aria-valuenow": slider().firstElementChild?.getAttribute("x"), "aria-valuetext": slider().dataset.text };
    for (const [name, value] of Object.entries(attributes)) slider().setAttribute(name, String(value));
  }

  /** @param {HTMLElement} next */
  function show(next) {
    const focused = section.contains(document.activeElement) && document.activeElement;
    section.replaceWith(next);
    section = next;
    enhance();
    if (!focused) return;
    const same = focused.id ? `#${focused.id}` : `[value="${focused.getAttribute("value")}"]`;
    /** @type {HTMLElement} */ (section.querySelector(same) ?? slider()).focus({ preventScroll: true });
  }

  // Replacing the grid while the mouse button is down would swallow the click.
  let isPressed = false;
  /** @type {HTMLElement | null} */
  let pending = null;
  function flush() {
    if (isPressed || !pending) return;
    show(pending);
    pending = null;
  }
  form.addEventListener("pointerdown", () => { isPressed = true; });
  for (const type of ["pointerup", "pointercancel", "keydown", "change"]) {
    addEventListener(type, () => {
      isPressed = false;
      setTimeout(flush);
    }, { capture: true });
  }
  form.addEventListener("guestschecked", (event) => {
    pending = /** @type {CustomEvent<Document>} */ (event).detail.querySelector("#availability");
    flush();
  });

  form.addEventListener("click", (event) => {
    const target = /** @type {Element} */ (event.target), button = target.closest("button");
    if (!section.contains(target)) return;
    const [action, day, time] = button?.value.split(" ") ?? [], box = slider().getBoundingClientRect();
    if (action === "day") {
      field("grid-day").value = `${field("day").value} ${day}`;
      field("grid-day").dispatchEvent(new Event("change", { bubbles: true }));
    } else if (action === "time") {
      moveTo(parse(day, time));
    } else if (target.closest(".availability-grid") && event.clientX >= box.left) {
      const minutes = Math.min((event.clientX - box.left) / box.width * width(), width() - 1);
      moveTo(origin() + Math.floor(minutes / stepMinutes) * stepMinutes);
      slider().focus({ preventScroll: true });
    } else {
      return;
    }
    event.preventDefault();
    pending = null; // it is older than this change
  });

  form.addEventListener("keydown", (event) => {
    const by = { ArrowLeft: -stepMinutes, ArrowRight: stepMinutes, PageUp: -dayMinutes, PageDown: dayMinutes }[event.key];
    if (event.target !== slider() || !by || event.altKey || event.ctrlKey || event.metaKey) return;
    event.preventDefault();
    const shownDay = field("grid-day").value.split(" "); // see availabilityGrid.Browsed
    const from = shownDay[0] === field("day").value ? parse(shownDay[1], field("from").value) : start();
    moveTo(Number.isNaN(from) ? origin() : from + by);
  });
  enhance();
}

const grid = /** @type {HTMLElement | null} */ (document.querySelector("#availability")), eventForm = grid?.closest("form");
if (grid && eventForm) setUp(eventForm, grid);
