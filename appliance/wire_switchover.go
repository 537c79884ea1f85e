package appliance

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/cluster/merge"
	"posthouse/appliance/cluster/switchover"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/backup"
	"posthouse/mesh"
	"posthouse/mesh/identity"
)

// joinBackupDir is the name of the directory that holds the backup made before joining another company.
const joinBackupDir = "before-join"

func newSwitchover(n *Node) (*switchover.Switchover, *joiningOffice) {
	name, office := filepath.Join(n.cfg.DataDir, "switchover.json"), &joiningOffice{n: n}
	return switchover.New(switchover.Deps{
		Office:     office,
		Load:       func() ([]byte, error) { return n.env.Files.Read(name) },
		Save:       func(b []byte) error { return n.env.Files.Write(name, b, 0o600) },
		Remove:     func() error { return n.env.Files.Remove(name) },
		OnProgress: n.members.joinLine, Alerts: n.alerts, Log: n.logger("join"),
	}), office
}

// switchoverPart lets a company's only office join another company with its users.
func switchoverPart(n *Node) Part {
	return Part{
		Name: "switchover",
		Ops: []api.Route{
			api.BringUsers.HandleWithConfirmation(n.joining.confirm, n.joining.start),
			api.CancelBringUsers.Handle(api.NoResult(func(ctx context.Context, _ api.None) error { return n.switchover.Cancel(ctx) })),
		},
		Run: []func(context.Context) error{n.switchover.Run},
	}
}

// errNoOtherCompany means that the ordinary join applies.
var errNoOtherCompany = &apitypes.Error{Kind: apitypes.Conflict, Code: "join.same-company",
	Text: "There are no users to bring along: this office has no company of its own, " +
		"or already belongs to the company that it is joining.",
	NextStep: "Instead, join without bringing this server's users."}

// plan checks a request and returns its plan without the backup key. It changes nothing.
func (o *joiningOffice) plan(ctx context.Context, r apitypes.BringUsersRequest) (p switchover.Plan, err error) {
	n := o.n
	if n.switchover.Plan().Stage != switchover.None {
		return p, switchover.ErrBusy
	}
	if err := n.life.CheckStarted(); err != nil {
		return p, err
	}
	if *n.peers.Phase.Load() != mesh.Serving || !n.record.Get().Member || !n.state.Founded() || n.peers.IsRevoked() {
		return p, errNoOtherCompany
	}
	if p.Intent = intentOf(r.JoinRequest); p.Intent.Target == "" {
		return p, errNoJoinTarget
	}
	if p.Intent.Admin != "" && p.Intent.VerificationCode == "" {
		return p, errNoJoinCode
	}
	other, err := n.members.joiner(r.BranchOnly).Identify(ctx, p.Intent)
	switch notAlone := o.checkAlone(); {
	case err != nil && notAlone != nil, err == nil && other.ID == n.state.Lineages()[0].ID:
		return p, errNoOtherCompany // an office that cannot be identified may be one of this company's
	case err != nil:
		return p, joinError(err)
	case notAlone != nil:
		return p, joinError(notAlone)
	}
	p.Company = other.Domain
	p.BackupFolder, err = o.backupFolder(r.BackupTo)
	return p, err
}

// joinError converts a *join.Failure into an API error.
func joinError(err error) error {
	f, ok := errors.AsType[*join.Failure](err)
	if !ok {
		return err
	}
	e := &apitypes.Error{Kind: apitypes.Unavailable, Code: f.Code, Text: f.Text, NextStep: f.NextStep}
	if f.Permanent {
		e.Kind = apitypes.Conflict
	}
	return e
}

// backupFolder returns the directory for the backup, which is never that of the nightly backups.
func (o *joiningOffice) backupFolder(parent string) (string, error) {
	n := o.n
	if parent == "" {
		parent = n.backups.Folder()
	}
	if parent != "" && !filepath.IsAbs(parent) {
		return "", apitypes.Errorf(apitypes.Usage, "join.backup-folder", "The backup directory must be an absolute path.")
	}
	if parent != "" {
		return filepath.Join(parent, joinBackupDir), nil
	}
	size, err := n.backups.SizeBytes()
	if err != nil {
		return "", err
	}
	free, err := n.journal.FreeBytes()
	if err == nil && free < size+size/10 {
		err = &apitypes.Error{Kind: apitypes.Conflict, Code: "join.backup-space",
			Text: fmt.Sprintf("The backup made before joining needs about %s, but the mail disk has only %s free.",
				apitypes.FormatSize(size), apitypes.FormatSize(free)),
			NextStep: "Mount another disk below /mnt and add its directory to the command: posthouse join --backup-to DIR."}
	}
	return filepath.Join(n.cfg.DataDir, joinBackupDir), err
}

