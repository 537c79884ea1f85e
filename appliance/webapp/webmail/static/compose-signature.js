// Replaces the signature in a compose form when the From address changes.
//
// A message has no marker for its signature, because none would survive a plain text draft or a mail client. The
// signature is recognized by its content instead: the last run of whole lines that reads the same, above any forwarded text.

import { RichBody } from "./compose-body.js";
import { parseInert } from "./compose-html.js";
import { find } from "./compose-view.js";

/** @typedef {{ text: string, html: string }} Forms the two forms of a signature, both empty if there is none */
/** @typedef {Element | string} Line a top-level element of the editor, or a line of plain text */
/** @typedef {[start: number, end: number]} Span indexes of lines */

const separator = "-- "; // RFC 3676 section 4.3
const forwardRule = /^-{8}[^-].*-{8}$/;
const comparedLength = 20; // characters by which the caret's position recognizes a signature
const timeoutMs = 15000; // Send waits for the request

/**
 * Returns what a line shows, without the white space that conversions change.
 * @param {Line | DocumentFragment} line
 * @returns {string}
 */
function contentOf(line) {
  if (typeof line === "string") return line.replace(/[\s\u200b]/g, "");
  const objectCount = line.querySelectorAll("img, hr").length;
  return contentOf(line.textContent ?? "") + "\ufffc".repeat(objectCount);
}

/** @param {Line} line */
function isQuote(line) {
  return typeof line === "string" ? line.startsWith(">") : line.localName === "blockquote";
}

/**
 * Returns the number of lines that precede forwarded text, or the quotation at the end and its introduction.
 * @param {Line[]} lines
 */
function countOwnLines(lines) {
  const contents = lines.map(contentOf), rule = contents.findIndex((content) => forwardRule.test(content));
  if (rule >= 0) return rule;
  const last = lines.findLastIndex((line, i) => contents[i] && !isQuote(line));
  if (!lines.slice(last + 1).some(isQuote)) return lines.length;
  return contents[last]?.endsWith(":") ? last : last + 1;
}

/**
 * Puts the caret at the end of what the user has written, above the signature and any quoted or forwarded text.
 * @param {RichBody | import("./compose-body.js").PlainBody} body
 */
export function moveCaretBehindOwnText(body) {
  const lines = body instanceof RichBody ? [...body.element.children] : body.element.value.split("\n");
  const contents = lines.slice(0, countOwnLines(lines)).map(contentOf);
  // Only the beginning of a formatted signature is sure to read like its text.
  const opening = contentOf(body.element.closest("[data-signature]")?.getAttribute("data-signature") ?? "").slice(0, comparedLength);
  const textFrom = (/** @type {number} */ i) => contents.slice(i, i + comparedLength).join("").replaceAll("\ufffc", "");
  const start = contents.findLastIndex((content, i) => opening && content && textFrom(i).startsWith(opening));
  const signature = contents[start - 1] === separator.trim() ? start - 1 : start;
  const last = contents.findLastIndex((content, i) => content && (signature < 0 || i < signature));
  if (last < 0) return;

  if (body instanceof RichBody) {
    const line = body.element.children[last], range = new Range();
    range.selectNodeContents([...line.querySelectorAll("div, p, li, td")].at(-1) ?? line);
    if (range.endContainer.lastChild?.nodeName === "BR") range.setEndBefore(range.endContainer.lastChild);
    range.collapse();
    body.editor.setSelection(range);
  } else {
    const end = lines.slice(0, last + 1).join("\n").length;
    body.element.setSelectionRange(end, end);
  }
}

/**
 * Finds a signature in either form.
 * @param {Line[]} lines
 * @param {Forms} signature
 * @returns {Span | undefined}
 */
function locate(lines, { text, html }) {
  const contents = lines.slice(0, countOwnLines(lines)).map(contentOf);
  const wanted = [contentOf(parseInert(html).content), contentOf(text)];
  for (let start = contents.length - 1; start >= 0; start--) {
    if (!contents[start] || isQuote(lines[start])) continue;
    for (const whole of wanted) {
      let read = "", end = start;
      while (end < contents.length && read !== whole && whole.startsWith(read)) read += contents[end++];
      if (whole && read === whole) return [start, end];
    }
  }
  return undefined;
}

/**
 * Describes the formatting and the links of a signature, or returns "" if the lines do not contain it.
 * @param {Element[]} lines
 * @param {Forms} signature
 */
function formattingOf(lines, signature) {
  const span = locate(lines, signature);
  if (!span) return "";
  const elements = lines.slice(...span).flatMap((line) => [line, ...line.querySelectorAll(":not(br)")]);
  return elements.map((element) => [element.localName, element.getAttribute("style"), element.getAttribute("href")]).join();
}

