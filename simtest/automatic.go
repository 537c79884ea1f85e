package simtest

import (
	"context"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// automaticDelay is the delay of every automatic failover in a plan.
const automaticDelay = time.Minute

// atMaster calls f at each running office that considers itself the master, and reports whether a call has succeeded.
func (w *World) atMaster(f func(context.Context, *api.Client) error) (hasSucceeded bool) {
	for _, o := range w.members() {
		if p := o.process(); p != nil && o.Status().Master == o.Name {
			ctx, cancel := context.WithTimeout(Ctx(), 10*time.Second)
			hasSucceeded = f(ctx, p.api) == nil || hasSucceeded
			cancel()
		}
	}
	return hasSucceeded
}

// setAutoFailover reports whether the master has confirmed the delay, which may be "off".
func (w *World) setAutoFailover(office, delay string) bool {
	return w.atMaster(func(ctx context.Context, admin *api.Client) error {
		return api.SetAutoFailover.Do(ctx, admin, apitypes.AutoFailoverChange{Office: office, Delay: delay})
	})
}

// followAutoFailover tells the ledger what an automatic failover of an office would do now, and whether one has happened.
func (w *World) followAutoFailover(o *Office) {
	w.trackFailovers()
	w.atMaster(func(ctx context.Context, admin *api.Client) error {
		began := time.Now()
		plan, err := api.PlanFailover.Call(ctx, admin, o.Name)
		if err == nil {
			w.expectFailovers(o, plan.Moved, began.Add(-time.Duration(plan.AgeSeconds)*time.Second-ageSlack))
		}
		return err
	})
}

// failOverAutomatically turns on the automatic failover of an office for a time, and then acknowledges its alert.
func (x *player) failOverAutomatically(o *Office, span time.Duration) {
	w := x.w
	end := time.Now().Add(span)
	defer w.lockMembership()()

	isOn := false
	wasHome := w.Home(o.Name) == o
	for time.Now().Before(end) {
		isOn = isOn || w.setAutoFailover(o.Name, automaticDelay.String())
		w.followAutoFailover(o)
		time.Sleep(2 * time.Second)
	}

	_, isOff := w.within(x.patience(), func() bool {
		w.followAutoFailover(o)
		return w.setAutoFailover(o.Name, "off") && w.atMaster(func(ctx context.Context, admin *api.Client) error {
			return api.AcknowledgeAlerts.Do(ctx, admin, apitypes.AlertAcknowledgment{Name: alerts.FailedOver})
		})
	})
	if !isOff {
		w.violation(HealsInTime, "the automatic failover of %s could not be turned off", o.Name)
	}
	w.trackFailovers()
	if wasHome && w.Home(o.Name) != o {
		w.note("%s was failed over automatically", o.Name)
	}
}
