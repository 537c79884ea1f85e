package card

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

var now = time.Date(2026, 12, 24, 6, 0, 0, 0, time.UTC)

func read(t *testing.T, text string) Card {
	t.Helper()
	x, err := Read([]byte(strings.ReplaceAll(text, "\n", "\r\n")))
	if err != nil {
		t.Fatal(err)
	}
	return x
}

const iphone = `BEGIN:VCARD
VERSION:3.0
PRODID:-//Apple Inc.//iPhone OS 17.5//EN
N:Králová;Jana;Marie;Ing.;
FN:Ing. Jana Marie Králová
ORG:Acme\, s.r.o.;Nákup;
EMAIL;type=INTERNET;type=HOME;type=pref:jana@example.org
item1.EMAIL;type=INTERNET:chata@example.org
item1.X-ABLabel:Chata
TEL;type=CELL;type=VOICE;type=pref:+420 777 123 456
item2.TEL:+420 555 000 000
item2.X-ABLabel:_$!<Other>!$_
ADR;type=HOME:;;Dlouhá 5;Brno;;602 00;Česko
BDAY;X-APPLE-OMIT-YEAR=1604:1604-04-12
X-SOCIALPROFILE;type=twitter:http://twitter.com/jana
IMPP;X-SERVICE-TYPE=Skype;type=HOME:skype:jana
NOTE:první\ndruhá\, třetí
REV:2024-05-01T10:00:00Z
UID:4711
END:VCARD
`

const four = `BEGIN:VCARD
VERSION:4.0
UID:urn:uuid:4fbe8971-0bc3-424c-9c26-36c3e1eff6b1
FN:Jan Rybář
N:Rybář;Jan;;;
EMAIL;TYPE=work;PREF=1:jan@example.org
TEL;VALUE=uri;TYPE="voice,cell":tel:+420-777-123;ext=12
BDAY:19850412
MEMBER:urn:uuid:1
X-KEPT;X-A="b;c":d
END:VCARD
`

