package footers

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

const (
	hq   = mesh.NodeID(1)
	anna = "anna@company.test"
)

// testCompany has one office, the domain company.test with the alias firma.test, and the user Anna.
type testCompany struct {
	*Service
	*parttest.Office
	t      *testing.T
	annaID mesh.ID
}

func newCompany(t *testing.T) *testCompany {
	o := parttest.NewOffice(t)
	c := &testCompany{Service: New(o.Host()), Office: o, t: t, annaID: o.User("anna").ID}
	c.Apply(&domain.UpdateUser{User: c.annaID, Name: new("Anna"),
		Attributes: map[string]string{accounts.JobTitleAttribute.Name: "Head\r\n of sales", accounts.PhoneAttribute.Name: "123"}})
	c.Apply(&domain.PutDomain{Domain: domain.Domain{ID: mesh.ID{2}, Name: "company.test", Aliases: []string{"firma.test"}}})
	return c
}

func (c *testCompany) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *testCompany) set(name, text string) error {
	_, err := c.Set(c.t.Context(), apitypes.FooterChange{Domain: name, Template: apitypes.FooterTemplate{Text: text}})
	return err
}

type stringBody string

func (b stringBody) Size() int64 { return int64(len(b)) }

func (b stringBody) Open() (transport.BodyReader, error) {
	return struct {
		*strings.Reader
		io.Closer
	}{strings.NewReader(string(b)), io.NopCloser(nil)}, nil
}

// legFrom returns a message that Anna has submitted with that From field.
func legFrom(from string) *transport.Leg {
	return &transport.Leg{Dest: transport.Destination{Scope: transport.ScopeOutside, Domain: "example.net"},
		Envelope: transport.Envelope{Origin: transport.OriginSubmission, From: anna, Login: anna},
		Body:     stringBody("From: " + from + "\r\n\r\nHello\r\n")}
}

// footerOf returns what Edit adds to a leg from legFrom.
func (c *testCompany) footerOf(leg *transport.Leg) string {
	body, err := c.Edit(leg)
	if c.must(err); body == nil {
		return ""
	}
	r, err := body.Open()
	c.must(err)
	message, err := io.ReadAll(r)
	c.must(err)
	_, footer, _ := strings.Cut(string(message), "Hello")
	return strings.TrimSpace(footer)
}

func TestOnlyExternalMailOfUsersAndDevicesGetsAFooter(t *testing.T) {
	c := newCompany(t)
	if got := c.footerOf(legFrom(anna)); got != "" {
		t.Errorf("before a footer is set: %q", got)
	}
	c.must(c.set("company.test", "Ltd"))
	for name, x := range map[string]struct {
		change func(*transport.Leg)
		want   string
	}{
		"user":            {func(*transport.Leg) {}, "Ltd"},
		"device":          {func(l *transport.Leg) { l.Envelope.Origin = transport.OriginDevice }, "Ltd"},
		"Internet mail":   {func(l *transport.Leg) { l.Envelope.Origin = transport.OriginOutside }, ""},
		"system message":  {func(l *transport.Leg) { l.Envelope.Origin = transport.OriginLocal }, ""},
		"automatic reply": {func(l *transport.Leg) { l.Envelope.From = "" }, ""},
		"forwarded":       {func(l *transport.Leg) { l.Envelope.Original = transport.MessageID{1} }, ""},
		"list":            {func(l *transport.Leg) { l.Envelope.List = "news@company.test" }, ""},
		"old server":      {func(l *transport.Leg) { l.Dest.Domain = "firma.test" }, ""},
	} {
		leg := legFrom(anna)
		if x.change(leg); c.footerOf(leg) != x.want {
			t.Errorf("%s: got %q, want %q", name, c.footerOf(leg), x.want)
		}
	}
}

func TestFooterDescribesTheFromAddress(t *testing.T) {
	c := newCompany(t)
	c.Apply(&domain.PutDomain{Domain: domain.Domain{ID: mesh.ID{3}, Name: "other.test"}})
	c.Apply(&domain.CreateUser{User: domain.User{ID: mesh.ID{4}, Mailbox: mesh.MailboxID{2}, Address: "info@company.test", Name: "Help desk",
		Home: hq}})
	members := []domain.Target{{ID: c.annaID}}
	c.Apply(&domain.PutAlias{Alias: domain.Alias{ID: mesh.ID{5}, Address: "press@company.test", Targets: members}})
	c.Apply(&domain.PutGroup{Group: domain.Group{ID: mesh.ID{6}, Address: "sales@company.test", Name: "Sales", Members: members}})
	c.must(c.set("firma.test", "{name} | {title} | {phone} | {email}"))
	for from, want := range map[string]string{
		"A. <anna@company.test>":      "Anna | Head of sales | 123 | anna@company.test",
		"anna+shop@FIRMA.test":        "Anna | Head of sales | 123 | anna+shop@FIRMA.test",
		"press@company.test":          "Anna | Head of sales | 123 | press@company.test",
		"Anna <info@company.test>":    "Help desk | info@company.test",
		"sales@company.test":          "Sales | sales@company.test",
		"Scanner <scan@company.test>": "Scanner | scan@company.test",
		"anna@other.test":             "",
		"anna@removed.test":           "",
		"":                            "",
	} {
		if got := c.footerOf(legFrom(from)); got != want {
			t.Errorf("%s: got %q, want %q", from, got, want)
		}
	}
}

