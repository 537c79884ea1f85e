package reconcile

import (
	"context"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/mesh/domain"
)

// Part returns the background work and the alerts of the Reconciler at the named office.
func (p *Reconciler) Part(office string) part.Part {
	return part.Part{
		Name: "reunion",
		RegisterData: func() {
			if err := p.Open(); err != nil {
				p.h.Log.Error("users created before another office was promoted may have to be created again", "err", err)
			}
		},
		OnChange:   func(domain.Change) { p.changed.Notify() },
		Conditions: func(now time.Time, add func(alerts.Condition)) { p.conditions(office, now, add) },
		Run:        []func(context.Context) error{p.Run},
	}
}

// conditions reports the users who cannot be recreated yet, and the addresses that recreated users have lost.
func (p *Reconciler) conditions(office string, now time.Time, add func(alerts.Condition)) {
	if all := p.StrandedAddresses(); len(all) > 0 {
		add(alerts.Warningf(alerts.UsersMissing, office,
			"Users missing since another office was promoted manually: %s. Their mail is still stored at %s.", apitypes.FormatList(all), office).
			WithNext("Start the server at each office that is still shut down. "+
				"If that does not restore the users, run: posthouse office set %s --candidate.", office).WithSince(now))
	}
	for _, t := range p.Conflicts() {
		u, ok := p.state.UserByMailbox(t.Mailbox)
		if !ok {
			continue
		}
		add(alerts.Warningf(alerts.AddressTaken, t.Address, "%s was assigned to another user while the offices were disconnected. "+
			"The user who had this address at the office %s now has the address %s. No mail was lost.", t.Address, p.state.NodeName(u.Home),
			u.Address).
			WithNext("Notify the user. To choose a different address, run: posthouse user rename %s NEW. "+
				"When you are done, run: posthouse mesh discarded --dismiss.", u.Address).WithSince(now))
	}
}
