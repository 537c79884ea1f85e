package groups

import (
	"slices"
	"strings"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/namesearch"
	"posthouse/mailstore/access"
)

// maxNamedMatches limits the candidates that the message about an ambiguous name lists.
const maxNamedMatches = 5

// Match returns everyone whom a typed name or address may mean, each address once. Unlike
// namesearch.Find, it prefers neither the first of two people with one name, nor filip@ to another Filip.
func Match[T any](items []T, nameAndAddress func(T) (name, address string), text string) (found []T) {
	text = strings.TrimSpace(text)
	if text == "" {
		return nil
	}
	for _, x := range items {
		if _, address := nameAndAddress(x); strings.EqualFold(address, text) {
			return []T{x}
		}
	}
	found = namesearch.FindAll(items, nameAndAddress, text)
	if words := strings.Fields(access.Fold(text)); len(words) == 1 && len(found) > 0 {
		// Someone without an address can be entered only by name, so the full name must be enough.
		if _, address := nameAndAddress(found[0]); address != "" {
			for _, x := range items {
				name, other := nameAndAddress(x)
				if other != "" && slices.Contains(strings.Fields(access.Fold(name)), words[0]) {
					found = append(found, x)
				}
			}
		}
	}
	seen := map[string]bool{}
	return slices.DeleteFunc(found, func(x T) bool {
		_, address := nameAndAddress(x)
		address = strings.ToLower(address)
		isRepeated := address != "" && seen[address]
		seen[address] = true
		return isRepeated
	})
}

// Ambiguous returns the message that refuses a text with several matches and names them.
func Ambiguous[T any](l *i18n.Language, matches []T, nameAndAddress func(T) (name, address string), text string) string {
	var names []string
	for _, x := range matches[:min(len(matches), maxNamedMatches)] {
		name, address := nameAndAddress(x)
		if address != "" && address != name {
			name += " (" + address + ")"
		}
		names = append(names, name)
	}
	list := strings.Join(names, ", ")
	if more := len(matches) - len(names); more > 0 {
		list += " " + l.Count(more, "and %d other|and %d others")
	}
	return l.T("“%s” has more than one match: %s. Select one from the list.", text, list)
}
