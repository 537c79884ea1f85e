package joiner

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/cluster/membership"
	"posthouse/appliance/cluster/merge"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/data/backup"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// joinBackupDir is the name of the directory that holds the backup made before joining another company.
const joinBackupDir = "before-join"

// Service implements the operations that start and cancel a switchover, and the steps of Office.
type Service struct {
	// Switchover orders the steps and stores the progress.
	Switchover *Switchover

	h       part.Host
	state   *domain.Machine
	cluster *membership.Cluster
	backups func() *backup.Backups
	// joiner remembers which office has the offer. The Switchover makes one call at a time.
	joiner *join.Joiner
}

// NewService returns a Service. backups is not called before the node has started.
func NewService(h part.Host, cluster *membership.Cluster, backups func() *backup.Backups) *Service {
	o := &Service{h: h, state: h.Company.State(), cluster: cluster, backups: backups}
	o.Switchover = New(h, o, cluster.Members.ReportProgress)
	return o
}

// IsArriving reports whether this node has left its company, and its users may not exist in the other one yet.
func (o *Service) IsArriving() bool { return o.Switchover.Plan().Stage == Arriving }

// Part returns the operations and the loop that let a company's only office join another company with its users.
func (o *Service) Part() part.Part {
	return part.Part{
		Name: "switchover",
		Ops: []api.Route{
			api.BringUsers.HandleWithConfirmation(o.confirm, o.start),
			api.CancelBringUsers.Handle(api.NoResult(func(ctx context.Context, _ api.None) error { return o.Switchover.Cancel(ctx) })),
		},
		Run: []func(context.Context) error{o.Switchover.Run},
	}
}

// errNoOtherCompany means that the ordinary join applies.
var errNoOtherCompany = &apitypes.Error{Kind: apitypes.Conflict, Code: "join.same-company",
	Text: "There are no users to bring along: this office has no company of its own, " +
		"or already belongs to the company that it is joining.",
	NextStep: "Instead, join without bringing this server's users."}