export class Signature {
  #view;
  #body;
  #enqueue;
  #field;
  /** The address whose signature was inserted last. */
  #address;
  /** @type {DOMStringMap | undefined} the notices; undefined if all addresses have the same plain signature */
  #texts;
  /** @type {Element[]} a copy of the editor's lines from before the user could edit the signature */
  #original = [];

  /**
   * @param {import("./compose-view.js").View} view
   * @param {RichBody | import("./compose-body.js").PlainBody} body
   * @param {(task: () => Promise<void>) => void} enqueue runs a task before any later request to save or send
   */
  constructor(view, body, enqueue) {
    this.#view = view;
    this.#body = body;
    this.#enqueue = enqueue;
    this.#field = /** @type {HTMLSelectElement} */ (find(view.form, "[name=from]"));
    this.#address = this.#field.value;
    this.#texts = /** @type {HTMLElement | null} */ (view.form.querySelector(".compose-signature"))?.dataset;
    if (!this.#texts) return;
    this.#remember();
    this.#field.addEventListener("input", () => enqueue(() => this.#follow()));
  }

  /** Removes the signature's images, which would become attachments of a plain text message. */
  removeImages() {
    if (!this.#texts) return;
    this.#enqueue(async () => {
      const [signature] = await this.#fetch(this.#address), lines = [...this.#body.element.children];
      const span = signature && locate(lines, signature);
      for (const line of span ? lines.slice(...span) : []) for (const image of line.querySelectorAll("img")) image.remove();
    });
  }

  #remember() {
    if (this.#body instanceof RichBody) this.#original = [...parseInert(this.#body.element.innerHTML).content.children];
  }

  /**
   * Returns the signatures of addresses, or none if the request fails.
   * @param {string[]} addresses
   * @returns {Promise<Forms[]>}
   */
  #fetch(...addresses) {
    const query = new URLSearchParams(addresses.map((address) => ["signature", address]));
    return fetch(`/webmail/write?${query}`, { signal: AbortSignal.timeout(timeoutMs) }).then((r) => r.json()).catch(() => []);
  }

  async #follow() {
    const address = this.#field.value;
    this.#view.clear("signature");
    if (address === this.#address) return;
    const [previous, next] = await this.#fetch(this.#address, address);
    if (next && (next.html === previous.html || this.#replace(previous, next))) this.#address = address;
    else this.#view.notify("signature", "warn", this.#texts?.[next ? "kept" : "failed"] ?? "");
  }

  /**
   * Reports whether the body now has the next signature.
   * @param {Forms} previous
   * @param {Forms} next
   */
  #replace(previous, next) {
    const body = this.#body, isRich = body instanceof RichBody, elements = [...body.element.children];
    /** @type {Line[]} */
    const lines = isRich ? elements : body.element.value.split("\n");
    const isEmpty = (/** @type {Forms} */ { text, html }) => !(isRich ? html : text);
    const span = locate(lines, previous), ownCount = countOwnLines(lines);
    if (!span && locate(lines, next)) return true;
    if (!span && !isEmpty(previous)) return false;
    const formatting = formattingOf(this.#original, previous);
    if (formatting && formatting !== formattingOf(elements, previous)) return false;

    let start = span?.[0] ?? ownCount;
    const end = span?.[1] ?? ownCount;
    /** @type {string[]} */
    const before = [];
    /** @type {string[]} */
    const after = [];
    if (isEmpty(next)) {
      if (span && contentOf(lines[start - 1] ?? "") === separator.trim()) start--;
    } else if (!span) {
      if (start < 2 || contentOf(lines[start - 1])) before.push("");
      if (this.#view.form.dataset.kind === "new" && ownCount === lines.length) before.push(separator);
      after.push("");
    }
    if (isRich) {
      const toHTML = (/** @type {string[]} */ texts) =>
        texts.map((text) => `<div>${text.replace(" ", "&nbsp;") || "<br>"}</div>`).join("");
      const html = toHTML(before) + next.html + toHTML(after) || toHTML(end - start === lines.length ? [""] : []);
      body.editor.saveUndoState();
      body.element.insertBefore(document.importNode(body.clean(html), true), elements[end] ?? null);
      for (const element of elements.slice(start, end)) element.remove();
      this.#remember();
    } else {
      const field = body.element, caret = field.selectionStart;
      field.value = lines.toSpliced(start, end - start, ...before, ...next.text ? [next.text] : [], ...after).join("\n");
      field.setSelectionRange(caret, caret);
      field.dispatchEvent(new Event("input"));
    }
    return true;
  }
}
