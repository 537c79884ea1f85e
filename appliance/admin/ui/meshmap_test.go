package ui

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/webapp/browsertest"
)

// activity has no figures for an office that is down, or for praha, which does not respond.
func (m *fakeMesh) activity(_ context.Context, r apitypes.LineRequest) (a apitypes.Activity, err error) {
	if m.isDown(r.Office) || r.Office == "praha" {
		return a, apitypes.Errorf(apitypes.Unavailable, "activity.office", "The office %s is not responding.", r.Office)
	}
	a.TotalMemoryBytes = 4 << 30
	for i := range int64(50) {
		a.Minutes = append(a.Minutes, apitypes.ActivityMinute{
			Start:       time.Now().Truncate(time.Minute).Add(time.Duration(i-49) * time.Minute),
			CPUPercent:  new(float64(5 + i*i%13)),
			MemoryBytes: 1 << 30,
			RTTMillis:   float64(5 + i*i%4),
			Messages:    i % 5,
			PacketsSent: 100,
			PacketsLost: i % 2,
		})
	}
	return a, nil
}

func (m *fakeMesh) testLine(_ context.Context, r apitypes.LineRequest) (apitypes.Finding, error) {
	if r.Peer == "plzen" {
		return apitypes.Finding{Text: "192.0.2.2 is online, but UDP port 44337 is blocked."}, nil
	}
	return apitypes.Finding{OK: true, Text: "192.0.2.1 responds on UDP port 44337."}, nil
}

func TestMapShowsFaultsAndMail(t *testing.T) {
	s, _, m := newMeshServer(t, 5)
	checkPage(t, s, "/", ">11 for Brno<", ">3 for Brno<", ">✕ via HQ<", `aria-label="HQ – Brno: No connection">✕<`,
		"Internet – HQ: ↓ in ↑ out", "Internet – Plzeň: ↓ in<", "!Internet – Wien", `class="flow many"`, "Messages per hour",
		"As seen from HQ")

	m.isHealed.Store(true)
	checkPage(t, s, "/", "!for Brno", `!class="label down"`)
}

func TestGreenBannerNamesACutLine(t *testing.T) {
	s, ops := newServer(t)
	cut := alerts.Noticef(alerts.DirectConnectionLost, "plzen", "The direct connection to %s is down; mail is routed %s.",
		"plzen", "via praha")
	cut.SeverityName = "notice"
	ops.status = &apitypes.Status{Node: "hq", State: "serving", Conditions: []alerts.Condition{cut},
		Health: apitypes.Health{Level: "ok", Summary: "Mail is flowing normally."}}
	checkPage(t, s, "/", `Mail is flowing normally. <span class="impact">The direct connection to plzen is down; mail is routed via praha.`)
}

func TestMapDrawsALineAsWorkingOnlyWithEvidence(t *testing.T) {
	office := func(name, state, reported string) overviewOffice {
		o := overviewOffice{Member: apitypes.Member{Name: name, State: state, Path: "direct"}}
		if reported != "" {
			o.Health.Links = []apitypes.OfficeLink{{To: "plzen", Route: reported}, {To: "praha", Route: reported}}
		}
		return o
	}
	old, reverted := office("plzen", "serving", "direct"), office("praha", "serving", "direct")
	old.Health.IsOld = true
	reverted.IsReverted = true

	for _, tc := range []struct {
		name string
		a, b overviewOffice
		want string
	}{
		{"current reports", office("plzen", "serving", "direct"), office("praha", "serving", "direct"), "direct"},
		{"no report", office("plzen", "serving", ""), office("praha", "serving", ""), "unknown"},
		{"an old report", old, office("praha", "serving", ""), "unknown"},
		{"both are unreachable", office("plzen", "unreachable", "direct"), office("praha", "unreachable", "down"), "unknown"},
		{"only hq has lost one", office("plzen", "serving", "direct"), office("praha", "unreachable", "direct"), "unknown"},
		{"the other has lost it too", office("plzen", "serving", "down"), office("praha", "unreachable", "direct"), "down"},
		{"one has stopped", office("plzen", "serving", ""), office("praha", "left", "direct"), "down"},
		{"hq's own line", office("hq", "serving", ""), office("praha", "unreachable", "direct"), "down"},
		{"a reverted office", office("hq", "serving", ""), reverted, "down"},
	} {
		for _, link := range []apitypes.OfficeLink{linkBetween(tc.a, tc.b, "hq"), linkBetween(tc.b, tc.a, "hq")} {
			if link.Route != tc.want {
				t.Errorf("%s: the line to %s is %s, want %s", tc.name, link.To, link.Route, tc.want)
			}
		}
	}
}

