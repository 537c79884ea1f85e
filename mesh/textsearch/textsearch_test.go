package textsearch

import (
	"strings"
	"testing"
)

func fold(text string) string { return strings.ReplaceAll(strings.ToLower(text), "á", "a") }

func TestWholeAddressMatchesOnlyItself(t *testing.T) {
	for field, want := range map[string]bool{
		"ANNA@x.test":                     true,
		"Anna <anna@x.test>":              true,
		"prvs=0123abcdef=anna@x.test":     true,
		"btv1==0123abc==anna@x.test":      true,
		"Write to anna@x.test.":           true,
		"or...anna@x.test...maybe":        true,
		"sent to='anna@x.test'":           true,
		"anna@x.test's mailbox":           true,
		`<a href="mailto:anna@x.test?a">`: true,
		"joanna@x.test, anna@x.test":      true,
		"Re: 请联系anna@x.test谢谢":            true,

		"joanna@x.test":                 false,
		"ánna@x.test":                   false,
		"_anna@x.test":                  false,
		"<jo/anna@x.test>":              false,
		"SRS0=ab=cd=y.test=anna@x.test": false,
		"to joanna@x.test":              false,
		"to žanna@x.test":               false,
		"to jo.anna@x.test":             false,
		"to d'anna@x.test":              false,
		"to sales+anna@x.test":          false,
		"to anna@x.testing":             false,
		"to anna@x.test.example":        false,
		"to anna@x.test-a.example":      false,
	} {
		for _, q := range []Query{Words("Anna@x.test", fold), Phrase(" anna@x.test ", fold)} {
			if q.Matches(field) != want {
				t.Errorf("%q: match %v", field, q.Matches(field))
			}
		}
	}
}

func TestPastedAddressIsAWholeAddress(t *testing.T) {
	for _, text := range []string{"<anna@x.test>", "‹anna@x.test›", `"anna@x.test"`, "anna@x.test,", "<anna@x.test>;", "mailto:anna@x.test"} {
		if q := Words(text, fold); !q.Matches("anna@x.test") || q.Matches("joanna@x.test,") {
			t.Errorf("%s is searched as %q", text, q.Terms())
		}
	}
}

func TestOtherTermsMatchInPart(t *testing.T) {
	fields := []string{"joanna@x.test", "Nová smlouva"}
	for text, want := range map[string]bool{
		"": true, "anna": true, "anna@": true, "anna@x": true, "anna@x.": true, "@x.te": true, "NOVA joanna@x.test": true,
		"invoice joanna@x.test": false, "eva@x.test": false,
	} {
		q := Words(text, fold)
		if q.Matches(fields...) != want {
			t.Errorf("%q: match %v", text, q.Matches(fields...))
		}
	}

	if !Phrase("va sml", fold).Matches(fields...) || Phrase("sml va", fold).Matches(fields...) {
		t.Error("a phrase is not matched as one term")
	}
}

// The archive's index relies on every match being a substring.
func FuzzMatchIsASubstring(f *testing.F) {
	f.Add("anna@x.test", "joanna@x.test <Anna@x.test>")
	f.Add("İ@x.test \xff", "..İ@x.test-\xff")
	f.Fuzz(func(t *testing.T, text, field string) {
		q := Words(text, strings.ToLower)
		if !q.Matches(strings.Fields(text)...) {
			t.Errorf("%q does not match itself", text)
		}

		for _, term := range q.Terms() {
			if q.Matches(field) && !strings.Contains(strings.ToLower(field), term) {
				t.Errorf("%q matches %q", text, field)
			}
		}
	})
}
