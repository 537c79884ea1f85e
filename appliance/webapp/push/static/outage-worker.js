// The part of the service worker that answers when the office does not. It shows the page that the webmail's outage.js has
// stored, which has links to other offices. No response of the server is ever stored.
"use strict";
(() => {
  const entryPaths = ["/", "/webmail", "/webmail/write", "/calendar", "/contacts", "/me", "/me/login"];
  const patienceMs = 5000;

  /**
   * A browser waits for up to minutes for a machine that is switched off. A slow page alone is no outage.
   * @param {Promise<Response>} pending
   * @returns {Promise<Response>} Like pending, but it also fails if the office ignores a second, trivial request.
   */
  function unlessSilent(pending) {
    return new Promise((resolve, reject) => {
      const probe = () => fetch("/push/badge.png", { method: "HEAD", cache: "no-store", signal: AbortSignal.timeout?.(2 * patienceMs) });
      const timer = setTimeout(() => probe().catch(reject), patienceMs);
      pending.then(resolve, reject).finally(() => clearTimeout(timer));
    });
  }

  /** @param {Request} request */
  async function navigate(request) {
    const pending = fetch(request);
    const response = await unlessSilent(pending).catch(() => undefined);
    if (response && ![502, 504].includes(response.status)) return response; // those come from a proxy

    const stored = await caches.match("/webmail/outage", { cacheName: "outage" }).catch(() => undefined);
    if (!stored) return pending;

    // Any page of this origin can write to the cache, so the policy is set here.
    const headers = {
      "Content-Type": "text/html; charset=utf-8",
      "Content-Security-Policy": "default-src 'none'; style-src 'unsafe-inline'; base-uri 'none'; form-action 'none'",
    };
    return new Response(await stored.text(), { headers });
  }

  addEventListener("fetch", (e) => {
    const event = /** @type {FetchEvent} */ (e);
    const { request } = event;
    const isPage = request.method === "GET" && request.destination === "document";
    if (isPage && entryPaths.includes(new URL(request.url).pathname)) event.respondWith(navigate(request));
  });
})();
