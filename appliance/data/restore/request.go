package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/backup"
	"posthouse/appliance/data/replicas/arrival"
	"posthouse/mailstore"
	"posthouse/mailstore/log"
	"posthouse/mailstore/move"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// OpenedBackup gives read access to the data in a downloaded backup.
type OpenedBackup struct {
	// Mail holds the backup's mailboxes.
	Mail *mailstore.Store
	// Rows holds the data other than mail, such as calendars and rules.
	Rows *rows.Store
	// Close closes Mail and Rows.
	Close func() error

	delivered map[mesh.MailboxID][]byte // see deliveries; nil until then
}

// resendPeriod exceeds the time for which a relay can send a message again.
const resendPeriod = 40 * 24 * time.Hour

// deliveries returns a mailbox's recent delivery history. It scans the backup once for all mailboxes.
func (b *OpenedBackup) deliveries(m mesh.MailboxID, now time.Time) ([]byte, error) {
	if b.delivered == nil {
		all, err := b.Mail.DeliveriesSince(now.Add(-resendPeriod))
		if err != nil {
			return nil, fmt.Errorf("read the backup's delivery history: %w", err)
		}
		b.delivered = all
	}
	return b.delivered[m], nil
}

func errRestoreRunning() error {
	return apitypes.Errorf(apitypes.Conflict, "restore.running", "Another restore is already running at this office.")
}

// branchOnly reports whether an office must never receive the backup key.
func (rs *Restorer) branchOnly(id mesh.NodeID) bool {
	x, ok := rs.Company.State().Node(id)
	return ok && x.Member() && !x.Candidate()
}

// confirm returns the confirmation for api.Restore. Only an office's restore point needs one, because it
// puts mail that was deleted long ago back into the users' own folders.
func (rs *Restorer) confirm(_ context.Context, r apitypes.RestoreRequest) (apitypes.Confirmation, error) {
	if !r.IsEarlier() || r.User != "" || r.Missing || rs.Machine.IsEmpty() {
		return apitypes.Confirmation{}, nil
	}
	day := cmp.Or(r.AsOf, r.Before.Format(time.DateOnly))
	if _, err := endOfDay(day, time.UTC); err != nil {
		return apitypes.Confirmation{}, err
	}
	return apitypes.Confirmf("The users in the backup will have their mail restored as of %s, in the original folders. "+
		"This includes all messages that they have deleted on purpose since then, and it cannot be undone.", day).
		WithAction("Restore for all users"), nil
}

// begin implements api.Restore. It runs at the user's home, or here if that is a branch-only office.
func (rs *Restorer) begin(ctx context.Context, r apitypes.RestoreRequest) (out apitypes.RestoreState, err error) {
	if r.Missing && (r.User != "" || r.Office == "") {
		return out, apitypes.Errorf(apitypes.Usage, "restore.missing", "To restore missing mailboxes, specify an office and no user.")
	}
	if r.Fingerprint != "" && !rs.Machine.IsEmpty() {
		return out, apitypes.Errorf(apitypes.Usage, "backup.fingerprint", "The fingerprint is checked only when an empty machine is restored.")
	}
	if r.To != "" && r.User == "" {
		return out, apitypes.Errorf(apitypes.Usage, "restore.to", "Specify the user whose mail you want to restore.")
	}
	if r.AsOf != "" {
		if _, err := endOfDay(r.AsOf, time.UTC); err != nil {
			return out, err
		}
	} else if r.To != "" || r.User != "" && r.Office+r.From == "" { // these need a search for the mailbox
		r.AsOf = rs.Company.Now().Format(time.DateOnly)
	}
	branch, recipient := false, cmp.Or(r.To, r.User)
	here, err := rs.Offices.CallHome(ctx, recipient, func(ctx context.Context, c *api.Client) (err error) {
		if u, ok := rs.Company.State().Login(recipient); !ok || rs.branchOnly(u.Home) {
			branch = true
			return nil
		}
		out, err = api.Restore.Call(ctx, c, r)
		return err
	})
	if err == nil && (here || branch) {
		return rs.restore(ctx, r)
	}
	return out, err
}

