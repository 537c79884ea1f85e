package ui

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	"posthouse/appliance/admin/ui/maplayout"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
)

const (
	// maxCompleteMap is the largest number of offices that have all their healthy lines drawn.
	maxCompleteMap = 5
	// maxRoomyMap is the largest number of offices that have a label on every line, and a cross on every line that is down.
	maxRoomyMap = 4
	// maxFaultyLines limits the lines that are drawn only because of a fault. The matrix has all of them.
	maxFaultyLines = 24
)

// meshMap is a meshDiagram in the reader's language. The style sheet shows the drawing that fits, or else the list.
type meshMap struct {
	Drawings  []mapDrawing
	List      []mapNode // takes the place of a narrow drawing if there are many offices
	Faults    []mapLine // follow the list
	IsPartial bool      // healthy lines are left out
}

type mapDrawing struct {
	*maplayout.Canvas
	Name  string // "wide" or "narrow"
	Nodes []mapNode
	Lines []mapLine
}

// mapNode is the box of an office or of the Internet.
type mapNode struct {
	maplayout.Box
	Office     string // or theInternet
	Name, URL  string
	Class      string
	Rows       []mapRow
	IsSelected bool
}

type mapRow struct{ Class, Text string }

type mapLine struct {
	ID, URL, Title string
	Route          string // see apitypes.OfficeLink
	Curve          maplayout.Curve
	Label          string // "" if it has none, or no room for it
	LabelBox       maplayout.Box
	IsSelected     bool
	// Forward and Backward are the classes for the mail that moves each way, or "" for none.
	Forward, Backward string

	from, to int      // indexes of nodes
	labels   []string // the longest first
}

func (l mapLine) isFaulty() bool { return l.Route == "down" || l.Route == "relayed" }

// drawMap lays out the map for wide and for narrow screens.
func (x speaker) drawMap(d meshDiagram) meshMap {
	m := meshMap{IsPartial: len(d.Offices) > maxCompleteMap}
	lines := slices.Concat(x.internetLines(d), x.officeLines(d))
	m.Drawings = []mapDrawing{x.newDrawing(d, lines, "wide")}
	if len(d.Offices) <= maplayout.MaxRing {
		m.Drawings = append(m.Drawings, x.newDrawing(d, lines, "narrow"))
		return m
	}

	m.List = x.mapNodes(d, maplayout.MaxRows, true)
	slices.SortStableFunc(m.List[1:], func(a, b mapNode) int {
		return d.Offices[d.index(a.Office)].rank() - d.Offices[d.index(b.Office)].rank()
	})
	m.Faults = slices.DeleteFunc(lines, func(l mapLine) bool { return !l.isFaulty() })
	return m
}

func (x speaker) newDrawing(d meshDiagram, lines []mapLine, name string) mapDrawing {
	maxRows := maplayout.MaxRows
	if len(d.Offices) > maplayout.MaxRing {
		maxRows = 1
	}
	out := mapDrawing{Name: name, Nodes: x.mapNodes(d, maxRows, name == "narrow"), Lines: slices.Clone(lines)}
	var rows []int
	for _, n := range out.Nodes[1:] {
		rows = append(rows, len(n.Rows))
	}
	out.Canvas = maplayout.New(rows, name == "narrow")
	for i, box := range out.Boxes {
		out.Nodes[i].Box = box
	}
	for i, l := range out.Lines {
		out.Lines[i].Curve = out.Connect(l.from, l.to)
	}

	isCrowded := out.HasColumns || name == "narrow" && len(d.Offices) > maxRoomyMap
	for _, isFaulty := range []bool{true, false} { // faults get their room first
		for i, l := range out.Lines {
			isNeeded := isFaulty || !isCrowded || l.from == maplayout.Internet
			if l.isFaulty() == isFaulty && isNeeded {
				out.Lines[i].placeLabel(out.Canvas)
			}
		}
	}
	return out
}

// placeLabel chooses the longest label that has room. The style sheet shortens a text that is wider than estimated.
func (l *mapLine) placeLabel(c *maplayout.Canvas) {
	const runeWidth, padding, maxWidth = 7.0, 17, 150
	for _, text := range l.labels {
		width := min(runeWidth*float64(utf8.RuneCountInString(text))+padding, maxWidth)
		if box, ok := c.Label(l.Curve, width); ok {
			l.Label, l.LabelBox = text, box
			return
		}
	}
}

