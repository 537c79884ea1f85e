package appliance

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/webapp/browsertest"
)

// Reading the status must not signal a change, or a watcher would loop forever.
func TestReadingTheStatusSignalsNoChange(t *testing.T) {
	n, _ := startNode(t, t.TempDir())
	if _, err := n.cluster.Members.Init(t.Context(), apitypes.InitRequest{Domain: "company.test",
		AdminPassword: "correct horse"}); err != nil {
		t.Fatal(err)
	}
	// Fewer than 100 other changes follow the initialization. Each can spoil only one attempt, so no pause is needed.
	for range 100 {
		news := n.life.Changes.Wait()
		if _, err := n.status.Status(t.Context()); err != nil {
			t.Fatal(err)
		}
		select {
		case <-news:
		default:
			return
		}
	}
	t.Error("every read signals a change")
}

// consoleTest is an office with a signed-in administrator and the shared mailbox sales, whose members are anna and hugo.
type consoleTest struct {
	t      *testing.T
	ctx    context.Context
	node   *api.Client
	server *httptest.Server
}

const (
	salesAddress = "sales@company.test"
	salesPage    = "/people/shared?open=" + salesAddress
)

func newConsoleTest(t *testing.T) *consoleTest {
	n, _ := startNode(t, t.TempDir())
	c := &consoleTest{t: t, node: n.API(),
		ctx: apitypes.WithActor(t.Context(), apitypes.Actor{Name: apitypes.LocalActor, Role: apitypes.CompanyAdmin})}
	c.check(api.Init.Do(c.ctx, c.node, apitypes.InitRequest{Domain: "company.test", AdminName: "admin", AdminPassword: "correct horse",
		Decline: apitypes.DefaultProtections()}))
	for _, name := range []string{"anna", "hugo", "ida", "petr"} {
		c.check(api.CreateUser.Do(c.ctx, c.node, apitypes.UserChange{Address: name + "@company.test"}))
	}
	c.check(api.CreateSharedMailbox.Do(c.ctx, c.node,
		apitypes.SharedMailboxChange{Address: salesAddress, Name: new("Sales"), Add: []string{"anna", "hugo"}}))
	console, err := n.newConsole()
	c.check(err)
	c.server = httptest.NewTLSServer(console.PublicHandler())
	t.Cleanup(c.server.Close)
	c.server.Client().Jar, _ = cookiejar.New(nil)
	c.post("/login", url.Values{"name": {"admin"}, "password": {"correct horse"}}, http.StatusOK)
	return c
}

