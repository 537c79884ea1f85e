package updates

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/diskstate"
	"posthouse/appliance/core/setting"
)

var (
	// restartHourKey holds the hour of the nightly restarts, 0 to 23. It is absent if they are off.
	restartHourKey = setting.Key[string]{Name: "restarts.hour", Codec: setting.Text, IsReserved: true,
		Label: setting.Label{Name: "automatic restart time", Sentences: map[string]string{
			"*": "Servers that need it are now restarted automatically at %s:00", "none": "Turned off automatic restarts"}}}
	// restartSinceKey holds when an administrator started the unfinished restart of all offices, in RFC 3339 format.
	restartSinceKey = setting.Key[string]{Name: "restarts.since", Codec: setting.Text, IsReserved: true,
		Label: setting.Label{Name: "restart status", IsSecondary: true}}
	// restartStoppedKey holds an apitypes.RolloutFailure as JSON.
	restartStoppedKey = setting.Key[string]{Name: "restarts.stopped", Codec: setting.Text, IsReserved: true,
		Label: setting.Label{Name: "restart status", IsSecondary: true}}
	// pendingRestartKey holds the office that has not returned from its restart yet, its former boot ID, the time and who
	// ordered it, as JSON.
	pendingRestartKey = setting.Key[pendingRestart]{Name: "restarts.pending", Codec: setting.JSON[pendingRestart](), IsReserved: true,
		Label: setting.Label{Name: "restart status", IsSecondary: true}}
)

const (
	// restartSpacing is the least time between two restarts of a server. packaging/debian/restart enforces it.
	restartSpacing = time.Hour
	// maxBootIDBytes allows for a UUID.
	maxBootIDBytes = 64
	resumeRestarts = "After fixing the problem, restart the remaining servers: posthouse restart now --all"
)

// officeRestart implements api.OfficeRestart.
func (u *Manager) officeRestart(ctx context.Context) (apitypes.OfficeRestart, error) {
	update, err := u.officeUpdate(ctx)
	if err != nil {
		return apitypes.OfficeRestart{}, err
	}
	m := u.d.Machine()
	is := apitypes.OfficeRestart{Office: update.Office, Machine: m, Problem: update.Problem,
		IsUpdating: update.State == apitypes.UpdateRunning}
	u.mu.Lock()
	is.IsRestarting = u.isRestartRequested()
	u.mu.Unlock()
	switch {
	case m.AsOf.IsZero():
		is.Obstacle = m.WhyUnknown
	case !m.IsRestartAllowed:
		is.Obstacle = "The server's owner has not allowed restarts."
		is.NextStep = "Run as root at that office: touch /etc/posthouse/allow-restart"
	case u.h.Now().Sub(m.LastRestart).Abs() < restartSpacing:
		is.Obstacle = "The server was restarted less than an hour ago."
	case u.wouldStayLocked(ctx):
		is.Obstacle = "The server is encrypted, and the master could not unlock it at its present address."
		is.NextStep = "Have its recovery key ready, and restart it on site."
	}
	return is, nil
}

// wouldStayLocked reports whether this office would need an administrator after a restart. No other office relays a locked one's requests.
func (u *Manager) wouldStayLocked(ctx context.Context) bool {
	state, self := u.h.Company.State(), u.h.Offices.Self()
	if !diskstate.CanLock(state, self) {
		return false
	}

	status, err := u.d.Status(ctx)
	isDirect := slices.ContainsFunc(status.Members, func(m apitypes.Member) bool { return m.Name == status.Master && m.Path == "direct" })
	return err != nil || !isDirect || !diskstate.HasAddress(state, self)
}

// isRestartRequested reports whether the restart service may still act on a request of this process. The caller holds u.mu.
func (u *Manager) isRestartRequested() bool {
	return !u.restartRequested.IsZero() && time.Since(u.restartRequested) < restartLimit
}

// listRestarts implements api.Restarts.
func (u *Manager) listRestarts(ctx context.Context) (out apitypes.Restarts, err error) {
	state := setting.Snapshot(u.h.Company.State())
	out.Hour, out.Stopped, out.Restarting = restartKeys.nightlyHour(state), restartKeys.lastFailure(state), pendingRestartKey.Get(state).Office
	out.Unreachable, err = api.CallAll(ctx, u.h.Offices, api.OfficeTimeout,
		api.OfficeRestart.Call, u.officeRestart, func(office string, o apitypes.OfficeRestart) {
			o.Office, o.Machine.Office = office, office
			o.IsRestarting = o.IsRestarting || office == out.Restarting
			out.Offices = append(out.Offices, o)
		})
	out.Expected, _ = u.listRestarting(out.Unreachable)
	compare := u.rolloutOrder()
	slices.SortFunc(out.Offices, func(a, b apitypes.OfficeRestart) int { return compare(a.Office, b.Office) })
	return out, err
}

