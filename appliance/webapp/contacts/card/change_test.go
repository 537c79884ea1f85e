package card

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func mustReadLines(t testing.TB, lines ...string) Card {
	t.Helper()
	x, err := Read([]byte("BEGIN:VCARD\r\n" + strings.Join(lines, "\r\n") + "\r\nEND:VCARD\r\n"))
	if err != nil {
		t.Fatal(err)
	}
	return x
}

func unfoldedLines(x Card) []string {
	lines := strings.Split(strings.ReplaceAll(string(x.Bytes()), "\r\n ", ""), "\r\n")
	return lines[1 : len(lines)-2]
}

// TestRandomEditsChangeOnlyTheirProperties edits random fields of random cards as a browser would.
// Each line of a card is owned by the field that may change it, or by none.
func TestRandomEditsChangeOnlyTheirProperties(t *testing.T) {
	blocks := []struct{ owner, lines string }{
		{"name", "N:Králová,Nová;Jana;Marie;Ing.;|FN:Jana K."}, {"company", `ORG:Acme\, a.s.;Sales;`},
		{"title", `TITLE;LANGUAGE=en:Head\nof sales`}, {"note", `NOTE:one\n\ntwo\, three\\`},
		{"email", "item1.EMAIL;type=INTERNET;type=pref:jana@example.org"}, {"", "item2.TEL:+420 555 000|item2.X-ABLabel:Cottage"},
		{"birthday", "BDAY;X-APPLE-OMIT-YEAR=1604:1604-04-12"},
		{"home", `item3.ADR;type=HOME:;;Dlouhá 5\nvzadu;Brno;;602 00;Česko|item3.X-APPLE-SUBLOCALITY:Veveří|` +
			`LABEL;TYPE=HOME:Dlouhá 5\nvzadu\n602 00 Brno`},
		{"work", `ADR;TYPE=work;LABEL="Ring 1^n1010 Wien";GEO="geo:48.2,16.3":;;Ring 1;Wien;;1010;;Ring 1\n1010 Wien`},
		{"", `LABEL;TYPE=POSTAL:PO Box 9\nZlín`}, {"", "PHOTO;ENCODING=b;TYPE=JPEG:" + strings.Repeat("/9j/4AAQ", 40)},
		{"", `x-Unknown;x-a="b;c":d\Ne`}, {"", "item4.X-ABDATE:2001-01-01|item4.X-ABLabel:_$!<Anniversary>!$_"},
		{"", `CATEGORIES:a\,b,c`}, {"", "X-EMPTY:"},
	}
	texts := []string{"Žofie", `a;b,c\d`, `"x": ^n`, "<b>&", "日本" + strings.Repeat("語", 60)}
	for seed := range uint64(400) {
		r := rand.New(rand.NewPCG(seed, 0))
		lines := []string{"VERSION:" + []string{"3.0", "4.0"}[r.IntN(2)]}
		isEdited := map[string]bool{}
		var untouched []string
		for _, i := range r.Perm(len(blocks)) {
			b := blocks[i]
			isEdited[b.owner] = b.owner != "" && r.IntN(3) == 0
			if b.owner != "name" && r.IntN(4) == 0 {
				continue
			}
			if lines = append(lines, strings.Split(b.lines, "|")...); !isEdited[b.owner] {
				untouched = append(untouched, strings.Split(b.lines, "|")...)
			}
		}
		x := mustReadLines(t, lines...)
		want, postal := x.Contact(), x.PostalAddresses()
		text := func() string { return texts[r.IntN(len(texts))] }
		for owner, field := range []*string{&want.Given, &want.Company, &want.Title, &want.Note} {
			if isEdited[[]string{"name", "company", "title", "note"}[owner]] {
				*field = text()
			}
		}
		if isEdited["email"] {
			want.Addresses = []Line{{"new@example.org", Work, 1}}
		}
		if isEdited["birthday"] {
			want.Birthday = []Day{{}, {0, 2, 29}, {1985, 12, 31}}[r.IntN(3)]
		}
		var outdated []string
		for i := range postal {
			if a := &postal[i]; isEdited[a.Kind] {
				outdated = append(outdated, a.City, map[string]string{Home: "Veveří", Work: "geo:"}[a.Kind])
				switch a.City = text(); r.IntN(3) {
				case 0:
					*a = Postal{}
				case 1:
					a.Country, a.Kind = text(), "Chalet"
				}
			}
		}
		if postal = slices.DeleteFunc(postal, Postal.IsEmpty); r.IntN(3) == 0 {
			postal = append(postal, Postal{Street: text() + "\n" + text(), Code: text(), Kind: Work})
		}

		posted := want
		posted.Title = strings.ReplaceAll(want.Title, "\n", "") // a single-line field
		x.Change(posted, time.Time{})
		x.SetPostalAddresses(postal)

		after := unfoldedLines(x)
		fail := func(problem string) {
			t.Fatalf("seed %d: %s\nbefore:\n%s\nafter:\n%s", seed, problem, strings.Join(lines, "\n"), strings.Join(after, "\n"))
		}
		kept := slices.DeleteFunc(slices.Clone(after), func(l string) bool { return !slices.Contains(untouched, l) })
		if !slices.Equal(kept, untouched) {
			fail("an untouched line was changed or moved")
		}
		for _, s := range outdated {
			if strings.Contains(strings.Join(after, "\n"), s) {
				fail(fmt.Sprintf("%q is still there", s))
			}
		}
		reread := mustReadLines(t, after...)
		got := reread.Contact()
		got.Name, got.Places = want.Name, want.Places
		for i := range postal {
			postal[i].Was = i + 1
		}
		if diff := cmp.Diff(want, got) + cmp.Diff(append([]Postal{}, postal...), append([]Postal{}, reread.PostalAddresses()...)); diff != "" {
			fail(diff)
		}
		if !strings.Contains(strings.Join(after, "\n"), "N:Králová,Nová;") {
			fail("the list of last names was changed")
		}
	}
}