// mapNodes returns the Internet and the offices.
func (x speaker) mapNodes(d meshDiagram, maxRows int, isBrief bool) []mapNode {
	internet := mapNode{Name: x.T("Internet"), Class: "internet", IsSelected: d.Selection.IsInternet}
	if !d.IsForGuide {
		internet.URL = d.Selection.internetURL()
	}
	hasLine := func(state apitypes.LineState) bool {
		return slices.ContainsFunc(d.Offices, func(o diagramOffice) bool { return o.hasInternetState(state) })
	}
	if hasLine(apitypes.LineDown) && !hasLine(apitypes.LineWorks) {
		internet.Name = "✕ " + internet.Name
		internet.Class += " down"
	}

	nodes := []mapNode{internet}
	for _, o := range d.Offices {
		n := mapNode{Office: o.Name, Name: x.Office(o.Name), URL: d.Selection.URL(o.Name, "")}
		n.IsSelected = d.Selection.Office == o.Name && d.Selection.Peer == ""
		if d.IsForGuide {
			n.URL = "/system/office?name=" + o.Name
		}
		x.describeNode(&n, o, d.IsForGuide, isBrief)
		if maxRows == 1 && n.Class == "" && len(o.Waiting) > 0 {
			n.Rows = nil
			if o.Role == "master" {
				n.Name = "★ " + n.Name
			}
		}
		n.Rows = append(n.Rows, x.waitingRows(o.Waiting, max(maxRows-len(n.Rows), 1))...)
		n.Rows = n.Rows[:min(len(n.Rows), maxRows)]
		nodes = append(nodes, n)
	}
	return nodes
}

// describeNode sets the class and the rows for an office's state. The class of a healthy office is "".
func (x speaker) describeNode(n *mapNode, o diagramOffice, hidesUsers, isBrief bool) {
	users := x.Count(o.Health.Users, "%d user|%d users")
	hidesUsers = hidesUsers || o.Health.Name == "" // the number is not available
	state := users
	switch {
	case o.IsReverted:
		n.Class, state = "down", "▲ "+x.T("reverted")
	case o.IsLocked:
		n.Class, state = "down", "▲ "+x.T("locked§office")
	case o.IsInMaintenance:
		n.Class, state = "planned", "◆ "+x.T("maintenance")
	case o.Restart != nil:
		n.Class, state = "planned", "◆ "+x.T("restarting")
	case o.State == "unreachable":
		n.Class, state = "down", "✕ "+x.T("unreachable")
	case o.IsDown():
		n.Class, state = "down", "✕ "+x.state(o.State)
	case o.DiskAlert == alerts.DiskFull:
		n.Class, state = "down", "▲ "+x.T("disk full")
	case o.DiskAlert == alerts.DiskHung:
		n.Class, state = "down", "▲ "+x.T("disk hangs")
	case o.State != "serving":
		n.Class, state = "planned", "○ "+x.state(o.State)
	case o.Role == "master" && (hidesUsers || isBrief):
		state = "★ " + x.Translate(o.Role)
	case o.Role == "master":
		state = "★ " + x.Translate(o.Role) + " · " + users
	case o.IsEncrypted && (hidesUsers || isBrief):
		state = x.T("encrypted§office")
	case o.IsEncrypted:
		state = x.T("encrypted§office") + " · " + users
	case hidesUsers:
		state = x.T("online")
	}

	n.Rows = []mapRow{{"condition", state}}
	if n.Class == "down" && !hidesUsers {
		n.Rows = append(n.Rows, mapRow{Text: users})
	}
}

// waitingRows returns at most limit rows. The last one may sum up several destinations.
func (x speaker) waitingRows(all []waitingMail, limit int) (rows []mapRow) {
	rest := 0
	for i, w := range all {
		if len(all) > limit && i >= limit-1 {
			rest += w.Messages
		} else {
			rows = append(rows, mapRow{"waiting", x.describeWaiting(w)})
		}
	}
	switch {
	case rest > 0 && limit == 1:
		rows = append(rows, mapRow{"waiting", x.T("%d waiting§mail", rest)})
	case rest > 0:
		rows = append(rows, mapRow{"waiting", x.T("%d for others", rest)})
	}
	return rows
}

