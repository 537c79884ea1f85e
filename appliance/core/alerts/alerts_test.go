package alerts

import (
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/laststatus"
)

func TestTheGravestComesFirstAndKeepsItsBeginning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		changes := 0
		b := New(func() { changes++ })
		b.Set(Condition{Name: "node.unreachable", Subject: "plzen", Severity: SeverityWarning, Text: "Plzen is cut off."})
		began := time.Now().UTC()
		time.Sleep(time.Minute)
		b.Set(Condition{Name: "store.full", Severity: SeverityCritical, Text: "The disk is full: new mail is deferred."})
		b.Set(Condition{Name: "node.unreachable", Subject: "plzen", Severity: SeverityWarning, Text: "Plzen is cut off for 1 min."})
		cs := b.Conditions()
		if len(cs) != 2 || cs[0].Name != "store.full" || !cs[1].Since.Equal(began) {
			t.Errorf("got %+v", cs)
		}
		b.Clear("store.full", "")
		b.Clear("store.full", "")
		if n := len(b.Conditions()); n != 1 || changes != 4 {
			t.Errorf("%d conditions after %d changes, want 1 after 4", n, changes)
		}
	})
}

func TestTheSentenceIsGreenOnlyWhenNothingIsWrong(t *testing.T) {
	is := func(s Severity, text string) Condition { return Condition{Severity: s, Text: text} }
	full, away := is(SeverityCritical, "The disk is full: new mail is deferred."), is(SeverityWarning, "No connection to praha since 16:24.")
	for _, tc := range []struct {
		name  string
		in    []Condition
		worst Severity
		want  string
	}{
		{"nothing", nil, 0, "Mail is flowing normally."},
		{"a node asks to join", []Condition{is(SeverityNotice, "Brno asks to join.")}, 0, "Mail is flowing normally."},
		{"an office is away", []Condition{away, is(SeverityNotice, "x.")}, SeverityWarning, "No connection to praha since 16:24."},
		{"the gravest comes first", []Condition{full, away}, SeverityCritical,
			"The disk is full: new mail is deferred. No connection to praha since 16:24."},
		{"three are said", []Condition{full, away, away, away}, SeverityCritical, full.Text + " " + away.Text + " " + away.Text},
	} {
		if worst, got := Summarize(tc.in); worst != tc.worst || got != tc.want {
			t.Errorf("%s: %v %q, want %v %q", tc.name, worst, got, tc.worst, tc.want)
		}
	}
}

func TestSettingAnEqualMessageIsNoChange(t *testing.T) {
	changes := 0
	r := New(func() { changes++ })
	for _, office := range []string{"hq", "hq", "brno"} {
		r.Set(Warningf(DiskFull, "", "The disk at %s is full.", office))
	}
	if changes != 2 {
		t.Errorf("got %d changes, want 2", changes)
	}
}

func TestAnEventOutlastsRestartsUntilItIsCleared(t *testing.T) {
	store := laststatus.New(nil, "", nil)
	restart := func() *Registry {
		r := New(nil)
		r.Restore(store)
		return r
	}
	began := time.Unix(1e9, 0)

	r := restart()
	r.Set(Warningf(ArchiveUnreadable, "", "Content is missing.").WithSince(began))
	r.Set(Warningf(DiskFilling, "", "It is detected again."))

	r = restart()
	if got := r.Conditions(); len(got) != 1 || got[0].Severity != SeverityWarning || !got[0].Since.Equal(began) {
		t.Errorf("got %+v", got)
	}

	r.Clear(ArchiveUnreadable, "")
	if got := restart().Conditions(); len(got) != 0 {
		t.Errorf("got %+v", got)
	}
}
