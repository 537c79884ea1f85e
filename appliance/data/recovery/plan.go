package recovery

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/cluster/replacement"
	"posthouse/appliance/cluster/twins"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/data/backup"
	"posthouse/appliance/data/replicas"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// plan is what is left to do for a request. Once it has started, only Service.run changes it.
type plan struct {
	*Service
	apitypes.Recovery
	request apitypes.RecoveryRequest
	actor   apitypes.Actor

	lost      *domain.Node                  // the lost machine, as it was when the plan was made
	machines  []*domain.Node                // lost, and the office's earlier machines, newest first; nil if the office is back
	successor string                        // the name of the machine that continues the office; "" if there is none
	host      *domain.Node                  // hosts the mailboxes without a replica if there is no successor
	users     []*domain.User                // in the order of Mailboxes
	deleted   []string                      // the deleted users of a running office whose replicas may have newer mail
	diverged  []string                      // the mailboxes of an office that is back whose replicas may have newer mail
	newer     time.Time                     // of the backup that is newer than the disk of an office that is back; zero if there is none
	twin      string                        // the address of the machine that was not chosen for the office, if it has mail to recover
	strays    []string                      // the branches that have not accepted a promoted branch as master
	work      []func(context.Context) error // in the order of Steps

	backups         map[mesh.NodeID]time.Time // up to when each machine's backup has its changes; zero if that is unknown
	continuousTimes []time.Time               // those of the times in backups that come from a continuous backup

	isHarmful    bool // a step revokes an office or takes mailboxes from it
	hasStale     bool // the backup is newer than a replica
	hasBackups   bool // the company makes backups
	replacesKeys bool
	isAbandoned  bool
	token        apitypes.Token
}

func (s *Service) newPlan(ctx context.Context, r apitypes.RecoveryRequest) (*plan, error) {
	if err := s.Lifecycle.CheckStarted(); err != nil {
		return nil, err
	}
	switch {
	case !slices.Contains([]apitypes.LossCause{apitypes.LineCut, apitypes.MachineDead, apitypes.MachineStolen}, r.Cause):
		return nil, apitypes.Errorf(apitypes.Usage, "recovery.cause", "Specify what happened to the office: line, dead or stolen.")
	case r.Cause == apitypes.LineCut && (r.NewMachine+r.To+r.From != "" || r.IsEarlier()):
		return nil, apitypes.Errorf(apitypes.Usage, "recovery.cause", "An office whose line is cut keeps its machine and needs no backup.")
	case r.NewMachine != "" && r.To != "":
		return nil, apitypes.Errorf(apitypes.Usage, "recovery.to", "Specify either a new machine or another office.")
	}
	if _, err := time.Parse(time.DateOnly, r.AsOf); err != nil && r.AsOf != "" {
		return nil, apitypes.Errorf(apitypes.Usage, "restore.date", "%s is not a date. Use the format 2026-12-18.", r.AsOf)
	}
	if !r.Before.IsZero() && backup.BucketURL(s.Company.State()) == "" {
		return nil, apitypes.Errorf(apitypes.Usage, "restore.before", "Only a bucket can be read as it was at an earlier time.")
	}
	if denial := s.Company.CheckCanAdminister(); denial != nil {
		return s.planTakeover(ctx, r, denial)
	}
	p := s.emptyPlan(r)
	if err := p.findMachines(ctx); err != nil {
		return nil, err
	}
	if err := p.findHosts(); err != nil {
		return nil, err
	}
	if err := p.findSources(ctx); err != nil {
		return nil, err
	}
	return p, p.addSteps(ctx)
}

func (s *Service) emptyPlan(r apitypes.RecoveryRequest) *plan {
	return &plan{Service: s, request: r, Recovery: apitypes.Recovery{Mailboxes: []apitypes.MailboxRecovery{}, Steps: []string{}}}
}

