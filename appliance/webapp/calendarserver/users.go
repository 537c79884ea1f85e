package calendarserver

import (
	"strings"

	"posthouse/appliance/users/references/binding"
	"posthouse/mailstore/calendars"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

// calendarUsers implements calendars.Users.
type calendarUsers struct{ *Service }

// ID implements calendars.Users: it returns the ID of the user or room that an address stands for,
// or "" if there is none.
func (p calendarUsers) ID(address string) string {
	if binding.IsPlaceholder(address) {
		if b, ok := binding.Bind(p.state, address); ok {
			return b.Owner.String()
		}
	} else if u, ok := binding.FindOwner(p.state, address); ok {
		return u.ID.String()
	}
	return ""
}

// Address implements calendars.Users: it returns a user's primary address in lower case, or "" if no
// user has the ID. For a deleted user, it returns a placeholder address. The placeholder is built
// from the "was" argument, a former address of that user.
func (p calendarUsers) Address(id, was string) string {
	userID, err := mesh.ParseID(id)
	u, ok := p.state.UserOrDeleted(userID)
	switch {
	case err != nil || !ok:
		return ""
	case u.Deleted != 0:
		return strings.ToLower(binding.Placeholder(was, u.ID))
	}
	return strings.ToLower(u.Address)
}

// IsDeleted implements calendars.Users: it reports whether an address is the placeholder for a deleted user.
func (calendarUsers) IsDeleted(address string) bool { return binding.IsPlaceholder(address) }

// calendarSenderPrefix starts the envelope ID of a scheduling message to a colleague. The sender's user
// ID follows, because the sender's address may change while the message is queued.
const calendarSenderPrefix = "calendar-"

// isGenerated reports whether an office's calendar store wrote a message. No sender can choose the origin or the ID,
// and all releases set both in this way.
func isGenerated(env *transport.Envelope) bool {
	return env.Origin == transport.OriginLocal && calendars.Ours(env.ID)
}

// schedulingSender returns the signed-in user who sent a message, or nil. isCalendar reports whether
// an office's calendar store wrote the message, rather than a mail client.
func (p *Service) schedulingSender(env *transport.Envelope) (sender *domain.User, isCalendar bool) {
	if env.Login == "" {
		return nil, false
	}
	login, isKnown := p.state.Login(env.Login)
	text, hasID := strings.CutPrefix(env.EnvID, calendarSenderPrefix)
	id, err := mesh.ParseID(text)
	if !hasID || err != nil || !isGenerated(env) {
		return login, false
	}
	// The relay keeps Login only if the sending office is a master candidate or hosts that address. The
	// ID counts only if such an office may speak for that user too.
	u, ok := p.state.User(id)
	if !ok || isKnown && login.Home != u.Home && !p.h.Offices.IsCandidate(login.Home) {
		return nil, false
	}
	return u, true
}
