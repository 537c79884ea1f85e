package compose

import (
	"strings"
	"testing"
)

func TestDraftsHaveTheSignatureOfTheirSender(t *testing.T) {
	const sales, logo = "sales@company.test", "<div><b>Team</b></div>"
	a := testAuthor()
	a.Identities = Identities{{Address: "anna@company.test"}, {Address: sales}, {Address: "silent@company.test"}}
	a.Signature, a.OwnSignatures = "Default", map[string]Signature{sales: {Text: "Team", HTML: logo}, "silent@company.test": {}}
	drafts := func(a Author, address string) map[string]Draft {
		plain := Original{To: []Recipient{{Address: address}}, Body: Body{Text: "Earlier", HTML: RichText("Earlier")}}
		rich, long := plain, plain
		rich.HTML, long.Body = "<i>Earlier</i>", Body{IsTooLong: true}
		all := map[string]Draft{"new": NewFrom(a, address, "Hello")}
		for name, o := range map[string]*Original{"plain": &plain, "rich": &rich, "long": &long} {
			all["reply "+name], all["forward "+name] = Reply(a, o, false), Forward(a, o)
		}
		return all
	}
	signatures := map[string]string{"anna@company.test": "Default", "sales+tag@company.test": "Team", "silent@company.test": ""}
	for _, a.IsPlain = range []bool{false, true} {
		for address, want := range signatures {
			for name, d := range drafts(a, address) {
				text := d.PlainBody()
				own, _, _ := strings.Cut(text, "Earlier")
				isSigned := strings.Count(text, "Default")+strings.Count(text, "Team") == min(len(want), 1) && strings.Contains(own, want)
				hasSeparator := strings.Contains(text, "\n-- \n")
				isFormatted := strings.Contains(d.HTML, logo)
				if !isSigned || hasSeparator != (name == "new" && want != "") || isFormatted != (want == "Team" && !a.IsPlain) {
					t.Errorf("%s from %s, plain %v: %q %q", name, address, a.IsPlain, d.Text, d.HTML)
				}
			}
		}
	}
}
