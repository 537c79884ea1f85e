package backup

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"posthouse/appliance/cluster/record"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/appliance/data/backup/tail"
	"posthouse/appliance/data/copyrate"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/iolock"
	"posthouse/transport/link"
)

// Deps holds the dependencies of Backups.
type Deps struct {
	// DescribeOffice returns this node's identity and company configuration.
	DescribeOffice func() (*Office, error)
	// SaturatedLimit returns the copy limit that holds back copies to an office, in bits per second, or 0.
	SaturatedLimit func(mesh.NodeID) int64
	// LacksReplicas reports whether the first copy of a mailbox to its replica is incomplete.
	LacksReplicas func() bool
	// Fingerprint returns the code for the key sheet; see restore.Fingerprint.
	Fingerprint func(*domain.Machine) string
	// Machines reaches the empty machine to which the stored backups are sent.
	Machines Machines
	// Archives may be nil.
	Archives Archives
	// Record stores the times that reveal a newer backup; see newer.go.
	Record *record.File
	// RecoverFromRevert is called with the time of a newer backup, possibly more than once. It may be nil.
	RecoverFromRevert func(context.Context, time.Time) error
	// LastCandidateTheft is theft.LastOfCandidate. It may be nil.
	LastCandidateTheft func(*domain.Machine) uint64
}

// Backups runs this office's nightly backup and stores the backups of other offices.
type Backups struct {
	part.Host
	Deps
	state *domain.Machine
	kept  *Store

	mu        sync.Mutex
	requested task.Signal // starts a backup without waiting for the night
	is        apitypes.OfficeBackup
	key       string         // the public key to which is applies
	start     *tail.Position // of the backup in is, or nil
	// isLoaded is set once run has made its first pass, which reads the time of the last backup.
	isLoaded bool
	extra    extraSchedule
	stored   map[string]storedState // by NODE directory
	// progress is that of the running or paused backup, or zero before it has compared its files.
	progress apitypes.CopyProgress
	meter    copyrate.Meter
	offsite  offsiteState

	sending  atomic.Pointer[sending] // the latest one, or nil
	measured atomic.Pointer[measuredSize]
	base     Base // only run uses it

	continuous   continuous
	isRecheckDue atomic.Bool // see recheck
	keeperUp     task.Signal

	bucketWake     task.Signal
	updatingBucket iolock.Mutex // both the task and the drill update it

	newerWake       task.Signal
	newerChecked    string      // the destination that checkNewer has searched; only that task uses it
	isNewerCheckDue atomic.Bool // checkNewer must search it again
	// isKnownAssumed is true if the disk had no Record.KnownBackup at this start, and no backup has begun since.
	isKnownAssumed atomic.Bool
}

// New creates the backup service. Nightly backups start when the node runs the tasks in Backups.Part.
func New(h part.Host, d Deps) *Backups {
	state := h.Company.State()
	b := &Backups{Host: h, Deps: d, state: state, stored: map[string]storedState{}}
	b.is.IsUnknown = true
	b.kept = &Store{
		FS: h.Env.Disk, Dir: filepath.Join(h.Config.ContainerDir(), "backups"),
		ExtraDir:  func() string { return settingFolder.Get(state) },
		Retention: b.retention, Now: h.Company.Now, busy: make(chan struct{}, 1), onChange: b.refresh, log: h.Log,
		knownPoints: b.knownPoints, pinned: map[string]map[string]*pointFile{}, known: new(sync.Map), tails: new(sync.Map),
		isKnownDamaged: b.isKnownDamaged, lacksSpace: b.lacksSpace,
	}
	return b
}

// lacksSpace reports whether this office must refuse backups. It does so once its disk is nearly full, to leave the rest for mail.
func (b *Backups) lacksSpace() bool {
	_, isScarce := b.Store.Journal().View().Scarce()
	return isScarce || b.Store.Journal().Full() || b.isRelay()
}

// isRelay reports whether this node is a relay server, which neither makes nor stores backups.
func (b *Backups) isRelay() bool { return b.state.IsRelay(b.Offices.Self()) }

