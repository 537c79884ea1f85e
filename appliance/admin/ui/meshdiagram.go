package ui

import (
	"cmp"
	"math"
	"net/http"
	"slices"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

// maxMapOffices is the largest number of offices whose lines can be told apart on the map.
const maxMapOffices = 8

// meshDiagram is the connections between the offices, laid out as a map or a matrix.
type meshDiagram struct {
	Switch     []switchLink
	IsMatrix   bool
	IsForGuide bool // the map has every line, and no numbers of users
	Offices    []diagramOffice
	Lines      []diagramLine // of the map
	Height     int           // of the map, in pixels
}

type diagramOffice struct {
	overviewOffice
	X, Y  string
	Links []apitypes.OfficeLink // the row of the matrix
}

type diagramLine struct {
	From, To *diagramOffice
	apitypes.OfficeLink
	LabelX, LabelY string // "" if the line has no label
}

// newMeshDiagram lays out the offices as the named one sees them.
func newMeshDiagram(r *http.Request, offices []overviewOffice, self string) meshDiagram {
	n := len(offices)
	d := meshDiagram{IsMatrix: n > maxMapOffices || n > 1 && r.URL.Query().Get("view") == "matrix"}
	if n > 1 && n <= maxMapOffices {
		d.Switch = []switchLink{switchTo(r, "view", "map", i18n.Text("Map"), !d.IsMatrix),
			switchTo(r, "view", "matrix", i18n.Text("Matrix"), d.IsMatrix)}
	}
	if i := slices.IndexFunc(offices, func(o overviewOffice) bool { return o.Name == self }); i > 0 && !d.IsMatrix {
		offices = slices.Concat(offices[i:], offices[:i]) // this office is at the top
	}
	d.layOut(offices, self)
	return d
}

// layOut places the offices in their order, and adds the lines.
func (d *meshDiagram) layOut(offices []overviewOffice, self string) {
	n := len(offices)
	d.Offices = make([]diagramOffice, n)
	d.Height = max(n/2*64, 190)
	for i, o := range offices {
		x, y := mapPosition(i, n)
		d.Offices[i] = diagramOffice{overviewOffice: o, X: percent(x), Y: percent(y)}
		for k, other := range offices {
			link := linkBetween(o, other, self)
			d.Offices[i].Links = append(d.Offices[i].Links, link)
			// One line, to this office, is enough to show that an office is down.
			isOwn := o.Name == self || other.Name == self
			isRedundant := !isOwn && !d.IsForGuide && (o.IsDown() || other.IsDown())
			if d.IsMatrix || k <= i || isRedundant {
				continue
			}
			line := diagramLine{From: &d.Offices[i], To: &d.Offices[k], OfficeLink: link}
			if x2, y2 := mapPosition(k, n); link.Route == "relayed" || n <= 3 || isOwn && n <= 5 {
				along := 0.5
				if k-i > 1 && k-i < n-1 { // diagonals cross in the middle
					along = 0.62
				}
				line.LabelX, line.LabelY = percent(x+(x2-x)*along), percent(y+(y2-y)*along)
			}
			d.Lines = append(d.Lines, line)
		}
	}
}

// mapPosition places office i of n on a ring, clockwise from the top. The rows are evenly spaced and the two sides are kept
// apart, so that the offices do not overlap on a phone.
func mapPosition(i, n int) (x, y float64) {
	switch n {
	case 1:
		return 0.5, 0.5
	case 2:
		return float64(i), 0.5
	}
	if x = math.Sin(2 * math.Pi * float64(i) / float64(n)); i != 0 && 2*i != n {
		x = math.Copysign(max(math.Abs(x), 0.62), x)
	}
	return 0.5 + x/2, float64(min(i, n-i)) / float64(n/2)
}

// linkBetween returns the connection from a to b. Its Route is "" for one office, and "unknown" if neither has reported it.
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
	case a.IsDown() && b.IsDown(): // they may still reach each other
	case a.IsDown() || b.IsDown():
		link.Route = "down"
	case a.Name == self && isRelayed:
		link.Route, link.Via, link.RTTMillis = "relayed", via, b.RTTMillis
	case a.Name == self && b.Path == "direct":
		if link.Route, link.RTTMillis = "direct", b.RTTMillis; b.TunnelReason != "" {
			link.Route = "tunnel"
		}
	default:
		if i := slices.IndexFunc(a.Health.Links, func(l apitypes.OfficeLink) bool { return l.To == b.Name }); i >= 0 {
			l := a.Health.Links[i]
			link.Route, link.Via, link.RTTMillis = cmp.Or(l.Route, link.Route), l.Via, l.RTTMillis
		}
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
