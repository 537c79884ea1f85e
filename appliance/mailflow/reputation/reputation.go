// Package reputation tells the administrator when other servers distrust a gateway: a DNS blocklist lists its address, or
// a provider keeps rejecting its mail. It only observes; it never changes how mail is sent.
package reputation

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/appliance/mailflow/reputation/dnsbl"
	"posthouse/mesh/domain"
)

const (
	defaultLists = "zen.spamhaus.org bl.spamcop.net"
	maxLists     = 10
	maxZoneBytes = 253 - 64 // leaves room for an IPv6 address
	// reportTimeout limits the wait for another office's stored results, so that it cannot hold up a page.
	reportTimeout = 3 * time.Second
)

var (
	reportCall = peer.Call[reportRequest, apitypes.GatewayReputation]{Path: "/offices/reputation/report", From: peer.Candidates,
		MaxBytes: 1 << 20, Timeout: 4 * dnsbl.Timeout}

	zonePattern = regexp.MustCompile(`^([a-z0-9_][a-z0-9_-]{0,62}\.)+[a-z][a-z0-9-]{1,62}$`)
)

var (
	// isOn turns reputation monitoring on.
	isOn = setting.Key[bool]{Name: "reputation", Codec: setting.Flag("on"),
		Label: setting.Label{Name: "reputation monitoring", Sentences: map[string]string{
			"*": "Turned on reputation monitoring", "none": "Turned off reputation monitoring"}}}
	// listsSecret holds the zones of the blocklists, separated by spaces. It is a secret because a zone's name may contain a key.
	listsSecret = setting.Secret{Name: "reputation.lists", Label: setting.Label{Name: "DNS blocklists"},
		AfterTheft: setting.Advice{Kind: apitypes.SecretBlocklists,
			Text: "If a blocklist's name contains a key, replace the key at the provider. Then save the blocklists again."}}
)

// Declared lists what the package stores in the domain state.
var Declared = setting.Declare(isOn, listsSecret)

type reportRequest struct {
	ShouldCheck bool `json:"check,omitempty"`
}

// Deps holds what a Monitor needs from other features.
type Deps struct {
	// IsGateway reports whether an office may send mail to the Internet.
	IsGateway func(*domain.Node) bool
	// SendsDirectly reports whether any mail leaves without a smart host.
	SendsDirectly func() bool
}

// Monitor watches this office's reputation. It is safe for concurrent use.
type Monitor struct {
	h     part.Host
	d     Deps
	state *domain.Machine
	wake  task.Signal
	turn  chan struct{} // held during a check
	load  sync.Once

	mu        sync.Mutex
	results   results
	providers map[string]*rejections
}

// New returns a Monitor.
func New(h part.Host, d Deps) *Monitor {
	return &Monitor{h: h, d: d, state: h.Company.State(), turn: make(chan struct{}, 1), providers: map[string]*rejections{}}
}

// Part returns the operations, the daily check and the alerts.
func (m *Monitor) Part() part.Part {
	return part.Part{Name: "reputation",
		Ops: []api.Route{api.Reputation.Handle(m.show), api.ChangeReputation.Handle(api.NoResult(m.change)),
			api.CheckReputation.Handle(m.checkNow)},
		Calls:      []peer.Endpoint{reportCall.Handle(m.h.Offices, m.serveReport)},
		Tasks:      []task.Task{{Name: "blocklist check", Wake: &m.wake, Step: m.step}},
		OnChange:   func(domain.Change) { m.wake.Notify() },
		Conditions: m.conditions}
}

func (m *Monitor) conditions(now time.Time, add func(alerts.Condition)) {
	if !isOn.Get(m.state) {
		return
	}
	for _, c := range append(m.current().conditions(m.h.Config.Host), m.rejectionConditions(now)...) {
		c.SeverityName = c.Severity.String()
		add(c)
	}
}

// zones returns the lists with their keys. Only master candidates can read them.
func (m *Monitor) zones() ([]string, error) {
	text, err := listsSecret.Open(m.state)
	if err == nil && len(text) == 0 {
		text = []byte(defaultLists)
	}
	return strings.Fields(string(text)), err
}

