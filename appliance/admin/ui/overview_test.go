package ui

import (
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/webapp/browsertest"
)

// fakeMesh is a company in which brno is down, and plzen reaches wien through hq.
type fakeMesh struct {
	names        []string
	now          time.Time
	isHealed     atomic.Bool
	accepted     sync.Map     // of apitypes.AnswerAcceptance
	accountLists atomic.Int32 // calls of api.TwoFactorStatus
}

// newMeshServer returns the console of a fakeMesh with n offices.
func newMeshServer(t *testing.T, n int) (*Server, *fakeOps, *fakeMesh) {
	zone, err := time.LoadLocation("Europe/Prague") // that of the test browser
	if err != nil {
		t.Fatal(err)
	}
	m := &fakeMesh{names: []string{"hq", "plzen", "brno", "praha", "wien"}, now: time.Now().In(zone)}
	for i := len(m.names); i < n; i++ {
		m.names = append(m.names, fmt.Sprint("shop", i-4))
	}
	m.names = m.names[:n]
	s, ops := newServer(t)
	routes := m.routes()
	for _, r := range ops.served() {
		if !slices.ContainsFunc(routes, func(own api.Route) bool { return own.Pattern() == r.Pattern() }) {
			routes = append(routes, r)
		}
	}
	d := s.d
	d.API, d.WatchStatus = routes, func(ctx context.Context, f func(apitypes.Status) bool) error {
		return ops.watch(ctx, func(apitypes.Status) bool { return f(m.status()) })
	}
	nodeOf(s).zone = m.now.Location()
	nodeOf(s).displayNames = map[string]string{"hq": "HQ", "plzen": "Plzeň", "brno": "Brno", "praha": "Praha", "wien": "Wien"}
	if s, err = New(d); err != nil {
		t.Fatal(err)
	}
	return s, ops, m
}

func (m *fakeMesh) isDown(name string) bool {
	return !m.isHealed.Load() && (name == "brno" || name == "shop4" || name == "shop10")
}

func (m *fakeMesh) status() apitypes.Status {
	s := apitypes.Status{Node: "hq", Domain: "company.com", State: "serving", Master: "hq", AsOf: time.Now(),
		Health: apitypes.Health{Level: "ok", Summary: "Mail is flowing normally."}}
	var outages []alerts.Condition
	for i, name := range m.names {
		x := apitypes.Member{Name: name, Host: name + ".company.com", State: "serving", Path: "direct", RTTMillis: float64(4 + i*i%23),
			Candidate: i < 4 && i != 2, MX: i < 2, Since: m.now.Add(-38 * time.Minute)}
		if x.ReplicasAt = "hq"; i == 0 {
			x.Role, x.Path, x.ReplicasAt = "master", "self", strings.Join(m.names[1:min(2, len(m.names))], "")
		}
		if m.isDown(name) {
			x.State, x.Path = "unreachable", "none"
			c := alerts.Warningf(alerts.OfficeUnreachable, name, "%s has been unreachable since %s.", name, x.Since.Format("15:04")).
				WithNext("Mail between that office's %s and the other offices is queued. "+
					"Check the office's power, Internet connection and UDP port %s.", "12 users", "44337")
			c.SeverityName = "warning"
			outages = append(outages, c)
		}
		s.Members = append(s.Members, x)
	}
	if len(outages) == 0 {
		return s
	}
	s.Members[2].QueuedAt = map[string]int{"hq": 11, "plzen": 3}
	all := outages[0].WithText("%s has been unreachable since %s. %d messages are queued for its %v.", "brno",
		s.Members[2].Since.Format("15:04"), 14, "12 users")
	if len(outages) > 1 {
		all = all.WithText("%d offices are unreachable: %s.", 3, "brno, shop10 and shop4").WithNext("Check their power.")
		all.Subject = ""
	}
	s.Health = apitypes.Health{Level: "warning", Summary: all.Text, Outage: &all, Impact: &apitypes.Impact{Text: "Internet mail still flows."}}
	s.Conditions = append(outages, alerts.Condition{Name: alerts.FailoverAvailable, Subject: "brno", SeverityName: "notice",
		Text: "brno is unreachable. The office's replicas are stored at hq."})
	return s
}

