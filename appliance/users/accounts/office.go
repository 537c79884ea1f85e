package accounts

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

var (
	// FailoverAttribute names the user's own office while a failover has moved the mailbox; see domain.FailoverAttribute.
	FailoverAttribute = setting.Attribute{Name: domain.FailoverAttribute,
		Label: setting.Label{Name: "office assignment", IsSecondary: true}} // deletions and restores set it too
	// deletedOfficesKey is written by KeepDeletedOffices. Each value is a list of entries, separated by spaces. An entry is a
	// deletionTag, "=", and the ID of that user's office.
	deletedOfficesKey = setting.Key[string]{Name: "failover.deleted.", Codec: setting.Text,
		Owner: "lost office, per 100 users who were deleted there while replicas were off", IsReserved: true,
		Label: setting.Label{Name: "deleted users' offices", IsSecondary: true}}
)

// FailoverValue returns the FailoverAttribute value that records a user's own office when a failover
// moves the mailbox away from it. The homeVersion argument is the User.HomeVersion after the
// failover. It makes the attribute expire when the mailbox moves again.
func FailoverValue(office mesh.NodeID, homeVersion uint64) string {
	return fmt.Sprintf("%s %d", office, homeVersion)
}

// KeepOffice makes a user stay with the current office through the next change of the home version. It must
// succeed before a change that is not an administrator's choice of office, such as a failover.
// If the user's attributes are full, the note replaces a notification device, as in an offboarding.
func KeepOffice(ctx context.Context, company part.Company, u *domain.User) error {
	note := map[string]string{FailoverAttribute.Name: FailoverValue(u.OwnNode(), u.HomeVersion+1)}
	if FailoverAttribute.Of(u) == note[FailoverAttribute.Name] {
		return nil
	}
	MakeRoom(company.State(), u, note)
	_, err := company.Propose(ctx, &domain.UpdateUser{User: u.ID, Attributes: note})
	return err
}

// noteOffice returns the command, if one is needed, that sets a user's FailoverAttribute.
func noteOffice(u *domain.User, value string) []domain.Body {
	if FailoverAttribute.Of(u) == value {
		return nil
	}
	return []domain.Body{FailoverAttribute.Command(u.ID, value)}
}

// recordOffice is KeepOffice for a user whom body deletes. A deleted user's mailbox can still follow its
// replica, but the attributes can no longer be changed.
func (acc *Accounts) recordOffice(body domain.Body) []domain.Body {
	if c, ok := body.(*domain.DeleteUser); ok && acc.d.HasReplicas(acc.state) {
		room := acc.state.Limits().Attributes - 1 // one is for recordOwnedGroups
		if u, ok := acc.state.User(c.User); ok && setting.CountAttributes(u) < room {
			return noteOffice(u, FailoverValue(u.OwnNode(), u.HomeVersion+1))
		}
	}
	return nil
}

// deletedPerValue is the number of entries, of 40 bytes each, that fit into one setting.
const deletedPerValue = 100

// deletionTag identifies one deletion of a user, so that an entry no longer applies once the user has been restored.
func deletionTag(u *domain.User) string { return fmt.Sprintf("%.8s.%d", u.ID, u.Deleted) }

// KeepDeletedOffices is KeepOffice for the deleted users whom a lost office hosts. Their attributes cannot change, so
// it uses settings for those whom recordOffice did not cover, such as users who were deleted while replicas were off.
func KeepDeletedOffices(ctx context.Context, state *domain.Machine, lost mesh.NodeID,
	propose func(context.Context, domain.Body) (domain.Result, error)) error {
	var entries []string
	for _, u := range state.DeletedUsers(0) {
		isNoted := FailoverAttribute.Of(u) == FailoverValue(u.OwnNode(), u.HomeVersion+1)
		if u.Home == lost && !isNoted && keptOffice(state, u) == 0 {
			entries = append(entries, deletionTag(u)+"="+u.OwnNode().String())
		}
	}
	for chunk := range slices.Chunk(entries, deletedPerValue) {
		tag, _, _ := strings.Cut(chunk[0], "=")
		if _, err := propose(ctx, deletedOfficesKey.For(tag).Command(strings.Join(chunk, " "))); err != nil {
			return fmt.Errorf("record the offices of deleted users: %w", err)
		}
	}
	return nil
}

