package confirm

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"posthouse/appliance/cluster/diskrules"
	"posthouse/appliance/cluster/replacement"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/diskstate"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// describeHosted counts the mailboxes at an office, as in "15 users and 1 room".
func (b *Builder) describeHosted(node mesh.NodeID) string {
	people, rooms := 0, 0
	for _, u := range b.h.Company.State().Users() {
		if u.Home != node {
			continue
		}
		if _, room := accounts.RoomOf(u); room {
			rooms++
		} else {
			people++
		}
	}
	text := apitypes.Pluralize(people, "user", "users")
	if rooms > 0 {
		text += " and " + apitypes.Pluralize(rooms, "room", "rooms")
	}
	return text
}

// describeOffice states the size of an office and whether it is online.
func (b *Builder) describeOffice(ctx context.Context, x *domain.Node) *phrase.Message {
	if !b.h.Offices.IsOnline(x.ID) {
		return phrase.New("%s has %s and is unreachable.", x.Name, b.describeHosted(x.ID))
	}
	mail, sizes := int64(0), b.d.MailboxSizes(ctx)
	for _, u := range b.h.Company.State().Users() {
		if u.Home == x.ID {
			mail += sizes[u.Mailbox.String()]
		}
	}
	if mail == 0 {
		return phrase.New("%s has %s and is online.", x.Name, b.describeHosted(x.ID))
	}
	return phrase.New("%s has %s with %s of mail and is online.", x.Name, b.describeHosted(x.ID), apitypes.FormatSize(mail))
}

func (b *Builder) office(name string) (*domain.Node, error) {
	if err := b.h.Company.CheckCanAdminister(); err != nil {
		return nil, err
	}
	return b.h.Company.NodeByName(name)
}

// RevokeNode returns the confirmation shown before an office's access is revoked (api.RevokeNode).
func (b *Builder) RevokeNode(ctx context.Context, name string) (apitypes.Confirmation, error) {
	x, err := b.office(name)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	q := apitypes.Confirmf("%v Once its access is revoked, the office will accept no new mail, and its users will be unable "+
		"to send or receive messages. The other offices will queue mail for these users until the office rejoins or is replaced.",
		b.describeOffice(ctx, x)).WithAction("Revoke %s", x.Name).
		WithSuccess("Access for %s was revoked. Mail for its users is queued until the office rejoins or is replaced.", x.Name)
	if !slices.ContainsFunc(b.h.Company.State().Users(), func(u *domain.User) bool {
		_, isRoom := accounts.RoomOf(u)
		return u.Home == x.ID && !isRoom
	}) {
		q = q.WithText("%v Once its access is revoked, the other offices will refuse its connections.", b.describeOffice(ctx, x)).
			WithSuccess("Access for %s was revoked.", x.Name)
	}
	q.RequiredInput = x.Name
	if b.h.Offices.IsOnline(x.ID) {
		q.Lines = append(q.Lines, "Revoke an office's access only if its machine is stolen or broken. "+
			"To retire an office, decommission it instead, which moves its users and their mail first.")
	}
	if b.isLastMX(x) {
		q = q.WithLine("%v", b.describeLastMX(x))
	}
	effects, err := b.d.Replicas.DescribeRevocation(ctx, x)
	q.Lines = slices.Concat(q.Lines, effects, b.d.DescribeAccessRules(x.ID))
	return q, err
}

// RemoveNode returns the confirmation shown before an office is decommissioned (api.RemoveNode).
func (b *Builder) RemoveNode(ctx context.Context, name string) (apitypes.Confirmation, error) {
	return b.confirmRemoval(ctx, name, false)
}

// RemoveNodeWithoutBackups returns the confirmation for api.RemoveNodeWithoutBackups.
func (b *Builder) RemoveNodeWithoutBackups(ctx context.Context, name string) (apitypes.Confirmation, error) {
	return b.confirmRemoval(ctx, name, true)
}

