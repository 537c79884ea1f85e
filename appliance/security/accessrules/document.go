package accessrules

import (
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/mesh"
)

const (
	formatVersion = 1
	maxKeys       = 16
	maxRules      = 250
	maxNetworks   = 100
	// damagedID is the ID of the rule that replaces a document that cannot be read.
	damagedID = 0
)

// documentKey holds all rules and named networks as one document, encoded as CBOR and then as unpadded base64.
var documentKey = setting.Key[string]{Name: "access.rules.", Codec: setting.Text, Pieces: setting.Numbered(maxKeys),
	Label:     setting.Label{Name: "access rules", IsSecondary: true},
	MergeNote: "The company's access rules will apply."}

// Declared lists what the package stores in the domain state.
var Declared = setting.Declare(documentKey, protocolsKey)

// flags has a bit for each entry of protocolNames or apitypes.AccessCredentials.
type flags uint8

// Kinds of credentials.
const (
	passwordAlone flags = 1 << iota
	appPassword
	secondFactor
	singleSignOn
	allCredentials = singleSignOn<<1 - 1
)

// flagOf returns 0 if name is not one of names.
func flagOf(names []string, name string) flags {
	if i := slices.Index(names, name); i >= 0 {
		return 1 << i
	}
	return 0
}

func (f flags) names(all []string) (out []string) {
	for i, name := range all {
		if f&(1<<i) != 0 {
			out = append(out, name)
		}
	}
	return out
}

// conditions is the stored form of apitypes.AccessConditions. IDs stay when their owner is deleted, so that a list
// never becomes empty, which would match everyone.
type conditions struct {
	Protocols   flags         `cbor:"1,keyasint,omitempty"`
	Ranges      []addrRange   `cbor:"2,keyasint,omitempty"`
	Networks    []string      `cbor:"3,keyasint,omitempty"`
	Accounts    []mesh.ID     `cbor:"4,keyasint,omitempty"` // users and administrators
	Patterns    []string      `cbor:"5,keyasint,omitempty"`
	Groups      []mesh.ID     `cbor:"6,keyasint,omitempty"`
	Offices     []mesh.NodeID `cbor:"7,keyasint,omitempty"`
	ConnectedTo []mesh.NodeID `cbor:"8,keyasint,omitempty"`
	Credentials flags         `cbor:"9,keyasint,omitempty"`
	Times       []window      `cbor:"10,keyasint,omitempty"`
}

// storedRule is a rule with its conditions still encoded. An office can therefore list, move, disable and remove a
// rule whose conditions come from a newer version, and store them again unchanged.
type storedRule struct {
	ID       uint32          `cbor:"1,keyasint"`
	Name     string          `cbor:"2,keyasint,omitempty"`
	Allow    bool            `cbor:"3,keyasint,omitempty"`
	Disabled bool            `cbor:"4,keyasint,omitempty"`
	When     cbor.RawMessage `cbor:"5,keyasint"`
	Except   cbor.RawMessage `cbor:"6,keyasint"`
}

type storedDocument struct {
	Version  uint8                  `cbor:"1,keyasint"`
	Rules    []storedRule           `cbor:"2,keyasint,omitempty"`
	Networks map[string][]addrRange `cbor:"3,keyasint,omitempty"`
}

// rule is a decoded rule.
type rule struct {
	storedRule
	// when and except of an unreadable rule are empty, apart from its protocols if they are known.
	when, except conditions
	isUnreadable bool
}

func (r *rule) id() string { return fmt.Sprintf("r%08x", r.ID) }

func (r *rule) sides() []*conditions { return []*conditions{&r.when, &r.except} }

type document struct {
	rules    []rule
	networks map[string][]addrRange // without "offices" while it has its default
	// isDamaged reports that nothing could be read. The only rule then denies all user protocols.
	isDamaged bool
}

// network returns a named network. A damaged document has no offices, so that two-factor authentication applies everywhere.
func (d *document) network(name string) (ranges []addrRange, exists bool) {
	if ranges, exists = d.networks[name]; !exists && name == apitypes.OfficesNetwork && !d.isDamaged {
		return privateRanges(), true
	}
	return ranges, exists
}

func (d *document) clone() *document {
	c := &document{rules: slices.Clone(d.rules), networks: map[string][]addrRange{}, isDamaged: d.isDamaged}
	maps.Copy(c.networks, d.networks)
	return c
}

// label returns the position and name of the rule with the given index.
func (d *document) label(i int) string {
	return apitypes.NewAccessRule{Position: i + 1, Name: d.rules[i].Name}.Label()
}

// labels returns the labels of the rules in which a condition or an exception satisfies uses.
func (d *document) labels(uses func(*conditions) bool) (out []string) {
	for i := range d.rules {
		if slices.ContainsFunc(d.rules[i].sides(), uses) {
			out = append(out, d.label(i))
		}
	}
	return out
}

