package accounts

import (
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/users/references/binding"
	"posthouse/appliance/users/sharing"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// references declares the references in the company configuration.
func (acc *Accounts) references() *part.References {
	return &part.References{
		Kinds: []apitypes.ReferenceKind{apitypes.RefSendAs, apitypes.RefAlias, apitypes.RefGroupMember, apitypes.RefGroupOwner,
			apitypes.RefSharedMailbox, apitypes.RefFolderShare, apitypes.RefSendingDevice, apitypes.RefRoomGroup, apitypes.RefCatchAll,
			apitypes.RefPostmaster, apitypes.RefPlannedSuccessor},
		InCompany: acc.listReferences,
		Remove:    func(ctx context.Context, r part.Reference) error { return acc.changeReference(ctx, r, nil) },
		Transfer:  acc.changeReference,
	}
}

// toAddress returns a removable reference to an address that is stored as text.
func toAddress(kind apitypes.ReferenceKind, holder mesh.ID, address string) part.Reference {
	r := part.Reference{HolderID: holder}
	r.Kind, r.ID, r.Target, r.CanRemove = kind, address, address, true
	return r
}

// toTarget is like toAddress for a target that may be stored as an ID.
func toTarget(kind apitypes.ReferenceKind, holder mesh.ID, t domain.Target) part.Reference {
	r := toAddress(kind, holder, t.Address)
	if t.Address == "" {
		r.ID, r.TargetID = t.ID.String(), t.ID
	}
	return r
}

func (acc *Accounts) listReferences() (all []part.Reference) {
	state := acc.state
	for _, u := range state.Selected(withReferences) {
		all = append(all, acc.userReferences(u)...)
	}
	for _, g := range state.Groups() {
		isEditable, active := acc.byHand(g) == nil, 0
		for _, t := range g.Members {
			if acc.receivesMail(t) {
				active++
			}
		}
		for _, t := range g.Members {
			r := toTarget(apitypes.RefGroupMember, g.ID, t)
			r.CanRemove, r.CanTransfer, r.IsSolelyResponsible = isEditable, isEditable, isEditable && active == 1 && acc.receivesMail(t)
			all = append(all, r)
		}
		if g.Owner != "" {
			r := toAddress(apitypes.RefGroupOwner, g.ID, g.Owner)
			r.CanTransfer = true
			all = append(all, r)
		}
	}
	for _, a := range state.Aliases() {
		for _, t := range a.Targets {
			r := toTarget(apitypes.RefAlias, a.ID, t)
			r.CanTransfer = true
			all = append(all, r)
		}
	}
	for _, d := range state.AllDevices() {
		for _, sender := range d.Senders {
			r := toAddress(apitypes.RefSendingDevice, mesh.ID{}, unparkSender(sender))
			r.ID, r.Label = d.ID.String()+"/"+sender, d.Name
			all = append(all, r)
		}
	}
	for _, d := range state.LocalDomains() {
		if address := CatchAll.For(d.ID.String()).Get(state); address != "" {
			r := toAddress(apitypes.RefCatchAll, mesh.ID{}, address)
			r.ID, r.Label, r.IsSolelyResponsible, r.CanTransfer = d.ID.String(), d.Name, true, true
			all = append(all, r)
		}
	}
	if id := state.Settings().Postmaster; !id.IsZero() {
		r := toTarget(apitypes.RefPostmaster, mesh.ID{}, domain.Target{ID: id})
		r.CanRemove, r.CanTransfer = false, true
		all = append(all, r)
	}
	return all
}

// receivesMail reports whether a member still exists.
func (acc *Accounts) receivesMail(t domain.Target) bool {
	return t.Address != "" || binding.PrimaryAddress(acc.state, t.ID) != ""
}

// withReferences are the users for whom userReferences may return any.
var withReferences = domain.Select(func(u *domain.User) bool {
	_, isLeaving := chosenFor(u)
	_, isShared := sharing.MailboxOf(u)
	return len(u.SendAs) > 0 || roomGroup.Of(u) != "" || isLeaving || isShared || len(sharing.FoldersOf(u)) > 0
})

func (acc *Accounts) userReferences(u *domain.User) (all []part.Reference) {
	for _, address := range u.SendAs {
		r := toAddress(apitypes.RefSendAs, u.ID, address)
		r.Paused = u.Disabled
		all = append(all, r)
	}
	if group := roomGroup.Of(u); group != "" {
		all = append(all, toAddress(apitypes.RefRoomGroup, u.ID, group))
	}
	if c, ok := chosenFor(u); ok && c.MailTo != "" {
		r := toAddress(apitypes.RefPlannedSuccessor, u.ID, c.MailTo)
		r.IsSolelyResponsible, r.CanTransfer = true, true
		all = append(all, r)
	}
	if box, ok := sharing.MailboxOf(u); ok {
		only := acc.onlyActiveUser(box.Members)
		for i, id := range slices.Concat(box.Members, box.Readers) {
			r := toTarget(apitypes.RefSharedMailbox, u.ID, domain.Target{ID: id})
			r.CanWrite, r.IsSolelyResponsible, r.CanTransfer = i < len(box.Members), i < len(box.Members) && id == only, true
			all = append(all, r)
		}
	}
	for _, f := range sharing.FoldersOf(u) {
		for i, id := range slices.Concat(f.Members, f.Readers) {
			r := toTarget(apitypes.RefFolderShare, u.ID, domain.Target{ID: id})
			r.ID, r.Label, r.CanWrite = folderShareID(f, id), f.Name, i < len(f.Members)
			all = append(all, r)
		}
	}
	return all
}

func folderShareID(f sharing.Folder, with mesh.ID) string {
	return strconv.FormatUint(uint64(f.UIDValidity), 10) + "/" + with.String()
}

// activeUsers returns the users who can sign in among the given users and groups.
func (acc *Accounts) activeUsers(ids []mesh.ID) map[mesh.ID]bool {
	active := map[mesh.ID]bool{}
	for _, id := range ids {
		for _, u := range sharing.ExpandUsers(acc.state, id) {
			if acc.CanTakeOver(u) {
				active[u.ID] = true
			}
		}
	}
	return active
}

// onlyActiveUser returns the user on whom access through ids depends: the only one who can sign in
// or, if no one can, the only one who is listed. Otherwise it returns zero.
func (acc *Accounts) onlyActiveUser(ids []mesh.ID) (only mesh.ID) {
	active := acc.activeUsers(ids)
	if len(active) == 0 && len(ids) == 1 {
		return ids[0]
	}
	for id := range active {
		if len(active) == 1 {
			only = id
		}
	}
	return only
}

// changeReference points a reference at another user, or removes it if to is nil.
func (acc *Accounts) changeReference(ctx context.Context, r part.Reference, to *domain.User) error {
	if to != nil && to.ID == r.HolderID {
		return apitypes.Errorf(apitypes.Usage, "reference.successor", "Choose a user other than %s.", to.Address)
	}
	if r.Kind == apitypes.RefPostmaster {
		if err := acc.checkMayChangePostmaster(ctx); err != nil {
			return err
		}
	}
	if r.Kind == apitypes.RefRoomGroup { // rooms are not an office administrator's to change
		if err := acc.CheckOfficeAccess(ctx, 0); err != nil {
			return err
		}
	}
	_, err := acc.h.Company.Update(ctx, func() (domain.Body, error) { return acc.referenceCommand(r, to) })
	return err
}

// replaced returns list without old and, unless to is the zero value, with to.
func replaced[T comparable](list []T, old, to T) []T {
	var none T
	list = slices.DeleteFunc(slices.Clone(list), func(x T) bool { return x == old })
	if to != none && !slices.Contains(list, to) {
		list = append(list, to)
	}
	return list
}

func (acc *Accounts) referenceCommand(r part.Reference, to *domain.User) (domain.Body, error) {
	state := acc.state
	var next domain.Target
	var address string
	if to != nil {
		next.ID, address = to.ID, to.Address
	}
	old := domain.Target{Address: r.ID}
	if id, err := mesh.ParseID(r.ID); err == nil {
		old = domain.Target{ID: id}
	}
	if u, ok := state.User(r.HolderID); ok {
		return acc.userReferenceCommand(u, r, next.ID, address)
	}
	if g, ok := state.Group(r.HolderID); ok && r.Kind == apitypes.RefGroupOwner {
		changed := *g
		changed.Owner = address
		return &domain.PutGroup{Group: changed}, nil
	} else if ok {
		return &domain.ChangeMembers{Group: g.ID, Remove: []domain.Target{old}, Add: replaced(nil, old, next)}, nil
	}
	if a, ok := state.Alias(r.HolderID); ok {
		changed := *a
		if changed.Targets = replaced(a.Targets, old, next); len(changed.Targets) == 0 {
			return &domain.DeleteAlias{ID: a.ID}, nil
		}
		return &domain.PutAlias{Alias: changed}, nil
	}
	switch r.Kind {
	case apitypes.RefCatchAll:
		return CatchAll.For(r.ID).Command(address), nil
	case apitypes.RefPostmaster:
		return &domain.SetSettings{Postmaster: &next.ID}, nil
	case apitypes.RefSendingDevice:
		if d := acc.device(r.Label); d != nil {
			changed := *d
			_, sender, _ := strings.Cut(r.ID, "/")
			if changed.Senders = replaced(d.Senders, sender, ""); len(changed.Senders) == 0 {
				return &domain.DeleteDevice{ID: d.ID}, nil
			}
			return &domain.PutDevice{Device: changed}, nil
		}
	}
	return nil, apitypes.Errorf(apitypes.NotFound, "reference.unknown", "This entry no longer exists or has been changed.")
}

// userReferenceCommand is referenceCommand for a reference that a user, room or shared mailbox holds.
func (acc *Accounts) userReferenceCommand(u *domain.User, r part.Reference, to mesh.ID, toAddress string) (domain.Body, error) {
	c := &domain.UpdateUser{User: u.ID}
	switch r.Kind {
	case apitypes.RefSendAs:
		rest := replaced(u.SendAs, r.ID, "")
		c.SendAs = &rest
	case apitypes.RefRoomGroup:
		c.Attributes = map[string]string{roomGroup.Name: ""}
	case apitypes.RefPlannedSuccessor:
		plan, _ := chosenFor(u)
		plan.MailTo = toAddress
		b, err := json.Marshal(plan)
		c.Attributes = map[string]string{chosenAttribute.Name: string(b)}
		return c, err
	case apitypes.RefSharedMailbox:
		box, _ := sharing.MailboxOf(u)
		if r.CanWrite {
			box.Members, box.Readers = replaced(box.Members, r.TargetID, to), replaced(box.Readers, to, mesh.ID{})
		} else {
			box.Readers = replaced(box.Readers, r.TargetID, to)
		}
		c.Attributes = box.Attributes()
	case apitypes.RefFolderShare:
		folders := sharing.FoldersOf(u)
		for i, f := range folders {
			if folderShareID(f, r.TargetID) == r.ID {
				folders[i].Members, folders[i].Readers = replaced(f.Members, r.TargetID, to), replaced(f.Readers, r.TargetID, to)
			}
		}
		text, err := sharing.FormatFolders(folders)
		c.Attributes = map[string]string{sharing.FoldersAttribute.Name: text}
		return c, err
	}
	return c, nil
}
