package updates

import (
	"context"
	"encoding/json"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/mesh"
)

// PublicationKind is the kind and the name of the publication in which an office announces that Posthouse is about to restart there.
// It is not in the domain state, because an update needs no master.
const PublicationKind = "restart"

// publishedRestart announces that Posthouse is about to restart at an office.
var publishedRestart = setting.Publication{Name: PublicationKind}

// clockTolerance is how far the clock of the office that planned a restart may be ahead.
const clockTolerance = 5 * time.Minute

// announcement is the content of the publication, as JSON.
type announcement struct {
	At       time.Time `json:"at"`
	IsUpdate bool      `json:"update,omitempty"`
}

// Plans knows the restarts that Posthouse has started, so that they are not taken for outages. Use it once the node has started.
type Plans struct{ Host part.Host }

// RestartOf returns the restart that would explain an office's absence now, or nil if there is none or it is overdue.
func (p Plans) RestartOf(office mesh.NodeID) *apitypes.PlannedRestart {
	state := p.Host.Company.State()
	if ordered := pendingRestartKey.Get(state); p.isCurrent(ordered.At) && ordered.Office == state.NodeName(office) {
		return &apitypes.PlannedRestart{OrderedBy: ordered.By, Due: ordered.At.Add(restartLimit)}
	}

	if a := p.announced(office); p.isCurrent(a.At) {
		return &apitypes.PlannedRestart{IsUpdate: a.IsUpdate, Due: a.At.Add(restartLimit)}
	}
	return nil
}

// listRestarting returns the unreachable offices that are restarting, and whether one does so for an update.
func (u *Manager) listRestarting(unreachable []string) (names []string, isUpdating bool) {
	for _, name := range unreachable {
		office, ok := u.h.Company.State().NodeByName(name)
		if !ok {
			continue
		}
		if restart := u.d.RestartOf(office.ID); restart != nil {
			names = append(names, name)
			isUpdating = isUpdating || restart.IsUpdate
		}
	}
	return names, isUpdating
}

func (p Plans) isCurrent(planned time.Time) bool {
	age := p.Host.Now().Sub(planned)
	return age > -clockTolerance && age < restartLimit
}

// announced returns the zero value if the office has announced nothing.
func (p Plans) announced(office mesh.NodeID) announcement {
	var a announcement
	piece, ok := p.Host.Store.Publisher().Get(office, PublicationKind)
	if !ok || json.Unmarshal(piece.Data, &a) != nil {
		return announcement{}
	}
	return a
}

// Announce notifies the other offices that Posthouse is about to restart itself here.
func (p Plans) Announce(ctx context.Context) { p.publish(ctx, announcement{At: p.Host.Now()}) }

// publish only logs a failure, which must not prevent the restart.
func (p Plans) publish(ctx context.Context, a announcement) {
	data, err := json.Marshal(a)
	if err == nil {
		err = p.Host.Store.Publisher().Set(ctx, PublicationKind, data)
	}
	if err != nil && ctx.Err() == nil {
		p.Host.Log.Info("could not announce a restart", "err", err)
	}
}

// announceUpdate renews the announcement while an update runs, because its download may take long. It withdraws an
// announcement whose restart is over or will not happen.
func (u *Manager) announceUpdate(ctx context.Context) (time.Duration, error) {
	plans := Plans{u.h}
	last := plans.announced(u.h.Offices.Self())

	if u.isInstalling() {
		if u.h.Now().Sub(last.At).Abs() >= time.Minute {
			plans.publish(ctx, announcement{At: u.h.Now(), IsUpdate: true})
		}
		return busyInterval, nil
	}

	isOfEarlierRun := !last.At.IsZero() && u.h.Now().Sub(last.At) > time.Since(u.h.Lifecycle.Began)
	if last.IsUpdate || isOfEarlierRun {
		return idleInterval, u.h.Store.Publisher().Remove(ctx, PublicationKind)
	}
	return idleInterval, nil
}

// isInstalling reports whether the update service is installing a version here, or is about to.
func (u *Manager) isInstalling() bool {
	install, _ := u.readRun("install") // the file is missing until the first update
	if !install.ended() && u.h.Now().Sub(install.at) < maxDuration {
		return true
	}

	u.mu.Lock()
	defer u.mu.Unlock()
	return u.requested.Truncate(time.Second).After(install.began) && u.h.Now().Sub(u.requested) < requestLimit
}
