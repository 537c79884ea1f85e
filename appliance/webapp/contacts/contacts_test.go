package contacts

import (
	"bytes"
	"fmt"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/contacts/groups"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/davd"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

var (
	now  = time.Date(2026, 12, 24, 9, 0, 0, 0, time.UTC)
	anna = davd.Principal{Address: "anna@x", Name: "Anna Malá", Mailbox: mesh.MailboxID{1}, Type: "INDIVIDUAL", Office: "praha"}
)

// office has the pages, and CardDAV for Anna's phone.
type office struct {
	testing.TB
	contacts *Contacts
	pages    *http.ServeMux
	phone    *davd.Server
	all      []davd.Principal
}

func newOffice(t testing.TB) *office {
	o := &office{TB: t, pages: http.NewServeMux(), all: []davd.Principal{anna,
		{Address: "david@x", Name: "David Černý", Type: "INDIVIDUAL", Office: "plzen", Title: "Buyer", Phone: "+420 555 000 111", Place: "B 12"},
		{Address: "all@x", Name: "Everybody here", Type: "GROUP"}, {Address: "big@x", Name: "Big room", Type: "ROOM", Office: "praha"}}}
	j := journaltest.NewDisk(t).Open(t)
	clock := func() time.Time { return now }
	kept := rows.New(j, clock)
	if err := j.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	store := calendars.New(calendars.Deps{Rows: kept, Now: clock, Ours: func(string) bool { return false },
		Person: func(m mesh.MailboxID) (calendars.Person, bool) {
			return calendars.Person{Mailbox: m, Address: anna.Address, Zone: time.UTC}, m == anna.Mailbox
		}})
	o.phone = davd.New(davd.Deps{Store: store, Now: clock, All: func() []davd.Principal { return o.all },
		Find: func(a string) (davd.Principal, bool) { return anna, a == anna.Address },
		By:   func(m mesh.MailboxID) (davd.Principal, bool) { return anna, m == anna.Mailbox }})
	hq := parttest.NewOffice(t)
	hq.Calendars, hq.Env.Now = store, clock
	s, err := New(hq.Host(), Deps{
		Groups:  groups.New(groups.Deps{Store: func() *calendars.Store { return store }, Owner: o.owner, Follow: o.follow, Now: clock}),
		Company: func() []davd.Principal { return o.all }})
	if err != nil {
		t.Fatal(err)
	}
	o.contacts = s
	who := portal.User{Address: anna.Address, Name: anna.Name, Mailbox: anna.Mailbox}
	for pattern, page := range s.Pages() {
		o.pages.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { page(w, r, who) })
	}
	return o
}

// ask sends a request to the pages and follows where it leads.
func (o *office) ask(r *http.Request, code int) string {
	o.Helper()
	w := httptest.NewRecorder()
	o.pages.ServeHTTP(w, r)
	if to := w.Header().Get("Location"); w.Code == http.StatusSeeOther {
		return o.get(to, code)
	}
	if w.Code != code {
		o.Fatalf("%s %s: %d, want %d: %s", r.Method, r.URL, w.Code, code, w.Body)
	}
	return w.Body.String()
}

func (o *office) get(path string, code int) string {
	o.Helper()
	return o.ask(httptest.NewRequest("GET", path, nil), code)
}

