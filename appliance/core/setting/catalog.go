package setting

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"strings"

	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Values returns a copy of the stored values that the catalog declares, for an engine that reads them as a map.
func (c Catalog) Values(state State) map[string]string {
	values := map[string]string{}
	for key, text := range state.Settings().Values {
		if _, _, ok := c.Find(KindValue, key); ok {
			values[key] = text
		}
	}
	return values
}

// Put adds a text that an engine or another server has encoded to changes. It refuses a key that the catalog does not declare,
// and a text that the key's Codec would not have written. Pieces are checked one by one, so their Codec must be Text.
func (c Catalog) Put(changes map[string]string, key, text string) error {
	d, _, isDeclared := c.Find(KindValue, key)
	if !isDeclared {
		return fmt.Errorf("store %s: the value is not declared", key)
	}
	if recoded, err := d.Recode(text); err != nil || recoded != text {
		return fmt.Errorf("store %s: the text is malformed", key)
	}
	changes[key] = text
	return nil
}

// Stored returns the keys of the company's values and secrets, declared or not, in no particular order.
func Stored(state State) iter.Seq2[Kind, string] {
	return func(yield func(Kind, string) bool) {
		s := state.Settings()
		for key := range s.Values {
			if !yield(KindValue, key) {
				return
			}
		}
		for key := range s.Secrets {
			if !yield(KindSecret, key) {
				return
			}
		}
	}
}

// EveryValue returns all values, declared or not, for code that treats them alike.
func EveryValue(state State) iter.Seq2[string, string] { return maps.All(state.Settings().Values) }

// EveryAttribute returns all attributes of a user, declared or not, for code that treats them alike.
func EveryAttribute(u *domain.User) iter.Seq2[string, string] { return maps.All(u.Attributes) }

// IsReserved reports whether a value may use domain.ReservedValues.
func (c Catalog) IsReserved(key string) bool {
	d, _, _ := c.Find(KindValue, key)
	return d.IsReserved
}

// MergeNotes returns the MergeNote of each value that the company has set.
func (c Catalog) MergeNotes(state State) (notes []string) {
	for _, d := range c {
		if d.MergeNote == "" {
			continue
		}
		if text := state.Settings().Values[d.Keys("")[0]]; text != "" {
			notes = append(notes, strings.Replace(d.MergeNote, "%s", text, 1))
		}
	}
	return notes
}

// DomainRemoval returns the command that removes the values and secrets of a deleted domain.
func (c Catalog) DomainRemoval(id mesh.ID) *domain.SetSettings {
	command := &domain.SetSettings{Values: map[string]string{}, Secrets: map[string]*domain.Sealed{}}
	for _, d := range c {
		if d.Owner != Domain {
			continue
		}
		for _, key := range d.Keys(id.String()) {
			if d.Kind == KindSecret {
				command.Secrets[key] = nil
			} else {
				command.Values[key] = ""
			}
		}
	}
	return command
}

// Inherit adds to changes what passes from an office's lost machine to the one that replaces it: the values that belong
// to the Office, and its ID in values that have HoldsOfficeIDs.
func (c Catalog) Inherit(state State, changes map[string]string, lost, successor mesh.NodeID) {
	for key, text := range state.Settings().Values {
		if d, _, _ := c.Find(KindValue, key); d.HoldsOfficeIDs && strings.Contains(text, lost.String()) {
			changes[key] = strings.ReplaceAll(text, lost.String(), successor.String())
		}
	}
	for _, d := range c {
		if d.Owner == Office {
			d.move(state, changes, lost.String(), successor.String())
		}
	}
}

// move implements Key.Move. It includes what changes already has for the former owner.
func (d Declaration) move(state State, changes map[string]string, from, to string) {
	stored := state.Settings().Values
	targets := d.Keys(to)
	isTaken := stored[targets[0]] != ""
	for i, key := range d.Keys(from) {
		if stored[key] == "" || from == to {
			continue
		}
		if !isTaken {
			changes[targets[i]] = cmp.Or(changes[key], stored[key])
		}
		changes[key] = ""
	}
}
