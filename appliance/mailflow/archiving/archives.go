package archiving

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/mailstore"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/log"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/archive"
	"posthouse/transport/link"
	"posthouse/transport/queue"
)

var (
	// archiveOn turns the archive on.
	archiveOn = setting.Key[bool]{Name: "archive.on", Codec: setting.Flag("yes"),
		Label:     setting.Label{Name: "archive", Sentences: map[string]string{"yes": "Turned on archiving", "none": "Turned off archiving"}},
		MergeNote: "The company's archive will store the new users' mail from now on."}
	// archiveDays holds the number of days for which the archive keeps a message.
	archiveDays = setting.Key[int]{Name: "archive.days", Codec: setting.Int(),
		Label: setting.Label{Name: "archive retention period", Show: setting.ShowNumber(apitypes.FormatRetention), Sentences: map[string]string{
			"*": "The archive retention period is now %v"}},
		MergeNote: "If the server has an archive, its messages older than %s days will be deleted."}
	// archiveOutside limits the archive to external mail.
	archiveOutside = setting.Key[bool]{Name: "archive.outside", Codec: setting.Flag("yes"),
		Label: setting.Label{Name: "archive scope", Sentences: map[string]string{"yes": "Only external mail is now archived"}}}
)

// Declared lists what the package stores in the domain state.
var Declared = setting.Declare(archiveOn, archiveDays, archiveOutside, pausedExpiry)

// Archives manages this node's archive and its copies of other offices' archives.
type Archives struct {
	part.Host
	d       Deps
	state   *domain.Machine
	own     *archive.Archive // set by RegisterData
	copying chan struct{}    // a lock, held while a copy is brought up to date; not a mutex, because it is held during transfers
	lost    int              // the number of messages that were archived as unreadable since the start
	expired time.Time        // when copy last removed expired records
	// interrupt ends the current update of the copies in the background. It is nil before the first.
	interrupt atomic.Pointer[context.CancelFunc]
	retrieved sync.Map // the retrievals that have succeeded since the start
	recovered sync.Once
	fetched   sync.Map // by mesh.NodeID, a hash of an archive and its copy when they last matched

	starting           sync.Mutex // held while a verification is started
	verificationWanted task.Signal

	exports      exports
	pauseChanged task.Signal
}

// Deps holds the dependencies of Archives.
type Deps struct {
	// IsBackedUp reports whether this office's backups can include the archive.
	IsBackedUp func() bool
	// RecordAudit adds an entry to the audit log that lower administrators do not see.
	RecordAudit func(ctx context.Context, text string) error
	// HeldUsers returns the address of each mailbox on legal hold, also if the company has forgotten its user.
	HeldUsers func() map[mesh.MailboxID]string
	// Holds is api.Holds.
	Holds func(context.Context, apitypes.HoldQuery) (apitypes.HoldList, error)
	// RuleCopies returns the final recipients of the copies that the company's mail rules add.
	RuleCopies func() []string
}

// New creates the manager of this node's mail archives. It does not access the disk.
func New(h part.Host, d Deps) *Archives {
	return &Archives{Host: h, d: d, state: h.Company.State(), copying: make(chan struct{}, 1)}
}

