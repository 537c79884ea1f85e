package activesync

import (
	"errors"
	"testing"
	"time"

	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/mailstore/rules"
)

func TestApplyOof(t *testing.T) {
	type reply = rules.AutoReply
	set := func(state int, children ...*wbxml.Node) *wbxml.Node {
		return wbxml.New("Set", wbxml.Int("OofState", state)).Add(children...)
	}
	messageFor := func(element string) func(bool, string) *wbxml.Node {
		return func(isEnabled bool, text string) *wbxml.Node {
			return wbxml.New("OofMessage", wbxml.New(element), wbxml.Bool("Enabled", isEnabled), wbxml.Text("ReplyMessage", text))
		}
	}
	internal := messageFor("AppliesToInternal")
	known := messageFor("AppliesToExternalKnown")
	unknown := messageFor("AppliesToExternalUnknown")

	now := time.Date(2027, 1, 4, 9, 0, 0, 0, time.UTC)
	on := reply{Text: "Away", InternalText: "Ill"}
	off := on.TurnedOff()
	onlyColleagues := reply{Audience: rules.Colleagues, Text: "Away", InternalText: "Rome"}

	for _, c := range []struct {
		name string
		was  reply
		set  *wbxml.Node
		want reply
	}{
		{"outsiders disabled", on, set(1, internal(true, "Rome"), known(false, ""), unknown(false, "")), onlyColleagues},
		{"internal text repeated", on, set(1, internal(true, "Rome"), known(false, "Rome"), unknown(false, "Rome")), onlyColleagues},
		{"outsiders left out while off", off, set(1, internal(true, "Rome")), onlyColleagues},
		{"outsiders left out after the end", reply{Text: "Away", Until: "2027-01-03"}, set(1, internal(true, "Rome")), onlyColleagues},
		{"outsiders left out while on", on, set(1, internal(true, "Rome")), reply{Text: "Away", InternalText: "Rome"}},
		{"outsiders without a text", off, set(1, internal(true, "Rome"), known(true, ""), unknown(true, "")),
			reply{Audience: rules.Colleagues, InternalText: "Rome"}},
		{"contacts", on, set(1, known(true, "Call"), unknown(false, "Away")),
			reply{Audience: "colleagues,contacts", Text: "Call", InternalText: "Ill"}},
		{"two external texts", on, set(1, known(true, "Call"), unknown(true, "Away")), on},
		{"only outsiders", reply{}, set(1, unknown(true, "Away")), reply{Audience: "contacts,others", Text: "Away"}},
		{"one text", on, set(1, internal(true, "Out"), known(true, "Out"), unknown(true, "Out")), reply{Text: "Out"}},
		{"off", on, set(0), off},
		{"off with empty texts", on, set(0, internal(false, ""), known(false, ""), unknown(false, "")), off},
		{"on again", off, set(1), on},
		{"no state", off, wbxml.New("Set", internal(true, "Rome")), onlyColleagues.TurnedOff()},
	} {
		if got, err := applyOof(c.was, c.set, now); err != nil || got != c.want {
			t.Errorf("%s: got %+v, %v; want %+v", c.name, got, err, c.want)
		}
	}

	for want, request := range map[status]*wbxml.Node{
		settingMalformed: set(2, wbxml.Text("StartTime", "2027-01-05T00:00:00.000Z")),
		settingInvalid:   set(3),
	} {
		if _, err := applyOof(on, request, now); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", request, err, want)
		}
	}
}
