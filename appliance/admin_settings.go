package appliance

import (
	"context"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/part"
	"posthouse/appliance/mailflow/recall"
	"posthouse/appliance/security/forwarding"
	"posthouse/appliance/security/policy"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/accounts"
	"posthouse/freebusy"
	"posthouse/mesh/domain"
	"posthouse/transport/relay"
)

func (st settings) part() Part {
	return Part{Name: "settings", Ops: []api.Route{api.Settings.Handle(st.Settings),
		api.ChangeSettings.HandleWithConfirmation(st.confirmChange, st.ChangeSettings)}}
}

// confirmChange builds the confirmation for api.ChangeSettings. Most settings need none.
func (st settings) confirmChange(ctx context.Context, r apitypes.SettingsChange) (apitypes.Confirmation, error) {
	c, err := st.n.security.policy.ConfirmChange(ctx, r)
	if err != nil || r.ExternalForwarding == nil {
		return c, err
	}
	return st.addForwardingConfirmation(ctx, c, *r.ExternalForwarding)
}

func checkLanguage(code string) error {
	if code != "" && i18n.ByCode(code) == nil {
		return apitypes.Errorf(apitypes.Usage, "settings.language", "The language %q is not supported. Use en, cs or de.", code)
	}
	return nil
}

func checkZone(name string) error {
	if _, ok := freebusy.Zone(name); !ok && name != "" {
		return apitypes.Errorf(apitypes.Usage, "settings.zone", "Unknown time zone %q. Use a name such as Europe/Prague.", name)
	}
	return nil
}

// Settings returns the company-wide settings. It implements api.Settings.
func (st settings) Settings(context.Context) (apitypes.Settings, error) {
	n := st.n
	s := n.state.Settings()
	m, _ := st.mailServers("")
	twoFactor := signin.PolicyOf(n.state)
	return apitypes.Settings{MaxMessageBytes: n.company().MaxMessageBytes(), Quota: s.Quota, Smarthost: s.Smarthost,
		SmarthostUser: s.Values[smarthostUser],
		MTASTS:        string(n.sending.Mode()), ClientName: s.ClientName, Postmaster: n.accounts.TargetAddress(domain.Target{ID: s.Postmaster}),
		ACME: s.Values[valueACME], TimeZone: s.Values[part.TimeZoneSetting], AdminsFrom: s.Values[valueOrigins],
		Language: s.Values[part.LanguageSetting],
		MailServers: apitypes.MailServers{Host: m.Host, IMAPPort: m.IMAPPort, SubmissionPort: m.SubmissionPort,
			POP3Port: m.POP3Port, LDAPPort: m.LDAPPort, LDAPBase: m.LDAPBase},
		Recall: s.Values[recall.SettingKey] != recall.SettingOff, LocalDNS: st.inside(), ExternalForwarding: n.forwardingPolicy().Setting(),
		TwoFactor: string(twoFactor.Mode), TwoFactorDeadline: twoFactor.Deadline, LDAPAddressBook: st.isLDAPOn(), POP3: st.isPOP3On()}, nil
}

// ChangeSettings changes the company-wide settings that are set in r. It implements
// api.ChangeSettings.
func (st settings) ChangeSettings(ctx context.Context, r apitypes.SettingsChange) (apitypes.Settings, error) {
	c := &domain.SetSettings{MaxMessage: r.MaxMessageBytes, Quota: r.Quota, Smarthost: r.Smarthost, ClientName: r.ClientName}
	if err := checkMessageLimit(r.MaxMessageBytes, st.n.company().MaxMessageBytes()); err != nil {
		return apitypes.Settings{}, err
	}
	if err := accounts.ValidateQuota(r.Quota); err != nil {
		return apitypes.Settings{}, err
	}
	if err := st.n.sending.Change(r, c); err != nil {
		return apitypes.Settings{}, err
	}
	if r.Postmaster != nil {
		t := st.n.accounts.ResolveTarget(*r.Postmaster)
		if t.ID.IsZero() {
			return apitypes.Settings{}, apitypes.Errorf(apitypes.NotFound, "user.unknown", "There is no user or group %s.", *r.Postmaster)
		}
		c.Postmaster = &t.ID
	}
	if c.Values == nil {
		c.Values = map[string]string{}
	}
	if r.ACME != nil {
		if err := checkACME(*r.ACME); err != nil {
			return apitypes.Settings{}, err
		}
		c.Values[valueACME] = *r.ACME
	}
	if err := st.n.certs.CheckSharedName(ctx, r); err != nil {
		return apitypes.Settings{}, err
	}
	if r.TimeZone != nil {
		if err := checkZone(*r.TimeZone); err != nil {
			return apitypes.Settings{}, err
		}
		c.Values[part.TimeZoneSetting] = *r.TimeZone
	}
	if r.Language != nil {
		if err := checkLanguage(*r.Language); err != nil {
			return apitypes.Settings{}, err
		}
		c.Values[part.LanguageSetting] = *r.Language
	}
	if r.AdminsFrom != nil {
		o, err := apitypes.ParseAdminNetworks(*r.AdminsFrom)
		if err != nil {
			return apitypes.Settings{}, err
		}
		c.Values[valueOrigins] = o.String()
	}
	if r.Recall != nil {
		c.Values[recall.SettingKey] = recall.SettingOff
		if *r.Recall {
			c.Values[recall.SettingKey] = "" // removes the key
		}
	}
	if err := st.addLDAPSetting(r.LDAPAddressBook, c.Values); err != nil {
		return apitypes.Settings{}, err
	}
	if err := st.addPOP3Setting(r.POP3, c.Values); err != nil {
		return apitypes.Settings{}, err
	}
	if err := policy.AddSettings(ctx, st.n.state, r, st.n.company().Now(), c.Values); err != nil {
		return apitypes.Settings{}, err
	}
	if r.ExternalForwarding != nil {
		value, err := st.n.forwardingPolicy().StoredValue(ctx, *r.ExternalForwarding)
		if err != nil {
			return apitypes.Settings{}, err
		}
		c.Values[forwarding.SettingKey] = value
	}
	if _, err := st.n.propose(ctx, c); err != nil {
		return apitypes.Settings{}, err
	}
	return st.Settings(ctx)
}

// minMessageLimitBytes is the lowest maximum message size that the domain state accepts.
const minMessageLimitBytes = 64 << 10

// checkMessageLimit rejects a maximum message size that the relay between offices could not carry.
// Earlier versions accepted up to 2 GiB. Such a value stays in effect and may be submitted again,
// because the Domain page submits it, rounded to MiB, with every other setting.
func checkMessageLimit(requested *int64, current int64) error {
	if requested == nil || *requested >= minMessageLimitBytes && *requested <= relay.MaxMessageBytes {
		return nil
	}
	if current > relay.MaxMessageBytes && *requested > current-1<<20 && *requested < current+1<<20 {
		return nil
	}
	return apitypes.Errorf(apitypes.Usage, "domain.invalid", "The maximum message size must be between 64 KiB and 128 MiB.")
}
