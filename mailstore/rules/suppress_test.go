package rules

import (
	"strings"
	"testing"

	"posthouse/mailstore/mime"
	"posthouse/transport"
)

func TestAutoResponseSuppressStopsOnlyAutomaticReplies(t *testing.T) {
	s := &Store{d: Deps{CanonicalAddress: strings.ToLower}}
	for value, wantsReply := range map[string]bool{
		"OOF": false, "AutoReply": false, "all": false, "DR, RN,\r\n oof": false, "NDR,AUTOREPLY": false,
		"None": true, "DR, NDR, RN, NRN": true, "": true, "Allow": true,
	} {
		raw := "To: petr@x\r\nX-Auto-Response-Suppress: " + value + "\r\n\r\n"
		st, err := mime.Parse(strings.NewReader(raw), int64(len(raw)))
		if err != nil {
			t.Fatal(err)
		}
		if got := s.wantsAnswer(Person{Address: "petr@x"}, &transport.Envelope{From: "joe@y"}, st, []byte(raw)); got != wantsReply {
			t.Errorf("%q: replies: %t", value, got)
		}
	}
}
