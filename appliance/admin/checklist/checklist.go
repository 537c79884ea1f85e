// Package checklist implements the "Getting started" checklist for a new company: Internet mail, offices, elections, users,
// protections, DNS, certificate and local connections. The node detects when a step is complete, and an
// administrator can skip a step.
//
// The package does not perform the steps. The admin console links each one to the relevant page.
package checklist

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

const (
	// young is how long a new company is shown the checklist.
	young = 90 * 24 * time.Hour
	// fresh is how long the result of a DNS check is reused.
	fresh = time.Minute
	// maxNamed limits the stored office names, in bytes. A longer list comes from a column that holds something else.
	maxNamed = 1000
)

// officesKey holds the offices that the last user list named, one per line.
var officesKey = setting.Key[string]{Name: "firststeps.offices", Codec: setting.Text,
	Label: setting.Label{Name: "setup checklist", IsSecondary: true}}

// Declared lists what the package stores in the domain state.
var Declared = setting.Declare(officesKey)

// Deps holds the dependencies of a Checklist.
type Deps struct {
	// InternetState returns which Internet mail has not worked yet, and whether the company wants to leave it at that.
	InternetState func() (_ apitypes.InternetState, isUnwanted bool)
	// UserCounts returns the number of users hosted at each office.
	UserCounts func() map[mesh.NodeID]int
	// HasFilter reports whether mail is checked for spam and viruses. HasTrustedCertificate reports
	// whether clients trust the server without installing the company's own CA.
	HasFilter, HasTrustedCertificate func() bool
	// IsProtectionDecided reports whether each recommended protection is on or declined.
	IsProtectionDecided func() bool
	// WhatIf implements api.WhatIf.
	WhatIf func(context.Context, apitypes.WhatIfRequest) (apitypes.WhatIf, error)
	// PendingInvitations returns the number of users who have a password setup link and have not
	// set a password yet.
	PendingInvitations func() int
	// BackupKey returns the public key that backups are encrypted with, or "" if backups are off.
	BackupKey func() string
	// CachedDNS returns the company's DNS records as of the last check, and the time of that check.
	// The time is zero if there has been no check.
	CachedDNS func() ([]apitypes.DNSRecord, time.Time)
	// CheckDNS looks up the company's DNS records again, which updates the result of CachedDNS.
	CheckDNS func(context.Context) error
}

// Checklist tracks the setup steps of a new company. It is safe for concurrent use.
type Checklist struct {
	h        part.Host
	d        Deps
	checkDNS task.Signal

	mu    sync.Mutex
	tried time.Time // when a DNS check was last requested
}

// New returns the "Getting started" checklist for this node. It starts no goroutines.
func New(h part.Host, d Deps) *Checklist { return &Checklist{h: h, d: d} }

// Part returns the checklist's operations and its background DNS check, for the node to serve and
// run.
func (s *Checklist) Part() part.Part {
	return part.Part{Name: "firststeps", Ops: []api.Route{api.Checklist.Handle(s.list),
		api.ChangeChecklistStep.Handle(api.NoResult(s.putAside))},
		Tasks: []task.Task{{Name: "checklist DNS check", Delay: task.UntilWoken, Wake: &s.checkDNS, Step: s.refreshDNS}}}
}

// refreshDNS runs after a request for the steps, because the check takes too long for a page.
func (s *Checklist) refreshDNS(ctx context.Context) (time.Duration, error) {
	if err := s.d.CheckDNS(ctx); err != nil {
		s.h.Log.Info("cannot check the company's DNS records", "err", err)
	}
	return task.UntilWoken, nil
}

// list implements api.Checklist.
func (s *Checklist) list(ctx context.Context) ([]apitypes.ChecklistStep, error) {
	if err := s.h.Lifecycle.CheckStarted(); err != nil {
		return nil, err
	}

	state := s.h.Company.State()
	steps := []apitypes.ChecklistStep{}
	if !s.young(state) {
		return steps, nil
	}
	people := 0
	for _, n := range s.d.UserCounts() {
		people += n
	}
	add := func(name string, isDone bool) { steps = append(steps, newStep(name, isDone)) }
	answers := s.answers(ctx)
	hasSeveral := len(placement.Offices(state)) > 1

	if internet, isUnwanted := s.d.InternetState(); !isUnwanted {
		add(apitypes.StepInternet, internet == apitypes.InternetWorks || internet == apitypes.InternetTested)
	}
	steps = append(steps, further(state)) // before the users, who need a home office
	if hasSeveral {
		steps = append(steps, follow(apitypes.StepElection, apitypes.TopicAdministration, answers))
	}
	add(apitypes.StepUsers, people > 1) // the first user is the company's founder
	steps = append(steps, s.protectionSteps(state, answers)...)
	records, at := s.seen()
	steps = append(steps, published(records, at, apitypes.StepDNS, apitypes.DNSNow))
	add(apitypes.StepCertificate, s.d.HasTrustedCertificate()) // a CA needs the address records
	if hasSeveral {
		steps = append(steps, follow(apitypes.StepLocal, apitypes.TopicUsers, answers))
	}
	add(apitypes.StepMailImport, part.OldServerSetting.Get(state) != "")
	change := published(records, at, apitypes.StepCutover, apitypes.DNSCutover)
	steps = append(steps, change)
	if n := s.d.PendingInvitations(); n > 0 {
		steps = append(steps, apitypes.ChecklistStep{Name: apitypes.StepPasswords, State: apitypes.StepOpen, Users: n})
	}
	if change.State == apitypes.StepDone && part.OldServerSetting.Get(state) != "" {
		var cutover apitypes.Cutover
		isCutOver := json.Unmarshal([]byte(part.CutoverSetting.Get(state)), &cutover) == nil && cutover.State == apitypes.CutoverDone
		add(apitypes.StepFinalImport, isCutOver || part.StepMark(apitypes.StepFinalImport).Get(state) != "")
	}
	for i := range steps {
		if steps[i].State != apitypes.StepDone && !vouched(steps[i].Name) && part.StepMark(steps[i].Name).Get(state) != "" {
			steps[i].State = apitypes.StepSkipped
		}
	}
	return steps, nil
}

