// Stores the page that the service worker (push/static/outage-worker.js) shows while the office is down. It is made of the
// template "outage-page" alone, so it has neither mail nor the user's name, and can stay after signing out.

const head = `<meta name="viewport" content="width=device-width, initial-scale=1"><title>Posthouse</title><style>
  :root { color-scheme: light dark; font: 16px/1.5 system-ui, sans-serif; }
  main { max-width: 30rem; margin: 15vh auto 0; padding: 0 16px; overflow-wrap: anywhere; }
  h1 { font-size: 22px; }
  a { display: block; padding: 10px 16px; border: 1px solid GrayText; border-radius: 8px; color: inherit; text-decoration: none; }
  a[href^=http] { border-color: transparent; background: #1b5fb8; color: #fff; font-weight: 600; }
</style>`;

/** @type {string | undefined} */
let stored;

/** @param {Document} page */
async function store(page) {
  const content = page.getElementById("outage-page")?.innerHTML.trim();
  if (content === undefined || content === stored || !("serviceWorker" in navigator)) return;
  stored = content;

  try {
    if (!content) {
      await caches.delete("outage");
      return;
    }
    const cache = await caches.open("outage");
    await cache.put("/webmail/outage", new Response(`<!doctype html><html lang="${page.documentElement.lang}">${head}${content}`));
    await navigator.serviceWorker.register("/push/worker.js", { scope: "/" });
  } catch {
    // Browsers refuse this if they do not trust the certificate, and in some private windows. The banner still has the links.
  }
}

addEventListener("mail:refreshed", (event) => store(/** @type {CustomEvent<Document>} */ (event).detail));
addEventListener("htmx:after:settle", () => store(document));
store(document);

export {};