// plan checks a request and returns its plan without the backup key. It changes nothing.
func (o *Service) plan(ctx context.Context, r apitypes.BringUsersRequest) (p Plan, err error) {
	if o.Switchover.Plan().Stage != None {
		return p, ErrBusy
	}
	if err := o.h.Lifecycle.CheckStarted(); err != nil {
		return p, err
	}
	if *o.cluster.Peers.Phase.Load() != mesh.Serving || !o.cluster.Record.Get().Member || !o.state.Founded() || o.cluster.Peers.IsRevoked() {
		return p, errNoOtherCompany
	}
	if r.Name != "" || r.Host != "" {
		return p, membership.ErrNamesFixed().WithNext("Set name and host in the configuration file, and restart Posthouse.")
	}
	if p.Intent = membership.IntentOf(r.JoinRequest); p.Intent.Target == "" {
		return p, membership.ErrNoJoinTarget
	}
	if p.Intent.Admin != "" && p.Intent.VerificationCode == "" {
		return p, membership.ErrNoJoinCode
	}
	other, err := o.cluster.Members.NewJoiner(join.Intent{BranchOnly: r.BranchOnly}).Identify(ctx, p.Intent)
	switch notAlone := o.checkAlone(); {
	case err != nil && notAlone != nil, err == nil && other.ID == o.state.Lineages()[0].ID:
		return p, errNoOtherCompany // an office that cannot be identified may be one of this company's
	case err != nil:
		return p, joinError(err)
	case notAlone != nil:
		return p, joinError(notAlone)
	}
	if p.Intent.Encryption == join.EncryptionOn || o.h.Config.IsEncrypted() {
		return p, apitypes.Errorf(apitypes.Conflict, "encryption.users", "A server that brings its users cannot be encrypted.").
			WithNext("Join with an unencrypted machine, and then replace it with an encrypted one.")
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
func (o *Service) backupFolder(parent string) (string, error) {
	if parent == "" {
		parent = o.backups().Folder()
	}
	if parent != "" && !filepath.IsAbs(parent) {
		return "", apitypes.Errorf(apitypes.Usage, "join.backup-folder", "The backup directory must be an absolute path.")
	}
	if parent != "" {
		return filepath.Join(parent, joinBackupDir), nil
	}
	size, err := o.backups().SizeBytes()
	if err != nil {
		return "", err
	}
	free, err := o.h.Store.Journal().FreeBytes()
	if err == nil && free < size+size/10 {
		err = apitypes.Errorf(apitypes.Conflict, "join.backup-space",
			"The backup made before joining needs about %s, but the mail disk has only %s free.", apitypes.FormatSize(size),
			apitypes.FormatSize(free)).
			WithNext("Mount another disk below /mnt and add its directory to the command: posthouse join --backup-to DIR.")
	}
	return filepath.Join(o.h.Config.DataDir, joinBackupDir), err
}

// confirm returns the preview of api.BringUsers.
func (o *Service) confirm(ctx context.Context, r apitypes.BringUsersRequest) (apitypes.Confirmation, error) {
	if o.awaitsAdmission() {
		return apitypes.Confirmf("This office has left its former company and will try to reach %s at the new address.",
			o.Switchover.Plan().Company).
			WithAction("Continue"), nil
	}
	p, err := o.plan(ctx, r)
	if errors.Is(err, errNoOtherCompany) {
		return apitypes.Confirmation{}, nil
	}
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	m, err := o.manifest(o.cluster.Key)
	if err != nil {
		return apitypes.Confirmation{}, joinError(err)
	}
	size, err := o.backups().SizeBytes()
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	hasFiles := func(dir string) bool { // an archive that is turned off keeps its records
		files, err := o.h.Env.Disk.ReadDir(filepath.Join(o.h.Config.DataDir, dir))
		return len(files) > 0 || err != nil && !errors.Is(err, fs.ErrNotExist)
	}
	return Preview{
		Domain: m.Domains[0].Name, Company: p.Company, UserCount: m.UserCount(), NotCarriedOver: m.NotCarriedOver(),
		BackupFolder: p.BackupFolder, BackupBytes: size, HasBackups: o.backups().PublicKey() != "",
		HasArchive: hasFiles("archive"), HasArchiveCopies: hasFiles("archive-copies"),
		HasOldServer: part.OldServerSetting.Get(o.state) != "",
	}.Confirmation(), nil
}

// start implements api.BringUsers. It makes the first offer itself, so that the caller sees conflicts at once.
func (o *Service) start(ctx context.Context, r apitypes.BringUsersRequest) (result apitypes.BringUsersResult, err error) {
	if o.awaitsAdmission() {
		return o.redirect(ctx, r)
	}
	err = o.Switchover.Start(func() (p Plan, err error) {
		if p, err = o.plan(ctx, r); err != nil {
			return p, err
		}
		result.Company, result.BackupFolder = p.Company, p.BackupFolder
		if p.BackupKey = o.backups().PublicKey(); p.BackupKey == "" {
			if result.BackupKey, p.BackupKey, err = backup.NewKey(); err != nil {
				return p, err
			}
		}
		o.cluster.Members.ClearProgress()
		answer, err := o.firstOffer(ctx, p)
		p.Intent.Admin = "" // the password is not stored, so the node's key identifies the later offers
		if err != nil {
			return p, joinError(errors.Join(err, o.h.Env.Files.Remove(o.nextKeyFile())))
		}
		if p.Intent.VerificationCode == "" && !join.IsToken(p.Intent.Target) {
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
func (o *Service) awaitsAdmission() bool {
	return o.IsArriving() && *o.cluster.Peers.Phase.Load() == mesh.Joining && !o.cluster.Record.Get().Member
}

// redirect continues the join at another address, because the office that took the offer may have moved or failed.
func (o *Service) redirect(ctx context.Context, r apitypes.BringUsersRequest) (result apitypes.BringUsersResult, err error) {
	p, in := o.Switchover.Plan(), membership.IntentOf(r.JoinRequest)
	in.Admin, in.Password = "", "" // the approved key admits this office
	in.BranchOnly, in.DisplayName = in.BranchOnly || p.Intent.BranchOnly, p.Intent.DisplayName
	switch {
	case in.Target == "":
		return result, membership.ErrNoJoinTarget
	case in.VerificationCode == "" && !join.IsToken(in.Target):
		return result, membership.ErrNoJoinCode // the office that responds will receive the users' password verifiers
	}
	other, err := o.cluster.Members.NewJoiner(join.Intent{BranchOnly: in.BranchOnly}).Identify(ctx, in)
	if err != nil {
		return result, joinError(err)
	}
	if other.Domain != p.Company {
		return result, apitypes.Errorf(apitypes.Conflict, "join.other-company", "That office does not belong to %s.", p.Company)
	}
	if err := o.Switchover.Redirect(in); err != nil {
		return result, err
	}
	if o.awaitsAdmission() {
		o.cluster.Members.StartJoin(in)
	}
	return apitypes.BringUsersResult{Company: p.Company, BackupFolder: p.BackupFolder}, nil
}

// firstOffer creates the next key and offers the users.
func (o *Service) firstOffer(ctx context.Context, p Plan) (merge.Answer, error) {
	key, err := identity.Generate(o.h.Env.Random)
	if err == nil {
		err = o.h.Env.Files.Remove(o.nextKeyFile())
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
