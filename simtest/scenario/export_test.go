package scenario

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/data/replicas"
	"posthouse/appliance/monitor/scenariofile"
	"posthouse/mailstore/access"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// exported is a company whose measurements a test sets.
type exported struct {
	*parttest.Office // hq, the master
	t                *testing.T
	users            map[string]int // by office; default 0
	rttMillis        func(a, b string) float64
	statistics       apitypes.Statistics
}

func withCompany(t *testing.T, f func(*testing.T, *exported)) {
	synctest.Test(t, func(t *testing.T) {
		c := &exported{Office: parttest.NewOffice(t), t: t, users: map[string]int{"hq": 1}, rttMillis: func(_, _ string) float64 { return 0 }}
		c.Open()
		f(t, c)
	})
}

func (c *exported) health(context.Context) (h apitypes.MeshHealth, _ error) {
	for _, a := range c.State.Members() {
		o := apitypes.OfficeSummary{Name: a.Name, Users: c.users[a.Name]}
		for _, b := range c.State.Members() {
			o.Links = append(o.Links, apitypes.OfficeLink{To: b.Name, RTTMillis: c.rttMillis(a.Name, b.Name)})
		}
		h.Offices = append(h.Offices, o)
	}
	return h, nil
}

func (c *exported) exportAt(o *parttest.Office) (apitypes.ScenarioFile, error) {
	return scenariofile.New(o.Host(), scenariofile.Deps{Health: c.health, IsArchiveOn: func() bool { return true },
		Statistics: func(context.Context, apitypes.HistoryRequest) (apitypes.Statistics, error) { return c.statistics, nil },
	}).Export(c.t.Context())
}

// export returns hq's file, which must be valid also with all suggested keys filled in.
func (c *exported) export() (*Scenario, string) {
	c.t.Helper()
	f, err := c.exportAt(c.Office)
	if err != nil {
		c.t.Fatal(err)
	}
	var s *Scenario
	for _, text := range []string{regexp.MustCompile(`(?m)^# (\w+ = |\[\[)`).ReplaceAllString(f.TOML, "$1"), f.TOML} {
		var problems []config.Problem
		if s, problems = Parse(text); len(problems) > 0 {
			c.t.Fatalf("%v in\n%s", &config.Problems{File: "ours.toml", List: problems}, text)
		}
	}
	return s, f.TOML
}

func (c *exported) addGroup(name string, members ...domain.Target) domain.Target {
	g := domain.Group{ID: identity.NewID(), Address: name + "@" + parttest.Domain, Name: "Secret " + name, Members: members}
	c.Apply(&domain.PutGroup{Group: g})
	return domain.Target{ID: g.ID}
}

func (c *exported) addRoom(name string, home mesh.NodeID) {
	c.Apply(&domain.CreateUser{User: domain.User{ID: identity.NewID(), Mailbox: mesh.MailboxID(identity.NewID()), Home: home,
		Address: name + "@" + parttest.Domain, Name: "Secret " + name, Attributes: map[string]string{"room.type": "ROOM"}}})
}

func TestExportDescribesTheCompanyWithoutPersonalData(t *testing.T) {
	withCompany(t, func(t *testing.T, c *exported) {
		plzen, brno, relay := c.AddOffice("plzen", true), c.AddOffice("brno", false), c.AddOffice("relay", true)
		c.users = map[string]int{"hq": 10, "plzen": 30, "brno": 10}
		c.Apply(&domain.SetSettings{Values: map[string]string{domain.RelaysKey: relay.ID.String(), replicas.EnabledKey.Name: "on",
			"backup.place": plzen.ID.String()}})
		c.addRoom("boardroom", plzen.ID)
		sales := c.addGroup("sales", domain.Target{ID: plzen.AddUser("petr").ID}, domain.Target{ID: brno.AddUser("zdenka").ID},
			domain.Target{Address: "lawyer@example.net"})
		c.addGroup("staff", sales, domain.Target{ID: c.User("anna").ID})
		c.rttMillis = func(a, b string) float64 {
			return map[string]float64{"hq plzen": 20, "plzen hq": 90, "hq relay": 22, "relay plzen": 18, "hq brno": 160}[a+" "+b]
		}
		// The company is founded in the middle of the first interval, and nothing is recorded in the second.
		start := time.Now().Add(-30 * time.Minute)
		time.Sleep(2*time.Hour + 45*time.Minute)
		counts := apitypes.MailCounts{Internal: 30, Inbound: 40, Outbound: 30, Spam: 1000}
		c.statistics = apitypes.Statistics{StepSeconds: 3600, Incomplete: []apitypes.IncompleteOffice{{Name: "brno"}},
			Intervals: []apitypes.Interval{{Start: start, IsObserved: true, MailCounts: counts}, {Start: start.Add(time.Hour)},
				{Start: start.Add(2 * time.Hour), IsObserved: true, MailCounts: counts},
				{Start: start.Add(3 * time.Hour), IsObserved: true, MailCounts: apitypes.MailCounts{Internal: 7, Outbound: 3}}}}

		s, text := c.export()
		for name, tc := range map[string][2]any{
			"offices": {s.Office, []Office{{Name: "hq", Users: 10}, {Name: "plzen", Users: 30, Rooms: 1},
				{Name: "brno", Users: 10, BranchOnly: true}, {Name: "relay", Users: 1, Gateway: true}}},
			"copies":  {[]any{s.Replicas, s.Archive, s.Backups}, "[true true plzen]"},
			"latency": {s.Latency, "10 ms"},
			"lines":   {s.Line, []Line{{Between: Names{"hq", "brno"}, Latency: Span(80 * time.Millisecond)}}},
			"mail":    {[]any{s.Mail.PerHour, s.Mail.Outside, s.Mail.Inside}, "[120 30 30]"},
			"groups": {s.Group, []Group{{Name: "group-1", Members: 3, Offices: Names{"hq", "plzen", "brno", "relay"}},
				{Name: "group-2", Members: 2, Offices: Names{"plzen", "brno"}}}},
		} {
			if got, want := fmt.Sprint(tc[0]), fmt.Sprint(tc[1]); got != want {
				t.Errorf("%s: got %s, want %s", name, got, want)
			}
		}
		for _, want := range []string{"posthouse-sim what-if ours.toml", "no measurement now (2)", "unreachable offices (1)",
			"210 messages in 105 min"} {
			if !strings.Contains(text, want) {
				t.Errorf("%q is missing", want)
			}
		}
		personal := regexp.MustCompile(`(?i)@|\.test|example\.|secret|anna|petr|zdenka|lawyer|sales|staff|boardroom|\d+\.\d+\.\d+`)
		if found := personal.FindAllString(text, -1); found != nil {
			t.Errorf("personal data: %q", found)
		}
		if _, err := c.exportAt(brno); err == nil {
			t.Error("a branch-only office exported the company")
		}
	})
}

