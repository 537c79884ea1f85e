package failover

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/laststatus"
	"posthouse/appliance/core/task"
	"posthouse/appliance/data/backup"
	"posthouse/appliance/data/replicas"
	"posthouse/mesh"
	"posthouse/mesh/panics"
)

const (
	drillHour          = 4 // in the company's time zone, after the nightly backup
	drillInterval      = 30 * 24 * time.Hour
	drillRetryInterval = 7 * 24 * time.Hour // after a drill with problems
	// firstBackupDrillDay is the day of the month of an office's first drill if it has only backups to check.
	firstBackupDrillDay = 15
	// resumeDelay lets an office reconnect after its start before it continues a drill.
	resumeDelay = time.Minute
)

// unfinishedDrill is the state of a drill, from which it continues after a restart.
type unfinishedDrill struct {
	SavedAt  time.Time             `json:"saved_at"`
	Replicas replicas.Verification `json:"replicas"`
	// Result is set once the replicas are done.
	Result  *apitypes.Drill     `json:"result,omitempty"`
	Backups backup.Verification `json:"backups"`
}

const drillKey laststatus.Key[*unfinishedDrill] = "drill"

// loadDrill returns the unfinished drill, or nil if there is none or the next one is due anyway.
func (s *Service) loadDrill() *unfinishedDrill {
	if u := drillKey.Get(s.LastStatus); u != nil && s.Company.Now().Sub(u.SavedAt).Abs() < drillInterval {
		return u
	}
	return nil
}

// resumeDrill is the task that requests the drill that a restart has interrupted.
func (s *Service) resumeDrill(context.Context) (time.Duration, error) {
	u := s.loadDrill()
	if u != nil && u.Result == nil && !s.areReplicasReady() {
		return resumeDelay, nil
	}
	if u != nil {
		s.requestDrill()
	}
	return task.UntilWoken, nil
}

// startDrills implements api.VerifyReplicas.
func (s *Service) startDrills(ctx context.Context, _ api.None) (start apitypes.DrillStart, err error) {
	if !replicas.IsEnabled(s.Company.State()) && !s.HasBackups() {
		return start, &apitypes.Error{Kind: apitypes.Conflict, Code: "replica.off",
			Text:     "Replicas and backups are off, so there is nothing to verify.",
			NextStep: "To turn on replicas, run: posthouse replica on."}
	}
	start.Unreachable, err = api.CallAll(ctx, s.Offices, api.OfficeTimeout,
		func(ctx context.Context, c *api.Client) (api.None, error) {
			return api.VerifyOfficeReplicas.Call(ctx, c, api.None{})
		},
		func(ctx context.Context) (api.None, error) { return s.startDrill(ctx, api.None{}) },
		func(office string, _ api.None) { start.Started = append(start.Started, office) })
	start.Started = slices.DeleteFunc(start.Started, func(name string) bool {
		x, ok := s.Company.State().NodeByName(name)
		return ok && s.Company.State().IsRelay(x.ID) // it has nothing to verify
	})
	slices.Sort(start.Started)
	return start, err
}

// startDrill implements api.VerifyOfficeReplicas. It does nothing if a drill is running, and replaces one that has not resumed.
func (s *Service) startDrill(context.Context, api.None) (api.None, error) {
	if err := s.Lifecycle.CheckStarted(); err != nil {
		return api.None{}, err
	}
	s.mu.Lock()
	if s.progress == nil {
		drillKey.Set(s.LastStatus, nil)
	}
	s.mu.Unlock()
	s.requestDrill()
	return api.None{}, nil
}

func (s *Service) requestDrill() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.progress == nil {
		s.progress = &apitypes.DrillProgress{Step: "replicas"}
		s.drillWanted.Notify()
	}
}

// scheduleDrill requests the monthly drill if it is due.
func (s *Service) scheduleDrill(ctx context.Context) error {
	if s.isDrillDue() || s.isBucketCheckDue(ctx) {
		s.requestDrill()
	}
	return nil
}

// isBucketCheckDue reports whether this office writes a bucket that has never been read back.
func (s *Service) isBucketCheckDue(ctx context.Context) bool {
	if backup.BucketURL(s.Company.State()) == "" {
		return false
	}
	status, err := s.BackupStatus(ctx)
	if err != nil || status.Bucket == nil {
		return false
	}
	return status.Bucket.Health.TotalBytes > 0 && status.Bucket.Health.CheckedAt.IsZero()
}

