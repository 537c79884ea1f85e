package domain

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"posthouse/mesh"
)

// User.Attributes, Settings.Values and Settings.Secrets are open-ended maps of text by key, such as "filter.junk". A
// feature that only needs to store data about a user or the company uses them, and needs no command kind of its own.
// Keys start with the feature's name.

// Limits of the open-ended maps. Finalize raises the first two, so budget against Machine.Limits instead.
const (
	MaxAttributes = 32      // per user
	MaxValues     = 256     // values in the settings
	MaxSecrets    = 256     // secrets in the settings
	maxKey        = 100     // bytes
	maxValue      = 4 << 10 // bytes
	maxSecret     = 16 << 10
)

// Secret is text that only candidates can read, such as a signing key.
type Secret struct {
	Box Sealed `cbor:"1,keyasint"` // sealed only to the candidates
	// Version is the index of the command that set the secret.
	Version uint64 `cbor:"2,keyasint"`
}

// ResealSecret holds the new box of a secret in the settings.
type ResealSecret struct {
	Name       string `cbor:"1,keyasint"`
	Version    uint64 `cbor:"2,keyasint"`
	Candidates []byte `cbor:"3,keyasint"`
}

func aboutSecret(name string) string { return "secret " + name }

func checkKey(what, key string) Result {
	if key == "" || len(key) > maxKey {
		return no(Invalid, "%s: a key has 1 to %d bytes", what, maxKey)
	}
	return checkText(what, key, maxKey)
}

func checkValues(what string, values map[string]string) (r Result) {
	for _, k := range slices.Sorted(maps.Keys(values)) {
		r = first(r, checkKey(what, k))
		if len(values[k]) > maxValue {
			r = first(r, no(Invalid, "%s: %.100q is longer than %d bytes", what, k, maxValue))
		}
	}
	return r
}

// merged returns a copy of old with the changes; an empty value removes a key.
func merged(old, changes map[string]string) map[string]string {
	if len(changes) == 0 {
		return old
	}
	out := maps.Clone(old)
	if out == nil {
		out = map[string]string{}
	}
	for k, v := range changes {
		if v == "" {
			delete(out, k)
		} else {
			out[k] = v
		}
	}
	if len(out) == 0 {
		return nil
	}
	return out
}

// field names a record's field and tells whether a command has changed it.
type field struct {
	name    string
	changed bool
}

func changedFields(fields []field) (names []string) {
	for _, f := range fields {
		if f.changed {
			names = append(names, f.name)
		}
	}
	return names
}

// changedKeys returns the sorted keys whose value merged would change.
func changedKeys(old, changes map[string]string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(changes)), func(k string) bool { return changes[k] == old[k] })
}

// displayKey turns a key into words, replacing a trailing ID with the name of its node, domain or administrator:
// admin.role.ID becomes "admin role of karel". An unknown domain or administrator ID is omitted.
func (s *state) displayKey(key string) string {
	words := strings.Split(key, ".")
	id := words[len(words)-1]
	about := strings.Join(words[:len(words)-1], " ")
	if n, err := mesh.ParseNodeID(id); err == nil && s.nodes[n] != nil {
		return about + " of " + s.nodes[n].Name
	}
	if x, err := mesh.ParseID(id); err == nil {
		if d := s.domains[x]; d != nil {
			return about + " of " + d.Name
		}
		if a := s.admins[x]; a != nil {
			return about + " of " + a.Name
		}
		return about
	}
	return strings.Join(words, " ")
}

// listed joins names for a sentence, and shortens a long list so that journal entries stay small.
func listed(names []string) string { return listedUpTo(names, 5) }

func listedUpTo(names []string, most int) string {
	switch n := len(names); {
	case n == 0:
		return "nothing"
	case n == 1:
		return names[0]
	case n > most+1:
		return fmt.Sprintf("%s and %d others", strings.Join(names[:most], ", "), n-most)
	default:
		return strings.Join(names[:n-1], ", ") + " and " + names[n-1]
	}
}

// mergedSecrets is merged for secrets; nil removes one.
func (s *state) mergedSecrets(changes map[string]*Sealed) (map[string]Secret, Result) {
	old := s.settings.Secrets
	if len(changes) == 0 {
		return old, Result{}
	}
	out := maps.Clone(old)
	if out == nil {
		out = map[string]Secret{}
	}
	for _, k := range slices.Sorted(maps.Keys(changes)) {
		v := changes[k]
		if v == nil {
			delete(out, k)
			continue
		}
		if r := s.checkRecipients(v, 0); r.Code != OK {
			return nil, r
		}
		out[k] = Secret{*v, s.index}
	}
	switch {
	case len(out) > MaxSecrets:
		return nil, no(Limit, "more than %d secrets", MaxSecrets)
	case len(out) == 0:
		out = nil
	}
	return out, Result{}
}

// SealSecret seals text for SetSettings.Secrets. Any node can seal, but only candidates can open the result.
func (m *Machine) SealSecret(name string, text []byte) (*Sealed, error) {
	m.mu.RLock()
	k, keys := m.keyring, m.s.candidateKeys
	m.mu.RUnlock()
	if k == nil || len(keys) == 0 {
		return nil, fmt.Errorf("seal %s: %w", name, ErrSealed)
	}
	key := keys[len(keys)-1]
	box, err := k.Seal(key.Public, aboutSecret(name), text)
	return &Sealed{Candidates: box, Key: key.Number}, err
}

// Secret opens a secret in the settings. It returns nil if there is none, and ErrSealed on a node that is not a
// candidate.
func (m *Machine) Secret(name string) ([]byte, error) {
	v, ok := m.Settings().Secrets[name]
	if !ok {
		return nil, nil
	}
	return m.opener().secret(&v.Box, aboutSecret(name))
}

// planSecretReseal seals the secrets in the settings to the current key.
func (s *state) planSecretReseal(o *opener, r *Reseal, key *CandidateKey) error {
	for _, name := range slices.Sorted(maps.Keys(s.settings.Secrets)) {
		v := s.settings.Secrets[name]
		if v.Box.Key == key.Number {
			continue
		}
		text, err := o.secret(&v.Box, aboutSecret(name))
		if err != nil {
			continue // left to another candidate
		}
		box, err := o.Seal(key.Public, aboutSecret(name), text)
		if err != nil {
			return err
		}
		r.Secrets = append(r.Secrets, ResealSecret{name, v.Version, box})
	}
	return nil
}

func (s *state) resealSecrets(xs []ResealSecret, key uint64) {
	if len(xs) == 0 {
		return
	}
	out := maps.Clone(s.settings.Secrets)
	for _, x := range xs {
		if v, ok := out[x.Name]; ok && v.Version == x.Version && len(x.Candidates) > 0 {
			v.Box = Sealed{Candidates: x.Candidates, Key: key}
			out[x.Name] = v
			s.changed |= Values
		}
	}
	s.settings.Secrets = out
}

// Attribute returns an attribute of a mailbox's user, or "".
func (m *Machine) Attribute(mailbox mesh.MailboxID, key string) string {
	u, ok := m.UserByMailbox(mailbox)
	if !ok {
		return ""
	}
	return u.Attributes[key]
}
