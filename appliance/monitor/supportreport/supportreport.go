// Package supportreport creates the file that an administrator gives to a person who helps with a fault.
//
// A report has only what filter.go lists. It reads neither mail, the queue, the message trace, the audit log nor the settings.
package supportreport

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/peer"
	"posthouse/mesh/domain"
)

// Notice is the first thing that the reader of a report sees.
const Notice = "This Posthouse support report contains addresses: IP addresses, host names, domains and users' email addresses. " +
	"It contains no mail, subjects, passwords or other secrets. An ellipsis marks an omitted text."

const (
	// The offices share the numbers of log entries and of bytes, so that a report stays small enough to send by email.
	maxEntries          = 6000
	maxEntriesPerOffice = 600
	maxBytes            = 8 << 20
	// maxLines limits each of an office's other lists.
	maxLines = 200
	// checkTimeout allows for one request of a check to time out.
	checkTimeout = 15 * time.Second
	// Timeout is how long a report can take.
	Timeout = 30 * time.Second
)

// describeOffice asks an office for its part, with at most the given number of log entries.
var describeOffice = peer.Call[int, apitypes.ReportedOffice]{Path: "/offices/support/report", From: peer.Candidates,
	MaxBytes: 1 << 10, Timeout: checkTimeout + 10*time.Second}

// Deps holds the sources of a report.
type Deps struct {
	// Node returns a client for this office's operations.
	Node func() *api.Client
	// Check runs the checks of "posthouse doctor" that work inside the node.
	Check func(context.Context) []apitypes.Finding
}

// Service creates reports. It is safe for concurrent use.
type Service struct {
	h part.Host
	d Deps
}

// New returns a Service.
func New(h part.Host, d Deps) *Service { return &Service{h: h, d: d} }

// Part returns the operation and the call between offices.
func (s *Service) Part() part.Part {
	return part.Part{
		Name:  "support report",
		Ops:   []api.Route{api.SupportReport.Handle(s.create)},
		Calls: []peer.Endpoint{describeOffice.Handle(s.h.Offices, s.serveOffice)},
	}
}

func (s *Service) create(ctx context.Context, _ api.None) (apitypes.SupportReport, error) {
	report := apitypes.SupportReport{Notice: Notice, CreatedAt: s.h.Now().UTC()}
	var others []*domain.Node
	if s.h.Lifecycle.CheckStarted() == nil {
		others = slices.DeleteFunc(s.h.Company.State().Members(), func(x *domain.Node) bool { return x.ID == s.h.Offices.Self() })
	}
	if reason := s.startCollection(ctx, len(others)); reason != "" {
		report.Notes = append(report.Notes, reason)
		others = nil
	}

	entries := min(maxEntriesPerOffice, maxEntries/(len(others)+1))
	call := describeOffice
	call.MaxResponseBytes = int64(maxBytes / (len(others) + 1))
	parts := make([]apitypes.ReportedOffice, len(others))
	errs := make([]error, len(others))
	var wg sync.WaitGroup
	for i, x := range others {
		wg.Go(func() { parts[i], errs[i] = call.Do(ctx, s.h.Offices, x.ID, entries) })
	}
	report.Offices = []apitypes.ReportedOffice{s.describe(ctx, entries)}
	wg.Wait()

	for i, x := range others {
		if errs[i] != nil {
			report.Unreachable = append(report.Unreachable, x.Name)
			report.Notes = append(report.Notes, x.Name+" is missing, because it is unreachable or did not respond.")
			continue
		}
		parts[i].Name = x.Name // an office cannot speak for another
		report.Offices = append(report.Offices, parts[i])
	}
	return report, nil
}

// startCollection audits the collection from other offices, or returns why the report is limited to this office.
func (s *Service) startCollection(ctx context.Context, otherOffices int) (reason string) {
	switch {
	case apitypes.ActorFromContext(ctx).Role != apitypes.CompanyAdmin:
		return "Only a company administrator gets the checks, the log and the other offices."
	case otherOffices == 0:
		return ""
	case s.h.Company.CheckCanAdminister() != nil:
		return "Only a master candidate collects from the other offices."
	}

	ctx, cancel := context.WithTimeout(ctx, Timeout-describeOffice.Timeout) // the disk may hang
	defer cancel()
	if err := s.h.Company.RecordAudit(ctx, "Collected a support report from all offices"); err != nil {
		s.h.Log.Warn("cannot audit a support report", "err", err)
		return "The other offices were not asked, because the audit log could not be written."
	}
	return ""
}

