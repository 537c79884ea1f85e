package compose

import (
	"bytes"
	"testing"

	"posthouse/mailstore/access"
)

func TestOptionsReplaceOnlyTheirFields(t *testing.T) {
	const replyTo, priority = "Reply-To: <a@x>\r\n", "X-Priority: 2 (High)\r\n"
	saved := &Saved{Draft: Draft{From: "b@x", Header: [][]byte{[]byte(priority), []byte(replyTo)}}}
	for options, want := range map[Options]string{
		{}:                               priority + replyTo, // an older script
		{access.HighImportance, false}:   priority + replyTo,
		{access.HighImportance, true}:    priority + replyTo + "Disposition-Notification-To: <b@x>\r\n",
		{access.LowImportance, false}:    replyTo + "Importance: low\r\nX-Priority: 5\r\n",
		{access.NormalImportance, false}: replyTo,
		{"x\r\nBcc: c@x", false}:         replyTo,
	} {
		e := Edit{Draft: Draft{From: "b@x"}, HasOptions: options != Options{}}
		e.Draft.SetOptions(options)
		d := e.merge(saved)
		isChanged := d.digest() != saved.Draft.digest()
		if got := string(bytes.Join(d.Header, nil)); got != want || isChanged != (want != priority+replyTo) {
			t.Errorf("%v: got %q, want %q; changed: %t", options, got, want, isChanged)
		}
	}
}
