package restore

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/peer"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// This file lists the company's mailboxes that await a restore, and lets an administrator decline it.

// waitQuery selects mailboxes at their home.
type waitQuery struct {
	Mailboxes []mesh.MailboxID `json:"mailboxes"`
	// Machines, unless empty, limits the query to the mailboxes that await the restore of one of them.
	Machines []mesh.NodeID `json:"machines,omitempty"`
	// Releases makes the selected mailboxes accept mail.
	Releases bool `json:"releases,omitempty"`
}

func (q waitQuery) matches(machines []mesh.NodeID) bool {
	return len(q.Machines) == 0 || slices.ContainsFunc(machines, func(id mesh.NodeID) bool { return slices.Contains(q.Machines, id) })
}

// awaitedCall returns the selected mailboxes that were waiting. Its time limit allows for creating thousands of mailboxes.
var awaitedCall = peer.Call[waitQuery, []apitypes.AwaitingMailbox]{Path: "/offices/restore/awaited", From: peer.Candidates,
	MaxBytes: 8 << 20, Timeout: 2 * time.Minute}

// catchUpLimit is how long a home waits to learn of a replacement that the caller has just made.
const catchUpLimit = 3 * time.Second

func (rs *Restorer) serveAwaited(ctx context.Context, _ peer.Caller, q waitQuery) (out []apitypes.AwaitingMailbox, err error) {
	if err := rs.Lifecycle.CheckStarted(); err != nil {
		return nil, err
	}
	state := rs.Company.State()
	isElsewhere := func(m mesh.MailboxID) bool { home, _, _ := state.Home(m); return home != rs.Offices.Self() }
	if slices.ContainsFunc(q.Mailboxes, isElsewhere) {
		limited, cancel := context.WithTimeout(ctx, catchUpLimit)
		defer cancel()
		if err := rs.Company.WaitUntilCaughtUp(limited); err != nil {
			return nil, err
		}
	}
	for _, u := range rs.users(slices.DeleteFunc(q.Mailboxes, isElsewhere)) {
		if _, err := rs.EnsureMailbox(ctx, u.Mailbox); err != nil { // the wait begins when the mailbox is created
			return nil, err
		}
		e, err := readEmptyStart(rs.Store.Rows(), u.Mailbox)
		if err == nil && e.isWaiting() && q.matches(e.Machines) {
			out = append(out, apitypes.AwaitingMailbox{User: u.Address, Office: state.NodeName(e.Machines[0]), Home: rs.Offices.Name()})
			if q.Releases {
				err = rs.endWait(ctx, u.Mailbox, false)
			}
		}
		if err != nil {
			return nil, err
		}
	}
	return out, nil
}

// askHomes sends a query to the homes of those users whose mailboxes it can select.
func (rs *Restorer) askHomes(ctx context.Context, users []*domain.User, q waitQuery) apitypes.AwaitedRestores {
	byHome := map[mesh.NodeID][]mesh.MailboxID{}
	for _, u := range users {
		home, ok := rs.Company.State().Node(u.Home)
		if ok && home.Member() && len(u.Before) > 0 && (q.matches(u.Before) || slices.Contains(q.Machines, u.Home)) {
			byHome[u.Home] = append(byHome[u.Home], u.Mailbox)
		}
	}
	out := apitypes.AwaitedRestores{Mailboxes: []apitypes.AwaitingMailbox{}}
	for _, home := range slices.Sorted(maps.Keys(byHome)) {
		q.Mailboxes = byHome[home]
		found, err := awaitedCall.Local(rs.serveAwaited).Do(ctx, rs.Offices, home, q)
		if err != nil {
			rs.Log.Info("no list of the mailboxes that await a restore", "peer", rs.Company.State().NodeName(home), "err", err)
			out.Unreachable = append(out.Unreachable, rs.Company.State().NodeName(home))
		}
		out.Mailboxes = append(out.Mailboxes, found...)
	}
	slices.SortFunc(out.Mailboxes, func(a, b apitypes.AwaitingMailbox) int {
		return cmp.Or(cmp.Compare(a.Office, b.Office), cmp.Compare(a.User, b.User))
	})
	return out
}

// awaited implements api.AwaitedRestores.
func (rs *Restorer) awaited(ctx context.Context) (apitypes.AwaitedRestores, error) {
	if err := rs.Company.CheckCanAdminister(); err != nil {
		return apitypes.AwaitedRestores{}, err
	}
	return rs.askHomes(ctx, rs.Company.State().Users(), waitQuery{}), nil
}

