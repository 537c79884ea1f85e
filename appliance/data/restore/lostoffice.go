package restore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/diskstate"
	"posthouse/appliance/data/backup"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh/domain"
)

// An office whose machine is lost is restored from its backup onto an empty one, with its key, the domain state and all
// mail. It then behaves like a node that runs on an older copy of its disk.

// Machine is the host that this node runs on, with the operations needed to restore a lost office
// onto it.
type Machine interface {
	// IsEmpty reports whether the node is still empty: it has not created or joined a company, so an
	// office can be restored onto it.
	IsEmpty() bool
	// CheckCanRestore returns an error if the given office cannot be restored onto this node, which
	// does not belong to a company yet.
	CheckCanRestore(office *domain.Node) error
	// CheckNotRunning returns an error if the office to be restored still responds at its old address.
	// Two machines acting as the same office would accept each other's mail.
	CheckNotRunning(ctx context.Context, office *domain.Node) error
	// Responds reports whether another machine responds at an office's addresses, with any key.
	Responds(ctx context.Context, office *domain.Node) bool
	// IntroductionCommand returns the command that makes another office accept this node's key.
	IntroductionCommand() string
	// Restart restarts the node.
	Restart()
}

// lostOffice is an office in a backup, with the company that it belonged to.
type lostOffice struct {
	*backup.Office
	self    *domain.Node
	company *domain.Machine
	domain  string
	people  int // number of users that it hosted
	// damagedFiles names the continuous backup if later changes of the company state were lost in it.
	damagedFiles []string
}

// openLost reads the data other than mail from a backup.
func openLost(ctx context.Context, src keptBackup) (*lostOffice, error) {
	o, err := backup.FetchOffice(ctx, src.of, src.key, src.dial)
	if err != nil {
		return nil, err
	}
	if o == nil {
		return nil, &apitypes.Error{Kind: apitypes.Conflict, Code: "backup.mail-alone",
			Text: "This backup was made by an older version of Posthouse and contains mail, calendars and contacts, " +
				"but not the company's settings and users.",
			NextStep: "The backup can be restored only at an office of the same company."}
	}
	l := &lostOffice{Office: o, company: domain.NewMachine()}
	if l.damagedFiles, err = splitDamage(src.changes.UpdateOffice(ctx, o, src.key)); err != nil {
		return nil, err
	}
	if err := l.company.Restore(bytes.NewReader(o.State)); err != nil {
		return nil, fmt.Errorf("read the company state in the backup: %w", err)
	}
	var ok bool
	if l.self, ok = l.company.Node(src.of); !ok {
		return nil, errors.New("the company state in the backup does not include this office")
	}
	if ds := l.company.LocalDomains(); len(ds) > 0 {
		l.domain = ds[0].Name
	}
	for _, u := range l.company.Users() {
		if _, room := accounts.RoomOf(u); !room && u.Home == src.of {
			l.people++
		}
	}
	return l, nil
}

// RestoreOffice is api.Restore for the setup page, which must never restore mail into an existing company.
func (rs *Restorer) RestoreOffice(ctx context.Context, r apitypes.RestoreRequest) error {
	if !rs.Machine.IsEmpty() {
		return apitypes.Errorf(apitypes.Conflict, "mesh.member", "This office already belongs to a company.")
	}
	_, err := rs.restore(ctx, r)
	return err
}

// State returns the progress of the current or last restore at this office.
func (rs *Restorer) State() apitypes.RestoreState { return rs.job.get() }

