package companysettings

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mesh/domain"
)

func TestCheckMessageLimit(t *testing.T) {
	const mib = 1 << 20
	for _, tc := range []struct {
		requested, current int64
		ok                 bool
	}{
		{128 * mib, 72 * mib, true},
		{128*mib + 1, 72 * mib, false},
		{128*mib + 1, 128 * mib, false},
		{1000, 72 * mib, false},
		{500 * mib, 500 * mib, true},   // stored by an earlier version
		{476 * mib, 500_000_000, true}, // the same, as the Settings page submits it
		{600 * mib, 500 * mib, false},
		{100 * mib, 500 * mib, true},
	} {
		if err := checkMessageLimit(&tc.requested, tc.current); (err == nil) != tc.ok {
			t.Errorf("from %d to %d: %v", tc.current, tc.requested, err)
		}
	}
}

func TestContributionsChangeTogetherOrNotAtAll(t *testing.T) {
	hq := parttest.NewOffice(t)
	refused := errors.New("refused")
	s := New(hq.Host(), Contribution{
		Read: func(out *apitypes.Settings) { out.ACME = hq.State.Settings().Values["acme"] },
		Change: func(_ context.Context, r apitypes.SettingsChange, c *domain.SetSettings) error {
			if c.Values["acme"] = *r.ACME; *r.ACME == "wrong" {
				return refused
			}
			return nil
		}})
	if _, err := s.Change(t.Context(), apitypes.SettingsChange{ACME: new("letsencrypt"), Language: new("cs")}); err != nil {
		t.Fatal(err)
	}
	for _, r := range []apitypes.SettingsChange{{ACME: new("wrong"), Language: new("de")}, {ACME: new(""), Language: new("xx")}} {
		_, err := s.Change(t.Context(), r)
		if got, _ := s.Settings(t.Context()); err == nil || got.ACME != "letsencrypt" || got.Language != "cs" {
			t.Errorf("after an invalid change: %v, %+v", err, got)
		}
	}
}

func TestAlertWhileSettingsAreNearlyFull(t *testing.T) {
	hq := parttest.NewOffice(t)
	set := func(i int, value string) {
		hq.Apply(&domain.SetSettings{Values: map[string]string{fmt.Sprint("filler.", i): value}})
	}
	alert := func() (text string) {
		New(hq.Host()).Part().Conditions(time.Now(), func(c alerts.Condition) { text += c.Name + ": " + c.Text })
		return text
	}
	for i := hq.State.ValueCount(); i < domain.AlertValues-1; i++ {
		set(i, "x")
	}
	if got := alert(); got != "" {
		t.Errorf("below the threshold: %q", got)
	}
	set(domain.AlertValues, "x")
	if got, want := alert(), "settings.nearly-full: The company settings contain 200 values. No more can be added beyond 224."; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if set(domain.AlertValues, ""); alert() != "" {
		t.Error("the alert remains after a value was removed")
	}
}
