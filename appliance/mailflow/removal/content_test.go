package removal

import (
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/mime"
)

const original = "From: IT <it@example.net>\r\nSubject: Password\r\nMessage-ID: <1@example.net>\r\n\r\nConfirm it.\r\n"

func contentOfText(t *testing.T, text string) string {
	t.Helper()
	return identified(t, text).content
}

func TestContentIgnoresOnlyTheOtherHeaderFields(t *testing.T) {
	for _, c := range []struct {
		old, new string
		isSame   bool
	}{
		{"From:", "Received: by plzen\r\nTo: eva@company.test\r\nFrom:", true},
		{"<1@", "<2@", true},
		{"IT <it@", "<IT@", true},
		{"it@", "hr@", false},
		{"Password", "Passwords", false},
		{"Confirm", "Ignore", false},
	} {
		isSame := contentOfText(t, strings.Replace(original, c.old, c.new, 1)) == contentOfText(t, original)
		if isSame != c.isSame {
			t.Errorf("with %q instead of %q, the content is the same: %t", c.new, c.old, isSame)
		}
	}
}

func TestAMalformedSenderIsFoundByTheAddressThatClientsShow(t *testing.T) {
	for from, sender := range map[string]string{
		"Novák, Jan <it@example.net>":           "it@example.net",
		"IT: Support <it@example.net>":          "it@example.net",
		`"IT <it@example.net>`:                  "it@example.net",
		"=?utf-8?Q?IT_=3Cit=40example.net=3E?=": "it@example.net",
		"it@xn--bcher-kva.example":              "it@bücher.example",
		"it@bücher.example":                     "it@xn--bcher-kva.example",
	} {
		text := "From: " + from + "\r\n\r\nText"
		structure, err := mime.Parse(strings.NewReader(text), int64(len(text)))
		if err != nil {
			t.Fatal(err)
		}
		list := structure.Envelope.From
		if !isFrom(list, sender) || !isFrom(list, senderOf(list)) || isFrom(list, "l"+sender) {
			t.Errorf("%s is not found by %s and %s alone", from, sender, senderOf(list))
		}
	}
}

func TestSearchNeedsASenderAndAPeriod(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	for name, q := range map[string]apitypes.MessageSearch{
		"no sender":     {Subject: "Password"},
		"a name":        {Sender: "IT"},
		"a long text":   {Sender: "it@example.net", Subject: strings.Repeat("a", maxQueryBytes+1)},
		"a later start": {Sender: "it@example.net", Since: now.Add(time.Hour), Until: now.Add(day)},
	} {
		if _, err := completeSearch(q, now); err == nil {
			t.Errorf("a search with %s was accepted", name)
		}
	}
}

func TestReceiptListsACopyThatIsRemovedAgainOnce(t *testing.T) {
	inInbox := removedCopy{stamp: stamp{"a", 1, 100}, Folder: inbox}
	inTrash := removedCopy{stamp: inInbox.stamp, Folder: "Trash"}
	var r receipt
	r.add([]removedCopy{inInbox, inInbox})
	r.add([]removedCopy{inInbox, inTrash})
	if len(r.Copies) != 3 {
		t.Errorf("the receipt has %+v", r.Copies)
	}
}

// FuzzSender checks that no From header keeps a message from being found by the address that the trace and the reports show.
func FuzzSender(f *testing.F) {
	for _, header := range []string{"Subject: none", `From: "a\ b"@Example.NET`, "From: IT Support", "From: team:;", "From: <>",
		"Subject: [a] b c\r\nX-Loop: a\r\nX-Loop: b\r\nX-List-Prefix: b\r\nX-Earlier-From:\r\nX-Original-From: a@b"} {
		f.Add(header + "\r\n\r\nText\r\n")
	}
	f.Fuzz(func(t *testing.T, text string) {
		contentOfText(t, text)
		header, _ := mime.ReadEnvelope(strings.NewReader(text), int64(len(text)))
		sender := senderOf(header.From)
		for _, entered := range []string{sender, mime.QuoteName(sender)} {
			q, err := completeSearch(apitypes.MessageSearch{Sender: entered}, time.Unix(1_800_000_000, 0))
			if err != nil || q.Sender != sender {
				t.Errorf("a search for %q looks for %q: %v", entered, q.Sender, err)
			}
		}
	})
}

func TestLongLocalPartCanBeSearched(t *testing.T) {
	sender := senderOf([]mime.Address{{Mailbox: strings.Repeat("a", 1000), Host: "example.net"}})
	if q, err := completeSearch(apitypes.MessageSearch{Sender: sender}, time.Unix(1_800_000_000, 0)); err != nil || q.Sender != sender {
		t.Errorf("a search for %q looks for %q: %v", sender, q.Sender, err)
	}
}
