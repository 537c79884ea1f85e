package calendars_test

import (
	"slices"
	"strings"
	"testing"

	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
)

func FuzzPrivateObject(f *testing.F) {
	for _, class := range []string{"CLASS:PRIVATE", "class;x=y:secret", "C\r\n LA\n\tSS:PRIVATE", "\x01CLAſS:PRIVATE", "\n CLASS:PRIVATE",
		"CLASS:PUBLIC", "CLASS:PRIVATE\r\nnot a property"} {
		f.Add(class)
	}
	f.Fuzz(func(t *testing.T, lines string) {
		o := &calendars.Object{Data: []byte("BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:1\r\nSUMMARY:Dentist\r\n" + lines +
			"\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n")}
		shown, isRedacted := o.ForColleagues()
		data, err := ical.Parse(o.Data)
		if err != nil {
			if strings.HasPrefix(lines, "CLASS") && strings.Contains(string(shown.Data), "Dentist") {
				t.Errorf("unreadable data is shown: %q", shown.Data)
			}
			return
		}
		if isRedacted != data.HasPrivate() {
			t.Fatalf("redacted: %t, private: %t", isRedacted, data.HasPrivate())
		}
		again, err := ical.Parse(shown.Data)
		if err == nil && slices.ContainsFunc(again.Events(), func(e *ical.Component) bool { return e.Private() && e.Text("SUMMARY") != "Busy" }) {
			t.Errorf("a private title is shown: %q", shown.Data)
		}
	})
}
