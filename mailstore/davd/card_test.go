package davd

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"posthouse/freebusy"
)

// phone is a contact as phones write it in vCard 4.0.
const phone = `BEGIN:VCARD
VERSION:4.0
UID:urn:uuid:7
FN:Petra Malá
TEL;VALUE=uri;TYPE="cell,work";PREF=1:tel:+420-555-000
item1.EMAIL;TYPE=work:petra@y
item1.X-ABLabel:Office
BDAY:--0229
ANNIVERSARY:20100612
PHOTO:data:image/jpeg;base64,QUJD
LOGO:https://y/logo.png
KIND:individual
ADR;TYPE=home:;;Long street 1;Town;;100 00;
END:VCARD
`

const phone3 = `BEGIN:VCARD
VERSION:3.0
UID:urn:uuid:7
FN:Petra Malá
TEL;TYPE=cell,work,PREF:+420-555-000
item1.EMAIL;TYPE=work:petra@y
item1.X-ABLabel:Office
BDAY;X-APPLE-OMIT-YEAR=1604:1604-02-29
X-ANNIVERSARY:20100612
PHOTO;ENCODING=b;TYPE=JPEG:QUJD
LOGO;VALUE=uri:https://y/logo.png
X-ADDRESSBOOKSERVER-KIND:individual
ADR;TYPE=home:;;Long street 1;Town;;100 00;
N:;Petra Malá;;;
END:VCARD
`

func TestContactsAreVCard3UnlessTheClientAsksFor4(t *testing.T) {
	s := newServer(t)
	at := book + "contacts/7.vcf"
	if code, body, _ := s.do(eva, "PUT", at, phone); code != 201 {
		t.Fatal(code, body)
	}
	const report = "<a:addressbook-multiget" + ns + "><d:prop><d:getetag/><a:address-data%/></d:prop>" +
		"<d:href>" + book + "contacts/7.vcf</d:href></a:addressbook-multiget>"
	for name, x := range map[string]struct{ asked, accept, want string }{
		"no version": {"", "", phone3},
		"3.0":        {` content-type="text/vcard" version="3.0"`, "text/vcard;version=3.0", phone3},
		"anything":   {` content-type="text/vcard"`, "*/*", phone3},
		"4.0":        {` content-type="text/vcard" version="4.0"`, `text/vcard;version="4.0"`, phone},
	} {
		want := strings.ReplaceAll(x.want, "\n", "\r\n")
		_, got, _ := s.do(eva, "GET", at, "", "Accept", x.accept)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("GET, %s:\n%s", name, diff)
		}
		_, body, _ := s.do(eva, "REPORT", book+"contacts/", strings.Replace(report, "%", x.asked, 1))
		if !strings.Contains(body, escape(want)) {
			t.Errorf("REPORT, %s:\n%s", name, body)
		}
	}
}

func TestCardsThatNeedConversionToVCard3(t *testing.T) {
	for line, want := range map[string]string{
		"BDAY:19850412":                                "BDAY:1985-04-12",
		"BDAY:1985-04-12":                              "BDAY:1985-04-12",
		"BDAY;VALUE=text:circa 1800":                   "X-BDAY:circa 1800",
		"BDAY:1985":                                    "X-BDAY:1985",
		"TEL:tel:+1-555;ext=12":                        "TEL:+1-555 ext. 12",
		"TEL;TYPE=cell:+1 555":                         "TEL;TYPE=cell:+1 555",
		"EMAIL;PREF=2:a@y":                             "EMAIL:a@y",
		"item2.TEL;VALUE=uri:tel:112":                  "item2.TEL:112",
		`KEY:data:application/pgp-keys;base64\,QUJD`:   "KEY;ENCODING=b;TYPE=PGP-KEYS:QUJD",
		"PHOTO:data:,":                                 "PHOTO;VALUE=uri:data:,",
		"MEMBER:urn:uuid:8":                            "X-ADDRESSBOOKSERVER-MEMBER:urn:uuid:8",
		"x-odd;foo=^n:kept as it came; also this\\, x": "x-odd;foo=^n:kept as it came; also this\\, x",
	} {
		const rest = "FN:A\r\nN:A;;;;\r\n"
		got := string(Version3([]byte("BEGIN:VCARD\r\nVERSION:4.0\r\n" + rest + line + "\r\nEND:VCARD\r\n")))
		if diff := cmp.Diff("BEGIN:VCARD\r\nVERSION:3.0\r\n"+rest+want+"\r\nEND:VCARD\r\n", got); diff != "" {
			t.Errorf("%s:\n%s", line, diff)
		}
	}
	for _, same := range []string{contact, "BEGIN:VCARD\nVERSION:4.0\ncut off", "BEGIN:VCARD\nVERSION:3.0\nNOTE:VERSION:4.0\nEND:VCARD\n"} {
		if got := string(Version3([]byte(same))); got != same {
			t.Errorf("%q became %q", same, got)
		}
	}
}

