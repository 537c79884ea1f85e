// Passkeys (WebAuthn) and the buttons below recovery codes. The controls are hidden until this script runs.

/** @param {string} text in base64url */
const decode = (text) => Uint8Array.from(atob(text.replaceAll("-", "+").replaceAll("_", "/")), (c) => c.charCodeAt(0));

/** @param {ArrayBuffer} bytes */
const encode = (bytes) => btoa(String.fromCharCode(...new Uint8Array(bytes))).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");

/**
 * Converts the server's options. Safari before 18.4 lacks PublicKeyCredential.parseCreationOptionsFromJSON.
 * @param {string} json
 */
function parseOptions(json) {
  const options = JSON.parse(json);
  options.challenge = decode(options.challenge);
  if (options.user) options.user.id = decode(options.user.id);
  for (const known of [...options.allowCredentials ?? [], ...options.excludeCredentials ?? []]) known.id = decode(known.id);
  return options;
}

/**
 * Returns the JSON that PublicKeyCredential.toJSON produces in newer browsers.
 * @param {PublicKeyCredential} credential
 */
function serialize({ id, rawId, type, response }) {
  /** @type {Record<string, string>} */
  const fields = {};
  for (const name of ["clientDataJSON", "attestationObject", "authenticatorData", "signature", "userHandle"]) {
    const bytes = Reflect.get(response, name);
    if (bytes) fields[name] = encode(bytes);
  }
  return JSON.stringify({ id, rawId: encode(rawId), type, response: fields, clientExtensionResults: {} });
}

/**
 * Rejects an administrator's challenge on a page from another office, which could relay the answer to the admin console.
 * Such a page has this origin, but its Content-Security-Policy allows requests only to end-user paths.
 * @param {Uint8Array} challenge
 */
async function checkPage(challenge) {
  if (challenge[0] === "A".charCodeAt(0)) await fetch("/livez");
}

/**
 * Creates or uses a passkey and submits the result with the button's form.
 * @param {HTMLButtonElement} button
 * @param {HTMLFormElement} form
 */
async function submitPasskey(button, form) {
  const failure = form.querySelector("[data-passkey-failed]");
  const field = form.elements.namedItem("passkey");
  failure?.toggleAttribute("hidden", true);
  button.disabled = true;
  const request = { publicKey: parseOptions(button.dataset.options ?? "") };
  const pending = checkPage(request.publicKey.challenge).then(() =>
    button.dataset.passkey === "create" ? navigator.credentials.create(request) : navigator.credentials.get(request));
  const credential = await pending.catch(() => null); // browsers do not say whether the user canceled or had no passkey
  if (credential && field instanceof HTMLInputElement) {
    field.value = serialize(/** @type {PublicKeyCredential} */ (credential));
    form.submit(); // without validating the field for a code
    return;
  }
  failure?.toggleAttribute("hidden", false);
  button.disabled = false;
}

/**
 * Shows a button, if the page has it, and handles its clicks.
 * @param {string} selector
 * @param {(button: HTMLButtonElement) => unknown} action
 */
function enable(selector, action) {
  const button = document.querySelector(selector);
  if (!(button instanceof HTMLButtonElement)) return;
  button.hidden = false;
  button.addEventListener("click", (event) => {
    event.preventDefault();
    action(button);
  });
}

if ("PublicKeyCredential" in window) {
  document.querySelector("[data-passkey-unsupported]")?.remove();
  enable("[data-passkey]", (button) => button.form && submitPasskey(button, button.form));
}
enable("[data-print]", () => print());
enable("[data-copy]", async (button) => {
  const list = document.querySelector(".recovery-codes");
  if (!(list instanceof HTMLElement)) return;
  try {
    await navigator.clipboard.writeText(list.innerText);
    button.textContent = button.dataset.copy ?? "";
  } catch {
    getSelection()?.selectAllChildren(list); // the user can copy the selection
  }
});
