// Package officerole explains the choice between a master candidate and a branch-only office, so that the admin console,
// the setup pages and the command line give the same advice. It reads only an apitypes.Status.
package officerole

import (
	"slices"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
)

// Recommended is the smallest number of master candidates that can elect a master after one has failed.
const Recommended = 3

// Candidates returns the number of master candidates, including relay servers.
func Candidates(s apitypes.Status) (count int) {
	for _, m := range s.Members {
		if m.Candidate {
			count++
		}
	}
	return count
}

// Choice is the question about an office's role, with the advice for the company as it is now.
type Choice struct {
	Question *phrase.Message
	// IsCandidateNeeded is true while the company has fewer than Recommended candidates.
	IsCandidateNeeded bool
	// Advice has the recommendation, and what the company lacks without another candidate.
	Advice []*phrase.Message
}

// ChoiceFor returns the choice for an office that is not a candidate yet.
func ChoiceFor(s apitypes.Status) Choice {
	c := Choice{Question: phrase.New("Can this machine be trusted with the company's secrets, such as all password hashes and keys?")}
	count := Candidates(s)
	if count >= Recommended {
		c.Advice = append(c.Advice, phrase.New("Recommended: no. The company already has enough master candidates to elect a new master."))
		return c
	}

	c.IsCandidateNeeded = true
	c.Advice = append(c.Advice, phrase.New("Recommended: yes, if the machine is in a locked room."))
	if count == Recommended-1 {
		c.Advice = append(c.Advice,
			phrase.New("With this third master candidate, a new master is elected automatically."),
			phrase.New("Otherwise, users and settings cannot be changed while the master is down."))
		return c
	}
	c.Advice = append(c.Advice,
		phrase.New("Otherwise, Internet mail waits while the master is down, and the company's keys exist on no other machine."),
		phrase.New("A second master candidate can handle Internet mail, but electing a new master takes three."))
	return c
}

// DescribeElection states whether the company can replace a master that fails.
func DescribeElection(s apitypes.Status) *phrase.Message {
	switch count := Candidates(s); {
	case count >= Recommended:
		return phrase.New("The company has %d master candidates, so a new master is elected if the master fails.", count)
	case count == Recommended-1:
		return phrase.New("The company has two master candidates, and needs a third to elect a new master.")
	}
	return phrase.New("The company has one master candidate, and needs three to elect a new master.")
}

// Self returns the responding office. It returns false until that office has received the change that admitted it, before
// which its role and its code are unknown.
func Self(s apitypes.Status) (apitypes.Member, bool) {
	i := slices.IndexFunc(s.Members, func(m apitypes.Member) bool { return m.Path == "self" })
	if i < 0 {
		return apitypes.Member{}, false
	}
	return s.Members[i], true
}

// ConsoleHost returns the host name of an office that serves the admin console, or "".
// It prefers a name that resolves, and then the master's.
func ConsoleHost(s apitypes.Status) (host string) {
	anyResolves := slices.ContainsFunc(s.Members, func(m apitypes.Member) bool { return m.Candidate && !m.IsHostUnresolved })
	for _, m := range s.Members {
		if anyResolves && m.IsHostUnresolved {
			continue
		}
		if m.Candidate && (host == "" || m.Name == s.Master) {
			host = m.Host
		}
	}
	return host
}

// PendingNameWarning returns the warning that goes with the server name for a new user at home, or "" if that name is final.
func PendingNameWarning(s apitypes.Status, home string) string {
	for _, m := range s.Members {
		if m.Name == home && m.BranchName != "" && !m.IsBranchNameInUse {
			return phrase.New("This server name does not work while the line of %s is cut. Publish %s before you set up clients.",
				m.Name, m.BranchName).String()
		}
	}
	return ""
}
