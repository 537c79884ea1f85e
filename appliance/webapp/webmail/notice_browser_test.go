package webmail

import (
	"io"
	"net/http"
	"testing"

	"posthouse/appliance/webapp/browsertest"
	"posthouse/transport"
)

// controlTimers gives pages the function elapse, which fires the timers of one second up to its limit
// and returns the text of the notice. Timers of up to 15 seconds wait for it.
func (b mailPageBrowser) controlTimers() {
	b.line.set(func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path != "/layout/zone.js" { // which runs before mail.js
			return false
		}
		w.Header().Set("Content-Type", "text/javascript")
		io.WriteString(w, `{
			const timers = new Map(), { setTimeout: set, clearTimeout: clear } = window;
			window.setTimeout = (f, delay, ...rest) => {
				const isHeld = delay > 1000 && delay <= 15000, id = set(() => { timers.delete(id); f(...rest); }, isHeld ? 1e6 : delay);
				if (delay >= 1000) timers.set(id, { f, delay });
				return id;
			};
			window.clearTimeout = (id) => { timers.delete(id); clear(id); };
			window.elapse = (limit) => {
				for (const [id, { f, delay }] of [...timers]) if (delay <= limit) { clearTimeout(id); f(); }
				return document.querySelector(".did")?.innerText ?? "";
			};
		}`)
		return true
	})
}

func (b mailPageBrowser) wantNoNotice(when string) {
	b.t.Helper()
	if browsertest.Eval[bool](b.Browser, `document.querySelector(".did") !== null`) {
		b.t.Errorf("%s, the page shows %q", when, b.Text(".did"))
	}
}

func (b mailPageBrowser) sendReply() {
	b.t.Helper()
	b.Press("r")
	b.Wait(`document.activeElement.closest(".compose-slot [contenteditable]")`)
	b.Type("Yes.")
	b.Press("Control+Enter")
	b.WaitText(".did", "1 message sent")
	b.Wait(`!document.querySelector(".compose-slot > *, .htmx-request")`)
}

func testNoticeEnds(t *testing.T, b mailPageBrowser) {
	b.controlTimers()
	b.storeNumbered(6)
	b.visit("/webmail")
	b.Type("je")
	b.waitForConversation("Mail 04")
	b.Press("j")
	b.waitForConversation("Mail 03")
	b.Hover(".did span")
	b.Wait(`elapse(15000).includes("1 message archived")`)
	b.Hover("#read h1")
	b.Wait(`elapse(15000) === ""`)
	b.Type("zj")
	b.waitForConversation("Mail 02")
	b.wantNoNotice("after its time")
	if archived := b.folder(`\Archive`).Messages; archived != 1 {
		t.Errorf("after a late z, %d messages are archived, want 1", archived)
	}

	// Only the browser's timers have elapsed, so the server may still offer the first action again.
	b.Type("ez")
	b.Wait(`document.querySelector(".row.open")?.textContent.includes("Mail 02") && !document.querySelector(".htmx-request") &&
		(document.querySelector(".did")?.textContent.includes("Undone. Previous action") ?? true)`)
	b.Press("#")
	b.waitForConversation("Mail 01")
	b.ClickText(".did a", "Dismiss")
	b.wantNoNotice("after Dismiss")
	b.Reload()
	b.waitForConversation("Mail 01")
	b.wantNoNotice("after a reload")
}

func testNoticeAfterSending(t *testing.T, b mailPageBrowser) {
	b.controlTimers()
	b.storeNumbered(3)
	b.visit("/webmail")
	b.Press("j")
	b.waitForConversation("Mail 02")
	b.sendReply()
	b.Press("e")
	b.waitForConversation("Mail 01")
	b.Wait(`/archived\s+Undo/.test(elapse(10000))`)

	// A refusal is reported even after the notice has ended, and stays.
	b.sendReply()
	b.Wait(`elapse(15000) === ""`)
	b.outbox.Queue.Fail(transport.Faultf(550, "5.7.1", "No"))
	if err := b.outbox.Flush(t.Context(), formUser.Mailbox); err != nil {
		t.Fatal(err)
	}
	b.Wait(`elapse(15000).includes("1 message not sent")`)
	b.ClickText(".row > a", "Mail 00")
	b.waitForConversation("Mail 00")
	b.Wait(`elapse(15000).includes("1 message not sent")`)
	b.ClickText(".did a", "Dismiss")
	b.wantNoNotice("after Dismiss")
}