// restoring implements api.RestoreStatus. Any master candidate may be restoring the mail of a user at a branch-only office.
func (rs *Restorer) restoring(ctx context.Context, r apitypes.RestoreRequest) (out apitypes.RestoreState, err error) {
	out = rs.job.get()
	u, ok := rs.Company.State().Login(r.User)
	if !ok || strings.EqualFold(out.User, u.Address) {
		return out, nil
	}
	if !rs.branchOnly(u.Home) {
		return api.RouteToHome(api.RestoreStatus, rs.Offices, func(r apitypes.RestoreRequest) string { return r.User },
			func(context.Context, apitypes.RestoreRequest) (apitypes.RestoreState, error) {
				return rs.job.get(), nil
			})(ctx, r)
	}
	ask := func(ctx context.Context, c *api.Client) (apitypes.RestoreState, error) {
		return api.RestoreStatus.Call(ctx, c, apitypes.RestoreRequest{})
	}
	_, err = api.CallAll(ctx, rs.Offices, api.OfficeTimeout, ask, func(context.Context) (apitypes.RestoreState, error) { return out, nil },
		func(office string, s apitypes.RestoreState) {
			x, ok := rs.Company.State().NodeByName(office)
			isTrusted := ok && (x.Candidate() || x.ID == u.Home)
			if isTrusted && strings.EqualFold(s.User, u.Address) && !out.Running {
				out = s
			}
		})
	return out, err
}

// keptBackup is the backup that is restored.
type keptBackup struct {
	of   mesh.NodeID
	kept backup.Summary
	dial backup.Dial
	key  string
	// isDamaged is set if the destination has found a wrong checksum in one of the files.
	isDamaged bool
	// changes is the continuous backup, if the request reads it.
	changes backup.Tail
	// silentKeeper names an office that may have the continuous backup and did not respond.
	silentKeeper string
}

// restore starts restoring an office or its mail, and describes the backup that it found.
func (rs *Restorer) restore(ctx context.Context, r apitypes.RestoreRequest) (out apitypes.RestoreState, err error) {
	if err := cmp.Or(rs.Lifecycle.CheckStarted(), checkCause(r.Cause, rs.Machine.IsEmpty())); err != nil {
		return out, err
	}
	// A request with the key is not refused, because the key has already arrived: existing scripts pass it here.
	if e, ok := errors.AsType[*apitypes.Error](rs.Company.CheckCanAdminister()); ok && r.Key == "" &&
		apitypes.ActorFromContext(ctx).Name == apitypes.LocalActor {
		return out, apitypes.Errorf(e.Kind, apitypes.CodeBackupKeyAtBranch,
			"%s is a branch-only office and never receives the backup key.", rs.Offices.Name()).
			WithNext("%v", e.NextPhrase())
	}
	if r.From, err = rs.chooseSource(r); err != nil {
		return out, err
	}
	if r.Missing {
		return rs.beginMissing(ctx, r)
	}
	if r.Office, err = rs.chooseMachine(ctx, r); err != nil {
		return out, err
	}
	src := keptBackup{key: r.Key}
	if r.From != "" {
		src.dial = rs.dialFrom(r)
		src.of, src.kept, err = rs.findFrom(ctx, r)
	}
	if r.User != "" && r.AsOf != "" {
		e, _ := errors.AsType[*apitypes.Error](err)
		if _, ours := rs.Company.State().Node(src.of); r.From == "" || ours || e != nil && e.Code == "backup.which" {
			return rs.restoreUserAsOf(ctx, r)
		}
	}
	if r.From == "" {
		src.dial, src.of, src.kept, err = rs.find(ctx, r.Office)
	}
	if err != nil {
		return out, err
	}
	if r.To != "" {
		return out, apitypes.Errorf(apitypes.Usage, "restore.to", "Mail from another company's backup cannot be restored to a different user.")
	}
	var only mesh.MailboxID
	if r.User != "" {
		u, err := rs.recipient(ctx, r.User)
		if err != nil {
			return out, err
		}
		only, r.User = u.Mailbox, u.Address
	}
	if src.kept.At = src.kept.At.In(rs.Company.TimeZone()); r.AsOf != "" {
		src, err = rs.officeAsOf(ctx, r, src)
	} else {
		err = src.kept.CheckKey(r.Key)
	}
	if err != nil {
		return out, explainKey(err, r.Key)
	}
	if err := rs.addChanges(ctx, r, &src); err != nil {
		return out, err
	}
	r.Office = src.kept.Office
	found := src.describe()
	var then *domain.Machine
	work := func(ctx context.Context) error { return rs.bring(ctx, r, src, only, then) }
	if _, ours := rs.Company.State().Node(src.of); !ours { // the backup is another company's, or this node has no company yet
		lost, err := openLost(ctx, src)
		if errors.Is(err, log.ErrDamaged) {
			return out, apitypes.Errorf(apitypes.Unavailable, "backup.damaged", "The users and settings in this backup are damaged.").
				WithNext("Restore an earlier day or another office first. Then restore this backup's mail there.")
		}
		if err != nil {
			return out, err
		}
		then = lost.company
		found += fmt.Sprintf(": %s in %s", apitypes.Pluralize(lost.people, "user", "users"), lost.domain)
		if rs.Machine.IsEmpty() {
			return rs.startBecoming(r, src, lost, found)
		}
	}
	return rs.start(src, r.User, found, work)
}

