// Updates the import preview when an option changes, and disables Import while nothing would be
// imported. Without this file, the Update preview button does the former.

let isUpdating = false;

const previewForm = () => /** @type {HTMLFormElement | null} */ (document.querySelector("form#import-preview"));

/** @param {HTMLFormElement} form */
const duplicates = (form) => [.../** @type {NodeListOf<HTMLInputElement>} */ (form.querySelectorAll("[name=also]"))];

/** @param {HTMLInputElement} checkbox */
const duplicateKey = (checkbox) => `${checkbox.value} ${checkbox.closest("label")?.textContent}`;

/**
 * Returns the request body that asks for a preview with the form's options.
 * @param {HTMLFormElement} form
 */
function updateRequest(form) {
  const body = new URLSearchParams({ update: "1" });
  for (const [name, value] of new FormData(form)) {
    if (name !== "also") body.append(name, String(value));
  }
  return body;
}

function updateButtons() {
  const form = previewForm();
  if (!form) return;
  form.querySelector("[name=update]")?.setAttribute("hidden", "");
  const isEmpty = form.dataset.new === "0" && !duplicates(form).some((checkbox) => checkbox.checked);
  form.querySelector("button.main")?.toggleAttribute("disabled", isUpdating || isEmpty);
}

/**
 * Shows a new preview, keeping the focus and the selected duplicates.
 * @param {HTMLFormElement} form
 * @param {Element} main
 */
function replacePreview(form, main) {
  const focused = document.activeElement?.closest(".import-questions [name]")?.getAttribute("name");
  const selected = new Set(duplicates(form).filter((checkbox) => checkbox.checked).map(duplicateKey));
  form.closest("main")?.replaceWith(main);
  const next = previewForm();
  if (!next) return;
  for (const checkbox of duplicates(next)) checkbox.checked = selected.has(duplicateKey(checkbox));
  const field = focused && next.querySelector(`select[name=${focused}], [name=${focused}]:checked`);
  if (field instanceof HTMLElement) field.focus({ preventScroll: true });
}

/**
 * Sends one request at a time, because the server remembers the options of the last one.
 * @param {HTMLFormElement} form
 */
async function updatePreview(form) {
  isUpdating = true;
  form.ariaBusy = "true";
  let body, page;
  do {
    body = updateRequest(form);
    page = await fetch(form.action, { method: "POST", body }).then((response) => response.text()).catch(() => "");
  } while (String(body) !== String(updateRequest(form)));
  isUpdating = false;
  form.ariaBusy = null;
  const main = new DOMParser().parseFromString(page, "text/html").querySelector("main.import");
  if (main) {
    replacePreview(form, main);
  } else if (form.isConnected) { // let the browser show the error or the sign-in page
    form.requestSubmit(/** @type {HTMLElement | null} */ (form.querySelector("[name=update]")));
  }
  updateButtons();
}

addEventListener("change", ({ target }) => {
  const form = previewForm();
  if (form && !isUpdating && target instanceof Element && target.closest(".import-questions")) void updatePreview(form);
  updateButtons();
});
addEventListener("pageshow", updateButtons); // the browser may have restored the checkboxes
updateButtons();
