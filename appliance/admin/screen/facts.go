package screen

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/admin/screen/system"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/cryptdir"
	"posthouse/mesh"
)

// factsLimit keeps a node that hangs from blocking the menu.
const factsLimit = 8 * time.Second

// facts is one reading of the machine and its node. Whatever could not be read is zero, so nothing outdated is shown.
type facts struct {
	hasPassword, hasResetDisk, isConfigured bool

	disk     system.SettingsDisk
	locale   system.Locale
	zone     *time.Location
	cards    []system.Card
	cardsErr error

	// diskLock is the reason why the office is locked, or nil.
	diskLock error

	isRunning bool
	status    apitypes.Status
	health    apitypes.OfficeHealth
	report    apitypes.Machine
}

func readFacts(ctx context.Context, m Machine) facts {
	f := facts{hasPassword: m.HasPassword(), hasResetDisk: m.HasResetDisk(), disk: m.SettingsDisk(), isConfigured: m.IsConfigured(),
		locale: m.Locale(), zone: time.UTC}
	if zone, err := time.LoadLocation(f.locale.Zone); err == nil {
		f.zone = zone
	}
	f.cards, f.cardsErr = m.Cards(ctx)
	ctx, cancel := context.WithTimeout(ctx, factsLimit)
	defer cancel()
	node := m.Node()
	status, err := api.Status.Call(ctx, node)
	if err != nil {
		f.diskLock = cryptdir.AsLocked(err)
		return f
	}
	f.isRunning = true
	f.status = status
	f.report, _ = api.Machine.Call(ctx, node, "")
	if f.isIn(mesh.Serving) {
		f.health, _ = api.OfficeHealth.Call(ctx, node, "")
		f.useCompanyZone(ctx, node)
	}
	return f
}

// useCompanyZone replaces UTC, which the image starts with, by the company's time zone.
func (f *facts) useCompanyZone(ctx context.Context, node *api.Client) {
	if path.Base(f.zone.String()) != "UTC" {
		return
	}

	settings, _ := api.Settings.Call(ctx, node) // an empty name means UTC
	if zone, err := time.LoadLocation(settings.TimeZone); err == nil {
		f.zone = zone
	}
}

// isStarted reports whether the node has finished starting. Until then, its state means nothing.
func (f facts) isStarted() bool { return f.status.Code != "" }

func (f facts) isIn(state mesh.State) bool { return f.isStarted() && f.status.State == string(state) }

// isUntouched reports whether nothing has begun to set up the machine.
func (f facts) isUntouched() bool {
	return !f.hasPassword && !f.isConfigured && f.disk == system.DiskIdle
}

// needsSetup reports whether the machine is known never to have belonged to a company.
func (f facts) needsSetup() bool {
	isNew := f.isIn(mesh.Fresh) || f.isIn(mesh.Joining)
	return !f.isConfigured || isNew && f.status.Domain == ""
}

// setupURL returns the address of the setup page, with the machine's IP address if it has one.
func (f facts) setupURL() string {
	addresses := byVersion(f.mainCard().Current.Addresses)
	address, _, _ := strings.Cut(cmp.Or(addresses[:]...), "/")
	return f.status.SetupURLAt(address)
}

// self returns this office, or the zero value.
func (f facts) self() apitypes.Member {
	for _, m := range f.status.Members {
		if m.Path == "self" {
			return m
		}
	}
	return apitypes.Member{}
}

// displayName returns the display name of an office, and any other text unchanged.
func (f facts) displayName(name string) string {
	for _, m := range f.status.Members {
		if m.Name == name {
			return cmp.Or(m.DisplayName, name)
		}
	}
	return name
}

// hasAlert reports whether this office has raised one of the named conditions.
func (f facts) hasAlert(names ...string) bool {
	return slices.ContainsFunc(f.status.Conditions, func(c alerts.Condition) bool { return c.Office == "" && slices.Contains(names, c.Name) })
}

// isFinishingJoin reports whether the office has joined, but still lacks the company's settings or its full host name.
func (f facts) isFinishingJoin() bool {
	isAdoptingHost := strings.HasPrefix(f.self().Host, f.status.Host+".") && !f.hasAlert(alerts.HostNameDiffers)
	return isAdoptingHost || f.hasAlert(alerts.DownloadingSettings)
}

// isConnecting reports whether the node has just started, and has not found the other offices or the master yet.
func (f facts) isConnecting() bool {
	isNew := time.Duration(f.status.UptimeSeconds)*time.Second < startTime
	isConnected := slices.ContainsFunc(f.status.Members, func(m apitypes.Member) bool { return m.Path != "self" && m.Path != "none" })
	return isNew && len(f.status.Members) > 1 && (!isConnected || f.status.Master == "")
}
