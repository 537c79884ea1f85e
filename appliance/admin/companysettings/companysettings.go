// Package companysettings implements the operations that read and change the company-wide settings, and warns when
// the settings are nearly full. It owns the general settings. Each other feature adds its own as a Contribution.
package companysettings

import (
	"cmp"
	"context"
	"crypto/rand"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/siterouter"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/autoconfig"
	"posthouse/appliance/users/login"
	"posthouse/freebusy"
	"posthouse/mesh/domain"
	"posthouse/transport/relay"
)

// Contribution is one feature's share of the settings. Read is required.
type Contribution struct {
	// Read fills in the feature's fields.
	Read func(*apitypes.Settings)
	// Change validates the feature's fields of r, and adds those that are set to c, whose Values are not nil. It may be
	// called several times for one request, so it must have no other effects.
	Change func(ctx context.Context, r apitypes.SettingsChange, c *domain.SetSettings) error
	// Confirm adds the effects of r to the confirmation of the earlier contributions.
	Confirm func(ctx context.Context, r apitypes.SettingsChange, c apitypes.Confirmation) (apitypes.Confirmation, error)
}

// Service serves the settings. It is safe for concurrent use.
type Service struct {
	company       part.Company
	contributions []Contribution
}

// New returns a Service that consults the contributions in order.
func New(h part.Host, contributions ...Contribution) *Service {
	return &Service{h.Company, contributions}
}

// Part returns the operations and the alert.
func (s *Service) Part() part.Part {
	return part.Part{Name: "settings", Conditions: s.conditions,
		Ops: []api.Route{api.Settings.Handle(s.Settings), api.ChangeSettings.HandleWithConfirmation(s.confirm, s.Change)}}
}

// Settings implements api.Settings.
func (s *Service) Settings(context.Context) (apitypes.Settings, error) {
	state := setting.Snapshot(s.company.State())
	stored := state.Settings()
	out := apitypes.Settings{MaxMessageBytes: s.company.MaxMessageBytes(), Quota: stored.Quota, Smarthost: stored.Smarthost,
		ClientName: stored.ClientName, TimeZone: part.TimeZoneSetting.Get(state), Language: part.LanguageSetting.Get(state),
		AdminsFrom: login.AdminNetworksSetting.Get(state), TrustRouter: !siterouter.IsDistrusted.Get(state)}
	for _, x := range s.contributions {
		x.Read(&out)
	}
	return out, nil
}

func (s *Service) confirm(ctx context.Context, r apitypes.SettingsChange) (c apitypes.Confirmation, err error) {
	for _, x := range s.contributions {
		if x.Confirm != nil && err == nil {
			c, err = x.Confirm(ctx, r, c)
		}
	}

	if r.TrustRouter != nil && !*r.TrustRouter && !siterouter.IsDistrusted.Get(s.company.State()) {
		c = withEffect(c, phrase.New("Administrators and devices that connect through a router will be refused, unless its address is listed."))
		c = withEffect(c, phrase.New("Sign-ins through a router will count as external for two-factor authentication and access rules."))
	}
	if r.ReplaceFreeBusyURLs {
		c = withEffect(c, phrase.New("Outlook will show no busy times until each user enters the new search location."))
	}
	return c, err
}

func withEffect(c apitypes.Confirmation, effect *phrase.Message) apitypes.Confirmation {
	if c.Text == "" {
		return apitypes.Confirmf("%v", effect).WithAction("Change settings")
	}
	return c.WithLine("%v", effect)
}

// Change implements api.ChangeSettings. It changes all settings in r, or none.
func (s *Service) Change(ctx context.Context, r apitypes.SettingsChange) (apitypes.Settings, error) {
	_, err := s.command(ctx, r) // reports invalid input without waiting for the master
	if err == nil {
		_, err = s.company.Update(ctx, func() (domain.Body, error) { return s.command(ctx, r) })
	}
	if err != nil {
		return apitypes.Settings{}, err
	}
	return s.Settings(ctx)
}