func (s *Service) serveOffice(ctx context.Context, _ peer.Caller, entries int) (apitypes.ReportedOffice, error) {
	ctx = apitypes.WithActor(ctx, apitypes.Actor{Name: apitypes.LocalActor, Role: apitypes.CompanyAdmin})
	return s.describe(ctx, min(max(entries, 2), maxEntriesPerOffice)), nil
}

// describe returns this office's part, as far as the caller's role may read it. A source that fails is left out, because a
// report is needed most when something is broken.
func (s *Service) describe(ctx context.Context, entries int) apitypes.ReportedOffice {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	node := s.d.Node()

	status, _ := api.Status.Call(ctx, node)
	f := newFilter(s.h.Config, status, s.isCompanyAddress)
	office := newOffice(s.h.Config, status.Version)
	f.addStatus(&office, status)
	if health, err := api.OfficeHealth.Call(ctx, node, ""); err == nil {
		office.FreeDiskBytes = health.FreeDiskBytes
		office.TotalDiskBytes = health.TotalDiskBytes
	}

	// Half of the entries are reserved for warnings and errors, which routine entries would displace.
	routine, _ := api.SearchOfficeLog.Call(ctx, node, apitypes.LogSearch{Level: "info", Limit: entries / 2})
	warnings, _ := api.SearchOfficeLog.Call(ctx, node, apitypes.LogSearch{Level: "warn", Limit: entries / 2})
	earlier := slices.DeleteFunc(warnings.Entries, func(e apitypes.LogEntry) bool { return slices.Contains(routine.Entries, e) })
	all := slices.Concat(routine.Entries, earlier)
	slices.Reverse(all)
	office.Log = lines(all, maxEntriesPerOffice, f.logEntry)

	if api.IsAllowed(apitypes.ActorFromContext(ctx).Role, api.CheckInternet) {
		office.Checks = lines(s.d.Check(ctx), maxLines, f.finding)
	}
	return office
}

func (s *Service) isCompanyAddress(name string) bool {
	state := s.h.Company.State()
	if user, exists := state.Login(name); exists {
		return user.Address == name // a subaddress can carry a code
	}
	_, isDomain := state.LocalDomain(name)
	return isDomain
}

func newOffice(cfg *config.Config, version string) apitypes.ReportedOffice {
	platform := fmt.Sprintf("%s %s/%s", runtime.Version(), runtime.GOOS, runtime.GOARCH)
	return apitypes.ReportedOffice{Name: cfg.Name, Host: cfg.Host, Version: version, Platform: platform}
}

// WithoutNode returns the report of an office whose node has not provided one. stored holds its log entries, oldest first.
func WithoutNode(cfg *config.Config, version string, stored []apitypes.LogEntry) apitypes.SupportReport {
	office := newOffice(cfg, version)
	recent := stored[max(0, len(stored)-maxEntriesPerOffice):]
	office.Log = lines(recent, maxEntriesPerOffice, newFilter(cfg, apitypes.Status{}, nil).logEntry)

	const note = "Posthouse is not running or did not respond, so this report has only the checks and the stored warnings and errors."
	return apitypes.SupportReport{
		Notice:    Notice,
		CreatedAt: time.Now().UTC(),
		Notes:     []string{note},
		Offices:   []apitypes.ReportedOffice{office},
	}
}

// SetChecks replaces the checks of the office that created the report.
func SetChecks(report *apitypes.SupportReport, cfg *config.Config, findings []apitypes.Finding) {
	report.Offices[0].Checks = lines(findings, maxLines, newFilter(cfg, apitypes.Status{}, nil).finding)
}

// lines formats the first elements of a list, and says how many it has omitted.
func lines[T any](all []T, limit int, format func(T) string) (out []string) {
	for _, x := range all[:min(len(all), limit)] {
		out = append(out, format(x))
	}
	if len(all) > limit {
		out = append(out, fmt.Sprintf("%s and %d more", omitted, len(all)-limit))
	}
	return out
}
