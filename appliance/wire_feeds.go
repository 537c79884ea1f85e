package appliance

import (
	"net/http"

	"posthouse/appliance/webapp/feeds"
	"posthouse/appliance/webapp/portal"
	"posthouse/mesh"
)

// feedsPart has the calendars that people read from the Internet.
func feedsPart(n *Node, door *portal.Portal) (Part, error) {
	f, err := feeds.New(feeds.Deps{CheckStarted: n.life.CheckStarted, Store: n.userData.Calendars, Transport: n.env.WebTransport(),
		TimeZone: n.company().TimeZone, Now: n.now,
		Log: n.logger("feeds"),
		LocalUsers: func() (here []mesh.MailboxID) {
			for _, u := range n.state.Users() {
				if u.Home == n.id {
					here = append(here, u.Mailbox)
				}
			}
			return here
		},
		IsOffline: n.isOffline, OnlineOffices: n.onlineOffices,
		OfficeTransport: func(office mesh.NodeID, who mesh.MailboxID) http.RoundTripper {
			address := "" // of somebody who was deleted just now: nobody is believed about that
			if u, ok := n.state.UserByMailbox(who); ok {
				address = u.Address
			}
			return n.userData.Transport(office, address)
		}})
	if err != nil {
		return Part{}, err
	}
	return f.Part(func(pages map[string]portal.Page) map[string]http.Handler { return behind(door, pages) }), nil
}
