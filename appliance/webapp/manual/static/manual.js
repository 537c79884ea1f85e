// Follows the link that stands in for a section that has moved. Without scripts, the style sheet shows that link.
function followMovedSection() {
  const link = document.getElementById(location.hash.slice(1));
  if (link instanceof HTMLAnchorElement) location.replace(link.href);
}

addEventListener("hashchange", followMovedSection);
followMovedSection();