// confirm returns the preview of api.BringUsers.
func (o *joiningOffice) confirm(ctx context.Context, r apitypes.BringUsersRequest) (apitypes.Confirmation, error) {
	n := o.n
	if o.awaitsAdmission() {
		return apitypes.Confirmation{ActionLabel: "Continue",
			Text: fmt.Sprintf("This office has left its former company and will try to reach %s at the new address.",
				n.switchover.Plan().Company)}, nil
	}
	p, err := o.plan(ctx, r)
	if errors.Is(err, errNoOtherCompany) {
		return apitypes.Confirmation{}, nil
	}
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	m, err := o.manifest(n.key)
	if err != nil {
		return apitypes.Confirmation{}, joinError(err)
	}
	size, err := n.backups.SizeBytes()
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	hasFiles := func(dir string) bool { // an archive that is turned off keeps its records
		files, err := n.env.Disk.ReadDir(filepath.Join(n.cfg.DataDir, dir))
		return len(files) > 0 || err != nil && !errors.Is(err, fs.ErrNotExist)
	}
	return switchover.Preview{
		Domain: m.Domains[0].Name, Company: p.Company, UserCount: m.UserCount(), NotCarriedOver: m.NotCarriedOver(),
		BackupFolder: p.BackupFolder, BackupBytes: size, HasBackups: n.backups.PublicKey() != "",
		HasArchive: hasFiles("archive"), HasArchiveCopies: hasFiles("archive-copies"),
		HasOldServer: n.state.Settings().Values[apitypes.OldServerKey] != "",
	}.Confirmation(), nil
}

// start implements api.BringUsers. It makes the first offer itself, so that the caller sees conflicts at once.
func (o *joiningOffice) start(ctx context.Context, r apitypes.BringUsersRequest) (result apitypes.BringUsersResult, err error) {
	n := o.n
	if o.awaitsAdmission() {
		return o.redirect(ctx, r)
	}
	err = n.switchover.Start(func() (p switchover.Plan, err error) {
		if p, err = o.plan(ctx, r); err != nil {
			return p, err
		}
		result.Company, result.BackupFolder = p.Company, p.BackupFolder
		if p.BackupKey = n.backups.PublicKey(); p.BackupKey == "" {
			if result.BackupKey, p.BackupKey, err = backup.NewKey(); err != nil {
				return p, err
			}
		}
		n.members.clearProgress()
		answer, err := o.firstOffer(ctx, p)
		p.Intent.Admin = "" // the password is not stored, so the node's key identifies the later offers
		if err != nil {
			return p, joinError(errors.Join(err, n.env.Files.Remove(o.nextKeyFile())))
		}
		if p.Intent.VerificationCode == "" && !strings.HasPrefix(strings.ToUpper(p.Intent.Target), "PH1") {
			// Only the office whose code the administrators compare may receive the users.
			p.Intent.VerificationCode = identity.KeyCode(answer.ServerKey)
		}
		return p, nil
	})
	if err != nil {
		return apitypes.BringUsersResult{}, err
	}
	return result, nil
}

// awaitsAdmission reports whether the office has left its company and is still trying to reach the other one.
func (o *joiningOffice) awaitsAdmission() bool {
	return o.n.isArriving() && *o.n.peers.Phase.Load() == mesh.Joining && !o.n.record.Get().Member
}

// redirect continues the join at another address, because the office that took the offer may have moved or failed.
func (o *joiningOffice) redirect(ctx context.Context, r apitypes.BringUsersRequest) (result apitypes.BringUsersResult, err error) {
	n, p, in := o.n, o.n.switchover.Plan(), intentOf(r.JoinRequest)
	in.Admin, in.Password = "", "" // the approved key admits this office
	in.BranchOnly, in.DisplayName = in.BranchOnly || p.Intent.BranchOnly, p.Intent.DisplayName
	switch {
	case in.Target == "":
		return result, errNoJoinTarget
	case in.VerificationCode == "" && !strings.HasPrefix(strings.ToUpper(in.Target), "PH1"):
		return result, errNoJoinCode // the office that responds will receive the users' password verifiers
	}
	other, err := n.members.joiner(in.BranchOnly).Identify(ctx, in)
	if err != nil {
		return result, joinError(err)
	}
	if other.Domain != p.Company {
		return result, apitypes.Errorf(apitypes.Conflict, "join.other-company", "That office does not belong to %s.", p.Company)
	}
	if err := n.switchover.Redirect(in); err != nil {
		return result, err
	}
	if o.awaitsAdmission() {
		n.members.startJoin(in)
	}
	return apitypes.BringUsersResult{Company: p.Company, BackupFolder: p.BackupFolder}, nil
}

// firstOffer creates the next key and offers the users.
func (o *joiningOffice) firstOffer(ctx context.Context, p switchover.Plan) (merge.Answer, error) {
	key, err := identity.Generate(o.n.env.Random)
	if err == nil {
		err = o.n.env.Files.Remove(o.nextKeyFile())
	}
	if err == nil {
		err = key.Save(o.nextKeyFile())
	}
	if err != nil {
		return merge.Answer{}, err
	}
	o.joiner = nil
	_, answer, err := o.send(ctx, p, false)
	return answer, err
}
