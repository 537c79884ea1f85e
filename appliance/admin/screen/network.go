package screen

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/admin/screen/form"
	"posthouse/appliance/admin/screen/system"
	"posthouse/appliance/cluster/unattended"
)

// networkAnswers are the fields of the network page.
type networkAnswers struct {
	card    string
	isFixed bool
	// addresses and gateways hold IPv4 and then IPv6.
	addresses, gateways [2]string
	dns, searchDomains  string
}

// answersFor returns a card's settings. The gateway and DNS settings from DHCP are a good start for a fixed address.
func answersFor(card system.Card) networkAnswers {
	a := networkAnswers{card: card.Name, isFixed: len(card.Fixed.Addresses) > 0, dns: strings.Join(card.Current.DNS, " "),
		addresses: byVersion(card.Fixed.Addresses), gateways: byVersion(card.Fixed.Gateways)}
	a.searchDomains = strings.Join(card.Current.SearchDomains, " ")
	if !a.isFixed {
		a.gateways[0] = byVersion(card.Current.Gateways)[0]
	}
	return a
}

// byVersion returns the first IPv4 and the first IPv6 address.
func byVersion(addresses []string) (first [2]string) {
	for _, address := range slices.Backward(addresses) {
		if strings.Contains(address, ":") {
			first[1] = address
		} else {
			first[0] = address
		}
	}
	return first
}

func (a networkAnswers) network() unattended.Network {
	if !a.isFixed {
		return unattended.Network{}
	}
	return unattended.Network{Addresses: splitList(withPrefixLength(a.addresses[0]), a.addresses[1]),
		Gateways: splitList(a.gateways[:]...), DNS: splitList(a.dns), SearchDomains: splitList(a.searchDomains)}
}

func splitList(texts ...string) []string {
	return strings.Fields(strings.NewReplacer(",", " ", ";", " ").Replace(strings.Join(texts, " ")))
}

// withPrefixLength converts an address with a subnet mask, as Windows shows it. It returns any other text unchanged.
func withPrefixLength(text string) string {
	parts := strings.Fields(strings.ReplaceAll(text, "/", " "))
	if len(parts) != 2 {
		return text
	}
	length, bits := net.IPMask(net.ParseIP(parts[1]).To4()).Size()
	if bits == 0 {
		return text
	}
	return fmt.Sprintf("%s/%d", parts[0], length)
}

// networkPage edits the settings of one card, tries them, and asks whether to keep them.
type networkPage struct {
	*screen
	answers, original networkAnswers
	back, next        func()
	// taken is the address that was last reported as in use. A router may answer for any address, so the user can insist.
	taken string
}

func (s *screen) showNetwork(back, next func()) {
	p := &networkPage{screen: s, back: back, next: next}
	// An abandoned trial would look like the permanent settings.
	s.work(s.T("Checking the network"), s.machine.UndoNetwork, p.showForm)
}

func (p *networkPage) showForm() { p.show(p.describeForm) }

func (p *networkPage) selectCard(card system.Card) {
	p.original = answersFor(card)
	p.answers = p.original
}

func (p *networkPage) describeForm() form.Page {
	cards := p.facts.cards
	if len(cards) == 0 {
		return p.dialog(p.T("Network"), []form.Row{p.describeCard(system.Card{})}, p.back)
	}
	var names []string
	for _, card := range cards {
		names = append(names, card.Name)
	}
	a := &p.answers
	if !slices.Contains(names, a.card) {
		p.selectCard(cards[0])
	}
	selected := slices.Index(names, a.card)
	rows := []form.Row{p.describeCard(cards[selected]), {}}
	if len(cards) > 1 {
		rows = append(rows, form.Row{Label: p.T("Network card"), Options: names, Selected: selected,
			OnSelect: func(i int) { p.selectCard(cards[i]) }})
	}
	method := form.Row{Label: p.T("Address"), Options: []string{p.T("Automatic (DHCP)"), p.T("Fixed")},
		OnSelect: func(i int) { a.isFixed = i == 1 }}
	if !a.isFixed {
		return p.dialog(p.T("Network"), append(rows, method), p.back, button(p.T("Continue"), p.try))
	}
	method.Selected = 1
	rows = append(rows, method, form.Row{},
		form.Row{Label: p.T("IPv4 address"), Input: &a.addresses[0], Text: p.T("for example, %s", "192.168.1.10/24")},
		form.Row{Label: p.T("IPv4 gateway"), Input: &a.gateways[0], Text: p.T("the router's address")},
		form.Row{Label: p.T("DNS servers"), Input: &a.dns, Text: p.T("often the same as the gateway")},
		form.Row{Label: p.T("Search domain"), Input: &a.searchDomains, Text: p.T("optional; for example, %s", "company.local")},
		form.Row{Label: p.T("IPv6 address"), Input: &a.addresses[1], Text: p.T("optional")},
		form.Row{Label: p.T("IPv6 gateway"), Input: &a.gateways[1], Text: p.T("optional")})
	return p.dialog(p.T("Network"), rows, p.back, button(p.T("Continue"), p.try))
}

