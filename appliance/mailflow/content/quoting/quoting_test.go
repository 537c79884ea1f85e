package quoting

import (
	"strings"
	"testing"
)

func TestFind(t *testing.T) {
	// Lines are separated by "|".
	for _, c := range []struct{ name, subject, text, want string }{
		{"top posting", "Re: a", "Yes.||On Monday, Anna wrote:|> Eight?|>||> > Seven?|", "On Monday, Anna wrote:|> Eight?|>||> > Seven?"},
		{"wrapped attribution", "Re: a", "Yes.|On Monday, Anna <|anna@b.example> wrote:||> Eight?",
			"On Monday, Anna <|anna@b.example> wrote:||> Eight?"},
		{"Czech attribution", "a", "Ano.|Dne 4. 5. Anna napsal(a):|> V osm?", "Dne 4. 5. Anna napsal(a):|> V osm?"},
		{"the author's own colon", "Re: a", "This is what I meant:|> Eight?", "> Eight?"},
		{"signature last", "Re: a", "Yes.|> Eight?||-- |Lea", "> Eight?"},
		{"bottom posting", "Re: a", "Anna wrote:|> Eight?||Yes.", ""},
		{"interleaved", "Re: a", "Hi.|> Eight?|Yes.|> Hall?|No.", ""},
		{"only a quote", "Re: a", "Anna wrote:|> Eight?", ""},
		{"no quote", "Re: a", "Yes.|-- |Lea", ""},
		{"Outlook", "RE: a", "Yes.||-----Original Message-----|From: Anna|Sent: Monday||Eight?",
			"-----Original Message-----|From: Anna|Sent: Monday||Eight?"},
		{"German Outlook", "[EXT] AW: a", "Ja.||Von: Anna|Gesendet: Montag||> Acht?", "Von: Anna|Gesendet: Montag||> Acht?"},
		{"Outlook, answers within", "RE: a", "My answers are below.||From: Anna|Sent: Monday||Eight? Yes.", ""},
		{"Outlook, perhaps a forward", "a", "FYI||From: Anna|Sent: Monday||Eight?", ""},
		{"a forward by its subject", "Fwd: Re: a", "FYI|> Eight?", ""},
		{"a forward by its notice", "Re: a", "FYI||---------- Forwarded message ---------|From: Anna|Date: Monday||Eight?", ""},
		{"Apple forward", "a", "FYI||> Begin forwarded message:|>|> Eight?", ""},
	} {
		lines := strings.Split(c.text, "|")
		start, end := Find(lines, PolicyFor(c.subject))
		if got := strings.Join(lines[start:end], "|"); got != c.want {
			t.Errorf("%s:\ngot  %s\nwant %s", c.name, got, c.want)
		}
	}
}
