// Shows the time fields in the user's format. A browser formats them by its own language, so where that differs they
// become text fields. Scripts and the server still get "14:30".

const page = document.querySelector("[data-clock]");
const isHour12 = page?.getAttribute("data-clock") === "12";
const isBrowserHour12 = new Intl.DateTimeFormat(undefined, { hour: "numeric" }).resolvedOptions().hour12;
const textValue = /** @type {Required<PropertyDescriptor>} */ (Object.getOwnPropertyDescriptor(HTMLInputElement.prototype, "value"));

/**
 * @param {string} text such as "9", "930", "9.30" or "9:30 pm"
 * @returns {string} the time as "21:30", or "" if it is invalid
 */
function parse(text) {
  const [, hourText, minutes = "00", half] = /^(\d\d?)[:.]?([0-5]\d)?\s*(?:([ap])\.?m?\.?)?$/.exec(text.trim().toLowerCase()) ?? [];
  let hour = Number(hourText);
  if (half && hour <= 12) hour = hour % 12 + (half === "p" ? 12 : 0);
  return hour < 24 ? `${String(hour).padStart(2, "0")}:${minutes}` : "";
}

/** @param {string} time as from parse */
function format(time) {
  if (!time || !isHour12) return time;
  const hour = Number(time.slice(0, 2));
  return `${hour % 12 || 12}${time.slice(2)} ${hour < 12 ? "AM" : "PM"}`;
}

/** @param {HTMLInputElement} field */
function convert(field) {
  const time = field.value;
  const read = () => parse(textValue.get.call(field));
  const write = (/** @type {string} */ value) => textValue.set.call(field, format(value));
  Object.assign(field, { type: "text", autocomplete: "off", inputMode: isHour12 ? "text" : "numeric" });
  Object.defineProperty(field, "value", { get: read, set: write });
  write(time);
  field.addEventListener("focus", () => field.select());
  field.addEventListener("change", () => {
    if (read()) write(read());
  });
  field.form?.addEventListener("formdata", ({ formData }) => formData.set(field.name, read()));
}

if (page && isHour12 !== isBrowserHour12) {
  for (const field of page.querySelectorAll("input")) if (field.type === "time") convert(field);
}

export {};
