package membership

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"

	"posthouse/appliance/cluster/record"
	"posthouse/appliance/core/alerts"
	"posthouse/mesh/election"
	"posthouse/mesh/identity"
)

// KeyFile returns the path of the node's private key.
func (cl *Cluster) KeyFile() string { return filepath.Join(cl.Config.DataDir, "node.key") }

func (cl *Cluster) electionDir() string { return filepath.Join(cl.Config.DataDir, "election") }

// LoadKey counts this start and loads or creates the node's key. A revoked node that is joining again gets a new key
// and discards its domain state, but keeps its ID and its mail. Each step that writes to the disk is passed to retry,
// and can be repeated after an error or a crash.
func (cl *Cluster) LoadKey(retry func(step func() error) error) error {
	if err := retry(cl.Record.CountStart); err != nil {
		return err
	}
	if cl.Record.Get().Rejoining {
		if err := retry(cl.forgetMesh); err != nil {
			return err
		}
	}
	first, second := identity.Check(cl.KeyFile())
	created := false
	if err := retry(func() (err error) {
		cl.Key, created, err = identity.LoadOrCreate(cl.KeyFile(), cl.Env.Random)
		return err
	}); err != nil {
		return err
	}
	cl.Key = cmp.Or(cl.renewal.key, cl.Key)
	cl.state.SetKeyring(cl.Keyring())
	if created && cl.Record.Get().Member {
		return errors.New("this office has already joined a company, but its key is missing: restore node.key from a backup, or have an " +
			"administrator revoke this office and then run posthouse join")
	}
	if damage := cmp.Or(first, second); !created && damage != nil {
		cl.Log.Warn("the node's key was damaged and has been restored from its copy", "err", damage)
		cl.Alerts.Set(alerts.Condition{Name: alerts.KeyRestored, Severity: alerts.SeverityNotice,
			Text: "One of the two copies of this office's key was damaged and has been restored from the other.", NextStep: "Check the disk."})
	}
	return nil
}

func (cl *Cluster) forgetMesh() error {
	if err := cl.ResetElection(); err != nil {
		return err
	}
	if err := identity.Renew(cl.KeyFile(), cl.Env.Random); err != nil {
		return err
	}
	return cl.Record.Update(func(r *record.Record) { r.Rejoining = false })
}

// ResetElection deletes the stored Raft log and domain state. It must be called before Start.
func (cl *Cluster) ResetElection() error {
	storage, err := cl.Env.OpenElection(cl.electionDir())
	if err != nil {
		return fmt.Errorf("open election storage: %w", err)
	}
	return election.Reset(storage)
}

// Keyring returns this node's key to the sealed secrets in the domain state.
func (cl *Cluster) Keyring() identity.Keyring { return identity.Keyring{Key: cl.Key, Node: cl.id()} }