func TestLabelFollowsItsAddress(t *testing.T) {
	const adr, other = "ADR;TYPE=WORK:;;Ring 1;Wien;;1010;", `LABEL;TYPE=HOME:Park 2\nWien`
	for name, c := range map[string]struct {
		change func(*Postal)
		want   []string
	}{
		"street": {func(a *Postal) { a.Street = "Hof 7" },
			[]string{"ADR;TYPE=WORK:;;Hof 7;Wien;;1010;", `LABEL;TYPE=WORK:Acme\nHof 7\nWien 1010`}},
		"new country": {func(a *Postal) { a.Country = "Austria" },
			[]string{adr + "Austria", `LABEL;TYPE=WORK:Ring 1\n1010 Wien\nAustria`}},
		"type":    {func(a *Postal) { a.Kind = "" }, []string{"ADR:;;Ring 1;Wien;;1010;", `LABEL:Acme\nRing 1\nWien 1010`}},
		"removed": {func(a *Postal) { *a = Postal{} }, nil},
	} {
		x := mustReadLines(t, other, adr, `LABEL;TYPE=WORK:Acme\nRing 1\nWien 1010`)
		all := x.PostalAddresses()
		c.change(&all[0])
		x.SetPostalAddresses(all)
		if diff := cmp.Diff(append([]string{other}, c.want...), unfoldedLines(x)); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

func TestBirthdaysWithoutAYear(t *testing.T) {
	for _, line := range []string{"BDAY:--0229", "BDAY:--02-29", "BDAY:1604-02-29", "BDAY:0000-02-29",
		"BDAY;X-APPLE-OMIT-YEAR=1604:1604-02-29"} {
		x := mustReadLines(t, "VERSION:3.0", "N:A;;;;", "FN:A", line)
		c := x.Contact()
		if c.Birthday != (Day{0, 2, 29}) {
			t.Errorf("%s is read as %v", line, c.Birthday)
		}
		c.Birthday.Year = 1988
		if x.Change(c, time.Time{}); unfoldedLines(x)[3] != "BDAY:1988-02-29" {
			t.Errorf("%s with a year is %s", line, unfoldedLines(x)[3])
		}
	}
}

// FuzzEditStoredCard checks that any stored card can be edited, and that its own addresses do not change it.
func FuzzEditStoredCard(f *testing.F) {
	f.Add("KIND:group\nMEMBER:mailto:a%zz@b\nMEMBER:urn:uuid:urn:uuid:A\nCATEGORIES:a\\,b,,c\\")
	f.Add("a.ADR;LABEL=x:;;x\na.LABEL:x\na.X-ABLabel:y\nADR:;;;;;;;only text\nLABEL:only text\nADR:\\n")
	f.Fuzz(func(t *testing.T, lines string) {
		x, err := Read([]byte("BEGIN:VCARD\nVERSION:3.0\n" + lines + "\nEND:VCARD\n"))
		if err != nil {
			return
		}
		before, postal := x.Bytes(), x.PostalAddresses()
		if x.SetPostalAddresses(postal); !slices.ContainsFunc(postal, Postal.IsEmpty) && !bytes.Equal(before, x.Bytes()) {
			t.Errorf("changed to\n%s", x.Bytes())
		}
		postal = x.PostalAddresses()
		for i := range postal {
			postal[i].Street, postal[i].Kind = "changed", Home
		}
		x.SetPostalAddresses(postal)
		x.SetPostalAddresses(nil)
		for _, m := range x.Members() {
			x.RemoveMember(m.Key)
		}
		for _, name := range x.Categories() {
			x.ReplaceCategory(name, "")
		}
		if len(x.Members())+len(x.Categories())+len(x.PostalAddresses()) > 0 {
			t.Errorf("something is left in\n%s", x.Bytes())
		}
	})
}
