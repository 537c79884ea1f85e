// Shows the notifications that the company sends, and opens the page that one is about.
// A scope has only one worker, so this one also includes the page for outages.
"use strict";
importScripts("outage-worker.js");
addEventListener("install", (e) => { e.waitUntil(skipWaiting()); });

addEventListener("push", (e) => {
  const n = e.data.json(), at = new Date((n.at ?? 0) * 1000);
  const [hours, minutes] = [at.getHours(), at.getMinutes()].map((x) => String(x).padStart(2, "0"));
  const here = n.clock?.endsWith("M") ? `${hours % 12 || 12}:${minutes}\u00a0${hours < 12 ? "AM" : "PM"}` : `${hours}:${minutes}`;
  const text = (says) => n.clock ? says?.replace(n.clock, here) : says; // a time is that of this device
  // Safari does not replace a notification that has the same tag.
  const closed = registration.getNotifications().then((all) => all.forEach((x) => x.tag === n.topic && x.close())).catch(() => {});
  e.waitUntil(closed.then(() => registration.showNotification(n.text ? n.title : text(n.title), {
    body: text(n.text), tag: n.topic, renotify: true, icon: "/layout/icon-192.png", badge: "/push/badge.png", data: n.open,
  })));
});

addEventListener("notificationclick", (e) => {
  e.notification.close();
  e.waitUntil((async () => {
    const to = new URL(e.notification.data, location.origin);
    const open = await clients.matchAll({ type: "window", includeUncontrolled: !to.search }); // others cannot be led on
    const page = open.find((c) => new URL(c.url).pathname === to.pathname); // another one may hold a letter that somebody writes
    if (!page) return clients.openWindow(to.href);
    await page.focus();
    return to.search && page.navigate(to.href);
  })());
});