// Dialer returns a Dial function that connects to the backup service on storageNode. It is for restores, so its
// streams neither yield nor are capped.
func (b *Backups) Dialer(storageNode mesh.NodeID) Dial { return b.dialer(storageNode, link.Bulk) }

func (b *Backups) dialer(storageNode mesh.NodeID, class link.Class) Dial {
	return func(ctx context.Context) (net.Conn, error) {
		if storageNode == b.Offices.Self() {
			return b.kept.Connect(storageNode), nil
		}
		return b.Offices.Dial(ctx, storageNode, Service, class)
	}
}

// Part returns the API operations, stream service and background task that the node registers for
// backups. The confirm function supplies the confirmation shown before backups are turned off or
// their key is replaced.
func (b *Backups) Part(confirm func(context.Context, apitypes.BackupChange) (apitypes.Confirmation, error)) part.Part {
	return part.Part{
		Name: "backup",
		Ops: []api.Route{
			api.Backup.Handle(b.status), api.OfficeBackup.Handle(b.OfficeStatus), api.ChangeBackup.HandleWithConfirmation(confirm, b.change),
			api.BackUpNow.Handle(api.NoResult(b.begin)), api.PruneBackups.HandleWithConfirmation(b.confirmPruning, b.pruneNow),
			api.ConfirmBackupKey.Handle(api.NoResult(b.confirmKey)),
			api.SendBackups.Handle(api.NoResult(b.beginSending)), api.SentBackups.Handle(b.sendingStatus),
		},
		Services:   []part.Service{{Name: Service, Serve: func(_ context.Context, c *link.Conn) error { return b.kept.Serve(c.Peer(), c) }}},
		Calls:      []peer.Endpoint{newerCall.Handle(b.Offices, b.serveNewer)},
		OnPeerUp:   b.onPeerUp,
		Conditions: b.conditions,
		Inherit:    inherit,
		OnChange: func(c domain.Change) {
			if c.Parts&(domain.Values|domain.Nodes|domain.Secrets) != 0 {
				b.bucketWake.Notify()
				b.newerWake.Notify()
				b.continuous.wake.Notify()
			}
		},
		Run: []func(context.Context) error{b.run},
		// These count days, so they run several times a day, even at a node that restarts daily.
		Tasks: []task.Task{
			{Name: "backup expiry", Delay: time.Hour, Step: task.Every(6*time.Hour, b.expire)},
			{Name: "restore point pruning", Step: task.Every(6*time.Hour, b.maintain)},
			{Name: "bucket update", Wake: &b.bucketWake, Step: b.updateBucket},
			{Name: "search for a newer backup", Wake: &b.newerWake, Step: b.checkNewer},
			{Name: "continuous backup", Wake: &b.continuous.wake, Step: b.sendChanges},
			{Name: "continuous backup expiry", Delay: time.Hour, Step: task.Every(6*time.Hour, b.expireTails)},
		},
	}
}

// target returns the display name of this office's backup destination and a way to connect to it, or false if there is none.
func (b *Backups) target(class link.Class) (name string, dial Dial, ok bool) {
	if folder := placeOf(b.state); filepath.IsAbs(folder) && !b.isRelay() {
		return folder, func(context.Context) (net.Conn, error) {
			if err := checkFolder(folder, b.Config.DataDir); err != nil {
				return nil, err
			}
			store := *b.kept
			store.Dir, store.ExtraDir, store.lacksSpace = folder, nil, nil
			return store.Connect(b.Offices.Self()), nil
		}, true
	}
	x, ok := b.keeper()
	if !ok {
		return "", nil, false
	}
	return x.Name, b.dialer(x.ID, class), true
}

// checkFolder returns an error unless a folder is on a separate disk. A backup on the mail's disk protects nothing, and
// writing to an unmounted disk would fill the system's.
func checkFolder(folder, data string) error {
	var at [3]syscall.Stat_t
	for i, path := range []string{folder, data, "/"} {
		if err := syscall.Stat(path, &at[i]); err != nil {
			return fmt.Errorf("backup folder: %w", &os.PathError{Op: "stat", Path: path, Err: err})
		}
	}
	if at[0].Dev == at[1].Dev || at[0].Dev == at[2].Dev {
		return fmt.Errorf("%s is on the same disk as the mail or the operating system; mount the backup disk there first", folder)
	}
	return nil
}

