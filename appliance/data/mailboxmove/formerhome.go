package mailboxmove

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/takeover"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/move"
	"posthouse/mailstore/replica"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

// This file has the new home's side of a former home's return after a failover. See appliance/data/DESIGN.md,
// "The former home returns".

// formerHomeRows are the progress of a former home's handover, and under rows/ the settings, or their digests, at a takeover.
var formerHomeRows = setting.MailboxRow{Name: "handover/"}

// Declared lists what the package stores.
var Declared = setting.Declare(formerHomeRows, outgoingRows, acceptedRows)

// handoverRows returns the key prefix of a mailbox's handover records. When a former home office
// returns after a failover, it hands over mail to the new one. The records track which messages have
// been received.
func handoverRows(m mesh.MailboxID) string { return formerHomeRows.Key(m) }

// checkFormerHome reports whether an office, which may be nil, has hosted a user. The domain state does not list
// a move or failover that a promotion has discarded, so a master candidate is believed. trusted is the takeover
// record that the office claims, or nil if the office may have been stolen.
func checkFormerHome(u *domain.User, office *domain.Node, claimed *takeover.Record) (trusted *takeover.Record, isFormerHome bool) {
	if office == nil {
		return nil, false
	}
	if office.Candidate() {
		trusted = claimed
	}
	return trusted, office.Candidate() || slices.Contains(u.Before, office.ID)
}

// separation is the failover at which a live mailbox and an old one at a former home went apart. From is that
// former home.
type separation struct {
	takeover.Record
	// isReversed means that the old mailbox is the one that took over. The user has since been assigned to the
	// original again, or the failover happened on the abandoned side of a split.
	isReversed bool
	// filing is the result of decideFiling, or "" if that was not called.
	filing apitypes.FilingOutcome
	// trustsSettings is the result of mayChangeSettings, or false if that was not called.
	trustsSettings bool
}

// mayChangeSettings reports whether the former home may change a user's settings beyond ending a forwarding. That office may not
// have known that an intruder was locked out, or that the user has left. Call decideFiling first.
func (s *separation) mayChangeSettings(u *domain.User) bool {
	hasBaseline := s.FolderNames != nil
	isLockedOut := u.Disabled && accounts.IsPerson(u) // a shared mailbox that was once a user stays disabled
	hasLeft := sharing.OffboardedAttribute.Of(u) != ""
	isSameAccess := u.CredVersion == s.CredVersion && !s.IsUnderReview && !isLockedOut && !hasLeft
	return s.filing == apitypes.FilingKept && hasBaseline && isSameAccess
}

// decideFiling returns whether the former home's flag changes, moves and deletions may be applied. records are all takeovers of
// the live mailbox.
func (s *separation) decideFiling(formerHome *domain.Node, records []takeover.Record) apitypes.FilingOutcome {
	// Each takeover gives every message a new mod-sequence, which hides the changes that were made before it.
	hasLaterTakeover := slices.ContainsFunc(records, func(r takeover.Record) bool { return r.Version > s.Version })
	switch {
	case s.isReversed || hasLaterTakeover:
		return apitypes.FilingSuperseded
	case len(formerHome.RevokedKeys) != s.RevokedKeys:
		return apitypes.FilingRevoked
	case s.Epoch != 0:
		return apitypes.FilingRestored
	}
	return apitypes.FilingKept
}

// findSeparation returns nil if no failover is known to connect the two mailboxes. theirs is the latest record
// in the old mailbox, or nil.
func findSeparation(r rows.Reader, box *mailstore.Mailbox, formerHome mesh.NodeID, theirs *takeover.Record) (*separation, error) {
	ours, err := takeover.LastFrom(r, box.ID(), formerHome)
	if err != nil {
		return nil, err
	}
	if theirs != nil && (ours == nil || ours.Version < theirs.Version) {
		state, err := box.State()
		if err != nil {
			return nil, err
		}
		if move.Continues(state, &theirs.Position) {
			s := &separation{Record: *theirs, isReversed: true}
			s.From, s.Position.Record = formerHome, 0 // the record number is not one of the former home's log
			s.Mark = replica.Mark{}
			return s, nil
		}
	}
	if ours == nil {
		return nil, nil
	}
	return &separation{Record: *ours}, nil
}

func (s *separation) forCalendars(isDiverged bool) calendars.Handover {
	return calendars.Handover{
		Version:          s.Version,
		AsOf:             time.Unix(s.AsOf, 0),
		IsDiverged:       isDiverged,
		IsReversed:       s.isReversed,
		AcceptsDeletions: s.filing == apitypes.FilingKept,
	}
}

// servesCopyFrom answers askServes. If a failover overtook the peer's move, this office serves the replica and
// not the move's copy, so the peer must keep its mailbox until it has handed it over.
func (v *Mover) servesCopyFrom(ctx context.Context, peer mesh.NodeID, u *domain.User, version uint64) *moveReply {
	reply := v.serves(ctx, u, version)
	if !reply.IsServed {
		return reply
	}
	switch record, err := takeover.LastFrom(v.Store.Rows(), u.Mailbox, peer); {
	case err != nil:
		return &moveReply{Error: err.Error()}
	case record != nil && record.Version >= version:
		return &moveReply{HasOtherMailbox: true}
	}

	// The peer deletes its copy now, so a later revert of this office must be noticed. A failure leaves that to the next mark.
	if err := v.Gate.CheckDeletion(ctx); err != nil {
		v.Log.Debug("no office has confirmed this one's history after a move", "err", err)
	}
	return reply
}

