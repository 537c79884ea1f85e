package protect

import (
	"context"
	"slices"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/appliance/data/backup"
	"posthouse/appliance/data/replicas"
	"posthouse/mesh/domain"
)

const (
	// These bound the wait between attempts to start backups.
	minRetryInterval = 2 * time.Second
	maxRetryInterval = 30 * time.Minute
	// startingTime is how long an obstacle raises no alert, because an office that has just joined may still be starting.
	startingTime = 2 * time.Minute
)

// codeOnByDefault is the code with which api.DeclineProtection refuses a protection that has started by itself. That operation has
// no confirmation, so the caller must turn the protection off.
const codeOnByDefault = "protect.on-by-default"

// defaultReplicas is "yes" if the company was created with replicas on.
var defaultReplicas = setting.Key[bool]{Name: "protect.default-replicas", Codec: setting.Flag("yes"),
	Label: setting.Label{Name: "replicas", IsSecondary: true}}

// Declared lists what the package stores in the domain state.
var Declared = setting.Declare(defaultReplicas)

// PutDefaults adds the protections of a new company to the values of its first settings. Replicas are on unless r declines them.
// It returns the secret half of the backup key, if r asks for one and does not decline backups.
func PutDefaults(values map[string]string, r apitypes.InitRequest) (backupKey string, err error) {
	for _, name := range r.Decline {
		if err := CheckName(name); err != nil {
			return "", err
		}
		part.DeclineMark(name).MustPut(values, part.Declined)
	}

	if !slices.Contains(r.Decline, apitypes.ProtectReplicas) {
		replicas.EnabledKey.MustPut(values, "on")
		defaultReplicas.MustPut(values, true)
	}
	if !r.CreatesBackupKey || slices.Contains(r.Decline, apitypes.ProtectBackups) {
		return "", nil
	}
	return backup.CreateSetupKey(values)
}

// isOnByDefault reports whether a protection that is on would also be on without an administrator's request.
func isOnByDefault(state *domain.Machine, name string) bool {
	return name == apitypes.ProtectReplicas && defaultReplicas.Get(state) || name == apitypes.ProtectBackups && backup.IsAsStarted(state)
}

// startBackups is the master's task that starts the backups of a new company at the proposed office, once that has room.
func (s *Service) startBackups(ctx context.Context) (time.Duration, error) {
	state := s.h.Company.State()
	if !backup.IsWaiting(state) || len(placement.Offices(state)) < 2 {
		s.obstacle.Store(nil)
		s.blockedSince = time.Time{}
		return task.UntilWoken, nil
	}

	// Other offices accept requests only with an actor.
	ctx = apitypes.WithActor(ctx, apitypes.Actor{Name: domain.SystemActor(s.h.Offices.Name()), Role: apitypes.CompanyAdmin})
	office, obstacle, err := s.findBackupOffice(ctx)
	if err != nil {
		return 0, err
	}
	if obstacle == nil {
		return task.UntilWoken, s.d.StartBackups(ctx, office)
	}

	if s.blockedSince.IsZero() {
		s.blockedSince = time.Now()
	}
	waited := time.Since(s.blockedSince)
	if waited >= startingTime {
		s.obstacle.Store(obstacle)
	}
	return min(max(waited/2, minRetryInterval), maxRetryInterval), nil
}

// findBackupOffice returns the proposed office, or the reason why backups must not start yet.
func (s *Service) findBackupOffice(ctx context.Context) (office string, obstacle *apitypes.Finding, err error) {
	usage, err := s.d.Usage(ctx)
	if err != nil {
		return "", nil, err
	}
	offices := placement.Offices(s.h.Company.State())
	var silent []string
	for _, x := range offices {
		if _, hasResponded := usage[x.ID]; !hasResponded {
			silent = append(silent, x.Name)
		}
	}
	if len(offices)-len(silent) < 2 { // the plan would accept an office whose free space is unknown
		return "", new(notResponding(silent)), nil
	}

	plan, err := s.plan(ctx, apitypes.ProtectionPlanRequest{})
	if err != nil {
		return "", nil, err
	}
	if f, isBlocked := Find(plan, apitypes.ProtectBackups).Obstacle(); isBlocked {
		return "", &f, nil
	}
	return plan.BackupTo, nil, nil
}

// defaultConditions reports the copies that a company lacks without having decided so. They are warnings, because a problem would
// stop a rolling update at its first office.
func (s *Service) defaultConditions(add func(alerts.Condition)) {
	if s.choice(apitypes.ProtectReplicas).IsUndecided() {
		add(alerts.Warningf(alerts.ReplicasUndecided, "", "Replicas are off, so users cannot continue if their office is lost.").
			WithNext("To turn them on, run: posthouse protect --on replicas. To do without them, run: posthouse protect --decline replicas."))
	}

	backups := s.choice(apitypes.ProtectBackups)
	obstacle := s.obstacle.Load()
	switch {
	case backups.IsUndecided() && !backups.IsAutomatic:
		add(alerts.Warningf(alerts.BackupsUndecided, "", "Backups are off, so mail can be lost with a machine.").
			WithNext("To turn them on and get the backup key, run: posthouse protect --on backups. " +
				"To do without them, run: posthouse protect --decline backups."))
	case backups.IsAutomatic && obstacle != nil && s.h.Offices.Master() == s.h.Offices.Self():
		add(alerts.Warningf(alerts.BackupsBlocked, "", "Backups have not started. %v", obstacle.TextPhrase()).
			WithNext("They start automatically once that is resolved. To choose another location, run: posthouse protect."))
	}
}
