package simtest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/backup"
	"posthouse/mailstore/kv"
	"posthouse/mailstore/log/simfs"
	"posthouse/mesh"
	"posthouse/mesh/election"
)

// This file has the steps by which an administrator continues an office on a new machine.

// startEmptyMachine replaces an office's machine with one that has the given disk and no company.
func (w *World) startEmptyMachine(o *Office, disk *simfs.FS) {
	o.PowerCut(simfs.LoseAll, DropView)
	o.waitExited()
	o.wipe(disk, election.NewMemStorage())
	w.mustSucceed(os.RemoveAll(o.cfg.DataDir))
	o.votesOnDisk = true // a restore writes the election's files
	o.Start()
	w.Until("the empty machine has started", time.Minute, func() bool {
		s := o.Status()
		return s.State == string(mesh.Fresh) && s.Code != ""
	})
}

// recoverOffice runs a recovery at an office to its end, confirming a promotion if the plan has one. When the recovery asks
// for the new machine, it starts the office with that name and joins it.
func (w *World) recoverOffice(at string, r apitypes.RecoveryRequest) (result apitypes.Recovery, err error) {
	node := w.Office(at).API()
	w.Until("the lost office is unreachable", time.Minute, func() bool {
		result, err = api.PlanRecovery.Call(Ctx(), node, r)
		return !result.IsRehearsal
	})
	r.Promote = result.NeedsPromotion
	if err := api.Recover.Do(Ctx(), node, r); err != nil {
		return result, err
	}
	hasJoined := false
	w.Until("the recovery has ended", 30*time.Minute, func() bool {
		result, err = api.RecoveryStatus.Call(Ctx(), node)
		if words := strings.Fields(result.JoinCommand); len(words) > 0 && !hasJoined {
			o := w.Office(r.NewMachine)
			if !o.Up() {
				o.Start()
			}
			join := apitypes.JoinRequest{Target: words[2], At: w.Office(at).Addr.String() + ":44337"}
			if hasJoined = o.Status().State == string(mesh.Fresh) && api.Join.Do(Ctx(), o.API(), join) == nil; hasJoined {
				o.apart.Store(false)
			}
		}
		return err != nil || !result.Running
	})
	return result, err
}

// sendBackups connects the office that stores the backups to the empty machine at the address of an unreachable office.
func (w *World) sendBackups(from, to *Office) error {
	incoming, err := api.AwaitBackups.Call(Ctx(), to.API(), apitypes.BackupWait{})
	if err != nil {
		return err
	}
	if err := api.SendBackups.Do(Ctx(), from.API(), apitypes.BackupSending{Code: incoming.Code}); err != nil {
		return err
	}

	_, isConnected := w.within(2*time.Minute, func() bool {
		incoming, _ = api.AwaitBackups.Call(Ctx(), to.API(), apitypes.BackupWait{})
		return incoming.Sender != ""
	})
	if isConnected {
		return nil
	}
	sent, err := api.SentBackups.Call(Ctx(), from.API())
	return errors.Join(errors.New("the sender has not connected"), err, sent.AsError("backup"))
}

// restoreOnEmptyMachine restores an office on its empty machine, and waits until it runs as that office.
func (w *World) restoreOnEmptyMachine(o *Office, r apitypes.RestoreRequest) error {
	const limit = 5 * time.Minute
	defer o.lock()() // delays the restart
	empty := o.API()
	if err := api.Restore.Do(Ctx(), empty, r); err != nil {
		return err
	}

	var state apitypes.RestoreState
	w.within(limit, func() bool {
		state, _ = api.RestoreStatus.Call(Ctx(), empty, apitypes.RestoreRequest{}) // fails once the node exits
		return !o.Up() || state.Error != "" || len(state.Skipped) > 0
	})
	if o.Up() || len(state.Skipped) > 0 {
		return fmt.Errorf("the restore has failed: %+v", state)
	}

	if err := o.installStaged(); err != nil {
		return err
	}
	o.start()
	if _, ok := w.within(limit, func() bool { return o.Status().State == string(mesh.Serving) }); !ok {
		return errors.New("the restored office does not serve")
	}
	return nil
}

// installStaged does what "posthouse serve" does between two runs of a node.
func (o *Office) installStaged() error {
	o.waitExited()
	if err := backup.Install(o.cfg.DataDir); err != nil {
		return err
	}
	o.view = &kv.Memory{}
	o.view.KeepHistory()

	staging := filepath.Dir(backup.StagingDir(o.cfg.DataDir, 0))
	staged, err := o.disk().ReadDir(staging)
	if err != nil {
		return err
	}
	return moveStaged(o.disk(), filepath.Join(staging, staged[0].Name), o.cfg.DataDir)
}

// moveStaged does on a simulated disk what backup.Install does with real files.
func moveStaged(disk *simfs.FS, from, to string) error {
	if err := disk.MkdirAll(to); err != nil {
		return err
	}
	replaced, err := disk.ReadDir(to)
	if err != nil {
		return err
	}
	for _, f := range replaced {
		if !f.Dir {
			disk.Poke(filepath.Join(to, f.Name), nil)
		}
	}

	files, err := disk.ReadDir(from)
	for _, f := range files {
		source, target := filepath.Join(from, f.Name), filepath.Join(to, f.Name)
		if f.Dir {
			err = errors.Join(err, moveStaged(disk, source, target))
			continue
		}
		disk.Poke(target, disk.Peek(source))
		disk.Poke(source, nil)
	}
	return err
}
