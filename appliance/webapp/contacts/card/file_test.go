package card

import (
	"bytes"
	"encoding/csv"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
)

// readFile returns the entries of a file and its ignored columns.
func readFile(data []byte, o Options) ([]Entry, []string, error) {
	f, err := Open(data, o, now)
	if err != nil {
		return nil, nil, err
	}
	return slices.Collect(f.Entries), f.IgnoredColumns, nil
}

// summarize returns everything that an import stores or reports, one line for each entry.
func summarize(data []byte, o Options) string {
	entries, ignored, err := readFile(data, o)
	if err != nil {
		return err.Error()
	}
	var lines []string
	for _, e := range entries {
		if e.Err != nil {
			lines = append(lines, fmt.Sprintf("line %d: %v", e.Line, e.Err))
			continue
		}
		stored, err := Read(e.Card.Prepared("1").Bytes())
		if err != nil {
			return err.Error()
		}
		c := stored.Contact()
		fields := []string{c.Name, c.Company, c.Title}
		for _, l := range slices.Concat(c.Addresses, c.Phones) {
			fields = append(fields, strings.TrimSpace(l.Value+" "+l.Kind))
		}
		for _, a := range stored.PostalAddresses() {
			fields = append(fields, strings.Join([]string{a.Street, a.City, a.Region, a.Code, a.Country, a.Kind}, "/"))
		}
		if d := c.Birthday; d.Day > 0 {
			fields = append(fields, fmt.Sprintf("%04d-%02d-%02d", d.Year, d.Month, d.Day))
		}
		fields = append(fields, c.Note, strings.Join(stored.Categories(), "+"))
		for _, o := range e.Omitted {
			fields = append(fields, "omitted "+o.Value)
		}
		if e.OpenBirthday != "" {
			fields = append(fields, "open "+e.OpenBirthday)
		}
		lines = append(lines, strings.Join(slices.DeleteFunc(fields, func(s string) bool { return s == "" }), "|"))
	}
	if ignored != nil {
		lines = append(lines, "ignored "+strings.Join(ignored, ","))
	}
	return strings.Join(lines, "\n")
}

