package accounts

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"posthouse/appliance/data/backup"
	"posthouse/appliance/data/replicas"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// FailoverAttribute is the user attribute that names the user's own office while a failover has
// moved the mailbox to another one. See FailoverValue.
const FailoverAttribute = "failover.from"

// FailoverValue returns the FailoverAttribute value that records a user's own office when a failover
// moves the mailbox away from it. The homeVersion argument is the User.HomeVersion after the
// failover. It makes the attribute expire when the mailbox moves again.
func FailoverValue(office mesh.NodeID, homeVersion uint64) string {
	return fmt.Sprintf("%s %d", office, homeVersion)
}

// OfficeOf returns the office that a user belongs to. That is the office that hosts the mailbox,
// unless a failover has moved the mailbox away. In that case, the office may have been removed since.
func OfficeOf(u *domain.User) mesh.NodeID {
	id, rest, ok := strings.Cut(u.Attributes[FailoverAttribute], " ")
	if !ok {
		return u.Home
	}
	office, err := mesh.ParseNodeID(id)
	if version, _ := strconv.ParseUint(rest, 10, 64); err != nil || u.HomeVersion > version {
		return u.Home
	}
	return office
}

// KeepOffice makes a user stay with the current office through the next change of the home version. It must
// succeed before a change that is not an administrator's choice of office, such as a failover.
func KeepOffice(ctx context.Context, u *domain.User, propose func(context.Context, domain.Body) (domain.Result, error)) (err error) {
	for _, c := range noteOffice(u, FailoverValue(OfficeOf(u), u.HomeVersion+1)) {
		_, err = propose(ctx, c)
	}
	return err
}

// noteOffice returns the command, if one is needed, that sets a user's FailoverAttribute.
func noteOffice(u *domain.User, value string) []domain.Body {
	if u.Attributes[FailoverAttribute] == value {
		return nil
	}
	return []domain.Body{&domain.UpdateUser{User: u.ID, Attributes: map[string]string{FailoverAttribute: value}}}
}

// recordOffice is KeepOffice for a user whom body deletes. A deleted user's mailbox can still follow its
// replica, but the attributes can no longer be changed.
func (acc *Accounts) recordOffice(body domain.Body) []domain.Body {
	if c, ok := body.(*domain.DeleteUser); ok && replicas.IsEnabled(acc.d.State) {
		if u, ok := acc.d.State.User(c.User); ok && len(u.Attributes) < domain.MaxAttributes-1 { // recordOwnedGroups needs one too
			return noteOffice(u, FailoverValue(OfficeOf(u), u.HomeVersion+1))
		}
	}
	return nil
}

// restoreOffice undoes recordOffice after a restore or a failed deletion, so that the user's next move
// changes the office as usual.
func (acc *Accounts) restoreOffice(body domain.Body) []domain.Body {
	var id mesh.ID
	switch c := body.(type) {
	case *domain.DeleteUser:
		id = c.User
	case *domain.RestoreUser:
		id = c.User
	}
	u, ok := acc.d.State.User(id)
	switch {
	case !ok:
		return nil
	case OfficeOf(u) == u.Home:
		return noteOffice(u, "")
	}
	return noteOffice(u, FailoverValue(OfficeOf(u), u.HomeVersion))
}

// joinsHost reports whether setting a user's home to an office ends a failover from a removed office.
func (acc *Accounts) joinsHost(u *domain.User, to mesh.NodeID) bool {
	return to == u.Home && isRemoved(acc.d.State, OfficeOf(u))
}

// rehome assigns a user of a removed office to the office to. The mailbox starts empty unless it, or its
// replica, is already there.
func (acc *Accounts) rehome(ctx context.Context, u *domain.User, to mesh.NodeID) error {
	if acc.joinsHost(u, to) {
		err := acc.CheckOfficeAccess(ctx, OfficeOf(u))
		if err == nil {
			_, err = acc.d.Propose(ctx, &domain.UpdateUser{User: u.ID, Attributes: map[string]string{FailoverAttribute: ""}})
		}
		return err
	}
	if to == u.Home {
		return nil
	}
	isFailover, err := acc.usesReplica(ctx, u, to)
	if err == nil && isFailover {
		err = KeepOffice(ctx, u, acc.d.Propose)
	} else if err == nil {
		err = backup.AwaitRestore(ctx, acc.d.State, u.Home, acc.d.Propose)
	}
	if err == nil {
		_, err = acc.d.Propose(ctx, &domain.SetHome{User: u.ID, Home: to, IfVersion: u.HomeVersion})
	}
	return err
}

// usesReplica reports whether a user of a revoked office would continue from a replica at the office to.
// It returns an error if the replica is at another office.
func (acc *Accounts) usesReplica(ctx context.Context, u *domain.User, to mesh.NodeID) (bool, error) {
	old, ok := acc.d.State.Node(u.Home)
	if !ok {
		return false, nil
	}
	replicated, err := acc.d.CheckRehome(ctx, []*domain.User{u}, old, to)
	return replicated > 0, err
}
