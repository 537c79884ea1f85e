package membership

import (
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/gate"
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
		add(cl.ownTwinCondition(addresses).WithSince(now))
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

// ownTwinCondition describes this office's twins, and whether the gate has stopped them.
func (cl *Cluster) ownTwinCondition(addresses []string) alerts.Condition {
	name := cl.state.NodeName(cl.id())
	if cl.Link.IsTwin() {
		c := alerts.Criticalf(alerts.Twins, name, "Two machines are running as the office %s, at %s. This is the one at %s. "+
			"Mail to and from other offices is queued until only one is left.", name, apitypes.FormatList(addresses), addresses[0])
		return cl.withTwinRemedy(c, cl.id())
	}

	witness := cl.state.NodeName(cl.Link.Witness())
	return alerts.Criticalf(alerts.Twins, name, "%s reports two machines as the office %s, at %s, but has not proved it. "+
		"They still send and accept Internet mail, so a copy may have mail that the original lacks.",
		witness, name, apitypes.FormatList(addresses)).
		WithNext("Switch off the copy, and keep its disk. If there is no copy, report a theft: posthouse office report-stolen %s.", witness)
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

// CheckMachine returns an error while another machine may be running as this office, or while this one has yet to put the
// queue of its older disk on hold. Features use it through part.Host.Gate.
func (cl *Cluster) CheckMachine() error {
	switch {
	case cl.Link == nil: // the node is starting
		return nil
	case cl.Link.IsTwin() || cl.Members.unchosen.Load() != nil:
		return gate.ErrTwins
	case cl.Recovery.isRenewing.Load():
		return gate.ErrReverted
	}
	return nil
}