// try only checks settings that the user has left as they are, because their file may hold more than the page shows.
func (p *networkPage) try() {
	card := p.answers.card
	settings := p.answers.network()
	isChanged := p.answers != p.original
	if p.answers.isFixed && len(settings.Addresses) == 0 {
		p.problem = p.T("Enter this machine's address.")
		return
	}
	deadline := time.Now().Add(system.TrialTime)
	var checks []form.Row
	p.work(p.T("Checking the network"), func(ctx context.Context) (err error) {
		if isChanged {
			if err := p.checkAddresses(ctx, settings); err != nil {
				return err
			}
			if err := p.machine.TryNetwork(ctx, card, settings); err != nil {
				return err
			}
		}
		checks, err = p.checkNetwork(ctx, card, settings.Addresses)
		return err
	}, func() {
		if isChanged {
			p.showTrial(checks, deadline)
			return
		}
		p.show(func() form.Page { return p.describeResult(checks, p.showForm, button(p.T("Continue"), p.next)) })
	})
}

// checkAddresses keeps a mistyped address from cutting off another machine, such as the router.
func (p *networkPage) checkAddresses(ctx context.Context, settings unattended.Network) error {
	if err := settings.Check(); err != nil || slices.Contains(settings.Addresses, p.taken) {
		return err
	}
	for _, prefix := range settings.Addresses {
		address, _, _ := strings.Cut(prefix, "/")
		if p.machine.ProbeNeighbor(ctx, p.answers.card, address) {
			p.taken = prefix
			return refusal(p.T("Another machine already uses %s. Enter a free address, or continue again to use this one anyway.", address))
		}
	}
	return nil
}

func (p *networkPage) showTrial(checks []form.Row, deadline time.Time) {
	undo := func(next func()) { p.work(p.T("Restoring the former settings"), p.machine.UndoNetwork, next) }
	undone := p.T("The new settings were not confirmed in time, so the former ones are back.")
	card := p.answers.card
	settings := p.answers.network()
	keep := func(ctx context.Context) error {
		err := p.machine.KeepNetwork(ctx, card, settings)
		if errors.Is(err, system.ErrTrialEnded) {
			return refusal(undone)
		}
		return err
	}
	p.show(func() form.Page {
		left := max(0, time.Until(deadline)/time.Second)
		rows := slices.Concat(checks, []form.Row{{}, {Text: p.T("The former settings return in %d s unless you keep these.", left)}})
		return p.describeResult(rows, func() { undo(p.showForm) },
			button(p.T("Keep these settings"), func() { p.work(p.T("Saving"), keep, p.next) }))
	})
	p.onTick = func() {
		if time.Now().After(deadline) {
			p.showForm()
			undo(func() { p.problem = undone })
		}
	}
}

// describeResult makes Back the default button if a check has failed.
func (p *networkPage) describeResult(rows []form.Row, back func(), accept form.Button) form.Page {
	page := p.dialog(p.T("Network check"), rows, back, accept)
	if slices.ContainsFunc(rows, isProblem) {
		slices.Reverse(page.Buttons)
	}
	return page
}

func isProblem(row form.Row) bool { return row.Mark == form.Problem }