// keptOffice returns the office that KeepDeletedOffices recorded for a deleted user, or 0.
func keptOffice(state *domain.Machine, u *domain.User) mesh.NodeID {
	for _, value := range deletedOfficesKey.All(state) {
		if _, rest, ok := strings.Cut(value, deletionTag(u)+"="); ok {
			id, _, _ := strings.Cut(rest, " ")
			office, _ := mesh.ParseNodeID(id)
			return office
		}
	}
	return 0
}

// deletedOfficesExpiry returns, by the tag of each setting that KeepDeletedOffices wrote, the time from which none of its users
// can be restored. The time is zero if none of them is a deleted user anymore.
func deletedOfficesExpiry(state *domain.Machine) map[string]time.Time {
	expiry := map[string]time.Time{}
	for tag, value := range deletedOfficesKey.All(state) {
		expiry[tag] = time.Time{}
		for _, u := range state.DeletedUsers(0) {
			if at := (u.Deleted + domain.DeletedLife).Std(); at.After(expiry[tag]) && strings.Contains(value, deletionTag(u)+"=") {
				expiry[tag] = at
			}
		}
	}
	return expiry
}

// keptOfficeFor returns keptOffice of the user whom body is about to restore, or 0.
func (acc *Accounts) keptOfficeFor(body domain.Body) mesh.NodeID {
	if c, ok := body.(*domain.RestoreUser); ok {
		if u, ok := acc.state.UserOrDeleted(c.User); ok {
			return keptOffice(acc.state, u)
		}
	}
	return 0
}

// restoreOffice undoes recordOffice after a restore or a failed deletion, so that the user's next move
// changes the office as usual. kept is the result of keptOfficeFor before the restore.
func (acc *Accounts) restoreOffice(body domain.Body, kept mesh.NodeID) []domain.Body {
	var id mesh.ID
	switch c := body.(type) {
	case *domain.DeleteUser:
		id = c.User
	case *domain.RestoreUser:
		id = c.User
	}
	u, ok := acc.state.User(id)
	if !ok {
		return nil
	}
	if office := cmp.Or(kept, u.OwnNode()); office != u.Home {
		return noteOffice(u, FailoverValue(office, u.HomeVersion))
	}
	return noteOffice(u, "")
}

// joinsHost reports whether setting a user's home to an office ends a failover from a removed office.
func (acc *Accounts) joinsHost(u *domain.User, to mesh.NodeID) bool {
	return to == u.Home && isRemoved(acc.state, acc.state.OfficeOf(u))
}

// rehome assigns a user of a removed office to the office to. The mailbox starts empty unless it, or its
// replica, is already there.
func (acc *Accounts) rehome(ctx context.Context, u *domain.User, to mesh.NodeID) error {
	if acc.joinsHost(u, to) {
		err := acc.h.Company.CheckUserAccess(ctx, u)
		if err == nil {
			_, err = acc.h.Company.Propose(ctx, FailoverAttribute.Command(u.ID, ""))
		}
		return err
	}
	if to == u.Home {
		return nil
	}
	isFailover, err := acc.usesReplica(ctx, u, to)
	if err == nil && isFailover {
		err = KeepOffice(ctx, acc.h.Company, u)
	} else if err == nil {
		err = acc.d.AwaitRestore(ctx, acc.state, u.Home, acc.h.Company.Propose)
	}
	if err == nil {
		_, err = acc.h.Company.Propose(ctx, &domain.SetHome{User: u.ID, Home: to, IfVersion: u.HomeVersion})
	}
	return err
}

// usesReplica reports whether a user of a revoked office would continue from a replica at the office to.
// It returns an error if the replica is at another office.
func (acc *Accounts) usesReplica(ctx context.Context, u *domain.User, to mesh.NodeID) (bool, error) {
	old, ok := acc.state.Node(u.Home)
	if !ok {
		return false, nil
	}
	replicated, err := acc.d.CheckRehome(ctx, []*domain.User{u}, old, to)
	return replicated > 0, err
}