// acceptHandover adds what the former home had beyond the separation, and notifies the user.
func (v *Mover) acceptHandover(ctx context.Context, c *move.Conn, box *mailstore.Mailbox, split *separation) error {
	m := box.ID()
	var isRenamed func(transport.MessageID) bool
	if v.Renamed != nil {
		var err error
		if isRenamed, err = v.Renamed(m); err != nil {
			return err
		}
	}

	return move.AcceptHandover(ctx, v.deps(), c, box, move.Handover{IsRenamed: isRenamed,
		Position: split.Position, IsReversed: split.isReversed, AcceptsFiling: split.filing == apitypes.FilingKept,
		Key: fmt.Sprintf("%s%016x", handoverRows(m), split.Version), Space: part.SettingsRows(m), FolderNames: split.FolderNames,
		Finish: func(old rows.Reader, mail move.HandoverResult) error {
			if err := v.mergeRows(ctx, m, old, split, mail.IsDiverged); err != nil {
				return err
			}
			items, err := v.Store.Calendars().AcceptHandover(ctx, m, old, split.forCalendars(mail.IsDiverged))
			if err != nil {
				return err
			}
			v.BackUpSoon()
			return v.notifyHandover(ctx, m, &split.Record, mail, items)
		},
	})
}

// mergeCalendars adds the events and contacts of an old mailbox that was sent in full.
func (v *Mover) mergeCalendars(ctx context.Context, m mesh.MailboxID, old rows.Reader) error {
	// If the sender took over from this office, its changes to events that exist here must not be lost.
	record, err := takeover.LastFrom(old, m, v.Offices.Self())
	if err != nil {
		return err
	}
	if record == nil {
		_, err = v.Store.Calendars().Restore(ctx, m, old, m)
		return err
	}

	split := separation{Record: *record}
	_, err = v.Store.Calendars().AcceptHandover(ctx, m, old, split.forCalendars(true))
	return err
}

// notifyHandover tells the user what was added, if anything was. A repeated handover that adds nothing more
// produces the same message ID, so the notice is sent once.
func (v *Mover) notifyHandover(
	ctx context.Context, m mesh.MailboxID, record *takeover.Record, mail move.HandoverResult, items calendars.HandoverResult,
) error {
	merged, err := getBaseline(v.Store.Rows(), baselineKey(m, record.Version))
	if err != nil {
		return err
	}
	added := describeHandover(mail, items)
	if merged.HadSettings {
		added += "Settings were changed at that office. Check your rules and automatic reply. " +
			"If you set up forwarding there, set it up again.\n"
	}

	u, ok := v.Company.State().UserByMailbox(m)
	if !ok || u.Deleted != 0 || added == "" {
		return nil
	}
	if _, isRoom := accounts.RoomOf(u); isRoom {
		return nil
	}
	office := v.Company.State().NodeName(record.From)
	sum := sha256.Sum256(fmt.Appendf(nil, "handover %s %d %s", m, record.Version, added))
	text := fmt.Sprintf("The office %s is available again. "+
		"Your mail and other items that were still stored at that office have been added to your account.\n\n",
		office) + added
	return v.NotifyUser(ctx, transport.MessageID(sum[:len(transport.MessageID{})]), u, fmt.Sprintf("Items recovered from %s", office), text)
}

// describeHandover returns one line for each kind of item that was added.
func describeHandover(mail move.HandoverResult, items calendars.HandoverResult) string {
	var b strings.Builder
	if mail.Messages > 0 {
		fmt.Fprintf(&b, "Messages added to their original folders, with their original dates: %d\n", mail.Messages)
	}
	if mail.Recoverable > 0 {
		fmt.Fprintf(&b, "Deleted messages that you can still recover: %d\n", mail.Recoverable)
	}
	if mail.Filing.Refiled > 0 {
		fmt.Fprintf(&b, "Messages that were read, flagged or filed at that office: %d\n", mail.Filing.Refiled)
	}
	if mail.Filing.Trashed > 0 {
		fmt.Fprintf(&b, "Messages that were deleted at that office and are now in Trash: %d\n", mail.Filing.Trashed)
	}
	if items.Applied > 0 {
		fmt.Fprintf(&b, "Events, tasks and contacts added or updated: %d\n", items.Applied)
	}
	if items.Deleted > 0 {
		fmt.Fprintf(&b, "Events, tasks and contacts that were deleted at that office, and that you can still recover: %d\n", items.Deleted)
	}
	if items.Copied > 0 {
		fmt.Fprintf(&b, "Conflicting versions saved in the calendar or address book named Restored: %d\n", items.Copied)
	}
	return b.String()
}