func readTestdata(t testing.TB, name string) []byte {
	data, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func TestSampleFiles(t *testing.T) {
	const calc = "Jiří Šťastný|jiri@example.org|420777123456 mobile|1985-04-12|one; \"two\"\nthree, four\n" +
		"Růžena Černá|ruzena@example.org|0170 123456 mobile|1990-06-30"
	for name, want := range map[string]string{
		"declared-windows-1252.vcf": "Hélène Muñoz|hm@example.net",
		"carriage-returns.csv":      "Ivo Test|ivo@example.org",
		"title-row.csv":             "Ivo Test|ivo@example.org",
		"day-first.csv":             "Filip Leden|filip@example.org|1990-01-02\nGita Cerven|gita@example.org|1985-06-30",
		"libreoffice.ods":           calc, "libreoffice.xlsx": calc, "libreoffice-utf-16.csv": calc,
		"libreoffice-windows-1250.csv": calc, "libreoffice-iso-8859-2.csv": calc,
	} {
		if got := summarize(readTestdata(t, name), Options{}); got != want {
			t.Errorf("%s:\n%s\nwant:\n%s", name, got, want)
		}
	}
}

// exportRows gives, for each program in headings.txt, the cells of one contact as heading=value.
var exportRows = map[string]string{
	"Outlook classic, English": outlookRow + "|Birthday=4/23/1985|Anniversary=0/0/00|Categories=Golf;Key accounts|E-mail Type=SMTP|" +
		"E-mail Display Name=GIVEN (a@example.org)|Gender=Unspecified|Priority=Normal|Private=False|Sensitivity=Normal|Initials=A.B.",
	"Outlook on the web": outlookRow + "|Birthday=04/23/1985",
	"Outlook classic, German": "Vorname=GIVEN|Nachname=FAMILY|Firma=Acme, Inc.|Position=Buyer|E-Mail-Adresse=a@example.org|" +
		"E-Mail-Typ=SMTP|E-Mail 2: Adresse=b@example.org|Telefon geschäftlich=+49 1|Mobiltelefon=0170 2|Straße geschäftlich=Main 5|" +
		"Ort geschäftlich=Brno|Region geschäftlich=JM|Postleitzahl geschäftlich=01067|Land/Region geschäftlich=CZ|Geburtstag=23.4.1985|" +
		"Jahrestag=0.0.00|Kategorien=Golf;Key accounts|Notizen=NOTE|Geschlecht=Keine Angabe|Priorität=Normal|Privat=Aus",
	"Outlook classic, Czech": "Jméno=GIVEN|Příjmení=FAMILY|Společnost=Acme, Inc.|Funkce=Buyer|E-mailová adresa=a@example.org|" +
		"Typ e-mailu=SMTP|E-mailová adresa 2=b@example.org|Telefon (zam.)=+49 1|Mobilní telefon=0170 2|Ulice (zam.)=Main 5|" +
		"Město (zam.)=Brno|Země (zam.)=JM|PSČ (zam.)=01067|Země (zaměstnání)=CZ|Narozeniny=23.4.1985|Výročí=0.0.00|" +
		"Kategorie=Golf;Key accounts|Poznámky=NOTE|Pohlaví=Neznámé|Priorita=Střední|Soukromé=False|Utajení=Normální",
	"Google": googleRow + "|First Name=GIVEN|Last Name=FAMILY|Organization Name=Acme, Inc.|Organization Title=Buyer|" +
		"Labels=Golf ::: Key accounts ::: * myContacts|E-mail 1 - Label=* Other|Phone 1 - Label=Work|Phone 2 - Label=Mobile|" +
		"Address 1 - Label=Work",
	"Google, old": googleRow + "|Name=GIVEN FAMILY|Given Name=GIVEN|Family Name=FAMILY|Organization 1 - Name=Acme, Inc.|" +
		"Organization 1 - Title=Buyer|Group Membership=* myContacts ::: Golf ::: Key accounts|E-mail 1 - Type=* |Phone 1 - Type=Work|" +
		"Phone 2 - Type=Mobile|Address 1 - Type=Work",
}

const (
	outlookRow = "First Name=GIVEN|Last Name=FAMILY|Company=Acme, Inc.|Job Title=Buyer|E-mail Address=a@example.org|" +
		"E-mail 2 Address=b@example.org|Business Phone=+49 1|Mobile Phone=0170 2|Business Street=Main 5|Business City=Brno|" +
		"Business State=JM|Business Postal Code=01067|Business Country/Region=CZ|Notes=NOTE"
	googleRow = "Birthday=1985-04-23|Notes=NOTE|E-mail 1 - Value=a@example.org ::: b@example.org|Phone 1 - Value=+49 1|" +
		"Phone 2 - Value=0170 2|Address 1 - Formatted=Main 5\nBrno|Address 1 - Street=Main 5|Address 1 - City=Brno|" +
		"Address 1 - Region=JM|Address 1 - Postal Code=01067|Address 1 - Country=CZ"
)

// TestExportMatrix requires the exact contact from every combination, and that the user is asked
// to check every encoding that was guessed.
func TestExportMatrix(t *testing.T) {
	const note = "one; \"two\"\nthree, four"
	encodings := []struct {
		encoding      encoding.Encoding
		given, family string
	}{
		{unicode.UTF8, "Jiří", "Петров"}, {unicode.UTF8BOM, "Jiří", "Muñoz"},
		{unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), "Jiří", "山田"},
		{unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM), "Jiří", "Muñoz"},
		{charmap.Windows1250, "Jiří", "Šťastný"}, {charmap.ISO8859_2, "Tomáš", "Žák"}, {charmap.CodePage852, "Jiří", "Šťastný"},
		{charmap.Windows1252, "Hélène", "Muñoz"}, {charmap.Macintosh, "José", "Núñez"},
		{charmap.Windows1251, "Иван", "Петров"}, {charmap.KOI8R, "Иван", "Петров"},
	}
	files := 0
	for line := range strings.Lines(string(readTestdata(t, "headings.txt"))) {
		program, list, _ := strings.Cut(strings.TrimSpace(line), "=")
		headings := strings.Split(list, ",")
		for _, e := range encodings {
			fill, row := strings.NewReplacer("GIVEN", e.given, "FAMILY", e.family, "NOTE", note), make([]string, len(headings))
			for pair := range strings.SplitSeq(exportRows[program], "|") {
				heading, value, _ := strings.Cut(pair, "=")
				row[slices.Index(headings, heading)] = fill.Replace(value)
			}
			want := fill.Replace("GIVEN FAMILY|Acme, Inc.|Buyer|a@example.org|b@example.org|+49 1 work|0170 2 mobile|" +
				"Main 5/Brno/JM/01067/CZ/work|1985-04-23|NOTE")
			if program != "Outlook on the web" { // which exports no categories
				want += "|Golf+Key accounts"
			}
			for _, separator := range ",;\t" {
				for _, lineEnd := range []string{"\r\n", "\n", "\r"} {
					var text strings.Builder
					w := csv.NewWriter(&text)
					w.Comma = separator
					w.WriteAll([][]string{headings, row})
					data, err := e.encoding.NewEncoder().Bytes([]byte(strings.ReplaceAll(text.String(), "\n", lineEnd)))
					if err != nil {
						continue // the headings have letters that this encoding lacks
					}
					files++
					if got := summarize(data, Options{}); got != want {
						t.Fatalf("%s, %v, %q, %q:\n%s\nwant:\n%s", program, e.encoding, separator, lineEnd, got, want)
					}
					f, _ := Open(data, Options{}, now)
					if _, isGuess := e.encoding.(*charmap.Charmap); isGuess != (f.GuessedEncoding != "") {
						t.Errorf("%s, %v: guessed %q", program, e.encoding, f.GuessedEncoding)
					}
				}
			}
		}
	}
	if files != 540 {
		t.Errorf("%d files were tested", files)
	}
}

