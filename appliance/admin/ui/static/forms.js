// Sends a form once: a second click while it is on its way does nothing. A form that was
// not done, because something is wrong with it, it had to wait for a log-in or an office, or
// a question was answered with no, is filled again as it was, but for passwords, and says why.
"use strict";
(() => {
  const waits = document.querySelector("[data-waits]"); // the form's page comes later
  const why = document.querySelector("[data-undone]");
  const last = JSON.parse(sessionStorage.getItem("form"));
  const asked = new URL(location.href);
  if (why && last && asked.searchParams.has("undone") && asked.pathname === "/" && last.page !== "/") {
    asked.href = new URL(last.page, asked); // the log-in does not know the form's page
    asked.searchParams.set("undone", "yes");
    location.replace(asked);
    return;
  }
  if (!waits) sessionStorage.removeItem("form");
  const again = why || asked.searchParams.has("typed");
  for (const once of ["undone", "said", "typed"]) { // a reload shows the page as it is
    if (!asked.searchParams.has(once)) continue;
    asked.searchParams.delete(once);
    history.replaceState(null, "", asked);
  }
  const page = location.pathname.startsWith("/act/") && last ? last.page : location.pathname + location.search;
  const filled = document.querySelector("form[data-typed]"); // by the server
  const form = filled || again && last && [...document.forms].find((f) => f.action === last.action && f.elements.length === last.values.length
    && [...f.elements].every((x, i) => x.type !== "hidden" || x.name === "seen" || x.name === "shown_values" || x.value === last.values[i]));
  if (form) {
    [...form.elements].forEach((x, i) => { if (!filled && x.type !== "file") x[x.type === "checkbox" ? "checked" : "value"] = last.values[i]; });
    form.dataset.typed = ""; // live.js leaves it
    for (let d = form.closest("details"); d; d = d.parentElement.closest("details")) d.open = true;
    for (const x of form.querySelectorAll("details textarea")) if (x.value !== x.defaultValue) x.closest("details").open = true;
    if (why && form.querySelector("label")) form.prepend(why); // not beside a lone button
    (why || form).scrollIntoView({ block: "center" });
  }

  const secret = (x) => x.type === "password" || x.type === "file" || x.name === "password" || x.matches("[data-secret]");
  document.addEventListener("change", (e) => { // a file that was dropped or chosen
    if (e.target.matches("[data-now]") && e.target.value) e.target.form.requestSubmit();
  });

  let sent = false;
  addEventListener("submit", (e) => {
    if (e.target.matches("[data-download]")) return; // the page stays, and its forms must keep working
    if (sent) { e.preventDefault(); return; }
    sent = true;
    if (waits || e.target.method !== "post") return;
    const values = [...e.target.elements].map((x) => x.type === "checkbox" ? x.checked : secret(x) ? "" : x.value);
    sessionStorage.setItem("form", JSON.stringify({ action: e.target.action, page, values }));
  });
  addEventListener("pageshow", () => { sent = false; }); // also after Back
})();