func TestMapLabelsEachDirectionOfInternetMail(t *testing.T) {
	parts, err := NewParts()
	if err != nil {
		t.Fatal(err)
	}

	status := apitypes.Status{Node: "hq", Members: []apitypes.Member{{Name: "hq", State: "serving", MX: true}}}
	summary := func(in, out apitypes.LineState) []apitypes.OfficeSummary {
		return []apitypes.OfficeSummary{{Name: "hq", Internet: apitypes.InternetLine{In: in, Out: out}}}
	}
	for _, tc := range []struct {
		offices      []apitypes.OfficeSummary
		route, label string
	}{
		{summary(apitypes.LineWorks, apitypes.LineWorks), "direct", "↓ in ↑ out"},
		{summary(apitypes.LineUnknown, apitypes.LineWorks), "unknown", "? in ↑ out"},
		{summary(apitypes.LineUnknown, apitypes.LineDown), "down", "? in ✕ out"},
		{summary("", apitypes.LineUnknown), "unknown", "? out"},
		{nil, "unknown", "? in"},
	} {
		page, err := parts.Map(status, apitypes.MeshHealth{Offices: tc.offices})
		want := fmt.Sprintf(`class="line %s"><title>Internet – hq: %s</title>`, tc.route, tc.label)
		if err != nil || !strings.Contains(string(page), want) {
			t.Errorf("the map lacks %s (error: %v):\n%s", want, err, page)
		}
	}
}

func TestMapMovesRelayedMailAlongItsDetour(t *testing.T) {
	now := time.Now()
	report := func(name string, at time.Time, l apitypes.OfficeLink) diagramOffice {
		health := apitypes.OfficeSummary{AsOf: at, Links: []apitypes.OfficeLink{l}}
		return diagramOffice{overviewOffice: overviewOffice{Member: apitypes.Member{Name: name}, Health: health}}
	}
	d := meshDiagram{Offices: []diagramOffice{
		report("plzen", now, apitypes.OfficeLink{To: "wien", Via: "hq", RecentMessages: 2}),
		report("hq", now, apitypes.OfficeLink{To: "wien", RecentMessages: 1}),
		report("wien", now.Add(-time.Hour), apitypes.OfficeLink{To: "hq", RecentMessages: 9}),
	}}
	flows := d.flows()
	for line, want := range map[[2]string]int{{"plzen", "wien"}: 0, {"plzen", "hq"}: 2, {"hq", "wien"}: 3, {"wien", "hq"}: 0} {
		if flows[line] != want {
			t.Errorf("%v has %d messages, want %d", line, flows[line], want)
		}
	}
}

func TestMapOfManyOfficesDrawsHealthyLinesOnlyOnSelection(t *testing.T) {
	s, _, _ := newMeshServer(t, 30)
	checkPage(t, s, "/", "wide-line-hq_brno", "wide-line-plzen_wien", "!wide-line-hq_shop7", "!wide-line-shop1_shop2", "map-list")
	checkPage(t, s, "/?office=shop1", "wide-line-hq_brno", "wide-line-shop1_shop2", "!wide-line-shop2_shop3")
}

func TestMapPanelShowsMissingFiguresAsUnknown(t *testing.T) {
	s, ops, _ := newMeshServer(t, 5)
	checkPage(t, s, "/?office=hq", "<dt>CPU</dt><dd>14 %", "1.0 GB of 4.0 GB")
	checkPage(t, s, "/?office=praha", "<dt>CPU</dt><dd>unknown", "<dt>Memory</dt>\n<dd>unknown")
	checkPage(t, s, "/?office=hq&peer=praha", "Messages to Praha</dt><dd>100<", "Messages to HQ</dt><dd>unknown", "0.5 %", "Test now")
	checkPage(t, s, "/?office=brno&peer=praha", "Packet loss</dt><dd>unknown", "no connection")
	checkPage(t, s, "/?office=hq&peer=brno", "Packet loss</dt><dd>unknown", "Messages to Brno</dt><dd>100<")
	checkPage(t, s, "/?internet=yes", "receives (MX)", "sends (gateway)")
	for _, query := range []string{"office=nowhere&peer=hq", "peer=hq"} {
		checkPage(t, s, "/?"+query, `id="volume"`)
	}
	checkPage(t, s, "/?office=hq&peer=hq", `id="office-panel"`)

	ops.role = apitypes.OfficeAdmin
	checkPage(t, s, "/?office=hq&peer=plzen", "Packet loss", "!Test now")
}