func (m *Monitor) change(ctx context.Context, r apitypes.ReputationChange) error {
	if err := m.h.Company.CheckCanAdminister(); err != nil || r.On == nil && r.Lists == nil {
		return err
	}
	c := &domain.SetSettings{Values: map[string]string{}}
	if r.On != nil {
		if err := isOn.Put(c.Values, *r.On); err != nil {
			return err
		}
	}
	if r.Lists != nil {
		text, err := m.parseLists(*r.Lists)
		var box *domain.Sealed
		if err == nil && text != "" && text != defaultLists {
			box, err = listsSecret.Seal(m.state, []byte(text))
		}
		if err != nil {
			return err
		}
		listsSecret.Put(c, box)
	}
	_, err := m.h.Company.Propose(ctx, c)
	return err
}

// parseLists returns the text to store. Its errors do not quote a name, which may contain a key.
func (m *Monitor) parseLists(names []string) (string, error) {
	if len(names) > maxLists {
		return "", apitypes.Errorf(apitypes.Usage, "reputation.lists", "Enter at most %d blocklists.", maxLists)
	}
	stored, _ := m.zones() // unreadable lists can still be replaced
	var zones []string
	for i, name := range names {
		zone := strings.ToLower(strings.TrimSuffix(strings.TrimSpace(name), "."))
		if at := slices.IndexFunc(stored, func(z string) bool { return dnsbl.Name(z) == zone }); at >= 0 {
			zone = stored[at]
		}
		isRepeated := slices.ContainsFunc(zones, func(z string) bool { return dnsbl.Name(z) == dnsbl.Name(zone) })
		if len(zone) > maxZoneBytes || !zonePattern.MatchString(zone) || isRepeated {
			return "", apitypes.Errorf(apitypes.Usage, "reputation.lists",
				"Blocklist number %d is repeated, or is not a DNS name such as zen.spamhaus.org.", i+1)
		}
		zones = append(zones, zone)
	}
	return strings.Join(zones, " "), nil
}

func (m *Monitor) show(ctx context.Context) (apitypes.Reputation, error) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	return m.collect(ctx, m.state.Members(), reportRequest{})
}

func (m *Monitor) checkNow(ctx context.Context, r apitypes.ReputationCheck) (apitypes.Reputation, error) {
	if !isOn.Get(m.state) {
		return apitypes.Reputation{}, apitypes.Errorf(apitypes.Conflict, "reputation.off", "Reputation monitoring is off. Turn it on first.")
	}
	offices := m.state.Members()
	if r.Office != "" {
		x, err := m.h.Company.NodeByName(r.Office)
		if err != nil {
			return apitypes.Reputation{}, err
		}
		offices = []*domain.Node{x}
	}
	return m.collect(ctx, offices, reportRequest{ShouldCheck: true})
}

// collect requests the reports of the gateways among offices.
func (m *Monitor) collect(ctx context.Context, offices []*domain.Node, q reportRequest) (out apitypes.Reputation, _ error) {
	if err := m.h.Company.CheckCanAdminister(); err != nil {
		return out, err
	}
	zones, _ := m.zones() // a gateway that cannot read them reports that itself
	for _, zone := range zones {
		out.Lists = append(out.Lists, dnsbl.Name(zone))
	}
	if out.On = isOn.Get(m.state); !out.On {
		return out, nil
	}
	gateways := slices.DeleteFunc(slices.Clone(offices), func(x *domain.Node) bool { return !m.d.IsGateway(x) })
	out.Gateways = make([]apitypes.GatewayReputation, len(gateways))
	var wg sync.WaitGroup
	for i, x := range gateways {
		wg.Go(func() {
			g, err := reportCall.Local(m.serveReport).Do(ctx, m.h.Offices, x.ID, q)
			if err != nil {
				g.Note = phrase.New("This office did not report its results.").String()
			}
			g.Office = x.Name
			out.Gateways[i] = g
		})
	}
	wg.Wait()
	return out, nil
}

func (m *Monitor) serveReport(ctx context.Context, _ peer.Caller, q reportRequest) (g apitypes.GatewayReputation, err error) {
	if q.ShouldCheck {
		if _, err := m.refresh(ctx, true); err != nil {
			return g, err
		}
	}
	r := m.current()
	g.CheckedAt = r.At
	for _, c := range r.Checks {
		g.Checks = append(g.Checks, c.BlocklistCheck)
	}
	if !m.d.SendsDirectly() {
		g.Note = phrase.New("All mail leaves through a smart host, so this office's address is not checked.").String()
	} else if r.At.IsZero() {
		g.Note = phrase.New("The first check is not complete yet.").String()
	}
	m.conditions(m.h.Now(), func(c alerts.Condition) { g.Alerts = append(g.Alerts, c) })
	return g, nil
}