func (x speaker) describeWaiting(w waitingMail) string {
	if w.For == theInternet {
		return x.T("%d for Internet", w.Messages)
	}
	return x.T("%d for %s", w.Messages, x.Office(w.For))
}

// flowClass returns the class that sets how densely the messages of one minute are drawn.
func flowClass(messages int) string {
	switch {
	case messages == 0:
		return ""
	case messages < 10:
		return "few"
	}
	return "many"
}

func (x speaker) internetLines(d meshDiagram) (lines []mapLine) {
	flows := d.flows()
	for i, o := range d.Offices {
		l := mapLine{ID: "-" + o.Name, Route: o.InternetRoute(), IsSelected: d.Selection.IsInternet, to: i + 1}
		if l.Route == "" {
			continue
		}
		l.labels = x.internetLabels(o)
		l.Title = x.T("Internet") + " – " + x.Office(o.Name) + ": " + l.labels[0]
		l.Forward = flowClass(flows[[2]string{theInternet, o.Name}])
		if o.Health.Internet.Out != apitypes.LineDown {
			l.Backward = flowClass(flows[[2]string{o.Name, theInternet}])
		}
		if !d.IsForGuide {
			l.URL = d.Selection.internetURL()
		}
		lines = append(lines, l)
	}
	return lines
}

// internetLabels describes an office's line to the Internet in words, and as a symbol.
func (x speaker) internetLabels(o diagramOffice) []string {
	var words, symbols []string
	add := func(state apitypes.LineState, arrow, word string) {
		symbolOf := map[apitypes.LineState]string{apitypes.LineWorks: arrow, apitypes.LineDown: "✕", apitypes.LineUnknown: "?"}
		if state != "" {
			words = append(words, symbolOf[state]+" "+word)
			symbols = append(symbols, symbolOf[state])
		}
	}
	add(o.Health.Internet.In, "↓", x.T("in§Internet mail"))
	add(o.Health.Internet.Out, "↑", x.T("out§Internet mail"))
	return []string{strings.Join(words, " "), strings.Join(slices.Compact(symbols), "")}
}

// officeLines returns the lines between offices that are drawn: all in a small company, and otherwise the faulty ones and
// those of the selected office.
func (x speaker) officeLines(d meshDiagram) (lines []mapLine) {
	flows, count, faulty := d.flows(), len(d.Offices), 0
	focus := d.Selection.Office
	if count <= maplayout.MaxRing {
		focus = cmp.Or(focus, d.Self)
	}
	for i, a := range d.Offices {
		for k := i + 1; k < count; k++ {
			b, link := d.Offices[k], a.Links[k]
			isEnd := func(office string) bool { return office == a.Name || office == b.Name }
			l := mapLine{ID: a.Name + "_" + b.Name, Route: link.Route, from: i + 1, to: k + 1}
			l.IsSelected = isEnd(d.Selection.Office) && (d.Selection.Peer == "" || isEnd(d.Selection.Peer))

			// Among many offices, one line is enough to show that an office is down.
			isRedundant := !isEnd(d.Self) && (a.IsDown() || b.IsDown())
			switch {
			case count <= maxRoomyMap || isEnd(focus):
			case count <= maxCompleteMap && !isRedundant:
			case l.isFaulty() && !isRedundant && faulty < maxFaultyLines:
				faulty++
			default:
				continue
			}

			text := x.describeLink(link)
			l.Title = x.Office(a.Name) + " – " + x.Office(b.Name) + ": " + text
			switch {
			case l.Route == "down":
				l.labels = []string{"✕"}
			case l.Route == "relayed":
				l.labels = []string{"✕ " + text, "✕"}
			case l.Route == "unknown":
				l.labels = []string{"?"}
			case count <= maxRoomyMap || isEnd(focus):
				l.labels = []string{text}
			}
			if !l.isFaulty() {
				l.Forward = flowClass(flows[[2]string{a.Name, b.Name}])
				l.Backward = flowClass(flows[[2]string{b.Name, a.Name}])
			}
			if !d.IsForGuide {
				l.URL = d.Selection.URL(a.Name, b.Name)
			}
			lines = append(lines, l)
		}
	}
	return lines
}
