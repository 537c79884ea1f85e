package davd

import (
	"errors"
	"net/http"

	"posthouse/mailstore/calendars"
	"posthouse/mesh"
)

// Conditions of our own in refusals that concern private events and tasks.
const (
	// PrivateCondition means that the item is private, or is a series with a private occurrence.
	PrivateCondition = "private-item"
	// MarkPrivateCondition means that a colleague tried to store a private item.
	MarkPrivateCondition = "private-not-allowed"
)

// redactedSuffix ends the sync token and the CTag of a calendar whose private items are hidden from the user. Both therefore
// change when the user gains or loses access to the details, also on an upgrade from a version that showed them to all writers.
const redactedSuffix = "-r"

// setObject sets the resource's object as the user may read it. Filters, sizes and ETags all derive from this copy.
func (r *resource) setObject(o *calendars.Object) {
	if r.obj = o; r.hidesPrivate {
		r.obj, r.isRedacted = o.ForColleagues()
	}
}

// colleague returns the value for calendars.Write.Colleague.
func (r *resource) colleague() mesh.MailboxID {
	if r.hidesPrivate {
		return r.who.Mailbox
	}
	return mesh.MailboxID{}
}

// sender returns the value for calendars.Write.Sender. The members of a shared mailbox act as the mailbox, as in mail.
func (r *resource) sender() calendars.Member {
	if r.colleague().IsZero() {
		return calendars.Member{}
	}
	return calendars.Member{Address: r.who.Address, Name: r.who.Name}
}

// changedObjects is like calendars.Store.Changes. If isOtherView is true, the client's copies of private items are outdated too.
func (s *Server) changedObjects(t *resource, since uint64, isOtherView bool) (changed []*calendars.Object, gone []string, err error) {
	changed, gone, err = s.d.Store.Changes(t.owner, t.id, since)
	if err != nil || !isOtherView {
		return changed, gone, err
	}
	changed = nil
	err = s.d.Store.Objects(t.owner, t.id, func(o *calendars.Object) bool {
		if o.Rev > since || calendars.HasClass(o.Data) {
			changed = append(changed, o)
		}
		return true
	})
	return changed, gone, err
}

// explainPrivate turns the store's errors about private items into refusals, and returns other errors unchanged.
func explainPrivate(err error) error {
	condition := func(name string) string { return `<p:` + name + ` xmlns:p="urn:x-posthouse:dav"/>` }
	switch {
	case errors.Is(err, calendars.ErrPrivate):
		return refuse(http.StatusForbidden, "<d:need-privileges/>"+condition(PrivateCondition)+
			description("Only the calendar's owner can change or delete a private item, or a series that includes one."))
	case errors.Is(err, calendars.ErrMarkPrivate): // without need-privileges, so that no client takes the calendar for read-only
		return refuse(http.StatusForbidden, condition(MarkPrivateCondition)+
			description("Only the calendar's owner can make an item private. Save it as public, or in your own calendar."))
	case errors.Is(err, calendars.ErrNotShared):
		return refuse(http.StatusForbidden, "<d:need-privileges/>"+
			description("The owner already has this item in a calendar that you cannot edit."))
	case errors.Is(err, calendars.ErrRedacted): // this status makes clients fetch the item again
		return refuse(http.StatusPreconditionFailed,
			description("This is a copy of a private item without its details. Synchronize the calendar and try again."))
	}
	return err
}
