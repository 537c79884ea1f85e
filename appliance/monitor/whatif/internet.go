package whatif

import (
	"cmp"
	"slices"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/mesh"
)

// incoming describes mail from the Internet, for the domain that is affected most.
func (f fault) incoming() apitypes.Answer {
	if f.DNSCheckedAt.IsZero() {
		return answer("incoming.unchecked", unknown, phrase.New("Incoming mail is unknown: no lookup of the MX records has succeeded yet."))
	}
	if len(f.Domains) == 0 {
		return answer("incoming.unused", note, phrase.New("No MX record points to an office yet."))
	}

	var all []apitypes.Answer
	for _, d := range f.Domains {
		all = append(all, f.incomingFor(d))
	}
	return slices.MaxFunc(all, func(a, b apitypes.Answer) int { return cmp.Compare(a.Level.Rank(), b.Level.Rank()) })
}

func (f fault) incomingFor(d Domain) apitypes.Answer {
	published := f.others.where(func(o *Office) bool { return slices.Contains(d.Exchangers, o.Name) })
	usable := published.up().where((*Office).acceptsMail)
	proven := usable.where(func(o *Office) bool { return o.SMTPPort == PortOpen })

	switch {
	case len(usable) == 0 && len(f.Domains) > 1:
		text := phrase.New("Mail from the Internet to %s waits at its senders.", d.Name)
		return advise("incoming.waits", problem, text, f.addExchanger(published))
	case len(usable) == 0:
		return advise("incoming.waits", problem, phrase.New("Mail from the Internet waits, for everyone."), f.addExchanger(published))
	case !slices.Contains(d.Exchangers, f.lost.Name):
		return answer("incoming.unaffected", ok, phrase.New("Mail from the Internet still reaches the other offices."))
	case len(proven) == 0:
		text := phrase.New("Mail from the Internet goes to %s, whose port 25 has not been tested.", usable[0].Name)
		return advise("incoming.untested", unknown, text, at(apitypes.RemedyCheckInternet, usable[0]))
	}
	return answer("incoming.other-mx", ok, phrase.New("Mail from the Internet arrives through %s.", proven.names()))
}

// addExchanger returns the next step toward another working MX. None of the published ones works.
func (f fault) addExchanger(published offices) apitypes.Remedy {
	wanted := f.others.where(func(o *Office) bool { return o.WantsMX })
	nearest := slices.Concat(published, wanted)
	if len(nearest) == 0 {
		return f.addGateway()
	}

	switch o := nearest[0]; {
	case o.isDown() || o.IsInMaintenance || o.CannotReceive:
		return at(apitypes.RemedyInspectOffice, o)
	case o.SMTPPort == PortClosed:
		return at(apitypes.RemedyCheckInternet, o)
	default:
		return at(apitypes.RemedyPublishMX, o)
	}
}

// addGateway returns the way to another office that exchanges mail with the Internet, if none is configured to.
func (f fault) addGateway() apitypes.Remedy {
	if f.lost.IsRelay { // the company has one because the offices' lines are not fit for that
		return apitypes.Remedy{Code: apitypes.RemedyAddOffice}
	}
	if candidates := f.others.candidates(); len(candidates) > 0 {
		return at(apitypes.RemedyInspectOffice, candidates[0])
	}
	return f.addCandidate()
}

// outgoing describes the other offices' mail to the Internet. It follows route.Gateways.
func (f fault) outgoing() apitypes.Answer {
	if !f.HasSentMail {
		return answer("outgoing.unused", note, phrase.New("No mail has been sent to the Internet yet."))
	}

	gateways := f.others.where((*Office).isGateway)
	before := senders(offices(f.Offices), true)
	after := senders(f.others, f.keepsMajority())
	untested := after.where(func(o *Office) bool { return !o.HasConnected })
	waits := phrase.New("Mail to the Internet waits, for everyone.")

	switch {
	case len(gateways) == 0:
		return advise("outgoing.waits", problem, waits, f.addGateway())
	case len(after) == 0 && gateways[0].isDown():
		return advise("outgoing.waits", problem, waits, at(apitypes.RemedyInspectOffice, gateways[0]))
	case len(after) == 0:
		return advise("outgoing.waits", problem, waits, at(apitypes.RemedyTestSending, gateways[0]))
	case slices.Equal(before, after):
		return f.outgoingUnaffected()
	case f.lost.IsRelay && !after[0].IsRelay:
		text := phrase.New("Mail to the Internet waits 15 minutes, and then leaves from the offices' own lines, which recipients may reject.")
		return advise("outgoing.own-lines", warning, text, f.addGateway())
	case len(untested) > 0:
		text := phrase.New("Mail to the Internet may go through %s, which has not reached a mail server yet.", untested[0].Name)
		return advise("outgoing.untested", unknown, text, at(apitypes.RemedyTestSending, untested[0]))
	}
	return answer("outgoing.other-gateway", ok, phrase.New("Mail to the Internet leaves through %s.", after.names()))
}

func (f fault) outgoingUnaffected() apitypes.Answer {
	if !f.isDestroyed && f.lost.hasUsers() && f.lost.Outbound != mesh.OutboundNone {
		return answer("outgoing.unaffected", ok, phrase.New("Only its own mail to the Internet waits."))
	}
	return answer("outgoing.unaffected", ok, phrase.New("The other offices keep sending to the Internet."))
}

// senders returns the offices among all that may have to deliver the company's mail. That is the master if it stays and is
// one of them, and otherwise any of them, because an election may choose any.
func senders(all offices, keepsMaster bool) offices {
	usable := all.up().where(func(o *Office) bool { return o.isGateway() && !o.IsOffline })
	preferences := []func(*Office) bool{
		func(o *Office) bool { return o.IsRelay },
		func(o *Office) bool { return !o.IsInMaintenance },
		func(o *Office) bool { return o.IsMaster && keepsMaster },
	}
	for _, isPreferred := range preferences {
		if preferred := usable.where(isPreferred); len(preferred) > 0 {
			usable = preferred
		}
	}
	return usable
}
