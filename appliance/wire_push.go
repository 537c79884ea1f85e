package appliance

import (
	"posthouse/appliance/webapp/calendar"
	"posthouse/appliance/webapp/push"
	"posthouse/appliance/webapp/webmail"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// pushPart sends notifications to users' devices. It must follow the parts that decide where a message goes.
func pushPart(n *Node) (Part, error) {
	p, err := push.New(push.Deps{Company: n.company(), Offices: offices{n}, RequireSession: n.userData.Portal().RequireSession,
		OfficeTransport: n.userData.Transport,
		Transport:       n.env.WebTransport(), Now: n.now, Log: n.logger("push"),
		Calendars: func() push.Calendars { return n.Calendars() }, Rows: func() *rows.Store { return n.rows },
		MessagePath: webmail.Notified, MeetingPath: calendar.Notified,
		Language: func(m mesh.MailboxID) (string, error) { return n.userData.Rules().Language(m) }})
	if err != nil {
		return Part{}, err
	}
	return p.Part(), nil
}