func (m *fakeMesh) health(context.Context) (h apitypes.MeshHealth, err error) {
	for i, name := range m.names {
		o := apitypes.OfficeSummary{Name: name, Users: []int{48, 22, 12, 31, 9}[i%5], AsOf: m.now, FreeDiskBytes: int64(412e9 / (1 + i%7)),
			TotalDiskBytes: 500e9, IsGateway: i == 0}
		if i < 2 {
			o.RecentInbound, o.RecentOutbound = 12-9*i, 5-5*i
			o.Internet.In = apitypes.LineWorks
		}
		if o.IsGateway {
			o.Internet.Out = apitypes.LineWorks
		}
		for k, other := range m.names {
			link := apitypes.OfficeLink{To: other, Route: "direct", RTTMillis: float64(3 + (i+k)*7%31), RecentMessages: (i + 2*k) % 3}
			if i+k == 5 && i*k == 4 {
				link.Route, link.Via = "relayed", "hq"
			}
			if m.isDown(other) {
				link = apitypes.OfficeLink{To: other, Route: "down"}
			}
			o.Links = append(o.Links, link)
		}
		if i < 2 && m.isDown("brno") {
			o.Queues = []apitypes.QueueSummary{{From: name, To: "brno", Messages: 7}}
		}
		h.Offices = append(h.Offices, o)
	}
	return h, nil
}

func (m *fakeMesh) timeline(_ context.Context, r apitypes.HistoryRequest) (apitypes.Timeline, error) {
	t := apitypes.Timeline{Since: r.Since, Until: m.now}
	for _, x := range []struct {
		office     string
		state      apitypes.Availability
		start, end time.Duration
		text       string
	}{
		{"brno", apitypes.AvailabilityDown, 38, 0, "brno is unreachable. 14 messages are queued."},
		{"wien", apitypes.AvailabilityRelayed, 345, 0, "plzen and wien are connected through another office."},
		{"plzen", apitypes.AvailabilityDown, 779, 707, "plzen stopped unexpectedly (power failure or crash)."},
		{"hq", apitypes.AvailabilityMaintenance, 1170, 1168, "hq was in maintenance."},
	} {
		if !slices.Contains(m.names, x.office) || r.Office != "" && r.Office != x.office {
			continue
		}
		start, end := m.now.Add(-x.start*time.Minute), m.now.Add(-x.end*time.Minute)
		spans := []apitypes.Span{{Start: r.Since, End: start, State: "online"}, {Start: start, End: end, State: x.state}}
		incident := apitypes.Incident{Office: x.office, Start: start, Text: x.text}
		if x.state == apitypes.AvailabilityDown {
			incident.Kind = apitypes.IncidentOutage
			incident.DelayedMessages = 14
		}
		if x.end > 0 {
			spans, incident.End = append(spans, apitypes.Span{Start: end, End: m.now, State: "online"}), end
		}
		t.Incidents, t.Offices = append(t.Incidents, incident), append(t.Offices, apitypes.OfficeTimeline{Name: x.office, Spans: spans})
	}
	for _, name := range m.names {
		if r.Office == "" && !slices.ContainsFunc(t.Offices, func(o apitypes.OfficeTimeline) bool { return o.Name == name }) {
			t.Offices = append(t.Offices,
				apitypes.OfficeTimeline{Name: name, Spans: []apitypes.Span{{Start: r.Since, End: m.now, State: "online"}}})
		}
	}
	return t, nil
}

func (m *fakeMesh) statistics(_ context.Context, r apitypes.HistoryRequest) (apitypes.Statistics, error) {
	step := time.Hour
	if m.now.Sub(r.Since) > 48*time.Hour {
		step = 6 * time.Hour
	}
	s := apitypes.Statistics{StepSeconds: int64(step.Seconds())}
	for i, at := int64(0), r.Since.Truncate(step); at.Before(m.now); i, at = i+1, at.Add(step) {
		n := int64(8 + i*7%5 + int64(110*max(0, math.Min(1, 2*math.Cos(float64(i+3)*math.Pi/12)))))
		s.Intervals = append(s.Intervals, apitypes.Interval{Start: at, IsObserved: i != 6, Queued: 5 * (i % 12 / 11), RTTMillis: float64(9 + i%4),
			FreeDiskBytes: 61e9 - i*1e8, MailCounts: apitypes.MailCounts{Internal: n, Inbound: n * 4 / 5, Outbound: n * 2 / 5, Spam: 9 + i%9,
				Delivered: 3 * n, DeliveryMillis: 600*n + 900*i, Rejected: i % 7, Bounced: i % 5 / 4}})
	}
	s.Intervals[len(s.Intervals)-1].Queued = 14
	return s, nil
}

