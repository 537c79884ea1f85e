// The keyboard, and ticks that work at once. Without this file the pages do the same, by links and
// forms. What the mouse does is in mouse.js.
"use strict";
(() => {
  document.documentElement.classList.add("scripted");
  const typing = () => /^(INPUT|TEXTAREA|SELECT)$/.test(document.activeElement?.tagName)
    && !/^(checkbox|radio)$/.test(document.activeElement.type);

  // A key presses the button that has it.
  addEventListener("keydown", (e) => {
    if (e.ctrlKey || e.metaKey || e.altKey) return;
    const menu = document.querySelector(".jump[open]");
    if (menu && e.key === "Escape") {
      menu.open = false;
      menu.firstElementChild.focus();
      return;
    }
    if (typing()) {
      if (e.key === "Escape") document.activeElement.blur();
      return;
    }
    const field = document.querySelector(`[data-focus="${CSS.escape(e.key)}"]`);
    if (field) {
      field.focus();
      e.preventDefault();
      return;
    }
    const button = document.querySelector(`[data-key="${CSS.escape(e.key)}"]`);
    if (!button) return;
    const day = e.key === "n" && document.activeElement.closest("[data-day]")?.dataset.day; // that has the focus
    if (day) button.href = button.href.replace(/day=[\d-]+/, `day=${day}`);
    button.click();
    e.preventDefault();
  });
  addEventListener("change", (e) => {
    if (e.target.type === "checkbox") e.target.closest(".ticks")?.requestSubmit();
  });
  addEventListener("toggle", (e) => { if (e.target.matches(".jump[open]")) e.target.querySelector("[type=date]").focus(); }, true);

  // Who has ticked a task with the keyboard goes on with the one that stands in its place now.
  const ticks = () => [...document.querySelectorAll(".tick")];
  let ticked = -1;
  addEventListener("submit", (e) => { ticked = ticks().findIndex((x) => x.form === e.target && x === document.activeElement); }, true);
  addEventListener("htmx:after:settle", () => {
    const all = ticks();
    if (ticked >= 0 && document.activeElement === document.body) all[Math.min(ticked, all.length - 1)]?.focus();
    ticked = -1;
  });

  // The day begins in the morning, whatever was at night.
  const ready = () => {
    const hours = document.querySelector("[data-hour]");
    for (const b of document.querySelectorAll("aside button[hidden]")) b.hidden = false;
    for (const x of document.querySelectorAll("[name=with]")) x.value = "";
    if (!hours) return;
    const scrolls = [hours.closest(".sheet"), hours.closest(".days")].find((x) => x.scrollHeight > x.clientHeight);
    if (scrolls && !scrolls.scrollTop) scrolls.scrollTop = Math.max(0, 7.5 - hours.dataset.hour) * 12 * step(hours);
  };
  const step = (hours) => hours.closest(".grid").querySelector("li").offsetHeight / 12;
  addEventListener("click", (e) => {
    if (e.target.closest("[data-print]")) print();
    if (e.target.closest("[data-key='?']")) document.body.classList.toggle("keys"); // each button shows its own
  });

  // A finger turns over the days.
  let finger;
  addEventListener("touchstart", (e) => {
    finger = e.touches.length === 1 && e.target.closest(".sheet") && { x: e.touches[0].clientX, y: e.touches[0].clientY };
  }, { passive: true });
  addEventListener("touchend", (e) => {
    const x = e.changedTouches[0].clientX - finger?.x, y = e.changedTouches[0].clientY - finger?.y;
    if (!(Math.abs(x) > 70 && Math.abs(y) < 40)) return;
    const by = x < 0 ? 1 : -1, page = document.querySelector(by > 0 ? "[rel=next]" : "[rel=prev]");
    const one = document.querySelector(".week .chosen .narrow"); // of a week a phone shows one day
    if (one?.checkVisibility()) {
      const to = new URL(one.href), day = new Date(`${to.searchParams.get("day")}T12:00Z`);
      day.setUTCDate(day.getUTCDate() + by);
      to.searchParams.set("day", day.toISOString().slice(0, 10));
      location.href = to;
    } else {
      page?.click();
    }
  }, { passive: true });

  // What a room answers comes in a moment, and the page shows it: after one second, two, four.
  let asked = 0;
  const answers = async () => {
    const old = document.querySelector(".did[data-asked]");
    if (!old) return;
    const text = await fetch(location.href).then((r) => (r.ok && !r.redirected ? r.text() : "")).catch(() => "");
    const page = new DOMParser().parseFromString(text, "text/html"), now = page.querySelector(".did");
    if (!now || !old.isConnected) return;
    old.replaceWith(now);
    for (const x of page.querySelectorAll(".event[href]")) { // its meeting says the same
      document.querySelector(`.event[href="${CSS.escape(x.getAttribute("href"))}"]`)?.replaceChildren(...x.childNodes);
    }
    if (asked < 6) setTimeout(answers, 1000 * 2 ** asked++);
  };
  setTimeout(answers, 700);

  // Leaving an event or a note with unsaved changes needs a confirmation.
  let isChanged = Boolean(document.querySelector("#note > .bad:not([hidden])"));
  const editor = document.querySelector("#guests, #note")?.closest("form");
  editor?.addEventListener("input", () => { isChanged = true; });
  editor?.addEventListener("submit", () => { isChanged = false; });
  if (editor) addEventListener("beforeunload", (e) => { if (isChanged) e.preventDefault(); });

  // A new link is copied by a button.
  const copy = document.querySelector("[data-copy]");
  if (copy) copy.hidden = false;
  copy?.addEventListener("click", async () => {
    const address = copy.parentElement.querySelector("input");
    address.select();
    await navigator.clipboard.writeText(address.value);
    copy.textContent += " ✓";
  }, { once: true });
  addEventListener("htmx:after:swap", ready);
  ready();
})();
