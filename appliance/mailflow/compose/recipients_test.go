package compose

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// recipientCases maps input to its entries, written as "name|address" and separated by " + ".
var recipientCases = map[string]string{
	"":                                    "",
	" , ;\n":                              "",
	"anna@company.test":                   "|anna@company.test",
	"a@x.test, b@x.test;":                 "|a@x.test + |b@x.test",
	"a@x.test b@x.test":                   "|a@x.test + |b@x.test",
	"a@x.test\r\nb@x.test\r\n":            "|a@x.test + |b@x.test",
	"<a@x.test> <b@x.test>":               "|a@x.test + |b@x.test",
	"Anna Malá <a@x.test>, o'neil@x.test": "Anna Malá|a@x.test + |o'neil@x.test",
	`"Malá, \"Anna\"" <a@x.test>,`:        `Malá, "Anna"|a@x.test`,
	`"a b"@x.test, a@[IPv6:::1]`:          `|"a b"@x.test + |a@[IPv6:::1]`,
	"\u202aa@x.test\u202c\u00a0b@x.test":  "|a@x.test + |b@x.test",
	"žofie@příklad.test":                  "|žofie@příklad.test",

	// Outlook
	"David, Peter <peter@example.net>":                     "David, Peter|peter@example.net",
	"David, Jitka <j@x.test>; Novák, Jan <n@x.test>":       "David, Jitka|j@x.test + Novák, Jan|n@x.test",
	"David, Jitka <j@x.test>, Novák, Jan <n@x.test>":       "David, Jitka|j@x.test + Novák, Jan|n@x.test",
	"van der Berg, Jan Willem (Sales) <j@x.test>":          "van der Berg, Jan Willem (Sales)|j@x.test",
	"Dr. Jan Novák, Ph.D. <jan@x.test>":                    "Dr. Jan Novák, Ph.D.|jan@x.test",
	"Novák, Jan, MBA <jan@x.test>":                         "Novák, Jan, MBA|jan@x.test",
	"'jan@x.test' <jan@x.test>; 'Eva Malá' <e@x.test>":     "|jan@x.test + Eva Malá|e@x.test",
	"Jan Novák [mailto:jan@x.test]":                        "Jan Novák|jan@x.test",
	"jan@x.test<mailto:jan@x.test>":                        "|jan@x.test",
	"Jan Novák (jan@x.test); e@x.test (Eva); Ida i@x.test": "Jan Novák|jan@x.test + Eva|e@x.test + Ida|i@x.test",
	"Jan Novák (jan@x.test) <jan@x.test>":                  "Jan Novák (jan@x.test)|jan@x.test",

	// Spreadsheets
	"a@x.test\tb@x.test\t\t":                             "|a@x.test + |b@x.test",
	"Jan\tNovák\tj@x.test\t777 123\nEva\tMalá\te@x.test": "Jan Novák|j@x.test + Eva Malá|e@x.test",
	"j@x.test\tJan Novák\tPrague":                        "Jan Novák|j@x.test",
	"Name\tEmail\nJan\tj@\nEva\te@x.test":                "Name Email| + j@| + Eva|e@x.test",

	// Links and groups
	"mailto:a@x.test":                         "|a@x.test",
	"MAILTO:a%2Bb@x.test,c@x.test?subject=Hi": "|a+b@x.test + |c@x.test",
	"mailto:a@x.test?bcc=b@x.test":            "|a@x.test + bcc=b@x.test|",
	"Team: a@x.test, Bo <b@x.test>; c@x.test": "|a@x.test + Bo|b@x.test + |c@x.test",
	"undisclosed-recipients:;":                "",
	"Team:;":                                  "Team|",
	"a@x.test\r\nBcc: b@x.test":               "|a@x.test + Bcc| + |b@x.test",

	// Text that is not an address is neither completed nor dropped.
	"david":                              "david|",
	"david, eva@x.test":                  "david| + |eva@x.test",
	"david eva@x.test":                   "david| + |eva@x.test",
	"david, Peter <p@x.test>":            "david| + Peter|p@x.test",
	"David; Peter <p@x.test>":            "David| + Peter|p@x.test",
	"Anna, David, Peter <p@x.test>":      "Anna| + David, Peter|p@x.test",
	"Zdena Malá, Peter Novák <p@x.test>": "Zdena Malá| + Peter Novák|p@x.test",
	"tom@x.test, eva@x.test, petra@":     "|tom@x.test + |eva@x.test + petra@|",
	"j@x.test, Zdena Mala":               "|j@x.test + Zdena Mala|",
	"petra@, Jan <j@x.test>":             "petra@| + Jan|j@x.test",
	"Eva petra@ Jan <j@x.test>":          "Eva petra@| + Jan|j@x.test",
	"a@x.test Jan <j@x.test>":            "|a@x.test + Jan|j@x.test",
	"Jan <jan>":                          "Jan <jan>|",
	`"Jan <j@x.test, e@x.test`:           `"Jan <j@x.test| + |e@x.test`,
}

