package appliance

import (
	"context"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/security/apppasswords"
)

// appPasswordsPart lets users and administrators manage app passwords.
func appPasswordsPart(n *Node) (Part, error) {
	s, err := apppasswords.New(apppasswords.Deps{Company: n.company(), Offices: offices{n},
		Edit: n.security.credentials.Edit, Usage: n.security.history.Usage, Language: n.userData.Language, Transport: n.userData.Transport,
		RequireSession: n.userData.Portal().RequireVerifiedSession, Permit: n.security.gate.Permit, Servers: settings{n}.ownMailServers,
		SendMail: func(ctx context.Context, l *i18n.Language, to, subject, text string) error {
			_, err := write(ctx, n, l.T("Posthouse at %s", n.cfg.Name), "", to, subject, text)
			return err
		},
		Random: n.env.Random, Log: n.logger("apppasswords")})
	if err != nil {
		return Part{}, err
	}
	return s.Part(), nil
}