// runDrill is the task that performs the requested drill. A drill takes hours, so one that fails is not repeated.
func (s *Service) runDrill(ctx context.Context) (time.Duration, error) {
	if err := panics.Catch(s.Log, "replica drill", func() error { return s.drill(ctx) }); err != nil && ctx.Err() == nil {
		s.Log.Warn("could not report the result of a drill", "err", err)
	}
	if ctx.Err() == nil {
		drillKey.Set(s.LastStatus, nil)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.progress = nil
	return task.UntilWoken, nil
}

// areReplicasReady reports whether a drill need not wait for first copies, or for an office that is unreachable, which has its own alert.
func (s *Service) areReplicasReady() bool {
	state := s.Company.State()
	place := replicas.PlacementOf(state, s.Offices.Self()).Office
	if !replicas.IsEnabled(state) || place == 0 {
		return true
	}
	isCopying := func(r replicas.Outgoing) bool { return r.State == replicas.Copying }
	return s.Offices.IsReachable(place) && !slices.ContainsFunc(s.Replicator.Outgoing(), isCopying)
}

// isDrillDue reports whether the monthly drill should start now.
func (s *Service) isDrillDue() bool {
	state, self, now := s.Company.State(), s.Offices.Self(), s.Company.Now()
	hasReplicas := replicas.IsEnabled(state) && replicas.PlacementOf(state, self).Office != 0
	if now.Hour() != drillHour || !hasReplicas && !s.HasBackups() { // the hour differs if the clock has jumped
		return false
	}
	if !s.areReplicasReady() {
		return false
	}
	last := s.reportOf(self).Drill
	if last == nil {
		return hasReplicas || now.Day() == firstBackupDrillDay
	}
	interval := drillInterval
	if len(last.Problems) > 0 {
		interval = drillRetryInterval
	}
	// The last drill ended some time after drillHour. One in the future means that the clock was wrong.
	return now.Sub(last.At) > interval-24*time.Hour || last.At.After(now)
}

// drill verifies this office's replicas and the backups that it stores, and reports the result.
func (s *Service) drill(ctx context.Context) error {
	state, self := s.Company.State(), s.Offices.Self()
	u := cmp.Or(s.loadDrill(), new(unfinishedDrill))
	d := cmp.Or(u.Result, new(apitypes.Drill))
	hasReplicas := replicas.IsEnabled(state) && replicas.PlacementOf(state, self).Office != 0
	if hasReplicas && u.Result == nil {
		s.verifyReplicas(ctx, u, d)
	}
	if ctx.Err() == nil {
		u.Result = d
		s.verifyBackups(ctx, u, d)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	d.At = s.Company.Now().UTC()
	err := s.updateReport(ctx, func(r *report) {
		if hasReplicas && len(d.Problems) == 0 {
			d.VerifiedAt = d.At
		} else if r.Drill != nil {
			d.VerifiedAt = r.Drill.VerifiedAt
		}
		r.Drill = bounded(d)
	})
	_, hosted := state.UserCount(self)
	hasNews := hasReplicas && hosted > 0 || len(d.Problems) > 0
	if err != nil || !replicas.IsEnabled(state) || !hasNews {
		return err
	}
	return s.mailReport(ctx, d)
}

// progressOf returns the function that stores a drill's state and shows the progress of a step.
func (s *Service) progressOf(u *unfinishedDrill, step string) func(done, total int) {
	return func(done, total int) {
		u.SavedAt = s.Company.Now()
		drillKey.Set(s.LastStatus, u)

		s.mu.Lock()
		defer s.mu.Unlock()
		s.progress = &apitypes.DrillProgress{Step: step, Percent: 100 * done / max(total, 1)}
	}
}

func (s *Service) verifyReplicas(ctx context.Context, u *unfinishedDrill, d *apitypes.Drill) {
	v := &u.Replicas
	err := s.Replicator.Verify(ctx, v, s.progressOf(u, "replicas"))
	d.Mailboxes, d.Messages, d.Repaired = v.Mailboxes, v.Messages, v.Repaired
	if err != nil {
		text := "The replicas could not be verified."
		d.Problems = append(d.Problems, text+" "+apitypes.FormatSentence(err.Error()))
	}
	if d.Restored = apitypes.FormatList(v.Restored); len(v.Damaged) > 0 {
		text := fmt.Sprintf("Damaged messages could not be repaired: %s. Restore them from a backup.", apitypes.FormatList(v.Damaged))
		d.Problems = append(d.Problems, text)
	}
	byReason := map[string][]string{}
	for m, reason := range v.Failed {
		byReason[reason] = append(byReason[reason], s.addressOf(m))
	}
	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		slices.Sort(byReason[reason])
		text := fmt.Sprintf("The replicas of %s could not be verified.", apitypes.FormatList(byReason[reason]))
		d.Problems = append(d.Problems, text+" "+apitypes.FormatSentence(reason))
	}
}

func (s *Service) addressOf(m mesh.MailboxID) string {
	if u, ok := s.Company.State().UserByMailbox(m); ok {
		return u.Address
	}
	return m.String()
}

func (s *Service) verifyBackups(ctx context.Context, u *unfinishedDrill, d *apitypes.Drill) {
	v := &u.Backups
	err := s.VerifyBackups(ctx, v, s.progressOf(u, "backups"))
	d.BackupFiles, d.DamagedBackups = v.Files, len(v.Damaged)
	if err != nil {
		text := "The backups could not be checked."
		d.Problems = append(d.Problems, text+" "+apitypes.FormatSentence(err.Error()))
	}
	for _, b := range v.Damaged {
		text := fmt.Sprintf("The backup of %s is damaged in %s.", b.Office, apitypes.Pluralize(b.Files, "backup file", "backup files"))
		d.Problems = append(d.Problems, text)
	}
	if v.Bucket == nil {
		return
	}
	if c, hasProblem := v.Bucket.Health.Problem(); hasProblem {
		d.Problems = append(d.Problems, c.Text)
		d.DamagedBackups++
	}
	d.Bucket = v.Bucket
	d.Bucket.Health = apitypes.BucketHealth{} // every office receives the report
}

// mailReport sends the result of a drill to the postmaster.
func (s *Service) mailReport(ctx context.Context, d *apitypes.Drill) error {
	self, ok := s.Company.State().Node(s.Offices.Self())
	here, err := s.describeOffice(ctx)
	if err != nil || !ok {
		return err
	}
	v := newSurvey()
	v.add(self, &here)
	subject := fmt.Sprintf("The replica drill at the office %s passed", self.Name)
	if len(d.Problems) > 0 {
		subject = fmt.Sprintf("The replica drill at the office %s found problems", self.Name)
	}
	return s.Notify.Send(ctx, "", subject, s.statusOf(self, v).Summary+"\n\n"+strings.Join(d.Describe(), "\n")+"\n")
}
