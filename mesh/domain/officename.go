package domain

import (
	"cmp"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"posthouse/mesh"
)

// OfficeNameKey, followed by a node's lowercase name, is the key in Settings.Values of the office's display name, such
// as "Plzeň". The default is the node's name. It is keyed by name rather than ID, so that a replacement machine
// inherits it.
const OfficeNameKey = "office.name."

// OfficeName returns the display name of a node's office.
func (m *Machine) OfficeName(id mesh.NodeID) string { return m.OfficeDisplayName(m.NodeName(id)) }

// OfficeDisplayName returns the display name for a node name, or the argument itself if there is none.
func (m *Machine) OfficeDisplayName(node string) string {
	return cmp.Or(m.Settings().Values[OfficeNameKey+foldName(node)], node)
}

// nodeByDisplayName finds an admitted node by its display name or node name, ignoring case and accents. It returns nil
// if there is none.
func (s *state) nodeByDisplayName(name string) (found *Node) {
	name = plainName(name)
	for node, id := range s.nodeNames {
		if name == "" || node != name && plainName(s.settings.Values[OfficeNameKey+node]) != name {
			continue
		}
		if n := s.nodes[id]; found == nil || n.ID < found.ID {
			found = n
		}
	}
	return found
}

// plainName returns a name in lowercase and without accents.
func plainName(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.Is(unicode.Mn, r) {
			return -1
		}
		return unicode.ToLower(r)
	}, norm.NFD.String(strings.TrimSpace(name)))
}
