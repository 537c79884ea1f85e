// A recipient field as chips, with suggestions (the WAI-ARIA combobox pattern, with automatic selection).
// The server splits and validates the text, so the chips show exactly whom it will address.

import { find, setLabel } from "./compose-view.js";

/**
 * @typedef {object} Recipient
 * @property {string} text as it is posted
 * @property {string} [name]
 * @property {string} [address]
 * @property {boolean} [valid] undefined until the server has parsed the text
 * @property {string} [delay] says why mail to the recipient will be queued
 */

const chunkLength = 2000; // characters per request, which keeps URLs short
const requestTimeoutMs = 10000;
const suggestDelayMs = 80;
const noticeDelayMs = 150; // a key that follows the suggestions sooner was pressed without seeing them
const completeAddress = /@[^\s@]+\.[^\s@.]/;
let listCount = 0;

/**
 * Splits a long list into pieces that end between two recipients.
 * @param {string} text
 */
function chunks(text) {
  const pieces = [];
  while (text.length > chunkLength) {
    const head = text.slice(0, chunkLength);
    const last = [/\n/g, /@[^\s@",;]+[,;]/g, /@[^\s@",;]+\s(?!\s*<)/g].map((end) => [...head.matchAll(end)].at(-1)).find(Boolean);
    if (!last) break;
    pieces.push(text.slice(0, last.index + last[0].length));
    text = text.slice(last.index + last[0].length);
  }
  return [...pieces, text];
}

/**
 * Returns the recipients in a text, or null if the server does not answer or is too old to parse it.
 * @param {string} text
 * @returns {Promise<Recipient[] | null>}
 */
async function parse(text) {
  try {
    const recipients = [];
    for (const piece of chunks(text)) {
      const url = `/webmail/people?${new URLSearchParams({ parse: piece })}`;
      const response = await fetch(url, { signal: AbortSignal.timeout(requestTimeoutMs) });
      recipients.push(...await response.json() ?? []);
    }
    return recipients;
  } catch {
    return null;
  }
}

/**
 * Removes the quotes in which the server puts invalid text.
 * @param {string} text
 */
function unquote(text) {
  return /^".*"$/.test(text) ? text.slice(1, -1).replace(/\\(.)/g, "$1") : text;
}

export class RecipientField {
  /** @type {Map<Element, Recipient>} by chip */
  #recipients = new Map();
  #view;
  #onChange;
  #chips;
  #options;
  #domains;
  #delays = Object.assign(document.createElement("small"), { className: "compose-delay", role: "status", hidden: true });
  #suggestTimer = 0;
  #suggestedAt = 0;
  #isUserSelection = false; // an arrow key selected the option

