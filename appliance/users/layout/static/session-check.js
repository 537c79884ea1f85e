// Checks the session before a form with the template "signed-out" is submitted. If it has expired, the form stays as it is and
// asks the user to sign in using another window. Otherwise the sign-in page would replace the form and its input.

const TIMEOUT_MS = 5000;

/** @type {"idle" | "checking" | "submitting"} */
let state = "idle";

/**
 * Returns false if the server cannot be reached: submitting the form then reports that.
 * @param {string} url redirects to the sign-in page if there is no session
 */
async function isSignedOut(url) {
  const request = new AbortController(), timer = setTimeout(() => request.abort(), TIMEOUT_MS);
  try {
    return (await fetch(url, { redirect: "manual", cache: "no-store", signal: request.signal })).type === "opaqueredirect";
  } catch {
    return false;
  } finally {
    clearTimeout(timer);
  }
}

// This listener captures the event, so that it runs before htmx sends the form.
addEventListener("submit", async (event) => {
  const form = /** @type {HTMLFormElement} */ (event.target), notice = form.querySelector("[data-session-check]");
  if (!(notice instanceof HTMLElement) || state === "submitting") return;
  event.preventDefault();
  event.stopPropagation();
  if (state === "checking") return;
  state = "checking";
  try {
    notice.hidden = !await isSignedOut(notice.dataset.sessionCheck ?? "");
    state = "submitting";
    // A script may have replaced the part of the form that had the button.
    const detached = event.submitter?.isConnected === false ? form.appendChild(event.submitter) : null;
    if (notice.hidden) form.requestSubmit(event.submitter);
    else notice.scrollIntoView({ block: "center" });
    detached?.remove();
  } finally {
    state = "idle";
  }
}, true);