// surveyRestarts implements rollout.survey. watchRestart detects the failures.
func (u *Manager) surveyRestarts(ctx context.Context) (survey, error) {
	all, err := u.listRestarts(ctx)
	s := survey{unreachable: all.Unreachable}
	for _, o := range all.Offices {
		s.offices = append(s.offices, progress{office: o.Office, problem: o.Problem, isDue: o.IsDue(), isRunning: o.IsRestarting || o.IsUpdating,
			isUnknown: o.Machine.AsOf.IsZero()})
	}
	return s, err
}

func errUpdating(office string) error {
	return apitypes.Errorf(apitypes.Conflict, "update.running", "The office %s is being updated.", office).
		WithNext("Try again in a few minutes.")
}

// checkRestartable returns the reason why an office's server cannot be restarted now.
func checkRestartable(o apitypes.OfficeRestart) error {
	switch {
	case o.Obstacle != "":
		return &apitypes.Error{Kind: apitypes.Conflict, Code: "restart.unavailable", Text: o.Obstacle, NextStep: o.NextStep}
	case o.IsUpdating:
		return errUpdating(o.Office)
	case o.Machine.BootID == "" || len(o.Machine.BootID) > maxBootIDBytes:
		return apitypes.Errorf(apitypes.Conflict, "restart.unavailable", "This server does not report on its operating system.")
	}
	return nil
}

// planRestart returns the status of an office whose server can be restarted now, and that of all offices.
func (u *Manager) planRestart(ctx context.Context, office string) (target apitypes.OfficeRestart, all apitypes.Restarts, err error) {
	x, err := u.h.Company.NodeByName(office)
	if err != nil {
		return target, all, err
	}
	if err := u.checkNotRestarting(pendingRestartKey.Get(u.h.Company.State())); err != nil {
		return target, all, err
	}
	if err := u.h.Company.CheckCanAdminister(); err != nil {
		return target, all, err
	}
	if all, err = u.listRestarts(ctx); err != nil {
		return target, all, err
	}
	for _, o := range all.Offices {
		if o.IsUpdating {
			return target, all, errUpdating(o.Office)
		}
		if o.Office == x.Name {
			target = o
		}
	}
	if target.Office == "" {
		return target, all, errNotResponding(x.Name)
	}
	return target, all, checkRestartable(target)
}

func (u *Manager) confirmRestart(ctx context.Context, r apitypes.RestartRequest) (apitypes.Confirmation, error) {
	o, all, err := u.planRestart(ctx, r.Office)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	c := apitypes.Confirmf("The whole server at the office %s restarts, and its users cannot work until it is back.", o.Office).
		WithAction("Restart %s", o.Office).
		WithSuccess("The server at the office %s is restarting.", o.Office)
	if len(all.Unreachable) > 0 {
		c = c.WithLine("These offices are already not responding, so the company may be without a master meanwhile: %s.",
			apitypes.FormatList(all.Unreachable))
	}
	return withPassphraseLine(c), nil
}

func withPassphraseLine(c apitypes.Confirmation) apitypes.Confirmation {
	return c.WithLine("No mail is lost. A server that asks for a disk passphrase at boot stays offline until someone enters it.")
}

// restartOffice implements api.RestartOffice.
func (u *Manager) restartOffice(ctx context.Context, r apitypes.RestartRequest) error {
	return u.restart(ctx, r.Office)
}

