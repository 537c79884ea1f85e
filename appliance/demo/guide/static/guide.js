// Keeps the guide up to date, and submits its buttons without leaving the page.

const intervalMillis = 500;

/**
 * Makes a node equal to another one. It keeps its elements where it can, so that they keep the focus and a click under way.
 * @param {ChildNode} node
 * @param {ChildNode} model
 */
function update(node, model) {
  if (node.isEqualNode(model)) return;
  if (!(node instanceof Element && model instanceof Element) || node.nodeName !== model.nodeName) {
    node.replaceWith(model);
    return;
  }

  for (const name of node.getAttributeNames()) {
    node.toggleAttribute(name, model.hasAttribute(name));
  }
  for (const { name, value } of model.attributes) {
    node.setAttribute(name, value);
  }

  const wanted = [...model.childNodes];
  for (const child of [...node.childNodes]) {
    const next = wanted.shift();
    if (next) update(child, next);
    else child.remove();
  }
  node.append(...wanted);
}

/** @param {RequestInit} [request] */
async function load(request) {
  try {
    const response = await fetch(location.href, request);
    if (!response.ok) throw new Error(response.statusText);
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    update(document.body, page.body);
  } catch {
    document.getElementById("stopped")?.removeAttribute("hidden");
  }
}

async function poll() {
  await load();
  setTimeout(poll, intervalMillis);
}

addEventListener("submit", (event) => {
  event.preventDefault();
  const step = event.submitter?.getAttribute("value") ?? "";
  load({ method: "POST", body: new URLSearchParams({ step }) });
});

poll();