// Part returns the API operations, services and background tasks that the node registers for the
// archive. The confirmReduction function builds the confirmation prompt for a change that causes less
// mail to be archived.
func (a *Archives) Part(confirmReduction func(context.Context, apitypes.ArchiveChange) (apitypes.Confirmation, error)) part.Part {
	return part.Part{
		Name: "archive",
		Ops: []api.Route{
			api.Archive.Handle(a.status), api.OfficeArchive.Handle(a.here), api.OfficeArchiveExpiry.Handle(a.expiryHere),
			api.ChangeArchive.HandleWithConfirmation(a.confirmUnlessPaused(confirmReduction), a.change),
			api.SearchArchive.Handle(a.auditedSearch), api.SearchOfficeArchive.Handle(a.searchHere),
			api.SearchOfficeArchiveExactly.Handle(a.serveSearch),
			api.ShowArchived.Handle(a.auditedText), api.ShowOfficeArchived.Handle(a.serveText),
			api.StartArchiveExport.HandleWithConfirmation(a.confirmExport, a.startExport), api.ReadArchiveExport.Handle(a.readExport),
			api.VerifyArchive.Handle(a.verify),
			api.ArchiveVerification.Handle(a.check), api.OfficeArchiveVerification.Handle(a.checkHere),
		},
		Services: []part.Service{{Name: archive.Service, Serve: func(_ context.Context, c *link.Conn) error {
			if x, ok := a.state.Node(c.Peer()); !ok || !x.Candidate() || a.Lifecycle.CheckReady() != nil {
				return c.Close()
			}
			return a.own.Serve(c)
		}}, {Name: copyService, Serve: a.serveCopy}},
		RegisterData: func() {
			a.own = archive.New(archive.Deps{Journal: a.Store.Journal(), FS: a.Env.Disk, Dir: a.dir(), Decode: a.decode,
				Settings: a.settings, Now: a.Now, TrustedNow: a.TrustedNow, Epoch: a.Store.Rows().Epoch, Unreadable: a.unreadable, Log: a.Log})
		},
		OnChange: func(c domain.Change) {
			if c.Parts&domain.Values != 0 && a.own != nil {
				a.own.Changed()
				a.pauseChanged.Notify()
			}
		},
		RemovalBlocker: a.leaving,
		Run:            []func(context.Context) error{a.run},
		Tasks: []task.Task{
			{Name: "archive verification", Wake: &a.verificationWanted, Step: a.runVerification},
			{Name: "archive copies", Step: a.copy},
			{Name: "archive settings", AtMaster: true, Wake: &a.pauseChanged, Step: task.Every(time.Hour, a.enforcePause)},
			{Name: "archive retrieval", Step: a.retrieve},
			{Name: "archive index", Delay: indexEvery, Step: task.Every(indexEvery, a.newIndexer())},
		},
	}
}

// run waits for the end of the startup, because only then does the epoch show whether the office has lost data.
func (a *Archives) run(ctx context.Context) error {
	if a.Lifecycle.WaitUntilReady(ctx) != nil {
		return nil
	}
	return a.own.Run(ctx)
}

func (a *Archives) dir() string { return filepath.Join(a.Config.DataDir, "archive") }

func (a *Archives) copyDir(of mesh.NodeID) string {
	return filepath.Join(a.Config.DataDir, "archive-copies", of.String())
}

// storedCopies returns the offices whose archives have a copy on this disk.
func (a *Archives) storedCopies() (offices []mesh.NodeID) {
	all, _ := a.Env.Disk.ReadDir(filepath.Join(a.Config.DataDir, "archive-copies")) // absent if there are no copies
	for _, f := range all {
		if of, err := mesh.ParseNodeID(f.Name); err == nil { // otherwise an administrator has set it aside
			offices = append(offices, of)
		}
	}
	return offices
}

// IsOn reports whether new mail is archived.
func (a *Archives) IsOn() bool { return archiveOn.Get(a.state) }

func (a *Archives) settings() archive.Settings {
	state := setting.Snapshot(a.state)
	if pausedExpiry.IsStored(state) {
		return archive.Settings{On: true}
	}
	return archive.Settings{On: archiveOn.Get(state), OutsideOnly: archiveOutside.Get(state),
		Keep: time.Duration(archiveDays.Get(state)) * 24 * time.Hour}
}