func (d *document) usersOfNetwork(name string) []string {
	return d.labels(func(c *conditions) bool { return slices.Contains(c.Networks, name) })
}

// storedText joins the pieces of the document and the value of protocolsKey.
func storedText(state setting.State) string {
	values := Declared.Values(state)
	var b strings.Builder
	for _, key := range documentKey.Pieces(documentKey.Name) {
		b.WriteString(values[key]) // with the brackets, so that an empty piece counts as damage and not as an absence of rules
	}
	if value := values[protocolsKey.Name]; value != "" && b.Len() > 0 {
		b.WriteString(protocolsSeparator + value)
	}
	return b.String()
}

// decodeStrictly rejects unknown fields, because ignoring a condition would change whom a rule applies to.
func decodeStrictly(data []byte, v any) error {
	mode, err := cbor.DecOptions{ExtraReturnErrors: cbor.ExtraDecErrorUnknownField}.DecMode()
	if err != nil {
		return err
	}
	return mode.Unmarshal(data, v)
}

func areValid(ranges []addrRange) bool {
	return !slices.ContainsFunc(ranges, func(r addrRange) bool { return !r.isValid() })
}

// decodeDocument decodes the result of storedText. It marks what it cannot read instead of failing.
func decodeDocument(text string) *document {
	if text == "" {
		return &document{}
	}
	text, protocols, _ := strings.Cut(text, protocolsSeparator)
	var stored storedDocument
	data, err := base64.RawStdEncoding.DecodeString(strings.NewReplacer("[", "", "]", "").Replace(text))
	ok := err == nil && decodeStrictly(data, &stored) == nil && stored.Version == formatVersion
	for _, ranges := range stored.Networks {
		ok = ok && areValid(ranges)
	}
	if !ok {
		return damagedDocument()
	}
	d := &document{networks: stored.Networks}
	for _, s := range stored.Rules {
		r := rule{storedRule: s}
		if !d.decodeConditions(s.When, &r.when) || !d.decodeConditions(s.Except, &r.except) {
			r.when, r.except, r.isUnreadable = conditions{Protocols: r.when.Protocols & documentProtocols}, conditions{}, true
		}
		d.rules = append(d.rules, r)
	}
	if !d.decodeProtocols(protocols) {
		return damagedDocument()
	}
	return d
}

func damagedDocument() *document {
	return &document{isDamaged: true, rules: []rule{{storedRule: storedRule{ID: damagedID}, isUnreadable: true}}}
}

// decodeConditions reports whether this version understands all of the conditions.
func (d *document) decodeConditions(data []byte, c *conditions) bool {
	if decodeStrictly(data, c) != nil {
		var known struct {
			Protocols flags `cbor:"1,keyasint"`
		}
		_ = cbor.Unmarshal(data, &known) // without protocols, the rule covers all user protocols
		c.Protocols = known.Protocols
		return false
	}
	return c.Protocols <= documentProtocols && c.Credentials <= allCredentials && areValid(c.Ranges) &&
		!slices.ContainsFunc(c.Times, func(w window) bool { return !w.isValid() }) &&
		!slices.ContainsFunc(c.Networks, func(name string) bool { _, exists := d.network(name); return !exists })
}

// encode returns the value of every key, "" for an unused one, or an error that names an exceeded limit.
func (d *document) encode() (map[string]string, error) {
	switch {
	case len(d.rules) > maxRules:
		return nil, apitypes.Errorf(apitypes.Conflict, "access.limit", "There can be at most %d access rules. Remove or combine some.", maxRules)
	case len(d.networks) > maxNetworks:
		return nil, apitypes.Errorf(apitypes.Conflict, "access.limit", "There can be at most %d named networks. Remove or combine some.",
			maxNetworks)
	}
	mode, err := cbor.CoreDetEncOptions().EncMode()
	stored := storedDocument{Version: formatVersion, Networks: d.networks}
	for _, r := range d.rules {
		if err == nil && !r.isUnreadable {
			r.when.Protocols, r.except.Protocols = forDocument(r.when.Protocols, r.except.Protocols)
			if r.When, err = mode.Marshal(r.when); err == nil {
				r.Except, err = mode.Marshal(r.except)
			}
		}
		stored.Rules = append(stored.Rules, r.storedRule)
	}
	var data []byte
	if err == nil && len(d.rules)+len(d.networks) > 0 {
		data, err = mode.Marshal(stored)
	}
	if err != nil {
		return nil, fmt.Errorf("encode access rules: %w", err)
	}
	values := map[string]string{}
	protocolsKey.MustPut(values, d.encodeProtocols())
	if documentKey.Put(values, base64.RawStdEncoding.EncodeToString(data)) != nil { // setting.ErrTooLarge
		return nil, apitypes.Errorf(apitypes.Conflict, "access.limit",
			"The access rules and named networks would exceed their limit of %d KB. Use groups instead of long lists of users.", maxKeys*4)
	}
	return values, nil
}
