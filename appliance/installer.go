package appliance

import (
	"errors"
	"io/fs"
	"path/filepath"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/cluster/merge/joiner"
	"posthouse/appliance/cluster/record"
	"posthouse/appliance/core/environment"
)

// IsSetUp reports whether the node in dataDir has ever created or joined a company. The node may be running.
func IsSetUp(env environment.Environment, dataDir string) (bool, error) {
	f := record.New(env.Files, dataDir)
	if err := f.Open(env.Random); err != nil {
		return false, err
	}
	if r := f.Get(); r.Member || r.Rejoining || r.Domain != "" {
		return true, nil
	}
	// A node that brings its users to another company has a blank record until it is admitted.
	_, err := env.Files.Read(filepath.Join(dataDir, joiner.PlanFile))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// ForgetSetup discards the names and the join that were entered in a browser or with a command, so that the
// configuration file applies. The node must have run before, must be stopped, and must not be set up.
func ForgetSetup(env environment.Environment, dataDir string) error {
	f := record.New(env.Files, dataDir)
	if err := f.Open(env.Random); err != nil {
		return err
	}
	return f.Update(func(r *record.Record) {
		r.Intent = join.Intent{}
		r.Host = ""
		r.Names = record.Names{}
	})
}