// Decode converts a message log record into an archive message; ok is false if the record should not be
// archived. When the same update of a meeting's responses is sent to several guests, only one of those
// messages is archived.
func Decode(r log.Record) (m archive.Message, ok bool, err error) {
	if r.Kind == log.KindDeliver {
		d, err := mailstore.DecodeDelivered(r.Meta)
		return archive.Message{ID: d.ID}, !calendars.Copy(d.ID), err
	}
	x, err := queue.DecodeAccepted(r.Meta)
	if calendars.Copy(x.Envelope.ID) {
		return m, false, err
	}
	from := x.Envelope.Origin
	return archive.Message{ID: x.Envelope.ID, Envelope: x.Envelope, To: x.To, Mailboxes: x.Mailboxes, Subject: x.Subject,
		Outside: x.Outside || from == transport.OriginOutside, Here: x.OfferedBy == 0 && !x.IsCopy}, true, err
}

// unreadable is called for each message that was archived without its content.
func (a *Archives) unreadable(x *archive.Record) {
	a.lost++
	a.Alerts.Set(alerts.Warningf(alerts.ArchiveUnreadable, "",
		"The archive is missing the content of %s because of a disk read error at the office %s.",
		apitypes.Pluralize(a.lost, "message", "messages"), a.Offices.Name()).
		WithNext("Check the disk. To trace the last affected message, run: posthouse trace %s.", x.Message))
}

// copies is how many candidates keep a copy of each archive.
const copies = 2

// keeps reports whether this node keeps a copy of another's archive.
func (a *Archives) keeps(of mesh.NodeID) bool {
	return slices.ContainsFunc(a.keepers(of), func(x *domain.Node) bool { return x.ID == a.Offices.Self() })
}

// StoredAt returns the offices, including former ones, whose archives the settings place at an office.
func (a *Archives) StoredAt(office mesh.NodeID) (of []*domain.Node) {
	if !a.settings().On && len(a.storedCopies()) == 0 { // turning the archive off deletes nothing
		return nil
	}
	for _, x := range a.state.Nodes() {
		if x.ID == office || slices.ContainsFunc(a.keepers(x.ID), func(k *domain.Node) bool { return k.ID == office }) {
			of = append(of, x)
		}
	}
	return of
}

// keepers returns the offices that store a copy of an archive: the other master candidates with the highest priority.
func (a *Archives) keepers(of mesh.NodeID) []*domain.Node {
	var cs []*domain.Node
	for _, x := range a.state.Members() {
		if placement.CanKeepCopies(a.state, x) && x.ID != of {
			cs = append(cs, x)
		}
	}
	slices.SortFunc(cs, func(a, b *domain.Node) int {
		return cmp.Or(cmp.Compare(b.Priority, a.Priority), cmp.Compare(a.ID, b.ID))
	})
	return cs[:min(len(cs), copies)]
}

const (
	// copyEvery is how often the copies of other offices' archives are updated.
	copyEvery = time.Minute
	// copyTurn is how long one archive is copied before the others get their turn. The next turn resumes at the same byte.
	copyTurn = 10 * time.Minute
)

// copy updates the copies of other offices' archives, and removes expired records from them.
func (a *Archives) copy(ctx context.Context) (next time.Duration, _ error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	a.interrupt.Store(&cancel)
	next = copyEvery
	a.recovered.Do(func() { a.whileCopying(a.recoverCopies) })
	for _, x := range a.state.Members() {
		if a.settings().On && x.ID != a.Offices.Self() && a.keeps(x.ID) && a.Offices.IsReachable(x.ID) && ctx.Err() == nil {
			a.whileCopying(func() {
				turn, cancel := context.WithTimeout(ctx, copyTurn)
				defer cancel()
				a.fetchIfChanged(turn, x)
				if turn.Err() == context.DeadlineExceeded {
					next = 0
				}
			})
		}
	}
	if ctx.Err() != nil {
		return copyEvery, nil
	}
	if keep := a.settings().Keep; keep > 0 && time.Since(a.expired) >= expireEvery {
		a.whileCopying(func() {
			if err := a.expire(keep); err != nil {
				a.Log.Warn("failed to remove expired records from archive copies", "err", err)
			}
		})
		a.expired = time.Now()
	}
	return next, nil
}

