package membership

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"sync"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/cluster/record"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// This file keeps machines that were made from one VM template from sharing a key and an ID. See "Copies of a
// template" in DESIGN.md.

// renewal is the state of a node that runs under a new key and ID.
type renewal struct {
	key   *identity.Key // nil if the node uses its stored key
	mu    sync.Mutex    // serializes the writes to the key files
	saved bool
}

// ChooseIdentity gives a new key and ID to a node that has not used its stored ones, and reports whether it did. They
// stay in memory until saveIdentity. It must be called before anything reads the node's ID.
func (cl *Cluster) ChooseIdentity() (isNew bool, err error) {
	rec := cl.Record.Get()
	hasRequested := rec.IsKeyUsed || rec.Intent.Target != "" // versions before 1.4 store only the intent
	if cl.hasHeldCompany() || hasRequested && !rec.IsKeyTaken {
		return false, nil
	}
	if cl.renewal.key, err = identity.Generate(cl.Env.Random); err != nil {
		return false, err
	}
	return true, cl.Record.ChooseNodeID(cl.Env.Random)
}

// hasHeldCompany reports whether data on this machine may refer to its ID or be sealed to its key.
func (cl *Cluster) hasHeldCompany() bool {
	rec := cl.Record.Get()
	if rec.Member || rec.Rejoining || rec.Domain != "" || cl.d.Switchover.IsArriving() {
		return true
	}
	_, err := os.Stat(cl.electionDir()) // the only trace of an interrupted Init
	return !errors.Is(err, fs.ErrNotExist)
}

// saveIdentity stores the key and ID from ChooseIdentity, if any. It must succeed before the node sends a join request
// or stores anything about a company. The record is written last, so after a crash the node chooses again.
func (cl *Cluster) saveIdentity() error {
	cl.renewal.mu.Lock()
	defer cl.renewal.mu.Unlock()
	if cl.renewal.key == nil || cl.renewal.saved {
		return nil
	}
	if err := cl.renewal.key.Install(cl.KeyFile()); err != nil {
		return err
	}
	err := cl.Record.Update(func(r *record.Record) {
		r.Node = cl.id()
		r.IsKeyUsed = true
		r.IsKeyTaken = false
	})
	cl.renewal.saved = err == nil
	return err
}

// replaceTakenKey restarts the node, which then repeats the join with a new key and ID. A join that has renewed
// the key causes no second restart, so that no server can keep the node restarting.
func (ms *Members) replaceTakenKey(in join.Intent) (isRestarting bool) {
	cl := ms.cl
	isRenewed := ms.Resumed == in && cl.renewal.key != nil // a restart for new names keeps the key
	if cl.hasHeldCompany() || isRenewed {
		return false
	}
	if err := cl.Record.Update(func(r *record.Record) { r.IsKeyTaken = true }); err != nil {
		cl.logger("join").Warn("could not request a new key", "err", err)
		return false
	}
	ms.ReportProgress("another office has the same key; this office restarts with a new one")
	if cl.cryptDir().IsPending() { // the other office may have the disk's key too
		return ms.discardEncryption(in) == nil
	}
	cl.d.Restart(in)
	return true
}

// checkKeyOwner returns a refusal if key belongs to a member with another name. The domain state would take such a
// request for a retry by that member.
func checkKeyOwner(state *domain.Machine, key mesh.KeyHash, name string) *join.Verdict {
	owner, ok := state.NodeByKey(key)
	if !ok || strings.EqualFold(owner.Name, name) {
		return nil
	}
	return &join.Verdict{Code: join.CodeKeyTaken, Text: fmt.Sprintf("This server has the key of the office %s. "+
		"If both were made from one template, update Posthouse on this server, which then creates its own key. "+
		"If this server is that office, set its name in the configuration to %s.", owner.Name, owner.Name)}
}
