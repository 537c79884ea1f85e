package calendar

import (
	"slices"
	"strconv"
	"strings"

	"posthouse/appliance/core/i18n"
	"posthouse/freebusy/ical"
)

// Colour is a color that a calendar can have.
type Colour struct {
	Ink  string // as calendar clients write it
	Name string
}

// Colours are in the order of the classes k0, k1 … of calendar.css.
var Colours = []Colour{{"#1B5FB8FF", i18n.Text("Blue")}, {"#12794AFF", i18n.Text("Green")}, {"#8A5300FF", i18n.Text("Brown")},
	{"#7A3FB0FF", i18n.Text("Purple")}, {"#B3261EFF", i18n.Text("Red")}, {"#00707AFF", i18n.Text("Turquoise")},
	{"#A8286BFF", i18n.Text("Pink")}, {"#5B6877FF", i18n.Text("Gray")}}

// inEvent holds the name of each of Colours for an event's COLOR property (RFC 7986 section 5.9).
var inEvent = []string{"blue", "green", "brown", "purple", "red", "turquoise", "deeppink", "gray"}

// colourOf returns the name of an event's own color, or "".
func colourOf(e *ical.Component) string {
	if name := strings.ToLower(strings.TrimSpace(e.Value("COLOR"))); slices.Contains(inEvent, name) {
		return name
	}
	return ""
}

// colorOption is a color that the event form offers.
type colorOption struct {
	Value string // of COLOR
	Class int
	Name  string
}

// Inks returns the colors that an event can have.
func (p *eventPage) Inks() (all []colorOption) {
	for i, name := range inEvent {
		all = append(all, colorOption{name, i, Colours[i].Name})
	}
	return all
}

// ColourProperty is the WebDAV property in which clients store a calendar's color.
const ColourProperty = "http://apple.com/ns/ical/ calendar-color"

// Nearest returns the index in Colours of the color closest to one that a client has chosen.
func Nearest(ink string) int {
	want, ok := parseRGB(ink)
	best, least := len(Colours)-1, 1<<20
	for i, x := range Colours {
		is, _ := parseRGB(x.Ink)
		distance := 0
		for k := range is {
			distance += (is[k] - want[k]) * (is[k] - want[k])
		}
		if ok && distance < least {
			best, least = i, distance
		}
	}
	return best
}

// parseRGB parses #RRGGBB and ignores anything after it.
func parseRGB(s string) (out [3]int, ok bool) {
	s = strings.TrimSpace(s)
	if len(s) < 7 || s[0] != '#' {
		return out, false
	}
	n, err := strconv.ParseUint(s[1:7], 16, 32)
	return [3]int{int(n >> 16), int(n >> 8 & 255), int(n & 255)}, err == nil
}
