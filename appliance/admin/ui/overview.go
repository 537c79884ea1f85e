package ui

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/admin/ui/maplayout"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

const (
	// overviewTimeout bounds the wait for the parts of the Overview page that it can do without.
	overviewTimeout   = 3 * time.Second
	overviewIncidents = 5
)

// overviewOffice is what the Overview page shows of one office.
type overviewOffice struct {
	apitypes.Member
	Health   apitypes.OfficeSummary
	Timeline apitypes.OfficeTimeline
	Copies   apitypes.OfficeProtection
	Queued   int // messages that wait for it, at all offices
}

// IsDown reports whether the office is unreachable or stopped.
func (o overviewOffice) IsDown() bool { return o.IsAbsent() }

// rank orders the offices: those with a problem first.
func (o overviewOffice) rank() int {
	switch {
	case o.IsDown() && !o.IsInMaintenance && o.Restart == nil:
		return 0
	case o.State != "serving" || o.IsInMaintenance || o.IsReverted:
		return 1
	}
	return 2
}

type overviewBody struct {
	Offices     []overviewOffice
	Connections meshDiagram
	// At most one of these three is selected on the map.
	Line     *linePanel
	Office   *officePanel
	Internet *chart

	Period      period
	Mail, Queue chart
	Incidents   []apitypes.Incident
	SampleUntil time.Time // see apitypes.Timeline
	// OlderIncidents is the number of the period's incidents that only the History page lists.
	OlderIncidents          int
	Protection              []protectionLine
	HasReplicas, HasBackups bool
	CanAskWhatIf            bool
	// Decisions are the notices that wait for an administrator, and Notices the others.
	Decisions, Notices []alerts.Group
	Pending            []apitypes.PendingJoin
	Forked             []apitypes.DiscardedChange
	BranchReports      []apitypes.BranchReport
	Steps              checklist
}

func (s *Server) overviewPage(ctx context.Context, x *frame, r *http.Request) (err error) {
	x.Title, x.Page, x.Command, x.JSON = "Overview", "overview", "posthouse status", "/api/v1/status"
	b := &overviewBody{Period: s.periodOf(ctx, r)}
	if x.Body = b; x.Status.State == "fresh" || len(x.Status.Members) == 0 {
		return nil
	}
	if x.RefreshSeconds = 15; len(x.Status.Members) > maplayout.MaxRing {
		x.RefreshSeconds = 30
	}
	if x.Can().Mesh {
		if b.Pending, err = api.PendingNodes.Call(ctx, s.node); err != nil {
			return err
		}
		if b.Forked, err = api.DiscardedChanges.Call(ctx, s.node); err != nil {
			return err
		}
		if b.BranchReports, err = api.BranchReports.Call(ctx, s.node); err != nil {
			return err
		}
		if b.Steps, err = s.firstSteps(ctx); err != nil {
			return err
		}
	}
	for _, c := range x.Status.Group(x.Status.Notices()) {
		switch {
		case c.Name == alerts.MergeRequested || c.Name == alerts.PasswordsExposed || c.Name == alerts.CredentialsExposed:
			b.Decisions = append(b.Decisions, c)
		case c.Name == alerts.FailoverAvailable: // the outage has that remedy
		case c.Name != alerts.JoinRequested && !c.CanAcknowledge(): // these have their own rows
			b.Notices = append(b.Notices, c)
		}
	}
	f := s.overviewFigures(ctx, x, apitypes.HistoryRequest{Since: b.Period.Since})
	for _, m := range x.Status.Members {
		b.Offices, b.HasReplicas = append(b.Offices, f.office(m)), b.HasReplicas || m.ReplicasAt != ""
	}
	slices.SortFunc(b.Offices, func(a, b overviewOffice) int { return compareNumbered(a.Name, b.Name) })
	slices.SortStableFunc(b.Offices, func(a, b overviewOffice) int { return a.rank() - b.rank() })
	b.Mail, b.Queue = mailChart(f.statistics), queueChart(f.statistics)
	b.Queue.IsCompact = true
	f.timeline.DropFolded()
	s.loadMap(ctx, r, x, b, &f)
	b.SampleUntil = f.timeline.SampleUntil
	b.Incidents = f.timeline.Incidents[:min(len(f.timeline.Incidents), overviewIncidents)]
	b.OlderIncidents = len(f.timeline.Incidents) + f.timeline.Omitted - len(b.Incidents)
	b.Protection = protectionLines(i18n.FromContext(ctx).WithOfficeNames(s.displayName), x, f)
	b.HasBackups = f.protection.HasBackups
	b.CanAskWhatIf = api.IsAllowed(x.Actor.Role, api.WhatIf)
	return nil
}

