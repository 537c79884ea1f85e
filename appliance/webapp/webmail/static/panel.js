// Shows a panel, which is a small page such as the search form, as a dialog above the mail page.

const { htmx } = /** @type {{ htmx: { process(element: Element): void } }} */ (/** @type {unknown} */ (window));

const styles = Object.assign(document.createElement("link"), { rel: "stylesheet", href: import.meta.url.replace(".js", ".css") });
const stylesLoaded = new Promise((resolve) => { styles.onload = styles.onerror = resolve; });
document.head.append(styles);

const dialog = Object.assign(document.createElement("dialog"), { className: "panel-dialog" });
for (const [name, value] of Object.entries({ boost: "true", target: "body", swap: "innerMorph" })) dialog.setAttribute(`hx-${name}`, value);
dialog.style.font = getComputedStyle(document.body).font;
document.documentElement.append(dialog); // an update of the body leaves it alone

/**
 * Returns the panel, or the error, on a page, and the URL of the mail page if the response leads there.
 * @param {URL | string} url
 * @param {RequestInit} [options]
 */
async function load(url, options) {
  const response = await fetch(url, { headers: { Accept: "text/html" }, ...options });
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  const mailPage = response.redirected && page.getElementById("panes") ? response.url : undefined;
  return { panel: page.querySelector("main.panel"), error: page.querySelector("main [role=alert]")?.textContent, mailPage };
}

/** @param {Element} panel */
function show(panel) {
  dialog.replaceChildren(panel);
  dialog.ariaLabel = panel.querySelector("h1")?.textContent ?? "";
  htmx.process(dialog);
  if (!dialog.open) dialog.showModal();
  /** @type {HTMLElement | null} */ (panel.querySelector("[autofocus]"))?.focus();
}

/**
 * Opens the panel that a link leads to. It rejects if the link leads to another page, such as the sign-in page.
 * @param {HTMLAnchorElement} link
 */
export async function open(link) {
  const url = new URL(link.href), field = link.closest(".search-box")?.querySelector("input");
  if (field) url.searchParams.set("find", field.value);
  const [{ panel }] = await Promise.all([load(url), stylesLoaded]);
  if (!panel) throw new Error(`${url} is not a panel`);
  dialog.style.marginLeft = "";
  show(panel);
  if (!field) return;
  const { left, width } = field.getBoundingClientRect(), room = document.documentElement.clientWidth - dialog.offsetWidth;
  dialog.style.marginLeft = `${Math.max(8, Math.min(left + (width - dialog.offsetWidth) / 2, room - 8))}px`;
}

/**
 * Submits a form whose result is another panel or the mail page.
 * @param {HTMLFormElement} form
 * @param {HTMLButtonElement} button
 */
async function submitInPlace(form, button) {
  if (button.ariaDisabled) return;
  const label = button.textContent;
  // A disabled button would lose the focus, and keys would act on the page behind the dialog.
  Object.assign(button, { ariaDisabled: "true", textContent: form.dataset.busy });
  const body = new URLSearchParams([...new FormData(form)].map(([name, value]) => [name, String(value)]));
  const result = await load(form.action, { method: "POST", body }).catch(() => undefined);
  if (result?.panel) {
    show(result.panel);
    return;
  }
  if (result?.mailPage) {
    const link = dialog.appendChild(Object.assign(document.createElement("a"), { href: result.mailPage, hidden: true }));
    htmx.process(dialog);
    link.click();
    return;
  }
  Object.assign(button, { ariaDisabled: null, textContent: label });
  form.querySelector("[role=alert]")?.remove();
  const textContent = result?.error ?? form.dataset.failure;
  form.prepend(Object.assign(document.createElement("p"), { className: "sentence bad", role: "alert", textContent }));
  show(/** @type {Element} */ (form.closest(".panel")));
}

dialog.addEventListener("submit", (event) => {
  if (!(event.target instanceof HTMLFormElement && event.target.dataset.busy)) return;
  event.preventDefault();
  submitInPlace(event.target, /** @type {HTMLButtonElement} */ (event.submitter));
});

// Any other form or link leads away from the dialog, and so does the Back button. The listener for links is on the
// window so that it runs before compose.js, which stops the event and cannot focus a form behind a modal dialog.
dialog.addEventListener("htmx:before:request", () => dialog.close());
addEventListener("click", ({ target }) => {
  if (target instanceof Element && target.closest(".panel-dialog a[href]")) dialog.close();
}, true);
addEventListener("popstate", () => dialog.close());

// After the session has expired, htmx would reload the mail page. The form's own URL keeps its values through the sign-in.
dialog.addEventListener("htmx:before:response", (event) => {
  const { request, response } = /** @type {CustomEvent} */ (event).detail.ctx;
  if (request.method !== "GET" || !response.headers.has("HX-Refresh")) return;
  event.preventDefault();
  location.assign(request.action);
});

// A selection that is dragged out of a field also ends in a click on the backdrop.
let isBackdropPressed = false;
dialog.addEventListener("pointerdown", ({ target }) => { isBackdropPressed = target === dialog; });
dialog.addEventListener("click", (event) => {
  if (!(event.target === dialog ? isBackdropPressed : event.target instanceof Element && event.target.closest("[data-close]"))) return;
  event.preventDefault();
  event.stopPropagation();
  dialog.close();
}, true);

dialog.addEventListener("keydown", (event) => {
  event.stopPropagation(); // the shortcuts are for the page behind the dialog
  if (event.key === "?" && dialog.querySelector(".shortcuts")) dialog.close();
});