func TestParseRecipients(t *testing.T) {
	for input, want := range recipientCases {
		var entries []string
		for _, r := range ParseRecipients(input) {
			entries = append(entries, r.Name+"|"+r.Address)
		}
		if got := strings.Join(entries, " + "); got != want {
			t.Errorf("%q:\ngot  %s\nwant %s", input, got, want)
		}
	}
}

// A parser with quadratic cost would not finish these.
func TestParseRecipientsHandlesLongInput(t *testing.T) {
	for _, piece := range []string{"<", "(", `\"`, "a@[", "a, ", "mailto:,", "a\t", "a@b (c)", "a@b (c)(d)", "a@ ", "A a@ "} {
		if list := ParseRecipients(`"` + strings.Repeat(piece, 300_000/len(piece))); len(list) == 0 {
			t.Errorf("%q: no entries", piece)
		}
	}
}

func FuzzParseRecipients(f *testing.F) {
	for input := range recipientCases {
		f.Add(input)
	}
	f.Fuzz(checkRecipientProperties)
}

func TestRandomRecipients(t *testing.T) {
	pieces := []string{"a@x.test", "b@", "Jan", "eva", "Ph.D.", "Ž", "mailto:", "Bcc", "%0A", "%22", "%FF", "?cc=", "\xff",
		" ", " ", ",", ";", ":",
		"<", ">", "(", ")", "[", "]", `"`, `\`, "'", "@", "\t", "\n"}
	random := rand.New(rand.NewPCG(1, 2))
	for range 3000 {
		input := ""
		for range random.IntN(10) {
			input += pieces[random.IntN(len(pieces))]
		}
		checkRecipientProperties(t, input)
	}
}

// checkRecipientProperties checks that entries survive formatting, and that no input leaves its header field.
func checkRecipientProperties(t *testing.T, input string) {
	list := ParseRecipients(input)
	if again := ParseRecipients(FormatRecipients(list)); !slices.Equal(again, list) {
		t.Fatalf("%q is %q, formatted %q, and then %q", input, list, FormatRecipients(list), again)
	}
	for _, r := range list {
		if r.IsValid() && (!isAddress(r.Address) || !strings.ContainsAny(input, "@%")) {
			t.Fatalf("%q has the address %q", input, r.Address)
		}
	}
	var message bytes.Buffer
	if err := Encode(&message, &Draft{ID: "1@x.test", From: "a@x.test", To: input}, time.Time{}, nil, 1<<30); err != nil {
		t.Fatal(err)
	}
	if _, body, _ := strings.Cut(message.String(), "\r\n\r\n"); body != "" || strings.Contains(message.String(), "\nBcc:") {
		t.Fatalf("%q escapes from its field:\n%s", input, &message)
	}
}