func TestAContactAsPeopleReadIt(t *testing.T) {
	for name, c := range map[string]struct {
		text string
		want Contact
	}{
		"of an iPhone": {iphone, Contact{Name: "Ing. Jana Marie Králová", Given: "Jana", Family: "Králová", Company: "Acme, s.r.o.",
			Addresses: []Line{{"jana@example.org", Home, 1}, {"chata@example.org", "Chata", 2}},
			Phones:    []Line{{"+420 777 123 456", Mobile, 1}, {"+420 555 000 000", "", 2}}, Birthday: Day{0, 4, 12},
			Note: "první\ndruhá, třetí", Places: []string{"Dlouhá 5, 602 00 Brno, Česko"}}},
		"vCard 4.0": {four, Contact{Name: "Jan Rybář", Given: "Jan", Family: "Rybář", Addresses: []Line{{"jan@example.org", Work, 1}},
			Phones: []Line{{"+420-777-123 ext. 12", Mobile, 1}}, Birthday: Day{1985, 4, 12}}},
		"a number alone": {"BEGIN:VCARD\nVERSION:3.0\nTEL:112\nEND:VCARD\n", Contact{Name: "112", Phones: []Line{{"112", "", 1}}}},
		"a company": {"BEGIN:VCARD\nVERSION:3.0\nFN:Acme Works\nORG:Acme Works;\nN:;;;;\nEND:VCARD\n",
			Contact{Name: "Acme Works", Company: "Acme Works"}},
		"a byte order mark": {"\ufeffBEGIN:VCARD\nVERSION:3.0\nFN:Jan Rybar\nN:Rybar;Jan;;;\nEND:VCARD\n",
			Contact{Name: "Jan Rybar", Given: "Jan", Family: "Rybar"}},
		"a line that is none": {"BEGIN:VCARD\nVERSION:3.0\nFN:Jan Rybar\nwhat is this\nEND:VCARD\n",
			Contact{Name: "Jan Rybar", Given: "Jan", Family: "Rybar"}},
	} {
		if diff := cmp.Diff(c.want, read(t, c.text).Contact()); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

// TestAChangeTouchesOnlyWhatItIsAbout compares the lines before and after each change.
func TestAChangeTouchesOnlyWhatItIsAbout(t *testing.T) {
	for name, c := range map[string]struct {
		text       string
		change     func(*Contact)
		gone, came []string
	}{
		"nothing": {iphone, func(*Contact) {}, []string{"REV:2024-05-01T10:00:00Z"}, []string{"REV:2026-12-24T06:00:00Z"}},
		"the family name": {iphone, func(c *Contact) { c.Family = "Nová; Malá" },
			[]string{"REV:2024-05-01T10:00:00Z", "N:Králová;Jana;Marie;Ing.;", "FN:Ing. Jana Marie Králová"},
			[]string{"REV:2026-12-24T06:00:00Z", `N:Nová\; Malá;Jana;Marie;Ing.;`, `FN:Ing. Jana Marie Nová\; Malá`}},
		"the first address goes": {iphone, func(c *Contact) { c.Addresses = c.Addresses[1:] },
			[]string{"EMAIL;type=INTERNET;type=HOME;type=pref:jana@example.org", "REV:2024-05-01T10:00:00Z"}, []string{"REV:2026-12-24T06:00:00Z"}},
		"an address with a word of its own goes": {iphone, func(c *Contact) { c.Addresses = c.Addresses[:1] },
			[]string{"item1.EMAIL;type=INTERNET:chata@example.org", "item1.X-ABLabel:Chata", "REV:2024-05-01T10:00:00Z"},
			[]string{"REV:2026-12-24T06:00:00Z"}},
		"a number changes, and one comes": {iphone, func(c *Contact) {
			c.Phones[1].Value = "1"
			c.Phones = append(c.Phones, Line{Value: "2", Kind: Fax})
		}, []string{"item2.TEL:+420 555 000 000", "REV:2024-05-01T10:00:00Z"},
			[]string{"item2.TEL:1", "TEL;TYPE=FAX:2", "REV:2026-12-24T06:00:00Z"}},
		"another kind": {iphone, func(c *Contact) { c.Addresses[1].Kind = Work }, []string{"item1.EMAIL;type=INTERNET:chata@example.org",
			"item1.X-ABLabel:Chata", "REV:2024-05-01T10:00:00Z"}, []string{"item1.EMAIL;TYPE=INTERNET,WORK:chata@example.org",
			"REV:2026-12-24T06:00:00Z"}},
		"the company": {iphone, func(c *Contact) { c.Company = "B" }, []string{`ORG:Acme\, s.r.o.;Nákup;`, "REV:2024-05-01T10:00:00Z"},
			[]string{"ORG:B;Nákup;", "REV:2026-12-24T06:00:00Z"}},
		"vCard 4.0": {four, func(c *Contact) { c.Birthday, c.Phones[0].Value, c.Note = Day{0, 2, 29}, "+420 1", "a\nb" },
			[]string{`TEL;VALUE=uri;TYPE="voice,cell":tel:+420-777-123;ext=12`, "BDAY:19850412"},
			[]string{`TEL;TYPE="voice,cell":+420 1`, "BDAY:--0229", `NOTE:a\nb`}},
		"a birthday without a year": {iphone, func(c *Contact) { c.Birthday.Day = 13 },
			[]string{"BDAY;X-APPLE-OMIT-YEAR=1604:1604-04-12", "REV:2024-05-01T10:00:00Z"},
			[]string{"BDAY;X-APPLE-OMIT-YEAR=1604:1604-04-13", "REV:2026-12-24T06:00:00Z"}},
	} {
		x := read(t, c.text)
		to := x.Contact()
		c.change(&to)
		x.Change(to, now)
		before, after := strings.Split(c.text, "\n"), strings.Split(strings.ReplaceAll(string(x.Bytes()), "\r\n", "\n"), "\n")
		gone := slices.DeleteFunc(slices.Clone(before), func(l string) bool { return slices.Contains(after, l) })
		came := slices.DeleteFunc(slices.Clone(after), func(l string) bool { return slices.Contains(before, l) })
		slices.Sort(c.gone)
		slices.Sort(c.came)
		slices.Sort(gone)
		slices.Sort(came)
		if diff := cmp.Diff(c.gone, gone) + cmp.Diff(c.came, came); diff != "" {
			t.Errorf("%s: %s\n%s", name, diff, x.Bytes())
		}
		got := read(t, string(x.Bytes())).Contact()
		got.Name = to.Name
		for i := range got.Phones {
			to.Phones[i].Was = i + 1
		}
		for i := range got.Addresses {
			to.Addresses[i].Was = i + 1
		}
		if diff := cmp.Diff(to, got); diff != "" {
			t.Errorf("%s: read again: %s", name, diff)
		}
	}
}

func TestFilesOfOtherPrograms(t *testing.T) {
	outlook := "BEGIN:VCARD\r\nVERSION:2.1\r\nN;LANGUAGE=cs;CHARSET=Windows-1250;ENCODING=QUOTED-PRINTABLE:Kr=E1lov=E1;Jana\r\n" +
		"FN;CHARSET=Windows-1250;ENCODING=QUOTED-PRINTABLE:Jana Kr=E1lov=E1\r\n" +
		"ORG:Acme, s.r.o.;N\r\nTEL;WORK;VOICE:+420 555\r\nTEL;CELL;VOICE:777\r\n" +
		"NOTE;ENCODING=QUOTED-PRINTABLE:one=0D=0A=\r\ntwo\r\nPHOTO;TYPE=JPEG;ENCODING=BASE64:\r\n /9j/4AAQ\r\n SkZJRg==\r\n\r\n" +
		"EMAIL;PREF;INTERNET:jana@example.org\r\nEND:VCARD\r\n"
	many := outlook + "\r\nBEGIN:VCARD\nVERSION:3.0\nFN:Cut off\nTEL:1\nBEGIN:VCARD\nVERSION:3.0\nUID:7\nREV:1\nEND:VCARD\n"
	found, _, err := readFile([]byte(many), Options{})
	if err != nil || len(found) != 3 {
		t.Fatalf("%d contacts, %v", len(found), err)
	}
	got := found[0].Card.Contact()
	if want := (Contact{Name: "Jana Králová", Given: "Jana", Family: "Králová", Company: "Acme, s.r.o.", Note: "one\ntwo", Photo: true,
		Addresses: []Line{{"jana@example.org", "", 1}}, Phones: []Line{{"+420 555", Work, 1}, {"777", Mobile, 2}}}); cmp.Diff(want, got) != "" {
		t.Error(cmp.Diff(want, got))
	}
	if data, kind := found[0].Card.Photo(); kind != "image/jpeg" || len(data) != 10 {
		t.Errorf("a photo of %d bytes, %q", len(data), kind)
	}
	if found[1].Err != nil || found[1].Card.Contact().Name != "Cut off" {
		t.Errorf("%v, %v", found[1].Card.Contact(), found[1].Err)
	}
	if !errors.Is(found[2].Err, ErrNothing) || found[2].Line != 21 {
		t.Errorf("what says nothing: %v, line %d", found[2].Err, found[2].Line)
	}
	again := read(t, string(found[0].Card.Prepared("new").Bytes()))
	if again.UID() != "new" || cmp.Diff(got, again.Contact()) != "" {
		t.Error(cmp.Diff(got, again.Contact()))
	}
	if _, _, err := readFile([]byte("%PDF-1.7\n1 0 obj"), Options{}); !errors.Is(err, ErrFile) {
		t.Errorf("no contacts: %v", err)
	}
	large := "BEGIN:VCARD\nFN:a\nNOTE:" + strings.Repeat("x", 1<<20) + "\nEND:VCARD\n"
	if found, _, _ := readFile([]byte(large), Options{}); !errors.Is(found[0].Err, ErrLarge) {
		t.Errorf("a large one: %v", found[0].Err)
	}
	for _, name := range []string{"contact", "byte-order-mark"} {
		data, err := os.ReadFile("../../../../mailstore/davd/testdata/" + name + ".vcf")
		if err != nil {
			t.Fatal(err)
		}
		if found, _, err := readFile(data, Options{}); err != nil || len(found) != 1 || found[0].Card.Contact().Name != "Jan Rybar" {
			t.Errorf("%s: %v, %v", name, found, err)
		}
	}
}

func TestTablesOfOutlookAndGoogle(t *testing.T) {
	want := Contact{Name: "Jana Králová", Given: "Jana", Family: "Králová", Company: "Acme", Title: "Buyer", Birthday: Day{1985, 4, 12},
		Addresses: []Line{{"jana@example.org", "", 1}, {"j@example.org", "", 2}}, Phones: []Line{{"+420 555", Work, 1}, {"777", Mobile, 2}},
		Note: "one\ntwo"}
	for name, c := range map[string]struct{ text, left string }{
		"Outlook": {`"Title","First Name","Middle Name","Last Name","Company","Job Title","Business Phone","Mobile Phone","Birthday",` +
			`"E-mail Address","E-mail Type","E-mail Display Name","E-mail 2 Address","Notes","Priority","Spouse"` + "\r\n" +
			`"","Jana","","Králová","Acme","Buyer","+420 555","777","4/12/1985","jana@example.org","SMTP","Jana (jana@example.org)",` +
			`"j@example.org","one` + "\n" + `two","Normal","Petr"` + "\r\n\r\n", "Spouse"},
		"Outlook in German": {"\ufeffVorname;Nachname;Firma;Position;Telefon geschäftlich;Mobiltelefon;Geburtstag;E-Mail-Adresse;" +
			"E-Mail 2: Adresse;Notizen\nJana;Králová;Acme;Buyer;+420 555;777;12.04.1985;jana@example.org;j@example.org;\"one\ntwo\"\n", ""},
		"Outlook in Czech, as Windows saves it": {"Jm\xe9no;P\xf8\xedjmen\xed;" +
			"Spole\xe8nost;Funkce;Telefon do zam\xecstn\xe1n\xed;Mobiln\xed telefon;" +
			"Narozeniny;E-mailov\xe1 adresa;E-mailov\xe1 adresa 2;Pozn\xe1mky\n" +
			"Jana;Kr\xe1lov\xe1;Acme;Buyer;+420 555;777;12. 4. 1985;jana@example.org;j@example.org;\"one\ntwo\"\n", ""},
		"Google": {"First Name,Middle Name,Last Name,Phonetic First Name,Organization Name,Organization Title,Birthday,Notes,Labels," +
			"E-mail 1 - Label,E-mail 1 - Value,Phone 1 - Label,Phone 1 - Value,Phone 2 - Label,Phone 2 - Value\n" +
			"Jana,,Králová,,Acme,Buyer,1985-04-12,\"one\ntwo\",* myContacts,* Other," +
			"jana@example.org ::: j@example.org,Work,+420 555,Mobile,777\n", ""},
		"Google before": {"Name,Given Name,Family Name,Organization 1 - Name,Organization 1 - Title,Birthday,Notes,E-mail 1 - Type," +
			"E-mail 1 - Value,E-mail 2 - Value,Phone 1 - Type,Phone 1 - Value,Phone 2 - Type,Phone 2 - Value\n" +
			"Jana K,Jana,Králová,Acme,Buyer,1985-04-12,\"one\ntwo\",* ,jana@example.org,j@example.org,Work,'+420 555,Mobile,777\n", ""},
	} {
		order := DayFirst
		if name == "Outlook" {
			order = MonthFirst
		}
		found, left, err := readFile([]byte(c.text), Options{DateOrder: order})
		if err != nil || len(found) != 1 || found[0].Err != nil {
			t.Errorf("%s: %v, %v", name, found, err)
			continue
		}
		if diff := cmp.Diff(want, found[0].Card.Contact()); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
		if strings.Join(left, " ") != c.left {
			t.Errorf("%s: left out %q", name, left)
		}
	}
	found, _, err := readFile([]byte("First Name,Business Street,Business City,Business Country/Region,Address 1 - Region\n"+
		"Jan,Dlouhá 5,Brno,Česko,Morava\n"), Options{})
	if err != nil || !slices.Equal(found[0].Card.Contact().Places, []string{"Dlouhá 5, Brno, Česko", "Morava"}) {
		t.Errorf("places %q, %v", found[0].Card.Contact().Places, err)
	}
}

func TestASpreadsheetRunsNobodysText(t *testing.T) {
	c := Contact{Name: "x", Given: `=HYPERLINK("http://example.org")`, Family: "@SUM(1)", Company: "+cmd|' /C calc'!A0",
		Title: "-1+1", Note: "\t=1",
		Addresses: []Line{{Value: "=a@example.org"}, {Value: "b@example.org"}},
		Phones:    []Line{{Value: "+420-555-123", Kind: Mobile}, {Value: "0170123456", Kind: Mobile}, {Value: "+1+1"}}, Birthday: Day{0, 4, 12}}
	var b bytes.Buffer
	x := New("1")
	x.Change(c, now)
	if err := WriteTable(&b, []Card{x}); err != nil {
		t.Fatal(err)
	}
	rows, err := csv.NewReader(strings.NewReader(strings.TrimPrefix(b.String(), "\ufeff"))).ReadAll()
	if err != nil || len(rows) != 2 || len(rows[0]) != len(rows[1]) {
		t.Fatalf("%v, %v", rows, err)
	}
	for i, cell := range rows[1] {
		number := strings.HasPrefix(cell, "+") && strings.Trim(cell[1:], "0123456789 ") == ""
		if cell != "" && strings.ContainsRune("=+-@\t\r", rune(cell[0])) && !number {
			t.Errorf("%s: %q", rows[0][i], cell)
		}
	}
	if got := fmt.Sprint(rows[1][6:8]); got != "[+420 555 123 0170 123 456]" {
		t.Errorf("numbers %s", got)
	}
	found, left, err := readFile(b.Bytes(), Options{})
	if err != nil || len(left) > 0 {
		t.Fatalf("%v, left out %q", err, left)
	}
	got := found[0].Card.Contact()
	if got.Given != c.Given || got.Family != c.Family || got.Company != c.Company || got.Birthday != c.Birthday || len(got.Phones) != 3 ||
		got.Addresses[0].Value != c.Addresses[0].Value {
		t.Errorf("read again: %+v", got)
	}
}
