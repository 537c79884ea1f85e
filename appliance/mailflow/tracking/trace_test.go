package tracking

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"posthouse/appliance/core/apitypes"
	"posthouse/transport"
)

func step(what, to, by, said string) apitypes.TraceStep {
	return apitypes.TraceStep{Action: what, To: []string{to}, By: by, Detail: said}
}

func TestSimplifySteps(t *testing.T) {
	for name, x := range map[string]struct{ steps, want []apitypes.TraceStep }{
		"junk": {[]apitypes.TraceStep{step(ActionJunk, "eva", "", ""), step(delivered, "eva", "plzen", ""), step(delivered, "jan", "hq", "")},
			[]apitypes.TraceStep{step(junked, "eva", "plzen", ""), step(delivered, "jan", "hq", "")}},
		"sent on, twice by a repeated delivery": {[]apitypes.TraceStep{step(ActionForwarded, "eva", "anna", DetailNoCopy),
			step(ActionForwarded, "eva", "anna", DetailNoCopy),
			step(delivered, "eva", "plzen", "")},
			[]apitypes.TraceStep{step(ActionForwarded, "eva", "anna", DetailNoCopy)}},
		"sent on, with a copy": {[]apitypes.TraceStep{step(ActionForwarded, "eva", "anna", ""), step(delivered, "eva", "plzen", "")},
			[]apitypes.TraceStep{step(ActionForwarded, "eva", "anna", ""), step(delivered, "eva", "plzen", "")}},
	} {
		if d := cmp.Diff(x.want, SimplifySteps(x.steps)); d != "" {
			t.Errorf("%s: %s", name, d)
		}
	}
}

func TestSearchIgnoresCaseAndAccents(t *testing.T) {
	h := New(time.Now, time.Now)
	h.Add(Step{MessageID: "a1", At: 1, Action: "accepted", From: "joe@example.net", Subject: "Nabídka: Żółty łoś",
		To: []string{"anna.b@company.test"}})
	for text, found := range map[string]bool{"nabidka": true, "NABÍDKA": true, "zolty los": true, "blazkova": true,
		"Anna Blažková nabídka": true, "nabidky": false, "karel": false} {
		ms, err := h.Find(Query{Text: text,
			DisplayName: func(a string) string { return map[string]string{"anna.b@company.test": "Anna Blažková"}[a] }})
		if err != nil || (len(ms) == 1) != found {
			t.Errorf("%q: %d messages, %v", text, len(ms), err)
		}
	}
}

func TestSuggestAddress(t *testing.T) {
	known := []string{"jana.mala@company.test", "jan.maly@company.test", "petr@company.test", "petra@company.test", "it@company.test"}
	for typed, want := range map[string]string{"jana.malla@company.test": "jana.mala@company.test",
		"jana.malá@company.test": "jana.mala@company.test", "pert@company.test": "petr@company.test",
		"petr@compny.test": "petr@company.test", "hr@company.test": "", "somebody.else@company.test": ""} {
		if got := SuggestAddress(typed, known); got != want {
			t.Errorf("%s: %q, want %q", typed, got, want)
		}
	}
}

func TestRejectionsOfOneSessionAreGrouped(t *testing.T) {
	unknown := transport.Faultf(550, "5.1.1", "No such user here")
	a, b := RejectedRecipientStep("s1", "joe@example.net", "a@x", "192.0.2.1", unknown),
		RejectedRecipientStep("s1", "joe@example.net", "b@x", "192.0.2.1", unknown)
	if a.MessageID != b.MessageID || a.Action != ActionRejected || !IsUnknownAddress(a.Detail) {
		t.Errorf("%+v, %+v", a, b)
	}
	if s := RejectedRecipientStep("s2", "joe@example.net", "a@x", "192.0.2.1",
		transport.Faultf(451, "4.3.2", "Try again")); s.MessageID == a.MessageID || s.Action != ActionTempRejected {
		t.Errorf("%+v", s)
	}
}
