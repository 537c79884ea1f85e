// The controller of a compose form: it connects the fields, saves the draft while the user types, and sends it.
//
// Requests run one at a time. Each carries the whole text, the revision that it is based on, and the list of
// attachments to keep, so that any request can be repeated. The server decides about conflicts between tabs.

import { Attachments, readAttachments } from "./compose-attachments.js";
import { removeBackup, setBookmark, writeBackup } from "./compose-backup.js";
import { PlainBody, RichBody } from "./compose-body.js";
import { acceptFiles, freeze, hideField, offerExpand, offerOptions, offerWindow, optionFields, showBusy } from "./compose-controls.js";
import { extensions } from "./compose-extensions.js";
import { schedulingFields } from "./compose-later.js";
import { guardLeaving } from "./compose-leave.js";
import { RecipientField } from "./compose-recipients.js";
import { isHomeReachable, post } from "./compose-request.js";
import { findBackup, restoreAttachments, restoreFields, takeEarlyText } from "./compose-restore.js";
import { moveCaretBehindOwnText, Signature } from "./compose-signature.js";
import { find, View } from "./compose-view.js";

/** @typedef {import("./compose-attachments.js").Attachment} Attachment */
/** @typedef {import("./compose-request.js").Outcome} Outcome */

/**
 * The page around the form.
 * @typedef {object} Host
 * @property {string} slot where the form is shown in the mail page; empty on the full page
 * @property {(next?: string) => void} finish removes the form, and goes to the next page if there is one
 * @property {string} [url] the address from which a form in the mail page was loaded
 * @property {(url: string) => void} reopen replaces the form with the one at that address
 */

const autosaveDelayMs = 2000;
const retryDelayMs = 5000;
const backupDelayMs = 300;
const keepaliveLimitBytes = 60000; // browsers send 64 KiB at most from a page that is being closed

export class Composer {
  #form;
  #host;
  #view;
  #attachments;
  #body;
  #signature;
  /** @type {RecipientField[]} */
  #recipients;
  #lifetime = new AbortController();

  /** The hidden fields, which identify the draft and its revision. */
  #state = new URLSearchParams();
  /** @type {[string, string][]} the sending time of the action "schedule" */
  #scheduling = [];
  #sequence = 0;
  /** Whether a request to send has had no response. */
  #mayBeSent = false;
  #capacityBytes = Infinity; // for all attachments together
  #edits = 0;
  #savedEdits = 0;
  #needsClose = false; // the draft was autosaved, but the message in Drafts may be older
  /** @type {Outcome["kind"]} the result of the last request */
  #status = "saved";
  #isBusy = false; // the action of a button is under way
  /** @type {Promise<unknown>} */
  #queue = Promise.resolve();
  /** @type {{ attachment: Attachment, controller: AbortController } | undefined} */
  #upload;
  #saveTimer = 0;
  #backupTimer = 0;
  #probeTimer = 0;

