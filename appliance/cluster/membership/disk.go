package membership

import (
	"posthouse/appliance/cluster/record"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

// digestHung is set while this node's disk hangs. Its status report cannot say so, because publishing needs a write.
const digestHung = "hung"

// DiskMonitor is implemented by diskwatch.Monitor.
type DiskMonitor interface {
	IsHung() bool
	Try(write func() error) error
}

// tryUpdateRecord is Record.Update for the callbacks of the link and of gossip, which must keep working while the disk hangs.
func (cl *Cluster) tryUpdateRecord(edit func(*record.Record)) error {
	return cl.d.Disk.Try(func() error { return cl.Record.Update(edit) })
}

// isOffline returns this node's mesh.Member.Offline. It includes a hung disk, so that offices of every version send external
// mail through another gateway and prefer another master.
func (cl *Cluster) isOffline() bool { return cl.d.Internet.IsDown() || cl.d.Disk.IsHung() }

// IsDiskHung reports whether the disk of this node, or of a reachable one, hangs.
func (ps *Peers) IsDiskHung(id mesh.NodeID) bool {
	if id == ps.cl.id() {
		return ps.cl.d.Disk.IsHung()
	}
	m, _ := ps.View.Load().Member(id)
	return m.Offline && ps.IsOnline(id) && ps.gossipMembers()[id].Tags.Digests[digestHung] != 0
}

// hungDiskError returns an error if users and settings cannot be changed because the disk of this node or of the master hangs.
func (cl *Cluster) hungDiskError() error {
	for _, id := range []mesh.NodeID{cl.id(), cl.Peers.View.Load().Master} {
		if cl.Peers.IsDiskHung(id) {
			return apitypes.Errorf(apitypes.Unavailable, "mesh.no-master", "The disk at the office %s is not responding.", cl.state.NodeName(id)).
				WithNext("Try again when that disk responds.")
		}
	}
	return nil
}