func TestExportOfANewCompanyClaimsNoMeasurement(t *testing.T) {
	withCompany(t, func(t *testing.T, c *exported) {
		c.Apply(&domain.SetSettings{Values: map[string]string{"backup.place": "/mnt/secret"}})
		s, text := c.export()
		if len(s.Office) != 2 || s.Mail.PerHour == 0 || s.Backups != "" || !strings.Contains(text, "backups are on") ||
			strings.Contains(text, "Measured") || strings.Contains(text, "secret") {
			t.Error(text)
		}
	})
}

func TestExportMeasuresTheMessageSize(t *testing.T) {
	withCompany(t, func(t *testing.T, c *exported) {
		id := c.User("anna").Mailbox
		if err := c.Mail.Create(t.Context(), id, 0); err != nil {
			t.Fatal(err)
		}
		mailbox, err := access.New(access.Deps{OpenMailbox: c.Mail.Mailbox, NewDraft: c.Journal.NewDraft, WaitForSpace: c.Journal.Admit}).
			Mailbox(id)
		for i := 0; i < 20 && err == nil; i++ { // 2 kB and 6 kB in turn
			text := "Subject: x\r\n\r\n" + strings.Repeat("12345678\r\n", 200+i%2*400)
			_, err = mailbox.Add(t.Context(), "INBOX", access.NewMessage{Content: strings.NewReader(text)})
		}
		if err != nil {
			t.Fatal(err)
		}
		if s, text := c.export(); s.Mail.Sizes != 4000 {
			t.Error(text)
		}
	})
}

func TestExportIsShortForThirtyOffices(t *testing.T) {
	withCompany(t, func(t *testing.T, c *exported) {
		for i := range 29 {
			c.users[c.AddOffice(fmt.Sprint("o", i), i < 2).Name] = 10
		}
		c.rttMillis = func(a, b string) float64 { return float64(20 + len(a+b)) }
		if s, text := c.export(); len(s.Office) != 30 || len(s.Line) != 0 || strings.Count(text, "\n") > 220 {
			t.Error(text)
		}
	})
}

func TestExportFitsTheLimitsOfTheFormat(t *testing.T) {
	withCompany(t, func(t *testing.T, c *exported) {
		long := strings.Repeat("x", 50)
		for _, name := range []string{"all", "outside", "group-1", "Praha", long + "a", long + "b"} {
			c.users[c.AddOffice(name, false).Name] = 2000
		}
		for i := range 60 {
			c.AddOffice(fmt.Sprint("o", i), false)
		}
		for i := range 101 {
			c.addRoom(fmt.Sprint("room", i), c.ID)
		}
		c.users["hq"] = 100
		for i := range 7 {
			c.addGroup(fmt.Sprint("team", i), domain.Target{ID: c.User("anna").ID}, domain.Target{ID: c.AddUser(fmt.Sprint("u", i)).ID})
		}
		c.rttMillis = func(a, b string) float64 { return float64(len(a+b) * 20) }
		s, text := c.export()
		if len(s.Office) != 60 || s.Office[0].Name != "hq" || len(s.Group) != 5 || len(s.Line) != 60 ||
			!slices.ContainsFunc(s.Office, func(o Office) bool { return o.Name == "praha" && o.Users > 1600 }) {
			t.Error(text)
		}
		for _, want := range []string{"smallest are left out (7)", "company's 12100 are reduced", "it has 101", "differ least are left out"} {
			if !strings.Contains(text, want) {
				t.Errorf("%q is missing", want)
			}
		}
	})
}
