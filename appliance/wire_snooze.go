package appliance

import (
	"context"

	"posthouse/appliance/webapp/snooze"
	"posthouse/mailstore/access"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

func newSnooze(n *Node) *snooze.Service {
	return snooze.New(snooze.Deps{
		Rows: func() *rows.Store { return n.rows }, WaitUntilReady: n.company().WaitUntilReady,
		Mailboxes: func() (enabled []mesh.MailboxID) {
			for _, owner := range n.webmail.owners() {
				enabled = append(enabled, owner.Mailbox)
			}
			return enabled
		},
		Open: func(ctx context.Context, m mesh.MailboxID) (access.Mail, error) {
			own, err := n.mailAccess.OpenLocal(ctx, m)
			if err != nil {
				return nil, err
			}
			return own, nil
		},
		Zone: n.company().TimeZone, Now: n.now, Log: n.logger("snooze"),
	})
}

// snoozePart returns snoozed messages when they are due.
func snoozePart(s *snooze.Service) Part {
	return Part{Name: "snooze", Run: []func(context.Context) error{s.Run},
		MailboxRows: func(m mesh.MailboxID) []string { return []string{snooze.RowPrefix(m)} }}
}
