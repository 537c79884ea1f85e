package webmail

import (
	"slices"
	"strings"

	"posthouse/appliance/core/i18n"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

// externalDelayText is for an office that is cut off. Only a failed delivery tells it whether its own line is the cause.
const externalDelayText = i18n.Text("Mail for external recipients may be delayed.")

// outageBanner returns the text above the page of a replica or of an office that is cut off, or "".
func (s *Webmail) outageBanner(v *request) string {
	switch {
	case v.Replica != nil:
		return v.Replica.Banner(v.Lang, v.Now)
	case s.d.Directory.IsCutOff():
		return v.Lang.T("Your office has no connection to the other offices. Mail to and from them is queued and will be delivered later.") +
			" " + v.Lang.T(externalDelayText)
	}
	return ""
}

// withConnectivity returns a mailbox state that also changes when an office fails or returns, so that open pages refresh.
func (s *Webmail) withConnectivity(state uint64) uint64 {
	if state == 0 {
		return 0
	}
	return state ^ s.d.Directory.OutageFingerprint()
}

// queuedSentence says which mail to the given addresses has to wait, or returns "".
func (s *Webmail) queuedSentence(v *request, addresses ...string) string {
	offices := s.d.Directory.UnreachableOffices(addresses)
	warning := ""
	switch {
	case !slices.ContainsFunc(addresses, s.d.Directory.LeavesCompany):
	case !s.d.Directory.HasGateway():
		offices = append(offices, v.Lang.T("external recipients"))
	case s.d.Directory.IsCutOff():
		warning = v.Lang.T(externalDelayText)
	}

	if len(offices) == 0 {
		return warning
	}
	return strings.TrimSpace(v.Lang.T("Mail for %s is queued until the connection is restored.", enumerateNames(v, offices)) + " " + warning)
}

// hasQueuedMessage reports whether one of the messages is in Sent and has not left this office's queue.
func (p *readPage) hasQueuedMessage(messages []access.Message) bool {
	return slices.ContainsFunc(messages, func(m access.Message) bool {
		return p.folders[m.Folder].Use == mailstore.Sent && p.delayed()[m.Envelope.MessageID]
	})
}

// delayedMessages returns the Message-IDs of the user's messages that wait in this office's queue.
func (s *Webmail) delayedMessages(v *request, user identity) map[string]bool {
	if s.d.Outage == nil {
		return nil
	}

	// Mail on a manager's behalf is queued under the user's own address. The rest is the manager's affair.
	senders := slices.DeleteFunc(slices.Clone(user.senders), func(address string) bool { return s.managerAt(v.User, address) != nil })
	return s.d.Outage.DelayedMessages(v.Context(), senders)
}
