package confirm

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// living says who has a mailbox at a node: "15 people and 1 room".
func (qs *Builder) living(node mesh.NodeID) string {
	people, rooms := 0, 0
	for _, u := range qs.h.Company.State().Users() {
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

// standing says how large an office is, and whether it is there.
func (qs *Builder) standing(ctx context.Context, x *domain.Node) string {
	if !qs.h.Offices.IsOnline(x.ID) {
		return fmt.Sprintf("%s has %s and is unreachable.", x.Name, qs.living(x.ID))
	}
	mail, sizes := int64(0), qs.d.MailboxSizes(ctx)
	for _, u := range qs.h.Company.State().Users() {
		if u.Home == x.ID {
			mail += sizes[u.Mailbox.String()]
		}
	}
	if mail == 0 {
		return fmt.Sprintf("%s has %s and is online.", x.Name, qs.living(x.ID))
	}
	return fmt.Sprintf("%s has %s with %s of mail and is online.", x.Name, qs.living(x.ID), apitypes.FormatSize(mail))
}

func (qs *Builder) office(name string) (*domain.Node, error) {
	if err := qs.h.Company.CheckCanAdminister(); err != nil {
		return nil, err
	}
	return qs.h.Company.NodeByName(name)
}

// RevokeNode returns the confirmation shown before an office's access is revoked (api.RevokeNode).
func (qs *Builder) RevokeNode(ctx context.Context, name string) (apitypes.Confirmation, error) {
	x, err := qs.office(name)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	q := apitypes.Confirmation{
		Text: qs.standing(ctx, x) + " Once its access is revoked, the office will accept no new mail, and its users will be unable " +
			"to send or receive messages. The other offices will queue mail for these users until the office rejoins or is replaced.",
		ActionLabel: "Revoke " + x.Name, RequiredInput: x.Name,
		SuccessMessage: "Access for " + x.Name + " was revoked. Mail for its users is queued until the office rejoins or is replaced.",
	}
	if qs.h.Offices.IsOnline(x.ID) {
		q.Lines = append(q.Lines, "Revoke an office's access only if its machine is stolen or broken. "+
			"To retire an office, decommission it instead, which moves its users and their mail first.")
	}
	if qs.lastMX(x) {
		q.Lines = append(q.Lines, qs.noMX(x))
	}
	effects, err := qs.d.Replicas.DescribeRevocation(ctx, x)
	q.Lines = slices.Concat(q.Lines, effects, qs.d.DescribeAccessRules(x.ID))
	return q, err
}

// RemoveNode returns the confirmation shown before an office is decommissioned (api.RemoveNode).
func (qs *Builder) RemoveNode(ctx context.Context, name string) (apitypes.Confirmation, error) {
	x, err := qs.office(name)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	q := apitypes.Confirmation{Text: "No mailboxes are hosted at " + x.Name +
		". The office will be permanently decommissioned, and its machine can then be shut down.",
		ActionLabel:    "Close " + x.Name,
		SuccessMessage: x.Name + " was decommissioned, and its machine can be shut down. Remove the office's DNS records."}
	if len(qs.deletedUsers(x)) > 0 {
		q.Text = "No active users are hosted at " + x.Name +
			". The office will be permanently decommissioned, and its machine can then be shut down."
	}
	if _, home := qs.h.Company.State().UserCount(x.ID); home > 0 {
		q.Text = qs.standing(ctx, x) + " The mailboxes will first be moved to another office while users keep working. " +
			"This office will then be permanently decommissioned, and its machine can be shut down."
	}
	if qs.lastMX(x) {
		q.Lines = append(q.Lines, qs.noMX(x))
	}
	effects, err := qs.removalEffects(ctx, x)
	q.Lines = slices.Concat(q.Lines, effects, qs.d.Replicas.DescribeReplicaLoss(x), qs.d.DescribeAccessRules(x.ID))
	return q, err
}

// lastMX reports whether mail from outside comes in at x only.
func (qs *Builder) lastMX(x *domain.Node) bool {
	return x.MX && !slices.ContainsFunc(qs.h.Company.State().Members(), func(o *domain.Node) bool { return o.ID != x.ID && o.MX })
}

// noMX says what it means when lastMX ends.
func (qs *Builder) noMX(x *domain.Node) string {
	return fmt.Sprintf("%s is the only office that accepts mail from the Internet. Without it, external senders cannot reach %s.", x.Name,
		cmp.Or(qs.h.Company.Name(), "the company"))
}

// ChangeNode returns the confirmation for api.ChangeNode. Confirmation is required if the company
// would stop receiving mail from the Internet, if users could no longer send external mail, if the
// office could no longer store its replicas, or if users' mailboxes would be replaced.
func (qs *Builder) ChangeNode(ctx context.Context, r apitypes.NodeChange) (q apitypes.Confirmation, err error) {
	x, err := qs.office(r.Name)
	if err != nil {
		return q, err
	}
	add := func(text, do, done string) {
		if q.Text == "" {
			q.Text, q.ActionLabel, q.SuccessMessage = text, do, done
			return
		}
		q.Lines = append(q.Lines, text)
		q.ActionLabel, q.SuccessMessage = "Change "+x.Name, "The settings for "+x.Name+" were saved."
	}
	mx := r.MX
	if mx == nil {
		mx = r.Candidate // each candidate has an MX record
	}
	if mx != nil && !*mx && qs.lastMX(x) {
		add(qs.noMX(x), "Stop accepting external mail", "No office accepts mail from the Internet.")
	}
	if r.Candidate != nil && !*r.Candidate {
		for _, text := range qs.d.Replicas.DescribeReplicaLoss(x) {
			add(text, "Change "+x.Name, "The settings for "+x.Name+" were saved.")
		}
	}
	if r.Outbound != nil && mesh.Outbound(*r.Outbound) == mesh.OutboundNone && qs.d.Outbound(x.ID) != mesh.OutboundNone {
		text := fmt.Sprintf("Users at the office %s will no longer be able to send external mail. This affects %s.", x.Name, qs.living(x.ID))
		if !slices.ContainsFunc(qs.h.Company.State().Members(), func(o *domain.Node) bool {
			return o.ID != x.ID && o.Candidate() && qs.d.Outbound(o.ID) != mesh.OutboundNone
		}) {
			text = fmt.Sprintf("%s is the only office that sends mail to the Internet. Without it, no user in the company can send external mail.",
				x.Name)
		}
		add(text, "Stop sending external mail", x.Name+" no longer sends external mail.")
	}
	for _, old := range qs.h.Company.State().Nodes() {
		_, home := qs.h.Company.State().UserCount(old.ID)
		if r.Replaces != "" && !old.Member() && home > 0 && strings.EqualFold(old.Name, r.Replaces) {
			text, err := qs.describeReplacement(ctx, old, x)
			if err != nil {
				return q, err
			}
			add(text, fmt.Sprintf("Use %s to replace %s", x.Name, old.Name), fmt.Sprintf("Users from %s are now hosted at %s.", old.Name, x.Name))
			q.Lines = slices.Concat(q.Lines, qs.groupEffects(old), qs.d.DescribeAccessRules(old.ID))
		}
	}
	return q, nil
}

// describeReplacement says which mailboxes the users of a revoked office get at the office that replaces it.
func (qs *Builder) describeReplacement(ctx context.Context, old, by *domain.Node) (string, error) {
	users := slices.DeleteFunc(qs.h.Company.State().Users(), func(u *domain.User) bool { return u.Home != old.ID })
	replicated, err := qs.d.Replicas.CheckRehome(ctx, users, old, by.ID)
	if err != nil {
		return "", err
	}
	var sentences []string
	empty := qs.living(old.ID)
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
	return strings.Join(sentences, " "), nil
}
