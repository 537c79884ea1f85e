package apitypes

import "slices"

// RelayServerEffects returns the sentences that an administrator sees before adding a relay server.
func RelayServerEffects() []string {
	return []string{
		"A relay server is normally the master. It receives mail from the Internet and sends mail to it. " +
			"It stores no mailboxes, replicas, backups or copies of the offices' archives.",
		"It holds all password hashes and second-factor secrets, the company's keys (such as DKIM) and the credentials for other services. " +
			"It sees the passwords and mail of users who connect through it. If it is stolen, all users need new passwords.",
		"Mail that passes through it is written to its disk unencrypted: the queue, the quarantine, copies of relayed mail, " +
			"the message history and, if archiving is on, its own archive. The hosting provider can read all of this.",
	}
}

// HomeOffices returns the members that can store mailboxes and copies: all except relay servers and unverified offices.
func (s Status) HomeOffices() []Member {
	return slices.DeleteFunc(slices.Clone(s.Members), func(m Member) bool { return m.Relay || m.IsUnverified })
}

// DefaultHome returns the office that forms propose for a new mailbox: the responding office or, at a relay server, the
// master candidate with the highest priority.
func (s Status) DefaultHome() string {
	name, best := s.Node, (*Member)(nil)
	for _, m := range s.HomeOffices() {
		if m.Name == s.Node {
			return m.Name
		}
		if m.Candidate && (best == nil || best.Priority < m.Priority) {
			name, best = m.Name, &m
		}
	}
	return name
}
