package webmail

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"testing"
	"time"

	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/webapp/browsertest"
	"posthouse/appliance/webapp/contacts"
	"posthouse/appliance/webapp/contacts/groups"
	"posthouse/appliance/webapp/outbox/outboxtest"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/davd"
	"posthouse/mesh"
)

// newContactsTest serves the Contacts pages next to the webmail. Anna has two contacts and a colleague.
func newContactsTest(t *testing.T) *composeTest {
	c := &composeTest{T: t, b: browsertest.Start(t)}
	var store *calendars.Store
	getStore := func() *calendars.Store { return store }
	service := groups.New(groups.Deps{Store: getStore, Now: time.Now, Owner: func(string) mesh.ID { return mesh.ID{} }})
	home, _, kept := newWebmail(t, func(d *fakes) {
		mail, err := d.Mail(t.Context(), formUser)
		if err != nil {
			t.Fatal(err)
		}
		c.outbox = outboxtest.New(t, d.Rows(), mail, time.Now)
		d.Outbox, d.Groups = c.outbox.Outbox, service
	})
	store = calendars.New(calendars.Deps{Rows: kept, Now: time.Now, Ours: func(string) bool { return false },
		Person: func(m mesh.MailboxID) (calendars.Person, bool) {
			return calendars.Person{Mailbox: m, Address: formUser.Address, Zone: time.UTC}, true
		}})
	for uid, lines := range map[string]string{"petra": "FN:Novák\\, Petra\nEMAIL:petra@example.net", "otto": "FN:Otto Lind\nTEL:555"} {
		if _, err := store.Write(t.Context(), calendars.Write{Mailbox: formUser.Mailbox, Collection: calendars.DefaultContacts,
			Name: uid + ".vcf", UID: uid, Data: []byte("BEGIN:VCARD\nVERSION:3.0\nUID:" + uid + "\n" + lines + "\nEND:VCARD\n")}); err != nil {
			t.Fatal(err)
		}
	}
	company := []davd.Principal{{Name: "David Novotný", Address: "david@company.test", Type: "INDIVIDUAL", Office: "Praha"}}
	hq := parttest.NewOffice(t)
	hq.Calendars = store
	pages, err := contacts.New(hq.Host(), contacts.Deps{Groups: service, Company: func() []davd.Principal { return company }})
	if err != nil {
		t.Fatal(err)
	}
	target, err := url.Parse(home)
	if err != nil {
		t.Fatal(err)
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	proxy, mux := httputil.NewSingleHostReverseProxy(target), http.NewServeMux()
	proxy.Transport = transport
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	mux.Handle("/", proxy)
	mux.Handle("GET /contacts/static/", pages.Static())
	for pattern, page := range pages.Pages() {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { page(w, r, formUser) })
	}
	front := httptest.NewTLSServer(mux)
	t.Cleanup(func() {
		c.b.Open("about:blank")
		c.b.CheckErrors()
		front.CloseClientConnections()
		front.Close()
		transport.CloseIdleConnections()
	})
	c.url = front.URL
	c.b.Desktop()
	return c
}

func TestPartContactGroupAsRecipient(t *testing.T) {
	c := newContactsTest(t)
	b := c.b
	b.Open(c.url + "/contacts")
	b.ClickText(".list-head a", "New group")
	b.Fill("[name=name]", "Book club")
	b.Fill("[name=members]", "petra, otto")
	b.ClickText("main button", "Save")
	b.WaitText(".members", "no email address")
	b.Fill("[name=members]", "tom@example.net")
	b.Press("Enter")
	b.WaitText(".members li:last-child", "tom@example.net")
	b.Wait(`document.activeElement.name === "members" && document.activeElement.value === ""`)
	b.Click(`[aria-label="Remove tom@example.net"]`)
	b.WaitText("#shown .name", "2 members")
	b.ClickText(".entry", "David Novotný")
	b.ClickText("summary", "Add to group")
	b.ClickText(".toolbar .menu button", "Book club")
	b.ClickText(".memberships a", "Book club")
	b.ClickText(".toolbar button", "Delete")
	b.WaitText(".toast", "deleted")
	b.ClickText(".toast button", "Undo")

	const warning = "These members of the group “Book club” were not added: Otto Lind (no email address)."
	b.ClickText(".toolbar a", "Email group")
	c.wantChips("internal David Novotný", "external Novák, Petra")
	b.WaitText(".compose-notices", warning)

	c.openPage("")
	b.Click("[data-show=bcc]")
	b.Type("book")
	b.ClickText(".compose-options li", "Book club")
	c.wantChips("internal David Novotný", "external Novák, Petra")
	b.WaitText(".compose-notices", warning)
	b.Fill("[name=subject]", "Next book")
	b.Click("[value=send]")
	b.WaitText(".did", "sent")
	if err := c.outbox.Flush(t.Context(), formUser.Mailbox); err != nil {
		t.Fatal(err)
	}
	if sent := c.outbox.Queue.Submitted(); len(sent) != 1 || !slices.Equal(sent[0].To, []string{"david@company.test", "petra@example.net"}) {
		t.Errorf("sent: %+v", sent)
	}
}