// mapProblems lists the boxes, labels and texts that overlap, or leave their map or box.
const mapProblems = `(() => {
	const map = document.querySelector(".mesh-map"), problems = [];
	const visible = (selector) => [...map.querySelectorAll(selector)].filter((x) => x.checkVisibility());
	const checkInside = (x, parent) => {
		const a = x.getBoundingClientRect(), b = parent.getBoundingClientRect();
		if (Math.max(b.left - a.left, a.right - b.right, b.top - a.top, a.bottom - b.bottom) > 1) problems.push(x.textContent + " is outside");
	};
	const all = visible(".node, .label, .legend > span").filter((x) => x.getBoundingClientRect().width > 0);
	all.forEach((x, i) => {
		checkInside(x, map);
		for (const row of x.matches(".node") ? x.children : []) checkInside(row, x);
		for (const y of all.slice(0, i)) {
			const a = x.getBoundingClientRect(), b = y.getBoundingClientRect();
			if (a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom) {
				problems.push(x.textContent + " overlaps " + y.textContent);
			}
		}
	});
	const nodes = all.filter((x) => x.matches(".node")).length;
	return nodes === %d ? problems : [...problems, nodes + " boxes are visible"];
})()`

func TestPartMapLabelsDoNotOverlap(t *testing.T) {
	for _, count := range []int{1, 3, 8, 30} {
		t.Run(fmt.Sprint(count), func(t *testing.T) {
			s, _, m := newMeshServer(t, count)
			long, _, _ := newMeshServer(t, count)
			for _, name := range m.names {
				nodeOf(long).displayNames[name] = strings.Repeat("W", 30) + " " + name
			}
			for names, s := range map[string]*Server{"short": s, "long": long} {
				b, node := signedInBrowser(t, s)
				for i, query := range []string{"en", "cs&office=plzen", "de&office=hq&peer=plzen"} {
					b.Open(node.URL + "/?language=" + query)
					b.Wait(fmt.Sprintf("document.documentElement.lang === %q", query[:2]))
					for _, width := range []int64{390, 1280} {
						b.Viewport(width, 1000)
						for _, problem := range browsertest.Eval[[]string](b, fmt.Sprintf(mapProblems, count+1)) {
							t.Errorf("%s names, %s, %d pixels: %s", names, query, width, problem)
						}
						if dir := os.Getenv("PICTURES"); dir != "" {
							b.Screenshot(filepath.Join(dir, fmt.Sprintf("map-%d-%s-%d-%d.png", count, names, i, width)))
						}
					}
				}
			}
		})
	}
}

func TestPartMapKeepsItsSelectionAndFocus(t *testing.T) {
	s, _, m := newMeshServer(t, 3)
	b, _ := signedInBrowser(t, s)
	browsertest.Eval[bool](b, "window.isFirstLoad = true")

	b.Click("#wide-node-plzen a")
	b.WaitText("#office-panel", "3 for Brno")
	b.Audit()
	b.Click("#wide-node-plzen a")
	b.Press("Tab")
	b.Press("Enter")
	b.WaitText("#office-panel", "Unreachable")

	m.isHealed.Store(true)
	b.WaitText("#office-panel", "Online")
	b.WaitText(".node[aria-current]:focus", "Brno")
	b.Click("#wide-label-hq_plzen a")
	b.WaitText("#line-panel h2", "HQ – Plzeň")
	b.Wait("window.isFirstLoad")

	b.ClickText("#line-panel button", "Test now")
	b.WaitText("#line-test", "✕ From HQ: 192.0.2.2 is online, but UDP port 44337 is blocked.")
	b.WaitText("#line-test", "✓ From Plzeň:")
	auditViews(b, "line")
	b.Click("#map-panel .icon-button")
	b.WaitVisible("#volume")

	const animations = `document.querySelector(".map-wide").getAnimations({subtree: true}).length`
	b.Wait(animations + " > 0")
	b.ReduceMotion()
	b.Wait(animations + ` === 0 && document.querySelector(".map-wide .flow") !== null`)
}
