// Prepares the print view (pages/print.html). On the mail page, it makes the browser's own Print command
// print that view of the open conversation, whose collapsed messages are not on the page.

/** The width of the print view, in pixels. It fits on A4 and Letter paper. */
const paperWidth = 680;
const minZoom = 0.3;

/**
 * Attaches the shadow roots that the parser has not attached.
 * @param {Element} main
 */
function attachBodies(main) {
  for (const template of main.querySelectorAll("template")) {
    template.parentElement?.attachShadow({ mode: "open" }).append(template.content);
    template.remove();
  }
}

/**
 * Scales down the messages that are wider than the paper.
 * @param {Element} main
 */
function fit(main) {
  for (const clip of main.querySelectorAll(".clip")) {
    const box = /** @type {HTMLElement} */ (clip.firstElementChild);
    box.style.width = `${paperWidth}px`;
    const zoom = paperWidth / Math.max(paperWidth, box.scrollWidth);
    Object.assign(box.style, { width: "", zoom: Math.max(minZoom, zoom) });
    clip.classList.add("fitted");
  }
}

/**
 * Replaces an image with a copy of the one on the screen. The mail page may load only its own images,
 * and the browser does not wait for any.
 * @param {HTMLImageElement} image
 * @param {HTMLImageElement[]} loaded
 */
function copyImage(image, loaded) {
  const src = image.getAttribute("src") ?? "", original = loaded.find((other) => other.getAttribute("src") === src);
  if (!original) {
    if (!src.startsWith("/")) image.removeAttribute("src");
    return;
  }
  const canvas = document.createElement("canvas");
  Object.assign(canvas, { width: original.naturalWidth, height: original.naturalHeight, className: image.className });
  canvas.getContext("2d")?.drawImage(original, 0, 0);
  canvas.style.cssText = `${image.style.cssText};width:${original.width || original.naturalWidth}px;height:auto;max-width:100%`;
  image.replaceWith(canvas);
}

/**
 * Turns the noembed elements of a shadow root back into styles, which the mail page's policy accepts only in this form.
 * @param {ShadowRoot} root
 */
function adoptStyles(root) {
  root.adoptedStyleSheets = [...root.querySelectorAll("noembed")].map((element) => {
    const sheet = new CSSStyleSheet();
    sheet.replaceSync(element.textContent ?? "");
    return sheet;
  });
}

const removePrintout = () => document.getElementById("printout")?.remove();

/** Returns the link to the print view of the conversation that the page shows, or null. */
function printLink() {
  const link = document.querySelector("#tools [data-print-view]");
  return link instanceof HTMLAnchorElement && !document.querySelector("#compose-new > *") ? link : null;
}

/** If this fails, the page is printed as it is. */
function addPrintout() {
  removePrintout();
  const link = printLink();
  if (!link) return;
  const request = new XMLHttpRequest();
  request.open("GET", link.href, false); // the browser prints as soon as this listener returns
  request.send();
  const page = new DOMParser().parseFromString(request.responseText.replaceAll(/<(\/?)style>/g, "<$1noembed>"), "text/html");
  const main = page.querySelector("main"), styles = page.querySelector("noembed");
  if (!main || !styles || !page.getElementById("print-again")) return;

  const frames = [...document.querySelectorAll("iframe")].map((frame) => frame.matches(".sent") ? frame.contentDocument : null);
  const loaded = [document, ...frames].flatMap((shown) => [...shown?.images ?? []]).filter((image) => image.naturalWidth > 0);
  for (const part of [main, ...[...main.querySelectorAll("template")].map(({ content }) => content)]) {
    for (const image of part.querySelectorAll("img")) copyImage(image, loaded);
  }
  const host = Object.assign(document.createElement("div"), { id: "printout" }), root = host.attachShadow({ mode: "open" });
  root.append(styles, main);
  attachBodies(main);
  for (const { shadowRoot } of [host, ...main.querySelectorAll(".clip > * > *")]) if (shadowRoot) adoptStyles(shadowRoot);
  document.documentElement.append(host);
  fit(main);
}

const button = document.getElementById("print-again");
if (button) {
  const main = /** @type {Element} */ (document.querySelector("main"));
  attachBodies(main);
  button.hidden = false;
  button.addEventListener("click", () => print());
  addEventListener("load", () => {
    fit(main);
    setTimeout(print);
  });
} else {
  addEventListener("beforeprint", addPrintout);
  addEventListener("afterprint", removePrintout);
  addEventListener("keydown", (event) => { // the view itself also has the images of collapsed messages
    const link = event.key === "p" && (event.ctrlKey || event.metaKey) && !event.altKey && !event.shiftKey ? printLink() : null;
    if (!link) return;
    event.preventDefault();
    link.click();
  });
}

export {};