// loadMap adds the map, and the panel of what is selected on it.
func (s *Server) loadMap(ctx context.Context, r *http.Request, x *frame, b *overviewBody, f *overviewFigures) {
	d := newMeshDiagram(x.Status, f)
	d.choose(r)
	b.Connections = d
	switch selected := d.Selection; {
	case selected.Peer != "":
		b.Line = s.linePanel(ctx, r, d, f.timeline.Incidents)
	case selected.Office != "":
		b.Office = s.officePanel(ctx, d.Offices[d.index(selected.Office)])
	case selected.IsInternet:
		b.Internet = internetChart(f.statistics)
	}
}

// overviewFigures holds the responses that the Overview page is made of. Each is empty if it is not available.
type overviewFigures struct {
	health     apitypes.MeshHealth
	timeline   apitypes.Timeline
	statistics apitypes.Statistics
	protection apitypes.Protection
	answers    apitypes.WhatIf
	enrollment enrollment
	dmarc      apitypes.DMARCSummary
}

// overviewFigures never fails, because the page is needed most when something is broken.
func (s *Server) overviewFigures(ctx context.Context, x *frame, period apitypes.HistoryRequest) (f overviewFigures) {
	ctx, cancel := context.WithTimeout(ctx, overviewTimeout)
	defer cancel()
	var wg sync.WaitGroup
	load := func(op api.Operation, call func() error) {
		if api.IsAllowed(x.Actor.Role, op) {
			wg.Go(func() {
				if err := call(); err != nil {
					s.d.Log.Debug("a part of the overview is not available", "err", err)
				}
			})
		}
	}
	load(api.MeshHealth, func() (err error) { f.health, err = api.MeshHealth.Call(ctx, s.node); return err })
	load(api.Events, func() (err error) { f.timeline, err = api.Events.Call(ctx, s.node, period); return err })
	load(api.Statistics, func() (err error) { f.statistics, err = api.Statistics.Call(ctx, s.node, period); return err })
	load(api.WhatIf, func() (err error) {
		var answersErr error
		f.answers, answersErr = api.WhatIf.Call(ctx, s.node, apitypes.WhatIfRequest{IsCached: true})
		f.protection, err = api.Protection.Call(ctx, s.node) // afterward, so that both share one round of requests to the offices
		return errors.Join(answersErr, err)
	})
	load(api.DMARCSummary, func() (err error) { f.dmarc, err = api.DMARCSummary.Call(ctx, s.node); return err })
	load(api.TwoFactorStatus, func() (err error) { f.enrollment, err = s.enrollment(ctx, x); return err })
	wg.Wait()
	return f
}

func (f *overviewFigures) office(m apitypes.Member) overviewOffice {
	o := overviewOffice{Member: m, Queued: m.QueuedMessages()}
	for _, h := range f.health.Offices {
		if h.Name == m.Name {
			o.Health = h
		}
	}
	if i := slices.IndexFunc(f.timeline.Offices, func(t apitypes.OfficeTimeline) bool { return t.Name == m.Name }); i >= 0 {
		o.Timeline = f.timeline.Offices[i]
	}
	if i := slices.IndexFunc(f.protection.Offices, func(p apitypes.OfficeProtection) bool { return p.Office == m.Name }); i >= 0 {
		o.Copies = f.protection.Offices[i]
	}
	return o
}

var digitRun = regexp.MustCompile(`\d+`)

// compareNumbered orders names so that "shop4" precedes "shop10".
func compareNumbered(a, b string) int {
	pad := func(digits string) string { return strings.Repeat("0", max(10-len(digits), 0)) + digits }
	return cmp.Compare(digitRun.ReplaceAllStringFunc(a, pad), digitRun.ReplaceAllStringFunc(b, pad))
}
