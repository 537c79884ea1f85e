// Package updates coordinates Posthouse updates and restarts of the offices' servers, either at one
// office on request or as a rollout to all offices, which can also run nightly. It also copies an uploaded
// update file to all offices, and raises the company's limits.
//
// A node lacks the privileges to install or restart anything. It writes an empty request file, on which a
// service that runs as root acts (see packaging/debian/update and packaging/debian/restart). This package
// reads the status files that the update service writes.
package updates

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/officelevel"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

var (
	// hourKey holds the hour of the nightly updates, 0 to 23. It is absent if they are off.
	hourKey = setting.Key[string]{Name: "updates.hour", Codec: setting.Text, IsReserved: true,
		Label: setting.Label{Name: "automatic update time", Sentences: map[string]string{
			"*": "Updates are now installed automatically at %s:00", "none": "Turned off automatic updates"}}}
	// sinceKey holds when an administrator last started a rollout, in RFC 3339 format.
	sinceKey = setting.Key[string]{Name: "updates.since", Codec: setting.Text, IsReserved: true,
		Label: setting.Label{Name: "update status", IsSecondary: true}}
	// stoppedKey holds an apitypes.RolloutFailure as JSON.
	stoppedKey = setting.Key[string]{Name: "updates.stopped", Codec: setting.Text, IsReserved: true,
		Label: setting.Label{Name: "update status", IsSecondary: true}}
)

// Declared lists what the package stores.
var Declared = setting.Declare(hourKey, sinceKey, stoppedKey, restartHourKey, restartSinceKey, restartStoppedKey, pendingRestartKey,
	publishedRestart, fileKey)

// Deps holds what a Manager needs from the node and other features.
type Deps struct {
	Version string // the running version
	// Status implements api.Status.
	Status func(context.Context) (apitypes.Status, error)
	// IsTooOld reports whether an office is running a version below domain.MinLevel.
	IsTooOld func(mesh.NodeID) bool
	// RestartOf implements Plans.RestartOf.
	RestartOf func(mesh.NodeID) *apitypes.PlannedRestart
	// Machine describes this office's server.
	Machine func() apitypes.Machine
}

// Manager requests updates and restarts, reports their status and runs their rollouts. It is safe for
// concurrent use.
type Manager struct {
	h part.Host
	d Deps
	// dir holds the request files. The update service writes its status files to dir + "-update".
	dir          string
	announceWake task.Signal
	copyWake     task.Signal
	finalizeWake task.Signal
	uploadTurn   sync.Mutex // held while a chunk is stored; nobody waits for it

	lastRecorded time.Time // the end of the last update in the audit log, or the start of this process
	// Only the task of rollOut changes these.
	updates, restarts *rollout
	watched           pendingRestart
	watchedSince      time.Time // monotonic

	mu               sync.Mutex
	requested        time.Time // when this process last requested an installation
	restartRequested time.Time // monotonic; when this process last requested a restart
	lastUpload       time.Time // monotonic; the last chunk, or the start of this process
	copy             fileCopy
}

// New creates the update manager. Its background tasks start once it is added to the node (see
// Manager.Part).
func New(h part.Host, d Deps) *Manager {
	u := &Manager{h: h, d: d, dir: filepath.Dir(h.Config.ControlSocket), lastRecorded: h.Now(), lastUpload: time.Now()}
	u.updates = &rollout{rolloutKeys: updateKeys, actor: "update of all offices", survey: u.surveyUpdates, begin: u.start,
		resume: "After fixing the problem, update the remaining offices: posthouse update now --all", isDone: survey.isUpdatedSince}
	u.restarts = &rollout{rolloutKeys: restartKeys, actor: "restart of all offices", survey: u.surveyRestarts, begin: u.restart,
		resume: resumeRestarts, isDone: func(survey, time.Time) bool { return true }}
	return u
}

// Part returns the operations, alerts and background tasks that the Manager adds to the node.
func (u *Manager) Part() part.Part {
	return part.Part{Name: "updates", Ops: []api.Route{api.Updates.Handle(u.list), api.OfficeUpdate.Handle(u.officeUpdate),
		api.StartUpdate.Handle(api.NoResult(u.start)), api.CheckForUpdates.Handle(api.NoResult(u.checkForUpdates)),
		api.ChangeUpdates.Handle(u.change), api.FinalizeUpdate.Handle(u.finalize),
		api.UploadUpdate.Handle(u.upload), api.RemoveUpdateFile.Handle(api.NoResult(u.withdraw)),
		api.Restarts.Handle(u.listRestarts), api.OfficeRestart.Handle(u.officeRestart),
		api.RestartOffice.HandleWithConfirmation(u.confirmRestart, api.NoResult(u.restartOffice)),
		api.RestartAll.HandleWithConfirmation(u.confirmRestartAll, api.NoResult(u.restartAll)),
		api.ScheduleRestarts.Handle(api.NoResult(u.scheduleRestarts)), api.RequestRestart.Handle(api.NoResult(u.requestRestart))},
		Services: []part.Service{{Name: fileService, Serve: u.serveFile, AdmitsUnverified: true}}, // a release is no secret
		OnChange: func(domain.Change) {
			u.copyWake.Notify()
			u.finalizeWake.Notify()
		},
		OnPeerUp:   func(mesh.NodeID) { u.copyWake.Notify() },
		Conditions: u.conditions, Tasks: []task.Task{
			{Name: "finalization", AtMaster: true, Wake: &u.finalizeWake, Step: u.finalizeWhenDue},
			{Name: "update file copy", Wake: &u.copyWake, Step: u.copyFile},
			{Name: "update announcement", Wake: &u.announceWake, Step: u.announceUpdate},
			{Name: "update audit", Step: task.Every(30*time.Second, u.recordResult)},
			{Name: "update of all offices", Delay: time.Minute, Step: u.rollOut},
		}}
}