// findMachines decides which machine the request means. A replacement often has the name of the lost machine, and
// repeating a request must never revoke it.
func (p *plan) findMachines(ctx context.Context) error {
	state, r := p.Company.State(), p.request
	member, err := p.Company.NodeByName(r.Office)
	if p.Office = r.Office; err == nil {
		p.Office = member.Name
	}
	keyHolders := state.LostKeyHolders()
	for _, x := range state.Nodes() {
		isForgotten := !x.Member() && (p.hasUsers(x.ID) || slices.Contains(keyHolders, x.ID)) // by a promotion
		if (x.Revoked || isForgotten) && (strings.EqualFold(x.Name, p.Office) || member != nil && state.CurrentOffice(x.ID) == member.ID) {
			p.machines = append(p.machines, x)
		}
	}
	slices.SortFunc(p.machines, func(a, b *domain.Node) int { return cmp.Compare(b.Removed, a.Removed) })
	isRunning := member != nil && p.Offices.IsReachable(member.ID)
	switch {
	case member == nil && len(p.machines) == 0:
		return err
	case member == nil:
		p.lost, p.Office = p.machines[0], p.machines[0].Name
		return nil
	case len(p.machines) > 0 && r.Cause != apitypes.LineCut:
		if isMeant, err := p.meansFormerMachine(ctx, member, isRunning); isMeant || err != nil {
			p.lost, p.successor = p.machines[0], member.Name
			return err
		}
	}
	if p.lost = member; isRunning && r.Cause != apitypes.MachineStolen {
		list, err := api.Replicas.Call(ctx, p.API())
		if i := slices.IndexFunc(list.Offices, func(o apitypes.ReplicaStatus) bool { return o.Office == member.Name && o.CanFailOver }); i >= 0 {
			p.diverged = list.Offices[i].Diverged
		}
		if err == nil {
			p.deleted, err = p.Failover.DivergedDeleted(ctx, member.ID)
		}
		p.newer, _ = p.NewerBackup(ctx, member.ID) // an office that has only just failed still counts as running
		p.IsBack = len(p.diverged) > 0 || !p.newer.IsZero() || p.hasUsersAway(member, member.ID)
		if c, ok := twins.Unrecovered(state, member); ok {
			p.twin = apitypes.FormatList(c.Others)
			p.IsBack = true
		}
		if p.IsBack || err != nil {
			p.successor, p.machines, p.request.Cause = member.Name, nil, apitypes.LineCut
			return err
		}
	}
	p.machines = slices.Insert(p.machines, 0, member)
	p.IsRehearsal = isRunning && (r.Cause != apitypes.MachineStolen || member.ID == p.Offices.Self())
	return nil
}

// meansFormerMachine reports whether the request continues the recovery of the machine before member.
func (p *plan) meansFormerMachine(ctx context.Context, member *domain.Node, isRunning bool) (bool, error) {
	state, former := p.Company.State(), p.machines[0]
	isReplaced := state.CurrentOffice(former.ID) == member.ID && !hostsMailboxes(state, former.ID)
	if !isRunning && !isReplaced {
		return false, apitypes.Errorf(apitypes.Unavailable, "recovery.machine", "The new machine %s is not responding.", member.Name).
			WithNext("Try again when it is running, or revoke its access if it is lost too.")
	}
	if !isRunning || !isReplaced {
		return isRunning, nil
	}
	if p.request.Cause == apitypes.MachineStolen {
		if theft, err := api.TheftReport.Call(ctx, p.API(), former.ID.String()); err != nil || theft.Since.IsZero() {
			return false, err
		}
	}
	if awaited, err := p.awaited(ctx); len(awaited) > 0 || p.hasUsersAway(member, former.ID) || err != nil {
		return true, err
	}
	// Nothing is left. A second theft must be reported by itself, unless it is certain that the request is no repetition.
	if p.request.Cause == apitypes.MachineStolen && p.Now().Sub(time.UnixMilli(int64(member.Admitted))) < repetitionWindow {
		return false, apitypes.Errorf(apitypes.Conflict, "recovery.done", "%s has already been recovered on a new machine.", member.Name).
			WithNext("If that machine was stolen too, report the theft first: posthouse office report-stolen %s.", member.Name)
	}
	return false, nil
}

// repetitionWindow is how long after a replacement a report of a theft may still mean the previous machine.
const repetitionWindow = 30 * 24 * time.Hour

