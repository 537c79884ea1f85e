package rules_test

import (
	"strings"
	"testing"

	"posthouse/mailstore/mime"
	"posthouse/mailstore/rules"
	"posthouse/transport"
)

func TestMutedRepliesAreArchived(t *testing.T) {
	o := openOffice(t)
	topic, _ := rules.TopicOf(&mime.Envelope{MessageID: "1@y", Subject: "Lunch today"}, nil)
	if topic != (rules.Topic{0x9d, 0x29, 0xd5, 0xb3, 0x22, 0xd8, 0xf2, 0xba}) {
		t.Errorf("the stored form of a topic has changed to %x", topic)
	}
	setMuted := func(isMuted bool, topics ...rules.Topic) {
		_, err := rules.SetMuted(t.Context(), o.rows, petr, topics, isMuted)
		o.must(err)
	}
	wantIn := func(folder, message string) {
		t.Helper()
		if got := o.delivers(transport.Envelope{}, message); !strings.HasPrefix(got, folder) {
			t.Errorf("delivered to %s, want %s:\n%s", got, folder, message)
		}
	}

	const references = "In-Reply-To: <2@y>\nReferences: <1@y>\n <2@y>\n"
	reply := references + letter("eva@y", "AW: [External] Re: Lunch  today")
	setMuted(true, topic)
	wantIn("Archive", reply)
	wantIn("Archive", "In-Reply-To: <1@y>\n"+letter("eva@y", "Re: Lunch today"))
	wantIn("INBOX", letter("eva@y", "Re: Lunch today"))
	wantIn("INBOX", references+letter("eva@y", "The new contract"))
	wantIn("INBOX", strings.Replace(reply, "Cc: team@x\n", "", 1))
	setMuted(false, topic)
	wantIn("INBOX", reply)

	topics := []rules.Topic{topic}
	for i := range rules.MaxMuted {
		topics = append(topics, rules.Topic{0xff, 0xff, 0xff, 0xff, 0, 0, byte(i >> 8), byte(i)})
	}
	setMuted(true, topics[:rules.MaxMuted]...)
	wantIn("Archive", reply)
	setMuted(true, topics[rules.MaxMuted])
	wantIn("INBOX", reply)
}