func (b *keptBackup) describe() string {
	return fmt.Sprintf("found the backup of %s from %s, %s", b.kept.Office, b.asOf().Format("2 January 2006 15:04"),
		apitypes.FormatSize(b.kept.SizeBytes))
}

// explainKey replaces backup.ErrWrongKey with the error that makes the command ask for the key.
func explainKey(err error, key string) error {
	if errors.Is(err, backup.ErrWrongKey) {
		return backup.ExplainWrongKey(key)
	}
	return err
}

// start runs work as the restore job. user is the address that receives the mail, or "" for all users.
func (rs *Restorer) start(src keptBackup, user, step string, work func(context.Context) error) (out apitypes.RestoreState, err error) {
	describe := func(s *apitypes.RestoreState) {
		s.User, s.Office, s.BackupTime, s.BackupBytes = user, src.kept.Office, src.asOf(), src.kept.SizeBytes
		x, ok := rs.Company.State().Node(src.of)
		s.Machine, s.IsFormer = backup.MachineOf(rs.Company.State(), src.of), ok && !x.Member()
	}
	if !rs.job.begin(step, func(ctx context.Context) error {
		rs.job.step(describe)
		err := work(ctx)
		if err != nil && src.isDamaged {
			err = fmt.Errorf("this restore point is damaged, so try an earlier date: %w", err)
		}
		return err
	}) {
		return out, errRestoreRunning()
	}
	describe(&out)
	out.Running, out.Step = true, step
	return out, nil
}

// recipient returns the user with an address. It checks that a branch-only home accepts restored mail,
// because opening the backup takes long.
func (rs *Restorer) recipient(ctx context.Context, address string) (*domain.User, error) {
	u, ok := rs.Company.State().Login(address)
	if !ok {
		return nil, apitypes.Errorf(apitypes.NotFound, "user.unknown", "User %s does not exist.", address).
			WithNext("For a user who was renamed or deleted, specify a date on which the address was in use.")
	}
	if u.Home == rs.Offices.Self() || !rs.branchOnly(u.Home) {
		return u, nil
	}
	err := rs.to(ctx, u, func(*move.Conn) error { return nil })
	if _, isForUser := errors.AsType[*apitypes.Error](err); err != nil && !isForUser {
		err = away(rs.Company.State().NodeName(u.Home))
	}
	return u, err
}

// restoreUserAsOf starts restoring one user's mail from whichever backup held it on the request's date.
func (rs *Restorer) restoreUserAsOf(ctx context.Context, r apitypes.RestoreRequest) (out apitypes.RestoreState, err error) {
	if r.Office != "" && len(rs.nodesNamed(r.Office)) == 0 && r.From == "" {
		return out, apitypes.Errorf(apitypes.NotFound, "node.unknown", "There is no office named %s.", r.Office)
	}
	var to *domain.User
	if _, exists := rs.Company.State().Login(r.User); exists || r.To != "" {
		if to, err = rs.recipient(ctx, cmp.Or(r.To, r.User)); err != nil {
			return out, err
		}
	}
	m, src, err := rs.mailboxAsOf(ctx, r)
	if err != nil {
		return out, explainKey(err, r.Key)
	}
	if to == nil { // the address is a former one
		if u, ok := rs.Company.State().UserByMailbox(m); ok && u.Deleted == 0 {
			r.User = u.Address
			return rs.begin(ctx, r)
		}
		return out, apitypes.Errorf(apitypes.Conflict, apitypes.CodeRestoreDeletedUser, "User %s has been deleted.", r.User).
			WithNext("Restore the user first, or specify another user to receive the mail.")
	}
	r.Office = src.kept.Office
	return rs.start(src, to.Address, src.describe(), func(ctx context.Context) error {
		return rs.withPartialBackup(ctx, src, func(old *OpenedBackup) error {
			if old.Mail.Has(m) {
				rs.job.step(func(s *apitypes.RestoreState) { s.Step, s.Users = "restoring the mail of "+to.Address, 1 })
				if err := rs.mailbox(ctx, old, m, to, r, nil); err != nil {
					return err
				}
			}
			return rs.missed(r, src, nil)
		})
	})
}