func (m *fakeMesh) protection(ctx context.Context) (apitypes.Protection, error) {
	p := apitypes.Protection{HasBackups: apitypes.ActorFromContext(ctx).Role == apitypes.CompanyAdmin}
	for i, name := range m.names {
		o := apitypes.OfficeProtection{Office: name, Replicas: apitypes.ReplicasReplicating, Mailboxes: 9, LagSeconds: int64(i % 4 % 2 * 2),
			BackupAt: m.now.Add(-time.Duration(670+i*37%160) * time.Minute), VerifiedAt: m.now.AddDate(0, 0, -2)}
		if m.isDown(name) {
			o.Replicas, o.ReplicatedUntil = apitypes.ReplicasHomeDown, m.now.Add(-38*time.Minute)
		} else if len(m.names) == 1 {
			o.Replicas = apitypes.ReplicasOff
		}
		p.Offices = append(p.Offices, o)
	}
	return p, nil
}

func (m *fakeMesh) routes() []api.Route {
	return []api.Route{api.MeshHealth.Handle(m.health), api.Events.Handle(m.timeline), api.Statistics.Handle(m.statistics),
		api.Activity.Handle(m.activity), api.TestLine.Handle(m.testLine),
		api.Protection.Handle(m.protection), api.WhatIf.Handle(m.whatIf), api.AcceptAnswer.Handle(api.NoResult(m.acceptAnswer)),
		api.Status.Handle(func(context.Context) (apitypes.Status, error) { return m.status(), nil }),
		api.PendingNodes.Handle(func(context.Context) ([]apitypes.PendingJoin, error) { return nil, nil }),
		api.BranchReports.Handle(func(context.Context) ([]apitypes.BranchReport, error) { return nil, nil }),
		api.DiscardedChanges.Handle(func(context.Context) ([]apitypes.DiscardedChange, error) { return nil, nil }),
		api.TwoFactorStatus.Handle(func(context.Context) (apitypes.TwoFactorStatus, error) {
			m.accountLists.Add(1)
			return apitypes.TwoFactorStatus{Mode: "optional", Accounts: append(make([]apitypes.TwoFactorAccount, 7),
				slices.Repeat([]apitypes.TwoFactorAccount{{IsEnrolled: true}}, 115)...)}, nil
		})}
}

func TestOverviewShowsEachRoleWhatItMayUse(t *testing.T) {
	for role, texts := range map[apitypes.Role][]string{
		apitypes.CompanyAdmin: {"Recover…", "Add office", "Brno: Mail that it has stored since", "Off-site backup", "Plzeň – Wien: via HQ"},
		apitypes.DomainAdmin:  {"!Recover…", "!Add office", "Brno: Mail that it has stored since", "!Off-site backup", "HQ, 2 s behind"},
		apitypes.OfficeAdmin:  {"!Recover…", "!If an office is lost", "!behind"},
	} {
		s, ops, m := newMeshServer(t, 5)
		ops.role = role
		checkPage(t, s, "/", append(texts, "Brno has been unreachable since", "What to check", `<a href="/mail">14</a>`,
			"7 of 122 not enrolled", "!Needs attention", "!Fail over…", "!replicas are stored")...)
		checkPage(t, s, "/?view=matrix&period=7d", "Messages per 6 hours", `title="Wien – Plzeň: via HQ"`, `"Praha – Brno: No connection"`)
		checkPage(t, s, "/history?office=plzen", "Plzeň", "Plzeň stopped unexpectedly", "72 min", "!14 messages are queued.")
		checkPage(t, s, "/live/state", "state-brief", "Brno has been unreachable since", "!What to check", "!sidebar")
		if n := m.accountLists.Load(); n != 1 {
			t.Errorf("the accounts were listed %d times without a change", n)
		}
	}
}