func (b *Builder) confirmRemoval(ctx context.Context, name string, givesUpBackups bool) (apitypes.Confirmation, error) {
	x, err := b.office(name)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	if err := diskrules.CheckRole(b.h.Company.State(), x, false); err != nil {
		return apitypes.Confirmation{}, err
	}
	q := apitypes.Confirmf("No mailboxes are hosted at %s. "+
		"The office will be permanently decommissioned, and its machine can then be shut down.", x.Name).WithAction("Close %s", x.Name).
		WithSuccess("%s was decommissioned, and its machine can be shut down. Remove the office's DNS records.", x.Name)
	if len(b.deletedUsers(x)) > 0 {
		q = q.WithText("No active users are hosted at %s. "+
			"The office will be permanently decommissioned, and its machine can then be shut down.", x.Name)
	}
	if _, home := b.h.Company.State().UserCount(x.ID); home > 0 {
		q = q.WithText("%v The mailboxes will first be moved to another office while users keep working. "+
			"This office will then be permanently decommissioned, and its machine can be shut down.", b.describeOffice(ctx, x))
	}
	if b.isLastMX(x) {
		q = q.WithLine("%v", b.describeLastMX(x))
	}
	effects, err := b.removalEffects(ctx, x, givesUpBackups)
	q.Lines = slices.Concat(q.Lines, effects, b.d.Replicas.DescribeReplicaLoss(x), b.d.DescribeAccessRules(x.ID))
	return q, err
}

// isLastMX reports whether x is the only office that accepts mail from the Internet.
func (b *Builder) isLastMX(x *domain.Node) bool {
	return x.MX && !slices.ContainsFunc(b.h.Company.State().Members(), func(o *domain.Node) bool { return o.ID != x.ID && o.MX })
}

// describeLastMX describes the effect of losing that office.
func (b *Builder) describeLastMX(x *domain.Node) *phrase.Message {
	return phrase.New("%s is the only office that accepts mail from the Internet. Without it, external senders cannot reach %s.", x.Name,
		cmp.Or(b.h.Company.Name(), "the company"))
}

// ChangeNode returns the confirmation for api.ChangeNode. Confirmation is required if the company
// would stop receiving mail from the Internet, if users could no longer send external mail, if the
// office could no longer store its replicas, or if users' mailboxes would be replaced.
func (b *Builder) ChangeNode(ctx context.Context, r apitypes.NodeChange) (q apitypes.Confirmation, err error) {
	x, err := b.office(r.Name)
	if err != nil {
		return q, err
	}
	change, saved := phrase.New("Change %s", x.Name), phrase.New("The settings for %s were saved.", x.Name)
	add := func(text, action, success *phrase.Message) {
		if q.Text == "" {
			q = apitypes.Confirmf("%v", text).WithAction("%v", action).WithSuccess("%v", success)
		} else {
			q = q.WithLine("%v", text).WithAction("%v", change).WithSuccess("%v", saved)
		}
	}
	if r.Host != nil {
		if q, err = b.confirmNewHost(ctx, x, *r.Host); err != nil {
			return q, err
		}
	}
	mx := r.MX
	if mx == nil {
		mx = r.Candidate // each candidate has an MX record
	}
	if mx != nil && !*mx && b.isLastMX(x) {
		add(b.describeLastMX(x), phrase.New("Stop accepting external mail"), phrase.New("No office accepts mail from the Internet."))
	}
	if r.Candidate != nil && !*r.Candidate {
		for _, text := range b.d.Replicas.DescribeReplicaLoss(x) {
			add(phrase.For(text), change, saved)
		}
	}
	if r.Candidate != nil && *r.Candidate && diskstate.CanLock(b.h.Company.State(), x.ID) {
		add(describeKeyOnDisk(x.Name), change, saved)
	}
	if r.Outbound != nil && mesh.Outbound(*r.Outbound) == mesh.OutboundNone && b.d.Outbound(x.ID) != mesh.OutboundNone {
		text := phrase.New("Users at the office %s will no longer be able to send external mail. This affects %s.", x.Name,
			b.describeHosted(x.ID))
		if !slices.ContainsFunc(b.h.Company.State().Members(), func(o *domain.Node) bool {
			return o.ID != x.ID && o.Candidate() && b.d.Outbound(o.ID) != mesh.OutboundNone
		}) {
			text = phrase.New("%s is the only office that sends mail to the Internet. Without it, no user in the company can send external mail.",
				x.Name)
		}
		add(text, phrase.New("Stop sending external mail"), phrase.New("%s no longer sends external mail.", x.Name))
	}
	if r.Replaces == "" {
		return q, nil
	}
	plan, err := replacement.Plan(b.h.Company.State(), r.Replaces, x)
	for _, step := range plan {
		sentences, lines, err := b.describeReplacement(ctx, step, x)
		if err != nil {
			return q, err
		}
		if len(sentences) > 0 {
			add(phrase.For(strings.Join(sentences, " ")), phrase.New("Use %s to replace %s", x.Name, step.Old.Name),
				phrase.New("%s has replaced %s.", x.Name, step.Old.Name))
			q.Lines = append(q.Lines, lines...)
			q.IsIrreversible = true
		}
	}
	return q, err
}

