package system

import (
	"context"
	"encoding/json"
	"errors"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/cryptdir"
)

const configFile = "/etc/posthouse/posthouse.toml"

// SettingsDisk is the progress of cloud-init since the machine started.
type SettingsDisk int

// The values of SettingsDisk.
const (
	DiskIdle SettingsDisk = iota // there is no disk, or it has been applied
	DiskApplying
	DiskFailed
)

// SettingsDisk returns the progress of cloud-init.
func (s *System) SettingsDisk() SettingsDisk {
	if !s.exists("/run/cloud-init/enabled") || s.exists("/etc/cloud/cloud-init.disabled") {
		return DiskIdle
	}
	var result struct{ V1 struct{ Errors []string } }
	err := json.Unmarshal([]byte(s.read("/run/cloud-init/result.json")), &result)
	switch {
	case err != nil:
		return DiskApplying
	case len(result.V1.Errors) > 0:
		return DiskFailed
	}
	return DiskIdle
}

// IsConfigured reports whether the node has a configuration file, without which it does not start.
func (s *System) IsConfigured() bool { return s.exists(configFile) }

// Node returns a client for this machine's node.
func (s *System) Node() *api.Client { return api.NewSocketClient(s.config().ControlSocket) }

// UnlockDisk unlocks the node's encrypted directory with a typed recovery key.
func (s *System) UnlockDisk(key string) error {
	return cryptdir.OnMachine(s.config()).UnlockWithText(key)
}

func (s *System) config() *config.Config {
	cfg, _ := config.Parse(s.read(configFile))
	if cfg == nil { // the node may have started before the file was damaged
		cfg, _ = config.Parse("")
	}
	return cfg
}

// ResetSetup discards an unfinished join, as dpkg-reconfigure does, and starts the node. If the node belongs to a company,
// it only restarts, and ResetSetup returns an error.
func (s *System) ResetSetup(ctx context.Context) error {
	err := s.run(ctx, "systemctl", "stop", "posthouse")
	if err == nil && s.IsConfigured() {
		err = s.run(ctx, "posthouse", "installer", "forget")
	}
	if err == nil {
		err = s.run(ctx, "/usr/lib/posthouse/first-settings")
	}
	return errors.Join(err, s.run(ctx, "systemctl", "start", "posthouse"))
}