  /**
   * @param {HTMLFormElement} form
   * @param {Host} host
   */
  constructor(form, host) {
    this.#form = form;
    this.#host = host;
    const view = this.#view = new View(form), changeBody = () => this.#change("body"), state = find(form, "fieldset");
    const text = find(form, "[name=text]", HTMLTextAreaElement), wasTyping = text === document.activeElement;
    // On the full page, the user can type before this script has loaded.
    const isEdited = form.hasAttribute("data-unsaved") ||
      ["to", "cc", "bcc", "subject", "text"].some((name) => this.#field(name).value !== this.#field(name).defaultValue);

    this.#attachments = new Attachments(view, (attachment) => {
      if (this.#upload?.attachment === attachment) this.#upload.controller.abort();
      this.#change("files");
    });
    this.#adoptState(state);
    this.#view.showMessages(form);
    if (form.hasAttribute("data-away")) this.#setStatus("away", form);
    for (const element of form.querySelectorAll("#said, .compose-away, .compose-basic")) element.remove();
    state.remove();
    const isRestored = this.#restore(readAttachments(state));

    const folds = form.dataset.kind === "reply", isContinued = isRestored || Boolean(this.#state.get("draft"));
    if (form.querySelector("[name=html]")) {
      const typed = takeEarlyText(form);
      this.#body = new RichBody(view, folds, changeBody, { admit: (file) => this.#admit(file), imageURL: (id) => this.#imageURL(id) });
      if (isContinued) moveCaretBehindOwnText(this.#body);
      text.hidden = true;
      if (wasTyping || typed) this.#body.type(typed);
    } else {
      this.#body = new PlainBody(view, folds, changeBody);
      if (isContinued && !isEdited) moveCaretBehindOwnText(this.#body);
    }
    this.#recipients = ["to", "cc", "bcc"]
      .map((name) => new RecipientField(view, this.#field(name), () => this.#change("recipients"), this.#lifetime.signal));
    this.#signature = new Signature(view, this.#body, (task) => this.#enqueue(task));
    this.#connectFields();
    this.#connectActions();
    this.#connectLeaving();
    this.#connectExtensions();
    form.classList.add("compose-live");
    if (isRestored) {
      for (const field of this.#recipients) field.commit();
      if (!host.slot) this.start(""); // the page chose its focus for the fields that the backup has replaced
    }
    if (isEdited || isRestored) this.#change();
    else if (this.#state.get("draft")) setBookmark(this.id, { url: this.#url(), slot: this.#host.slot });
  }

  /**
   * Focuses the first field to fill in, and enters what the user typed while the form was loading.
   * @param {string} typed a tab character moves on to the next field
   */
  start(typed) {
    const [to] = this.#recipients, subject = this.#field("subject"), texts = typed.split("\t");
    if (!to.value) {
      to.input.focus();
      if (texts[0]) to.type(texts[0]);
      texts.shift();
      if (texts.length && !subject.closest("[hidden]")) {
        subject.focus();
        subject.value += texts.shift()?.replaceAll("\n", " ");
      }
    }
    if (texts.length) this.#body.type(texts.join(" "));
    if (/[^\t]/.test(typed)) this.#change();
  }

  /**
   * Saves the draft and ends the form's work. It returns false, and leaves the form usable, if that would lose anything
   * or hide the notice about a conflict or a refused file.
   */
  async close() {
    const id = this.id, { pending } = this.#attachments;
    await this.#flush(true);
    if (this.#lifetime.signal.aborted) return true;
    if (this.#hasUnsavedWork || id !== this.id || pending.some(({ ref }) => !ref)) return false;
    this.#end();
    return true;
  }

  /** Closes the form for another window, and returns the address that continues it, or null if it stays open. */
  async #release() {
    if (this.#isBusy) return null;
    const isClosed = await this.close();
    if (!isClosed) return null;
    this.#finish();
    return this.#state.get("draft") ? this.#url() : this.#host.url ?? null; // an untouched reply exists only as its first address
  }

  get isEdited() {
    return this.#edits > 0;
  }

  get #hasUnsavedWork() {
    return this.#edits !== this.#savedEdits || this.#attachments.pending.length > 0;
  }

  get id() {
    return this.#state.get("id") ?? "";
  }

  /** @param {string} name */
  #field(name) {
    return /** @type {HTMLInputElement} */ (find(this.#form, `[name=${name}]`));
  }

  /** Returns the address that opens this draft. */
  #url() {
    const query = new URLSearchParams({ id: this.id, from: this.#field("from").value });
    if (this.#body instanceof PlainBody) query.set("plain", "yes");
    if (this.#field("back").value) query.set("back", this.#field("back").value);
    return `/webmail/write?${query}`;
  }

  /** @param {string} [next] as in Host.finish */
  #finish(next) {
    setBookmark(this.id);
    this.#host.finish(next);
  }

  #end() {
    this.#lifetime.abort();
    clearTimeout(this.#saveTimer);
    removeBackup(this.id);
    if (this.#body instanceof RichBody) this.#body.destroy();
  }

  // Setup

  /**
   * Restores the fields from this tab's backup, and reports whether the server may lack them.
   * @param {Attachment[]} stored the attachments that the server lists
   */
  #restore(stored) {
    const backup = findBackup(this.id, this.#status === "away", this.#host.slot !== "");
    for (const attachment of backup ? restoreAttachments(backup, stored) : stored) this.#attachments.add(attachment);
    if (!backup) return false;
    restoreFields(backup, this.#form, this.#state);
    this.#sequence = backup.sequence;
    return true;
  }

  #connectFields() {
    const form = this.#form, subject = this.#field("subject");
    for (const { input, value } of this.#recipients.slice(1)) if (!value) hideField(form, input.name);
    if (form.dataset.kind === "reply" && subject.value) hideField(form, "subject");
    offerOptions(form);
    for (const name of ["subject", "from", "importance", "receipt"]) {
      form.querySelector(`[name=${name}]`)?.addEventListener("input", () => this.#change(name));
    }
    for (const element of form.querySelectorAll("[data-needs-script]")) element.removeAttribute("hidden");
    if (this.#host.slot) offerExpand(this.#view);
    if (this.#host.slot) offerWindow(this.#view, () => this.#release());
    find(form, ".compose-body").addEventListener("click", ({ target, currentTarget }) => {
      if (target === currentTarget) this.#body.type("");
    });
    acceptFiles(form, this.#body, (files) => this.#attach(files), this.#lifetime.signal);
  }

  #connectExtensions() {
    /** @type {import("./compose-extensions.js").Context} */
    const context = {
      view: this.#view,
      body: this.#body,
      attachStored: (file) => {
        if (!this.#attachments.all.some(({ ref }) => ref === file.ref) && this.#admit(file)) this.#attachments.add(file);
      },
      save: async () => {
        this.#change("body");
        await this.#flush(false);
        return this.#hasUnsavedWork ? null : new URLSearchParams(this.#fields().filter(([name]) => ["id", "draft", "from"].includes(name)));
      },
      signal: this.#lifetime.signal,
      change: (part) => this.#change(part),
    };
    for (const connect of extensions) connect(context);
  }

  #connectActions() {
    const form = this.#form;
    form.addEventListener("submit", (event) => {
      event.preventDefault();
      event.stopPropagation();
      const scheduling = schedulingFields(event.submitter);
      if (!this.#isBusy) this.#scheduling = scheduling;
      this.#act(scheduling.length ? "schedule" : event.submitter?.getAttribute("value") ?? "save");
    });
    find(form, ".compose-close").addEventListener("click", () => this.#act("close"));
    form.addEventListener("keydown", (event) => {
      if (event.isComposing) return;
      const hasModifier = (event.ctrlKey || event.metaKey) && !event.altKey;
      if (event.key === "Enter" && hasModifier) this.#act("send");
      else if (event.key === "s" && hasModifier) this.#act("save");
      else if (event.key === "Escape" && this.#host.slot && !event.defaultPrevented) this.#act("close");
      else if (event.key === "Enter" && event.target === this.#field("subject")) this.#body.type("");
      else return;
      event.preventDefault();
    });
  }

  #connectLeaving() {
    const canSaveOnUnload = () => this.#status === "saved" && !this.#attachments.pending.length && !this.#pendingImages().size &&
      new Blob(this.#fields().flat()).size < keepaliveLimitBytes;
    guardLeaving({
      isEdited: () => this.isEdited,
      needsConfirmation: () => this.#hasUnsavedWork && !canSaveOnUnload(),
      saveNow: () => this.#saveSoon(0),
      saveAndClose: async () => {
        await this.#flush(true);
        if (this.#hasUnsavedWork) return;
        this.#edits = this.#savedEdits = 0; // the next user of this tab must not find a backup
        removeBackup(this.id);
      },
      saveOnUnload: () => {
        if ((this.#hasUnsavedWork || this.#needsClose) && !this.#isBusy && canSaveOnUnload()) {
          const body = this.#formData("save", true, this.#attachments.all.filter(({ ref }) => ref), [], new Map());
          fetch("/webmail/write", { method: "POST", body, keepalive: true }).catch(() => {}); // the backup has the text
        }
        this.#backUp();
      },
    }, this.#lifetime.signal);
  }

  // Attachments and images

  /** @param {File[]} files */
  #attach(files) {
    for (const file of files) {
      const replaced = this.#attachments.missing.find(({ name }) => name === file.name);
      if (!this.#admit(file, replaced?.size)) continue;
      if (replaced) this.#attachments.remove(replaced);
      this.#attachments.add({ ref: "", name: file.name, size: file.size, file });
      this.#change("files");
      this.#saveSoon(0);
    }
  }

  /**
   * Reports whether the message has room for a file. If not, it shows a notice that stays until it is dismissed.
   * @param {{ name: string, size: number }} file
   */
  #admit(file, freedBytes = 0) {
    const used = [...this.#attachments.all, ...this.#pendingImages().values()].reduce((sum, { size }) => sum + size, 0);
    if (used - freedBytes + file.size <= this.#capacityBytes) return true;
    this.#view.notify(`file:${file.name}`, "bad", this.#form.dataset.tooLarge?.replace("{name}", () => file.name) ?? "");
    return false;
  }

  /** @returns {Map<string, File>} the inline images that this page holds, by Content-ID */
  #images() {
    return this.#body instanceof RichBody ? this.#body.imageFiles() : new Map();
  }

  #pendingImages() {
    return new Map([...this.#images()].filter(([id]) => !this.#state.getAll("has").includes(id)));
  }

  /** @param {string} id */
  #imageURL(id) {
    if (!this.#state.getAll("has").includes(id)) return "";
    const query = new URLSearchParams({ id: this.#state.get("draft") ?? "", cid: id, draft: this.id, from: this.#field("from").value });
    return `/webmail/view?${query}`;
  }

  // Saving and sending

  /** @param {string} [part] of the form, as in composeForm.ErrorCauses */
  #change(part) {
    if (this.#lifetime.signal.aborted) return;
    if (part) this.#view.clearSendError(part);
    if (!this.#edits++) this.#updateLocation();
    this.#backupTimer ||= setTimeout(() => this.#backUp(), backupDelayMs);
    find(this.#form, ".compose-saved").textContent = "";
    if (!this.#saveTimer) this.#saveSoon(autosaveDelayMs);
  }

  /** Makes reloading and the Back button find the draft. */
  #updateLocation() {
    if (!this.#host.slot) history.replaceState(null, "", this.#url());
  }

  #backUp() {
    clearTimeout(this.#backupTimer);
    this.#backupTimer = 0;
    if (!this.#edits || this.#lifetime.signal.aborted) return;
    const fields = this.#fields();
    const attachments = this.#attachments.all.map(({ ref, name, size, sizeText }) => ({ ref, name, size, sizeText }));
    const isDirty = this.#hasUnsavedWork || this.#attachments.all.some(({ ref }) => !ref);
    writeBackup(this.id, { url: this.#url(), slot: this.#host.slot, isDirty, sequence: this.#sequence, fields, attachments });
    setBookmark(this.id, { url: this.#url(), slot: this.#host.slot });
  }

  /** @param {number} delayMs */
  #saveSoon(delayMs) {
    clearTimeout(this.#saveTimer);
    this.#saveTimer = setTimeout(() => this.#enqueue(async () => {
      this.#saveTimer = 0;
      if (this.#hasUnsavedWork) await this.#save(false);
    }), delayMs);
  }

  /**
   * Runs a task after all earlier requests, unless the form has ended by then.
   * @param {() => Promise<unknown>} task
   */
  #enqueue(task) {
    return this.#queue = this.#queue.then(() => this.#lifetime.signal.aborted || task()).catch(reportError);
  }

  /**
   * Saves until nothing is left to save or a request fails.
   * @param {boolean} isClosing
   */
  #flush(isClosing) {
    return this.#enqueue(async () => {
      while ((this.#hasUnsavedWork || isClosing && this.#needsClose) && await this.#save(isClosing));
    });
  }

  /**
   * Saves the text with the new inline images and one attachment, and reports whether to go on.
   * @param {boolean} isClosing
   */
  async #save(isClosing) {
    // After a failure, a small request finds out whether an upload is worth trying.
    const uploads = this.#status === "saved" ? this.#attachments.pending.slice(0, 1) : [];
    const { kind, status } = await this.#request("save", isClosing, uploads, this.#pendingImages());
    return kind === "saved" && status !== 413 || kind === "aborted";
  }

  /** @param {string} action the value of a submit button, "schedule" or "close" */
  async #act(action) {
    if (action === "discard") { // this one must not wait for uploads
      for (const attachment of this.#attachments.pending) this.#attachments.remove(attachment);
      this.#upload?.controller.abort();
    }
    if (this.#isBusy && action !== "discard") return;
    if (action === "plain" && this.#body instanceof RichBody && this.#body.isFormatted && !confirm(this.#view.text("to-plain"))) return;
    if (action === "plain") this.#signature.removeImages();
    this.#isBusy = true;
    const showIdle = showBusy(this.#view, action === "send" || action === "sure");
    if (action === "close") {
      if (await this.close()) this.#finish();
    } else if (action === "save") {
      await this.#flush(true);
    } else {
      const id = this.id;
      await this.#enqueue(() => action === "discard" ? this.#discard() : this.#submit(action, id));
    }
    this.#isBusy = false;
    showIdle();
  }

  async #discard() {
    if (this.#edits !== this.#savedEdits) await this.#save(false); // Undo restores the latest text
    const isStored = this.#state.get("draft");
    const outcome = isStored || this.#edits ? await this.#request("discard", false, [], new Map()) : null;
    if (isStored && outcome && outcome.kind !== "finished" && outcome.kind !== "refused") return;
    this.#end();
    this.#finish(outcome?.location || undefined);
  }

  /**
   * @param {string} action "send", "sure", "schedule", "plain" or "rich"
   * @param {string} id of the draft when the user pressed the button
   */
  async #submit(action, id) {
    const isSchedule = action === "schedule", isSend = isSchedule || action === "send" || action === "sure";
    this.#view.clear("send");
    for (const field of this.#recipients) field.commit();
    if (isSend && !this.isEdited && !this.#recipients.some(({ value }) => value)) { // the server would save a draft before refusing
      return this.#view.showSendError(this.#view.text("no-recipient"), "recipients");
    }
    // A save also reveals whether the home office still has the files, or whether they must go with the message.
    const listed = this.#attachments.all, imageCount = this.#images().size;
    if (listed.length || imageCount) while (await this.#save(false) && this.#attachments.pending.length);
    const isAway = this.#status === "away", { all, missing, pending } = this.#attachments;
    const missingNames = missing.map(({ name }) => name).join(", ");
    if (missing.length) return this.#view.showSendError(this.#view.text("unavailable", missingNames), "files");
    if (id !== this.id || (isAway ? !isSend : pending.length)) return; // a notice shows the conflict or the failure
    if (listed.some((attachment) => !all.includes(attachment)) || this.#images().size < imageCount) return; // refused or removed
    const thaw = freeze(this.#form); // later changes would not be a part of the message
    const needsFiles = isAway && !isSchedule; // another office can send the message, but only explains that it cannot schedule it
    const images = needsFiles ? this.#images() : this.#pendingImages();
    const uploads = needsFiles ? all.filter(({ file }) => file) : [];
    const outcome = await this.#request(action, false, uploads, images).finally(thaw);
    if (outcome.kind === "finished") {
      this.#end();
      if (isSend) this.#finish(outcome.location);
      else this.#host.reopen(outcome.location);
    } else if (isSend && !outcome.error) {
      this.#mayBeSent ||= !isSchedule && outcome.kind === "lost";
      this.#view.showSendError(this.#view.text(isSchedule ? "unscheduled" : "unsent"), "");
    }
  }

  /** @returns {[string, string][]} */
  #fields() {
    const back = new URL(location.href);
    back.searchParams.delete("did");
    return [
      ...this.#state,
      ["back", this.#host.slot ? back.pathname + back.search : this.#field("back").value],
      ["from", this.#field("from").value],
      ...this.#recipients.map(({ input, value }) => /** @type {[string, string]} */ ([input.name, value])),
      ["subject", this.#field("subject").value],
      ...optionFields(this.#form),
      [this.#body.name, this.#body.value],
    ];
  }

  /**
   * @param {string} action
   * @param {boolean} isClosing
   * @param {Attachment[]} kept
   * @param {Attachment[]} uploads
   * @param {Map<string, File>} images
   */
  #formData(action, isClosing, kept, uploads, images) {
    const data = new FormData();
    for (const [name, value] of this.#fields()) data.append(name, value);
    data.set("do", action);
    if (action === "schedule") for (const [name, value] of this.#scheduling) data.set(name, value);
    data.set("script", "yes");
    data.set("seq", String(++this.#sequence));
    if (this.#mayBeSent) data.set("repeat", "yes");
    if (isClosing) data.set("close", "yes");
    if (this.#body instanceof PlainBody) data.set("plain", "yes");
    for (const { ref, name } of kept) {
      data.append("keep", ref);
      data.append(`name:${ref}`, name);
    }
    // The server streams files into the message, so they come last, and images before attachments.
    for (const [id, file] of images) data.append(`cid:${id}`, file, file.name || "image.png");
    for (const { file } of uploads) if (file) data.append("file", file);
    return data;
  }

  /**
   * Posts the form and shows the result.
   * @param {string} action
   * @param {boolean} isClosing
   * @param {Attachment[]} uploads
   * @param {Map<string, File>} images
   */
  async #request(action, isClosing, uploads, images) {
    const kept = this.#attachments.all.filter((attachment) => attachment.ref && !uploads.includes(attachment));
    const data = this.#formData(action, isClosing, kept, uploads, images), edits = this.#edits, controller = new AbortController();
    /** @param {number | undefined} progress */
    const showProgress = (progress) => uploads.forEach((attachment) => this.#attachments.render(Object.assign(attachment, { progress })));
    this.#backUp();
    if (action === "save" && uploads.length) this.#upload = { attachment: uploads[0], controller };
    showProgress(0);
    const outcome = await post(data, controller.signal, showProgress);
    this.#upload = undefined;
    showProgress(undefined);
    if (outcome.kind === "finished" || outcome.kind === "aborted") return outcome;

    const state = outcome.page.getElementById("kept"), isTooLarge = outcome.status === 413;
    if (state) {
      this.#savedEdits = edits;
      this.#needsClose = !isClosing;
      this.#adoptState(state);
      this.#attachments.acknowledge(readAttachments(state), isTooLarge ? kept : [...kept, ...uploads]);
      if (isTooLarge) for (const attachment of uploads) this.#attachments.remove(attachment);
      if (isTooLarge && !uploads.length && this.#body instanceof RichBody) this.#body.removeImages([...images.keys()]);
      if (edits === this.#edits) find(this.#form, ".compose-saved").textContent = outcome.page.getElementById("saved")?.textContent ?? "";
    }
    if (outcome.kind === "lost") await this.#attachments.markUnreadable(uploads);
    this.#setStatus(outcome.kind, outcome.page);
    if (outcome.kind === "refused") this.#view.notify("status", "bad", outcome.error);
    else this.#view.showMessages(outcome.page, isTooLarge ? `file:${uploads[0]?.name}` : "");
    this.#backUp();
    if (this.#hasUnsavedWork && outcome.kind !== "refused") {
      this.#saveSoon(!state ? retryDelayMs : this.#attachments.pending.length ? 0 : autosaveDelayMs);
    }
    return outcome;
  }

  /** @param {HTMLElement} fieldset the server's hidden fields and list of attachments */
  #adoptState(fieldset) {
    const previousID = this.id;
    const inputs = [...fieldset.querySelectorAll("input")].filter(({ type, name }) => type === "hidden" && !name.startsWith("name:"));
    this.#state = new URLSearchParams(inputs.map(({ name, value }) => [name, value]));
    const { room } = fieldset.dataset;
    if (room) this.#capacityBytes = readAttachments(fieldset).reduce((sum, { size }) => sum + size, Number(room));
    if (previousID && previousID !== this.id) { // after a conflict, the form edits a copy
      removeBackup(previousID);
      setBookmark(previousID);
      this.#updateLocation();
    }
  }

  /**
   * Shows whether the draft is being saved.
   * @param {Outcome["kind"]} status
   * @param {ParentNode} page
   */
  #setStatus(status, page) {
    const view = this.#view, wasFailing = this.#status !== "saved";
    this.#status = status;
    this.#attachments.setAway(status === "away", page);
    this.#form.toggleAttribute("data-away", status === "away");
    if (status === "away") view.notify("status", "warn", page.querySelector("p.warn[role=status]")?.textContent ?? view.text("lost"));
    if (status === "lost") view.notify("status", "warn", view.text("lost"));
    if (status === "signed-out") view.notify("status", "warn", view.text("signed-out"), view.part("sign-in"));
    clearTimeout(this.#probeTimer);
    if (status === "away") this.#probeTimer = setTimeout(() => this.#probeHome(), retryDelayMs);
    if (status !== "saved") return;
    view.clear("status");
    this.#form.querySelector(".compose-sent")?.remove();
    if (wasFailing) for (const field of this.#recipients) field.recheck();
  }

  /** Notices the return of the home office when there is nothing to save. An untouched page makes way for the one that it replaced. */
  async #probeHome() {
    const isIdle = () => this.#status === "away" && !this.#hasUnsavedWork && !this.#isBusy;
    const isBack = isIdle() && await isHomeReachable();
    if (this.#lifetime.signal.aborted || this.#status !== "away") return;
    if (!isBack || !isIdle()) {
      clearTimeout(this.#probeTimer);
      this.#probeTimer = setTimeout(() => this.#probeHome(), retryDelayMs);
    } else if (this.isEdited || this.#host.slot) {
      this.#setStatus("saved", this.#form);
    } else {
      this.#host.reopen(location.pathname + location.search.replace(/^\?sent=yes$/, ""));
    }
  }
}
