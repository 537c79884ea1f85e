package whatif

import (
	"cmp"
	"slices"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
)

// Impact returns the value of Health.Impact for a status. It asks no other office, so it works at any office and in any outage.
func (s *Service) Impact(status *apitypes.Status) *apitypes.Impact {
	active := status.Alerts()
	if !slices.ContainsFunc(active, apitypes.HasImpact) {
		return nil
	}
	return describeImpact(s.presentFacts(status.Conditions), slices.ContainsFunc(active, mayStopInternetMail))
}

// presentFacts returns the facts that need no request. The headline and the map's Internet lines derive from them.
func (s *Service) presentFacts(conditions []alerts.Condition) *Facts {
	s.mx.requestIfOld()
	f := s.companyFacts()
	for _, m := range s.h.Offices.View().Members {
		if x, exists := s.h.Company.State().Node(m.ID); exists {
			o := s.describe(m, x, conditions)
			if o.SMTPPort == PortUntested && !o.ReceivedAt.IsZero() { // as through a local gateway, which proves no port
				o.SMTPPort = PortOpen
			}
			f.Offices = append(f.Offices, o)
		}
	}
	return f
}

// mayStopInternetMail reports whether an alert is about an obstacle that the answers may not cover.
func mayStopInternetMail(c alerts.Condition) bool {
	obstacles := []string{alerts.RouteFailing, alerts.InternetUnreachable, alerts.OutgoingMailDelayed, alerts.FilterDown,
		alerts.ListenerPortUnavailable, alerts.DiskFull, alerts.DiskHung}
	return slices.Contains(obstacles, c.Name)
}

// describeImpact says what the present outages mean for Internet mail and for elections, or returns nil if there is nothing
// to say. With hasObstacle, it does not claim that mail flows.
func describeImpact(f *Facts, hasObstacle bool) *apitypes.Impact {
	all := offices(f.Offices)
	isAlone := len(all) > 1 && len(all.up()) == 1
	incoming, outgoing := presentAnswers(f)
	text := join(describeInternetMail(f, incoming, outgoing, hasObstacle, isAlone && all.up()[0].IsLineInDoubt)...)

	hasMaster := slices.ContainsFunc(all.up(), func(o *Office) bool { return o.IsMaster })
	isReadOnly := !hasMaster && len(all.voters()) > 0 && !newFault(f, &Office{}, false).keepsMajority()
	switch {
	case isReadOnly:
		text = join(text, phrase.New("Users and settings cannot be changed here."))
	case slices.ContainsFunc(all.up().voters(), func(o *Office) bool { return isLastReserve(f, o) }):
		text = join(text, phrase.New("If one more master candidate fails, no master can be elected."))
	}

	isMajor := isReadOnly || incoming.Level == problem || outgoing.Level == problem
	if isAlone && isMajor { // it cannot tell their failure from that of its own line
		text = join(text, phrase.New("The other offices may be working normally."))
	}
	if text == nil {
		return nil
	}

	impact := &apitypes.Impact{IsMajor: isMajor}
	impact.Text, impact.Message = text.Fields()
	return impact
}

// isLastReserve reports whether the loss of a voter would stop elections only because other voters are unreachable.
func isLastReserve(f *Facts, voter *Office) bool {
	return newFault(f, voter, false).administration().Code == "administration.no-majority"
}

// presentAnswers returns the worst answers on Internet mail for the faults that have happened.
func presentAnswers(f *Facts) (incoming, outgoing apitypes.Answer) {
	faults := []fault{newFault(f, &Office{}, false)}
	for i, o := range f.Offices {
		if o.isDown() && o.IsCandidate {
			// The question is asked as before the loss, because an answer compares the routes before and after it.
			earlier, lost := *f, *o
			lost.DownSince = time.Time{}
			lost.IsMaster = true // it may have been, so the present gateway needs its own proof
			earlier.Offices = slices.Clone(f.Offices)
			earlier.Offices[i] = &lost
			faults = append(faults, newFault(&earlier, &lost, false))
		}
	}

	worst := func(ask func(fault) apitypes.Answer) apitypes.Answer {
		var answers []apitypes.Answer
		for _, each := range faults {
			answers = append(answers, ask(each))
		}
		return slices.MaxFunc(answers, func(a, b apitypes.Answer) int { return cmp.Compare(a.Level.Rank(), b.Level.Rank()) })
	}

	incoming = worst(fault.incoming)
	switch {
	case faults[0].reachesNoExchanger():
		incoming = answer("incoming.waits", problem, phrase.New("Mail from the Internet waits at its senders."))
	case incoming.Level == problem: // for one of several domains
		incoming.Level = warning
	}
	return incoming, worst(fault.outgoing)
}

// reachesNoExchanger reports whether incoming mail waits for all domains.
func (f fault) reachesNoExchanger() bool {
	if f.DNSCheckedAt.IsZero() { // an office that was cut off before its first lookup still knows who should have an MX record
		return f.HasReceivedMail && !slices.ContainsFunc(f.others.up(), func(o *Office) bool { return o.WantsMX && !o.CannotReceive })
	}
	return len(f.Domains) > 0 && !slices.ContainsFunc(f.Domains, func(d Domain) bool { return f.incomingFor(d).Level != problem })
}

// describeInternetMail returns one or two sentences, or none if the company has no Internet mail yet. It says that mail
// flows only if the map draws a line for it as working.
func describeInternetMail(f *Facts, incoming, outgoing apitypes.Answer, hasObstacle, mayBeCutOff bool) (sentences []*phrase.Message) {
	hasReceiver := slices.ContainsFunc(f.Offices, func(o *Office) bool { return f.receiving(o) == apitypes.LineWorks })
	hasSender := slices.ContainsFunc(f.Offices, func(o *Office) bool { return o.isGateway() && o.sending() == apitypes.LineWorks })
	arrives := incoming.Level == ok && hasReceiver && !hasObstacle
	leaves := outgoing.Level == ok && hasSender && !hasObstacle

	mayFlow := func(a apitypes.Answer) bool { return (a.Level == ok || a.Level == unknown) && !hasObstacle }
	switch {
	case incoming.Level == problem && outgoing.Level == problem:
		return []*phrase.Message{phrase.New("Internet mail waits in both directions.")}
	case arrives && leaves:
		return []*phrase.Message{phrase.New("Internet mail still flows.")}
	case mayBeCutOff && mayFlow(incoming) && mayFlow(outgoing):
		return []*phrase.Message{phrase.New("Internet mail flows here only if this office's own line works.")}
	}

	switch {
	case arrives:
		sentences = append(sentences, phrase.New("Mail from the Internet still arrives."))
	case incoming.Level.Rank() > ok.Rank():
		sentences = append(sentences, incoming.Phrase())
	}

	switch {
	case leaves:
		sentences = append(sentences, phrase.New("Mail to the Internet still leaves."))
	case outgoing.Level == problem:
		sentences = append(sentences, phrase.New("Mail to the Internet waits."))
	case outgoing.Level == unknown:
		sentences = append(sentences, phrase.New("It is not confirmed that mail to the Internet leaves through %s.", outgoing.Remedy.Office))
	case outgoing.Level == warning:
		sentences = append(sentences, outgoing.Phrase())
	}
	return sentences
}

// join returns the sentences as one text, or nil if all of them are nil.
func join(sentences ...*phrase.Message) (text *phrase.Message) {
	for _, next := range sentences {
		if text == nil {
			text = next
		} else if next != nil {
			text = phrase.New("%v %v", text, next)
		}
	}
	return text
}
