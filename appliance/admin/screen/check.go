package screen

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"posthouse/appliance/admin/screen/form"
	"posthouse/appliance/admin/screen/system"
	"posthouse/mesh"
)

// showCheck tests the connection from the cable to the other offices.
func (s *screen) showCheck(back func()) {
	var checks []form.Row
	s.work(s.T("Checking the network"), func(ctx context.Context) (err error) {
		checks, err = s.checkNetwork(ctx, "", nil)
		return err
	}, func() {
		s.show(func() form.Page {
			rows := slices.Concat(checks, []form.Row{{}}, s.officeRows())
			if s.facts.isIn(mesh.Joining) {
				rows = append(rows, s.joinRows()...)
			}
			return s.dialog(s.T("Connection check"), rows, back, button(s.T("Check again"), func() { s.showCheck(back) }))
		})
	})
}

// checkNetwork tests the card with the given name, or else the first one. wanted are the addresses that it should have.
func (s *screen) checkNetwork(ctx context.Context, name string, wanted []string) ([]form.Row, error) {
	cards, err := s.machine.Cards(ctx)
	if err != nil {
		return nil, err
	}
	var card system.Card
	for i, c := range cards {
		if i == 0 || c.Name == name {
			card = c
		}
	}
	for _, address := range wanted {
		prefix, _ := netip.ParsePrefix(address) // IPv6 has several spellings
		if card.HasCable && !slices.Contains(card.Current.Addresses, prefix.String()) {
			return []form.Row{problem(s.T("The address %s could not be set. Another machine probably uses it.", address))}, nil
		}
	}
	rows := []form.Row{s.describeCard(card)}
	if isProblem(rows[0]) {
		return rows, nil
	}
	if len(card.Current.Gateways) == 0 || len(card.Current.DNS) == 0 {
		rows = append(rows, problem(s.T("A gateway or a DNS server is missing. Enter both with a fixed address.")))
	}
	for _, gateway := range card.Current.Gateways {
		row := problem(s.T("The gateway %s does not respond. Check its address, and that the router is on.", gateway))
		if s.machine.ProbeNeighbor(ctx, card.Name, gateway) {
			row = passed(s.T("The gateway %s responds.", gateway))
		}
		rows = append(rows, row)
	}
	for _, server := range card.Current.DNS {
		rows = append(rows, s.checkDNS(ctx, card.Name, server))
	}
	return rows, nil
}

func (s *screen) checkDNS(ctx context.Context, card, server string) form.Row {
	responds, knowsInternet := s.machine.ProbeDNS(card, server)
	if !responds {
		return problem(s.T("The DNS server %s does not respond. Check its address and the Internet line.", server))
	}

	if name := s.machine.FindBlockedName(ctx, card, server); name != "" {
		return problem(s.T("The DNS server %s responds, but this machine does not use it for names such as %s. Restart the machine.",
			server, name))
	}

	if !knowsInternet { // a branch on a private network needs no more
		return pending(s.T("The DNS server %s responds, but finds no Internet names. If it should, check the router.", server))
	}
	return passed(s.T("The DNS server %s responds.", server))
}

// describeCard takes the zero Card if the machine has none.
func (s *screen) describeCard(card system.Card) form.Row {
	switch {
	case card.Name == "":
		return problem(s.T("No network card was found. Add one in the virtual machine's settings."))
	case !card.HasCable:
		return problem(s.T("The network card %s (%s) is not connected. Connect it in the virtual machine's settings.", card.Name, card.MAC))
	case len(card.Current.Addresses) == 0:
		return problem(s.T("No address was offered to %s (%s). Use a fixed address.", card.Name, card.MAC))
	}
	return passed(s.T("%s (%s) has the address %s.", card.Name, card.MAC, strings.Join(card.Current.Addresses, ", ")))
}