// keeper returns the node that stores this office's backup.
func (b *Backups) keeper() (*domain.Node, bool) { return b.keeperOf(b.Offices.Self()) }

// StoredAt returns the offices, including former ones, whose backups the settings place at an office.
func (b *Backups) StoredAt(office mesh.NodeID) (of []*domain.Node) {
	for _, x := range b.state.Nodes() {
		if k, ok := b.keeperOf(x.ID); ok && k.ID == office {
			of = append(of, x)
		}
	}
	return of
}

func (b *Backups) keeperOf(office mesh.NodeID) (*domain.Node, bool) {
	if b.state.IsRelay(office) {
		return nil, false
	}
	if x, ok := writerOf(b.state); ok {
		return x, true
	}
	to, err := mesh.ParseNodeID(placeOf(b.state))
	if err != nil {
		return nil, false
	}
	return KeeperOf(b.state, to, office)
}

// OfficeKeeperOf returns the office on whose own disk the settings place an office's backup. There is none for a folder or a bucket.
func OfficeKeeperOf(state *domain.Machine, office mesh.NodeID) (*domain.Node, bool) {
	to, err := mesh.ParseNodeID(placeOf(state))
	if err != nil || BucketURL(state) != "" {
		return nil, false
	}
	return KeeperOf(state, to, office)
}

// KeeperOf returns the node that stores an office's backup if the company's backups go to the office to.
func KeeperOf(state *domain.Machine, to, office mesh.NodeID) (*domain.Node, bool) {
	if x, ok := state.Node(to); ok && x.Member() && x.ID != office && !state.IsRelay(to) {
		return x, true
	}
	// The storing office's own backup goes to the other office with the highest priority.
	var best *domain.Node
	for _, x := range placement.Offices(state) {
		if x.ID != office && (best == nil || x.Priority > best.Priority || x.Priority == best.Priority && x.ID < best.ID) {
			best = x
		}
	}
	return best, best != nil
}

const (
	night = 6              // the hour at which the backup window ends; it begins at midnight
	apart = 6 * time.Hour  // minimum interval: each night gets one backup, even after one by day
	late  = 28 * time.Hour // at this age, a backup also runs by day
	old   = 50 * time.Hour // at this age, an alert is raised
	retry = 15 * time.Minute
)

// due reports whether a backup should start: at night, or by day if the night was missed. A backup from the future
// was dated by a wrong clock, so its age is unknown.
func (b *Backups) due(at, now time.Time) bool {
	age := now.Sub(at)
	return age < -time.Minute || age > late || age > apart && now.Hour() < night
}

// next returns when the backup after the one at the given time is due. at must be in the company's time zone.
func next(at time.Time) time.Time {
	t := at.Add(apart)
	if t.Hour() < night {
		return t
	}
	return time.Date(t.Year(), t.Month(), t.Day()+1, 0, 0, 0, 0, t.Location())
}