func (s *Service) command(ctx context.Context, r apitypes.SettingsChange) (domain.Body, error) {
	c := &domain.SetSettings{MaxMessage: r.MaxMessageBytes, Quota: r.Quota, Smarthost: r.Smarthost, ClientName: r.ClientName,
		Values: map[string]string{}}
	err := cmp.Or(checkMessageLimit(r.MaxMessageBytes, s.company.MaxMessageBytes()), accounts.ValidateQuota(r.Quota))
	for _, x := range s.contributions {
		if x.Change != nil && err == nil {
			err = x.Change(ctx, r, c)
		}
	}
	if err != nil {
		return nil, err
	}
	if r.TimeZone != nil {
		part.TimeZoneSetting.MustPut(c.Values, *r.TimeZone)
	}
	if r.Language != nil {
		part.LanguageSetting.MustPut(c.Values, *r.Language)
	}
	if r.ReplaceFreeBusyURLs {
		autoconfig.FreeBusyKey.MustPut(c.Values, rand.Text())
	}
	if r.TrustRouter != nil && *r.TrustRouter == siterouter.IsDistrusted.Get(s.company.State()) { // only if it changes
		siterouter.IsDistrusted.MustPut(c.Values, !*r.TrustRouter)
	}
	if r.AdminsFrom != nil {
		current := login.AdminNetworksSetting.Get(s.company.State())
		networks, err := apitypes.ParseAdminNetworks(apitypes.MergeWords(r.BaseAdminsFrom, *r.AdminsFrom, current))
		if err != nil {
			return nil, err
		}
		login.AdminNetworksSetting.MustPut(c.Values, networks.String())
	}
	return c, cmp.Or(s.checkRole(ctx, c), CheckTimeZone(c.Values[part.TimeZoneSetting.Name]),
		CheckLanguage(c.Values[part.LanguageSetting.Name]))
}

// checkRole reserves for company administrators the settings that decide where the console is open and who gets their
// security messages. Unchanged values are accepted, because forms and scripts submit them with the other settings.
func (s *Service) checkRole(ctx context.Context, c *domain.SetSettings) error {
	if apitypes.ActorFromContext(ctx).Role != apitypes.DomainAdmin {
		return nil
	}
	state := setting.Snapshot(s.company.State())
	stored := state.Settings()
	current, _ := apitypes.ParseAdminNetworks(login.AdminNetworksSetting.Get(state)) // it was checked when it was set
	networks, hasNetworks := c.Values[login.AdminNetworksSetting.Name]
	_, changesTrust := c.Values[siterouter.IsDistrusted.Name]
	if changesTrust || hasNetworks && networks != current.String() || c.Postmaster != nil && *c.Postmaster != stored.Postmaster {
		return apitypes.Errorf(apitypes.Denied, "denied",
			"Only a company administrator can change the administrators' networks or the postmaster.")
	}
	return nil
}

// Postmaster returns the contribution for the recipient of mail to postmaster@.
func Postmaster(state *domain.Machine, users *accounts.Accounts) Contribution {
	return Contribution{
		Read: func(s *apitypes.Settings) {
			s.Postmaster = users.TargetAddress(domain.Target{ID: state.Settings().Postmaster})
		},
		Change: func(_ context.Context, r apitypes.SettingsChange, c *domain.SetSettings) error {
			if r.Postmaster == nil || *r.Postmaster == "" && state.Settings().Postmaster.IsZero() {
				return nil
			}
			if c.Postmaster = new(users.ResolveTarget(*r.Postmaster).ID); c.Postmaster.IsZero() {
				return apitypes.Errorf(apitypes.NotFound, "user.unknown", "There is no user or group %s.", *r.Postmaster)
			}
			return nil
		}}
}

func (s *Service) conditions(now time.Time, add func(alerts.Condition)) {
	state := s.company.State()
	count := state.ValueCount()
	limits := state.Limits()
	if count < limits.AlertValues {
		return
	}
	add(alerts.Warningf(alerts.SettingsNearlyFull, "", "The company settings contain %d values. No more can be added beyond %d.",
		count, limits.OrdinaryValues).
		WithNext("Remove catch-all addresses, footers and mail domains that are no longer needed.").WithSince(now))
}

// CheckLanguage returns a user-facing error unless code is "" or the code of a supported language.
func CheckLanguage(code string) error {
	if code != "" && i18n.ByCode(code) == nil {
		return apitypes.Errorf(apitypes.Usage, "settings.language", "The language %q is not supported. Use en, cs or de.", code)
	}
	return nil
}

// CheckTimeZone returns a user-facing error unless name is "" or an IANA time zone.
func CheckTimeZone(name string) error {
	if _, ok := freebusy.Zone(name); !ok && name != "" {
		return apitypes.Errorf(apitypes.Usage, "settings.zone", "Unknown time zone %q. Use a name such as Europe/Prague.", name)
	}
	return nil
}

// minMessageLimitBytes is the lowest maximum message size that the domain state accepts.
const minMessageLimitBytes = 64 << 10

// checkMessageLimit rejects a maximum message size that the relay between offices could not carry.
// Earlier versions accepted up to 2 GiB. Such a value stays in effect and may be submitted again,
// also rounded to MiB, because the console and scripts submit it with every other setting.
func checkMessageLimit(requested *int64, current int64) error {
	if requested == nil || *requested >= minMessageLimitBytes && *requested <= relay.MaxMessageBytes {
		return nil
	}
	if current > relay.MaxMessageBytes && *requested > current-1<<20 && *requested < current+1<<20 {
		return nil
	}
	return apitypes.Errorf(apitypes.Usage, "domain.invalid", "The maximum message size must be between 64 KB and 128 MB.")
}
