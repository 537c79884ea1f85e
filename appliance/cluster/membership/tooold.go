package membership

import (
	"time"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/officelevel"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/gossip"
)

// This file is the gate for versions below domain.MinLevel. See "Offices that are too old" in DESIGN.md.

// digestLevel is the gossip digest that holds the node's domain.Level.
const digestLevel = "level"

// checkJoinLevel returns a refusal if a node is too old to join.
func checkJoinLevel(q *join.Request) *join.Verdict {
	if err := domain.CheckJoinLevel(q.Name, q.CommandLevel); err != nil {
		return &join.Verdict{Code: "join.version", Text: apitypes.FormatSentence(err.Error())}
	}
	return nil
}

// observeLevel notes the level that another node announces. It reports whether an office that was too old has been updated.
func (ps *Peers) observeLevel(e gossip.Event) (isUpdated bool) {
	isRunning := e.Status == gossip.Alive && e.Tags.Version != ""
	if isRunning && e.Tags.Digests[digestLevel] < uint64(domain.MinLevel) {
		ps.tooOld.Store(e.Node, struct{}{})
		return false
	}
	_, wasTooOld := ps.tooOld.LoadAndDelete(e.Node)
	return wasTooOld && isRunning
}

// IsTooOld reports whether another office is running a version below domain.MinLevel.
func (ps *Peers) IsTooOld(id mesh.NodeID) bool {
	_, isTooOld := ps.tooOld.Load(id)
	return isTooOld
}

// versionConditions reports the offices that are too old.
func (ps *Peers) versionConditions(now time.Time, add func(alerts.Condition)) {
	for _, m := range ps.View.Load().Members {
		if ps.IsTooOld(m.ID) {
			add(alerts.Criticalf(alerts.OfficeTooOld, m.Name,
				"The office %s runs version %s, but this office works only with Posthouse %s or later. "+
					"Mail to and from that office is queued, including mail that it receives from the Internet.",
				m.Name, m.Version, domain.MinRelease).
				WithNext("To update manually, run as root at that office: %s", officelevel.UpdateCommand).WithSince(now))
		}
	}
}
