package signatures

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"html"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/users/portal"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

const annaAddress, salesAddress = "anna@company.test", "sales@company.test"

var anna = portal.User{Address: annaAddress, Mailbox: mesh.MailboxID{1}}

// imageTag returns an embedded GIF image of the given size.
func imageTag(sizeBytes int) string {
	return `<img src="data:image/gif;base64,` + base64.StdEncoding.EncodeToString([]byte("GIF89a"+strings.Repeat("x", sizeBytes-6))) + `">`
}

type fixture struct {
	*testing.T
	s       *Service
	rows    *rows.Store
	senders []string
}

func newFixture(t *testing.T) *fixture {
	j := journaltest.NewDisk(t).Open(t)
	f := &fixture{T: t, rows: rows.New(j, time.Now), senders: []string{annaAddress, salesAddress}}
	f.must(j.Start(t.Context()))
	var err error
	f.s, err = New(Deps{Rows: func() *rows.Store { return f.rows }, Senders: func(portal.User) []string { return f.senders },
		Key:     func(address string) string { return "key-" + address },
		Default: func(portal.User) (string, error) { return "Anna <Hill>", nil }, Log: slog.New(slog.DiscardHandler)})
	f.must(err)
	return f
}

func (f *fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// request gets the page or, if there is a form, posts it.
func (f *fixture) request(query string, form url.Values, code int, texts ...string) {
	f.Helper()
	w := httptest.NewRecorder()
	if form == nil {
		f.s.ServePage(w, httptest.NewRequest(http.MethodGet, "/me?signature="+query, nil), anna)
	} else {
		r := httptest.NewRequest(http.MethodPost, "/me/signature?signature="+query, strings.NewReader(form.Encode()))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		f.s.HandleForm(w, r, anna)
	}
	page := html.UnescapeString(w.Body.String())
	if w.Code != code {
		f.Fatalf("status %d, want %d:\n%s", w.Code, code, page)
	}
	for _, text := range texts {
		if !strings.Contains(page, text) {
			f.Errorf("no %q in:\n%s", text, page)
		}
	}
}

func (f *fixture) save(query, field, value string) {
	f.Helper()
	f.request(query, url.Values{field: {value}}, http.StatusSeeOther)
}

func (f *fixture) wantOwn(address string, want compose.Signature, wantOwn bool) {
	f.Helper()
	own, err := f.s.Own(anna)
	f.must(err)
	if got, ok := own[address]; got != want || ok != wantOwn {
		f.Errorf("%s has %+v, %v; want %+v, %v", address, got, ok, want, wantOwn)
	}
}

func TestEachAddressHasItsOwnSignatureOrTheDefault(t *testing.T) {
	f := newFixture(t)
	f.request("", nil, http.StatusOK, "<h2>"+annaAddress, "Anna <Hill></textarea>", "uses your default signature")
	body := `<div><b>Sales</b></div><div><a href="https://company.test/shop">Shop</a>` + imageTag(9) + `</div>`
	f.save(salesAddress, "html", "<div><br></div>"+body+"<script>x()</script><div><br></div>")
	f.wantOwn(salesAddress, compose.Signature{Text: "Sales\nShop <https://company.test/shop>", HTML: "<div>" + body + "</div>"}, true)
	f.wantOwn(annaAddress, compose.Signature{}, false)
	f.request(annaAddress+"&copy="+salesAddress, nil, http.StatusOK, "<h2>"+annaAddress, body)

	f.save(salesAddress, "html", "<div><b> </b><br></div>")
	f.wantOwn(salesAddress, compose.Signature{}, true)
	f.save(salesAddress, "remove", "yes")
	f.wantOwn(salesAddress, compose.Signature{}, false)
}

func TestPlainFieldKeepsFormattingUnlessEdited(t *testing.T) {
	f := newFixture(t)
	f.save(salesAddress, "html", "<b>Sales</b><br>Hall 2")
	f.save(annaAddress+"&copy="+salesAddress, "text", "Sales\r\nHall 2")
	f.wantOwn(annaAddress, compose.Signature{Text: "Sales\nHall 2", HTML: "<div><b>Sales</b><br>Hall 2</div>"}, true)
	f.save(annaAddress, "text", "<b>Anna</b>\r\n\r\nHall 2")
	f.wantOwn(annaAddress, compose.Signature{Text: "<b>Anna</b>\n\nHall 2"}, true)
}

func TestRefusalsNameTheLimitAndChangeNothing(t *testing.T) {
	f := newFixture(t)
	f.save(annaAddress, "html", imageTag(maxImageBytes))
	f.save(annaAddress, "text", "Anna")
	for want, body := range map[string]string{
		"can total at most 200 KB": imageTag(maxImageBytes-9) + imageTag(10),
		"can be at most 50 KB":     strings.Repeat("x", maxMarkupBytes+1),
		"at most 10 images":        strings.Repeat(`<img src="https://company.test/a.png">`, maxImages+1),
		"50 KB of text and 200 KB": strings.Repeat("x", maxFormBytes),
		`"alert">An image must be`: `<img src="data:image/png;base64,` + base64.StdEncoding.EncodeToString([]byte("<svg></svg>")) + `">`,
	} {
		f.request(annaAddress, url.Values{"html": {body}}, http.StatusUnprocessableEntity, want)
	}
	f.request(annaAddress, url.Values{}, http.StatusBadRequest)
	f.request("petr@company.test", url.Values{"text": {"Petr"}}, http.StatusUnprocessableEntity, "You cannot send from this address.")
	f.wantOwn(annaAddress, compose.Signature{Text: "Anna"}, true)

	for i := range maxSignatures - 1 {
		f.senders = append(f.senders, fmt.Sprintf("alias%d@company.test", i))
		f.save(f.senders[len(f.senders)-1], "text", "Alias")
	}
	f.request(salesAddress, url.Values{"text": {"Typed words"}}, http.StatusUnprocessableEntity, "at most 30 signatures", "Typed words")
	f.save(annaAddress, "text", "Still editable")
}

func TestSignatureOfAFormerAddressStaysUntilRemoved(t *testing.T) {
	f := newFixture(t)
	f.save(salesAddress, "text", "Sales")
	f.senders = f.senders[:1]
	f.wantOwn(salesAddress, compose.Signature{}, false)
	f.request("key-"+salesAddress, nil, http.StatusOK, "You can no longer send", "<pre>Sales")
	f.request(salesAddress, url.Values{"text": {"Other"}}, http.StatusUnprocessableEntity)
	f.senders = f.senders[:2]
	f.wantOwn(salesAddress, compose.Signature{Text: "Sales"}, true)
	f.senders = f.senders[:1]
	f.save("key-"+salesAddress, "remove", "yes")
	f.senders = f.senders[:2]
	f.wantOwn(salesAddress, compose.Signature{}, false)
}

// newCompany returns a company whose user Anna also has the address sales, and a function that changes it.
func newCompany(f *fixture, d domain.Domain, user mesh.ID) (*domain.Machine, func(domain.Body)) {
	state, index := domain.NewMachine(), uint64(0)
	apply := func(body domain.Body) {
		f.Helper()
		index++
		c := domain.Command{ID: identity.NewID(), Actor: "admin", Via: 1, At: domain.TimeOf(time.Now()), Body: body}
		if r, err := state.ApplyResult(index, 1, c.Encode()); err != nil || r.Code != domain.OK {
			f.Fatalf("%+v %v", r, err)
		}
	}
	key, _, err := identity.LoadOrCreate(f.TempDir()+"/node.key", rand.Reader)
	f.must(err)
	ring := identity.Keyring{Key: key, Node: 1}
	state.SetKeyring(ring)
	candidates, err := domain.NewCandidateKey(ring, key.SealKey())
	f.must(err)
	admin := domain.Admin{ID: identity.NewID(), Name: "admin"}
	admin.Verifier, err = domain.SealForCandidates(ring, admin.ID, []byte("secret"), candidates)
	f.must(err)
	apply(&domain.Found{Lineage: mesh.ID{1}, Domain: d, Admin: admin, Key: *candidates,
		User: domain.User{ID: user, Mailbox: anna.Mailbox, Address: annaAddress, Home: 1},
		Node: domain.AdmitNode{ID: 1, Name: "hq", Key: key.Hash(), Seal: key.SealKey(), Voter: true, Level: domain.Level}})
	apply(&domain.UpdateUser{User: user, Aliases: &[]string{salesAddress}})
	return state, apply
}

// Keys are stored, so the expected values must never change.
func TestKeyFollowsRenames(t *testing.T) {
	const userID, domainID = "02000000000000000000000000000000", "03000000000000000000000000000000"
	d, user := domain.Domain{ID: mesh.ID{3}, Name: "company.test"}, mesh.ID{2}
	state, apply := newCompany(newFixture(t), d, user)
	check := func(primary, host string) {
		t.Helper()
		for address, want := range map[string]string{
			primary + "@" + host: userID, "Sales@" + host: userID + "/sales@" + domainID,
			"nobody@" + host: "nobody@" + domainID, "Anna@example.net": "anna@example.net",
		} {
			if got := Key(state, address); got != want {
				t.Errorf("%s has the key %s, want %s", address, got, want)
			}
		}
	}
	check("anna", "company.test")
	apply(&domain.UpdateUser{User: user, Address: new("hill@company.test"), Aliases: &[]string{salesAddress}})
	apply(&domain.CreateUser{User: domain.User{ID: mesh.ID{4}, Mailbox: mesh.MailboxID{4}, Address: annaAddress, Home: 1}})
	if check("hill", "company.test"); Key(state, annaAddress) == userID {
		t.Error("the next owner of an address has the same key")
	}
	d.Name = "new.test"
	apply(&domain.PutDomain{Domain: d})
	check("hill", "new.test")
	check("hill", "company.test")
}

func FuzzClean(f *testing.F) {
	for _, seed := range []string{"", "<b>Anna</b>" + imageTag(9), `<a href="javascript:x()" onclick="x()">a</a><script>x()</script>`,
		`<img src="file:///logo.png">`, `<table><td><img src="https://company.test/a.png" onerror=x()>`, "\xff<div><br></div>"} {
		f.Add(seed)
	}
	active := regexp.MustCompile(`<(?:script|style|svg|iframe)|<\w+(?: [\w-]+="[^"]*")* (?:on\w+=|href="javascript:)`)
	source := regexp.MustCompile(`<img src="([^"]*)"`)
	f.Fuzz(func(t *testing.T, text string) {
		got, _ := clean(text)
		if active.MatchString(got) || len(got) > maxMarkupBytes+2*maxImageBytes {
			t.Fatalf("unsafe or too large: %q", got)
		}
		for _, m := range source.FindAllStringSubmatch(got, -1) {
			if url, _ := embeddedImage(m[1]); url != m[1] && !compose.IsRemoteImage(html.UnescapeString(m[1])) {
				t.Fatalf("image source %q", m[1])
			}
		}
	})
}
