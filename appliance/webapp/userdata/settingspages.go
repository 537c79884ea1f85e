package userdata

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/autoconfig"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/passwords"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/preferences"
	"posthouse/appliance/webapp/scheduling"
	"posthouse/mailstore"
)

// settingsDeps returns the dependencies of the Settings pages, which run at the user's home.
func (p mailRules) settingsDeps() preferences.Deps {
	return preferences.Deps{
		Rules: func(ctx context.Context, who portal.User) (apitypes.MailRules, error) {
			return p.show(ctx, who.Address)
		},
		SetRules:        p.ChangeOwnRules,
		ServeSignatures: p.signatures.ServePage, SaveSignature: p.signatures.HandleForm, OwnSignatures: p.signatures.Own,
		CountLinks: p.countLinks, RevokeLinks: p.revokeLinks,
		WorkingHours:    func(who portal.User) (scheduling.WorkingHours, error) { return p.storedHours(who.Mailbox) },
		SetWorkingHours: p.setWorkingHours,
		SetPassword: func(r *http.Request, who portal.User, old, password string) error {
			check := signin.Request{Name: who.Address, Password: old, Protocol: signin.PasswordCheck, From: portal.ClientAddr(r)}
			switch _, err := p.Authenticate(r.Context(), check); {
			case errors.Is(err, portal.ErrBadCredentials), errors.Is(err, passwords.MainPasswordRequired):
				return apitypes.Errorf(apitypes.Denied, "login", "The current password is incorrect.")
			case err != nil:
				return err
			}
			ctx := context.WithoutCancel(r.Context()) // closing the connection must not suppress the message
			if _, err := p.Accounts.ChangeUser(ctx, apitypes.UserChange{Address: who.Address, Password: &password}); err != nil {
				return err
			}
			l := p.Notify.Language(who.Mailbox)
			text := l.T("The password of %s was changed in Settings, from the IP address %s.", who.Address, check.From) + "\n\n" +
				l.T("If you did not change it, contact your administrator immediately.") + "\n"
			if err := p.Notify.Send(ctx, who.Address, l.T("Your password was changed"), text); err != nil {
				p.Log.Warn("cannot notify user of password change", "user", who.Address, "err", err)
			}
			return nil
		},
		Now:             p.Company.Now,
		HasMailingLists: func() bool { return slices.ContainsFunc(p.state.Users(), accounts.IsList) },
		CanImport:       func() bool { return p.state.Settings().Values[apitypes.OldServerKey] != "" },
		PhoneNumbers: func(who portal.User) preferences.PhoneNumbers {
			u, _ := p.state.User(who.ID)
			return preferences.PhoneNumbers{Phone: u.Attributes[accounts.PhoneAttribute], Mobile: u.Attributes[accounts.MobileAttribute],
				Directory: p.Accounts.DirectoryName(who.ID)}
		},
		SetPhoneNumbers: func(ctx context.Context, who portal.User, phone, mobile string) error {
			_, err := p.Accounts.ChangeUser(ctx, apitypes.UserChange{Address: who.Address, Phone: &phone, Mobile: &mobile})
			return err
		},
		ListDeleted: p.deleted, RestoreDeleted: p.restore,
		Servers:   func(who portal.User) autoconfig.Servers { return p.Servers(who.Address) },
		RuleStore: p.Service.Rules, SetRuleList: p.setList, IsForwardingBlocked: p.IsForwardingBlocked, RuleJobs: p.ruleJobs,
		OpenMail: p.Service.OpenMail, ListQuarantined: p.ListQuarantined, ReleaseQuarantined: p.ReleaseQuarantined,
		Mailbox:           func(who portal.User) (*mailstore.Mailbox, error) { return p.Store.Mail().Mailbox(who.Mailbox) },
		RenderUnavailable: p.pages.RenderUnavailable, Log: p.NewLogger("settings"),
	}
}

// AddDevices adds a kind of device to Settings > Devices. Call it before the node starts.
func (p *Service) AddDevices(source layout.DeviceSource) { p.settings.AddDevices(source) }
