package accounts

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Clients cache a mailbox under its address, so they must notice when another mailbox takes that address. See "Reused
// addresses" in mailstore/imapd/DESIGN.md.

// releasedKey lists the addresses that users have given up, oldest first. Each entry has a hash of the address, the start of its
// last mailbox's ID, that mailbox's epoch offset and the offset of any other mailbox, separated by colons.
var releasedKey = setting.Key[[]string]{Name: "address.released.", Codec: setting.List(" "), Owner: "group of addresses, out of 64",
	Label: setting.Label{Name: "former addresses", IsSecondary: true, IsPrivate: true}}

const (
	releasedGroups   = 64
	releasedPerGroup = 128 // entries of at most 29 bytes, which fit into one value
	releasedFormat   = "%s:%.8s:%d:%d"
	epochCount       = 4096 // in a UIDVALIDITY; an offset starts again from 0 after that
)

// locateAddress returns the setting and the hash under which an address is listed. Neither changes with the domain's name.
func locateAddress(state *domain.Machine, address string) (key setting.Key[[]string], hash string) {
	local, name := splitAddress(address)
	if d, ok := state.LocalDomain(name); ok {
		name = d.ID.String()
	}
	sum := sha256.Sum256([]byte(local + "@" + name))
	return releasedKey.For(fmt.Sprint(sum[0] % releasedGroups)), fmt.Sprintf("%x", sum[1:6])
}

// splitAddress returns the parts of an address for comparison. A user name without a domain is its own local part.
func splitAddress(address string) (local, domainName string) {
	a, err := mesh.ParseAddress(address)
	if err != nil {
		return strings.ToLower(address), ""
	}
	return strings.TrimSuffix(a.Key(), "@"+a.DomainKey()), a.DomainKey()
}

// findReleased returns the index of an address's entry, or -1, and the epoch offset of a mailbox under that address.
func findReleased(entries []string, hash string, m mesh.MailboxID) (index int, offset uint32) {
	index = slices.IndexFunc(entries, func(entry string) bool { return strings.HasPrefix(entry, hash+":") })
	if index < 0 {
		return -1, 0
	}

	var last string
	var own, next uint32
	if _, err := fmt.Sscanf(entries[index], hash+":%8s:%d:%d", &last, &own, &next); err != nil {
		return index, 0
	}
	if strings.HasPrefix(m.String(), last) {
		return index, own
	}
	return index, next
}

// EpochOffset returns the number of epochs that puts a mailbox's UIDVALIDITYs above those of the former mailboxes of an address.
// That is the user's address with the local part of loginName, or else the primary one. The result is 0 unless it was reused.
func EpochOffset(state *domain.Machine, m mesh.MailboxID, loginName string) uint32 {
	u, ok := state.UserByMailbox(m)
	if !ok {
		return 0
	}

	typed, _ := splitAddress(loginName)
	addresses := slices.DeleteFunc(addressesOf(u), func(address string) bool {
		local, _ := splitAddress(address)
		return local != typed
	})
	if len(addresses) == 0 {
		addresses = []string{u.Address}
	}

	var highest uint32
	for _, address := range addresses {
		key, hash := locateAddress(state, address)
		_, offset := findReleased(key.Get(state), hash, m)
		highest = max(highest, offset)
	}
	return highest
}

func addressesOf(u *domain.User) []string { return append([]string{u.Address}, u.Aliases...) }

// recordReleases must precede body, which claims the given addresses. It lists the addresses that body takes from a user.
// Only a missing master is an error, because full settings must not keep an account open.
func (acc *Accounts) recordReleases(ctx context.Context, body domain.Body, claimed []string) error {
	if acc.d.MailboxEpoch == nil {
		return nil
	}
	ctx = apitypes.WithActor(ctx, apitypes.Actor{Name: domain.SystemActor(acc.h.Offices.Name()), Role: apitypes.CompanyAdmin})

	if u, addresses := acc.releasedBy(body); len(addresses) > 0 {
		if err := acc.release(ctx, u, addresses); err != nil {
			return err
		}
	}

	// Release 1.6 deletes a user without an entry.
	for _, u := range acc.state.DeletedUsers(0) {
		if !slices.ContainsFunc(claimed, func(address string) bool { return strings.EqualFold(address, u.Address) }) {
			continue
		}
		_, isTaken := acc.state.Login(u.Address)
		key, hash := locateAddress(acc.state, u.Address)
		if index, _ := findReleased(key.Get(acc.state), hash, u.Mailbox); index < 0 && !isTaken {
			return acc.release(ctx, u, []string{u.Address})
		}
	}
	return nil
}

// releasedBy returns the addresses that body takes from a user.
func (acc *Accounts) releasedBy(body domain.Body) (u *domain.User, addresses []string) {
	switch b := body.(type) {
	case *domain.DeleteUser:
		if u, ok := acc.state.User(b.User); ok && !isPlaceholder(u) {
			return u, addressesOf(u)
		}
	case *domain.UpdateUser:
		u, ok := acc.state.User(b.User)
		if !ok {
			break
		}
		changed := *u
		if b.Address != nil {
			changed.Address = *b.Address
		}
		if b.Aliases != nil {
			changed.Aliases = *b.Aliases
		}
		kept := addressesOf(&changed)
		return u, slices.DeleteFunc(addressesOf(u), func(address string) bool { return slices.Contains(kept, address) })
	}
	return nil, nil
}

// release lists addresses of a user. The user's own offsets stay, so it is harmless if the user keeps the addresses after all.
func (acc *Accounts) release(ctx context.Context, u *domain.User, addresses []string) error {
	epoch := acc.d.MailboxEpoch(ctx, u)
	err := setting.Edit(ctx, acc.h.Company, func(changes map[string]string) error {
		for _, address := range addresses {
			key, hash := locateAddress(acc.state, address)
			entries := key.Get(acc.state)
			if pending := setting.Pending(changes); key.IsStored(pending) {
				entries = key.Get(pending)
			}

			index, own := findReleased(entries, hash, u.Mailbox)
			if index >= 0 {
				entries = slices.Delete(entries, index, index+1)
			}
			entries = append(entries, fmt.Sprintf(releasedFormat, hash, u.Mailbox.String(), own, (own+epoch+1)%epochCount))
			key.MustPut(changes, entries[max(0, len(entries)-releasedPerGroup):])
		}
		return nil
	})

	if refusal, ok := errors.AsType[*apitypes.Error](err); ok && !strings.HasPrefix(refusal.Code, "mesh.") {
		acc.h.Log.Warn("cannot record a former address", "user", u.Address, "err", err)
		return nil
	}
	return err
}
