package webmail

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/mailsettings"
)

// storedAutoReply stands for the user's settings.
type storedAutoReply struct {
	atomic.Pointer[mailsettings.AutoReply]
}

// install also sets the clock to a time at which it is 24 December in UTC and 25 December in the company.
func (s *storedAutoReply) install(d *fakes) {
	d.AutoReply = func(portal.User) (mailsettings.AutoReply, error) { return *s.Load(), nil }
	d.SetAutoReply = func(_ context.Context, _ portal.User, r mailsettings.AutoReply) error {
		s.Store(&r)
		return nil
	}
	d.Now = func() time.Time { return time.Date(2026, 12, 24, 23, 30, 0, 0, time.UTC) }
	d.Zone = func() *time.Location { return time.FixedZone("CET", 3600) }
}

func TestAutoReplyBanner(t *testing.T) {
	var stored storedAutoReply
	server, _, _ := newWebmail(t, stored.install)
	for reply, want := range map[mailsettings.AutoReply]string{
		{}:                                  "",
		{Text: "Away"}:                      "Your automatic reply is on.",
		{Text: "Away", Until: "2027-01-04"}: "Your automatic reply is on until 4 January.",
		{Text: "Away", Until: "2028-01-04"}: "Your automatic reply is on until 4 January 2028.",
		{Text: "Away", From: "2026-12-25", Until: "2026-12-25"}: "Your automatic reply is on until 25 December.",
		{Text: "Away", From: "2026-12-26"}:                      "",
		{Text: "Away", Until: "2026-12-24"}:                     "",
	} {
		stored.Store(&reply)
		if got := (mailPageFixture{t: t, url: server}).get("/webmail", "en").find("#auto-reply", "span").text(); got != want {
			t.Errorf("%+v: got %q, want %q", reply, got, want)
		}
	}
}

func TestTurnOffAutoReply(t *testing.T) {
	var stored storedAutoReply
	server, _, _ := newWebmail(t, stored.install)
	client := newFormClient(t, server)
	turnOff := func() { client.press("/webmail/act", "do", "end-auto-reply", "back", "/webmail") }
	current := mailsettings.AutoReply{Text: "Away", InternalText: "Ask Tom", From: "2026-12-20", Until: "2027-01-04"}
	later := mailsettings.AutoReply{Text: "Away again", From: "2027-02-01"}
	stored.Store(&current)
	turnOff()
	if *stored.Load() != current.TurnedOff() || strings.Contains(client.page, "Turn off") {
		t.Errorf("%+v is still on", *stored.Load())
	}
	client.undo().wantText("until 4 January")
	if *stored.Load() != current {
		t.Errorf("undo restored %+v", *stored.Load())
	}

	// Neither Undo nor an outdated banner replaces a reply that was set since.
	turnOff()
	stored.Store(&later)
	client.undo().wantText("can no longer be undone")
	turnOff()
	if *stored.Load() != later {
		t.Errorf("the later reply became %+v", *stored.Load())
	}
}
