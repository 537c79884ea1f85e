package logs

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
)

var start = time.Date(2027, 1, 4, 8, 0, 0, 0, time.UTC)

type oneOffice struct{ part.Offices }

func (oneOffice) Name() string { return "hq" }

func (oneOffice) CallOthers(context.Context, time.Duration, func(context.Context, string, *api.Client) error) []string {
	return nil
}

// newLog returns a log whose clock advances by a second per entry.
func newLog() (*slog.Logger, Service) {
	now := start.Add(-time.Second)
	b := NewBuffer(func() time.Time { now = now.Add(time.Second); return now })
	return slog.New(b.Handler(slog.NewTextHandler(io.Discard, nil))), Service{Buffer: b, Host: part.Host{Offices: oneOffice{}}}
}

func search(t *testing.T, s Service, q apitypes.LogSearch) apitypes.Log {
	t.Helper()
	found, err := s.Search(t.Context(), q)
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func TestSearchFilters(t *testing.T) {
	log, s := newLog()
	log.With("part", "smtpd").Info("a", "client", "203.0.113.7", "login", "Žofie")
	log.With("part", "queue").Warn("b", "err", errors.New("no route"))
	log.With("part", "smtpd").WithGroup("tls").Error("c", "version", 12)
	log.Debug("below the configured level")
	for _, c := range []struct {
		q    apitypes.LogSearch
		want string
	}{
		{apitypes.LogSearch{}, "cba"},
		{apitypes.LogSearch{Level: "Warning"}, "cb"},
		{apitypes.LogSearch{Part: "smtpd"}, "ca"},
		{apitypes.LogSearch{Text: "žofie 113.7"}, "a"},
		{apitypes.LogSearch{Text: "žofie route"}, ""},
		{apitypes.LogSearch{Text: "tls.version=12"}, "c"},
		{apitypes.LogSearch{Since: start.Add(2 * time.Second), Until: start.Add(3 * time.Second)}, "b"},
		{apitypes.LogSearch{Limit: 2}, "cb+"},
		{apitypes.LogSearch{Limit: 3}, "cba"},
	} {
		found, got := search(t, s, c.q), ""
		for _, e := range found.Entries {
			got += e.Message
		}
		if found.HasMore {
			got += "+"
		}
		if got != c.want || !slices.Equal(found.Parts, []string{"queue", "smtpd"}) {
			t.Errorf("%+v: got %q and parts %q, want %q", c.q, got, found.Parts, c.want)
		}
	}
	for _, q := range []apitypes.LogSearch{{Level: "loud"}, {Limit: -1}, {Limit: 2001}, {Since: start, Until: start.Add(-1)}} {
		if _, err := s.Search(t.Context(), q); err == nil {
			t.Errorf("%+v was accepted", q)
		}
	}
}

func TestRoutineEntriesDoNotDisplaceWarnings(t *testing.T) {
	log, s := newLog()
	log.Warn("early")
	for range maxRoutine + 5 {
		log.Info("routine")
	}
	found := search(t, s, apitypes.LogSearch{Level: "warn"})
	want := apitypes.LogCoverage{Office: "hq", StartedAt: start, IsTruncated: true, Since: start.Add(7 * time.Second), WarningsSince: start}
	if kept := len(s.Buffer.snapshot().entries); kept != maxRoutine+1 || len(found.Entries) != 1 || found.Coverage[0] != want {
		t.Errorf("kept %d entries and found %+v", kept, found)
	}
}

func TestWarningsDoNotDisplaceErrors(t *testing.T) {
	log, s := newLog()
	log.Error("early")
	for range maxWarnings + 5 {
		log.Warn("wrong password")
	}
	found := search(t, s, apitypes.LogSearch{Level: "error"})
	since := start.Add(7 * time.Second)
	want := apitypes.LogCoverage{Office: "hq", StartedAt: start, IsTruncated: true, Since: since, WarningsSince: since}
	if len(found.Entries) != 1 || found.Coverage[0] != want {
		t.Errorf("found %+v", found)
	}
}

func TestUntrustedTextIsEscapedAndBounded(t *testing.T) {
	log, s := newLog()
	log.Info("line\nbreak\u202e", "user", "x\x1b[2J admin=yes", "long", strings.Repeat("ž", 1<<20))
	e := search(t, s, apitypes.LogSearch{}).Entries[0]
	if e.Message != `line\nbreak\u202e` || !strings.HasPrefix(e.Details, `user="x\x1b[2J admin=yes" long=žž`) ||
		len(e.Details) > maxDetailsBytes || !strings.HasSuffix(e.Details, "ž…") {
		t.Errorf("got %+v", e)
	}
}

func TestAnotherOfficeIsNotTrusted(t *testing.T) {
	forged := apitypes.LogEntry{Office: "hq", Level: "\x1b", Part: "\r", Message: "\x1b[2J"}
	var out apitypes.Log
	merge(&out, "praha", apitypes.Log{Entries: slices.Repeat([]apitypes.LogEntry{forged}, 5)}, 2)
	want := apitypes.LogEntry{Office: "praha", Level: "info", Part: `\r`, Message: `\x1b[2J`}
	if !slices.Equal(out.Entries, []apitypes.LogEntry{want, want}) {
		t.Errorf("got %+v", out.Entries)
	}
}

func FuzzSanitize(f *testing.F) {
	for _, seed := range []string{"", "plain", "\x1b[2J\xff\u2028", strings.Repeat("ž\n", 30)} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got := sanitize(text, 40)
		if len(got) > 40 || !utf8.ValidString(got) || strings.ContainsFunc(got, needsEscape) || sanitize(got, 40) != got {
			t.Errorf("got %q", got)
		}
	})
}

func TestWholeAddressFindsOnlyItsEntries(t *testing.T) {
	log, s := newLog()
	log.Info("a", "login", "anna@company.test")
	log.Info("b", "login", "joanna@company.test")

	s.Host = parttest.NewOffice(t).Host()
	ctx := apitypes.WithActor(t.Context(), apitypes.Actor{Name: "admin", Role: apitypes.CompanyAdmin})
	found, err := s.Search(ctx, apitypes.LogSearch{Text: "anna@company.test"})
	if err != nil || len(found.Entries) != 1 || found.Entries[0].Message != "a" {
		t.Errorf("found %+v, %v", found.Entries, err)
	}
}