func FuzzCard(f *testing.F) {
	f.Add([]byte(phone))
	f.Add([]byte("BEGIN:VCARD\nVERSION:4.0\nTEL;PREF:tel:\nKEY;TYPE=\"\":data:;base64,\n.BDAY:--\nEND:VCARD\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		once := Version3(b)
		if string(Version3(once)) != string(once) {
			t.Errorf("converted twice it differs: %q", once)
		}
		contactUID(b)
	})
}

func TestDataFromWindowsClientsAndPhonesIsAccepted(t *testing.T) {
	s := newServer(t)
	const mark = "\ufeff"
	card := func(uid, lines string) string {
		return "BEGIN:VCARD\nVERSION:3.0\nUID:" + uid + "\n" + lines + "\nEND:VCARD\n"
	}
	cutCard := strings.Replace(contact, "\xc3\xbd", "\xc3\n \xbd", 1)
	cut := strings.Replace(meeting, "SUMMARY:Planning", "SUMMARY:P\xc5\n \x99ehled", 1)
	for name, x := range map[string]struct{ path, body, want string }{
		"an event with a byte order mark":           {cal + "calendar/1.ics", mark + meeting, "SUMMARY:Planning"},
		"an event that is broken within a letter":   {cal + "calendar/1.ics", cut, "SUMMARY:Přehled"},
		"a contact with a byte order mark":          {book + "contacts/c1.vcf", mark + contact, "FN:Petr Malý"},
		"a contact that is broken within a letter":  {book + "contacts/c1.vcf", cutCard, "FN:Petr Malý"},
		"a contact with a telephone only":           {book + "contacts/t.vcf", card("t", "FN:\nN:;;;;\nTEL:112"), "TEL:112"},
		"a contact with a telephone and no name":    {book + "contacts/u.vcf", card("u", "TEL:112"), "TEL:112"},
		"an event in a zone that only it describes": {cal + "calendar/z.ics", zoned, "SUMMARY:Far away"},
	} {
		t.Run(name, func(t *testing.T) {
			code, body, h := s.do(eva, "PUT", x.path, x.body)
			if code/100 != 2 {
				t.Fatal(code, body)
			}
			_, got, _ := s.do(eva, "GET", x.path, "")
			if !strings.HasPrefix(got, "BEGIN:") || !strings.Contains(got, x.want) {
				t.Errorf("%q", got)
			}
			// An ETag means that the server stored exactly what the client sent.
			if same := got == strings.ReplaceAll(x.body, "\n", "\r\n"); (h.Get("ETag") != "") != same {
				t.Errorf("ETag %q, the same bytes: %t", h.Get("ETag"), same)
			}
		})
	}
	if code, _, _ := s.do(eva, "PUT", book+"contacts/e.vcf", card("e", "FN:\nN:;;;;")); code != 403 {
		t.Errorf("a contact that says nothing: %d", code)
	}
	june := time.Date(2027, 6, 1, 0, 0, 0, 0, time.UTC)
	busy, err := s.store.Busy(eva.Mailbox, freebusy.Interval{Start: june, End: june.AddDate(0, 1, 0)})
	if err != nil || len(busy) != 1 || !busy[0].Start.Equal(time.Date(2027, 6, 7, 22, 0, 0, 0, time.UTC)) {
		t.Errorf("%v, busy %v", err, busy)
	}
}

const zoned = `BEGIN:VCALENDAR
VERSION:2.0
BEGIN:VTIMEZONE
TZID:Magadan\, Solomon Islands
BEGIN:STANDARD
DTSTART:20200101T000000
TZOFFSETFROM:+1100
TZOFFSETTO:+1100
END:STANDARD
END:VTIMEZONE
BEGIN:VEVENT
UID:z
SUMMARY:Far away
DTSTART;TZID="Magadan, Solomon Islands":20270608T090000
DTEND;TZID="Magadan, Solomon Islands":20270608T100000
END:VEVENT
END:VCALENDAR
`

// searchContacts returns the response to an addressbook-query with one prop-filter.
func (s *server) searchContacts(property, conditions string) string {
	s.Helper()
	_, body, _ := s.do(eva, "REPORT", book+"contacts/", "<a:addressbook-query"+ns+"><d:prop><d:getetag/></d:prop>"+
		`<a:filter><a:prop-filter name="`+property+`">`+conditions+"</a:prop-filter></a:filter></a:addressbook-query>")
	return body
}