// find locates the latest backup of an office, which may no longer be a member.
func (rs *Restorer) find(ctx context.Context, office string) (from backup.Dial, of mesh.NodeID, kept backup.Summary, err error) {
	var silent []string
	deadline := time.Now().Add(api.OfficeTimeout)
	for _, keeper := range rs.storages() {
		ctx, cancel := limitListing(ctx, keeper.name, time.Until(deadline))
		defer cancel()
		if keeper.isUnreachable {
			silent = append(silent, keeper.name)
			continue
		}
		for _, id := range rs.nodesNamed(office) {
			x, err := backup.Describe(ctx, id, keeper.dial)
			if err != nil {
				silent = append(silent, keeper.name)
				break
			}
			order := x.AsOf(rs.Company.Now()).Compare(kept.AsOf(rs.Company.Now()))
			if order > 0 || order == 0 && !x.At.IsZero() && keeper.office == rs.Offices.Self() {
				from, of, kept = keeper.dial, id, x
			}
		}
	}
	if from == nil && rs.Machine.IsEmpty() {
		return nil, 0, kept, apitypes.Errorf(apitypes.NotFound, "backup.none", "This machine does not know where the backup of %s is.", office).
			WithNext("If another office stores it, run: posthouse restore %s --from-office. "+
				"For a folder or a bucket, run: posthouse restore %s --from LOCATION.", office, office)
	}
	if from == nil {
		e := apitypes.Errorf(apitypes.NotFound, "backup.none", "No reachable office has a backup of %s.", office).
			WithNext("If the backup is in a folder on this machine: posthouse restore %s --from FOLDER", office)
		return nil, 0, kept, pointList{unreachable: silent}.withUnreachable(e)
	}
	return from, of, kept, nil
}

// bring adds the data in a backup to existing mailboxes. If the backup is from another company, then
// is that company's configuration and users are matched by address; otherwise it is nil.
func (rs *Restorer) bring(ctx context.Context, r apitypes.RestoreRequest, src keptBackup, only mesh.MailboxID, then *domain.Machine) error {
	if r.User != "" {
		record := restoreRecord{Mailboxes: map[mesh.MailboxID]uint64{}} // restoring one user's mail needs no report
		return rs.withPartialBackup(ctx, src, func(old *OpenedBackup) error { return rs.mailboxes(ctx, r, src, old, only, then, &record) })
	}
	record, err := rs.newRecord(ctx, src)
	if err != nil {
		return err
	}
	// Newer copies come first, because a restore does not overwrite rules or events.
	recovered, err := rs.restoreMissing(ctx, r, rs.report(record))
	if err != nil {
		return err
	}
	for m, from := range recovered {
		record.markRecovered(m, from)
	}
	err = rs.withBackup(ctx, src, func(old *OpenedBackup) error { return rs.mailboxes(ctx, r, src, old, only, then, &record) })
	if len(record.Mailboxes)+len(record.Recovered)+len(record.Missing) > 0 {
		err = cmp.Or(err, rs.records.put(record))
	}
	if err == nil && record.Node != rs.Offices.Self() { // a backup would replace the one just restored from
		rs.backUpIfComplete()
	}
	return err
}