func TestBirthdayColumn(t *testing.T) {
	for _, c := range []struct {
		values   string
		selected DateOrder
		choices  int
		want     string
	}{
		{"02/01/1990|06/30/1985", "", 0, "1990-02-01|1985-06-30"},
		{"02/01/1990|30/06/1985", MonthFirst, 0, "1990-01-02|1985-06-30"},
		{"02/01/1990|1985-06-03", "", 2, "open 02/01/1990|1985-06-03"},
		{"02/01/1990|0/0/00|1/1/4501", DayFirst, 2, "1990-01-02||"},
		{"02/01/1990", MonthFirst, 2, "1990-02-01"},
		{"02/02/1990", "", 0, "1990-02-02"},
		{"2. 1. 1990|3.4.", "", 2, "1990-01-02|0000-04-03"},
		{"30/06/1985|06/30/1985", "", 2, "open 30/06/1985|open 06/30/1985"},
		{"30/06/1985|06/30/1985", DayFirst, 2, "1985-06-30|omitted 06/30/1985"},
		{"6/30/85|1/2/05|12/24/26|12/25/26", "", 0, "1985-06-30|2005-01-02|2026-12-24|1926-12-25"},
		{"85-04-12|05-01-02", "", 0, "1985-04-12|2005-01-02"},
		{"05-01-02", "", 3, "open 05-01-02"},
		{"12-Apr-85|April 3rd, 1985|1. července 1990|2. März 1990", "", 0, "1985-04-12|1985-04-03|1990-07-01|1990-03-02"},
		{"--04-12|19850412|1985/04/12|4/23/1985 12:00:00 AM", "", 0, "0000-04-12|1985-04-12|1985-04-12|1985-04-23"},
		{"31.2.1990|31149|spring|1985-04", "", 0, "omitted 31.2.1990|omitted 31149|omitted spring|omitted 1985-04"},
	} {
		data, o := []byte("Name;Birthday\nA;"+strings.ReplaceAll(c.values, "|", "\nA;")), Options{DateOrder: c.selected}
		f, err := Open(data, o, now)
		if err != nil {
			t.Fatal(err)
		}
		got := strings.NewReplacer("\nA|", "|", "\nA", "|").Replace("\n" + summarize(data, o))[1:]
		if got != c.want || len(f.Dates.Readings) != c.choices {
			t.Errorf("%s as %q: %s with %d choices, want %s with %d", c.values, c.selected, got, len(f.Dates.Readings), c.want, c.choices)
		}
	}
}