// recoverCopies removes torn writes from all copies, including those that are no longer updated. a.copying must be held.
func (a *Archives) recoverCopies() {
	for _, of := range a.storedCopies() {
		if err := archive.Recover(a.Env.Disk, a.copyDir(of)); err != nil {
			a.Log.Warn("failed to recover an archive copy", "peer", a.state.NodeName(of), "err", err)
		}
	}
}

// whileCopying calls f with a.copying held. It also unlocks after a panic, because the task is then repeated.
func (a *Archives) whileCopying(f func()) {
	a.copying <- struct{}{}
	defer func() { <-a.copying }()
	f()
}

// expireEvery is how often old records are removed from copies.
const expireEvery = time.Hour

// expire removes old records from all copies at this office, including those of former offices. a.copying must be held.
func (a *Archives) expire(keep time.Duration) error {
	for _, of := range a.storedCopies() {
		x, ok := a.state.Node(of)
		if err := archive.Expire(a.Env.Disk, a.copyDir(of), keep, a.TrustedNow(), !ok || !x.Member() || !a.keeps(of)); err != nil {
			return err
		}
	}
	return nil
}

// fetchIfChanged asks over the control connection first, because a connection for copies costs a handshake. a.copying is held.
func (a *Archives) fetchIfChanged(ctx context.Context, x *domain.Node) {
	theirs, err := archive.Digest(ctx, func(ctx context.Context) (net.Conn, error) {
		return a.Offices.Dial(ctx, x.ID, archive.Service, link.Control)
	})
	bothSides := func() [sha256.Size]byte {
		ours, err := a.Env.Disk.ReadDir(a.copyDir(x.ID))
		return sha256.Sum256(fmt.Append(nil, theirs, ours, err))
	}
	if last, _ := a.fetched.Load(x.ID); err == nil && last == bothSides() {
		return
	}

	a.fetched.Delete(x.ID)
	if a.fetch(ctx, x, link.Copy) == nil {
		a.fetched.Store(x.ID, bothSides())
	}
}

// fetch brings the copy of another archive up to date; a.copying is held.
func (a *Archives) fetch(ctx context.Context, x *domain.Node, class link.Class) error {
	_, err := archive.Fetch(ctx, a.Env.Disk, a.copyDir(x.ID), func(ctx context.Context) (net.Conn, error) {
		return a.Offices.Dial(ctx, x.ID, archive.Service, class)
	})
	if errors.Is(err, archive.ErrReplaced) {
		a.Alerts.Set(alerts.Warningf(alerts.ArchiveReplaced, x.Name, "The archive for %s no longer matches its copy at the office %s. "+
			"Either the archive was modified, or the office is running on an older copy of its disk.", x.Name, a.Offices.Name()).
			WithNext("To see the differences, run: posthouse archive verify. To keep the existing copy and start a new one, "+
				"run this command at the office %s: mv %s{,.old}", a.Offices.Name(), a.copyDir(x.ID)))
	} else if err == nil {
		a.Alerts.Clear(alerts.ArchiveReplaced, x.Name)
	}
	if err != nil && ctx.Err() == nil {
		a.Log.Info("failed to update archive copy", "peer", x.Name, "err", err)
	}
	return err
}

