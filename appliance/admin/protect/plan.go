package protect

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/data/backup"
	"posthouse/appliance/data/replicas"
)

// office holds what the estimates need to know about one office.
type office struct {
	name        string
	users       int
	canStore    bool // it is neither a relay server nor unverified
	keepsCopies bool // it can store the replicas and archives of others
	isMaster    bool

	isMetered          bool
	limitBitsPerSecond int64 // its copy limit; 0 if it has none

	isMeasured  bool // it has reported mailBytes and freeBytes
	mailBytes   int64
	freeBytes   int64
	logBytes    int64 // the size of its first backup; 0 if unknown
	memoryBytes int64 // 0 if unknown

	replicasAt string // the office that stores or would store its replicas, or ""
	backupAt   string // the office that would store its backup, or ""
}

// statuses holds what the features report about themselves.
type statuses struct {
	filter   apitypes.CompanyFilter
	replicas apitypes.Replicas
	backups  apitypes.Backup
	archive  apitypes.Archive
	copies   apitypes.Protection
	node     apitypes.Status
	// errs holds the reason why a protection's status is missing, by the protection's name.
	errs map[string]error
}

// plan implements api.PlanProtection.
func (s *Service) plan(ctx context.Context, r apitypes.ProtectionPlanRequest) (plan apitypes.ProtectionPlan, err error) {
	choices, err := s.list(ctx)
	if err != nil {
		return plan, err
	}
	if err := s.h.Company.CheckCanAdminister(); err != nil {
		return plan, err
	}
	reported, err := s.readStatuses(ctx)
	if err != nil {
		return plan, err
	}
	offices, err := s.measureOffices(ctx, reported.backups)
	if err != nil {
		return plan, err
	}

	addLines(offices, reported.node.Members)

	if key := s.d.BackupKey(); key != "" {
		plan.BackupTo = reported.backups.To
		plan.IsKeyUnconfirmed = part.StepMark(apitypes.StepBackupKey).Get(s.h.Company.State()) != key
	} else if plan.BackupTo, err = s.placeBackups(offices, r.BackupTo); err != nil {
		return plan, err
	}

	e := newEstimator(offices, choices, plan.BackupTo)
	for _, c := range choices {
		p := &assessment{apitypes.PlannedProtection{ProtectionChoice: c}}
		if c.State == apitypes.ProtectionOn {
			p.checkHealth(reported, offices, plan.IsKeyUnconfirmed, s.h.Now())
			p.noteLongRestore(reported)
		} else {
			e.estimate(p, reported.filter)
		}
		plan.Protections = append(plan.Protections, p.PlannedProtection)
	}
	return plan, nil
}

// noteLongRestore covers backups that have started by themselves, at a place that no administrator has chosen.
func (p *assessment) noteLongRestore(reported statuses) {
	if p.Name != apitypes.ProtectBackups {
		return
	}
	if t := EstimateRestore(reported.backups, reported.node.Members, reported.backups.To); t.Duration >= longRestore {
		p.note(t.Finding())
	}
}

// readStatuses asks each feature for its status. A feature that fails does not hide the others.
func (s *Service) readStatuses(ctx context.Context) (all statuses, err error) {
	node := s.d.API()
	all.errs = map[string]error{}
	all.filter, all.errs[apitypes.ProtectFilter] = api.CompanyFilter.Call(ctx, node)
	all.backups, all.errs[apitypes.ProtectBackups] = api.Backup.Call(ctx, node)
	all.archive, all.errs[apitypes.ProtectArchive] = api.Archive.Call(ctx, node)
	if replicas.IsEnabled(s.h.Company.State()) {
		all.replicas, all.errs[apitypes.ProtectReplicas] = api.Replicas.Call(ctx, node)
	}
	if filepath.IsAbs(all.backups.To) {
		all.copies, all.errs[apitypes.ProtectBackups] = api.Protection.Call(ctx, node)
	}

	all.node, err = api.Status.Call(ctx, node)
	return all, err
}

