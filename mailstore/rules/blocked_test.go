package rules_test

import (
	"strings"
	"testing"

	"posthouse/mailstore/rules"
	"posthouse/transport"
)

func TestBlockedForwardingKeepsTheMessage(t *testing.T) {
	rule := func(a rules.Action) rules.Rule {
		return rules.Rule{If: []rules.Condition{{What: rules.Subject, Text: "offer"}}, Then: a}
	}
	for name, c := range map[string]struct {
		forwardTo           string
		list                []rules.Rule
		where, sent, report string
	}{
		"all mail without a copy": {forwardTo: "petr@blocked", where: "INBOX []", report: "petr@blocked"},
		"forward and delete": {list: []rules.Rule{rule(rules.Action{Forward: "petr@blocked", Trash: true, Read: true})},
			where: "INBOX []", report: "petr@blocked"},
		"deleted by a later rule": {list: []rules.Rule{rule(rules.Action{Forward: "petr@blocked"}), rule(rules.Action{Trash: true})},
			where: "INBOX []", report: "petr@blocked"},
		"other actions still apply": {list: []rules.Rule{rule(rules.Action{Forward: "petr@blocked", Read: true})},
			where: `INBOX [\Seen]`, report: "petr@blocked"},
		"deleted without being forwarded": {forwardTo: "petr@blocked", list: []rules.Rule{rule(rules.Action{Trash: true})}, where: "Trash []"},
		"a colleague still gets a copy": {forwardTo: "petr@blocked", list: []rules.Rule{rule(rules.Action{Forward: "eva@x"})},
			where: "INBOX []", sent: "eva@x: text", report: "petr@blocked"},
	} {
		t.Run(name, func(t *testing.T) {
			o := openOffice(t)
			if err := o.Set(t.Context(), petr, rules.Rules{ForwardTo: c.forwardTo}); err != nil {
				t.Fatal(err)
			}
			if err := o.SetList(t.Context(), petr, c.list); err != nil {
				t.Fatal(err)
			}
			where := o.delivers(transport.Envelope{From: "joe@y"}, "Subject: offer\n\ntext\n")
			if sent, report := strings.Join(o.sent, ","), strings.Join(o.blocked, ","); where != c.where || sent != c.sent || report != c.report {
				t.Errorf("stored in %q, sent %q, reported %q; want %q, %q, %q", where, sent, report, c.where, c.sent, c.report)
			}
		})
	}
}

func TestOnlyAnOfficesOwnNoticeBypassesTheSettings(t *testing.T) {
	forwardAndDelete := rules.Rule{
		If:   []rules.Condition{{What: rules.Subject, Text: "forwarded"}},
		Then: rules.Action{Forward: "thief@y", Trash: true},
	}
	for origin, want := range map[transport.Origin]struct {
		where string
		sent  int
	}{
		transport.OriginLocal:   {"INBOX []", 0},
		transport.OriginOutside: {"Trash []", 1},
	} {
		o := openOffice(t)
		if err := o.SetList(t.Context(), petr, []rules.Rule{forwardAndDelete}); err != nil {
			t.Fatal(err)
		}
		where := o.delivers(transport.Envelope{Origin: origin, EnvID: rules.InboxOnlyID}, "Subject: Your email is forwarded\n\ntext\n")
		if where != want.where || len(o.sent) != want.sent {
			t.Errorf("origin %v: stored in %q, and sent %q", origin, where, o.sent)
		}
	}
}

func TestBlockNoticeFormat(t *testing.T) {
	o := openOffice(t)
	for _, want := range []string{"\x01", ""} {
		if err := o.SetBlockNotice(t.Context(), petr, want != ""); err != nil {
			t.Fatal(err)
		}
		row, err := o.rows.Get("rules/" + petr.String() + "/block-notice/set")
		if has, _ := o.HasBlockNotice(petr); err != nil || string(row) != want || has != (want != "") {
			t.Errorf("row %q, HasBlockNotice %v, %v; want %q", row, has, err, want)
		}
	}
}
