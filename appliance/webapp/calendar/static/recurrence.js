// Keeps the recurrence summary up to date, and the editor fields that the user has not set. The server computes both.

/** The fields that the recurrence depends on. */
const inputs = /^(day|last|from|to|allday|zone|scope|ends|repeats|repeat-.*)$/;
/** The fields of the custom pattern. */
const patternFields = ".repeat-pattern :is(input, select)";

/**
 * @param {ParentNode} root
 * @param {string} selector
 * @returns {HTMLInputElement[]} The matching inputs, and select elements, of which only the members that inputs share are used.
 */
const fieldsIn = (root, selector) => /** @type {HTMLInputElement[]} */ ([...root.querySelectorAll(selector)]);

/**
 * @param {HTMLFormElement} form
 * @param {Element} section
 */
function setUp(form, section) {
  /** @param {string} selector */
  const field = (selector) => fieldsIn(section, selector)[0];
  const isCustom = () => field("[name=repeats]").value === "editor";
  let latestRequest = 0;

  /** @param {Document} response */
  function show(response) {
    const summary = section.querySelector(".repeat-summary"), next = response.querySelector(".repeat-summary");
    if (!summary || !next) return;
    if (summary.textContent !== next.textContent) summary.textContent = next.textContent;
    const shown = fieldsIn(response, "[name=repeat-shown]")[0].value;
    field("[name=repeat-shown]").value = shown;
    if (isCustom() && !shown) return; // the pattern is the user's
    const values = fieldsIn(response, patternFields);
    fieldsIn(section, patternFields).forEach((own, i) => {
      if (own.matches("[type=checkbox], [type=radio]")) own.checked = values[i].checked;
      else own.value = values[i].value;
    });
  }

  async function refresh() {
    const request = ++latestRequest;
    const body = new URLSearchParams({ do: "add", part: "recurrence" });
    for (const [name, value] of new FormData(form)) body.append(name, String(value));
    body.delete("upload");
    try {
      const response = await fetch("/calendar/event", { method: "POST", body });
      const text = await response.text();
      if (request !== latestRequest) return;
      if (!response.ok || response.redirected) throw new Error(`status ${response.status}`);
      show(new DOMParser().parseFromString(text, "text/html"));
    } catch {
      section.querySelector(".repeat-summary")?.replaceChildren(); // it is out of date; saving reports the cause
    }
  }

  /** Adjusts the fields that depend on the one that the user has changed. @param {HTMLInputElement} changed */
  function adjust(changed) {
    if (changed.name === "repeat-monthday") field("[name=repeat-by][value=day]").checked = true;
    if (/^repeat-week(day)?$/.test(changed.name)) field("[name=repeat-by][value=weekday]").checked = true;
    if (changed.name === "repeat-end" && changed.value === "never") field("[name=ends]").value = "";
    if (changed.name === "repeat-end" && changed.value === "count") field("[name=repeat-count]").value ||= "10";
    // An invalid field that is hidden would block Save without a message.
    for (const hidden of fieldsIn(section, "input:invalid").filter((x) => !x.offsetParent)) hidden.value = hidden.defaultValue;
  }

  section.addEventListener("input", () => { latestRequest++; }); // a response must not overwrite what is being typed
  form.addEventListener("input", (event) => { // "change" comes only when the cursor leaves a number field
    const typed = /** @type {HTMLInputElement} */ (event.target);
    if (typed.type !== "number" || !inputs.test(typed.name) || !typed.value || !typed.validity.valid) return;
    adjust(typed);
    refresh();
  });
  form.addEventListener("change", (event) => {
    const changed = /** @type {HTMLInputElement} */ (event.target);
    if (inputs.test(changed.name)) adjust(changed);
  }, { capture: true }); // event.js must read the adjusted fields when it checks the rooms
  form.addEventListener("change", (event) => { // after the field's own listeners, which move the end with the start
    if (inputs.test(/** @type {HTMLInputElement} */ (event.target).name)) refresh();
  });
}

const recurrence = document.querySelector("#recurrence"), eventForm = recurrence?.closest("form");
if (recurrence && eventForm) setUp(eventForm, recurrence);
