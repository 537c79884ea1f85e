// Moves the code of a scanned QR code from the URL's fragment into the form, and out of the address bar and the history.

/** @param {HTMLInputElement} field */
function takeCode(field) {
  const code = location.hash.slice(1) || history.state?.code || ""; // the state survives a reload
  field.value = code;
  history.replaceState({ code }, "", location.pathname);
}

const field = document.querySelector("input[name=code]");
if (field instanceof HTMLInputElement) {
  takeCode(field);
  addEventListener("hashchange", () => takeCode(field)); // another code, opened in the same tab
}