func (o *office) post(path string, form url.Values, code int) string {
	o.Helper()
	r := httptest.NewRequest("POST", path, strings.NewReader(form.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	return o.ask(r, code)
}

// dav is a request of the phone.
func (o *office) dav(method, path, body string) (int, string) {
	r := httptest.NewRequest(method, "/dav/contacts/anna@x/contacts/"+path, strings.NewReader(body))
	w := httptest.NewRecorder()
	o.phone.ServeHTTP(w, r.WithContext(davd.As(r.Context(), anna)))
	return w.Code, strings.ReplaceAll(w.Body.String(), "\r\n", "\n")
}

var (
	fields = regexp.MustCompile(`name="([\w-]+)" (?:min="\d+" max="\d+" )?value="([^"]*)"`)
	chosen = regexp.MustCompile(`<select name="([\w-]+)"[^§]*?<option value="([^"]*)" selected`)
	names  = regexp.MustCompile(`(?s)class="entry".*?<b>([^<]*)`)
)

// form reads the fields of a page as a browser sends them.
func form(page string) url.Values {
	out := url.Values{}
	_, page, _ = strings.Cut(page, `<main`)
	for _, re := range []*regexp.Regexp{fields, chosen} {
		for _, m := range re.FindAllStringSubmatch(page, -1) {
			out.Add(m[1], strings.ReplaceAll(m[2], "&#43;", "+"))
		}
	}
	return out
}

func listed(page string) (out []string) {
	for _, m := range names.FindAllStringSubmatch(page, -1) {
		out = append(out, m[1])
	}
	return out
}

const ofPhone = `BEGIN:VCARD
VERSION:3.0
UID:4711
N:Králová;Jana;;;
FN:Jana Králová
TEL;type=CELL;type=pref:+420 777 123 456
item1.EMAIL;type=INTERNET:jana@example.org
item1.X-ABLabel:Chata
X-SOCIALPROFILE;type=twitter:jana
END:VCARD
`

func TestAChangeInTheBrowserKeepsWhatThePhoneHasStored(t *testing.T) {
	o := newOffice(t)
	if code, body := o.dav("PUT", "1.vcf", ofPhone); code != http.StatusCreated {
		t.Fatal(code, body)
	}
	f := form(o.get("/contacts/edit?contact=contacts/1.vcf&find=jana", 200))
	f.Set("family", "Nová")
	f.Set("note", "one\r\ntwo")
	page := o.post("/contacts/save", f, 200)
	want := strings.Replace(strings.ReplaceAll(ofPhone, "Králová", "Nová"), "END:", "NOTE:one\\ntwo\nEND:", 1)
	if _, got := o.dav("GET", "1.vcf", ""); got != want {
		t.Errorf("the phone reads\n%s\nwant\n%s", got, want)
	}
	if got := listed(page); !slices.Equal(got, []string{"Jana Nová"}) {
		t.Errorf("the page goes on with %q", got)
	}

	// The form is older than what is stored now: what was typed stays, and a second click saves it.
	f.Set("given", "Johana")
	page = o.post("/contacts/save", f, 422)
	if again := form(page); again.Get("given") != "Johana" || again.Get("tag") == f.Get("tag") {
		t.Errorf("the form has %v", again)
	} else {
		page = o.post("/contacts/save", again, 200)
	}
	if _, got := o.dav("GET", "1.vcf", ""); !strings.Contains(got, "\nFN:Johana Nová\n") {
		t.Errorf("the phone reads\n%s", got)
	}
	undo := regexp.MustCompile(`name="did" value="(\w+)"`)
	o.post("/contacts/undo", url.Values{"did": {undo.FindStringSubmatch(page)[1]}}, 200)
	if _, got := o.dav("GET", "1.vcf", ""); got != want {
		t.Errorf("after Undo the phone reads\n%s", got)
	}

	page = o.post("/contacts/delete", url.Values{"contact": {"contacts/1.vcf"}}, 200)
	if code, _ := o.dav("GET", "1.vcf", ""); code != http.StatusNotFound {
		t.Errorf("what was deleted: %d", code)
	}
	o.get("/contacts?contact=contacts/1.vcf", 404)
	token := undo.FindStringSubmatch(page)[1]
	o.post("/contacts/undo", url.Values{"did": {token}}, 200)
	if _, got := o.dav("GET", "1.vcf", ""); got != want {
		t.Errorf("after Undo the phone reads\n%s", got)
	}
	o.post("/contacts/undo", url.Values{"did": {token}}, 410)

	// A day later, or when the phone has deleted it.
	if code, _ := o.dav("DELETE", "1.vcf", ""); code != http.StatusNoContent {
		t.Errorf("the phone deletes: %d", code)
	}
	if page := o.get("/contacts/deleted", 200); strings.Count(page, "Jana Nová") != 2 { // with the button's name
		t.Errorf("what was deleted: %s", page)
	}
	o.post("/contacts/deleted", url.Values{"contact": {"contacts/1.vcf"}}, 200)
	if _, got := o.dav("GET", "1.vcf", ""); got != want {
		t.Errorf("when it is back the phone reads\n%s", got)
	}
	o.post("/contacts/deleted", url.Values{"contact": {"contacts/1.vcf"}}, 410)
}

func TestAnotherPageOffersANewContact(t *testing.T) {
	o := newOffice(t)
	at := "/contacts/new?name=" + url.QueryEscape(`Jan "Rybář`) + "&address=jan@example.org"
	page := o.get(at, 200)
	f := form(page)
	if f.Get("address") != "jan@example.org" || f.Get("given") != "Jan" || strings.Contains(page, "already") {
		t.Errorf("the form has %v", f)
	}
	f["address"][1] = "no address"
	if page := o.post("/contacts/save", f, 422); !strings.Contains(page, "“no address” is not a valid email address.") {
		t.Error(page)
	}
	f["address"][1] = ""
	o.post("/contacts/save", f, 200)
	if !strings.Contains(o.get(at, 200), "already has this address") {
		t.Error("the contact is offered as a new one again")
	}
	o.post("/contacts/save", url.Values{}, 422)
}

func TestPeopleAreFound(t *testing.T) {
	o := newOffice(t)
	o.dav("PUT", "1.vcf", ofPhone)
	for query, want := range map[string]string{
		"": "[Anna Malá Big room David Černý Everybody here Jana Králová]", "find=kralova": "[Jana Králová]", "find=CERNY+dav": "[David Černý]",
		"find=0777+123": "[Jana Králová]", "find=00420555": "[David Černý]", "find=example.org": "[Jana Králová]", "find=buyer": "[David Černý]",
		"find=nobody": "[]", "office=praha": "[Anna Malá Big room]", "office=praha&find=big": "[Big room]", "only=own": "[Jana Králová]",
		"only=group": "[Everybody here]", "from=900": "[Anna Malá Big room David Černý Everybody here Jana Králová]",
	} {
		if got := fmt.Sprint(listed(o.get("/contacts?"+query, 200))); got != want {
			t.Errorf("%s: %s, want %s", query, got, want)
		}
	}
	page := o.get("/contacts?colleague=david@x", 200)
	for _, want := range []string{`href="/webmail/write?to=david%40x"`, `href="tel:&#43;420555000111"`,
		"plzen, B 12", `href="/plan?who=david%40x"`} {
		if !strings.Contains(page, want) {
			t.Errorf("no %s", want)
		}
	}
	o.get("/contacts?colleague=nobody@x", 404)
}

// send sends a file to the page that imports.
func (o *office) send(text string, code int) string {
	var b bytes.Buffer
	w := multipart.NewWriter(&b)
	p, _ := w.CreateFormFile("file", "contacts.vcf")
	p.Write([]byte(text))
	w.Close()
	r := httptest.NewRequest("POST", "/contacts/import", &b)
	r.Header.Set("Content-Type", w.FormDataContentType())
	return o.ask(r, code)
}

func TestAFileIsShownBeforeItIsImported(t *testing.T) {
	o := newOffice(t)
	o.dav("PUT", "1.vcf", ofPhone)
	page := o.send("\ufeff"+strings.ReplaceAll(ofPhone, "Jana", "<b>Hana")+strings.ReplaceAll(ofPhone, "jana@", "else@")+
		"BEGIN:VCARD\nFN:Petr\nTEL:1\nEND:VCARD\nBEGIN:VCARD\nUID:1\nEND:VCARD\n", 200)
	for _, want := range []string{"1 new contact <", "2 possible duplicates", "1 entry could not be read", "Line 25",
		"&lt;b&gt;Hana Králová"} {
		if !strings.Contains(page, want) {
			t.Errorf("no %q in %s", want, page)
		}
	}
	if got := listed(o.get("/contacts?only=own", 200)); len(got) != 1 {
		t.Errorf("before somebody says yes there are %q", got)
	}
	file := form(page).Get("file")
	page = o.post("/contacts/import/add", url.Values{"file": {file}, "also": {"1", "77"}}, 200)
	if got := fmt.Sprint(listed(page)); got != "[Jana Králová Jana Králová Petr]" || !strings.Contains(page, "2 contacts imported.") {
		t.Errorf("imported: %s", got)
	}
	if _, cards := o.dav("GET", "1.vcf", ""); cards != ofPhone {
		t.Errorf("the one that was there is\n%s", cards)
	}
	all := o.get("/contacts/contacts.vcf", 200)
	if n := strings.Count(all, "X-SOCIALPROFILE;type=twitter:jana\r\n"); n != 2 || strings.Count(all, "\r\nUID:") != 3 {
		t.Errorf("exported: %s", all)
	}
	if table := o.get("/contacts/contacts.csv", 200); strings.Count(table, "Jana,Králová,") != 2 {
		t.Errorf("exported: %s", table)
	}
	o.post("/contacts/undo", url.Values{"did": {form(strings.ReplaceAll(page, "<section", "<main")).Get("did")}}, 200)
	if got := listed(o.get("/contacts?only=own", 200)); len(got) != 1 {
		t.Errorf("after Undo there are %q", got)
	}
	o.send("%PDF-1.7", 422)
	if page := o.post("/contacts/import/add", url.Values{"file": {file}}, 200); !strings.Contains(page, "Choose the file again.") {
		t.Errorf("imported twice: %s", page)
	}
}

// BenchmarkList is a letter typed into the search of a company of 2,000 by somebody with 1,000
// contacts.
func BenchmarkList(b *testing.B) {
	o := newOffice(b)
	for i := range 2000 {
		o.all = append(o.all, davd.Principal{Address: fmt.Sprintf("p%d@x", i), Name: fmt.Sprintf("Jiří Příjmení%d", i), Type: "INDIVIDUAL",
			Office: fmt.Sprint("office ", i%20), Phone: fmt.Sprint("+420 555 ", i), Title: "Buyer"})
	}
	var all strings.Builder
	for i := range 1000 {
		fmt.Fprintf(&all, "BEGIN:VCARD\nFN:Šárka Další%d\nEMAIL:s%d@example.org\nTEL:%d\nEND:VCARD\n", i, i, i)
	}
	o.post("/contacts/import/add", url.Values{"file": {form(o.send(all.String(), 200)).Get("file")}}, 200)
	for b.Loop() {
		if page := o.get("/contacts?find=a", 200); len(listed(page)) != pageSize {
			b.Fatal(page)
		}
	}
}
