// The form of an event: guests are typed one after another, and the server says who of them is
// busy. Without this file the form does the same by its buttons.
"use strict";
(() => {
  const form = document.querySelector("form#event");
  if (!form?.querySelector(".times")) return;

  // Who moves the beginning of an event moves its end, by days too.
  const minutes = (time) => Number(time.value.slice(0, 2)) * 60 + Number(time.value.slice(3, 5));
  const clock = (minutes) => [minutes / 60, minutes % 60].map((n) => String(Math.floor(n)).padStart(2, "0")).join(":");
  const { from, to, day, last } = form.elements;
  const implied = form.elements["implied-last"];
  const isImplied = () => last.value === implied.value;
  let first = day.valueAsNumber;
  day.addEventListener("change", () => {
    if (last.value && !isImplied() && day.value && first) last.valueAsNumber += day.valueAsNumber - first;
    first = day.valueAsNumber || first;
  });
  let began = from?.value;
  from?.addEventListener("change", () => {
    if (began && from.value && to.value) to.value = clock((minutes(to) + minutes(from) - minutes({ value: began }) + 1440) % 1440);
    began = from.value || began;
  });

  // An end date that the user has not chosen follows the other fields, as in ImpliedLast.
  form.addEventListener("change", ({ target }) => {
    if (!["day", "from", "to", "allday"].includes(target.name) || !isImplied() || !day.value) return;
    const isOvernight = from?.value && to.value && !form.elements.allday?.checked && minutes(from) - minutes(to) >= 720;
    last.valueAsNumber = day.valueAsNumber + (isOvernight ? 86400000 : 0);
    implied.value = last.value;
  });

  if (!form.querySelector("#guests")) return;

  // There is always a field for one more guest, and Enter leads to it.
  const names = (set = form.querySelector("#guests")) => [...set.querySelectorAll("[name=guest]:not([type=checkbox])")];
  const more = (field) => {
    if (!field.matches("[data-more]")) return;
    const next = field.cloneNode();
    next.value = "";
    field.removeAttribute("data-more");
    field.after(next);
  };
  form.addEventListener("input", (e) => { if (names().includes(e.target) && e.target.value) more(e.target); });
  form.addEventListener("keydown", (e) => {
    if (e.key !== "Enter" || e.isComposing) return;
    if (e.ctrlKey || e.metaKey) {
      e.preventDefault();
      form.querySelector("[name=do][value=save]")?.click();
    } else if (names().includes(e.target)) {
      e.preventDefault();
      names().at(-1).focus();
    }
  });

  // Who they are, and whether they are busy then, stands there after each change. What is being
  // typed is nobody yet.
  let asked = 0, swaps = false;
  const texts = () => names().map((x) => x.value).filter((x) => x);
  const look = async () => {
    const mine = ++asked, typed = names().find((x) => x === document.activeElement)?.value;
    const body = new URLSearchParams([...new FormData(form)].filter(([name, value]) => name !== "guest" || value !== typed));
    body.delete("upload");
    const sent = new Set(body.getAll("guest"));
    const answer = await fetch("/calendar/guests", { method: "POST", body }).catch(() => {});
    const signedOut = form.querySelector("[data-session-check]");
    if (signedOut && answer) signedOut.hidden = !answer.redirected;
    if (!answer?.ok || answer.redirected) return;
    const page = new DOMParser().parseFromString(await answer.text(), "text/html"), next = page.querySelector("#guests");
    if (!next || mine !== asked) return;
    form.dispatchEvent(new CustomEvent("guestschecked", { detail: page })); // for availability.js
    const old = form.querySelector("#guests"), focus = old.contains(document.activeElement) && document.activeElement;
    const field = names(next).at(-1), rooms = next.querySelector(":scope > details");
    field.value = texts().filter((x) => !sent.has(x)).join(", ");
    if (rooms) rooms.open = old.querySelector(":scope > details")?.open ?? rooms.open;
    swaps = true; // a field that goes away says that it has changed
    old.replaceWith(next);
    for (const x of form.querySelectorAll(":scope > [role=alert]")) x.remove(); // was said of what stood there before
    swaps = false;
    if (!focus) return;
    const isSame = (x) => focus.type === "checkbox" && x.name === focus.name && x.value === focus.value;
    ([...next.querySelectorAll("[type=checkbox]")].find(isSame) ?? field).focus();
  };
  form.addEventListener("change", (e) => {
    if (swaps || !/^(guest|keep|optional|in|grid-day|day|last|from|to|allday|zone|repeats|repeat-.*|ends|scope)$/.test(e.target.name)) return;
    if (e.target === document.activeElement && names().includes(e.target)) names().at(-1).focus(); // was chosen from the list
    look();
  });

  // A birthday keeps nobody from a meeting, unless the person says so.
  const { free, chosen, allday, repeats } = form.elements;
  form.addEventListener("change", (e) => {
    if (!chosen) return;
    if (e.target === free) chosen.disabled = false;
    if (chosen.disabled) free.checked = allday.checked && repeats.value === "year";
  });
})();