// Contacts are stored as clients send them, so CardDAV must read more than ical.ParseCard does.
func TestIrregularContactsAreAcceptedAndFound(t *testing.T) {
	card := func(lines string) string { return "BEGIN:VCARD\nVERSION:3.0\n" + lines + "\nEND:VCARD\n" }
	text := func(s string) string { return `<a:text-match match-type="equals">` + s + "</a:text-match>" }
	withParam := func(name, condition string) string {
		return `<a:param-filter name="` + name + `">` + condition + "</a:param-filter>"
	}
	s := newServer(t)
	for name, x := range map[string]struct{ data, property, condition string }{
		"a group":                  {card("item1.EMAIL:a@y"), "EMAIL", text("a@y")},
		"lower case":               {"begin:vcard\nfn:A\nend:vcard", "FN", text("A")},
		"Windows-1250":             {card("FN:Mal\xfd\nTEL:112"), "TEL", text("112")},
		"a title":                  {"My contacts\n\n" + card("FN:A"), "FN", text("A")},
		"text after the end":       {card("FN:A") + "Total: 1\n\x1a", "FN", text("A")},
		"trailing spaces":          {"BEGIN:VCARD \nFN:A\nEND:VCARD \n", "FN", text("A")},
		"a second contact":         {card("FN:A") + card("FN:B"), "FN", text("A")},
		"a line break in a value":  {card("NOTE:one\ntwo\nFN:A"), "FN", text("A")},
		"quoted-printable":         {card("NOTE;ENCODING=QUOTED-PRINTABLE:one=\n=C3=BD\nFN:A"), "FN", text("A")},
		"an agent":                 {card("FN:A\nAGENT:\n" + card("FN:B") + "TEL:112"), "FN", text("A")},
		"a space in a name":        {card("X-SHOE SIZE:42"), "X-SHOE SIZE", text("42")},
		"very many properties":     {card(strings.Repeat("A:1\n", 50_001) + "FN:A"), "FN", text("A")},
		"escapes":                  {card(`ORG:A\, B\\C;D\;E`), "ORG", text(`A, B\C;D\;E`)},
		"a repeated parameter":     {card("TEL;TYPE=cell;type=work:112"), "TEL", withParam("TYPE", text("cell,work"))},
		"a list of values":         {card("TEL;TYPE=cell,work:112"), "TEL", withParam("TYPE", text("cell,work"))},
		"a list in quotes":         {card(`TEL;TYPE="cell,work":112`), "TEL", withParam("TYPE", text("cell,work"))},
		"an escape in a parameter": {card(`ADR;LABEL="A\nB":;;A`), "ADR", withParam("LABEL", text("A&#10;B"))},
		"a bare parameter":         {card("FN:A\nTEL;CELL:112"), "TEL", withParam("CELL", "")},
		"a value after that":       {card("TEL;CELL:112"), "TEL", text("112")},
	} {
		if code, body, _ := s.do(eva, "PUT", book+"contacts/odd.vcf", x.data); code/100 != 2 {
			t.Errorf("%s: %d %s", name, code, body)
			continue
		}
		if !strings.Contains(s.searchContacts(x.property, x.condition), "odd.vcf") {
			t.Errorf("%s: the contact is not found", name)
		}
		if strings.Contains(s.searchContacts(x.property, text("other")), "odd.vcf") {
			t.Errorf("%s: the contact matches any text", name)
		}
	}
}

func TestContactUID(t *testing.T) {
	if uid, err := contactUID([]byte("BEGIN:VCARD\nFN:A\nitem1.uid:a\\,b\\;c\nUID:d\nEND:VCARD\n")); err != nil || uid != `a,b\;c` {
		t.Errorf("got %q, %v", uid, err)
	}
	for _, invalid := range []string{"", "BEGIN:VCARD\nFN:A\n", "FN:A\nBEGIN:VCARD\nFN:A\nEND:VCARD\n", "BEGIN:VCARD\nFN:A\nEND:VEVENT\n",
		"BEGIN:VCALENDAR\nFN:A\nEND:VCALENDAR\n", "BEGIN:VCARD\nUID:1\nREV:2\nEND:VCARD\n"} {
		if _, err := contactUID([]byte(invalid)); err == nil {
			t.Errorf("%q is accepted", invalid)
		}
	}
}

func TestColleagueCardKeepsItsBytes(t *testing.T) {
	s := &Server{d: Deps{SplitName: func(string) (given, family string) { return "Eva", "Nová" }}}
	p := eva
	p.Company = "A; B"
	p.Office = "Brno"
	p.Title = `Sales, R\D`
	p.Phone = "1"
	p.Mobile = "2"
	const want = `BEGIN:VCARD
VERSION:3.0
EMAIL;TYPE=WORK:eva@x
EMAIL;TYPE=WORK:nova@x
FN:Eva Nová
N:Nová;Eva;;;
ORG:A\, B;Brno
TEL;TYPE=WORK:1
TEL;TYPE=CELL:2
TITLE:Sales\, R\\D
UID:posthouse-eva@x
END:VCARD
`
	if diff := cmp.Diff(strings.ReplaceAll(want, "\n", "\r\n"), string(s.card(p))); diff != "" {
		t.Error(diff)
	}
}
