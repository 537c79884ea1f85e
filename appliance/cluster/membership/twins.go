package membership

import (
	"errors"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/mesh"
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
		add(cl.withTwinRemedy(c, cl.id()).WithSince(now))
	}
	for _, p := range cl.Link.Peers() {
		if len(p.Twins) == 0 {
			continue
		}
		name := cl.state.NodeName(p.ID)
		c := alerts.Criticalf(alerts.Twins, name, "Two machines are running as the office %s, at %s. Its mail is queued until only one is left.",
			name, apitypes.FormatList(p.Twins))
		add(cl.withTwinRemedy(c, p.ID).WithSince(p.Since))
	}
}

func (cl *Cluster) withTwinRemedy(c alerts.Condition, office mesh.NodeID) alerts.Condition {
	c = c.WithNext("Switch off the copy. The other machine then continues by itself within a minute.")
	if !cl.hasOtherCandidate(office) {
		return c
	}
	choose := phrase.New("Or choose the machine that continues, at another master candidate: posthouse office choose %s ADDRESS.", c.Subject)
	theft := phrase.New("If you do not know who started the second machine, report a theft: posthouse office report-stolen %s.", c.Subject)
	return c.WithNext("%v %v %v", c.NextPhrase(), choose, theft)
}

var errTwins = errors.New("two machines are running as this office; outgoing mail is queued until only one is left")

// CheckSingle returns an error while another machine may be running as this office, and so has the same queue.
func (cl *Cluster) CheckSingle() error {
	if cl.Link.IsTwin() || cl.Members.unchosen.Load() != nil {
		return errTwins
	}
	return nil
}