func TestIrregularFiles(t *testing.T) {
	const vcard = "BEGIN:VCARD\nVERSION:2.1\n"
	for text, want := range map[string]string{
		"Phone list\nsep\nName;Vorname;Tel.\nWeiß;Jo;1\nName;Vorname;Tel.\nKurz;Al;2": "Jo Weiß|1\nAl Kurz|2",

		"sep=;\nName;Email\nNovak, Jan;Jan <j@x.org>, k@x.org": "Jan Novak|j@x.org|k@x.org",
		"Name,Title,Ethnicity\nAl,Buyer,x":                     "Al|Buyer\nignored Ethnicity",
		"Name,Title,Gender\nAl,Dr.,Male":                       "Dr. Al\nignored Gender",
		"Name,Email,Phone\nAl,al b@x.org,4.20777E+11":          "Al|omitted al b@x.org|omitted 4.20777E+11",
		"Name,,Phone,Pager\nAl,x,ask Bo,5":                     "Al|5 Pager|omitted x|omitted ask Bo",
		"Name,Address,City\nAl,Main 5,Brno\nBo,b@x.org":        "Al|Main 5/Brno////\nBo|b@x.org",
		"Name,Company\nAl,Acme, Inc.\n\"Bo,Acme\nCy,A":         fmt.Sprintf("line 2: %v\nline 3: %v\nCy|A", ErrExtraCells, ErrOpenQuote),
		"Name,Notes\nAl,\"\nBEGIN:VCARD\"":                     "Al|BEGIN:VCARD",
		"Name\nA\x00l\n-----":                                  "A l\nline 3: " + ErrNothing.Error(),
		"Name,Email\n":                                         ErrFile.Error(),
		"Al,al@gmail.com\nBo,bo@gmail.com":                     ErrFile.Error(),

		"Name,E-mail Address,E-mail Display Name\nAl,/o=Acme/cn=al,Al (al@x.org)":                     "Al|al@x.org",
		"Name,Phone 1 - Label,Phone 1 - Value\nAl,Cottage,1 ::: 2":                                    "Al|1 Cottage|2 Cottage",
		"Name,Address 1 - Street,Address 1 - City\nAl,A 1 ::: B 2,Brno ::: Linz":                      "Al|A 1/Brno////|B 2/Linz////",
		vcard + "FN;CHARSET=windows-1251:\xc8\xe2\xe0\xed\nORG;CHARSET=ISO-8859-2:\xa9koda":           "Иван|Škoda",
		vcard + "FN;CHARSET=UTF-8;QUOTED-PRINTABLE:Ji=C5=\n=99=C3=AD\nNOTE;QUOTED-PRINTABLE:a=b=0Ac":  "Jiří|a=b\nc",
		vcard + "FN;ENCODING=QUOTED-PRINTABLE:H=E9l=E8ne\nCATEGORIES:A,B\nnot a property":             "Hélène|A+B|omitted not a property",
		"BEGIN:VCARD\rFN:Ji\xc5\r \x99\xc3\xad\rEND:VCARDBEGIN:VCARD\rFN;CHARSET=cp1250:M\xcd\x8aA\r": "Jiří\nMÍŠA",
	} {
		if got := summarize([]byte(text), Options{}); got != want {
			t.Errorf("%q:\n%s\nwant:\n%s", text, got, want)
		}
	}
}

func TestExportedTableKeepsGroupsAndAddresses(t *testing.T) {
	jana, team := read(t, iphone), NewGroup("g", "R;D")
	jana.ReplaceCategory("", "Golf")
	jana.SetPostalAddresses(append(jana.PostalAddresses(), Postal{Street: "Main 1", City: "Linz", Kind: Home}))
	team.AddMember(jana.UID(), "Jana")
	var b bytes.Buffer
	if err := WriteTable(&b, []Card{team, jana}); err != nil {
		t.Fatal(err)
	}
	const want = "Ing. Jana Marie Králová|Acme, s.r.o.|jana@example.org|chata@example.org|+420 777 123 456 mobile|+420 555 000 000|" +
		"Dlouhá 5/Brno//602 00/Česko/home|Main 1/Linz////home|0000-04-12|první\ndruhá, třetí|Golf+R;D"
	if got := summarize(b.Bytes(), Options{}); got != want {
		t.Errorf("%s\nwant:\n%s", got, want)
	}
}

// FuzzOpen checks that every contact that a preview accepts can be stored and read again.
func FuzzOpen(f *testing.F) {
	for _, name := range []string{"declared-windows-1252.vcf", "day-first.csv", "libreoffice-utf-16.csv", "libreoffice.xlsx"} {
		f.Add(readTestdata(f, name))
	}
	f.Add([]byte(iphone))
	f.Add([]byte("Name;Title;Labels;Phone 1 - Label;Phone 1 - Value;Address 1 - City;Web Page;Birthday\nA;B;C;D;1 ::: 2;E;F;1/2/03"))
	f.Add([]byte("BEGIN:VCARD\nN;ENCODING=QUOTED-PRINTABLE:=\n=41\nAGENT:\nBEGIN:VCARD\nEND:VCARD\nFN:a\nEND:VCARD"))
	f.Fuzz(func(t *testing.T, data []byte) {
		entries, _, _ := readFile(data, Options{})
		for _, e := range entries {
			if e.Err == nil {
				stored := e.Card.Prepared("1").Bytes()
				if _, err := Read(stored); err != nil {
					t.Fatalf("%v: %q", err, stored)
				}
			}
		}
	})
}