// leaving implements part.Part.RemovalBlocker: an office may leave only when the copies of its archive are complete.
func (a *Archives) leaving(ctx context.Context, node mesh.NodeID) (string, error) {
	if slices.ContainsFunc(a.pendingRetrievals(), func(r retrieval) bool { return r.from == node }) {
		return "archived mail that " + a.Offices.Name() + " has not retrieved yet", nil
	}
	// Turning the archive off keeps its records but stops the copies, so the keepers must still complete theirs.
	if !a.settings().On && (node == a.Offices.Self() || a.state.IsUnverified(node)) {
		return "", nil
	}
	if node == a.Offices.Self() {
		if s, err := a.own.Progress(); err != nil || s.Waiting == 0 {
			return "", err
		}
		return "messages that have not been archived yet", nil
	}
	x, ok := a.state.Node(node)
	if !ok || !a.keeps(node) {
		return "", nil
	}
	// An administrator is waiting, and the caller asks again, so the copy in the background makes way.
	if interrupt := a.interrupt.Load(); interrupt != nil {
		(*interrupt)()
	}
	select {
	case a.copying <- struct{}{}:
		defer func() { <-a.copying }()
		ctx, cancel := context.WithTimeout(ctx, copyTurn)
		defer cancel()
		if a.fetch(ctx, x, link.Bulk) == nil {
			a.Env.Disk.Remove(a.copyDir(node)) // this fails unless the archive is empty
			return "", nil
		}
	default:
	}
	return "an archive whose copy at " + a.Offices.Name() + " is incomplete", nil
}

func (a *Archives) here(context.Context) (apitypes.OfficeArchive, error) {
	if err := a.Lifecycle.CheckStarted(); err != nil {
		return apitypes.OfficeArchive{}, err
	}
	s, err := a.own.Progress()
	out := apitypes.OfficeArchive{Office: a.Offices.Name(), Records: s.Records, Until: s.Until, Waiting: s.Waiting,
		HasNoCopy:    len(a.keepers(a.Offices.Self())) == 0 && !a.d.IsBackedUp(),
		IsRetrieving: slices.ContainsFunc(a.pendingRetrievals(), func(r retrieval) bool { return r.of == a.Offices.Self() })}
	for _, x := range a.state.Members() {
		if x.ID != a.Offices.Self() && a.keeps(x.ID) {
			out.CopyOf = append(out.CopyOf, x.Name)
		}
	}

	out.Since, out.IsByMailbox, _ = archive.Start(a.Env.Disk, a.dir()) // Verify reports a file that cannot be read
	for _, of := range a.storedCopies() {
		since, isByMailbox, _ := archive.Start(a.Env.Disk, a.copyDir(of))
		out.Since = earliest(out.Since, since)
		out.IsByMailbox = out.IsByMailbox && isByMailbox
	}
	return out, err
}

// earliest returns the earlier of two times, ignoring a zero one.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

func (a *Archives) status(ctx context.Context) (apitypes.Archive, error) {
	s := a.settings()
	out := apitypes.Archive{On: s.On, ExternalOnly: s.OutsideOnly, Days: a.RetentionDays(), IsExpiryPaused: a.isPaused(),
		Offices: []apitypes.OfficeArchive{}}
	if !s.On {
		return out, nil
	}
	err := a.addOffices(ctx, &out)
	return out, err
}

func (a *Archives) addOffices(ctx context.Context, out *apitypes.Archive) (err error) {
	out.Unreachable, err = api.CallAll(ctx, a.Offices, api.OfficeTimeout, api.OfficeArchive.Call, a.here,
		func(_ string, o apitypes.OfficeArchive) {
			out.Offices = append(out.Offices, o)
			out.Since = earliest(out.Since, o.Since)
		})
	slices.SortFunc(out.Offices, func(a, b apitypes.OfficeArchive) int { return strings.Compare(a.Office, b.Office) })
	return err
}

func (a *Archives) change(ctx context.Context, r apitypes.ArchiveChange) (apitypes.Archive, error) {
	if !r.On {
		r = apitypes.ArchiveChange{}
	}
	if err := a.store(ctx, r); err != nil {
		return apitypes.Archive{}, err
	}
	if a.Lifecycle.CheckStarted() == nil {
		brief, cancel := context.WithTimeout(ctx, 2*time.Second) // a full disk must not block the response
		defer cancel()
		a.own.AwaitSettings(brief)
	}
	return a.status(ctx)
}