  /**
   * @param {import("./compose-view.js").View} view
   * @param {HTMLInputElement} input
   * @param {() => void} onChange
   * @param {AbortSignal} signal ends the listeners outside of the form
   */
  constructor(view, input, onChange, signal) {
    this.#view = view;
    this.#onChange = onChange;
    this.#domains = view.form.dataset.domains?.toLowerCase().split(" ") ?? [];
    this.input = input;
    this.#chips = view.part("chips");
    this.#options = view.part("options");
    this.#options.id = `compose-options-${++listCount}`;
    input.before(this.#chips);
    input.after(this.#options, this.#delays);
    const attributes = { "role": "combobox", "aria-autocomplete": "list", "aria-expanded": "false", "aria-controls": this.#options.id };
    for (const [name, value] of Object.entries(attributes)) input.setAttribute(name, value);

    // Text that the user began to type before this script ran stays in the input.
    if (input.value === input.defaultValue || input !== document.activeElement) this.commit();

    input.addEventListener("input", () => this.#onInput());
    input.addEventListener("keydown", (event) => this.#onInputKey(event));
    input.addEventListener("paste", (event) => this.#onPaste(event));
    this.#chips.addEventListener("keydown", (event) => this.#onChipKey(event));
    this.#chips.addEventListener("click", ({ target }) => {
      const button = target instanceof Element ? target.closest("button") : null;
      if (button?.parentElement) this.#take(button.parentElement, button.matches(".compose-name"));
    });
    this.#options.addEventListener("mousedown", (event) => event.preventDefault()); // the input keeps the focus
    this.#options.addEventListener("click", ({ target }) => {
      const option = target instanceof Element ? target.closest("[role=option]") : null;
      if (option) this.#pick(option);
    });
    input.parentElement?.addEventListener("click", ({ target }) => {
      if (target === input.parentElement) input.focus();
    });

    // A new chip can add a line. If a click ends the typing, its target must not move before the button is released.
    let isMouseDown = false;
    const commitIfLeft = () => {
      if (document.activeElement !== input && input.isConnected) this.commit();
    };
    addEventListener("mousedown", () => { isMouseDown = true; }, { capture: true, signal });
    addEventListener("mouseup", () => {
      isMouseDown = false;
      setTimeout(commitIfLeft);
    }, { capture: true, signal });
    input.addEventListener("blur", () => {
      this.#closeOptions();
      if (!isMouseDown) setTimeout(commitIfLeft);
    });
  }

  /** The field's text for the server, including what is still being typed. */
  get value() {
    const recipients = [...this.#chips.children].flatMap((chip) => this.#recipients.get(chip) ?? []);
    if (this.input.value.trim()) recipients.push({ text: this.input.value.trim() });
    // After a comma, invalid text could be read as a part of the next recipient's name.
    return recipients.map(({ text, valid }, i) => i === recipients.length - 1 ? text : text + (valid ? ", " : "; ")).join("");
  }

  /** Turns the typed text into chips. */
  commit() {
    const text = this.input.value;
    this.input.value = "";
    this.#closeOptions();
    this.#add({ text });
  }

  /**
   * Handles text as if it had been typed.
   * @param {string} text
   */
  type(text) {
    const end = text.lastIndexOf("\n") + 1;
    this.#add({ text: text.slice(0, end) });
    this.input.value += text.slice(end);
    this.#onInput();
  }

  /** Parses the chips that could not be checked while the server was unreachable, or that were delayed then. */
  recheck() {
    for (const [chip, recipient] of this.#recipients) if (recipient.valid === undefined || recipient.delay) this.#check(chip, recipient);
  }

  /** @param {Recipient} recipient */
  #add(recipient) {
    recipient.text = recipient.text.trim();
    if (!recipient.text) return;
    const chip = this.#chip(recipient);
    this.#chips.append(chip);
    this.#check(chip, recipient);
  }

  /**
   * Replaces an unchecked chip with one chip for each recipient in its text.
   * @param {Element} chip
   * @param {Recipient} unchecked
   */
  async #check(chip, unchecked) {
    const parsed = await parse(unchecked.text);
    if (!parsed || !this.#recipients.delete(chip)) return;
    const known = new Set([...this.#recipients.values()].filter((r) => r.valid).map((r) => r.address));
    const added = parsed.filter(({ valid, address }) => !valid || !known.has(address) && known.add(address));
    const chips = added.map((recipient) => this.#chip(recipient)), hadFocus = chip.contains(document.activeElement);
    chip.replaceWith(...chips);
    this.#showDelays();
    if (hadFocus) (chips.at(-1)?.querySelector("button") ?? this.input).focus();
    if (this.input === document.activeElement) this.#view.announce(chips.slice(0, 10).map((c) => find(c, "button").title).join("; "));
  }

  #showDelays() {
    const delays = new Set([...this.#recipients.values()].flatMap(({ delay }) => delay ?? []));
    this.#delays.textContent = [...delays].join(" ");
    this.#delays.hidden = delays.size === 0;
  }

  /** @param {Recipient} recipient */
  #chip(recipient) {
    const { text, name, address, valid } = recipient;
    const external = valid && !this.#domains.includes(address?.split("@").at(-1)?.toLowerCase() ?? "");
    const chip = this.#view.part("recipient"), button = find(chip, ".compose-name");
    const label = valid === false ? unquote(text) : name || address || text;
    const state = valid === false ? "invalid" : external ? "external" : "";
    const description = valid && name ? `${name} <${address}>` : label;
    find(button, "span").textContent = label;
    setLabel(button, state ? this.#view.text(state, description) : description);
    setLabel(find(chip, ".compose-remove"), this.#view.text("remove", label));
    chip.dataset.state = state || (valid ? "internal" : "unchecked");
    if (state) button.prepend(this.#view.part(state));
    if (recipient.delay) {
      chip.dataset.state = "delayed";
      button.prepend(this.#view.part("delayed"));
      setLabel(button, `${description}. ${recipient.delay}`);
    }
    this.#recipients.set(chip, recipient);
    return chip;
  }

  /**
   * Removes a chip, and puts its text back into the input if it is to be edited.
   * @param {Element} chip
   * @param {boolean} toEdit
   */
  #take(chip, toEdit) {
    const { text = "", valid } = this.#recipients.get(chip) ?? {};
    this.input.focus();
    this.#recipients.delete(chip);
    chip.remove();
    this.#showDelays();
    if (toEdit) {
      this.commit();
      this.input.value = valid === false ? unquote(text) : text.replace(/[\r\n]+/g, "; ");
      this.#suggestSoon();
    } else {
      this.#view.announce(this.#view.text("removed", text));
    }
    this.#onChange();
  }

  #onInput() {
    const text = this.input.value, isInQuotes = text.split('"').length % 2 === 0;
    // A comma before the address belongs to the name, as in "David, Peter <peter@example.net>".
    if (!isInQuotes && (text.endsWith(";") || text.endsWith(",") && text.includes("@"))) {
      this.input.value = text.slice(0, -1);
      this.commit();
    } else {
      this.#suggestSoon();
    }
    this.#onChange();
  }

  /** @param {ClipboardEvent} event */
  #onPaste(event) {
    const pasted = event.clipboardData?.getData("text/plain") ?? "", { value, selectionStart, selectionEnd } = this.input;
    const before = value.slice(0, selectionStart ?? 0), after = value.slice(selectionEnd ?? 0);
    if (!/[\r\n\t]/.test(pasted.trim()) && (after || !pasted.includes("@"))) return;
    event.preventDefault(); // the input would turn line ends into spaces
    this.input.value = "";
    this.#closeOptions();
    this.#add({ text: before + pasted + after });
    this.#onChange();
  }

  /** @param {KeyboardEvent} event */
  #onInputKey(event) {
    if (event.isComposing) return;
    const options = [...this.#options.children], selected = options.findIndex((o) => o.getAttribute("aria-selected") === "true");
    const isAtStart = this.input.selectionEnd === 0, lastChip = this.#chips.lastElementChild;
    if (event.key === "Tab" || event.key === "Enter") {
      const isLeaving = event.key === "Tab" || event.ctrlKey || event.metaKey; // Control+Enter sends
      const confirmsFirst = !isLeaving && !event.repeat && event.timeStamp - this.#suggestedAt >= noticeDelayMs;
      if (selected >= 0 && (this.#isUserSelection || confirmsFirst)) this.#pick(options[selected]);
      else this.commit();
      if (isLeaving) return;
    } else if (event.key === "ArrowDown" && options.length) {
      this.#select(options[(selected + 1) % options.length], true);
    } else if (event.key === "ArrowUp" && options.length) {
      this.#select(options[selected <= 0 ? options.length - 1 : selected - 1], true);
    } else if (event.key === "Escape" && options.length) {
      this.#closeOptions();
    } else if ((event.key === "Backspace" || event.key === "ArrowLeft") && isAtStart && lastChip && !event.repeat) {
      find(lastChip, "button").focus();
    } else {
      return;
    }
    event.preventDefault();
  }

  /** @param {KeyboardEvent} event */
  #onChipKey(event) {
    const chip = event.target instanceof Element ? event.target.closest("li") : null;
    if (!chip || event.ctrlKey || event.metaKey) return;
    if (event.key === "Backspace" || event.key === "Delete") {
      if (!event.repeat) this.#take(chip, false);
    } else if (event.key === "ArrowLeft") {
      chip.previousElementSibling?.querySelector("button")?.focus();
    } else if (event.key === "ArrowRight") {
      (chip.nextElementSibling?.querySelector("button") ?? this.input).focus();
    } else {
      if (event.key.length === 1 && event.key !== " ") this.input.focus(); // the character goes there
      return;
    }
    event.preventDefault();
  }

  #suggestSoon() {
    this.#select(null); // a choice made for the earlier text no longer counts
    clearTimeout(this.#suggestTimer);
    if (this.input.value.trim().length < 2) this.#closeOptions();
    else this.#suggestTimer = setTimeout(() => this.#suggest().catch(() => this.#closeOptions()), suggestDelayMs);
  }

  async #suggest() {
    const typed = this.input.value, request = this.#suggestTimer;
    const response = await fetch(`/webmail/people?${new URLSearchParams({ find: typed.trim() })}`);
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    if (request !== this.#suggestTimer || document.activeElement !== this.input) return;
    const options = [...page.querySelectorAll("body > li[role=option]")];
    options.forEach((option, i) => { option.id = `${this.#options.id}-${i}`; });
    this.#options.replaceChildren(...options);
    this.#options.hidden = !options.length;
    this.#select(completeAddress.test(typed) ? null : options[0]);
    this.#suggestedAt = performance.now();
    this.input.setAttribute("aria-expanded", String(options.length > 0));
  }

  #closeOptions() {
    clearTimeout(this.#suggestTimer);
    this.#suggestTimer = 0;
    this.#select(null);
    this.#options.replaceChildren();
    this.#options.hidden = true;
    this.input.setAttribute("aria-expanded", "false");
  }

  /** @param {Element | null | undefined} selected */
  #select(selected, isByUser = false) {
    this.#isUserSelection = isByUser;
    for (const option of this.#options.children) option.setAttribute("aria-selected", String(option === selected));
    if (selected) this.input.setAttribute("aria-activedescendant", selected.id);
    else this.input.removeAttribute("aria-activedescendant");
    selected?.scrollIntoView({ block: "nearest" });
  }

  /** @param {Element} option */
  #pick(option) {
    const name = find(option, "b").textContent ?? "", address = find(option, "span").textContent ?? "";
    this.input.value = "";
    this.#closeOptions();
    const members = option.getAttribute("data-recipients"), warning = option.getAttribute("data-warning"); // of a contact group
    if (warning) this.#view.notify(`group-${encodeURIComponent(name)}`, "warn", warning);
    if (members !== null) this.#add({ text: members, name });
    else this.#add(name && name !== address ? { text: `"${name.replace(/["\\]/g, "\\$&")}" <${address}>`, name } : { text: address });
    this.#onChange();
  }
}
