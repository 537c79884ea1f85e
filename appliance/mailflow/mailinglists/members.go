package mailinglists

import (
	"context"
	"encoding/base32"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/references/binding"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// MaxMembers is the maximum number of members of one list. A group counts as one member. The limit is
// half the recipient limit of a message between offices, which leaves room for expanding groups.
const MaxMembers = 5000

// MemberState tells whether a member receives posts.
type MemberState string

// The states of a member.
const (
	MemberActive     MemberState = "active"     // the member receives posts
	MemberSuspended  MemberState = "suspended"  // receives no posts, because mail to the member kept bouncing
	MemberOffboarded MemberState = "offboarded" // receives no posts, because the user has left the company
	// MemberUnsubscribed marks a remembered opt-out, which is not a member. Only Records returns it.
	MemberUnsubscribed MemberState = "unsubscribed"
)

// Member is a subscriber of a list.
type Member struct {
	ID      mesh.ID // ID of the user or group; zero if the member is neither
	Address string  // the member's current email address
	Name    string  // display name of the user or group; "" if the member is neither
	IsGroup bool    // the member is one of the company's groups
	State   MemberState
	Since   time.Time // when the member was added to the list, or unsubscribed
	// BounceDays is the number of recent days on which delivery failed permanently. The member is
	// suspended when it reaches SuspendAfterDays.
	BounceDays int
	// LastBounce is the time of the latest bounce that counted toward BounceDays, or zero.
	LastBounce time.Time
	LastError  string // the latest delivery failure, as the remote server worded it
}

// member returns what a row means now, or false if its user or group was deleted.
func (s *Service) member(row *memberRow) (Member, bool) {
	m := Member{ID: row.ID, Address: row.Address, State: MemberActive, Since: time.Unix(row.Since, 0), BounceDays: row.BounceDays,
		LastError: row.LastError}
	if row.LastBounce != 0 {
		m.LastBounce = time.Unix(row.LastBounce, 0)
	}
	if row.isOptOut() {
		m.State, m.Since, m.LastError = MemberUnsubscribed, time.Unix(row.Unsubscribed, 0), ""
	} else if row.IsSuspended {
		m.State = MemberSuspended
	}
	if row.ID.IsZero() {
		return m, true
	}
	if g, ok := s.state.Group(row.ID); ok {
		m.Address, m.Name, m.IsGroup = g.Address, g.Name, true
		return m, true
	}
	u, ok := s.state.User(row.ID)
	if !ok {
		if u, ok = s.state.User(binding.ConvertedID(row.ID)); !ok { // a group that became a shared mailbox
			return Member{}, false
		}
	}
	m.ID, m.Address, m.Name = u.ID, u.Address, u.Name
	if sharing.OffboardedAttribute.Of(u) != "" && !row.isOptOut() { // the mail would go to the successor
		m.State = MemberOffboarded
	}
	return m, true
}

// Members returns all members, sorted by address.
func (s *Service) Members(ctx context.Context, l List) ([]Member, error) {
	all, err := s.Records(ctx, l)
	return slices.DeleteFunc(all, func(m Member) bool { return m.State == MemberUnsubscribed }), err
}

// Records returns all members and opt-outs, sorted by address.
func (s *Service) Records(ctx context.Context, l List) (all []Member, err error) {
	r, err := s.read(ctx, l)
	if err != nil {
		return nil, err
	}
	err = scan(r, l.key(memberRows, ""), func(_ string, row *memberRow) error {
		if m, ok := s.member(row); ok {
			all = append(all, m)
		}
		return nil
	})
	slices.SortFunc(all, func(a, b Member) int { return strings.Compare(strings.ToLower(a.Address), strings.ToLower(b.Address)) })
	return all, err
}

// Membership returns the member with the given address or, if there is none, a group through which the
// address receives the list. It returns false if there is neither.
func (s *Service) Membership(ctx context.Context, l List, address string) (Member, bool, error) {
	r, err := s.read(ctx, l)
	if err != nil {
		return Member{}, false, err
	}
	return s.membership(r, l, address)
}

func (s *Service) membership(r rows.Reader, l List, address string) (found Member, ok bool, err error) {
	if _, row, err := s.findMember(r, l, address); err != nil {
		return Member{}, false, err
	} else if row != nil {
		found, ok = s.member(row)
		return found, ok, nil
	}
	id, key := s.d.Users.ResolveTarget(address).ID, s.state.AddressKey(address)
	isAddress := func(x domain.Recipient) bool {
		return !id.IsZero() && x.User == id || key != "" && s.state.AddressKey(x.Address) == key
	}
	err = scan(r, l.key(memberRows, idKeyPrefix), func(_ string, row *memberRow) error {
		if m, exists := s.member(row); exists && m.IsGroup && !ok && !row.isOptOut() {
			if a, err := mesh.ParseAddress(m.Address); err == nil && slices.ContainsFunc(s.state.Resolve(a).Recipients, isAddress) {
				found, ok = m, true
			}
		}
		return nil
	})
	return found, ok, err
}

const idKeyPrefix = "id/"

func memberKey(t domain.Target) string {
	if !t.ID.IsZero() {
		return idKeyPrefix + t.ID.String()
	}
	if a, err := mesh.ParseAddress(t.Address); err == nil {
		return "address/" + a.Key()
	}
	return "address/"
}

// findMember returns the row of the member with the given address and its memberKey, or a nil row.
func (s *Service) findMember(r rows.Reader, l List, address string) (key string, row *memberRow, err error) {
	if key, row, err = s.findRecord(r, l, address); row.isOptOut() {
		row = nil
	}
	return key, row, err
}

// findRecord is like findMember, but also returns an opt-out.
func (s *Service) findRecord(r rows.Reader, l List, address string) (key string, row *memberRow, err error) {
	target := s.d.Users.ResolveTarget(address)
	// A colleague may have been subscribed while the address was still external.
	for _, key := range []string{memberKey(target), memberKey(domain.Target{Address: address})} {
		if row, err := get[memberRow](r, l.key(memberRows, key)); err != nil || row != nil {
			return key, row, err
		}
	}
	if u, ok := s.state.User(target.ID); ok {
		if _, isShared := sharing.MailboxOf(u); isShared { // it may have been subscribed as a group
			err = scan(r, l.key(memberRows, idKeyPrefix), func(_ string, x *memberRow) error {
				if binding.ConvertedID(x.ID) == u.ID {
					key, row = memberKey(domain.Target{ID: x.ID}), x
				}
				return nil
			})
		}
	}
	return key, row, err
}

// checkAddress returns an error if l cannot have a member with this address.
func (s *Service) checkAddress(l List, address string) error {
	if _, err := mesh.ParseAddress(address); err != nil {
		return apitypes.Errorf(apitypes.Usage, "list.member", "%q is not a valid email address.", address)
	}
	if s.isOwnAddress(l, address) {
		return apitypes.Errorf(apitypes.Usage, "list.member", "A mailing list cannot be a member of itself.")
	}
	if s.d.Users.ResolveTarget(address).ID.IsZero() && s.d.Queue.Check(address) != nil {
		return apitypes.Errorf(apitypes.NotFound, "list.member", "No one in the company has the address %s.", address)
	}
	return nil
}

// isOwnAddress reports whether an address is one of the list's, with or without a subaddress.
func (s *Service) isOwnAddress(l List, address string) bool {
	a, err := mesh.ParseAddress(address)
	if err != nil {
		return false
	}
	r := s.state.Resolve(a)
	return r.Kind == domain.Inside && !r.Expanded && len(r.Recipients) == 1 && r.Recipients[0].User == l.ID
}

// AddMembers adds members to a list without asking them to confirm. names holds email addresses or the names of users
// and groups. It skips existing members and those who have unsubscribed, and first stores the opt-outs that an
// imported file lists in unsubscribed. After an error, nothing has changed.
func (s *Service) AddMembers(ctx context.Context, l List, names []string, unsubscribed ...string) (apitypes.ListMemberResult, error) {
	var result apitypes.ListMemberResult
	addresses, err := s.d.Users.ResolveNames(names)
	if err != nil {
		return result, err
	}
	for _, address := range addresses {
		if err := s.checkAddress(l, address); err != nil {
			return result, err
		}
	}
	err = s.update(ctx, l, func(t *rows.Tx, _ *mailstore.Mailbox) error {
		if err := s.importOptOuts(t, l, unsubscribed, &result); err != nil {
			return err
		}
		for _, address := range addresses {
			_, row, err := s.findRecord(t, l, address)
			switch {
			case err != nil:
			case row == nil:
				result.Changed++
				_, _, err = s.add(t, l, address)
			case row.isOptOut():
				result.Unsubscribed = append(result.Unsubscribed, address)
			default:
				result.Existing++
			}
			if err != nil {
				return err
			}
		}
		if result.Changed == 0 && result.Recorded == len(result.Removed) { // the list has not grown
			return nil
		}
		return checkSize(t, l)
	})
	return result, err
}

// add stores a member who has no row. The caller calls checkSize.
func (s *Service) add(t *rows.Tx, l List, address string) (key string, row *memberRow, err error) {
	target := s.d.Users.ResolveTarget(address)
	key, row = memberKey(target), &memberRow{ID: target.ID, Address: target.Address, Since: s.h.Company.Now().Unix()}
	if err := s.ensureSecret(t, l, key, row); err != nil {
		return "", nil, err
	}
	return key, row, put(t, l.key(memberRows, key), row)
}

// ensureSecret gives an external member a secret, unless the member has one. The caller stores row.
func (s *Service) ensureSecret(t *rows.Tx, l List, key string, row *memberRow) (err error) {
	if !row.ID.IsZero() || row.Secret != "" {
		return nil
	}
	if row.Secret, err = s.newSecret(); err != nil {
		return err
	}
	return put(t, l.key(secretRows, row.Secret), key)
}

// countRecords returns the number of members, and that of members and opt-outs together.
func countRecords(r rows.Reader, l List) (members, records int, err error) {
	err = scan(r, l.key(memberRows, ""), func(_ string, row *memberRow) error {
		if records++; !row.isOptOut() {
			members++
		}
		return nil
	})
	return members, records, err
}

// checkSize returns an error if a list exceeds MaxMembers or MaxRecords.
func checkSize(r rows.Reader, l List) error {
	members, records, err := countRecords(r, l)
	switch {
	case members > MaxMembers:
		return apitypes.Errorf(apitypes.Conflict, "list.full", "A mailing list can have at most %d members.", MaxMembers)
	case records > MaxRecords:
		return apitypes.Errorf(apitypes.Conflict, "list.full",
			"A mailing list can store at most %d members and unsubscribed addresses. Erase old records first.", MaxRecords)
	}
	return err
}

// RemoveMembers removes members from a list, which is not an opt-out. names holds email addresses or the names of users
// and groups. If any of these is not a member, it fails and removes no one.
func (s *Service) RemoveMembers(ctx context.Context, l List, names []string) error {
	return s.changeRecords(ctx, l, names, false, func(t *rows.Tx, key string, row *memberRow) error {
		removeMember(t, l, key, row)
		return nil
	})
}

// ResumeMembers lets suspended members receive posts again, and clears their bounce history. names
// holds email addresses or the names of users and groups.
func (s *Service) ResumeMembers(ctx context.Context, l List, names []string) error {
	return s.changeRecords(ctx, l, names, false, func(t *rows.Tx, key string, row *memberRow) error { return resumeMember(t, l, key, row) })
}

// changeRecords calls change for each of the named members or, with isOptOut, each of the named opt-outs.
func (s *Service) changeRecords(ctx context.Context, l List, names []string, isOptOut bool,
	change func(*rows.Tx, string, *memberRow) error) error {
	addresses, err := s.d.Users.ResolveNames(names)
	if err != nil {
		return err
	}
	if err := s.checkRestored(ctx, l); err != nil {
		return err
	}
	return s.update(ctx, l, func(t *rows.Tx, _ *mailstore.Mailbox) error {
		for _, address := range addresses {
			key, row, err := s.findRecord(s.h.Store.Rows(), l, address) // not t: a member may be named twice
			if err != nil {
				return err
			}
			if isOptOut && !row.isOptOut() {
				return apitypes.Errorf(apitypes.NotFound, "list.member", "%s has not unsubscribed from %s.", address, l.Address)
			}
			if row == nil || row.isOptOut() != isOptOut {
				return apitypes.Errorf(apitypes.NotFound, "list.member", "%s is not a member of %s.", address, l.Address)
			}
			if err := change(t, key, row); err != nil {
				return err
			}
		}
		return nil
	})
}

func removeMember(t *rows.Tx, l List, key string, row *memberRow) {
	t.Delete(l.key(memberRows, key))
	if row.Secret != "" {
		t.Delete(l.key(secretRows, row.Secret))
	}
}

func resumeMember(t *rows.Tx, l List, key string, row *memberRow) error {
	row.IsSuspended, row.BounceDays, row.LastBounce, row.LastError = false, 0, 0, ""
	return put(t, l.key(memberRows, key), row)
}

// A secret is 80 random bits in lowercase base32, because it is part of an address, whose length is
// limited and whose case some servers change.
const (
	secretChars    = 16
	secretAlphabet = "abcdefghijklmnopqrstuvwxyz234567"
)

func (s *Service) newSecret() (string, error) {
	var random [secretChars * 5 / 8]byte
	if _, err := io.ReadFull(s.h.Env.Random, random[:]); err != nil {
		return "", fmt.Errorf("generate a secret: %w", err)
	}
	return strings.ToLower(base32.StdEncoding.EncodeToString(random[:])), nil
}

func isSecret(text string) bool {
	return len(text) == secretChars && strings.Trim(text, secretAlphabet) == ""
}

// memberBySecret is like findMember for a secret.
func memberBySecret(r rows.Reader, l List, secret string) (string, *memberRow, error) {
	if !isSecret(secret) {
		return "", nil, nil
	}
	key, err := get[string](r, l.key(secretRows, secret))
	if err != nil || key == nil {
		return "", nil, err
	}
	row, err := get[memberRow](r, l.key(memberRows, *key))
	if row == nil || row.Secret != secret { // a restore may have brought back an old secret
		return "", nil, err
	}
	return *key, row, nil
}