func (b *Backups) run(ctx context.Context) error {
	var wait time.Duration
	var hold holdSchedule
	paused := false
	stored := b.restoreStatus()
	var listedAt time.Time
	for was, wasKey, known := "", "", false; ; {
		asked := false
		var keeperUp <-chan struct{}
		if wait > 0 && !paused { // a backup that has failed is retried sooner
			keeperUp = b.keeperUp.C()
		}
		select {
		case <-b.requested.C():
			asked = true
		case <-keeperUp:
			wait = 0
			continue
		case <-time.After(max(wait, time.Minute)):
		case <-ctx.Done():
			return nil
		}
		wait = 0
		to, dial, ok := b.target(link.Copy)
		key := settingKey.Get(b.state)
		if !ok || key == "" || b.Lifecycle.CheckReady() != nil {
			b.Alerts.Clear(alerts.BackupOverdue, "")
			if asked {
				b.set(func(is *apitypes.OfficeBackup) {
					is.Running, is.Error = false, "No other office is available to store the backup."
				})
			}
			continue
		}
		b.noteKey(key)
		if asked = asked || wasKey != "" && key != wasKey; to != was || key != wasKey {
			b.set(func(is *apitypes.OfficeBackup) {
				is.Running = false
				if was != "" || to != stored.To {
					is.Error = ""
				}
				if key != b.key { // only the old key opens the existing backup
					is.At = time.Time{}
					b.key = key
				}
			})
			was, wasKey, known = to, key, false
		}
		b.mu.Lock()
		last := b.is.At
		if b.is.To != to {
			last = time.Time{}
		}
		b.mu.Unlock()
		isRecheckDue := b.isRecheckDue.Swap(false) || time.Since(listedAt) > recheckEvery
		if isRecheckDue && !last.IsZero() {
			known = false
		}
		if !known && !asked {
			_, quick, _ := b.target(link.Bulk)
			if x, err := b.listOwn(ctx, quick); err == nil {
				known, listedAt = true, time.Now()
				last = x.At
				b.noteListed(to, x)
				if x.IsDamaged {
					b.repair()
				}
				if !x.HasOfficeState() {
					last = time.Time{}
				}
			}
		}
		if isExtra := b.isExtraDue(); isExtra || asked || paused || b.due(last, b.Company.Now()) {
			err := b.push(ctx, to, dial, key, &hold)
			paused = errors.Is(err, ErrPaused)
			if err != nil && ctx.Err() == nil {
				if isExtra {
					b.BackUpSoon()
				}
				if wait = retry; !paused {
					b.Log.Warn("backup failed", "to", to, "err", err)
				}
			} else {
				known = true
			}
		}
		b.mu.Lock()
		b.isLoaded = true
		b.mu.Unlock()
		b.judge()
	}
}

func (b *Backups) push(ctx context.Context, to string, dial Dial, key string, hold *holdSchedule) error {
	b.set(func(is *apitypes.OfficeBackup) { is.Running = true })
	x := Summary{Office: b.Offices.Name(), At: b.Company.Now()}
	began := time.Now()
	isFirstReport, leftBytes := true, int64(0)
	progress := func(copiedBytes, totalBytes int64) {
		b.mu.Lock()
		defer b.mu.Unlock()
		if isFirstReport {
			b.meter.Resume()
		} else {
			b.meter.Add(copiedBytes - b.progress.CopiedBytes)
		}
		isFirstReport, leftBytes = false, totalBytes-copiedBytes
		b.progress = apitypes.CopyProgress{CopiedBytes: copiedBytes, TotalBytes: totalBytes}
	}
	source := Source{PublicKey: key, Deadline: began.Add(hold.next()), Progress: progress, Compresses: b.compresses(), Base: &b.base}
	sent, err := b.send(ctx, &x, dial, source, b.followNext)
	if err != nil {
		b.continuous.next.Store(nil)
	}
	if errors.Is(err, ErrPaused) {
		hold.recordPause(sent, leftBytes)
	} else if err == nil {
		*hold = holdSchedule{}
		b.Log.Info("backup completed", "to", to, "bytes", sent, "took", time.Since(began))
	}
	b.set(func(is *apitypes.OfficeBackup) {
		if !errors.Is(err, ErrPaused) {
			b.progress = apitypes.CopyProgress{}
		}
		switch is.Running, is.Error = false, ""; {
		case err == nil:
			is.At, is.To = x.At, to
			is.IsUnknown, is.IsMissing = false, false
			b.start = x.Start
		case errors.Is(err, ErrPaused):
			is.Running = true
		case ctx.Err() != nil: // a stop is not a failure
		case errors.Is(err, link.ErrUnreachable):
			is.Error = to + ", which stores the backup, is unreachable."
		case errors.Is(err, ErrFull):
			is.Error = fmt.Sprintf("There is not enough disk space for the backup at %s.", to)
		default:
			is.Error = apitypes.FormatSentence(err.Error())
		}
	})
	return err
}

