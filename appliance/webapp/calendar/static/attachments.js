// Lists the files that the user chooses or drops, and refuses those that are too large before they are uploaded.
// Without this file, the form has a plain file field, and the server does both.

/**
 * @param {File} file
 * @returns {Promise<string>} The content in base64.
 */
async function encode(file) {
  const bytes = new Uint8Array(await file.arrayBuffer());
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
}

/**
 * @param {HTMLFormElement} form
 * @param {HTMLElement} section
 */
function setUp(form, section) {
  const picker = /** @type {HTMLInputElement} */ (section.querySelector("[type=file]"));
  const button = /** @type {HTMLElement} */ (section.querySelector("button"));
  const template = /** @type {HTMLTemplateElement} */ (section.querySelector("template"));
  const error = /** @type {HTMLElement} */ (section.querySelector(".attach-error"));
  const usedBytes = () => [...section.querySelectorAll(":checked")].reduce((sum, box) => sum + Number(box.getAttribute("data-bytes")), 0);

  /** @param {File[]} files */
  async function attach(files) {
    error.replaceChildren();
    for (const file of files) {
      if (usedBytes() + file.size > Number(section.dataset.maxBytes)) {
        error.append(section.dataset.tooLarge?.replace("%s", () => file.name) ?? "", " ");
        continue;
      }

      const row = document.importNode(template.content, true);
      const box = /** @type {HTMLInputElement} */ (row.querySelector("input"));
      box.name = "upload";
      box.value = `${await encode(file)} ${file.name}`;
      box.dataset.bytes = String(file.size);
      row.querySelector("bdi")?.append(file.name);
      row.querySelector("small")?.append(`${Math.ceil(file.size / 1024)} KB`);
      template.before(row);
      box.dispatchEvent(new Event("input", { bubbles: true })); // event.js warns of unsaved changes
    }
  }

  picker.hidden = true;
  button.hidden = false;
  button.addEventListener("click", () => picker.click());
  picker.addEventListener("change", () => {
    attach([...picker.files ?? []]);
    picker.value = "";
  });

  form.addEventListener("dragover", (event) => {
    if (event.dataTransfer?.types.includes("Files")) event.preventDefault();
  });
  form.addEventListener("drop", (event) => {
    if (!event.dataTransfer?.files.length) return;
    event.preventDefault();
    section.scrollIntoView({ block: "center" });
    attach([...event.dataTransfer.files]);
  });
}

const attachments = document.getElementById("attachments");
const eventForm = attachments?.closest("form");
if (attachments && eventForm) setUp(eventForm, attachments);

export {};