// describeKeyOnDisk warns before an encrypted office becomes a candidate.
func describeKeyOnDisk(office string) *phrase.Message {
	return phrase.New("%s is encrypted. As a master candidate, it keeps its whole key on its disk, so a thief can read that disk.", office)
}

// describeReplacement says which mailboxes the users of a revoked office get at the office that replaces it, and what happens
// to their groups and rules. It returns the main sentences and further lines.
func (b *Builder) describeReplacement(ctx context.Context, r replacement.Step, by *domain.Node) (sentences, lines []string, err error) {
	state, old, replicated := b.h.Company.State(), r.Old, 0
	users := slices.DeleteFunc(state.Users(), func(u *domain.User) bool { return u.Home != old.ID })
	if r.HasMailboxes {
		if replicated, err = b.d.Replicas.CheckRehome(ctx, users, old, by.ID); err != nil {
			return nil, nil, err
		}
	}
	empty := b.describeHosted(old.ID)
	if replicated > 0 {
		text := fmt.Sprintf("%s from %s will be recovered from replicas at the office %s.",
			apitypes.Pluralize(replicated, "mailbox", "mailboxes"), old.Name, by.Name)
		sentences, empty = append(sentences, text), apitypes.Pluralize(len(users)-replicated, "user", "users")
	}
	if replicated < len(users) {
		text := fmt.Sprintf("New, empty mailboxes will be created at the office %s for %s from %s. "+
			"To recover the old mail, restore a backup or let the old machine rejoin.", by.Name, empty, old.Name)
		sentences = append(sentences, text)
	}
	if diskrules.WasEncrypted(state, old.ID) && !diskstate.IsEncrypted(state, by.ID) {
		lines = append(lines, phrase.New("The disk of %s was encrypted, but that of %s is not.", old.Name, by.Name).String())
	}
	switch {
	case r.Inherits:
		text := fmt.Sprintf("%s will inherit the users, automatic groups, access rules, administrators and settings of %s.", by.Name, old.Name)
		sentences = append(sentences, text)
	case replicated < len(users) && state.CurrentOffice(old.ID) != by.ID:
		lines = slices.Concat(lines, b.groupEffects(old), b.d.DescribeAccessRules(old.ID))
		for _, g := range accounts.OfficeGroups(state, by.ID) {
			text := fmt.Sprintf("Users who get a new mailbox at the office %s will join the group %s.", by.Name, g.Address)
			lines = append(lines, text)
		}
	}
	return sentences, lines, nil
}