// send adds this office's data to s and x, and calls Push. The data is not compacted meanwhile. onStart is called first.
func (b *Backups) send(ctx context.Context, x *Summary, dial Dial, s Source, onStart func(tailBase)) (sent int64, err error) {
	if err := b.claimDestination(ctx, x.At, dial); err != nil {
		return 0, err
	}
	office, err := b.DescribeOffice()
	if err != nil {
		return 0, err
	}
	s.FS, s.Dir, s.Node = b.Env.Disk, filepath.Join(b.Config.DataDir, "log"), b.Offices.Self()
	if s.Office, err = office.Encode(); err != nil {
		return 0, err
	}

	journal := b.Store.Journal()
	err = journal.Copy(ctx, func(names []string) (err error) {
		x.Start = &tail.Position{Log: journal.CursorAfter(names), StateSum: tail.Sum(office.State)}
		onStart(tailBase{at: x.At, keyMark: markOf(s.PublicKey), start: x.Start, state: office.State})

		s.FileNames, s.Check = names, journal.CheckSegment
		if s.ArchiveNames, err = b.sealArchive(); err != nil {
			return err
		}
		sent, err = Push(ctx, s, *x, dial)
		return err
	})
	return sent, err
}

// PublicKey returns the public key with which backups are encrypted, or "" if backups are off.
func (b *Backups) PublicKey() string {
	v := setting.Snapshot(b.state)
	if placeOf(v) == "" {
		return ""
	}
	return settingKey.Get(v)
}

// status implements api.Backup.
func (b *Backups) status(ctx context.Context) (apitypes.Backup, error) {
	v := setting.Snapshot(b.state)
	out := apitypes.Backup{On: b.PublicKey() != "", Offices: []apitypes.OfficeBackup{}, Keep: b.retention()}
	out.Fingerprint = b.Fingerprint(b.state)
	if key := settingKey.Get(v); len(key) > markLength {
		out.KeyMark = markOf(key)
	}
	out.IsKeyUnconfirmed = b.IsKeyUnconfirmed()
	if filepath.IsAbs(placeOf(v)) {
		out.To = placeOf(v)
	}
	if id, err := mesh.ParseNodeID(placeOf(v)); err == nil {
		if x, ok := b.state.Node(id); ok {
			out.To = x.Name
		}
	}
	if out.Bucket = b.bucketStatus(); out.Bucket != nil {
		out.To = out.Bucket.URL
	}
	var err error
	out.Unreachable, err = api.CallAll(ctx, b.Offices, api.OfficeTimeout, api.OfficeBackup.Call, b.OfficeStatus,
		func(office string, o apitypes.OfficeBackup) {
			out.Offices = append(out.Offices, identifyMachines(b.state, o))
			if o.Bucket != nil && out.Bucket != nil && office == out.Bucket.Office {
				out.Bucket = o.Bucket
			}
		})
	isRelay := func(name string) bool { x, ok := b.state.NodeByName(name); return ok && b.state.IsRelay(x.ID) }
	out.Offices = slices.DeleteFunc(out.Offices, func(o apitypes.OfficeBackup) bool { return isRelay(o.Office) })
	out.Unreachable = slices.DeleteFunc(out.Unreachable, isRelay)
	slices.SortFunc(out.Offices, func(a, b apitypes.OfficeBackup) int { return strings.Compare(a.Office, b.Office) })
	b.markMissing(out.Offices)
	out.Space = totalSpace(out.Offices)
	return out, err
}

// begin implements api.BackUpNow.
func (b *Backups) begin(ctx context.Context, r apitypes.BackupRequest) error {
	if placeOf(b.state) == "" {
		return &apitypes.Error{Kind: apitypes.Conflict, Code: "backup.off", Text: "Backups are off.",
			NextStep: "Specify the office that stores backups: posthouse backup on praha."}
	}
	if !b.isRelay() {
		b.set(func(is *apitypes.OfficeBackup) { is.Running, is.Error = true, "" }) // so that the caller sees this run's result
		b.requested.Notify()
	} else if !r.AllOffices {
		return apitypes.Errorf(apitypes.Usage, "node.relay", "%s is a relay server, which stores no mailboxes or copies.", b.Offices.Name()).
			WithNext("To back up the offices, run: posthouse backup now --all.")
	}
	if r.AllOffices { // the status lists the offices that do not respond
		b.Offices.CallOthers(ctx, api.OfficeTimeout, func(ctx context.Context, _ string, c *api.Client) error {
			return api.BackUpNow.Do(ctx, c, apitypes.BackupRequest{})
		})
	}
	return nil
}
