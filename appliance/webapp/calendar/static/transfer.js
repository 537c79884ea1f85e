// Refuses a calendar file that is too large before it is uploaded, and shows that an upload is in progress.

const input = document.querySelector("input[data-max-bytes]");
const notice = document.querySelector("[data-uploading]");

if (input instanceof HTMLInputElement && notice instanceof HTMLElement) {
  input.addEventListener("change", () => {
    const isTooLarge = (input.files?.[0]?.size ?? 0) > Number(input.dataset.maxBytes);
    input.setCustomValidity(isTooLarge ? input.dataset.tooLarge ?? "" : "");
    if (isTooLarge) input.reportValidity();
  });
  input.form?.addEventListener("submit", () => {
    notice.textContent = notice.dataset.uploading ?? "";
  });
  window.addEventListener("pageshow", () => { // the Back button restores the page as it was left
    notice.textContent = "";
  });
}
