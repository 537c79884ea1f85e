package push

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/chromedp/cdproto/browser"
	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/serviceworker"
	"github.com/chromedp/cdproto/target"
	"github.com/chromedp/chromedp"

	"posthouse/appliance/users/layout"
	"posthouse/appliance/webapp/browsertest"
)

// TestABrowserShowsWhatIsSent gives messages to the worker of a real browser, as its push service
// would.
func TestPartABrowserShowsWhatIsSent(t *testing.T) {
	pages := http.NewServeMux()
	pages.Handle("GET /push/", files())
	pages.Handle("GET "+layout.Prefix, layout.Static())
	pages.HandleFunc("GET /", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		w.Write([]byte("<title>Mail</title>"))
	})
	server := httptest.NewServer(pages) // browsers trust this machine without a certificate
	defer server.Close()

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	ctx, end := chromedp.NewExecAllocator(ctx, append(chromedp.DefaultExecAllocatorOptions[:], chromedp.NoSandbox)...)
	defer end()
	ctx = browsertest.NewContext(t, ctx)
	registered := make(chan serviceworker.RegistrationID, 100)
	run := func(script string) (got string) {
		t.Helper()
		got, err := chromedp.Run(ctx, chromedp.Evaluate[string](script, chromedp.EvalAwaitPromise))
		if err != nil {
			t.Fatal(err)
		}
		return got
	}
	call := func(f func(context.Context, *chromedp.Target) error) {
		t.Helper()
		if err := chromedp.Do(ctx, chromedp.Func(f)); err != nil {
			t.Fatal(err)
		}
	}
	if err := chromedp.Do(ctx, chromedp.Navigate(server.URL)); err != nil {
		t.Fatal(err)
	}
	if err := chromedp.Listen(ctx, func(e any) {
		if e, ok := e.(*serviceworker.EventWorkerRegistrationUpdated); ok && len(e.Registrations) > 0 {
			registered <- e.Registrations[0].RegistrationID
		}
	}); err != nil {
		t.Fatal(err)
	}
	call(func(ctx context.Context, b *chromedp.Target) error {
		_, err := cdp.Call(ctx, b, browser.SetPermission, browser.SetPermissionParams{Origin: server.URL, Setting: "granted",
			Permission: &browser.PermissionDescriptor{Name: "notifications"}})
		return err
	})
	call(func(ctx context.Context, b *chromedp.Target) error {
		_, err := cdp.Call(ctx, b, serviceworker.Enable, cdp.Empty{})
		return err
	})
	run(`navigator.serviceWorker.register("/push/worker.js", { scope: "/" }).then(() => navigator.serviceWorker.ready)
		.then(({ active }) => new Promise((done) => { // a worker that only begins to be active misses messages
			active.onstatechange = () => { if (active.state === "activated") done("ready"); };
			active.onstatechange();
		}))`)
	worker := <-registered
	const shown = `navigator.serviceWorker.ready.then((r) => r.getNotifications())
		.then((all) => all.map((n) => n.title + " " + n.data).sort().join())`
	for _, x := range []struct {
		note
		want string // all that the browser shows then
	}{
		{note{Title: "Anna", Text: "<b>Offer</b>", Topic: "mail", Open: mailPage}, "Anna /webmail"},
		{note{Title: "2 new messages", Topic: "mail", Open: mailPage}, "2 new messages /webmail"},
		{note{Title: "Budget", Topic: "meeting-1", Open: "/calendar"}, "2 new messages /webmail,Budget /calendar"},
		{note{Title: "At 25:61", Topic: "meeting-1", Open: "/calendar", At: 1800000000, Clock: "25:61"},
			"2 new messages /webmail,At " + time.Unix(1800000000, 0).Format("15:04") + " /calendar"},
	} {
		text, err := json.Marshal(x.note)
		if err != nil {
			t.Fatal(err)
		}
		for got, tries := "", 0; got != x.want; tries++ {
			if tries == 20 {
				t.Fatalf("the browser shows %q, want %q", got, x.want)
			}
			call(func(ctx context.Context, b *chromedp.Target) error { // the developer tools lose some
				_, err := cdp.Call(ctx, b, serviceworker.DeliverPushMessage,
					serviceworker.DeliverPushMessageParams{Origin: server.URL, RegistrationID: worker, Data: string(text)})
				return err
			})
			for began := time.Now(); got != x.want && time.Since(began) < 2*time.Second; got = run(shown) {
			}
		}
	}

	// Unlike Chromium, Safari would keep both notifications.
	if got := evaluateInWorker(ctx, t, `(async () => {
		let done;
		const calls = [];
		registration.getNotifications = async () => ["mail", "meeting-1"].map((tag) => ({ tag, close() { calls.push("close " + tag); } }));
		registration.showNotification = async (title) => { calls.push("show " + title); };
		const e = new PushEvent("push", { data: JSON.stringify({ title: "3 new messages", topic: "mail" }) });
		e.waitUntil = (all) => { done = all; };
		dispatchEvent(e);
		await done;
		return calls.join();
	})()`); got != "close mail,show 3 new messages" {
		t.Errorf("the worker's calls are %q", got)
	}

	// A click opens the message in the page that shows the list, and leaves others alone. Only a
	// person's click may open a window: here it is written down.
	for _, x := range []struct{ page, want string }{
		{mailPage, mailPage + "?notified=1-a"}, {mailPage + "/write", mailPage + "/write"},
	} {
		if err := chromedp.Do(ctx, chromedp.Navigate(server.URL+x.page)); err != nil {
			t.Fatal(err)
		}
		opened := click(ctx, t, mailPage+"?notified=1-a")
		if got := run("location.pathname + location.search"); got != x.want || (opened == "") != (x.page == mailPage) {
			t.Errorf("beside %s: the page shows %s, and %q was opened", x.page, got, opened)
		}
	}
}

// click simulates a click on a notification and returns the URL of the window that the worker opens.
func click(ctx context.Context, t *testing.T, opens string) string {
	t.Helper()
	return evaluateInWorker(ctx, t, `(async () => {
		let opened = "", done;
		clients.openWindow = async (to) => { opened = to; };
		WindowClient.prototype.focus = async function () { return this; };
		const e = new ExtendableEvent("notificationclick");
		e.notification = { close() {}, data: `+strconv.Quote(opens)+` };
		e.waitUntil = (all) => { done = all; };
		dispatchEvent(e);
		await done;
		return opened;
	})()`)
}

func evaluateInWorker(ctx context.Context, t *testing.T, script string) string {
	t.Helper()
	all, err := chromedp.Targets(ctx)
	if err != nil {
		t.Fatal(err)
	}
	i := slices.IndexFunc(all, func(x *target.Info) bool { return x.Type == "service_worker" })
	if i < 0 {
		t.Fatalf("no worker runs: %+v", all)
	}
	worker, leave := chromedp.NewContext(ctx, chromedp.WithTargetID(all[i].TargetID), chromedp.WithDetachOnCancel())
	defer leave()
	result, err := chromedp.Run(worker, chromedp.Evaluate[string](script, chromedp.EvalAwaitPromise))
	if err != nil {
		t.Fatal(err)
	}
	return result
}