func newStep(name string, isDone bool) apitypes.ChecklistStep {
	if isDone {
		return apitypes.ChecklistStep{Name: name, State: apitypes.StepDone}
	}
	return apitypes.ChecklistStep{Name: name, State: apitypes.StepOpen}
}

// vouched reports whether an administrator must confirm a step, because no office can verify it.
func vouched(step string) bool {
	return step == apitypes.StepBackupKey || step == apitypes.StepFinalImport
}

// further returns the step that adds offices. It is done when there are several, unless a user list names another one
// and no administrator has declined it.
func further(state *domain.Machine) apitypes.ChecklistStep {
	x := apitypes.ChecklistStep{Name: apitypes.StepOffice, State: apitypes.StepOpen}
	named := strings.FieldsFunc(officesKey.Get(state), func(r rune) bool { return r == '\n' })
	for _, office := range named {
		if _, there := state.NodeByName(office); !there {
			x.Offices = append(x.Offices, office)
		}
	}
	several := len(placement.Offices(state)) > 1
	if several && (part.StepMark(x.Name).Get(state) != "" || x.Offices == nil) {
		return apitypes.ChecklistStep{Name: x.Name, State: apitypes.StepDone}
	}
	x.HasAddedOffice = several
	return x
}

// young reports whether the company is new. Former offices count too.
func (s *Checklist) young(state *domain.Machine) bool {
	return state.Founded() && !slices.ContainsFunc(state.Nodes(), func(n *domain.Node) bool { return s.h.Now().Sub(n.Admitted.Std()) > young })
}

// seen returns the DNS records as of the last check, and requests another check if that is old.
func (s *Checklist) seen() ([]apitypes.DNSRecord, time.Time) {
	records, at := s.d.CachedDNS()
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := s.h.Now(); now.Sub(at).Abs() > fresh && now.Sub(s.tried).Abs() > fresh {
		s.tried = now
		s.checkDNS.Notify()
	}
	return records, at
}

// published returns the progress of a group of DNS records.
func published(records []apitypes.DNSRecord, at time.Time, name, when string) apitypes.ChecklistStep {
	x := apitypes.ChecklistStep{Name: name, State: apitypes.StepUnknown}
	if !at.IsZero() {
		x.Checked = &at
	}
	for _, r := range records {
		followsOffices := r.Type == "MX" || strings.HasPrefix(r.Name, "_mta-sts.")
		if r.IsLive && followsOffices && r.State != apitypes.RecordOK { // a new office needs records, but no second cutover
			if when == apitypes.DNSCutover {
				r.State = apitypes.RecordOK
			} else {
				r.Phase = when
			}
		}
		if r.Phase != when {
			continue
		}
		x.TotalRecords++
		switch r.State {
		case apitypes.RecordOK:
			x.ReadyRecords++
		case apitypes.RecordMissing, apitypes.RecordWrong:
			x.State = apitypes.StepOpen
		}
	}
	if x.TotalRecords > 0 && x.ReadyRecords == x.TotalRecords {
		x.State = apitypes.StepDone
	}
	return x
}

// putAside implements api.ChangeChecklistStep.
func (s *Checklist) putAside(ctx context.Context, c apitypes.StepChange) error {
	if !slices.Contains(apitypes.ChecklistStepNames, c.Name) {
		return apitypes.Errorf(apitypes.NotFound, "step.unknown", "The setup step %q does not exist.", c.Name)
	}
	if err := s.h.Company.CheckCanAdminister(); err != nil {
		return err
	}
	if state := s.h.Company.State(); c.Offices != nil {
		named := strings.Join(c.Offices, "\n")
		if !s.young(state) || len(named) > maxNamed || officesKey.Get(state) == named {
			return nil
		}
		_, err := s.h.Company.Propose(ctx, officesKey.Command(named))
		return err
	}
	value := "yes"
	switch {
	case c.Reopen:
		value = ""
	case c.Name == apitypes.StepBackupKey:
		value = s.d.BackupKey()
	}
	_, err := s.h.Company.Propose(ctx, part.StepMark(c.Name).Command(value))
	return err
}