// findHosts chooses where the mailboxes end up.
func (p *plan) findHosts() (err error) {
	state, r := p.Company.State(), p.request
	if current, ok := state.Node(state.CurrentOffice(p.lost.ID)); ok && current.Member() && current.ID != p.lost.ID {
		p.successor = current.Name
	}
	p.successor = cmp.Or(p.successor, r.NewMachine)
	if x, ok := state.NodeByName(p.successor); ok && !strings.EqualFold(x.Name, p.Office) && state.CurrentOffice(p.lost.ID) != x.ID &&
		!replacement.CanInherit(state, p.Office, x) {
		return apitypes.Errorf(apitypes.Conflict, "recovery.machine", "%s is an office with users of its own, not a new machine.", x.Name)
	}
	if x, ok := state.NodeByName(p.successor); ok {
		if err := placement.CheckSuccessor(state, p.lost, x); err != nil {
			return err
		}
	}
	if !p.newer.IsZero() || p.twin != "" { // no mailbox needs a host, and there may be no other office
		return nil
	}
	if r.To == "" && state.IsRelay(p.Offices.Self()) {
		return p.findHostForRelay()
	}
	if p.host, err = placement.ByName(p.Company, cmp.Or(r.To, p.Offices.Name())); err != nil {
		return err
	}
	if p.host.ID == p.lost.ID && r.To == "" { // a rehearsal of this office's own loss
		others := slices.DeleteFunc(state.Members(), func(x *domain.Node) bool { return x.ID == p.lost.ID || !x.Candidate() })
		if len(others) == 0 {
			return apitypes.Errorf(apitypes.Conflict, "recovery.last", "No other master candidate could run the recovery of %s.", p.Office).
				WithNext("If this office is lost, restore its backup on an empty machine, or go to a branch and run as root: posthouse recover %s.",
					p.Office)
		}
		if p.host = others[0]; state.IsRelay(p.host.ID) {
			return p.findHostForRelay()
		}
	}
	if p.host.ID == p.lost.ID || !p.host.Candidate() || !p.Offices.IsReachable(p.host.ID) {
		return apitypes.Errorf(apitypes.Usage, "recovery.to", "Choose another master candidate that is running to host the mailboxes.")
	}
	return nil
}

// findHostForRelay chooses the host if the recovery runs at a relay server, which cannot be the host itself.
func (p *plan) findHostForRelay() error {
	state := p.Company.State()
	for _, x := range placement.Offices(state) {
		if x.ID != p.lost.ID && x.Candidate() && p.Offices.IsReachable(x.ID) {
			p.host = x
			return nil
		}
	}
	if p.successor == "" && p.request.Cause != apitypes.LineCut && hostsMailboxes(state, p.lost.ID) {
		return apitypes.Errorf(apitypes.Conflict, "recovery.to", "No other office that is a master candidate is running to host the mailboxes.").
			WithNext("Start one, or recover the office on a new machine.")
	}
	p.host, _ = state.Node(p.Offices.Self()) // no mailbox needs a host
	return nil
}

// findSources finds the best copy of each mailbox.
func (p *plan) findSources(ctx context.Context) error {
	state := p.Company.State()
	copies, awaited := map[mesh.MailboxID]replicas.Best{}, map[string]string{}
	for _, x := range p.machines {
		best, err := p.Failover.BestReplicas(ctx, x)
		if err != nil {
			return err
		}
		maps.Copy(copies, best)
	}
	if p.request.Cause != apitypes.LineCut {
		var err error
		if awaited, err = p.awaited(ctx); err != nil {
			return err
		}
		if err := p.findBackups(ctx); err != nil {
			return err
		}
	}
	office := state.CurrentOffice(p.lost.ID)
	for _, u := range state.Users() {
		isGone := slices.ContainsFunc(p.machines, func(x *domain.Node) bool { return x.ID == u.Home })
		if !isGone && state.OfficeOf(u) != office && awaited[u.Address] == "" {
			continue
		}
		m := apitypes.MailboxRecovery{Address: u.Address, To: state.NodeName(u.Home), Source: apitypes.FromLive}
		replica, hasReplica := copies[u.Mailbox]
		backedUp, hasBackup := p.backupOf(u)
		_, isRoom := accounts.RoomOf(u)
		switch {
		case slices.Contains(p.diverged, u.Address):
			m.Source = apitypes.FromReplica
		case !isGone && awaited[u.Address] == "":
		case p.request.Cause == apitypes.LineCut && (!hasReplica || isRoom):
			m.Source = apitypes.FromOriginal
		case hasReplica && backedUp.After(replica.AsOf.Add(replicas.StaleMargin)):
			m.Source, m.To, m.AsOf, p.hasStale = apitypes.FromBoth, replica.Office, backedUp, true
		case hasReplica:
			m.Source, m.To, m.AsOf = apitypes.FromReplica, replica.Office, replica.AsOf
		default:
			if m.Source, m.AsOf = apitypes.FromNothing, backedUp; hasBackup {
				m.Source = apitypes.FromBackup
			}
			if isGone {
				m.To = cmp.Or(p.successor, p.host.Name)
			}
		}
		if p.successor != "" && state.OfficeOf(u) == office {
			m.To = p.successor
		}
		p.users, p.Mailboxes = append(p.users, u), append(p.Mailboxes, m)
	}
	return nil
}

