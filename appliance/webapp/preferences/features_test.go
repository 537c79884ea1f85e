package preferences

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/autoconfig"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/rulejob"
	"posthouse/appliance/webapp/scheduling"
	"posthouse/mailstore/access"
	"posthouse/mailstore/rules"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// features is the state of the other features, whose interfaces site implements. Tests set and read its fields.
type features struct {
	Signatures // only Own is implemented

	office                *parttest.Office
	now                   time.Time // the real time if zero
	settings              apitypes.MailRules
	settingsErr           error // of a change
	catchUpErr            error
	external, unconfirmed []string // forwarding addresses
	keptApps              []string
	revokeAppsErr         error
	signatures            map[string]compose.Signature
	links                 int
	revokeErr             error
	hours                 atomic.Pointer[scheduling.WorkingHours]
	directory             string
	held                  []apitypes.QuarantinedMessage
	servers               autoconfig.Servers
}

// testCompany lets a test set the clock.
type testCompany struct {
	part.Company
	f *features
}

func (c testCompany) Now() time.Time { return cmp.Or(c.f.now, time.Now()) }

func (c testCompany) WaitUntilCaughtUp(context.Context) error { return c.f.catchUpErr }

// testNotifier gives the user the time zone of that clock.
type testNotifier struct {
	part.Notifier
	f *features
}

func (n testNotifier) TimeZone(mesh.MailboxID) *time.Location { return n.f.now.Location() }

func (s *site) Show(context.Context, string) (apitypes.MailRules, error) { return s.settings, nil }
func (s *site) Rules() *rules.Store                                      { return s.kept }
func (s *site) RuleJobs() *rulejob.Service                               { return s.jobs }
func (s *site) Own(portal.User) (map[string]compose.Signature, error)    { return s.signatures, nil }
func (s *site) CountLinks(portal.User) (int, error)                      { return s.links, nil }
func (s *site) DirectoryName(mesh.ID) string                             { return s.directory }
func (s *site) Blocks(string) bool                                       { return false }
func (s *site) OwnServers(string) autoconfig.Servers                     { return s.servers }

func (s *site) ChangeOwnRules(context.Context, portal.User, apitypes.MailRulesChange) error {
	return s.settingsErr
}

func (s *site) ExternalForwarding(portal.User) (all, unconfirmed []string) {
	return slices.Clone(s.external), s.unconfirmed
}

func (s *site) ConfirmForwarding(_ context.Context, _ portal.User, address string) error {
	s.unconfirmed = slices.DeleteFunc(s.unconfirmed, func(to string) bool { return to == address })
	return nil
}

func (s *site) EndForwarding(ctx context.Context, who portal.User, address string) error {
	s.external = slices.DeleteFunc(s.external, func(to string) bool { return to == address })
	return s.ConfirmForwarding(ctx, who, address)
}

func (s *site) RevokeAppPasswords(_ context.Context, _ mesh.ID, kept []string) error {
	s.keptApps = kept
	return s.revokeAppsErr
}

func (s *site) SetRuleList(ctx context.Context, who portal.User, list []rules.Rule) error {
	if len(list) > 0 && list[len(list)-1].Then.Forward == "nobody@company.test" {
		return apitypes.Errorf(apitypes.NotFound, "rules.forward", "There is nobody at %s.", "nobody@company.test")
	}
	return s.kept.SetList(ctx, who.Mailbox, list)
}

func (s *site) RevokeLinks(context.Context, portal.User) error {
	if s.revokeErr == nil {
		s.links = 0
	}
	return s.revokeErr
}

func (s *site) StoredHours(mesh.MailboxID) (scheduling.WorkingHours, error) {
	return *cmp.Or(s.hours.Load(), &scheduling.WorkingHours{}), nil
}

func (s *site) SetWorkingHours(_ context.Context, _ portal.User, h scheduling.WorkingHours) error {
	s.hours.Store(&h)
	return nil
}

func (s *site) ChangeUser(context.Context, apitypes.UserChange) (apitypes.User, error) {
	return apitypes.User{}, s.settingsErr
}

func (s *site) SetOwnNumbers(_ context.Context, _, phone, mobile string) error {
	s.setNumbers(phone, mobile)
	return nil
}

func (s *site) setNumbers(phone, mobile string) {
	s.office.Apply(&domain.UpdateUser{User: s.office.User("anna").ID,
		Attributes: map[string]string{accounts.PhoneAttribute.Name: phone, accounts.MobileAttribute.Name: mobile}})
}

func (s *site) AuthenticateHTTP(_ context.Context, r signin.Request) (portal.User, error) {
	if r.Password != "correct" {
		return portal.User{}, portal.ErrBadCredentials
	}
	return anna, nil
}

func (s *site) Open(context.Context, mesh.ID, mesh.MailboxID) (access.Mail, error) {
	return s.mail, nil
}

func (s *site) ListUserQuarantine(context.Context, mesh.MailboxID, string) ([]apitypes.QuarantinedMessage, []string, error) {
	return s.held, []string{"plzen"}, nil
}

func (s *site) ReleaseForUser(_ context.Context, _ mesh.MailboxID, _, office, id string) error {
	if office != "hq" || id != "7" {
		return apitypes.Errorf(apitypes.NotFound, "quarantine.unknown", "The message is not in quarantine.")
	}
	s.held = nil
	return nil
}

func (s *site) RenderUnavailable(w http.ResponseWriter, _ *http.Request, text, _ string) {
	http.Error(w, text, http.StatusServiceUnavailable)
}
