package ui

import (
	"cmp"
	"maps"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

const (
	// waitingAfter is the age from which queued mail counts as waiting, although nothing has failed.
	waitingAfter = 5 * time.Second
	// maxFlowAge is the age of a report from which its mail no longer moves. With 30 offices, reports are two minutes old.
	maxFlowAge = 3 * time.Minute
	// theInternet takes the place of an office's name.
	theInternet = ""
)

// meshDiagram is the state of the offices and their connections, for the map (see meshmap.go) or the matrix.
type meshDiagram struct {
	Switch     []switchLink
	IsMatrix   bool
	IsForGuide bool // the map has no numbers of users, and only its offices are links
	Self       string
	Offices    []diagramOffice
	Selection  mapSelection
}

type diagramOffice struct {
	overviewOffice
	Links     []apitypes.OfficeLink // to each office, in the same order
	Waiting   []waitingMail         // what it holds, the largest number first
	DiskAlert string                // alerts.DiskFull, alerts.DiskHung or ""
}

type waitingMail struct {
	For      string // an office, or theInternet
	Messages int
}

// mapSelection is the office, the line between two offices, or the Internet that the map's panel describes.
type mapSelection struct {
	Office, Peer string
	IsInternet   bool
	others       url.Values // the page's other parameters
}

// URL returns the Overview with another selection. Without an office, nothing is selected.
func (s mapSelection) URL(office, peer string) string {
	query := url.Values{"office": {office}, "peer": {peer}}
	maps.DeleteFunc(query, func(_ string, values []string) bool { return values[0] == "" })
	maps.Copy(query, s.others)
	if office == "" {
		return "/?" + query.Encode() + "#mesh"
	}
	return "/?" + query.Encode() + "#map-panel"
}

func (s mapSelection) internetURL() string {
	query := url.Values{"internet": {"yes"}}
	maps.Copy(query, s.others)
	return "/?" + query.Encode() + "#map-panel"
}

// newMeshDiagram describes the offices as the reporting one sees them. Their order does not depend on which that is.
func newMeshDiagram(status apitypes.Status, figures *overviewFigures) meshDiagram {
	d := meshDiagram{Self: status.Node}
	for _, m := range status.Members {
		d.Offices = append(d.Offices, diagramOffice{overviewOffice: figures.office(m)})
	}
	slices.SortFunc(d.Offices, func(a, b diagramOffice) int {
		return cmp.Or(b.nearness()-a.nearness(), b.Priority-a.Priority, compareNumbered(a.Name, b.Name))
	})

	for i := range d.Offices {
		o := &d.Offices[i]
		if o.Health.Name == "" && o.MX { // its summary is not available
			o.Health.Internet.In = apitypes.LineUnknown
		}
		for _, other := range d.Offices {
			o.Links = append(o.Links, linkBetween(o.overviewOffice, other.overviewOffice, d.Self))
			isPassing := o.Name == d.Self && !other.IsDown() && other.OldestSeconds < int64(waitingAfter.Seconds())
			if !isPassing {
				o.addWaiting(other.Name, other.QueuedAt[o.Name])
			}
		}
		o.addQueues(func(q apitypes.QueueSummary) bool { return q.To == theInternet })
		for _, c := range status.Conditions {
			if c.Subject == o.Name && (c.Name == alerts.DiskFull || c.Name == alerts.DiskHung) {
				o.DiskAlert = c.Name
			}
		}
	}
	return d
}

// nearness ranks the offices that can have a line to the Internet highest.
func (o diagramOffice) nearness() int {
	switch {
	case o.MX:
		return 2
	case o.Candidate:
		return 1
	}
	return 0
}

func (o *diagramOffice) addWaiting(destination string, messages int) {
	if i := slices.IndexFunc(o.Waiting, func(w waitingMail) bool { return w.For == destination }); i >= 0 {
		o.Waiting[i].Messages += messages
	} else if messages > 0 {
		o.Waiting = append(o.Waiting, waitingMail{destination, messages})
	}
	slices.SortStableFunc(o.Waiting, func(a, b waitingMail) int { return b.Messages - a.Messages })
}

// addQueues adds the waiting mail from the office's own report.
func (o *diagramOffice) addQueues(isWanted func(apitypes.QueueSummary) bool) {
	for _, q := range o.Health.Queues {
		// External mail that a gateway has taken stays in its first queue too, as "sending".
		isPassing := q.Reason == apitypes.QueueSending && (q.To == theInternet || o.Health.AsOf.Sub(q.Since) < waitingAfter)
		if isWanted(q) && !q.IsOld && !isPassing && q.Reason != apitypes.QueueHeld {
			o.addWaiting(q.To, q.Messages)
		}
	}
}

// choose applies the request's view and selection. It ignores an office that does not exist.
func (d *meshDiagram) choose(r *http.Request) {
	query := r.URL.Query()
	if len(d.Offices) > 1 {
		d.IsMatrix = query.Get("view") == "matrix"
		d.Switch = []switchLink{
			switchTo(r, "view", "map", i18n.Text("Map"), !d.IsMatrix),
			switchTo(r, "view", "matrix", i18n.Text("Matrix"), d.IsMatrix),
		}
	}

	s := &d.Selection
	office, peer := query.Get("office"), query.Get("peer")
	if d.index(office) >= 0 {
		s.Office = office
	}
	if s.Office != "" && peer != office && d.index(peer) >= 0 {
		s.Peer = peer
	}
	s.IsInternet = s.Office == "" && query.Has("internet")
	maps.DeleteFunc(query, func(name string, _ []string) bool { return name != "period" && name != "view" })
	s.others = query
}

func (d *meshDiagram) index(office string) int {
	return slices.IndexFunc(d.Offices, func(o diagramOffice) bool { return o.Name == office })
}

// flows returns the messages of the last minute by the two ends of a line. Relayed mail counts on the lines of its detour.
func (d *meshDiagram) flows() map[[2]string]int {
	flows := map[[2]string]int{}
	for _, o := range d.Offices {
		if time.Since(o.Health.AsOf) > maxFlowAge || o.IsDown() {
			continue
		}
		flows[[2]string{theInternet, o.Name}] = o.Health.RecentInbound
		flows[[2]string{o.Name, theInternet}] = o.Health.RecentOutbound
		for _, l := range o.Health.Links {
			if l.Via == "" {
				flows[[2]string{o.Name, l.To}] += l.RecentMessages
			} else {
				flows[[2]string{o.Name, l.Via}] += l.RecentMessages
				flows[[2]string{l.Via, l.To}] += l.RecentMessages
			}
		}
	}
	return flows
}

// InternetRoute returns the state of an office's line to the Internet like OfficeLink.Route, or "" if it has none.
func (o diagramOffice) InternetRoute() string {
	switch {
	case o.hasInternetState(apitypes.LineDown):
		return "down"
	case o.hasInternetState(apitypes.LineUnknown):
		return "unknown"
	case o.hasInternetState(apitypes.LineWorks):
		return "direct"
	}
	return ""
}

// hasInternetState reports whether either direction of the office's Internet mail is in a state.
func (o diagramOffice) hasInternetState(state apitypes.LineState) bool {
	return o.Health.Internet.In == state || o.Health.Internet.Out == state
}

// reportedLink returns the office's connection to another one. Its Route is "unknown" without a current report.
func (o overviewOffice) reportedLink(to string) apitypes.OfficeLink {
	i := slices.IndexFunc(o.Health.Links, func(l apitypes.OfficeLink) bool { return l.To == to })
	if i < 0 || o.Health.IsOld || o.IsDown() {
		return apitypes.OfficeLink{Route: "unknown"}
	}
	return o.Health.Links[i]
}

// linkBetween returns the connection from a to b. Its Route is "" for one office, and "unknown" if neither has a current report.
// The status of the office self is more recent than any report.
func linkBetween(a, b overviewOffice, self string) apitypes.OfficeLink {
	link := apitypes.OfficeLink{To: b.Name, Route: "unknown"}
	if b.Name == self || a.Name != self && b.Health.AsOf.After(a.Health.AsOf) {
		a, b = b, a
	}
	via, isRelayed := strings.CutPrefix(b.Path, "via ")
	switch {
	case a.Name == b.Name:
		link.Route = ""
	case a.State == "left" || b.State == "left", a.IsReverted || b.IsReverted, a.Name == self && b.IsDown():
		link.Route = "down"
	case a.IsDown() || b.IsDown(): // they may still reach each other
		if a.reportedLink(b.Name).Route == "down" || b.reportedLink(a.Name).Route == "down" {
			link.Route = "down"
		}
	case a.Name == self && isRelayed:
		link.Route, link.Via, link.RTTMillis = "relayed", via, b.RTTMillis
	case a.Name == self && b.Path == "direct":
		if link.Route, link.RTTMillis = "direct", b.RTTMillis; b.TunnelReason != "" {
			link.Route = "tunnel"
		}
	default:
		l := a.reportedLink(b.Name)
		link.Route, link.Via, link.RTTMillis = cmp.Or(l.Route, link.Route), l.Via, l.RTTMillis
	}
	return link
}

// describeLink says in a few words how two offices are connected.
func (x speaker) describeLink(l apitypes.OfficeLink) string {
	switch {
	case l.Route == "relayed" && l.Via != "":
		return x.T("via %s", x.Office(l.Via))
	case l.Route == "relayed":
		return x.T("Through another office")
	case l.Route == "tunnel":
		return x.T("via %s", "HTTPS")
	case l.Route == "down":
		return x.T("No connection")
	case l.Route != "direct":
		return x.T("No data")
	case l.RTTMillis == 0:
		return x.T("Direct")
	}
	return x.quantity(math.Ceil(l.RTTMillis), "ms")
}