// findBackups finds the time of each machine's latest backup. A folder or an earlier time in the request is assumed to have one.
func (p *plan) findBackups(ctx context.Context) error {
	status, err := p.askForBackups(ctx)
	p.backups = map[mesh.NodeID]time.Time{}
	for _, keeper := range status.Offices {
		for _, b := range keeper.Stored {
			isLostToo := p.lost.Member() && keeper.Office == p.lost.Name && !apitypes.IsBucketURL(b.Folder)
			if !isLostToo {
				p.noteBackup(b)
			}
		}
	}
	holder := p.keyHolder() // if there is one, the bucket's credentials are sealed
	for _, x := range p.machines {
		if _, ok := p.backups[x.ID]; !ok && holder == nil {
			if at, ok := backup.LatestInBucket(ctx, p.Host, x.ID); ok {
				p.backups[x.ID] = at
			}
		}
	}
	p.hasBackups = status.To != ""
	if p.request.From != "" {
		p.backups[p.lost.ID] = time.Time{}
	}
	if holder != nil && err == nil {
		err = p.findSealedBackup(ctx, holder, p.silent(status))
	}
	if _, ok := p.backups[p.lost.ID]; ok && p.request.AsOf != "" || !p.request.Before.IsZero() {
		p.backups[p.lost.ID] = time.Time{}
	}
	for _, name := range status.Unreachable {
		if _, ok := p.backups[p.lost.ID]; !ok && name != p.lost.Name {
			p.warn(phrase.New("%s is not responding, and may store a backup of %s.", name, p.Office))
		}
	}
	return err
}

// noteBackup records a stored backup, with its continuous part, unless a newer one is known.
func (p *plan) noteBackup(b apitypes.StoredBackup) {
	until := b.At
	if b.ContinuousAt.After(until) {
		until = b.ContinuousAt
		p.continuousTimes = append(p.continuousTimes, until)
	}
	if until.After(p.backups[b.Node]) {
		p.backups[b.Node] = until
	}
}

// backupOf returns the time of the newest backup that can have a user's mailbox. It is zero if it is unknown.
func (p *plan) backupOf(u *domain.User) (at time.Time, ok bool) {
	for _, x := range p.machines {
		at, ok := p.backups[x.ID]
		if ok && (at.IsZero() || at.After(time.UnixMilli(int64(u.Created)))) && (u.Home == x.ID || slices.Contains(u.Before, x.ID)) {
			return at, true
		}
	}
	return time.Time{}, false
}

// awaited returns the home of each mailbox that awaits the restore of one of the office's machines, by address.
func (p *plan) awaited(ctx context.Context) (map[string]string, error) {
	list, err := api.AwaitedRestores.Call(ctx, p.API())
	homes := map[string]string{}
	for _, m := range list.Mailboxes {
		if slices.ContainsFunc(p.machines, func(x *domain.Node) bool { return x.Name == m.Office }) {
			homes[m.User] = m.Home
		}
	}
	return homes, err
}

// awayFrom returns the users who belong to an office but are hosted at another.
func (p *plan) awayFrom(office mesh.NodeID) []*domain.User {
	state := p.Company.State()
	return slices.DeleteFunc(state.Users(), func(u *domain.User) bool { return u.Home == office || state.OfficeOf(u) != office })
}

// hasUsersAway reports whether users who were taken from one of an office's machines are still hosted elsewhere.
func (p *plan) hasUsersAway(office *domain.Node, from mesh.NodeID) bool {
	return slices.ContainsFunc(p.awayFrom(office.ID), func(u *domain.User) bool { return (u.OwnNode() == office.ID) == (from == office.ID) })
}

// hasUsers reports whether an office hosts any user, or has users who are hosted elsewhere.
func (p *plan) hasUsers(office mesh.NodeID) bool {
	return hostsMailboxes(p.Company.State(), office) || len(p.awayFrom(office)) > 0
}

func hostsMailboxes(state *domain.Machine, office mesh.NodeID) bool {
	_, hosted := state.UserCount(office)
	return hosted > 0
}

// with returns the addresses of the mailboxes that have one of the given sources.
func (p *plan) with(sources ...apitypes.MailSource) (addresses []string) {
	for _, m := range p.Mailboxes {
		if slices.Contains(sources, m.Source) {
			addresses = append(addresses, m.Address)
		}
	}
	return addresses
}

