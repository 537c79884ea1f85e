package membership

import (
	"errors"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/monitor/alerts"
)

// twinConditions reports each office, this one included, that runs on two machines. The link finds and refuses them.
func (ms *Members) twinConditions(now time.Time, add func(alerts.Condition)) {
	cl := ms.cl
	if cl.Lifecycle.CheckStarted() != nil {
		return
	}
	if addresses := cl.Link.OwnTwins(); addresses != nil {
		name := cl.state.NodeName(cl.id())
		c := alerts.Criticalf(alerts.Twins, name, "Two machines are running as the office %s, at %s. This is the one at %s. "+
			"Mail to and from other offices is queued until only one is left.", name, apitypes.FormatList(addresses), addresses[0])
		add(withTwinRemedy(c).WithSince(now))
	}
	for _, p := range cl.Link.Peers() {
		if len(p.Twins) == 0 {
			continue
		}
		name := cl.state.NodeName(p.ID)
		c := alerts.Criticalf(alerts.Twins, name, "Two machines are running as the office %s, at %s. Its mail is queued until only one is left.",
			name, apitypes.FormatList(p.Twins))
		add(withTwinRemedy(c).WithSince(p.Since))
	}
}

func withTwinRemedy(c alerts.Condition) alerts.Condition {
	return c.WithNext("Switch off the copy. The other machine then continues by itself within a minute.")
}

var errTwins = errors.New("two machines are running as this office; outgoing mail is queued until only one is left")

// CheckSingle returns an error while another machine may be running as this office, and so has the same queue.
func (cl *Cluster) CheckSingle() error {
	if cl.Link.IsTwin() {
		return errTwins
	}
	return nil
}
