package appliance

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/data/mailboxmove"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/route"
)

// mailboxes are those of the people who live here; moves brings them here and away.
type mailboxes struct {
	n     *Node
	Moves *mailboxmove.Mover
}

func newMailboxes(n *Node) *mailboxes {
	ms := &mailboxes{n: n}
	ms.Moves = mailboxmove.New(mailboxmove.Deps{
		Company: n.company(), Offices: offices{n}, Store: store{n}, Machine: machine{n}, EnsureMailbox: ms.Prepare,
		TakeOver: func(ctx context.Context, m mesh.MailboxID, a mailboxmove.Arrival, version uint64, release func()) error {
			return n.replicas.TakeOver(ctx, m, a, version, release)
		},
		NotifyPostmaster: func(ctx context.Context, subject, text string) error { return tell(ctx, n, "", subject, text) },
		Outbox:           movingOutbox{n},
		OpenBackup:       n.openBackup,
		ZoneOf:           func(s *domain.Machine) *time.Location { return part.CompanyReader{Machine: s}.TimeZone() },
		BulkTransport:    func(to mesh.NodeID, person string) http.RoundTripper { return n.userData.BulkTransport(to, person) },
		BackUpSoon:       n.backups.BackUpSoon, References: n.references.List, ReadFile: n.env.Files.Read,
		WriteFile:    func(name string, b []byte) error { return n.env.Files.Write(name, b, 0o600) },
		BackupDialer: n.backups.Dialer,
		NotifyUser: func(ctx context.Context, id transport.MessageID, u *domain.User, subject, text string) error {
			l := n.userData.Language(u.Mailbox)
			return writeOnce(ctx, n, id, l.T("Posthouse at %s", n.cfg.Name), "", u.Address, l.Translate(subject), l.TranslateLines(text))
		},
		ReattachFolderShares: func(ctx context.Context, user mesh.ID, names map[uint32]string) error {
			return n.userData.ReattachFolderShares(ctx, user, names)
		},
		Disk: n.env.Disk, DataDir: n.cfg.DataDir, Alerts: n.alerts, Now: n.company().Now, Log: n.logger("move"),
	})
	return ms
}

// Part makes the mailboxes of people who live here.
func (ms *mailboxes) Part() Part {
	changed := make(chan struct{}, 1)
	return Part{
		Name:        "mailboxes",
		Ops:         []api.Route{api.MailboxSizes.Handle(ms.sizesHere), api.MailboxUsage.Handle(ms.localUsage)},
		OnArrival:   ms.warn,
		MailboxRows: func(m mesh.MailboxID) []string { return []string{quotaWarningKey(m), mailboxmove.HandoverRows(m)} },
		OnChange: func(c domain.Change) {
			if c.Parts&(domain.Users|domain.Homes) != 0 {
				poke(changed)
			}
		},
		Run: []func(context.Context) error{func(ctx context.Context) error { return ms.homes(ctx, changed) }},
	}
}

// Prepare makes the mailbox of a user who lives here, if it is not there yet. It
// returns false for a mailbox that lives elsewhere.
func (ms *mailboxes) Prepare(ctx context.Context, m mesh.MailboxID) (bool, error) {
	n := ms.n
	home, version, known := n.state.Home(m)
	if known && home == n.id {
		if err := ms.Moves.CompleteArrival(ctx, m, version); err != nil {
			return false, err
		}
	}
	if n.store.Has(m) {
		return !known || home == n.id, nil
	}
	if !known || home != n.id {
		return false, nil
	}
	ms.Moves.Release(m) // held since it has left, if it was here before
	return true, n.store.Create(ctx, m, ms.epochs(version))
}

// epochs counts the epochs of UIDVALIDITY that may lie behind a mailbox which is
// made now: it had other homes, and those may have been rolled back. A
// revocation during a rollback may use an epoch that is not counted, hence the factor 4.
func (ms *mailboxes) epochs(version uint64) uint32 {
	epochs := 4 * (version - 1)
	for _, x := range ms.n.state.Nodes() {
		epochs += x.Incarnation
	}
	return uint32(epochs)
}

