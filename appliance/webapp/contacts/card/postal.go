package card

import (
	"slices"
	"strings"

	"posthouse/freebusy/ical"
)

// Postal is a postal address (RFC 6350 section 6.3.1).
type Postal struct {
	Box, Extended, Street, City, Region, Code, Country string

	Kind string // as in Line
	Was  int    // as in Line
}

// components returns the fields in the order of the ADR property.
func (a Postal) components() [7]string {
	return [7]string{a.Box, a.Extended, a.Street, a.City, a.Region, a.Code, a.Country}
}

// IsEmpty reports whether no part of the address is filled in.
func (a Postal) IsEmpty() bool { return a.components() == [7]string{} }

// Lines returns the address as it is written on an envelope.
func (a Postal) Lines() []string {
	lines := []string{a.Street, a.Extended, a.Box, strings.TrimSpace(a.Code + " " + a.City), a.Region, a.Country}
	return slices.DeleteFunc(lines, func(line string) bool { return line == "" })
}

// PostalAddresses returns the card's postal addresses.
func (x Card) PostalAddresses() (all []Postal) {
	for i, p := range x.all("ADR") {
		a := Postal{part(p, 0), part(p, 1), part(p, 2), part(p, 3), part(p, 4), part(p, 5), part(p, 6), x.kind(p), i + 1}
		if a.IsEmpty() { // Google can export an address as formatted text alone, in an eighth component
			a.Street = part(p, 7)
		}
		all = append(all, a)
	}
	return all
}

// SetPostalAddresses changes the card's postal addresses to the given ones. It writes only what
// differs, and updates or removes what repeats a changed address.
func (x Card) SetPostalAddresses(to []Postal) {
	props, was := x.all("ADR"), x.PostalAddresses()
	labels := make([][]*ical.Property, len(props))
	for _, label := range x.all("LABEL") {
		if i := x.labelOwner(label, props, was); i >= 0 {
			labels[i] = append(labels[i], label)
		}
	}
	edited := make([]*Postal, len(props))
	var added []Postal
	for _, a := range to {
		switch {
		case a.IsEmpty():
		case a.Was >= 1 && a.Was <= len(props) && edited[a.Was-1] == nil:
			edited[a.Was-1] = &a
		default:
			added = append(added, a)
		}
	}
	for i, p := range props {
		if edited[i] != nil {
			x.changePostal(p, labels[i], was[i], *edited[i])
			continue
		}
		for _, gone := range append(labels[i], p) {
			x.replace(gone, "")
		}
	}
	for _, a := range added {
		values := a.components()
		for i := range values {
			values[i] = escape.Replace(values[i])
		}
		x.setKind(x.c.Add(&ical.Property{Name: "ADR", Value: strings.Join(values[:], ";")}), a.Kind)
	}
}

// labelOwner returns the index of the address that a LABEL property of vCard 3.0 repeats, or -1.
// Unless they share a group, only their text and their type link the two.
func (x Card) labelOwner(label *ical.Property, props []*ical.Property, addresses []Postal) int {
	owner, best := -1, 0
	text := strings.ToLower(label.Text())
	mentions := func(s string) bool { return s != "" && strings.Contains(text, strings.ToLower(s)) }
	for i, a := range addresses {
		if group(label) != "" && strings.EqualFold(group(label), group(props[i])) {
			return i
		}
		score := 0
		for _, s := range []string{a.Box, a.Extended, a.Street, a.City, a.Code} {
			if mentions(s) {
				score += 2
			}
		}
		if score > 0 && x.kind(label) == a.Kind {
			score++
		} else if !mentions(a.Street) {
			continue
		}
		if score > best {
			owner, best = i, score
		}
	}
	return owner
}

func (x Card) changePostal(p *ical.Property, labels []*ical.Property, was, to Postal) {
	values := append(parts(p), make([]string, 7)...)[:7] // without Google's formatted text
	old, changed := was.components(), map[int]string{}
	for i, s := range to.components() {
		if keepLineBreaks(old[i], s) != old[i] {
			changed[i] = s
		}
	}
	if len(changed) > 0 {
		for i, s := range to.components() {
			if _, ok := changed[i]; ok || plain(values[i]) != old[i] {
				values[i] = escape.Replace(s)
			}
		}
		p = x.replace(p, strings.Join(values, ";"))
		p.SetParam("GEO", "")
		if label := p.Param("LABEL"); label != "" {
			p.SetParam("LABEL", updatedLabel(label, old, changed, to))
		}
		for i, label := range labels {
			labels[i] = x.replace(label, escape.Replace(updatedLabel(label.Text(), old, changed, to)))
		}
		if prefix := strings.ToUpper(group(p)); prefix != "" { // what Apple's clients derive from the address
			x.c.Del(prefix+"X-APPLE-SUBLOCALITY", prefix+"X-APPLE-SUBADMINISTRATIVEAREA")
			if to.Country != was.Country {
				x.c.Del(prefix + "X-ABADR")
			}
		}
	}
	if to.Kind != was.Kind {
		for _, q := range append(labels, p) {
			x.setKind(q, to.Kind)
		}
	}
}

// updatedLabel returns the formatted text of an address after a change. It keeps the label's layout
// if each changed component can be found in it.
func updatedLabel(label string, old [7]string, changed map[int]string, to Postal) string {
	var pairs []string
	for i, s := range changed {
		isAmbiguous := false
		for j, other := range old {
			isAmbiguous = isAmbiguous || j != i && strings.Contains(other, old[i])
		}
		if old[i] == "" || s == "" || isAmbiguous || strings.Count(label, old[i]) != 1 {
			return strings.Join(to.Lines(), "\n")
		}
		pairs = append(pairs, old[i], s)
	}
	return strings.NewReplacer(pairs...).Replace(label)
}
