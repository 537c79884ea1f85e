package contacts

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/webapp/contacts/card"
)

func wantInPage(t *testing.T, page string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(page, text) {
			_, main, _ := strings.Cut(page, "<main")
			t.Fatalf("%q is missing from %s", text, main)
		}
	}
}

// ambiguousFile is in Windows-1250, but reads like Windows-1252, and its birthday fits two orders.
const ambiguousFile = "Customers\nName;Email;Birthday;Spouse;Phone\nJan Ma\xf1\xe1k;jan@example.org;02/01/1990;Eva;ask Eva\n"

func TestImportAsksBeforeItGuesses(t *testing.T) {
	o := newOffice(t)
	page := o.send(ambiguousFile, 200)
	wantInPage(t, page, "<li>Jan Mañák</li>", `value="windows-1252" selected`, "02/01/1990 = 2 January 1990", "02/01/1990 = 1 February 1990",
		"will not be imported: Spouse", "Phone: <b>ask Eva</b>", "1 row above the column headings")
	values := url.Values{"file": {form(page).Get("file")}, "encoding": {"windows-1252"}}
	wantInPage(t, o.post("/contacts/import/add", values, 422), "Select the date format")

	values.Set("dates", "dmy")
	values.Set("encoding", "windows-1250")
	wantInPage(t, o.post("/contacts/import/add", values, 200), "<li>Jan Mańák</li>", "<td>2 January 1990</td>")
	if stored := o.get("/contacts/contacts.vcf", 200); stored != "" {
		t.Fatalf("imported without a preview in the new encoding: %s", stored)
	}
	wantInPage(t, o.post("/contacts/import/add", values, 200), "1 contact imported.")
	wantInPage(t, o.get("/contacts/contacts.vcf", 200), "FN:Jan Mańák\r\n", "BDAY:1990-01-02\r\n")
}

func TestImportNamesBirthdaysThatDoNotFit(t *testing.T) {
	o := newOffice(t)
	page := o.send("Name,Birthday\nAl,30/06/1985\nBo,06/30/1985\nHÃ©lÃ¨ne", 200)
	wantInPage(t, page, "mixes date formats", "<li>HÃ©lÃ¨ne</li>")
	values := url.Values{"file": {form(page).Get("file")}, "dates": {"dmy"}}
	wantInPage(t, o.post("/contacts/import/add", values, 200), "Bo, Birthday: <b>06/30/1985</b>")
	wantInPage(t, o.post("/contacts/import/add", values, 200), "3 contacts imported.")
}

func TestImportedGroupsKeepTheirMembers(t *testing.T) {
	vcard := func(lines string) string { return "BEGIN:VCARD\nVERSION:3.0\n" + lines + "\nEND:VCARD\n" }
	o := newOffice(t)
	o.dav("PUT", "1.vcf", ofPhone) // Jana Králová, with UID 4711
	file := vcard("UID:g\nFN:Petr\nKIND:group\nMEMBER:urn:uuid:jana\nMEMBER:urn:uuid:4711\nMEMBER:urn:uuid:again") +
		vcard("UID:jana\nFN:Jana Králová") + vcard("UID:4711\nFN:Petr\nCATEGORIES:Golf") + vcard("UID:ota\nFN:Ota") + vcard("UID:again\nFN:Ota")
	members := func(o *office, file string) (exported string, names []string) {
		o.post("/contacts/import/add", url.Values{"file": {form(o.send(file, 200)).Get("file")}}, 200)
		exported = o.get("/contacts/contacts.vcf", 200)
		f, err := card.Open([]byte(exported), card.Options{}, now)
		if err != nil {
			t.Fatal(err)
		}
		nameOf, all := map[string]string{}, []card.Member(nil)
		for e := range f.Entries {
			nameOf[card.MemberKey(e.Card.UID())], all = e.Card.Contact().Name, append(all, e.Card.Members()...)
		}
		for _, member := range all {
			names = append(names, nameOf[member.Key])
		}
		return exported, names
	}
	exported, first := members(o, file)
	_, second := members(newOffice(t), exported)
	if want := []string{"Jana Králová", "Petr", "Ota"}; !slices.Equal(first, want) || !slices.Equal(second, want) {
		t.Errorf("members are %q, and %q after another export and import", first, second)
	}
	wantInPage(t, o.get("/contacts/contacts.csv", 200), ",Golf;Petr,")
}

