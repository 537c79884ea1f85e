package whatif

import (
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
)

func TestAnswersForAnEncryptedOffice(t *testing.T) {
	unchanged := func(company) {}
	locked := func(c company) { c.brno.DownSince, c.brno.IsLocked, c.brno.Waiting = earlier, true, nil }
	const needsKey = "need their recovery keys after a restart: brno."

	for _, test := range []struct {
		name                string
		change              func(c company)
		office, fault, code string
		want                string // a part of the text, or "" if there is no such answer
	}{
		{"a power failure behind a cut", unchanged, "brno", "cut", "users.restart-locks", "locked until its recovery key is entered"},
		{"a new address", unchanged, "brno", "cut", "users.restart-locks", "an administrator must approve"},
		{"a cut without a restart", unchanged, "brno", "cut", "users.local", "keep working"},
		{"a theft", unchanged, "brno", "destroyed", "stored.encrypted", "still running or is unlocked again"},
		{"the theft of a plain office", unchanged, "plzen", "destroyed", "stored.encrypted", ""},
		{"a plain office is cut off", unchanged, "plzen", "cut", "users.restart-locks", ""},

		{"another master is elected", unchanged, "hq", "destroyed", "others.restart-locks", ""},
		{"the only candidate is cut off", company.star, "hq", "cut", "others.restart-locks", needsKey},
		{"the only candidate is lost", company.star, "hq", "destroyed", "others.restart-locks", needsKey},
		{"the majority is lost", func(c company) { c.praha.DownSince = earlier }, "hq", "cut", "others.restart-locks", needsKey},
		{"it reaches only the lost candidate", func(c company) { c.brno.Indirect = []string{"plzen", "praha"} },
			"hq", "cut", "others.restart-locks", needsKey},
		{"another branch is lost", company.star, "plzen", "destroyed", "others.restart-locks", ""},

		{"its users while it is locked", locked, "brno", "cut", "users.locked", "It is locked now"},
		{"a locked office is not unreachable", locked, "brno", "cut", "users.unreachable", ""},
		{"its queue while it is locked", locked, "brno", "destroyed", "queued.locked", "it is locked"},
	} {
		c := protected()
		c.brno.IsEncrypted = true
		test.change(c)

		answers := newFault(c.Facts, offices(c.Offices).named(test.office)[0], test.fault == "destroyed").answers()
		got := find(answers, func(a apitypes.Answer) bool { return a.Code == test.code }).Text
		if !strings.Contains(got, test.want) || test.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}

func TestEncryptionIsNoOpenRisk(t *testing.T) {
	c := protected()
	c.brno.IsEncrypted = true
	if got := Evaluate(c.Facts, ""); got.Level != ok {
		t.Errorf("got %s: %s", got.Level, got.Summary)
	}
}
