// The keyboard, messages that come while a page is open, and what is chosen. Without this
// file the pages do the same, by links and buttons.
"use strict";
(() => {
  Element.prototype.checkVisibility ??= function () { return this.getClientRects().length > 0; }; // Safari before 17.4
  const typing = () => /^(INPUT|TEXTAREA|SELECT)$/.test(document.activeElement?.tagName)
    && !/^(checkbox|radio)$/.test(document.activeElement.type) || document.activeElement?.isContentEditable;
  const rows = () => [...document.querySelectorAll(".row > a")];

  // In an open menu the arrows and the first letters of a name lead to a button.
  let letters = "", typed = 0;
  const plain = (text) => text.normalize("NFD").replace(/\p{M}/gu, "").trim().toLowerCase();
  const inMenu = (e) => {
    const menu = document.activeElement?.closest(".menu");
    if (!menu) return false;
    const all = [...menu.querySelectorAll("a, button")].filter((b) => b.checkVisibility()), at = all.indexOf(document.activeElement);
    let to = { ArrowDown: all[at + 1], ArrowUp: all[at - 1], Home: all[0], End: all.at(-1) }[e.key];
    if (e.key.length === 1 && (e.key !== " " || letters && Date.now() - typed < 1000)) {
      letters = Date.now() - typed < 1000 ? letters + e.key : e.key;
      typed = Date.now();
      const find = plain(letters), names = all.map((b) => plain(b.textContent));
      to = all[names.findIndex((n) => n.startsWith(find))] ?? all[names.findIndex((n) => n.includes(find))];
    } else if (!/^(Arrow|Home|End)/.test(e.key)) {
      return /^(Enter| )$/.test(e.key);
    }
    to?.focus();
    e.preventDefault();
    return true;
  };

  // Keys that scroll are for what is read, also while the list has the focus.
  const turn = (e) => {
    const read = document.getElementById("read");
    const way = { PageDown: 1, PageUp: -1, " ": e.shiftKey ? -1 : 1 }[e.key];
    if (!way || !read?.querySelector(".msg") || !read.checkVisibility()) return false;
    if (e.key === " " && document.activeElement?.matches("button, summary, input")) return false;
    read.scrollBy({ top: way * .9 * read.clientHeight, behavior: "smooth" });
    e.preventDefault();
    return true;
  };

  // A letter presses the button that says so; j and k go through the list. With ? each
  // button shows its letter.
  const show = (link) => {
    link.focus({ preventScroll: true });
    link.parentElement.scrollIntoView({ block: "nearest" });
  };
  const hasSelection = () => document.querySelector(".row :checked, .kept :checked");
  const sequences = {
    "g i": () => document.querySelector('a[href="/webmail"]')?.click(),
    "* a": () => document.querySelector(".filters > input:not(:checked)")?.click(),
    "* n": () => { for (const x of document.querySelectorAll(".list input:checked")) x.checked = false; },
  };
  let prefix = "", borrowed; // borrowed is the checkbox of a row that is selected only for a shortcut
  addEventListener("pointerdown", () => { prefix = ""; });
  addEventListener("keydown", (e) => {
    if (e.ctrlKey || e.metaKey || e.altKey || e.key === "Shift") return;
    if (e.key === "Escape") document.body.classList.remove("keys");
    if (e.key === "Escape" && typing()) { document.activeElement.blur(); return; }
    if (typing() || inMenu(e) || turn(e)) return;
    const all = rows(), focus = all.findIndex((a) => a.parentElement.contains(document.activeElement));
    const at = focus < 0 ? all.findIndex((a) => a.ariaCurrent) : focus;
    if (prefix) {
      sequences[`${prefix} ${e.key}`]?.();
      prefix = "";
      if (e.key.length > 1) return;
    } else if (e.key === "g" || e.key === "*") {
      prefix = e.key;
    } else if (e.key === "j" || e.key === "k") {
      const to = all[at < 0 ? 0 : at + (e.key === "k" ? -1 : all[at].parentElement.id === next ? 0 : 1)];
      if (!to) { // the list may continue on another page
        const link = hasSelection() ? null : document.querySelector(`[data-edge=${e.key}]`);
        (link ?? document.querySelector(`.pages [rel=${e.key === "j" ? "next" : "prev"}]`))?.click();
        return;
      }
      show(to);
      next = "";
      if (!hasSelection()) to.click(); // who chooses messages does not read them
    } else if (e.key === "x" && at >= 0) {
      all[at].parentElement.querySelector("input").click();
    } else if (e.key === "/") {
      document.querySelector(".find input").focus();
    } else if (e.key === "?" && !document.querySelector('[data-key="?"]')) {
      document.body.classList.toggle("keys");
    } else {
      const key = e.key === "Delete" ? "#" : e.key;
      const some = [...document.querySelectorAll(`[data-key="${CSS.escape(key)}"]`)];
      const forRows = some.find((b) => b.closest(".chosen")?.parentElement.checkVisibility());
      if (forRows && focus >= 0 && !hasSelection() && !document.querySelector(".read > .tools")) {
        borrowed = all[focus].parentElement.querySelector("input");
        borrowed.checked = true;
      }
      const one = hasSelection() && forRows ||
        (some.find((b) => b.checkVisibility()) ?? some.find((b) => b.closest(".tools, .top, .message-actions")));
      if (!one) return;
      one.click();
      if (one.parentElement.open) one.parentElement.querySelector(".menu button, .menu a")?.focus();
    }
    e.preventDefault();
  });

  // Who has archived or deleted something goes on with what stands in its place now: "next" is
  // the row that "j" opens. On a phone the list comes back instead.
  let next = "", place = -1;
  addEventListener("submit", (e) => {
    borrowed = undefined;
    if (!e.target.matches("#list, .tools") || e.submitter?.value === "attach") { place = -1; return; }
    place = rows().findIndex((a) => e.target.matches("#list") ? a.parentElement.querySelector(":checked") : a.ariaCurrent);
    const after = e.target.elements.next; // a page of before an update has none
    if (after && !document.getElementById("list").checkVisibility()) after.value = "";
  }, true);

  // The search looks while one types. With Enter the keyboard is for what was found; who empties
  // the field is back where the search began.
  let later, found = false, before = "";
  const folder = () => {
    const q = new URLSearchParams(location.search);
    if (!q.get("find")) before = q.get("in") ?? "";
  };
  folder();
  const search = (input) => {
    if (!input.value.trim()) {
      for (const scope of input.form.querySelectorAll("[type=hidden]")) scope.remove();
      const hidden = Object.assign(document.createElement("input"), { type: "hidden", name: "in", value: before });
      input.form.append(hidden);
    }
    input.form.requestSubmit();
  };
  addEventListener("input", (e) => {
    if (!e.target.closest(".find") || !document.getElementById("list")) return;
    clearTimeout(later);
    later = setTimeout(() => search(e.target), e.target.value ? 250 : 0);
  });
  addEventListener("keydown", (e) => {
    if (!e.target.closest?.(".find")) return;
    found = e.key === "Enter";
    if (e.key !== "Escape" || !e.target.value) return;
    e.preventDefault();
    e.target.value = "";
    search(e.target);
  }, true);

  // "Back" leads to where one was in the list, also from another page.
  const where = () => {
    const q = new URLSearchParams(location.search);
    for (const x of ["open", "also", "did", "pictures"]) q.delete(x);
    for (const [x, value] of [...q]) if (!value) q.delete(x);
    return `list?${q}`;
  };
  const scroll = (top) => {
    const list = document.getElementById("list");
    if (list) list.scrollTop = top;
  };
  addEventListener("scroll", ({ target }) => {
    if (target.matches?.("#list") && target.checkVisibility()) sessionStorage.setItem(where(), target.scrollTop);
  }, true);
  if (performance.getEntriesByType("navigation")[0]?.type === "back_forward" || /[?&](did|open)=/.test(location.search)) {
    scroll(sessionStorage.getItem(where()));
  }
  let back = []; // the list, and where one was in it
  const leave = () => { back = [where(), sessionStorage.getItem(where()) ?? 0]; };
  addEventListener("htmx:before:history:restore", leave);
  addEventListener("htmx:before:request", leave);
  addEventListener("htmx:before:swap", () => { // one may have scrolled since
    if (back.length) back[1] = sessionStorage.getItem(back[0]) ?? 0;
  });

  addEventListener("htmx:after:settle", () => {
    begin();
    if (back.length) scroll(back[0] === where() ? back[1] : 0);
    back = [];
    next = "";
    folder();
    const all = rows();
    if (found) {
      found = false;
      document.activeElement?.blur();
      next = all[0]?.parentElement.id;
      if (next) show(all[0]);
    }
    if (place < 0) return;
    for (const x of document.querySelectorAll(".list :checked")) x.checked = false;
    const open = all.find((a) => a.ariaCurrent), to = open ?? all[Math.min(place, all.length - 1)];
    place = -1;
    if (!to?.checkVisibility()) return;
    if (!open) next = to.parentElement.id;
    show(to);
  });

  // Another conversation begins with its first open message, not where the last one was left.
  let read = new URLSearchParams(location.search).get("open");
  const begin = () => {
    const now = new URLSearchParams(location.search).get("open"), pane = document.getElementById("read");
    if (!pane || now === read) return;
    read = now;
    pane.scrollTop = 0;
    const first = pane.querySelector("article.msg");
    if (first && first.offsetTop > pane.clientHeight / 2) pane.scrollTop = first.offsetTop - 130;
  };
  addEventListener("click", (e) => { if (e.target.closest("[data-print]")) print(); });

  // A letter can be taken back for some seconds, and its button is there as long.
  const lapse = () => {
    for (const b of document.querySelectorAll("[data-left]")) {
      const token = () => b.form?.elements.did?.value, own = token(); // a later notice reuses the button
      setTimeout(() => token() === own && b.remove(), Number(b.dataset.left));
      b.removeAttribute("data-left");
    }
  };
  addEventListener("htmx:after:settle", lapse);
  lapse();

  // A menu closes when one goes on elsewhere.
  const shut = (e) => {
    for (const d of document.querySelectorAll("details.move[open], details.who[open]")) {
      if (e.key === "Escape" || e.type === "click" && !d.contains(e.target)) d.open = false;
    }
  };
  addEventListener("click", shut);
  addEventListener("keydown", shut);
  addEventListener("toggle", ({ target }) => {
    if (target.open) return;
    for (const field of target.querySelectorAll("[name=new-folder]")) field.value = "";
    if (!borrowed || document.querySelector(".chosen [open]")) return;
    if (target.contains(document.activeElement) || document.activeElement === document.body) show(borrowed.nextElementSibling);
    borrowed.checked = false;
    borrowed = undefined;
  }, true);

  // A click with the shift key chooses all messages from the last click on. The box above
  // the list, and "all in this folder", tick those that can be seen; that is over when one of
  // them is not chosen any more.
  let ticked;
  addEventListener("click", (e) => {
    if (!e.target.matches(".row > input")) return;
    const all = [...document.querySelectorAll(".row > input")], at = all.indexOf(e.target), from = all.indexOf(ticked);
    if (e.shiftKey && from >= 0) {
      for (const x of all.slice(Math.min(at, from), Math.max(at, from) + 1)) x.checked = e.target.checked;
    }
    ticked = e.target;
    if (!e.target.checked) for (const x of document.querySelectorAll(whole)) x.checked = false;
  });
  const whole = ".list [name=all], .filters > input";
  addEventListener("change", (e) => {
    if (!e.target.matches(whole)) return;
    for (const x of document.querySelectorAll(`.row > input, .filters > input`)) x.checked = e.target.checked;
    if (!e.target.checked) for (const x of document.querySelectorAll(whole)) x.checked = false;
  });

  // What is ticked stays so on the next page of the list: there it stands in a box that nobody sees.
  let ticks = [], acted = false;
  const list = () => {
    const q = new URLSearchParams(where().slice(5));
    q.delete("skip");
    return `${q}`;
  };
  addEventListener("submit", (e) => { acted = e.target.matches("#list"); }, true);
  addEventListener("htmx:before:request", () => {
    ticks = acted ? [] : [list(), ...[...document.querySelectorAll(":is(.row, .kept) > :checked")].map((x) => x.value)];
    acted = false;
  });
  addEventListener("htmx:after:settle", () => {
    const [was, ...values] = ticks, box = document.querySelector(".kept");
    ticks = [];
    if (!box) return;
    box.replaceChildren();
    if (was !== list()) return;
    for (const value of values) {
      const here = document.querySelector(`.row > [value="${CSS.escape(value)}"]`);
      if (here) here.checked = true;
      else box.append(Object.assign(document.createElement("input"), { type: "checkbox", name: "id", value, checked: true, tabIndex: -1 }));
    }
  });

  // Of several answers that are under way, the one that was asked for last is shown.
  let newest;
  addEventListener("htmx:before:request", (e) => { newest = e.detail.ctx; clearTimeout(later); });
  addEventListener("htmx:after:request", (e) => { if (e.detail.ctx !== newest) e.preventDefault(); });

  // Deleting permanently is the one action that cannot be undone.
  addEventListener("click", (e) => {
    const question = e.target.closest("button[data-confirm]")?.dataset.confirm ?? document.getElementById("row-actions")?.dataset.confirm;
    if (!question || !e.target.closest("button[value=erase], [data-do=erase]") || confirm(question)) return;
    e.preventDefault();
    e.stopImmediatePropagation();
  }, true);

  const version = new URL(document.currentScript.src).search;
  if (window.htmx) for (const name of ["keyqueue", "live", "conversation", "notice"]) import(`./${name}.js${version}`);
  if (!window.htmx) return;
  addEventListener("click", (e) => {
    const link = e.target.closest("[data-panel]");
    if (!link || e.ctrlKey || e.metaKey || e.shiftKey) return;
    e.preventDefault();
    import(`./panel.js${version}`).then(({ open }) => open(link)).catch(() => location.assign(link.href));
  });
  const hasOutagePage = () => document.querySelector("#outage-links a") || navigator.serviceWorker?.controller;
  const storeOutagePage = () => hasOutagePage() && import(`./outage.js${version}`).catch(console.warn);
  addEventListener("htmx:after:settle", storeOutagePage);
  storeOutagePage();
  const watchRecalls = () => document.querySelector("[data-recall-url]") && import(`./recall.js${version}`).catch(console.warn);
  addEventListener("htmx:after:settle", watchRecalls);
  watchRecalls();
  const preparePrinting = () => document.querySelector("[data-print-view]") && import(`./print.js${version}`).catch(console.warn);
  addEventListener("htmx:after:settle", preparePrinting);
  preparePrinting();
  const showToday = () => document.getElementById("today")?.checkVisibility() && import(`./today.js${version}`).catch(console.warn);
  for (const type of ["htmx:after:settle", "load", "resize"]) addEventListener(type, showToday);
  showToday();
  const loadForTouch = () => { for (const name of ["swipe", "touchselect"]) import(`./${name}.js${version}`).catch(console.warn); };
  if (matchMedia("(pointer: coarse)").matches) loadForTouch();
  const loading = new AbortController(), beforeRows = new AbortController();
  const loadRows = () => import(`./rows.js${version}`).finally(() => beforeRows.abort());
  addEventListener("contextmenu", (e) => { // the press that loads rows.js precedes its listener
    const hasMenu = e.target.closest(".row, :is(#folders, .elsewhere > nav) > a[class*=level]:not([href*='find='])");
    if (!hasMenu || e.defaultPrevented || e.shiftKey || e.pointerType === "touch") return;
    e.preventDefault();
    loadRows().then(({ openMenu }) => openMenu(e)).catch(console.warn);
  }, { signal: beforeRows.signal });
  for (const type of ["pointermove", "pointerdown", "keydown"]) {
    addEventListener(type, (e) => {
      if (e.pointerType === "touch") return;
      loading.abort();
      loadRows().catch(console.warn);
    }, { signal: loading.signal, capture: true });
  }
  addEventListener("touchstart", loadForTouch, { once: true, passive: true });
})();
