// The mouse takes an event to another time or day, makes it longer, and draws a new one. Without
// this file the form of the event does the same.
"use strict";
(() => {
  let held, moved = false;
  const quarter = (minutes) => Math.round(minutes / 15) * 15;
  const clock = (minutes) => [minutes / 60, minutes % 60].map((n) => String(Math.floor(n)).padStart(2, "0")).join(":");
  const label = (minutes) => (document.querySelector("[data-hour12]")
    ? `${Math.floor(minutes / 60) % 12 || 12}${clock(minutes).slice(2)}\u00a0${minutes < 720 ? "AM" : "PM"}` : clock(minutes));
  const step = (hours) => hours.querySelector(".free").getBoundingClientRect().height / 6; // pixels of five minutes
  const under = (e, what) => document.elementsFromPoint(e.clientX, e.clientY).find((x) => x.matches(what));

  // save sends where an event has been put. The server asks first if others are concerned.
  const save = (event, fields) => {
    const form = document.createElement("form");
    form.method = "post";
    form.action = "/calendar/move";
    const all = new URL(event.href).searchParams;
    for (const [name, value] of Object.entries({ ...fields, back: location.pathname + location.search })) all.set(name, value);
    for (const [name, value] of all) form.append(Object.assign(document.createElement("input"), { type: "hidden", name, value }));
    document.body.append(form);
    form.submit();
    return true;
  };

  // In the hours of a day, quarters of an hour count.
  const inHours = (e, event) => {
    const hours = event.parentElement, five = step(hours), at = Number(event.dataset.at), long = Number(event.dataset.long);
    const longer = event.getBoundingClientRect().bottom - e.clientY < 8;
    let to = hours, newAt = at, newLong = long;
    return {
      event,
      move(e, x, y) {
        const by = quarter(y / five * 5);
        if (longer) {
          newLong = Math.min(Math.max(15, quarter(at + long + by) - at), 1439 - at);
          event.style.height = `${newLong / 5 * five}px`;
          return;
        }
        to = under(e, ".hours") ?? to;
        newAt = Math.min(Math.max(0, at + by), 1439 - long);
        const left = to.getBoundingClientRect().left - hours.getBoundingClientRect().left;
        event.style.transform = `translate(${left}px, ${(newAt - at) / 5 * five}px)`;
      },
      drop: () => (newAt !== at || newLong !== long || to !== hours)
        && save(event, { day: to.dataset.day, from: clock(newAt), to: clock(newAt + newLong) }),
    };
  };

  // What takes whole days, or stands in a month, goes to another day.
  const inDays = (event) => {
    const from = event.closest("[data-day]").dataset.day;
    let to = from;
    return {
      event,
      move(e, x, y) {
        event.style.transform = `translate(${x}px, ${y}px)`;
        to = under(e, "[data-day]")?.dataset.day ?? from;
      },
      drop: () => to !== from && save(event, { day: to, was: from }),
    };
  };

  // A new event is as long as the mouse has drawn it.
  const drawn = (e, free) => {
    const hours = free.parentElement, five = step(hours), event = document.createElement("div");
    const top = free.offsetTop, url = new URL(free.href), [h, m] = url.searchParams.get("from").split(":").map(Number);
    let long = 30;
    event.className = "event k0 drawn";
    event.style.top = `${top}px`;
    hours.append(event);
    return {
      event,
      move(e) {
        long = Math.min(Math.max(15, quarter((e.clientY - hours.getBoundingClientRect().top - top) / five * 5)), 1439 - h * 60 - m);
        event.style.height = `${long / 5 * five}px`;
        event.textContent = `${label(h * 60 + m)} – ${label(h * 60 + m + long)}`;
      },
      drop: () => {
        url.searchParams.set("to", clock(h * 60 + m + long));
        location.href = url;
      },
      end: () => event.remove(),
    };
  };

  const end = () => {
    held.event.classList.remove("moving");
    held.event.style.transform = held.event.style.height = "";
    held.end?.();
    held = undefined;
  };
  addEventListener("dragstart", (e) => { if (held) e.preventDefault(); }); // of a link, by the browser
  addEventListener("pointerdown", (e) => {
    moved = false;
    if (e.button || e.pointerType !== "mouse") return;
    const timed = e.target.closest("[data-at]"), whole = e.target.closest("[data-moves]"), free = e.target.closest(".free");
    const start = timed ? () => inHours(e, timed) : whole ? () => inDays(whole) : free ? () => drawn(e, free) : undefined;
    held = start && { start, x: e.clientX, y: e.clientY };
  });
  addEventListener("pointermove", (e) => {
    if (!held || !moved && Math.hypot(e.clientX - held.x, e.clientY - held.y) < 5) return;
    if (!moved) Object.assign(held, held.start());
    moved = true;
    held.event.classList.add("moving");
    held.move(e, e.clientX - held.x, e.clientY - held.y);
  });
  addEventListener("pointerup", () => {
    if (!held) return;
    if (!moved) held = undefined;
    else if (held.drop()) held = undefined;
    else end();
  });
  const stop = () => { if (held && moved) end(); held = undefined; };
  addEventListener("pointercancel", stop);
  addEventListener("keydown", (e) => { if (e.key === "Escape") stop(); });
  addEventListener("click", (e) => {
    if (moved && e.target.closest(".calendar .event, .free")) { e.preventDefault(); e.stopPropagation(); }
    moved = false;
  }, true);
})();