// findAwaited returns the waiting mailboxes that a request selects, and releases them if releases is set.
func (rs *Restorer) findAwaited(ctx context.Context, r apitypes.RestoreRefusal, releases bool) (out apitypes.AwaitedRestores, err error) {
	if err := rs.Company.CheckCanAdminister(); err != nil {
		return out, err
	}
	users, q := rs.Company.State().Users(), waitQuery{Machines: rs.nodesNamed(r.Office), Releases: releases}
	u, isKnown := rs.Company.State().Login(r.User)
	switch {
	case r.Office == "" && r.User == "":
		return out, apitypes.Errorf(apitypes.Usage, "restore.decline", "Specify the office or the user whose restore you want to decline.")
	case r.Office != "" && len(q.Machines) == 0:
		return out, apitypes.Errorf(apitypes.NotFound, "node.unknown", "There is no office named %s.", r.Office)
	case isKnown:
		users = []*domain.User{u}
	case r.User != "":
		return out, apitypes.Errorf(apitypes.NotFound, "user.unknown", "User %s does not exist.", r.User)
	}
	if out = rs.askHomes(ctx, users, q); len(out.Unreachable) > 0 && len(out.Mailboxes) == 0 {
		return out, away(out.Unreachable[0])
	}
	if r.User != "" || len(out.Mailboxes) > 0 { // one request never both delivers mail and gives up a backup
		return out, nil
	}
	out.NewerBackup, err = rs.findNewer(ctx, q.Machines, releases)
	return out, err
}

// findNewer returns the time of the newer backup of the member among machines, or zero, and releases it if releases is set.
func (rs *Restorer) findNewer(ctx context.Context, machines []mesh.NodeID, releases bool) (time.Time, error) {
	for _, x := range rs.Company.State().Members() {
		if !slices.Contains(machines, x.ID) {
			continue
		}
		at, err := rs.Backups.Newer(ctx, x.ID)
		if err == nil && releases && !at.IsZero() {
			err = rs.Backups.ReleaseNewer(ctx, x.ID, at)
		}
		if errors.Is(err, peer.ErrOffline) {
			err = away(x.Name)
		}
		return at, err
	}
	return time.Time{}, nil
}

// decline implements api.DeclineRestore.
func (rs *Restorer) decline(ctx context.Context, r apitypes.RestoreRefusal) (apitypes.AwaitedRestores, error) {
	out, err := rs.findAwaited(ctx, r, true)
	if err != nil || len(out.Mailboxes) == 0 && out.NewerBackup.IsZero() {
		return out, err
	}
	text := "Declined the restore of the mailboxes of " + out.DescribeUsers()
	if !out.NewerBackup.IsZero() {
		text = "Declined the restore of the newer backup of " + r.Office
	}
	rs.Log.Warn("restore declined", "office", r.Office, "user", r.User, "mailboxes", len(out.Mailboxes))
	if err := rs.Company.RecordAudit(ctx, text); err != nil {
		rs.Log.Warn("could not add a declined restore to the audit log", "err", err) // it has taken effect already
	}
	return out, nil
}

func (rs *Restorer) confirmDecline(ctx context.Context, r apitypes.RestoreRefusal) (apitypes.Confirmation, error) {
	list, err := rs.findAwaited(ctx, r, false)
	if err == nil && !list.NewerBackup.IsZero() {
		return apitypes.Confirmf("The next backup of %s will replace the newer one (backup time: %s). "+
			"Mail that only this backup has may be lost permanently.", r.Office, apitypes.FormatTime(list.NewerBackup, rs.Company.Now())).
			WithAction("Resume backups"), nil
	}
	if err != nil || len(list.Mailboxes) == 0 {
		return apitypes.Confirmation{}, err
	}
	return apitypes.Confirmf("The queued mail for %s will be delivered before the backup is restored.", list.DescribeUsers()).
		WithLine("Forwarding and rules will not apply to it, and posts to mailing lists will not reach the former members.").
		WithLine("Rooms will accept requests for times that were already booked.").
		WithLine("You can still restore the backup later.").
		WithAction("Deliver without a restore").WithSuccess("The queued mail is being delivered."), nil
}
