package items

import (
	"strings"
	"testing"
	"time"

	"posthouse/appliance/webapp/activesync/wbxml"
)

func TestEditsKeepCallAndFile(t *testing.T) {
	stored := strings.Replace(richEvent, "ATTACH:https://c.test/agenda", "ATTACH;ENCODING=BASE64:eA==\nCONFERENCE:https://v.test/1", 1)
	event, err := converter(V161, "Europe/Prague").ParseEvent([]byte(stored))
	must(t, err)
	_, baseline, err := event.Render(time.Time{})
	must(t, err)

	must(t, event.Apply(edit(t, wbxml.New("Item"), "<Body><Type>1</><Data>New</></>"), time.Time{}, baseline))
	exception := edit(t, wbxml.New("Item"), "<Subject>Other</><Attachments><Add><Content>x</></></>")
	must(t, event.ApplyException(exception, time.Date(2027, 1, 25, 8, 0, 0, 0, time.UTC), baseline))

	for text, want := range map[string]int{"CONFERENCE:": 2, "eA==": 1, "ATTACH:cid:": 1} {
		if got := strings.Count(string(event.Bytes()), text); got != want {
			t.Errorf("%q appears %d times, want %d:\n%s", text, got, want, event.Bytes())
		}
	}
}