func TestOverviewOfThirtyOfficesIsSmallAndListsProblemsFirst(t *testing.T) {
	s, _, _ := newMeshServer(t, 30)
	h := s.PublicHandler()
	cookie := login(t, h)
	page, _ := io.ReadAll(browser(h, "GET", "/", "", cookie).Body)
	checkTexts(t, string(page), "3 offices are unreachable: Brno, shop10 and shop4.", "shop10 has been unreachable since",
		`data-refresh="30"`)
	_, table, _ := strings.Cut(string(page), `id="offices"`)
	for _, name := range []string{"brno", "shop4", "shop10", "hq", "shop9", "shop11"} {
		var isFound bool
		if _, table, isFound = strings.Cut(table, "?name="+name+`"`); !isFound {
			t.Fatalf("%s is out of order", name)
		}
	}
	compressed, _ := io.ReadAll(browser(h, "GET", "/", "", cookie, "Accept-Encoding", "gzip").Body)
	if rate := len(compressed) * 8 / 30; rate > 4000 {
		t.Errorf("updating the page takes %d bit/s", rate)
	} else {
		t.Logf("the page has %d bytes, and %d compressed", len(page), len(compressed))
	}
	if resp := browser(h, "GET", "/people", "", cookie, "Accept-Encoding", "gzip"); resp.Header.Get("Content-Encoding") != "" {
		t.Error("a page that can show secrets is compressed")
	}
}

// auditViews audits the page on a desktop and a phone, in light and dark. PICTURES=directory saves screenshots.
func auditViews(b *browsertest.Browser, name string) {
	for _, view := range []struct {
		width  int64
		isDark bool
	}{{390, true}, {390, false}, {1280, true}, {1280, false}} {
		if b.Desktop(); view.width == 390 {
			b.Phone()
		}
		b.Dark(view.isDark)
		b.Audit()
		if dir := os.Getenv("PICTURES"); dir != "" {
			b.Viewport(view.width, browsertest.Eval[int64](b, "document.documentElement.scrollHeight"))
			b.Hover("footer code")
			scheme := map[bool]string{true: "dark", false: "light"}[view.isDark]
			b.Screenshot(filepath.Join(dir, fmt.Sprintf("%s-%d-%s.png", name, view.width, scheme)))
		}
	}
	b.Desktop()
}

func TestPartOverview(t *testing.T) {
	sizes := []int{1, 3, 30}
	if os.Getenv("PICTURES") != "" {
		sizes = append(sizes, 5, 8)
	}
	for _, n := range sizes {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			s, _, _ := newMeshServer(t, n)
			b, node := signedInBrowser(t, s)
			auditViews(b, fmt.Sprint("overview-", n))
			if n == 3 {
				b.ClickText("#incidents a", "All history")
				b.WaitVisible("#availability")
				auditViews(b, "history")

				b.Open(node.URL + "/system/office?name=plzen")
				b.WaitText("body", "Show the delayed mail")
				b.Audit()
			}
		})
	}
}

func TestPartOverviewUpdatesWithoutDisturbingTheReader(t *testing.T) {
	s, _, m := newMeshServer(t, 3)
	b, node := signedInBrowser(t, s)
	b.Hover("#volume .points > li:nth-child(7)")
	b.WaitText("#volume .points > li:hover", "No data")
	b.Click("#volume .points > li:nth-child(2)")
	b.Press("ArrowRight")
	focused := b.WaitText("#volume li:focus", "Inbound")
	m.isHealed.Store(true)
	b.WaitText("#state", "Mail is flowing normally.")
	b.WaitGone("#mesh a.down")
	b.WaitGone("#notices")
	if got := b.Text("#volume li:nth-child(3):focus"); got != focused {
		t.Errorf("the focus moved from %q to %q", focused, got)
	}
	b.Click(".who > summary")
	m.isHealed.Store(false)
	b.WaitText("#offices tbody tr:first-child", "Unreachable")
	b.WaitVisible(".who[open] .menu")

	b.AllowErrors("ERR_")
	node.Listener.Close()
	node.CloseClientConnections()
	b.WaitText("#state", "No connection to HQ since")
	b.WaitVisible(`#state a[href^="https://plzen.company.com:"]`)
}

func TestANewCompanyShowsItsFirstHour(t *testing.T) {
	now := time.Now()
	for age, want := range map[time.Duration]bool{5 * time.Minute: true, 2 * time.Hour: false} {
		timeline := apitypes.Timeline{Until: now, Offices: []apitypes.OfficeTimeline{
			{Spans: []apitypes.Span{{State: apitypes.AvailabilityUnknown, End: now.Add(-age)}}},
			{Spans: []apitypes.Span{{State: apitypes.AvailabilityUnknown, End: now}}},
		}}
		if got := beginsWithinAnHour(timeline); got != want {
			t.Errorf("a history of %v: got %v", age, got)
		}
	}
}