// TestIntegrationOversizedFilesAreRefusedCheaply counts all allocation, which is an upper bound on the memory in use.
// POSTHOUSE_ALL_LARGE_FILES=1 adds the slower cases.
func TestIntegrationOversizedFilesAreRefusedCheaply(t *testing.T) {
	const table, vcard = "Name,E-mail\nA", "BEGIN:VCARD\nVERSION:3.0\nN"
	utf16 := func(text string) string { return strings.Join(strings.Split(text, ""), "\x00") + "\x00" }
	o := newOffice(t)
	type testCase struct{ name, start, filler, want string }
	cases := []testCase{
		{"commas", table, ",", "Line 2 has more than 500 columns."},
		{"commas in UTF-16", utf16(table), utf16(","), "Line 2 has more than 500 columns."},
		{"quotes", table + ",", `"`, "Line 2 has a value larger than 1"},
		{"line breaks", table, "\n", "more than 10000 rows"},
		{"one cell", table, "x", "Line 2 has a value larger than 1"},
		{"vCard of semicolons", vcard, ";", "more than 2000000 fields"},
		{"vCard of one value", vcard + ":", "x", "The entry is larger than 1 MB."},
		{"empty vCards", "", "BEGIN:VCARD" + strings.Repeat(" ", 20) + "\n", "more than 10000 contacts"},
	}
	if os.Getenv("POSTHOUSE_ALL_LARGE_FILES") != "" {
		cases = append(cases, []testCase{
			{"short rows", table, "\na", "more than 10000 rows"},
			{"one cell that grows in UTF-8", table, "\x80", "more than 40"},
			{"rows without headings", "", strings.Repeat("a,", 499) + strings.Repeat("b", 3000) + "\n", "No contacts were found"},
			{"rows of quotes", "", strings.Repeat(`"`, 1_000_000) + "\n", "No contacts were found"},
		}...)
	}
	for _, c := range cases {
		const head, tail = "--b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a\"\r\n\r\n", "\r\n--b--\r\n"
		filler := bytes.Repeat([]byte(c.filler), (maxFileBytes-len(c.start))/len(c.filler))
		r := httptest.NewRequest("POST", "/contacts/import",
			io.MultiReader(strings.NewReader(head+c.start), bytes.NewReader(filler), strings.NewReader(tail)))
		r.Header.Set("Content-Type", "multipart/form-data; boundary=b")
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		start := time.Now()
		page := o.ask(r, http.StatusUnprocessableEntity)
		runtime.ReadMemStats(&after)
		allocated := after.TotalAlloc - before.TotalAlloc
		t.Logf("%s: %d MB in %v", c.name, allocated/1e6, time.Since(start).Round(time.Millisecond))
		if wantInPage(t, page, c.want); allocated >= 100e6 {
			t.Errorf("%s: %d bytes were allocated", c.name, allocated)
		}
	}
}

func TestSpreadsheetIsImported(t *testing.T) {
	data, err := os.ReadFile(filepath.Join("card", "testdata", "libreoffice.xlsx"))
	if err != nil {
		t.Fatal(err)
	}
	o := newOffice(t)
	page := o.send(string(data), 200)
	wantInPage(t, page, "Jiří Šťastný", "<td>12 April 1985</td>")
	wantInPage(t, o.post("/contacts/import/add", url.Values{"file": {form(page).Get("file")}}, 200), "2 contacts imported.")
}
