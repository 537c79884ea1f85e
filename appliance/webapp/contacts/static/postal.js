// Adds and removes postal addresses in the contact form. Without this file, three addresses can be
// added at a time, and an address is removed by clearing its fields.

document.documentElement.classList.add("has-postal-script");

// Opening "Add postal address" hides the link, so the focus moves to the first field.
addEventListener("toggle", ({ target }) => {
  if (!(target instanceof HTMLDetailsElement) || !target.matches(".new-address[open]")) return;
  if (!target.nextElementSibling?.matches(".new-address")) {
    const blank = /** @type {HTMLDetailsElement} */ (target.cloneNode(true));
    blank.open = false;
    blank.querySelector(".postal")?.removeAttribute("id");
    target.after(blank);
  }
  target.querySelector("textarea")?.focus();
}, true);

addEventListener("click", ({ target }) => {
  if (!(target instanceof Element) || !target.closest(".remove-address button")) return;
  const addresses = target.closest("fieldset");
  (target.closest(".new-address") ?? target.closest(".postal"))?.remove();
  const add = addresses?.querySelector(".new-address:not([open]) > summary");
  if (add instanceof HTMLElement) add.focus();
});
