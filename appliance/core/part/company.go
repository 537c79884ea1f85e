package part

import (
	"cmp"
	"context"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/setting"
	"posthouse/freebusy"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

var (
	// TimeZoneSetting holds the IANA name of the company's time zone.
	TimeZoneSetting = setting.Key[string]{Name: "time-zone", Codec: setting.Text,
		Label: setting.Label{Name: "time zone", Sentences: map[string]string{
			"*": "The time zone is now %s", "none": "Each office now uses the time zone of its machine"}}}
	// LanguageSetting holds the code of the language for system messages.
	LanguageSetting = setting.Key[string]{Name: "language", Codec: setting.Text,
		Label: setting.Label{Name: "language for system messages", Sentences: map[string]string{
			"en": "System messages are now sent in English", "cs": "System messages are now sent in Czech",
			"de": "System messages are now sent in German"}}}
	// OldServerSetting holds an apitypes.OldServer as JSON while mail can be imported.
	OldServerSetting = setting.Key[string]{Name: "oldserver", Codec: setting.Text, Label: setting.Label{Name: "old mail server"}}
	// CutoverSetting holds an apitypes.Cutover as JSON, with the migration's ID.
	CutoverSetting = setting.Key[string]{Name: "oldserver.cutover", Codec: setting.Text, Label: setting.Label{Name: "cutover status"}}
)

// Declared lists what the package stores in the domain state.
var Declared = setting.Declare(TimeZoneSetting, LanguageSetting, OldServerSetting, CutoverSetting, stepMarks)

// CompanyReader implements the methods of Company that only read this node's copy of the configuration.
type CompanyReader struct {
	Machine *domain.Machine
	// Office is the name of this office.
	Office string
	// Clock returns the wall-clock time.
	Clock func() time.Time
}

// State returns the company's replicated configuration: users, groups, domains, offices and settings.
func (c CompanyReader) State() *domain.Machine { return c.Machine }

// Name returns the company's name for sign-in pages: its first mail domain, or "" if there is none yet.
func (c CompanyReader) Name() string {
	if all := c.Machine.LocalDomains(); len(all) > 0 {
		return all[0].Name
	}
	return ""
}

// TimeZone returns the company's time zone, or the machine's if none is set.
func (c CompanyReader) TimeZone() *time.Location {
	if zone, ok := freebusy.Zone(TimeZoneSetting.Get(c.Machine)); ok {
		return zone
	}
	return time.Local
}

// Now returns the current time in the company's time zone.
func (c CompanyReader) Now() time.Time { return c.Clock().In(c.TimeZone()) }

// Language returns the company's default language, or English if none is set.
func (c CompanyReader) Language() *i18n.Language { return cmp.Or(c.ChosenLanguage(), i18n.All[0]) }

// ChosenLanguage returns the company's default language, or nil if none is set.
func (c CompanyReader) ChosenLanguage() *i18n.Language {
	return i18n.ByCode(LanguageSetting.Get(c.Machine))
}

// MaxMessageBytes returns the company's maximum message size.
func (c CompanyReader) MaxMessageBytes() int64 {
	if limit := c.Machine.Settings().MaxMessage; limit > 0 {
		return limit
	}
	return domain.DefaultMaxMessage
}

// NodeByName returns the named office, or a user-facing error.
func (c CompanyReader) NodeByName(name string) (*domain.Node, error) {
	if office, ok := c.Machine.NodeByName(name); ok {
		return office, nil
	}
	var names []string
	for _, office := range c.Machine.Members() {
		names = append(names, office.Name)
	}
	return nil, apitypes.Errorf(apitypes.NotFound, "node.unknown", "There is no office named %q. Available offices: %s.", name,
		strings.Join(names, ", "))
}

// CheckOfficeAccess returns a user-facing error if the caller administers only another office.
func (c CompanyReader) CheckOfficeAccess(ctx context.Context, office mesh.NodeID) error {
	if a := apitypes.ActorFromContext(ctx); !a.CanManageOffice(office) {
		return apitypes.Errorf(apitypes.Denied, "denied.office", "You can manage only users at the office %s.", c.Machine.NodeName(a.Office))
	}
	return nil
}

// CheckUserAccess is CheckOfficeAccess for the office that a user belongs to, which a failover does not change.
func (c CompanyReader) CheckUserAccess(ctx context.Context, u *domain.User) error {
	return c.CheckOfficeAccess(ctx, c.Machine.OfficeOf(u))
}

// ActorName returns the name under which the caller appears in the audit log, or "" if there is no caller.
func (c CompanyReader) ActorName(ctx context.Context) string {
	name := apitypes.ActorFromContext(ctx).Name
	if name == apitypes.LocalActor { // the command line
		return "root on " + c.Office
	}
	return name
}
