package simtest

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"posthouse/appliance/admin/ui"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// mapLine is the line between two offices in alphabetical order, or an office and "in" or "out" for its Internet mail.
type mapLine [2]string

func lineBetween(a, b string) mapLine { return mapLine{min(a, b), max(a, b)} }

var (
	consoleParts = sync.OnceValues(ui.NewParts)
	drawnLine    = regexp.MustCompile(`id="wide-line-([^"]+)" class="line (\w+)"><title>([^<]*)<`)
	drawnArrow   = regexp.MustCompile(`([↓↑✕?]) (in|out)`)
	// drawnStates translates the class of a line, or the symbol of a direction.
	drawnStates = map[string]apitypes.LineState{
		"direct": apitypes.LineWorks, "tunnel": apitypes.LineWorks, "relayed": apitypes.LineWorks,
		"↓": apitypes.LineWorks, "↑": apitypes.LineWorks,
		"down": apitypes.LineDown, "✕": apitypes.LineDown,
		"unknown": apitypes.LineUnknown, "?": apitypes.LineUnknown,
	}
)

// readMap renders an office's map and returns what it shows.
func readMap(w *World, office string) map[mapLine]apitypes.LineState {
	parts, err := consoleParts()
	w.mustSucceed(err)
	health, err := api.MeshHealth.Call(Ctx(), w.Office(office).API())
	w.mustSucceed(err)
	page, err := parts.Map(w.Office(office).Status(), health)
	w.mustSucceed(err)

	drawn := map[mapLine]apitypes.LineState{}
	for _, match := range drawnLine.FindAllStringSubmatch(string(page), -1) {
		id, class, title := match[1], match[2], match[3]
		if a, b, isBetweenOffices := strings.Cut(id, "_"); isBetweenOffices {
			drawn[lineBetween(a, b)] = drawnStates[class]
			continue
		}
		for _, arrow := range drawnArrow.FindAllStringSubmatch(title, -1) {
			drawn[mapLine{strings.TrimPrefix(id, "-"), arrow[2]}] = drawnStates[arrow[1]]
		}
	}
	return drawn
}

// checkNothingWorks checks the map of an office that was just cut off, and has not tried to send yet.
func checkNothingWorks(t *testing.T, drawn map[mapLine]apitypes.LineState) {
	for line, state := range drawn {
		if state == apitypes.LineWorks {
			t.Errorf("the cut-off office draws %v as working", line)
		}
	}
}

// tryAllMail sends a message along each line, and returns the lines that carried theirs.
func (l whatIfLayout) tryAllMail(w *World, running []string, lost, witness string) map[mapLine]bool {
	homes := slices.DeleteFunc(slices.Clone(running), func(name string) bool { return name == "relay" })
	for _, from := range homes {
		w.submitAs(from, "keep@"+outsideDomain, "out from "+from)
		for _, to := range homes {
			if to != from {
				w.submitAs(from, to+"@"+Domain, "from "+from)
			}
		}
	}

	userAt := func(office string) string { // a relay server has no users
		if office == "relay" {
			return witness
		}
		return office
	}
	var accepted []string
	for _, mx := range l.exchangers {
		if slices.Contains(running, mx) && w.deliverFromInternet(mx, userAt(mx), "in through "+mx) == nil {
			accepted = append(accepted, mx)
		}
	}
	time.Sleep(time.Minute)

	flows := map[mapLine]bool{}
	for _, mx := range accepted {
		flows[mapLine{mx, "in"}] = w.hasMessage(userAt(mx), "in through "+mx)
	}
	for _, a := range homes {
		hasLeft := len(w.Outside.recipientsOf("out from "+a)) > 0
		flows[mapLine{a, "out"}] = hasLeft
		if lost != "relay" && hasLeft { // a company that has a relay server sends through it
			flows[mapLine{"relay", "out"}] = true
			flows[lineBetween(a, "relay")] = true
		}
		for _, b := range homes {
			if a < b {
				flows[lineBetween(a, b)] = w.hasMessage(a, "from "+b) && w.hasMessage(b, "from "+a)
			}
		}
	}
	return flows
}

// disagreements lists where an office's map differs from what happened to the mail.
func (l whatIfLayout) disagreements(office string, drawn map[mapLine]apitypes.LineState, flows map[mapLine]bool) (found []string) {
	hasWayOut := false
	for line, state := range drawn {
		isFalse := state == apitypes.LineWorks && !flows[line] || state == apitypes.LineDown && flows[line]
		isOwn := slices.Contains(line[:], office)
		if isFalse || isOwn && state == apitypes.LineUnknown {
			found = append(found, fmt.Sprintf("%s draws %v as %s; mail flows: %v", office, line, state, flows[line]))
		}
		hasWayOut = hasWayOut || line[1] == "out" && state == apitypes.LineWorks
	}

	for _, other := range l.offices {
		if other != office && drawn[lineBetween(office, other)] == "" {
			found = append(found, fmt.Sprintf("%s draws no line to %s", office, other))
		}
	}
	if slices.Contains(l.exchangers, office) && drawn[mapLine{office, "in"}] == "" {
		found = append(found, office+" draws no line for its incoming mail")
	}
	if flows[mapLine{office, "out"}] && !hasWayOut {
		found = append(found, office+" draws no working line for its outgoing mail, which leaves")
	}
	return found
}

// checkMaps compares the map of every running office with what happens to mail.
func (l whatIfLayout) checkMaps(t *testing.T, w *World, lost, witness string) {
	running := slices.DeleteFunc(slices.Clone(l.offices), func(name string) bool { return !w.Office(name).Up() })
	time.Sleep(time.Minute) // mail is dated to the minute, and counts as proof only if it is later than the fault
	flows := l.tryAllMail(w, running, lost, witness)

	// An office that sends nothing notices that its line is down at its next lookup of the MX records.
	const timeToKnow = 6 * time.Minute
	var found []string
	w.within(timeToKnow, func() bool {
		time.Sleep(20 * time.Second)
		found = nil
		for _, office := range running {
			found = append(found, l.disagreements(office, readMap(w, office), flows)...)
		}
		return len(found) == 0
	})
	for _, text := range found {
		t.Error(text)
	}
}
