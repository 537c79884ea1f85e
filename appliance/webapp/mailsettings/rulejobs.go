package mailsettings

import (
	"context"

	"posthouse/appliance/users/accounts"
	"posthouse/appliance/webapp/rulejob"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mesh"
)

func (p *Service) newRuleJobs() *rulejob.Service {
	return rulejob.New(rulejob.Deps{
		Rows: p.h.Store.Rows, RuleStore: p.Rules, IsOfficeHost: p.isCompanyHost, Now: p.h.Now, Log: p.d.RulesLog,
		Open: func(ctx context.Context, m mesh.MailboxID) (access.Mail, error) {
			switch u, ok := p.state.UserByMailbox(m); {
			case !ok || u.Deleted != 0 || accounts.RulesPaused(u):
				return nil, access.ErrForbidden
			case u.Home != p.h.Offices.Self():
				return nil, mailstore.ErrNotHome
			default:
				return p.d.Mail.Open(ctx, u.ID, m)
			}
		},
	})
}