func TestRemovalLeavesNoValue(t *testing.T) {
	c := newCompany(t)
	c.must(c.set("company.test", "Ltd"))
	if c.must(c.Remove(t.Context(), "company.test")); len(c.State.Settings().Values) != 0 {
		t.Errorf("left after the removal: %q", c.State.Settings().Values)
	}
}

func TestStoredFormat(t *testing.T) {
	const id = "02000000000000000000000000000000"
	template := apitypes.FooterTemplate{Text: "[a]\n" + strings.Repeat("ř", 2040), HTML: "<b>"}
	want := map[string]string{
		"domain.footer." + id:        "[1 281fd847\n[a]\n" + strings.Repeat("ř", 2039) + "]",
		"domain.footer-part.2." + id: "[ř\x00<b>]", "domain.footer-part.3." + id: "", "domain.footer-part.4." + id: "",
	}
	got := map[string]string{}
	if err := keyOf(mesh.ID{2}).Put(got, template); err != nil || !maps.Equal(got, want) {
		t.Errorf("stored as %.30q", got)
	}
	if got, err := keyOf(mesh.ID{2}).Read(setting.Pending(want)); err != nil || got != template {
		t.Errorf("loaded as %.30q", got)
	}
}

func TestLimits(t *testing.T) {
	c, longest := newCompany(t), strings.Repeat("🙂", maxTemplateBytes/4)
	for i := range maxValues / valuesPerFooter {
		name := fmt.Sprintf("d%d.test", i)
		c.Apply(&domain.PutDomain{Domain: domain.Domain{ID: mesh.ID{9, byte(i)}, Name: name}})
		c.must(c.set(name, longest))
	}
	if got, err := c.Preview(t.Context(), apitypes.FooterQuery{Domain: "d0.test"}); err != nil || got.Text != longest {
		t.Errorf("the longest footer has %d bytes: %v", len(got.Text), err)
	}
	if err := c.set("company.test", "Ltd"); errorCode(err) != "footer.full" {
		t.Errorf("beyond the limit: %v", err)
	}
	c.Apply(&domain.DeleteDomain{ID: mesh.ID{9, 0}}) // as earlier releases did, without the footer
	c.must(c.set("company.test", "Ltd"))
	c.must(c.set("d1.test", "Short"))
	if got, want := len(Declared.Values(c.State)), maxValues-2*valuesPerFooter+2; got != want {
		t.Errorf("footers occupy %d values, want %d", got, want)
	}
}

func TestFinalizingMakesRoomForFooters(t *testing.T) {
	c := newCompany(t)
	for i := range maxValues {
		name := fmt.Sprintf("d%d.test", i)
		c.Apply(&domain.PutDomain{Domain: domain.Domain{ID: mesh.ID{9, byte(i)}, Name: name}})
		c.must(c.set(name, "Ltd"))
	}
	if err := c.set("company.test", "Ltd"); errorCode(err) != "footer.full" {
		t.Errorf("beyond the limit: %v", err)
	}
	c.Apply(&domain.Finalize{})
	c.must(c.set("company.test", "Ltd"))
}

func TestAuditLogNamesTheDomainButNotTheText(t *testing.T) {
	c, long := newCompany(t), strings.Repeat("a", 9000)
	var last domain.Change
	defer c.State.Watch(func(change domain.Change) { last = change })()
	expect := func(want string) {
		t.Helper()
		index, _ := c.State.Applied()
		entries, _ := c.State.CommandsSince(index - 1)
		lines, _ := Declared.Describe("C"+entries[0].Text[1:], last.Details)
		details := Declared.DescribeDetails(c.State, strings.Join(lines, "\n"), last.Details)
		if !slices.Equal(lines, []string{want}) || len(details) > 0 {
			t.Errorf("got %q and %q, want %q", lines, details, want)
		}
	}
	for _, text := range []string{long, long + "b"} {
		c.must(c.set("company.test", text))
		expect("Changed the footer for company.test")
	}
	c.must(c.Remove(t.Context(), "company.test"))
	expect("Removed the footer for company.test")
}
