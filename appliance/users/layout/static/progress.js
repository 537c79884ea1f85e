// Keeps an element with data-progress="URL" up to date without moving the focus. The element holds a
// status line and a progress bar. When the page at that URL no longer has one, the browser goes there.

const intervalMilliseconds = 1000;

/**
 * @param {HTMLElement} region
 * @param {string} url
 */
async function refresh(region, url) {
  const html = await fetch(url).then((response) => response.ok ? response.text() : "").catch(() => "");
  if (html) { // otherwise the office is unreachable, perhaps because it is restarting
    const latest = new DOMParser().parseFromString(html, "text/html").querySelector("[data-progress]");
    if (!latest) {
      location.replace(url);
      return;
    }
    const status = region.querySelector("[role=status]");
    const text = latest.querySelector("[role=status]")?.textContent ?? "";
    if (status && status.textContent !== text) status.textContent = text;
    region.querySelector("progress")?.setAttribute("value", latest.querySelector("progress")?.getAttribute("value") ?? "0");
  }
  setTimeout(refresh, intervalMilliseconds, region, url);
}

const region = document.querySelector("[data-progress]");
if (region instanceof HTMLElement && region.dataset.progress) setTimeout(refresh, intervalMilliseconds, region, region.dataset.progress);