func (c *consoleTest) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *consoleTest) read(response *http.Response, err error) (status int, page string) {
	c.check(err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	c.check(err)
	return response.StatusCode, string(body)
}

func (c *consoleTest) post(path string, form url.Values, want int) string {
	c.t.Helper()
	status, page := c.read(c.server.Client().PostForm(c.server.URL+path, form))
	if status != want {
		c.t.Errorf("%s: status %d, want %d: %s", path, status, want, regexp.MustCompile(`role="alert".*`).FindString(page))
	}
	return page
}

var editFormPattern = regexp.MustCompile(`action="([^"]*)"[^>]*><input type="hidden" name="shown_values" value="([^"]*)"`)

// formsOf returns the visible fields of a page's edit forms, by action.
func (c *consoleTest) formsOf(page string) map[string]url.Values {
	forms := map[string]url.Values{}
	for _, m := range editFormPattern.FindAllStringSubmatch(page, -1) {
		var shown struct{ Values url.Values }
		encoded, err := base64.RawURLEncoding.DecodeString(m[2])
		c.check(errors.Join(err, json.Unmarshal(encoded, &shown)))
		shown.Values.Set("shown_values", m[2])
		forms[m[1]] = shown.Values
	}
	return forms
}

func (c *consoleTest) open(path string) map[string]url.Values {
	_, page := c.read(c.server.Client().Get(c.server.URL + path))
	return c.formsOf(page)
}

func (c *consoleTest) changeSales(name string, add, remove []string) {
	change := apitypes.SharedMailboxChange{Address: salesAddress, Add: add, Remove: remove}
	if name != "" {
		change.Name = &name
	}
	c.check(api.ChangeSharedMailbox.Do(c.ctx, c.node, change))
}

func (c *consoleTest) expectSales(want string) {
	c.t.Helper()
	all, err := api.SharedMailboxes.Call(c.ctx, c.node)
	c.check(err)
	members := strings.Join(slices.Sorted(slices.Values(all[0].Members)), " ")
	if got := all[0].Name + ": " + strings.ReplaceAll(members, "@company.test", ""); got != want {
		c.t.Errorf("the mailbox is %q, want %q", got, want)
	}
}

func TestOpenFormKeepsLaterChangesToASharedMailbox(t *testing.T) {
	c := newConsoleTest(t)
	const action = "/act/shared-set"
	form := c.open(salesPage)[action]
	c.changeSales("", []string{"ida"}, []string{"hugo"})
	form.Set("title", "Sales team")
	c.post(action, form, http.StatusOK)
	c.expectSales("Sales team: anna ida")

	form.Set("members", "hugo@company.test\r\npetr@company.test") // removes anna and adds petr
	c.post(action, form, http.StatusOK)
	c.expectSales("Sales team: ida petr")

	form.Set("title", "Shop")
	page := c.post(action, form, http.StatusConflict)
	c.expectSales("Sales team: ida petr")
	if !strings.Contains(page, "changed “Name” to “Sales team”") || !strings.Contains(page, `name="title" value="Shop"`) {
		t.Errorf("the page does not name the field or has lost the input:\n%s", page)
	}
	again := c.formsOf(page)[action]
	again.Set("title", "Shop")
	c.post(action, again, http.StatusOK)
	c.expectSales("Shop: ida petr")

	c.check(api.DeleteUser.Do(c.ctx, c.node, salesAddress))
	c.post(action, again, http.StatusConflict)
}

func TestOpenFormKeepsLaterChangesToTheSettings(t *testing.T) {
	c := newConsoleTest(t)
	form := c.open("/settings/mail")["/act/settings"]
	c.check(api.ChangeSettings.Do(c.ctx, c.node, apitypes.SettingsChange{Recall: new(false), MaxMessageBytes: new(int64(50_000_000))}))
	form.Set("largest", "5000")
	c.post("/act/settings", form, http.StatusOK)
	if s, err := api.Settings.Call(c.ctx, c.node); err != nil || s.Recall || s.Quota != 5000<<20 || s.MaxMessageBytes != 50_000_000 {
		t.Errorf("got %+v, %v", s, err)
	}
}

func TestUnchangedFormsCanBeSaved(t *testing.T) {
	c := newConsoleTest(t)
	c.check(errors.Join(api.CreateRoom.Do(c.ctx, c.node, apitypes.RoomChange{Address: "room@company.test"}),
		api.PutGroup.Do(c.ctx, c.node, apitypes.GroupChange{Group: apitypes.Group{Address: "a+b@company.test", Members: []string{"anna"}}}),
		api.CreateAlias.Do(c.ctx, c.node, apitypes.Alias{Address: "first.last@company.test", Target: "anna@company.test"}),
		api.CreateMailingList.Do(c.ctx, c.node, apitypes.MailingListChange{Address: "news@company.test", Moderators: &[]string{"anna"}}),
		api.PutDevice.Do(c.ctx, c.node, apitypes.Device{Name: "scanner", Network: "10.0.0.7", Sender: "anna@company.test"}),
		api.SetNamedNetwork.Do(c.ctx, c.node, apitypes.NetworkDefinition{Name: "vpn", Addresses: []string{"10.8.0.0/24"}})))
	for _, path := range []string{"/mail/filter", "/people/retention", "/people/groups?open=a%2Bb@company.test",
		"/rooms?open=room@company.test", "/devices?open=scanner", "/people/aliases?open=first.last@company.test", salesPage,
		"/people/edit?address=anna@company.test", "/people/lists/edit?list=news@company.test", "/system/office?name=hq",
		"/domain/edit?name=company.test", "/settings", "/settings/mail", "/settings/clients", "/settings/alerts", "/updates",
		"/security/administrators", "/security/administrators/edit?name=admin", "/security", "/security/access"} {
		forms := c.open(path)
		if len(forms) == 0 {
			t.Errorf("%s has no edit form", path)
		}
		for action, form := range forms {
			if action != "/act/user-leave" {
				c.post(action, form, http.StatusOK)
			}
		}
	}
	c.expectSales("Sales: anna hugo")
}

func TestPartOpenFormReportsAConflict(t *testing.T) {
	c, b := newConsoleTest(t), browsertest.Start(t)
	b.AllowErrors("409")
	b.Open(c.server.URL + "/login")
	b.Fill("[name=name]", "admin")
	b.Fill("[name=password]", "correct horse\n")
	b.WaitVisible("#state")
	b.Open(c.server.URL + salesPage)
	const form = "[action='/act/shared-set'] "
	b.Click(".edit summary")
	b.Fill(form+"[name=title]", "Shop")
	c.changeSales("Sales team", []string{"ida"}, []string{"hugo"})
	b.Click(form + "button.main")
	b.WaitText(form+"[role=alert]", "changed “Name” to “Sales team”")
	c.expectSales("Sales team: anna ida")
	b.Click(form + "button.main")
	b.WaitText(".said", "Saved.")
	c.expectSales("Shop: anna ida")
}

func TestExpiredAPITokenIsRefused(t *testing.T) {
	n, _ := startNode(t, t.TempDir())
	if _, err := n.cluster.Members.Init(t.Context(), apitypes.InitRequest{Domain: "company.test",
		AdminPassword: "correct horse"}); err != nil {
		t.Fatal(err)
	}
	for lifetime, want := range map[time.Duration]string{time.Hour: "<nil>", 0: "has expired"} {
		token, text, err := credentials.NewToken(rand.Reader, n.state, n.state.Admins()[0], "x", n.now(), n.now().Add(lifetime))
		if err = errors.Join(err, credentials.EditTokens(t.Context(), n.host("test").Company,
			func([]credentials.Token) ([]credentials.Token, error) { return []credentials.Token{token}, nil })); err != nil {
			t.Fatal(err)
		}
		if _, err := n.logins.AuthenticateToken(t.Context(), text, netip.IPv6Loopback()); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("with %v left: %v", lifetime, err)
		}
	}
}