func (p *plan) add(text *phrase.Message, work func(context.Context) error) {
	p.Steps = append(p.Steps, text.String())
	p.work = append(p.work, work)
}

func errCutWithoutMaster() error {
	return apitypes.Errorf(apitypes.Conflict, "recovery.no-master",
		"No master is reachable, and a cut line is no reason to promote one: the other side may be working normally.").
		WithNext("Have the line repaired. Mail is queued until then.")
}

func (p *plan) warn(text *phrase.Message) { p.Warnings = append(p.Warnings, text.String()) }

// addSteps lists the work in the only order that is safe. Replicas come before empty mailboxes, and the restore before any move.
func (p *plan) addSteps(ctx context.Context) error {
	state, cause, name := p.Company.State(), p.request.Cause, p.Office
	replicated := p.with(apitypes.FromReplica, apitypes.FromBoth)
	isStranded := func(u *domain.User) bool {
		return slices.ContainsFunc(p.machines, func(x *domain.Node) bool { return x.ID == u.Home }) && !slices.Contains(replicated, u.Address)
	}
	revokes := cause != apitypes.LineCut && p.lost.Member()
	if cause == apitypes.MachineStolen && !revokes { // it may have been revoked as dead
		theft, err := api.TheftReport.Call(ctx, p.API(), p.lost.ID.String())
		if err != nil {
			return err
		}
		revokes = theft.Since.IsZero()
	}
	strands := cause != apitypes.LineCut && slices.ContainsFunc(p.users, isStranded)
	p.isHarmful = revokes || strands || len(replicated) > 0
	if p.NeedsPromotion = p.isHarmful && !p.CanElect(); p.NeedsPromotion && cause == apitypes.LineCut {
		return errCutWithoutMaster()
	} else if p.NeedsPromotion {
		p.add(phrase.New("Promote %s to master.", p.Offices.Name()), p.promote)
	}
	if revokes && p.needsMX() { // before the revocation, which erases the role
		p.add(phrase.New("Accept mail from the Internet at the office %s.", p.Offices.Name()), p.becomeMX)
	}
	if revokes && cause == apitypes.MachineStolen {
		p.add(phrase.New("Report the theft: revoke the access of %s and replace the keys that it held.", name), p.revoke)
	} else if revokes {
		p.add(phrase.New("Revoke the access of the lost machine at the office %s.", name), p.revoke)
	}
	secretsNeedKey := p.addSecretsStep()
	if len(replicated) > 0 {
		p.add(phrase.Plural("Fail over %d mailbox to its replica.|Fail over %d mailboxes to their replicas.", len(replicated)), p.failOver)
	}
	successor, hasJoined := p.joinedSuccessor()
	if p.successor != "" && cause != apitypes.LineCut {
		if !hasJoined && state.IsRelay(p.lost.ID) {
			p.add(phrase.New("Wait for the new machine %s to join as a relay server.", p.successor), p.awaitSuccessor)
		} else if !hasJoined && p.wasCandidate() {
			p.add(phrase.New("Wait for the new machine %s to join as a master candidate.", p.successor), p.awaitSuccessor)
		} else if !hasJoined {
			p.add(phrase.New("Wait for the new machine %s to join as a branch-only office.", p.successor), p.awaitSuccessor)
		}
		if !hasJoined || strands || state.CurrentOffice(p.lost.ID) != successor.ID {
			p.add(phrase.New("Give the new machine %s the users, groups, rules and settings of the office.", p.successor), p.replace)
		}
	} else if strands {
		p.add(phrase.New("Host the mailboxes without a replica at the office %s. Their users keep their own groups and rules.", p.host.Name),
			p.hostElsewhere)
	}
	_, hasBackup := p.backups[p.lost.ID]
	_, isPending := backup.RestoreOf(state, p.lost.ID)
	// The restore also finds users who had moved in, and ends the wait of those who are in no backup.
	p.NeedsKey = len(p.with(apitypes.FromBackup, apitypes.FromBoth)) > 0 || hasBackup && (isPending || strands || p.request.IsEarlier())
	if p.NeedsKey {
		p.add(phrase.New("Restore the backup of %s.", name), p.restore)
	}
	office := state.CurrentOffice(p.lost.ID)
	if p.successor != "" && slices.ContainsFunc(p.users, func(u *domain.User) bool {
		return state.OfficeOf(u) == office && !isStranded(u) && (!hasJoined || u.Home != successor.ID || len(p.diverged) > 0)
	}) {
		p.add(phrase.New("Move the users who work at other offices to %s.", p.successor), p.moveBack)
	}
	if !p.newer.IsZero() { // after the moves, which bring all of its users to one office
		p.NeedsKey = true
		at := apitypes.FormatTime(p.newer, p.Company.Now())
		p.add(phrase.New("Restore the backup of %s (backup time: %s), which is newer than the office's disk.", name, at), p.restoreNewer)
		p.warn(phrase.New("The restore only adds what is missing, so mail that has arrived since is kept. " +
			"It does not repeat deletions or changes to existing items."))
	}
	if p.twin != "" {
		p.add(phrase.New("Add the mail that exists only on the machine at %s, which was not chosen.", p.twin), p.recoverTwin)
		p.warn(phrase.New("Rules, forwarding and deletions on that machine are not taken over. External mail from its queue is put on hold."))
	}
	p.NeedsKey = p.NeedsKey || secretsNeedKey
	p.addWarnings(len(replicated) > 0)
	return nil
}