// mailboxes restores the requested mailboxes of an open backup and adds them to record.
func (rs *Restorer) mailboxes(ctx context.Context, r apitypes.RestoreRequest, src keptBackup, old *OpenedBackup, only mesh.MailboxID,
	then *domain.Machine, record *restoreRecord) error {
	var boxes []mesh.MailboxID
	if err := old.Mail.Mailboxes(func(id mesh.MailboxID) bool { boxes = append(boxes, id); return true }); err != nil {
		return err
	}
	arrivals, err := arrival.Load(old.Rows)
	if err != nil {
		return err
	}
	elsewhere := map[string]int{}     // number of users by home
	silent := map[mesh.NodeID]error{} // homes that accept no restored mail
	isComplete, skipped := r.User+r.Folder+r.Message == "", len(rs.job.get().Skipped)
	for _, id := range boxes {
		if a := arrivals[id]; a.Replica != nil && !a.IsFinal { // the live mailbox is in the backup of its home
			if id == only {
				return apitypes.Errorf(apitypes.NotFound, "restore.replica",
					"The backup of the office %s contains only a replica of the mailbox of %s. "+
						"Use the backup of the user's home office, or choose a date.",
					r.Office, r.User)
			}
			continue
		}
		u := rs.owner(id, then)
		if u == nil || u.Deleted != 0 || r.User != "" && u.Mailbox != only {
			continue
		}
		if record.Recovered[u.Mailbox].Time.After(record.BackupTime) {
			continue // a newer copy has been restored
		}
		if r.IsRecovery {
			if isNeeded, err := rs.needsBackup(ctx, u, src); err != nil {
				return err
			} else if !isNeeded {
				continue
			}
		}
		if u.Home != rs.Offices.Self() && !rs.branchOnly(u.Home) {
			elsewhere[rs.Company.State().NodeName(u.Home)]++
			isComplete = isComplete && !rs.isReplacedBy(src.of, u.Home)
			continue
		}
		rs.job.step(func(s *apitypes.RestoreState) { s.Step, s.Users = "restoring the mail of "+u.Address, s.Users+1 })
		err := silent[u.Home]
		if err == nil {
			record.Mailboxes[u.Mailbox] = u.HomeVersion
			err = rs.mailbox(ctx, old, id, u, r, nil)
		}
		if err == nil {
			continue
		}
		if ctx.Err() != nil || r.User != "" {
			return err
		}
		if e, ok := errors.AsType[*apitypes.Error](err); ok && strings.HasPrefix(e.Code, "office.") {
			silent[u.Home] = err // skip that office's other users
		}
		rs.job.step(func(s *apitypes.RestoreState) { s.Skipped = append(s.Skipped, u.Address+": "+err.Error()) })
	}
	if s := rs.job.get(); isComplete && (s.Users > 0 || len(elsewhere) == 0) && len(s.Skipped) == skipped {
		rs.markRestored(ctx, src.of)
		if !r.IsEarlier() && !r.IsRecovery && len(elsewhere) == 0 {
			rs.releaseNewer(ctx, src)
		}
	}
	if then == nil && r.User == "" && !r.IsEarlier() {
		rs.releaseNewcomers(ctx, src.of, old)
	}
	return rs.missed(r, src, elsewhere)
}

// owner returns the current user of a mailbox in a backup, or nil.
func (rs *Restorer) owner(id mesh.MailboxID, then *domain.Machine) *domain.User {
	if then == nil { // the address may belong to another user by now
		u, _ := rs.Company.State().UserByMailbox(id)
		return u
	}
	was, ok := then.UserByMailbox(id)
	if !ok || was.Deleted != 0 {
		return nil
	}
	u, ok := rs.Company.State().Login(was.Address)
	if !ok {
		rs.job.step(func(s *apitypes.RestoreState) {
			s.Skipped = append(s.Skipped, was.Address+": no user has this address here")
		})
		return nil
	}
	return u
}

// missed returns an error if nothing was restored for a reason that the administrator can fix. It also records whose mail
// must be restored at another office.
func (rs *Restorer) missed(r apitypes.RestoreRequest, src keptBackup, elsewhere map[string]int) error {
	homes := slices.Sorted(maps.Keys(elsewhere))
	s := rs.job.get()
	none := func(format string, args ...any) error {
		return apitypes.Errorf(apitypes.NotFound, "restore.none", format, args...)
	}
	switch {
	case r.IsRecovery: // other offices restore their own users
	case s.Users == 0 && len(homes) > 0 && r.IsEarlier():
		return none("the users in the backup of the office %s are now hosted at %s: repeat the restore there with the same date", r.Office,
			apitypes.FormatList(homes))
	case s.Users == 0 && len(homes) > 0:
		return none("the users in the backup of the office %s are now hosted at %s: run posthouse restore %s there", r.Office,
			apitypes.FormatList(homes), rs.selector(src))
	case s.Users == 0 && r.User != "":
		return none("the backup of the office %s contains no mail for %s", r.Office, r.User)
	case s.Users == 0:
		return none("none of the users in the backup of the office %s currently has a mailbox", r.Office)
	case r.Folder+r.Message != "" && s.Messages+s.Existing == 0 && len(s.Skipped) == 0:
		return none("no matching messages for %s were found in the backup of the office %s", r.User, r.Office)
	}
	for _, home := range homes {
		users := apitypes.Pluralize(elsewhere[home], "user", "users")
		line := fmt.Sprintf("the mail of %s at %s: run posthouse restore %s there", users, home, rs.selector(src))
		if r.IsEarlier() {
			line = fmt.Sprintf("the mail of %s at %s: repeat the restore there with the same date", users, home)
		}
		rs.job.step(func(s *apitypes.RestoreState) { s.Skipped = append(s.Skipped, line) })
	}
	return nil
}
