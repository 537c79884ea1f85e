package userdata

import (
	"context"

	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/rulejob"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mesh"
)

// newRuleJobs returns the service that applies rules to existing mail.
func (p *Service) newRuleJobs() *rulejob.Service {
	return rulejob.New(rulejob.Deps{
		Rows: p.Store.Rows, RuleStore: p.Rules, IsOfficeHost: p.IsCompanyHost, Now: p.Now, Log: p.NewLogger("rules"),
		Open: func(ctx context.Context, m mesh.MailboxID) (access.Mail, error) {
			switch u, ok := p.state.UserByMailbox(m); {
			case !ok || u.Deleted != 0 || accounts.RulesPaused(u):
				return nil, access.ErrForbidden
			case u.Home != p.Offices.Self():
				return nil, mailstore.ErrNotHome
			default:
				return p.OpenMail(ctx, portal.User{ID: u.ID, Mailbox: m})
			}
		},
	})
}
