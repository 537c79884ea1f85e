// The controls of a compose form that need no knowledge of the draft: optional fields, expanding, and picking files.

import { RichBody } from "./compose-body.js";
import { find, setLabel } from "./compose-view.js";

/**
 * Hides a field behind its button.
 * @param {HTMLFormElement} form
 * @param {string} name
 */
export function hideField(form, name) {
  const field = find(form, `[name=${name}]`), row = find(form, `[data-row=${name}]`), button = find(form, `[data-show=${name}]`);
  if (field === document.activeElement) return;
  row.hidden = true;
  button.hidden = false;
  button.addEventListener("click", () => {
    row.hidden = false;
    field.focus();
    button.hidden = true;
  });
}

/**
 * Returns the importance and the request for a read receipt.
 * @param {HTMLFormElement} form
 * @returns {[string, string][]}
 */
export function optionFields(form) {
  const fields = form.querySelectorAll(/** @type {"input"} */ ("[name=importance], [name=receipt]:checked"));
  return [...fields].map(({ name, value }) => [name, value]);
}

/**
 * Shows those fields if one is set, and otherwise their button.
 * @param {HTMLFormElement} form
 */
export function offerOptions(form) {
  const fields = optionFields(form);
  if (fields.some(([, value]) => value !== "normal")) find(form, "[data-row=importance]").hidden = false;
  else hideField(form, "importance");
}

/**
 * Shows the button that gives an inline form the whole window.
 * @param {import("./compose-view.js").View} view
 */
export function offerExpand(view) {
  const button = find(view.form, ".compose-expand");
  button.hidden = false;
  button.addEventListener("click", () => {
    setLabel(button, view.text(view.form.classList.toggle("compose-expanded") ? "collapse" : "expand"));
    view.form.scrollIntoView({ block: "nearest" });
  });
}

/**
 * Shows the button that moves an inline form to a window of its own.
 * @param {import("./compose-view.js").View} view
 * @param {() => Promise<string | null>} release saves and closes the form, and returns the draft's address if that succeeds
 */
export function offerWindow(view, release) {
  const button = find(view.form, ".compose-window");
  button.hidden = false;
  button.addEventListener("click", async () => {
    const popup = open("", "_blank", "popup,width=860,height=720"); // browsers allow this only during the click
    if (!popup) return view.notify("window", "warn", view.text("blocked"));
    const url = await release();
    if (!url) return popup.close();
    if (popup.closed) return; // the draft is in Drafts
    try {
      popup.sessionStorage.clear(); // it began as a copy of this tab's, with a backup from before the save
    } catch {
      // Storage is disabled.
    }
    popup.location.replace(new URL(url, location.href));
  });
}

/**
 * Takes files that are chosen, dropped or pasted. Images that are meant for the text go into the body.
 * @param {HTMLFormElement} form
 * @param {RichBody | import("./compose-body.js").PlainBody} body
 * @param {(files: File[]) => void} attach
 * @param {AbortSignal} signal ends the listeners outside of the form
 */
export function acceptFiles(form, body, attach, signal) {
  /** @param {File[]} files */
  const insert = (files) => attach(body instanceof RichBody ? body.insertImages(files) : files);
  connectChooser(find(form, ".compose-attach"), find(form, ".compose-chooser", HTMLInputElement), attach);
  if (body instanceof RichBody) {
    connectChooser(find(form, ".compose-insert-image"), find(form, ".compose-image-chooser", HTMLInputElement), insert);
  }

  /** @param {DragEvent} event */
  const drop = (event) => {
    if (!event.dataTransfer?.files.length || event.defaultPrevented) return;
    event.preventDefault();
    event.stopPropagation();
    const isInText = body instanceof RichBody && event.target instanceof Node && body.element.contains(event.target);
    if (isInText) moveCaret(body, event);
    (isInText ? insert : attach)([...event.dataTransfer.files]);
  };
  addEventListener("dragover", (event) => {
    if (event.dataTransfer?.types.includes("Files")) event.preventDefault();
  }, { signal });
  form.addEventListener("drop", drop, true);
  addEventListener("drop", drop, { signal });

  form.addEventListener("paste", (event) => {
    const files = [...event.clipboardData?.files ?? []], types = event.clipboardData?.types ?? [];
    if (!files.length || types.includes("text/html") && types.includes("text/plain")) return; // cells come with an image of them
    event.preventDefault();
    event.stopPropagation();
    (body.element === document.activeElement ? insert : attach)(files);
  }, true);
}

/**
 * Moves the caret to the pointer.
 * @param {RichBody} body
 * @param {MouseEvent} event
 */
function moveCaret({ editor, element }, { clientX, clientY }) {
  const position = document.caretPositionFromPoint?.(clientX, clientY); // without it, the caret stays where it is
  if (!position || position.offsetNode === element || !element.contains(position.offsetNode)) return;
  const range = new Range();
  range.setStart(position.offsetNode, position.offset);
  range.collapse(true);
  editor.focus().setSelection(range);
}

/**
 * @param {HTMLElement} button
 * @param {HTMLInputElement} chooser
 * @param {(files: File[]) => void} take
 */
function connectChooser(button, chooser, take) {
  const takeChosen = () => {
    take([...chooser.files ?? []]);
    chooser.value = "";
  };
  chooser.hidden = true;
  chooser.addEventListener("change", takeChosen);
  button.addEventListener("click", () => chooser.click());
  takeChosen(); // on the full page, the user can choose files before this script has loaded
}

/**
 * Shows that the action of a button is under way, and returns the function that ends this.
 * @param {import("./compose-view.js").View} view
 * @param {boolean} isSending
 */
export function showBusy(view, isSending) {
  const send = find(view.form, "[value=send]");
  view.form.setAttribute("aria-busy", "true");
  if (isSending) send.textContent = view.text("sending");
  return () => {
    view.form.removeAttribute("aria-busy");
    send.textContent = view.text("send");
  };
}

/**
 * Prevents changes to a form, and returns the function that allows them again.
 * @param {HTMLFormElement} form
 */
export function freeze(form) {
  const focused = document.activeElement;
  if (form.contains(focused)) form.focus({ preventScroll: true }); // on the page's body, keys would be shortcuts
  for (const child of form.children) child.toggleAttribute("inert", true);
  return () => {
    for (const child of form.children) child.removeAttribute("inert");
    if (document.activeElement === form && focused instanceof HTMLElement) focused.focus({ preventScroll: true });
  };
}
