package intake

import (
	"net/mail"
	"strings"
	"testing"

	"posthouse/mesh"
	"posthouse/transport"
)

func TestMailOnBehalfNamesItsSender(t *testing.T) {
	const (
		anna, boss = "anna@company.test", "boss@company.test"
		sender     = "Sender: \"Anna\" <" + anna + ">\r\n"
		from       = "From: " + boss + "\r\n"
		both       = "From: " + anna + ", " + boss + "\r\n"
	)
	var k taker
	in := newIntake(t, &k, nil)
	in.d.OnBehalf = func(_ string, author mesh.Address) *mail.Address {
		if author.Key() != boss {
			return nil
		}
		return &mail.Address{Name: "Anna", Address: anna}
	}

	for _, c := range []struct{ name, header, want string }{ // want is "" for a refusal
		{"plain", from, sender + from},
		{"the client's fields", "sender: " + boss + "\r\n" + from + "Sender:\r\n Boss <" + anna + ">\r\n", sender + from},
		{"two authors", both, sender + both},
		{"only in the envelope", "From: " + anna + "\r\n", "From: " + anna + "\r\n"},
		{"the manager as the sender", "From: " + anna + "\r\nSender: " + boss + "\r\n", ""},
		{"a third author", "From: " + boss + ", cyril@company.test\r\n", ""},
		{"a second From", "From: " + anna + "\r\n" + from, ""},
	} {
		env := &transport.Envelope{Origin: transport.OriginSubmission, Login: anna, From: boss}
		_, err := in.Accept(t.Context(), env, []transport.Recipient{{Address: anna}}, strings.NewReader("Subject: x\r\n"+c.header+"\r\n"))
		if (err != nil) != (c.want == "") {
			t.Errorf("%s: error %v", c.name, err)
		}
		_, got, _ := strings.Cut(string(k.text), "Subject: x\r\n")
		if err == nil && (got != c.want+"\r\n" || k.env.From != anna) {
			t.Errorf("%s: from %s with %q", c.name, k.env.From, got)
		}
	}
}
