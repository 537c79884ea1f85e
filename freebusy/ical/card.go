package ical

import "strings"

// CardProperties returns the properties of the first contact in b, with names that omit their group.
//
// Unlike ParseCard, it is for data that is stored as a client sent it, and tolerates what clients send: lines that are not
// properties, other encodings than UTF-8, and anything after the contact. The caller limits the size of b.
func CardProperties(b []byte) ([]*Property, error) {
	var props []*Property
	hasBegun := false
	for line := range unfolded(Clean(b)) {
		p := parseCardLine(line)
		if p == nil {
			continue
		}
		namesCard := strings.EqualFold(strings.TrimSpace(p.Value), "VCARD")
		switch {
		case !hasBegun && p.Name == "BEGIN" && namesCard:
			hasBegun = true
		case !hasBegun:
			return nil, bad("%.40q is outside the contact", line)
		case p.Name == "END" && namesCard:
			return props, nil
		case p.Name == "END":
			return nil, bad("END:%.40q is within a contact", p.Value)
		default:
			props = append(props, p)
		}
	}
	return nil, bad("the data is truncated")
}

// parseCardLine is parseLine for CardProperties. It allows any name, and returns nil for a line that is not a property.
func parseCardLine(line string) *Property {
	end := strings.IndexAny(line, ";:")
	if end < 0 {
		return nil
	}
	name := line[:end]
	if _, ungrouped, ok := strings.Cut(name, "."); ok {
		name = ungrouped
	}
	p, err := parseLine("X" + line[end:]) // the real name may have spaces, which parseLine refuses
	if err != nil {
		return nil
	}
	return &Property{Name: strings.ToUpper(name), Params: p.Params, Value: p.Value}
}