// list implements api.Updates. It returns the offices in rollout order: branch-only offices, candidates, the master.
func (u *Manager) list(ctx context.Context) (out apitypes.Updates, err error) {
	state := setting.Snapshot(u.h.Company.State())
	out.Hour = updateKeys.nightlyHour(state)
	out.Since, _ = time.Parse(time.RFC3339, sinceKey.Get(state))
	out.Stopped = updateKeys.lastFailure(state)
	out.Finalization = u.finalization()
	out.Unreachable, err = api.CallAll(ctx, u.h.Offices, api.OfficeTimeout,
		api.OfficeUpdate.Call, u.officeUpdate, func(office string, o apitypes.OfficeUpdate) {
			o.Office = office
			out.Offices = append(out.Offices, o)
		})
	if err != nil {
		return out, err
	}
	u.listTooOld(&out)
	restarting, isUpdating := u.listRestarting(out.Unreachable)
	out.Restarting = restarting
	view := u.h.Offices.View()
	newest := ""
	for i, o := range out.Offices {
		at := slices.IndexFunc(view.Members, func(m mesh.Member) bool { return m.Name == o.Office })
		if at < 0 {
			continue
		}
		m := view.Members[at]
		if out.Offices[i].Version == "" {
			out.Offices[i].Version = m.Version
		}
		for _, v := range []string{o.Newest, out.Offices[i].Version} {
			if isOlder(newest, v) {
				newest = v
			}
		}
	}
	if offered := u.offeredFile(); offered.Version != "" {
		out.File = &offered
	}
	for i := range out.Offices { // a version that other offices run or see is available to this one too
		if o := &out.Offices[i]; o.State == apitypes.UpdateManual && o.Newest == "" && isOlder(o.Version, newest) {
			o.Newest = newest
		}
	}
	_, isOpen := updateKeys.start(state, u.h.Company.Now())
	out.IsRollingOut = isOpen && (isUpdating || updateSurvey(out).hasWork())
	compare := u.rolloutOrder()
	slices.SortFunc(out.Offices, func(a, b apitypes.OfficeUpdate) int { return compare(a.Office, b.Office) })
	return out, nil
}

// listTooOld gives each office below domain.MinLevel an entry that says how to update it. Its package refuses an automatic update.
func (u *Manager) listTooOld(all *apitypes.Updates) {
	for _, m := range u.h.Offices.View().Members {
		if !u.d.IsTooOld(m.ID) {
			continue
		}
		all.Unreachable = slices.DeleteFunc(all.Unreachable, func(name string) bool { return name == m.Name })
		all.Offices = slices.DeleteFunc(all.Offices, func(o apitypes.OfficeUpdate) bool { return o.Office == m.Name })
		all.Offices = append(all.Offices, apitypes.OfficeUpdate{Office: m.Name, State: apitypes.UpdateManual,
			Text:     "The installed version is too old for automatic updates.",
			NextStep: "To update manually, run as root at that office: " + officelevel.UpdateCommand})
	}
}

// surveyUpdates implements rollout.survey.
func (u *Manager) surveyUpdates(ctx context.Context) (survey, error) {
	all, err := u.list(ctx)
	return updateSurvey(all), err
}

func updateSurvey(all apitypes.Updates) survey {
	s := survey{unreachable: all.Unreachable}
	for _, o := range all.Offices {
		p := progress{office: o.Office, problem: o.Problem, isRunning: o.State == apitypes.UpdateRunning,
			isDue: o.Newest != "" && o.State != apitypes.UpdateManual, isWaiting: o.File == apitypes.UpdateFileArriving}
		if o.State != apitypes.UpdateManual {
			p.version, p.installedAt = o.Version, o.At
		}
		if o.State == apitypes.UpdateFailed {
			p.failure = &apitypes.RolloutFailure{At: o.At, Office: o.Office, Text: o.Text, NextStep: o.NextStep}
		}
		s.offices = append(s.offices, p)
	}
	return s
}