// makeMailboxes makes the mailboxes of all users who live here, and reports whether any failed.
func (ms *mailboxes) makeMailboxes(ctx context.Context) (hasFailed bool) {
	n := ms.n
	for _, u := range n.state.Users() {
		if u.Home != n.id || n.store.Has(u.Mailbox) && !ms.Moves.IsIncomingCopy(u.Mailbox) {
			continue
		}
		if _, err := ms.Prepare(ctx, u.Mailbox); err != nil {
			if ctx.Err() != nil {
				return true
			}
			if !hasFailed {
				n.log.Warn("cannot create mailbox", "mailbox", u.Mailbox.String(), "err", err)
			}
			hasFailed = true
		}
	}
	return hasFailed
}

// homes makes mailboxes whenever the domain state says that somebody lives here.
func (ms *mailboxes) homes(ctx context.Context, changed <-chan struct{}) error {
	for {
		var retry <-chan time.Time
		if ms.makeMailboxes(ctx) {
			retry = time.After(time.Minute)
		}
		select {
		case <-retry:
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// quota is the limit of a mailbox in bytes; 0 for none.
func (ms *mailboxes) quota(m mesh.MailboxID) int64 {
	if u, ok := ms.n.state.UserByMailbox(m); ok && u.Quota > 0 {
		return u.Quota
	}
	return ms.n.state.Settings().Quota
}

// sizesLimit is how long a list of people waits for other offices to say what their
// mailboxes hold: the list is good without it.
const sizesLimit = 2 * time.Second

// Sizes returns the bytes in each mailbox of the company, as far as the homes answer and
// this node may ask them.
func (ms *mailboxes) Sizes(ctx context.Context) map[string]int64 {
	if ms.n.mayAdminister() != nil {
		all, _ := ms.sizesHere(ctx) // it has no errors
		return all
	}
	all := map[string]int64{}
	ctx, cancel := context.WithTimeout(ctx, sizesLimit)
	defer cancel()
	everywhere(ctx, ms.n, api.MailboxSizes.Call, ms.sizesHere, func(_ string, some map[string]int64) { maps.Copy(all, some) })
	return all
}

// sizesHere does api.MailboxSizes.
func (ms *mailboxes) sizesHere(context.Context) (map[string]int64, error) {
	all := map[string]int64{}
	if ms.n.life.CheckReady() != nil {
		return all, nil
	}
	for _, u := range ms.n.state.Users() {
		if u.Home != ms.n.id {
			continue
		}
		if box, err := ms.n.store.Mailbox(u.Mailbox); err == nil { // it is made by its first delivery
			_, all[u.Mailbox.String()] = box.Usage()
		}
	}
	return all, nil
}

// Usage returns the size of one mailbox, or false if its home office does not respond in time.
func (ms *mailboxes) Usage(ctx context.Context, u *domain.User) (usage apitypes.MailboxUsage, ok bool) {
	if u.Home != ms.n.id && !ms.n.peers.IsOnline(u.Home) {
		return usage, false
	}
	ctx, cancel := context.WithTimeout(ctx, sizesLimit)
	defer cancel()
	isLocal, err := offices{ms.n}.CallHome(ctx, u.Address, func(ctx context.Context, home *api.Client) (err error) {
		usage, err = api.MailboxUsage.Call(ctx, home, u.Address)
		if errors.Is(err, api.ErrUnknownPath) { // an older office can only list all of its mailboxes
			var sizes map[string]int64
			sizes, err = api.MailboxSizes.Call(ctx, home)
			usage.Bytes = sizes[u.Mailbox.String()]
		}
		return err
	})
	if isLocal {
		usage, err = ms.localUsage(ctx, u.Address)
	}
	return usage, err == nil
}

// localUsage implements api.MailboxUsage.
func (ms *mailboxes) localUsage(_ context.Context, address string) (apitypes.MailboxUsage, error) {
	if err := ms.n.life.CheckReady(); err != nil {
		return apitypes.MailboxUsage{}, err
	}
	u, ok := ms.n.state.Login(address)
	if !ok || u.Home != ms.n.id {
		return apitypes.MailboxUsage{}, apitypes.Errorf(apitypes.NotFound, "user.unknown", "User %s does not exist.", address)
	}
	box, err := ms.n.store.Mailbox(u.Mailbox)
	if err != nil {
		return apitypes.MailboxUsage{}, fmt.Errorf("open the mailbox of %s: %w", address, err)
	}
	messages, bytes := box.Usage()
	return apitypes.MailboxUsage{Bytes: bytes, Messages: &messages}, nil
}

// When people hear that their mailbox is nearly full, in percent, and below which they
// may hear of it again.
const (
	quotaWarns  = 90
	quotaForget = 80
)

func quotaWarningKey(m mesh.MailboxID) string { return part.SettingsRows(m) + "nearly-full" }

// warn is a rule at delivery: it tells people once that their mailbox is nearly full, or
// has no room for a message. The row that says so has that message's size, without which
// they would be told at each of its retries.
func (ms *mailboxes) warn(ctx context.Context, a *Arrival) error {
	n, m := ms.n, a.Recipient.Mailbox
	quota, size := ms.quota(m), a.Body.Size()
	box, err := n.store.Mailbox(m)
	if err != nil || quota == 0 || size > quota {
		return nil // it is made by its first delivery; nothing waits that can never fit
	}
	_, used := box.Usage()
	space := part.SettingsRows(m)
	key := quotaWarningKey(m)
	told, err := n.rows.Get(key)
	before, _ := binary.Varint(told)
	percent := (used + max(size, before)) * 100 / quota
	if err != nil || told == nil && percent < quotaWarns || told != nil && percent >= quotaForget {
		return err
	}
	first := false
	err = n.rows.Update(ctx, space, func(t *rows.Tx) error {
		now, err := t.Get(key)
		if first = told == nil && now == nil; told == nil {
			t.Put(key, binary.AppendVarint(nil, size))
		} else {
			t.Delete(key)
		}
		return err
	})
	if u, ok := n.state.UserByMailbox(m); ok && first && err == nil {
		waits := ""
		if used+size <= quota {
			used += size
		} else {
			waits = fmt.Sprintf(" A message (%s in size) cannot be delivered until you free up space.", apitypes.FormatSize(size))
		}
		text := fmt.Sprintf("Your mailbox usage is at %d%% (%s of %s).", used*100/quota, apitypes.FormatSize(used), apitypes.FormatSize(quota)) +
			waits + "\n\nWhen your mailbox is full, new messages are delayed and, after a few days, returned to their senders. " +
			"Delete messages that you no longer need, and empty the Trash folder.\n"
		if err := tell(ctx, n, u.Address, "Your mailbox is almost full", text); err != nil {
			n.logger("mailboxes").Warn("cannot send quota warning", "user", u.Address, "err", err)
		}
	}
	return err
}

// keptNights is how long the mailbox of a deleted user stays: a night more than the
// user can be restored. Nights are counted, so that a clock that jumps removes nothing.
const keptNights = int(domain.DeletedLife/(24*3600*1000)) + 1

// nightsDeleted counts one more night for a mailbox whose user was deleted. Counting
// begins only where the domain state says so: a user whom it does not know may have
// been lost when another node took over by hand, and the mail is still wanted.
func nightsDeleted(before int, u *domain.User, known bool) int {
	if known && u.Deleted == 0 || !known && before == 0 {
		return 0
	}
	return before + 1
}

// removeOwnerless counts a night for each mailbox whose user was deleted, and
// removes those whose time is over. It does nothing while this office may not have
// heard of a user who was restored.
func (ms *mailboxes) removeOwnerless(ctx context.Context) error {
	n := ms.n
	if n.elections.StateAge() > route.CurrentFor {
		return nil
	}
	was := n.record.Get().OwnerlessNights
	now := map[mesh.MailboxID]int{}
	var over []mesh.MailboxID
	err := n.store.Mailboxes(func(m mesh.MailboxID) bool {
		if n.reconciler.IsPendingMailbox(m) {
			return true
		}
		u, known := n.state.UserByMailbox(m)
		if nights := nightsDeleted(was[m], u, known); nights > keptNights {
			over = append(over, m)
		} else if nights > 0 {
			now[m] = nights
		}
		return true
	})
	if err != nil {
		return err
	}
	for _, m := range over {
		if err := (store{n}).AwaitTakeover(ctx, m); err != nil {
			return err
		}
		if replica, ok := ms.Moves.Replicas()[m]; ok {
			now[m] = keptNights // the home may send it again before it removes the original
			if err := ms.Moves.DropReplica(ctx, m, replica); err != nil {
				n.logger("store").Warn("cannot remove the replica of a deleted user; will retry", "mailbox", m.String(), "err", err)
			}
			continue
		}
		if err := n.store.Remove(ctx, m); err != nil {
			return err
		}
		if err := n.parts.removeRows(ctx, n.rows, m); err != nil {
			return err
		}
		n.logger("store").Info("removed the mailbox of a deleted user", "mailbox", m.String())
	}
	if len(now)+len(was) == 0 {
		return nil
	}
	return n.record.Update(func(r *record) { r.OwnerlessNights = now })
}
