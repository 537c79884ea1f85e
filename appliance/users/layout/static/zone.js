// Tells the server in which time zone the browser is, and shows which one a page has where that
// is another. A page whose data-zone is another one is written anew in that of the browser.
"use strict";
(() => {
  const here = Intl.DateTimeFormat().resolvedOptions().timeZone ?? "";
  const zone = encodeURIComponent(here);
  const told = () => document.cookie.split("; ").includes(`posthouse-zone=${zone}`);
  if (zone && !told()) {
    document.cookie = `posthouse-zone=${zone}; path=/; max-age=34560000; secure; samesite=lax`;
    const page = document.querySelector("[data-zone]");
    if (told() && page && page.dataset.zone !== here) location.reload();
  }
  for (const p of document.querySelectorAll("[data-offset]")) {
    p.hidden = -new Date(p.dataset.at * 1000).getTimezoneOffset() * 60 === Number(p.dataset.offset);
  }
})();