// joinedSuccessor returns the machine that continues the office, if it is a member.
func (p *plan) joinedSuccessor() (*domain.Node, bool) {
	x, ok := p.Company.State().NodeByName(p.successor)
	return x, ok && (x.ID != p.lost.ID || p.IsBack)
}

// oldestCopy returns the earliest known time of the mailboxes that have one of the given sources, or the zero time.
func (p *plan) oldestCopy(sources ...apitypes.MailSource) (at time.Time) {
	for _, m := range p.Mailboxes {
		if slices.Contains(sources, m.Source) && !m.AsOf.IsZero() && (at.IsZero() || m.AsOf.Before(at)) {
			at = m.AsOf
		}
	}
	return at
}

// describeBackupTime says up to when the backup restores mail. It returns nil if none is needed, or its time is unknown.
func (p *plan) describeBackupTime(now time.Time) *phrase.Message {
	at := p.oldestCopy(apitypes.FromBackup, apitypes.FromBoth)
	switch {
	case at.IsZero():
		return nil
	case slices.ContainsFunc(p.continuousTimes, at.Equal):
		return phrase.New("Mail is restored up to %s, when the office last added changes to its continuous backup.", apitypes.FormatTime(at, now))
	}
	return phrase.New("The backup lacks mail and changes from after %s.", apitypes.FormatTime(at, now))
}

// addWarnings says what will be missing.
func (p *plan) addWarnings(usesReplicas bool) {
	if at := p.oldestCopy(apitypes.FromReplica); !at.IsZero() {
		p.warn(phrase.New("The replicas lack what the office itself accepted or changed after %s. "+
			"Mail that came through other offices is sent again.", apitypes.FormatTime(at, p.Company.Now())))
	}
	if text := p.describeBackupTime(p.Company.Now()); text != nil {
		p.warn(text)
	}
	if p.request.IsEarlier() && p.NeedsKey {
		p.warn(phrase.New("An earlier backup lacks later mail, and returns the mail that users have deleted since."))
	} else if p.request.Cause == apitypes.MachineStolen && p.NeedsKey {
		p.warn(phrase.New("If an intruder had access before the latest backup, choose an earlier restore point."))
	}
	if none := p.with(apitypes.FromNothing); len(none) > 0 {
		p.warn(phrase.New("No copy of these mailboxes was found, so they start empty: %s.", apitypes.FormatList(none)))
	}
	if staying := p.with(apitypes.FromOriginal); len(staying) > 0 {
		p.warn(phrase.New("Rooms and mailboxes without a replica stay at the office %s, and their mail is queued until it is back: %s.",
			p.Office, apitypes.FormatList(staying)))
	}
	switch {
	case p.IsBack:
	case p.request.Cause == apitypes.LineCut && usesReplicas:
		p.warn(phrase.New("Users at the office %s may still be working there. They keep that work, but then depend on the connection "+
			"until you move them back. If the line will be repaired soon, wait instead.", p.Office))
	case p.request.Cause != apitypes.LineCut && p.isHarmful:
		if replicas.IsEnabled(p.Company.State()) {
			p.warn(phrase.New("Its queue and quarantine continue from their second copies, if they have any. External recipients go on hold."))
		} else {
			p.warn(phrase.New("The outgoing queue and the quarantine of the lost machine are not recovered."))
		}
		if p.IsArchiving() {
			p.warn(phrase.New("The archive may lack mail that the office accepted in its last minute, or while it was cut off."))
		}
	}
}