// restart stores a pending restart, which excludes others, and then passes it to the office.
func (u *Manager) restart(ctx context.Context, office string) error {
	o, _, err := u.planRestart(ctx, office)
	if err != nil {
		return err
	}
	p := pendingRestart{Office: o.Office, BootID: o.Machine.BootID, At: u.h.Now()}
	if actor := u.h.Company.ActorName(ctx); actor != u.restarts.actor {
		p.By = actor
	}
	err = pendingRestartKey.Update(ctx, u.h.Company, func(stored *pendingRestart) error {
		if err := u.checkNotRestarting(*stored); err != nil {
			return err
		}
		*stored = p
		return nil
	})
	if err != nil {
		return err
	}
	err = u.sendRestart(ctx, p)
	// Without a reply, the server may already be going down. If it is not, watchRestart repeats the request.
	if e, ok := errors.AsType[*apitypes.Error](err); err == nil || ok && e.Kind == apitypes.Unavailable {
		return nil
	}
	if endErr := u.endRestart(ctx, p, nil); endErr != nil {
		u.h.Log.Warn("could not withdraw a refused restart", "office", p.Office, "err", endErr)
	}
	return err
}

func (u *Manager) sendRestart(ctx context.Context, p pendingRestart) error {
	r := apitypes.BootRequest{BootID: p.BootID}
	here, err := u.callOffice(ctx, p.Office, func(ctx context.Context, c *api.Client) error { return api.RequestRestart.Do(ctx, c, r) })
	if here {
		return u.requestRestart(ctx, r)
	}
	return err
}

// requestRestart implements api.RequestRestart.
func (u *Manager) requestRestart(ctx context.Context, r apitypes.BootRequest) error {
	is, err := u.officeRestart(ctx)
	if err != nil {
		return err
	}
	hasRestarted := is.Machine.BootID != "" && is.Machine.BootID != r.BootID
	if hasRestarted || is.IsRestarting {
		return nil
	}
	if err := checkRestartable(is); err != nil {
		return err
	}
	// The entry comes first, because the process may be stopped right after the request. A full disk must not prevent a restart.
	u.record(ctx, "Started the restart of the server at the office "+is.Office)
	if err := u.h.Env.Files.Write(filepath.Join(u.dir, "restart-request"), nil, 0o600); err != nil {
		return fmt.Errorf("write restart request: %w", err)
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.restartRequested = time.Now()
	return nil
}

func (u *Manager) confirmRestartAll(ctx context.Context, _ api.None) (apitypes.Confirmation, error) {
	if err := u.h.Company.CheckCanAdminister(); err != nil {
		return apitypes.Confirmation{}, err
	}
	all, err := u.listRestarts(ctx)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	c := apitypes.Confirmf("No server is waiting for a restart that Posthouse can perform.")
	if due := all.Due(); len(due) > 0 {
		c = withPassphraseLine(apitypes.Confirmf("The servers of these offices restart one at a time, the master last: %s.",
			apitypes.FormatList(due)).WithLine("Users cannot work while their office's server restarts."))
	}
	for _, o := range all.Offices {
		switch {
		case o.IsDue() || o.IsRestarting || o.Machine.Restart == apitypes.RestartNotNeeded:
		case o.Machine.Restart == apitypes.RestartStillNeeded:
			c = c.WithLine("%s is skipped, because its last restart did not help.", o.Office)
		case o.Obstacle != "":
			c = c.WithLine("%s is skipped: %v", o.Office, o.Obstacle)
		default:
			c = c.WithLine("%s is skipped, because it is unknown whether it needs a restart.", o.Office)
		}
	}
	if len(all.Unreachable) > 0 {
		c = c.WithLine("No server restarts while these offices are not responding: %s.", apitypes.FormatList(all.Unreachable))
	}
	return c.WithAction("Restart all that need it").WithSuccess("The servers that need it will restart one at a time."), nil
}

// restartAll implements api.RestartAll.
func (u *Manager) restartAll(ctx context.Context, _ api.None) error {
	if err := u.h.Company.CheckCanAdminister(); err != nil {
		return err
	}
	command := restartSinceKey.Command(u.h.Now().Format(time.RFC3339))
	restartStoppedKey.Remove(command.Values)
	if _, err := u.h.Company.Propose(ctx, command); err != nil {
		return err
	}
	u.record(ctx, "Started the restart of all servers that need it")
	return nil
}

// scheduleRestarts implements api.ScheduleRestarts.
func (u *Manager) scheduleRestarts(ctx context.Context, s apitypes.RestartSchedule) error {
	if err := u.h.Company.CheckCanAdminister(); err != nil {
		return err
	}
	if s.Hour == nil {
		return apitypes.Errorf(apitypes.Usage, "update.hour", "%q is not a valid hour.", "")
	}
	hour, err := formatHour(*s.Hour)
	if err != nil {
		return err
	}
	return restartHourKey.Set(ctx, u.h.Company, hour)
}
