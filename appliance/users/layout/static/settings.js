// Follows a link such as /me#devices to the Settings page that has the section.

const section = location.hash.slice(1);
if (section && !document.getElementById(section) && !location.search) {
  const page = document.querySelector(`[data-sections~="${CSS.escape(section)}"]`);
  if (page instanceof HTMLAnchorElement) location.replace(page.href + location.hash);
}
