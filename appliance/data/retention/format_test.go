package retention

import (
	"testing"

	"posthouse/mesh/domain"
)

// These are the first formats. Never change them.
func TestStoredFormats(t *testing.T) {
	inOffice(t, func(o *office) {
		o.add("Trash")
		o.set(wholeCompany, "30d", "")
		o.set(mainDomain, "", "7d")
		o.set(onlyAnna, "", "keep")
		o.wait(day)
		row := func(key string) string {
			value, err := o.Rows.Get(key)
			o.must(err)
			return string(value)
		}
		values := o.State.Settings().Values
		for _, c := range [][2]string{
			{values["retention"], "30d 946728000 - 0"},
			{values["retention.domains"], "02000000000000000000000000000000 - 0 7d 946728000"},
			{o.State.Attribute(annaMailbox, "retention"), "- 0 keep 0"},
			{row("rules/01000000000000000000000000000000/retention/ledger"), `{"version":1,"clock":57600,"wall":946785600,"folders":` +
				`[{"uidvalidity":5,"kind":0,"starts":[946728000,0,0],"marks":[{"clock":0,"uidnext":2}]}]}`},
			{row("rules/01000000000000000000000000000000/retention/domain"), "02000000000000000000000000000000"},
			{row("retention/last-run"), `{"office":"","at":"2000-01-02T04:00:00Z","messages":0,"bytes":0,"mailboxes":0}`},
		} {
			if c[0] != c[1] {
				t.Errorf("stored %s, want %s", c[0], c[1])
			}
		}
	})
}

func TestUnreadableRulesKeepMail(t *testing.T) {
	for name, command := range map[string]domain.Body{
		"company": &domain.SetSettings{Values: map[string]string{ruleKey.Name: "30d 1 30d 1 30d 1"}},
		"domains": &domain.SetSettings{Values: map[string]string{domainsKey.Name: "{}"}},
		"user":    &domain.UpdateUser{User: annaID, Attributes: map[string]string{ruleKey.Name: "1h 1 - 0"}},
	} {
		t.Run(name, func(t *testing.T) {
			inOffice(t, func(o *office) {
				o.set(wholeCompany, "30d", "30d")
				o.apply(command)
				o.expectDays(0, 0)
			})
		})
	}
}

func FuzzParseRule(f *testing.F) {
	for _, text := range []string{"", "30d 946728000 - 0", "keep 0 3650d 1", "0d 0 - 0", "- x - 0"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		r := parseRule(text)
		if again := parseRule(r.String()); again != r {
			t.Errorf("%q is %v, and %v after storing it", text, r, again)
		}
	})
}