// measureOffices returns the company's members, sorted by name.
func (s *Service) measureOffices(ctx context.Context, backups apitypes.Backup) (offices []office, err error) {
	usage, err := s.d.Usage(ctx)
	if err != nil {
		return nil, err
	}
	memoryBytes := map[string]int64{}
	describe := func(ctx context.Context, c *api.Client) (apitypes.Machine, error) {
		return api.Machine.Call(ctx, c, "")
	}
	_, err = api.CallAll(ctx, s.h.Offices, api.OfficeTimeout, describe,
		func(ctx context.Context) (apitypes.Machine, error) { return describe(ctx, s.d.API()) },
		func(name string, m apitypes.Machine) { memoryBytes[name] = max(m.MemoryBytes, 0) })
	if err != nil {
		return nil, err
	}
	logBytes := map[string]int64{}
	for _, o := range backups.Offices {
		logBytes[o.Office] = max(o.MailBytes, 0)
	}

	state := s.h.Company.State()
	for _, x := range state.Members() {
		u, isMeasured := usage[x.ID]
		o := office{
			name:        x.Name,
			canStore:    placement.Check(state, x.ID) == nil,
			keepsCopies: placement.CanKeepCopies(state, x),
			isMaster:    x.ID == s.h.Offices.Master(),
			isMeasured:  isMeasured,
			mailBytes:   u.MailBytes,
			freeBytes:   u.FreeBytes,
			logBytes:    logBytes[x.Name],
			memoryBytes: memoryBytes[x.Name],
		}
		_, o.users = state.UserCount(x.ID)
		if u.Place != 0 {
			o.replicasAt = state.NodeName(u.Place)
		}
		offices = append(offices, o)
	}
	return offices, nil
}

// addLines adds what administrators have said about the offices' lines.
func addLines(offices []office, members []apitypes.Member) {
	for i, o := range offices {
		offices[i].isMetered = slices.ContainsFunc(members, func(m apitypes.Member) bool { return m.Name == o.name && m.IsMetered })
		offices[i].limitBitsPerSecond = copyLimitOf(members, o.name)
	}
}

// placeBackups sets backupAt in offices, and returns the backup location: the requested one, or else a proposed office. It
// returns "" if the backups need a folder, because the company has one office.
func (s *Service) placeBackups(offices []office, requested string) (string, error) {
	if filepath.IsAbs(requested) {
		return filepath.Clean(requested), nil
	}
	to, err := placement.ByName(s.h.Company, cmp.Or(requested, proposeBackupOffice(offices)))
	if err != nil {
		return "", err
	}
	state := s.h.Company.State()
	if len(placement.Offices(state)) < 2 {
		return "", nil
	}

	for i, o := range offices {
		x, isKnown := state.NodeByName(o.name)
		if !isKnown || !o.canStore {
			continue
		}
		if keeper, ok := backup.KeeperOf(state, to.ID, x.ID); ok {
			offices[i].backupAt = keeper.Name
		}
	}
	return to.Name, nil
}

// proposeBackupOffice returns the office that is best suited to store the backups, and of equal ones that with the most free
// gigabytes.
func proposeBackupOffice(offices []office) string {
	var companyBytes int64
	for _, o := range offices {
		companyBytes += o.backupBytes()
	}
	rank := func(o office) (rank int) {
		hasRoom := o.freeBytes >= companyBytes-o.backupBytes()
		isSlow := o.limitBitsPerSecond > 0 && o.limitBitsPerSecond < exampleBitsPerSecond
		// Most important first. The master comes after a suitable branch, because its own backup, which matters most, would
		// otherwise go to an office that no one has chosen and that the key sheet does not name.
		for _, isMet := range []bool{o.canStore, o.isMeasured, hasRoom, !o.isMetered, !isSlow, !o.isMaster, o.keepsCopies} {
			rank *= 2
			if isMet {
				rank++
			}
		}
		return rank
	}

	if len(offices) == 0 {
		return ""
	}
	return slices.MaxFunc(offices, func(a, b office) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.freeBytes/gib, b.freeBytes/gib))
	}).name
}
