package screen

import (
	"context"
	"slices"
	"time"

	"posthouse/appliance/admin/screen/form"
	"posthouse/appliance/admin/screen/system"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

// lineInterval is the pause between checks of the line while the office is cut off.
const lineInterval = 30 * time.Second

// lineState is how far the machine gets on its way to the other offices.
type lineState int

const (
	lineUnchecked lineState = iota
	lineWithoutGateway
	lineWithoutDNS
	lineWithoutInternet
	lineResponding
)

// lineCheck is the latest check of the line. It takes seconds, so it is not one of the facts, which every action waits for.
type lineCheck struct {
	state     lineState
	isRunning bool
	due       time.Time
}

func isDown(m apitypes.Member) bool {
	return m.State == string(mesh.Unreachable) || m.State == string(mesh.Left)
}

// isCutOff reports whether all other offices are down, and no alert about this machine explains that.
func (f facts) isCutOff() bool {
	isOtherUp := func(m apitypes.Member) bool { return m.Path != "self" && (!isDown(m) || m.IsLocked) }
	isAlone := len(f.status.Members) > 1 && !slices.ContainsFunc(f.status.Members, isOtherUp)
	isExplained := f.self().IsInMaintenance || f.hasAlert(alerts.OfficeRevoked, alerts.Twins, alerts.TwinNotChosen)
	return isAlone && !isExplained
}

// followsFromCutOff reports whether an alert is to be expected while no other office is reachable.
func followsFromCutOff(c alerts.Condition) bool {
	switch c.Name {
	case alerts.OfficeIsolated, alerts.OfficeUnreachable, alerts.OfficeShutDown, alerts.NoMaster, alerts.MailDelayed,
		alerts.OutgoingMailDelayed:
		return true
	}
	return false
}

// hasLocalMail reports whether nothing known keeps the office's users from exchanging mail.
func (f facts) hasLocalMail() bool {
	isFault := func(c alerts.Condition) bool {
		return c.Office == "" && c.SeverityName == alerts.SeverityCritical.String() && !followsFromCutOff(c)
	}
	hasFault := slices.ContainsFunc(f.status.Conditions, isFault) || f.hasAlert(alerts.ListenerPortUnavailable)
	canHostMailboxes := !f.self().IsUnverified && !f.self().Relay
	return canHostMailboxes && !hasFault && f.hasNetwork()
}

func (f facts) hasNetwork() bool {
	card := f.mainCard()
	return card.HasCable && len(card.Current.Addresses) > 0
}

// watchLine checks the line in the background while the office is cut off.
func (s *screen) watchLine() {
	if s.line.isRunning {
		return
	}
	if !s.facts.isCutOff() || !s.facts.hasNetwork() {
		s.line = lineCheck{}
		return
	}
	if time.Now().Before(s.line.due) {
		return
	}

	s.line.isRunning = true
	card := s.facts.mainCard()
	var state lineState
	s.terminal.Go(func() { state = probeLine(s.ctx, s.machine, card) }, func() {
		s.line = lineCheck{state: state, due: time.Now().Add(lineInterval)}
	})
}

// probeLine returns the best result of the card's gateways and DNS servers, because one of each is enough.
func probeLine(ctx context.Context, m Machine, card system.Card) lineState {
	ctx, cancel := context.WithTimeout(ctx, workLimit)
	defer cancel()

	if !slices.ContainsFunc(card.Current.Gateways, func(gateway string) bool { return m.ProbeNeighbor(ctx, card.Name, gateway) }) {
		return lineWithoutGateway
	}

	state := lineWithoutDNS
	for _, server := range card.Current.DNS {
		responds, knowsInternet := m.ProbeDNS(card.Name, server)
		if responds && knowsInternet {
			return lineResponding
		}
		if responds {
			state = lineWithoutInternet
		}
	}
	return state
}

// cutOffRows says since when the office is cut off, what still works, and what to do.
func (s *screen) cutOffRows() []form.Row {
	var since time.Time
	for _, m := range s.facts.status.Members {
		if isDown(m) && m.Since.After(since) {
			since = m.Since
		}
	}

	rows := []form.Row{problem(s.T("This office has been cut off from the others since %s.", s.formatTime(since)))}
	if s.facts.hasLocalMail() {
		rows = append(rows, passed(s.T("Mail inside the office works. Mail for other offices is queued.")))
	}
	if s.facts.hasNetwork() { // otherwise machineProblems has the advice
		rows = append(rows, pending(s.adviseOnLine()))
	}
	return rows
}

func (s *screen) adviseOnLine() string {
	switch s.line.state {
	case lineWithoutGateway:
		return s.T("The gateway does not respond. Check the router and its cable.")
	case lineWithoutDNS:
		return s.T("The gateway responds, but no DNS server does. Check the DNS server and the Internet line.")
	case lineWithoutInternet: // a private network never finds them
		return s.T("The gateway responds, but no Internet names are found. " +
			"Check the Internet line, or ask whether the other offices are running.")
	case lineResponding: // the answer may come from a cache
		return s.T("The gateway and DNS respond. Ask whether the other offices are running. If so, check the Internet line and the firewall.")
	}
	return s.T("Checking the network")
}
