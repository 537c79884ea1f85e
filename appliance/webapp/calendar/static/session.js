// Sends the event form only if the server will accept it. The sign-in page or an error page would discard what the user has entered.

/**
 * @param {HTMLFormElement} form
 * @param {Element} notices
 */
function setUp(form, notices) {
  /** Shows why the form cannot be sent now. @returns {Promise<HTMLElement | undefined>} The notice, if there is a reason. */
  async function check() {
    const response = await fetch("/calendar/guests", { method: "POST", redirect: "manual" }).catch(() => null);
    const cause = !response || response.status > 500 ? "office" : response.type === "opaqueredirect" ? "session" : "";
    const all = [...notices.querySelectorAll("p")];
    for (const notice of all) notice.hidden = notice.dataset.cause !== cause;
    return all.find((notice) => !notice.hidden);
  }

  let isChecking = false, isChecked = false;
  document.addEventListener("submit", async (event) => {
    if (event.target !== form || !event.submitter || isChecked) return; // Safari 15.3 does not name the button
    event.preventDefault();
    if (isChecking) return;
    const button = /** @type {HTMLButtonElement} */ (event.submitter);
    isChecking = true;
    const notice = await check();
    isChecking = false;
    if (notice) return notice.scrollIntoView({ block: "center" });
    const copy = !button.isConnected && form.appendChild(button); // a refresh has replaced its section meanwhile
    isChecked = true;
    form.requestSubmit(button);
    isChecked = false;
    if (copy) copy.remove();
  }, { capture: true }); // event.js must see whether the form is sent
  form.addEventListener("guestsfailed", check);
  form.addEventListener("guestschecked", () => { for (const notice of notices.querySelectorAll("p")) notice.hidden = true; });
}

const notSent = document.querySelector("#not-sent"), eventForm = notSent?.closest("form");
if (notSent && eventForm) setUp(eventForm, notSent);
