package calendars

import (
	"bytes"
	"net/mail"
	"testing"
)

func TestSenderNameWithCommaIsOneAddress(t *testing.T) {
	for _, name := range []string{"Smith, John", "Novák, Jiří"} {
		x := &change{p: Person{Name: name, Address: "john@x"}}
		m, err := mail.ReadMessage(bytes.NewReader(x.signed([]byte("\r\n"), false)))
		if err != nil {
			t.Fatal(err)
		}
		if from, err := m.Header.AddressList("From"); err != nil || len(from) != 1 || from[0].Name != name {
			t.Errorf("From: %s was parsed as %v, %v", m.Header.Get("From"), from, err)
		}
	}
}
