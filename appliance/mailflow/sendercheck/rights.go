package sendercheck

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/laststatus"
	"posthouse/appliance/core/officelevel"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/appliance/users/sharing"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

const (
	// checkLevel is the domain.Level from which an office makes statements and passes them on.
	checkLevel = 9
	// addressGrace is how long an office may use an address after its right has ended, for the mail in its queue.
	addressGrace = 30 * 24 * time.Hour
	// updateGrace is how long an office may send what it had accepted while it was not checked.
	updateGrace = 3 * 24 * time.Hour

	// anyAddress is the right of a candidate, and of every office while the check is off.
	anyAddress = "*"
	// everyOffice has that right only while the check is off.
	everyOffice mesh.NodeID = 0
)

// record is what an office remembers about rights, because the domain state has no history.
type record struct {
	// WasOn is set once the check has been on.
	WasOn bool `json:"was_on"`
	// Ends maps the rightKey of each right to the Unix time at which it ended, or to 0 while it is in force.
	Ends map[string]int64 `json:"ends"`
}

const recordKey laststatus.Key[record] = "sender-rights"

// rightKey identifies an office's right. It is a hash, so that the record is small and retains no address of an erased user.
func rightKey(office mesh.NodeID, subject string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %s", office, subject))
	return base64.RawStdEncoding.EncodeToString(sum[:12])
}

// rights knows the addresses that each office may use, or could until recently.
type rights struct {
	h part.Host

	mu     sync.Mutex
	seen   domain.Revision
	record record // Ends is nil until it is loaded
}

// follow updates the record after a change. It then rests, so that a series of changes takes a twentieth of the time at most.
func (r *rights) follow(ctx context.Context) (time.Duration, error) {
	began := time.Now()
	r.mu.Lock()
	r.update()
	r.mu.Unlock()

	mesh.Sleep(ctx, 20*time.Since(began))
	return task.UntilWoken, nil
}

// coversAll reports whether an office may use any address in a message that it accepted at the given time.
func (r *rights) coversAll(office mesh.NodeID, accepted time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.update()
	end, exists := r.record.Ends[rightKey(office, anyAddress)]
	if !exists || end == 0 {
		return exists
	}

	x, isKnown := r.h.Company.State().Node(office)
	isEarlier := accepted.Unix() < end || isKnown && !x.Member() // whatever the clock of a removed office has said
	return isEarlier && r.isWithin(end, updateGrace)
}

// covers reports whether an office may use an address.
func (r *rights) covers(office mesh.NodeID, address string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.update()
	return slices.ContainsFunc(keysFor(r.h.Company.State(), office, address), func(key string) bool {
		end, exists := r.record.Ends[key]
		return exists && (end == 0 || r.isWithin(end, addressGrace))
	})
}

func (r *rights) isWithin(end int64, grace time.Duration) bool {
	return r.h.TrustedNow().Sub(time.Unix(end, 0)) < grace
}

// update compares the record with the domain state if that has changed. The caller holds mu.
func (r *rights) update() {
	state := r.h.Company.State()
	revision := state.LastChange(domain.AllParts)
	if revision == r.seen || !state.Founded() {
		return
	}
	r.seen = revision
	if r.record.Ends == nil {
		r.load()
	}

	isOn := areUpdated(state, r.record.WasOn)
	r.record.WasOn = r.record.WasOn || isOn
	current := currentRights(state, isOn)
	now := r.h.Now().Unix()
	for key, end := range r.record.Ends {
		if end == 0 {
			r.record.Ends[key] = now
		} else if !r.isWithin(end, addressGrace) {
			delete(r.record.Ends, key)
		}
	}
	maps.Copy(r.record.Ends, current)
	recordKey.Set(r.h.LastStatus, r.record)
}

// load reads the record. An office without one knows only that the check was off before its own update.
func (r *rights) load() {
	r.record = recordKey.Get(r.h.LastStatus)
	if r.record.Ends != nil {
		return
	}

	state := r.h.Company.State()
	r.record.Ends = map[string]int64{}
	entries, _ := state.CommandsSince(0)
	for _, e := range entries {
		if e.Kind == domain.KindReportVersion && e.Res.Node == r.h.Offices.Self() {
			for _, office := range state.Members() {
				r.record.Ends[rightKey(office.ID, anyAddress)] = e.At.Std().Unix()
			}
		}
	}
}

// areUpdated reports whether the offices support the check. Each reports its own level, so a branch must not turn it off again.
func areUpdated(state *domain.Machine, wasOn bool) bool {
	offices := slices.DeleteFunc(slices.Clone(state.Members()), func(x *domain.Node) bool { return wasOn && !x.Candidate() })
	return officelevel.Require(offices, checkLevel, "sender-check.level") == nil
}

// currentRights returns the rights that are in force, as in record.Ends.
func currentRights(state *domain.Machine, isOn bool) map[string]int64 {
	current := map[string]int64{}
	if !isOn {
		current[rightKey(everyOffice, anyAddress)] = 0
	}
	for _, office := range state.Members() {
		if office.Candidate() || !isOn {
			current[rightKey(office.ID, anyAddress)] = 0
		}
		if office.Candidate() {
			continue
		}
		for _, address := range sendersAt(state, office.ID) {
			for _, key := range keysFor(state, office.ID, address) {
				current[key] = 0
			}
		}
	}
	return current
}

// sendersAt returns the addresses from which the devices and accounts of an office may send, including its rooms and lists.
func sendersAt(state *domain.Machine, office mesh.NodeID) (addresses []string) {
	for _, device := range state.Devices(office) {
		addresses = append(addresses, device.Senders...)
	}
	for _, account := range state.Users() {
		if account.Home == office {
			addresses = append(addresses, account.SendAs...)
		}

		maySendFor := func(u *domain.User) bool {
			return u.Home == office && (sharing.CanSendAs(state, u, account) || sharing.CanSendOnBehalf(state, u, account))
		}
		hasSender := func(id mesh.ID) bool { return slices.ContainsFunc(sharing.ExpandUsers(state, id), maySendFor) }
		shared, _ := sharing.MailboxOf(account)
		if account.Home == office || slices.ContainsFunc(slices.Concat(shared.Members, sharing.AssistantsOf(account)), hasSender) {
			addresses = append(addresses, slices.Concat([]string{account.Address}, account.Aliases, state.AliasesOf(account.ID))...)
		}
	}
	return addresses
}

// keysFor returns the keys of an office's right to an address. That of its owner covers subaddresses and a group's other
// addresses, and that of the address outlasts a rename.
func keysFor(state *domain.Machine, office mesh.NodeID, address string) []string {
	keys := []string{rightKey(office, state.AddressKey(address))}
	if owner, _ := state.AddressOwner(address); !owner.IsZero() {
		keys = append(keys, rightKey(office, owner.String()))
	}
	return keys
}
