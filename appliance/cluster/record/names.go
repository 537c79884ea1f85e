package record

import (
	"cmp"
	"strings"

	"posthouse/appliance/core/config"
)

// Names is what a node must remember, besides Record.Host, to run under other names than its configuration gives. It is
// zero until the node chooses names or is admitted. See "Names and host names" in membership/DESIGN.md.
type Names struct {
	// Name is the node's name.
	Name string `json:"name"`
	// CompanyHost is the host name that the company had for this office when the node last compared them.
	CompanyHost string `json:"company_host,omitempty"`
	// ConfiguredName and ConfiguredHost are what the configuration gave when the names were saved. They reveal a later edit.
	ConfiguredName string `json:"configured_name,omitempty"`
	ConfiguredHost string `json:"configured_host,omitempty"`
}

// SetNames saves names that take precedence over the present ones in cfg.
func (r *Record) SetNames(cfg *config.Config, name, host string) {
	r.Host = host
	r.Names = Names{Name: name, CompanyHost: host, ConfiguredName: cfg.Original().Name, ConfiguredHost: cfg.Original().Host}
}

// Apply returns cfg with the names under which the node runs.
func (r Record) Apply(cfg *config.Config) *config.Config {
	if r.Member && r.Names.Name != "" {
		return cfg.Original().WithNames(r.Names.Name, r.Host)
	}
	return cfg.Original().WithNames(r.JoinNames(cfg))
}

// JoinNames returns the names under which the node asks to join: the saved ones, unless the configuration was edited since.
func (r Record) JoinNames(cfg *config.Config) (name, host string) {
	cfg = cfg.Original()
	switch {
	case r.Names.Name == "" && r.Host != "" && !cfg.HasExplicitHost():
		return cfg.WithHost(r.Host).Name, r.Host
	case r.Names.Name == "", r.IsRenamed(cfg):
		return cfg.Name, cfg.Host
	case cfg.HasExplicitName() && cfg.Name != cmp.Or(r.Names.ConfiguredName, cfg.Name):
		return cfg.Name, r.Host
	}
	return r.Names.Name, r.Host
}

// IsRenamed reports whether the configured host name has changed since the names were saved. The operating system's host
// name counts only if the saved one came from it.
func (r Record) IsRenamed(cfg *config.Config) bool {
	cfg = cfg.Original()
	former := r.Names.ConfiguredHost
	if former == "" || strings.EqualFold(former, cfg.Host) {
		return false
	}
	return cfg.HasExplicitHost() || strings.HasPrefix(strings.ToLower(r.Host)+".", strings.ToLower(former)+".")
}