func TestPartAPITokensInTheConsole(t *testing.T) {
	c, b := newConsoleTest(t), browsertest.Start(t)
	c.check(api.CreateAdministrator.Do(c.ctx, c.node,
		apitypes.AdministratorChange{Name: "vera", Password: "correct horse", Role: apitypes.Auditor}))
	status := func(token string) int {
		r, err := http.NewRequest("POST", c.server.URL+api.Prefix+"administrators/tokens", nil)
		c.check(err)
		r.Header.Set("Authorization", "Bearer "+token)
		code, _ := c.read(c.server.Client().Do(r)) // the client's cookie must not make up for a revoked token
		return code
	}
	for _, admin := range []string{"admin", "vera"} {
		b.Open(c.server.URL + "/login?next=/account")
		b.Fill("[name=name]", admin)
		b.Fill("[name=password]", "correct horse\n")
		b.ClickText("a", "Manage API tokens")
		b.ClickText("summary", "New API token")
		b.Fill("[action='/act/api-token-add'] [name=name]", "hr-sync")
		b.ClickText("button", "Create token")
		token := strings.TrimSpace(b.WaitText("pre", "pht_"))
		if got := status(token); got != http.StatusOK {
			t.Errorf("the new token of %s gets %d", admin, got)
		}
		b.ClickText("a", "Back")
		b.WaitText(".needs", "from 127.0.0.1")
		b.ClickText("button", "Revoke…")
		b.ClickText("button", "Revoke API token")
		b.WaitText("main", "None yet.")
		if got := status(token); got != http.StatusForbidden {
			t.Errorf("the revoked token of %s gets %d", admin, got)
		}
	}
}

func TestDomainAdministratorCannotRedirectHigherMailOrAccess(t *testing.T) {
	c := newConsoleTest(t)
	const ida = "ida@company.test"
	c.check(api.CreateAdministrator.Do(c.ctx, c.node,
		apitypes.AdministratorChange{Name: "karel", Password: "correct horse", Role: apitypes.DomainAdmin}))
	karel := apitypes.WithActor(t.Context(), apitypes.Actor{Name: "karel", Role: apitypes.DomainAdmin})
	expectUnchangedIsAccepted := func() {
		t.Helper()
		s, err := api.Settings.Call(karel, c.node)
		c.check(err)
		c.check(api.ChangeSettings.Do(karel, c.node, apitypes.SettingsChange{AdminsFrom: &s.AdminsFrom, Postmaster: &s.Postmaster,
			ClientName: &s.ClientName, Smarthost: &s.Smarthost, Language: new("de")}))
	}
	expectUnchangedIsAccepted()
	c.check(api.ChangeSettings.Do(c.ctx, c.node, apitypes.SettingsChange{AdminsFrom: new("203.0.113.7"), Postmaster: new("anna@company.test"),
		Smarthost: new("relay.example.net"), SmarthostUser: new("company"), SmarthostPassword: new("secret")}))
	expectUnchangedIsAccepted()

	c.check(api.ChangeSettings.Do(karel, c.node, apitypes.SettingsChange{Smarthost: new("other.example.net")})) // a released right

	references, err := api.References.Call(karel, c.node, apitypes.ReferenceQuery{User: "anna@company.test"})
	c.check(err)
	i := slices.IndexFunc(references.References, func(r apitypes.Reference) bool { return r.Kind == apitypes.RefPostmaster })
	errs := []error{
		api.TransferReference.Do(karel, c.node, apitypes.ReferenceTransfer{ReferenceKey: references.References[i].ReferenceKey, To: ida}),
		api.CreateAlias.Do(karel, c.node, apitypes.Alias{Address: "Postmaster@company.test", Target: ida}),
		api.ChangeUser.Do(karel, c.node, apitypes.UserChange{Address: ida, NewAddress: new("postmaster@company.test")})}
	for _, r := range []apitypes.SettingsChange{{AdminsFrom: new("anywhere")}, {AdminsFrom: new("")}, {Postmaster: new(ida)}} {
		errs = append(errs, api.ChangeSettings.Do(karel, c.node, r))
	}
	for i, err := range errs {
		if !strings.Contains(fmt.Sprint(err), "Only a company administrator") {
			t.Errorf("request %d: %v", i, err)
		}
	}

	c.post("/login", url.Values{"name": {"karel"}, "password": {"correct horse"}}, http.StatusOK)
	form := c.open("/settings/mail")["/act/settings"]
	c.post("/act/settings", form, http.StatusOK)
	form.Del("shown_values") // as from a script or an older page
	form.Set("postmaster", "anna@company.test")
	c.post("/act/settings", form, http.StatusOK)
	form.Set("postmaster", ida)
	c.post("/act/settings", form, http.StatusForbidden)
}
