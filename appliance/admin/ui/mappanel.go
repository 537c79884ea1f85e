package ui

import (
	"context"
	"math"
	"net/http"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

const (
	// The panel's charts cover the time since the office started, within these numbers of minutes.
	minPanelMinutes, maxPanelMinutes = 15, 60
	panelIncidents                   = 3
	// lineTestLife is how long the panel shows the result of a test.
	lineTestLife = 5 * time.Minute
)

// officePanel describes the office that is selected on the map.
type officePanel struct {
	diagramOffice
	CPUPercent                    float64 // NaN if it is unknown
	MemoryBytes, TotalMemoryBytes int64   // 0 if it is unknown
	CPU, Memory                   *chart
}

// linePanel describes the line that is selected on the map.
type linePanel struct {
	apitypes.OfficeLink
	Ends               [2]lineEnd
	LossPercent        float64 // NaN if it is unknown
	RoundTrip, Traffic *chart
	Incidents          []apitypes.Incident
	CanTest            bool
	Test               lineTest
}

// lineEnd is what one office has measured in the last hour.
type lineEnd struct {
	Office, Peer string
	Messages     float64 // sent to the peer; NaN if it is unknown
	minutes      []apitypes.ActivityMinute
}

// lineTest is the result of a session's last test of a line, from both ends.
type lineTest struct {
	At      time.Time
	Results [2]lineTestResult
}

// HasFailed reports whether an office got no response from the other.
func (t lineTest) HasFailed() bool {
	return slices.ContainsFunc(t.Results[:], func(r lineTestResult) bool { return r.Error == nil && !r.OK })
}

type lineTestResult struct {
	apitypes.LineRequest
	apitypes.Finding
	Error *apitypes.Error // why the office could not test
}

// bothEnds calls f concurrently for the two directions of a line.
func bothEnds(office, peer string, f func(i int, request apitypes.LineRequest)) {
	var wg sync.WaitGroup
	wg.Go(func() { f(0, apitypes.LineRequest{Office: office, Peer: peer}) })
	wg.Go(func() { f(1, apitypes.LineRequest{Office: peer, Peer: office}) })
	wg.Wait()
}

// activity returns no minutes if the office is unreachable.
func (s *Server) activity(ctx context.Context, request apitypes.LineRequest) apitypes.Activity {
	ctx, cancel := context.WithTimeout(ctx, overviewTimeout)
	defer cancel()
	activity, err := api.Activity.Call(ctx, s.node, request)
	if err != nil {
		s.d.Log.Debug("an office's activity is not available", "peer", request.Office, "err", err)
	}
	return activity
}

func (s *Server) officePanel(ctx context.Context, o diagramOffice) *officePanel {
	activity := s.activity(ctx, apitypes.LineRequest{Office: o.Name})
	p := &officePanel{diagramOffice: o, CPUPercent: math.NaN(), TotalMemoryBytes: activity.TotalMemoryBytes}
	for _, m := range activity.Minutes {
		p.MemoryBytes = m.MemoryBytes
		if m.CPUPercent != nil {
			p.CPUPercent = *m.CPUPercent
		}
	}

	cpu := minuteSeries(i18n.Text("CPU"), "blue", activity.Minutes, func(m apitypes.ActivityMinute) float64 {
		if m.CPUPercent == nil {
			return math.NaN()
		}
		return *m.CPUPercent
	})
	memory := minuteSeries(i18n.Text("Memory"), "green", activity.Minutes,
		func(m apitypes.ActivityMinute) float64 { return measured(float64(m.MemoryBytes) / (1 << 30)) })
	p.CPU = minuteChart(chart{Title: "CPU", IsLine: true, Unit: "%", Series: []series{cpu}}, activity.Minutes)
	p.Memory = minuteChart(chart{Title: "Memory", IsLine: true, Unit: "GB", Series: []series{memory}}, activity.Minutes)
	return p
}

func (s *Server) linePanel(ctx context.Context, r *http.Request, d meshDiagram, incidents []apitypes.Incident) *linePanel {
	office, peer := d.Selection.Office, d.Selection.Peer
	p := &linePanel{OfficeLink: d.Offices[d.index(office)].Links[d.index(peer)]}
	bothEnds(office, peer, func(i int, request apitypes.LineRequest) {
		p.Ends[i] = lineEnd{Office: request.Office, Peer: request.Peer, minutes: s.activity(ctx, request).Minutes}
	})
	p.summarize(s.displayName)

	isEnd := func(name string) bool { return name == office || name == peer }
	for _, x := range incidents {
		isOutage := x.Kind == apitypes.IncidentOutage || x.Kind == apitypes.IncidentRelayed && isEnd(x.Peer)
		if isOutage && isEnd(x.Office) && len(p.Incidents) < panelIncidents {
			p.Incidents = append(p.Incidents, x)
		}
	}

	p.CanTest = api.IsAllowed(apitypes.ActorFromContext(ctx).Role, api.TestLine)
	s.withSession(r, func(own *session) {
		tested := own.lineTest.Results[0]
		if isEnd(tested.Office) && isEnd(tested.Peer) && time.Since(own.lineTest.At) < lineTestLife {
			p.Test = own.lineTest
		}
	})
	return p
}

// summarize derives the figures and the charts from the minutes of both ends.
func (p *linePanel) summarize(displayName func(string) string) {
	traffic := chart{Title: "Messages per minute"}
	var sent, lost float64
	for i := range p.Ends {
		end := &p.Ends[i]
		if len(end.minutes) == 0 {
			end.Messages = math.NaN()
		}
		for _, m := range end.minutes {
			end.Messages += float64(m.Messages)
			sent += float64(m.PacketsSent)
			lost += float64(m.PacketsLost)
		}
		traffic.Series = append(traffic.Series, minuteSeries("→ "+displayName(end.Peer), []string{"blue", "sky"}[i], end.minutes,
			func(m apitypes.ActivityMinute) float64 { return float64(m.Messages) }))
	}
	p.LossPercent = min(100*lost/measured(sent), 100)
	if p.Route == "down" || p.Route == "relayed" { // a line without a connection counts no packets
		p.LossPercent = math.NaN()
	}

	all := slices.Concat(p.Ends[0].minutes, p.Ends[1].minutes)
	rtt := minuteSeries(i18n.Text("Round trip"), "green", all, func(m apitypes.ActivityMinute) float64 { return measured(m.RTTMillis) })
	p.RoundTrip = minuteChart(chart{Title: "Round trip", IsLine: true, Unit: "ms", Series: []series{rtt}}, all)
	p.Traffic = minuteChart(traffic, all)
}

func minuteSeries(title i18n.Text, color string, minutes []apitypes.ActivityMinute, value func(apitypes.ActivityMinute) float64) series {
	return series{Title: title, Color: color, Value: func(i apitypes.Interval) float64 {
		if k := minuteAt(minutes, i.Start); k >= 0 {
			return value(minutes[k])
		}
		return math.NaN()
	}}
}

func minuteAt(minutes []apitypes.ActivityMinute, start time.Time) int {
	return slices.IndexFunc(minutes, func(m apitypes.ActivityMinute) bool { return m.Start.Equal(start) })
}

// minuteChart completes a compact chart of the last minutes. It returns nil if none is known.
func minuteChart(c chart, minutes []apitypes.ActivityMinute) *chart {
	if len(minutes) == 0 {
		return nil
	}
	c.IsCompact = true
	c.Statistics.StepSeconds = 60
	now := time.Now().Truncate(time.Minute)
	for age := maxPanelMinutes - 1; age >= 0; age-- {
		start := now.Add(-time.Duration(age) * time.Minute)
		isObserved := minuteAt(minutes, start) >= 0
		if isObserved || age < minPanelMinutes || len(c.Statistics.Intervals) > 0 {
			c.Statistics.Intervals = append(c.Statistics.Intervals, apitypes.Interval{Start: start, IsObserved: isObserved})
		}
	}
	return &c
}

// internetChart shows the mail from and to the Internet.
func internetChart(stats apitypes.Statistics) *chart {
	c := mailChart(stats)
	c.Series = c.Series[1:] // without internal mail
	return &c
}

// figure formats a quantity that may be unknown.
func (x speaker) figure(v float64, unit string) string {
	if math.IsNaN(v) {
		return x.T("unknown§fact")
	}
	return x.quantity(v, unit)
}

// testLine has each office test the other's port. The line's panel shows the results.
func (s *Server) testLine(ctx context.Context, r *http.Request) (done, error) {
	office, peer := r.PostFormValue("office"), r.PostFormValue("peer")
	d := done{Back: mapSelection{}.URL(office, peer), Quiet: true}
	test := lineTest{At: time.Now()}
	bothEnds(office, peer, func(i int, request apitypes.LineRequest) {
		finding, err := api.TestLine.Call(ctx, s.node, request)
		test.Results[i] = lineTestResult{LineRequest: request, Finding: finding}
		if err != nil {
			test.Results[i].Error = s.explain(err)
		}
	})
	if err := test.Results[0].Error; err != nil && (err.Kind == apitypes.Denied || err.Kind == apitypes.NotFound) {
		return d, err
	}
	s.withSession(r, func(own *session) { own.lineTest = test })
	return d, nil
}
