// Package signatures stores a formatted signature for each address that a user sends from, and serves
// the settings page that edits them. Package compose inserts them into messages. The default signature,
// which is plain text, belongs to package rules. See DESIGN.md.
package signatures

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/users/references/binding"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// maxSignatures limits the signatures of a user. A restore writes them in one log record, which holds 16 MiB.
const maxSignatures = 30

var errTooManySignatures = errors.New("too many signatures")

// signatureRows are the HTML signatures of the sender addresses.
var signatureRows = setting.MailboxRow{Name: "signatures/"}

// Declared lists what the package stores.
var Declared = setting.Declare(signatureRows)

// Deps holds the dependencies of a Service.
type Deps struct {
	// Rows returns the key-value store that holds the signatures.
	Rows func() *rows.Store
	// Senders lists the addresses that a user may send from, the primary one first.
	Senders func(portal.User) []string
	// Key returns the name under which the signature of an address is stored; see the function Key.
	Key func(address string) string
	// Default returns the user's default signature, or "".
	Default func(portal.User) (string, error)
	Log     *slog.Logger
}

// Service stores the signatures of this office's users. It is safe for concurrent use.
type Service struct {
	d     Deps
	pages layout.Templates
}

// New parses the page templates and returns a Service.
func New(d Deps) (*Service, error) {
	templates, err := layout.New(pages, nil)
	return &Service{d, templates}, err
}

// Part tells the node which stored records hold a mailbox's signatures, so that they move with the
// mailbox. It has no routes, because package preferences passes requests to ServePage and
// HandleForm.
func (s *Service) Part() part.Part {
	return part.Part{Name: "signatures",
		Securing:      &part.Securing{List: s.listForSecuring, Restore: s.restoreAfterSecuring},
		HandoverRules: []part.HandoverRule{{Prefix: rowPrefix, IsLarge: true, Apply: acceptFromFormerHome}},
		MailboxRows:   func(m mesh.MailboxID) []string { return []string{rowPrefix(m)} }}
}

// acceptFromFormerHome implements part.HandoverRule.Apply. It ignores a signature that the page would have refused.
func acceptFromFormerHome(t *rows.Tx, c part.RowChange) (err error) {
	if !c.IsTrusted || c.IsConflict {
		return nil
	}
	if c.Theirs == nil {
		t.Delete(c.Key)
		return nil
	}

	var r row
	if cbor.Unmarshal(c.Theirs, &r) != nil {
		return nil
	}
	if r.HTML, err = clean(r.HTML); err != nil {
		return nil
	}
	if err := putRow(t, c.Mailbox, c.Key, r); !errors.Is(err, errTooManySignatures) {
		return err
	}
	return nil
}

// Key returns the storage key for the signature of an address. The key stays the same when the
// address's owner or domain is renamed. It changes when the address passes to another owner.
func Key(state *domain.Machine, address string) string {
	canonical := func(address string) string {
		at := strings.LastIndexByte(address, '@') + 1
		if d, ok := state.LocalDomain(address[at:]); ok {
			address = address[:at] + d.ID.String()
		}
		return strings.ToLower(address)
	}
	name := canonical(address)
	switch owner, _ := state.AddressOwner(address); {
	case owner.IsZero():
		return name
	case name == canonical(binding.PrimaryAddress(state, owner)):
		return owner.String()
	default:
		return owner.String() + "/" + name
	}
}

func rowPrefix(m mesh.MailboxID) string { return signatureRows.Key(m) }

// row is a stored signature.
type row struct {
	// Address is the address at the time of saving. It labels a signature whose address the user no longer has.
	Address string `cbor:"1,keyasint"`
	// HTML is a result of clean. If it is empty, messages from the address have no signature.
	HTML string `cbor:"2,keyasint,omitempty"`
}

func (r row) signature() compose.Signature {
	s := compose.Signature{Text: strings.Trim(compose.PlainText(r.HTML, true), "\n")}
	if compose.HasFormatting(r.HTML) {
		s.HTML = "<div>" + r.HTML + "</div>"
	}
	return s
}

// load returns the signatures in a mailbox, by key.
func (s *Service) load(m mesh.MailboxID) (map[string]row, error) {
	all, prefix := map[string]row{}, rowPrefix(m)
	err := s.d.Rows().Scan(prefix, func(key string, value []byte) bool {
		var r row
		if err := cbor.Unmarshal(value, &r); err != nil { // it must not keep the user from writing mail
			s.d.Log.Warn("cannot decode signature", "mailbox", m, "err", err)
		} else {
			all[strings.TrimPrefix(key, prefix)] = r
		}
		return true
	})
	if err != nil {
		return nil, fmt.Errorf("read signatures: %w", err)
	}
	return all, nil
}

// Own returns the signatures that a user has set for individual addresses, keyed by address.
// Addresses that use the default signature are omitted.
func (s *Service) Own(user portal.User) (map[string]compose.Signature, error) {
	stored, err := s.load(user.Mailbox)
	if len(stored) == 0 {
		return nil, err
	}
	own := map[string]compose.Signature{}
	for _, address := range s.d.Senders(user) {
		if r, ok := stored[s.d.Key(address)]; ok {
			own[address] = r.signature()
		}
	}
	return own, nil
}

func (s *Service) put(ctx context.Context, m mesh.MailboxID, key string, r row) error {
	return s.d.Rows().Update(ctx, part.SettingsRows(m), func(t *rows.Tx) error { return putRow(t, m, rowPrefix(m)+key, r) })
}

func putRow(t *rows.Tx, m mesh.MailboxID, rowKey string, r row) error {
	value, err := cbor.Marshal(r)
	if err != nil {
		return err
	}
	count, isNew := 0, true
	err = t.Scan(rowPrefix(m), func(other string, _ []byte) bool {
		count, isNew = count+1, isNew && other != rowKey
		return true
	})
	if isNew && count >= maxSignatures {
		return errTooManySignatures
	}
	t.Put(rowKey, value)
	return err
}

func (s *Service) remove(ctx context.Context, m mesh.MailboxID, key string) error {
	return s.d.Rows().Update(ctx, part.SettingsRows(m), func(t *rows.Tx) error {
		t.Delete(rowPrefix(m) + key)
		return nil
	})
}