// callOffice calls f with a client for the named office, or returns true if that is this office.
func (u *Manager) callOffice(ctx context.Context, office string, f func(context.Context, *api.Client) error) (here bool, err error) {
	x, err := u.h.Company.NodeByName(office)
	if err != nil {
		return false, err
	}
	if x.ID == u.h.Offices.Self() {
		return true, nil
	}
	if err := u.h.Company.CheckCanAdminister(); err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(ctx, api.OfficeTimeout)
	defer cancel()
	err = f(ctx, u.h.Offices.APIClient(ctx, x))
	if _, said := errors.AsType[*apitypes.Error](err); err != nil && !said {
		u.h.Log.Info("an office is not responding", "peer", x.Name, "err", err)
		return false, errNotResponding(x.Name)
	}
	return false, err
}

func errNotResponding(office string) error {
	return apitypes.Errorf(apitypes.Unavailable, "office.away", "%s is not responding.", office).
		WithNext("Try again when posthouse office list shows the office as serving.")
}

// start implements api.StartUpdate.
func (u *Manager) start(ctx context.Context, office string) error {
	if err := u.checkNotRestarting(pendingRestartKey.Get(u.h.Company.State())); err != nil {
		return err
	}
	here, err := u.callOffice(ctx, office, func(ctx context.Context, c *api.Client) error { return api.StartUpdate.Do(ctx, c, office) })
	if !here || err != nil {
		return err
	}
	u.catchUp(ctx)
	is, err := u.officeUpdate(ctx)
	switch {
	case err != nil:
		return err
	case is.State == apitypes.UpdateManual:
		return &apitypes.Error{Kind: apitypes.Conflict, Code: "update.by-hand", Text: is.Text, NextStep: is.NextStep}
	case is.State == apitypes.UpdateRunning:
		return nil
	case is.File == apitypes.UpdateFileArriving:
		return &apitypes.Error{Kind: apitypes.Unavailable, Code: apitypes.CodeUpdateArriving, Text: is.Text,
			NextStep: "Try again in a few minutes."}
	case is.File == apitypes.UpdateFileRefused:
		return &apitypes.Error{Kind: apitypes.Conflict, Code: "update.refused", Text: is.Text, NextStep: is.NextStep}
	}
	if err := u.request("install"); err != nil {
		return err
	}
	u.mu.Lock()
	u.requested = u.h.Company.Now()
	u.mu.Unlock()
	u.announceWake.Notify()
	return u.h.Company.RecordAuditAs(ctx, u.h.Company.ActorName(ctx), "Started the update of "+u.h.Offices.Name())
}

// catchUp learns of a file that another office has just uploaded or withdrawn. An office without a master can still be updated.
func (u *Manager) catchUp(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, api.OfficeTimeout/2)
	defer cancel()
	if err := u.h.Company.WaitUntilCaughtUp(ctx); err != nil {
		u.h.Log.Info("updating without the company's latest settings", "err", err)
	}
}

// checkForUpdates implements api.CheckForUpdates. Unless here is set, it also asks the other offices to check.
func (u *Manager) checkForUpdates(ctx context.Context, here bool) error {
	if !here {
		u.h.Offices.CallOthers(ctx, api.OfficeTimeout, func(ctx context.Context, _ string, c *api.Client) error {
			return api.CheckForUpdates.Do(ctx, c, true)
		})
	}
	return u.request("look") // even without a known repository, because one may just have been set up
}

func (u *Manager) request(what string) error {
	if err := u.h.Env.Files.Write(u.dir+"/update-"+what, nil, 0o600); err != nil {
		return fmt.Errorf("write update request: %w", err)
	}
	return nil
}

// change implements api.ChangeUpdates.
func (u *Manager) change(ctx context.Context, c apitypes.UpdatesChange) (apitypes.Updates, error) {
	if err := u.h.Company.CheckCanAdminister(); err != nil {
		return apitypes.Updates{}, err
	}
	values := map[string]string{}
	if c.Hour != nil {
		hour, err := formatHour(*c.Hour)
		if err != nil {
			return apitypes.Updates{}, err
		}
		hourKey.MustPut(values, hour)
	}
	if c.Now {
		sinceKey.MustPut(values, u.h.Company.Now().UTC().Format(time.RFC3339))
		stoppedKey.Remove(values)
	}
	if len(values) > 0 {
		if _, err := u.h.Company.ProposeAs(ctx, u.h.Company.ActorName(ctx), &domain.SetSettings{Values: values}); err != nil {
			return apitypes.Updates{}, err
		}
	}
	return u.list(ctx)
}

// conditions reports a stopped rollout, which may have run unattended at night.
func (u *Manager) conditions(now time.Time, add func(alerts.Condition)) {
	u.addRestartAlert(now, add)
	u.addSourceNotice(add)
	if s := updateKeys.lastFailure(u.h.Company.State()); s != nil && now.Sub(s.At) < alertDuration {
		add(alerts.Warningf(alerts.UpdatesStopped, s.Office, "The update of all offices stopped at the office %s. %s", s.Office, s.Text).
			WithNext("%s", s.NextStep).WithSince(s.At))
	}
}
