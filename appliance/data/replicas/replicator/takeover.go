package replicator

import (
	"context"
	"fmt"
	"slices"

	"posthouse/appliance/core/takeover"
	"posthouse/appliance/data/replicas/arrival"
	"posthouse/appliance/users/accounts"
	"posthouse/mailstore"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// TakeOver prepares a complete replica, whose record is a, to become the live mailbox in a failover. It
// records the takeover, advances the UIDs and mod-sequences, calls release to make the mailbox
// writable, and runs OnTakeover. version is the user's domain.User.HomeVersion after the failover.
// TakeOver implements mailboxmove.Deps.TakeOver, and can be repeated after a failure at any step.
func (r *Replicator) TakeOver(ctx context.Context, m mesh.MailboxID, a arrival.Record, version uint64, release func()) error {
	mb, err := r.Store.Mail().Mailbox(m)
	if err != nil {
		return fmt.Errorf("open the replica of %s: %w", m, err)
	}
	record, err := r.recordTakeover(ctx, mb, a, version)
	if err != nil {
		return fmt.Errorf("record the takeover of %s: %w", m, err)
	}
	if err := mb.RaiseEpoch(ctx, record.Epoch); err != nil {
		return fmt.Errorf("raise the UIDVALIDITYs of %s: %w", m, err)
	}
	if err := mb.JumpAhead(ctx, &record.Position); err != nil {
		return fmt.Errorf("advance the counters of %s: %w", m, err)
	}
	release()
	if err := r.OnTakeover(ctx, m, record); err != nil {
		return err
	}
	r.Log.Info("a replica has become the live mailbox", "mailbox", m.String(), "from", r.Company.State().NodeName(record.From), "gap",
		record.Gap())
	return nil
}

// recordTakeover stores what the replica has, or returns the record of an earlier attempt, after which
// the mailbox may have changed.
func (r *Replicator) recordTakeover(
	ctx context.Context, mb *mailstore.Mailbox, a arrival.Record, version uint64,
) (*takeover.Record, error) {
	m := mb.ID()
	records, err := takeover.List(r.Store.Rows(), m)
	if err != nil {
		return nil, err
	}
	// The home's rounds can write such a record too, so only the local mark shows that this office did.
	if i := slices.IndexFunc(records, func(x takeover.Record) bool { return x.Version == version }); i >= 0 && a.TakingOver == version {
		return &records[i], nil
	}
	record := &takeover.Record{From: a.From, Version: version, At: r.Now().Unix(), AsOf: r.asOf(m, a), Mark: a.Replica.Mark}
	record.Epoch = r.epochAfterFork(a)
	if record.Position, err = mb.Extent(a.Replica.Position); err != nil {
		return nil, err
	}
	record.Behind = a.Replica.Position.Behind(&record.Position)
	if from, ok := r.Company.State().Node(a.From); ok {
		record.RevokedKeys = len(from.RevokedKeys)
	}
	record.FolderNames = mb.FolderNames()
	if u, ok := r.Company.State().UserByMailbox(m); ok {
		record.CredVersion = u.CredVersion
		_, record.IsUnderReview = accounts.SecuringOf(u)
	}

	// The mailbox's own space is still held.
	if err := r.Store.Rows().Update(ctx, takeover.RowPrefix(m), func(t *rows.Tx) error {
		t.Removal() // users must be able to read their mail on a full disk too
		return takeover.Put(t, m, record)
	}); err != nil {
		return nil, err
	}
	a.TakingOver = version
	return record, r.Moves.SaveReplicas(ctx, map[mesh.MailboxID]arrival.Record{m: a})
}

// epochAfterFork returns takeover.Record.Epoch for a replica.
func (r *Replicator) epochAfterFork(a arrival.Record) uint32 {
	rollbacks := uint64(0)
	if now := r.incarnationOf(a.From); a.Replica.Incarnation != nil {
		rollbacks = now - min(*a.Replica.Incarnation, now)
	} else if a.Replica.IsDiverged {
		rollbacks = now
	}
	if r.IsRolledBack(a.From) || rollbacks == 0 && a.Replica.IsDiverged { // the domain state does not count this one yet
		rollbacks++
	}
	if rollbacks == 0 {
		return 0
	}
	const margin = 2 // allows for one further renewal
	return a.Replica.Position.Epoch + mailstore.EpochsPerRollback*uint32(rollbacks) + margin
}

func (r *Replicator) incarnationOf(office mesh.NodeID) uint64 {
	if x, ok := r.Company.State().Node(office); ok {
		return x.Incarnation
	}
	return 0
}