// startBecoming checks a backup against this machine and the key sheet, and runs become as the restore job.
func (rs *Restorer) startBecoming(r apitypes.RestoreRequest, src keptBackup, o *lostOffice, step string) (apitypes.RestoreState, error) {
	if err := rs.Machine.CheckCanRestore(o.self); err != nil {
		return apitypes.RestoreState{}, err
	}
	if r.Cause == apitypes.MachineStolen && !o.self.Candidate() {
		return apitypes.RestoreState{}, apitypes.Errorf(apitypes.Conflict, "restore.stolen",
			"%s was a branch-only office, so a master candidate must revoke its stolen machine.", o.self.Name).WithNext("%v", adviseRecovery(o))
	}
	if diskstate.CanLock(o.company, o.self.ID) && !r.AcceptsUnencrypted { // only a join gives the master the new key before any mail
		return apitypes.RestoreState{}, apitypes.Errorf(apitypes.Conflict, "restore.encrypted",
			"%s was encrypted, and would not be after this restore. To accept that, add --accept-unencrypted.", o.self.Name).
			WithNext("%v", adviseRecovery(o))
	}
	doubt := CheckFingerprint(o.Office, src.of, r.Fingerprint)
	isAccepted := apitypes.IsUnverifiedBackup(doubt) && r.AcceptsUnverified
	if doubt != nil && !isAccepted {
		return apitypes.RestoreState{}, doubt
	}

	warning, err := expectChanges(r, src, o)
	if err != nil {
		return apitypes.RestoreState{}, err
	}

	out, err := rs.start(src, r.User, step, func(ctx context.Context) error { return rs.become(ctx, r, src, o) })
	out.Warning = warning
	if e, ok := errors.AsType[*apitypes.Error](doubt); ok && err == nil {
		rs.Log.Warn("restoring a backup that could not be verified", "office", o.self.Name, "err", doubt)
		out.Warning = strings.TrimSpace(e.Text + " " + warning)
	}
	return out, err
}

// become turns this node into the office in a backup. It can be repeated after an interruption.
func (rs *Restorer) become(ctx context.Context, r apitypes.RestoreRequest, src keptBackup, o *lostOffice) error {
	if err := rs.Machine.CheckNotRunning(ctx, o.self); err != nil {
		return err
	}
	if r.Cause == apitypes.MachineStolen {
		if err := rs.checkNoCandidateLeft(ctx, o); err != nil {
			return err
		}
	}
	order := rs.findOrder(ctx, r, o)
	rs.job.step(func(s *apitypes.RestoreState) { s.Order = order })
	src.dial = rs.counting(src.dial)
	damaged, err := rs.fetchThroughInterruptions(ctx, backup.StagingDir(rs.Config.DataDir, src.of), src)
	if err != nil {
		if _, isForUser := errors.AsType[*apitypes.Error](err); isForUser {
			return err
		}
		return &apitypes.Error{Kind: apitypes.Unavailable, Code: "restore.cut", Text: apitypes.FormatSentence(err.Error()),
			NextStep: "Run the same command again to resume."}
	}
	if err := rs.Machine.CheckCanRestore(o.self); err != nil { // the node may have been set up during the download
		return err
	}
	damaged = slices.Compact(append(damaged, o.damagedFiles...))
	record := restoreRecord{Owner: src.of, Node: src.of, Office: o.self.Name, BackupTime: src.asOf(),
		RestoredAt: rs.Company.Now(), LostAt: rs.Company.Now(), Mailboxes: hostedAt(o.company, src.of), IsPending: true,
		AwaitsReadmission: len(o.company.Members()) > 1, Order: order, DamagedFiles: damaged, IsEarlier: r.IsEarlier()}
	if r.Cause == apitypes.MachineStolen {
		if err := rs.replaceKey(o, &record); err != nil {
			return fmt.Errorf("replace the key of the stolen machine: %w", err)
		}
	}
	if err := rs.records.put(record); err != nil {
		return err
	}
	if err := o.Stage(rs.Config.DataDir, src.of); err != nil {
		return err
	}
	rs.job.step(func(s *apitypes.RestoreState) { s.RestartsAsOffice = true })
	rs.Incoming.Stop(r.From == apitypes.FromOtherOffice || r.ChangesFromOffice)
	rs.Log.Warn("restarting as the office restored from a backup", "office", o.self.Name, "node_id", src.of.String())
	rs.Machine.Restart()
	return nil
}
