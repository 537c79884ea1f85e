// Frames with what others have sent: each is as high as its page. Nothing runs in the frames.
"use strict";
(() => {
  // A page that needs more room than there is, as newsletters do on a phone, gets narrower: first
  // by a border that stands out, then by the widths that were meant for a wide screen, the
  // greatest first. What is still too wide is drawn smaller.
  const loosened = new WeakMap(); // elements of a page, with the styles that they had
  const loosen = (root, room, from) => {
    const all = [...root.querySelectorAll("table, td, th, div, p, img, pre, center")].map((e) => [e, e.offsetWidth])
      .filter(([, width]) => width > room * from);
    const was = loosened.get(root) ?? new Map();
    loosened.set(root, was);
    for (const [e, width] of all) {
      if (!was.has(e)) was.set(e, e.style.cssText);
      e.style.setProperty("min-width", "0", "important");
      e.style.setProperty("max-width", "100%", "important");
      if (e.localName === "img") e.style.setProperty("height", "auto", "important");
      else if (!/%$/.test(e.style.width || e.getAttribute("width"))) {
        e.style.setProperty("width", e.localName === "table" && width > room ? "100%" : "auto", "important");
      }
    }
  };
  const restore = (root) => {
    for (const [e, style] of loosened.get(root) ?? []) e.style.cssText = style;
    loosened.delete(root);
    root.style.zoom = 1;
    root.style.paddingInlineEnd = "";
  };
  const fit = (frame) => {
    const root = frame.contentDocument?.documentElement, room = frame.clientWidth;
    if (!root || !room) return;
    restore(root);
    const over = () => root.scrollWidth - root.clientWidth;
    const pad = () => {
      for (let i = 0, by = 0; i < 4 && over() > 0; i++) root.style.paddingInlineEnd = `${by += over()}px`;
      if (over() > 0) root.style.paddingInlineEnd = "";
    };
    pad();
    for (const from of [1, .5, .25]) if (root.scrollWidth * .8 > room) loosen(root, room, from);
    pad();
    let zoom = Math.min(1, room / root.scrollWidth);
    for (let i = 0; i < 40 && (root.style.zoom = zoom, over() > 0); i++) zoom *= .98;
    // The page may be higher than its root, when something in it hangs out.
    const high = Math.max(root.getBoundingClientRect().height, root.scrollHeight > root.clientHeight ? root.scrollHeight : 0);
    frame.style.height = `${Math.min(Math.ceil(high), 100000)}px`;
  };
  const size = new ResizeObserver((all) => {
    for (const { target } of all) fit(target.ownerDocument === document ? target : target.ownerDocument.defaultView.frameElement);
  });
  const take = (frame) => {
    const inside = frame.contentDocument;
    if (!inside?.body) return;
    // Not every browser passes a chosen theme on to frames. A message with its own dark styles follows the browser.
    const { theme } = document.documentElement.dataset, root = inside.documentElement;
    if (theme && getComputedStyle(root).colorScheme === "light dark" && !inside.head.textContent.includes("prefers-color-scheme")) {
      root.style.colorScheme = theme;
    }
    size.observe(frame);
    size.observe(inside.body);
    inside.addEventListener("load", () => fit(frame), true); // a picture that came later may hang out
    fit(frame);
    // The keys of the page work after a click into the text, too.
    inside.addEventListener("keydown", (e) => {
      const { key, ctrlKey, metaKey, altKey, shiftKey } = e;
      const same = new KeyboardEvent("keydown", { key, ctrlKey, metaKey, altKey, shiftKey, bubbles: true, cancelable: true });
      if (!document.body.dispatchEvent(same)) e.preventDefault();
    });
  };
  document.addEventListener("load", (e) => { if (e.target.matches?.("iframe.sent")) take(e.target); }, true);
  for (const frame of document.querySelectorAll("iframe.sent")) { // those that were quicker than this file
    const inside = frame.contentDocument;
    if (inside?.readyState === "complete" && inside.URL !== "about:blank") take(frame);
  }
})();
