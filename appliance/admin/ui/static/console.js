// Completes the frame of the admin console: the drawer, the note about the time zone, and links of earlier versions.
// Every page also works without it.

/**
 * The cards that have moved to other pages since 1.6, as "/path#card": "/new-path". Bookmarks still name them, and the
 * server never sees a fragment.
 * @type {Record<string, string>}
 */
const movedCards = {};

function followMovedCard() {
  const page = movedCards[location.pathname + location.hash];
  if (page) location.replace(page);
}
followMovedCard();
addEventListener("hashchange", followMovedCard);

for (const note of document.querySelectorAll(".zone-note")) {
  note.toggleAttribute("hidden", new Date().toTimeString().includes(`GMT${note.getAttribute("data-offset")}`));
}

// The drawer is open while it is the URL's target. Replacing the URL keeps it out of the history.
function closeDrawer() {
  location.replace("#top");
  /** @type {HTMLElement | null} */ (document.querySelector(".open-drawer"))?.focus();
}

document.addEventListener("click", (event) => {
  const link = event.target instanceof Element ? event.target.closest(".open-drawer, .close-drawer") : null;
  if (!link) return;
  event.preventDefault();
  if (link.matches(".open-drawer")) location.replace("#sidebar");
  else closeDrawer();
});

document.addEventListener("keydown", (event) => {
  if (event.key === "Escape" && location.hash === "#sidebar") closeDrawer();
});

addEventListener("pageshow", () => { // also after Back, from a page that was opened in the drawer
  if (location.hash === "#sidebar") closeDrawer();
});

// The server has no list of time zones, but browsers do.
document.addEventListener("focusin", ({ target }) => {
  if (!(target instanceof HTMLInputElement) || target.list?.id !== "time-zones") return;
  target.list.replaceChildren(...(Intl.supportedValuesOf?.("timeZone") ?? []).map((zone) => new Option("", zone)));
});
