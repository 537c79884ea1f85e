package appliance

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"posthouse/appliance/admin/audit"
	"posthouse/appliance/mailflow/tracking"
	"posthouse/appliance/monitor/alerts"
	"posthouse/appliance/monitor/metrics"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/kv"
	"posthouse/mailstore/log"
	"posthouse/mailstore/rows"
	"posthouse/mailstore/words"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/publish"
	"posthouse/transport"
	"posthouse/transport/queue"
	"posthouse/transport/relay"
	"posthouse/transport/route"
)

// storage is the store, and the engines that keep things in it: they are there once
// openStore has returned. It looks after them, and says how they are.
type storage struct {
	n         *Node
	journal   *journal.Journal
	store     *mailstore.Store
	mail      *access.Store // the people's mail, for whatever shows it
	words     *words.Index  // what searches ask; nil where it cannot be opened: they read the mail
	rows      *rows.Store   // what capabilities keep
	audit     *audit.Log    // who changed what
	queue     *queue.Queue
	relay     *relay.Relay // once the link is built, as is the publisher
	publisher *publish.Publisher
}

// keepDeletedDays is how long users can recover mail that they have deleted.
const keepDeletedDays = 14

// journalOptions returns the journal options for a data directory. The running node and the offline commands both start from them.
func journalOptions(data string, now time.Time) journal.Options {
	// A node on an older copy of its disk must not reuse a file name that its backup already has.
	above := uint64(max(now.Unix(), 0))
	return journal.Options{Log: log.Options{Dir: filepath.Join(data, "log"), Above: above}, View: kv.Options{Dir: filepath.Join(data, "view")}}
}

// storeOptions returns the mail store options that the running node and the offline commands share. Every option that
// affects what is stored or retained belongs here: otherwise an offline compaction discards what the node keeps.
func storeOptions(now func() time.Time) mailstore.Options {
	return mailstore.Options{Now: now, KeepDeleted: keepDeletedDays}
}

// openStore opens log and view, registers the engines that keep things, and
// brings the view up to the log.
func (sg *storage) openStore(ctx context.Context) (err error) {
	n := sg.n
	journalOpts := journalOptions(n.cfg.DataDir, n.now())
	journalOpts.View = n.env.ViewOptions
	journalOpts.View.Dir = n.viewDir()
	journalOpts.Log.FS, journalOpts.Logger, journalOpts.Space = n.env.Disk, n.logger("store"), n.space.DiskSpace
	if n.journal, err = journal.Open(ctx, journalOpts); err != nil {
		return fmt.Errorf("open the store: %w", err)
	}
	storeOpts := storeOptions(n.now)
	storeOpts.Quota, storeOpts.Self, storeOpts.FullChanged = n.mailboxes.quota, n.id, n.space.Notify
	storeOpts.Home = func(m mesh.MailboxID) (mesh.NodeID, uint64) {
		home, version, _ := n.deliveryHome(m)
		return home, version
	}
	storeOpts.Renamed = func(ctx context.Context, m mesh.MailboxID, from, to string) {
		n.userData.OnFolderRenamed(ctx, m, from, to)
		n.retention.OnFolderRenamed(m)
	}
	n.store = mailstore.New(n.journal, storeOpts)
	defer func() {
		if err != nil {
			sg.closeWords()
		}
	}()
	sg.openWords(ctx)
	n.rows = rows.New(n.journal, n.now)
	n.parts.register()
	n.queue = queue.New(n.journal, queueDeps(queue.Deps{
		Self: n.id, Carrier: n.carriers.QueueCarrier, Route: n.lookup.Next, Full: n.space.DestinationFull, Seen: n.peers.IsDestinationOnline,
		Resolve: n.lookup.ResolveReport, Domain: route.ToDomain,
		Member: func(id mesh.NodeID) bool { x, ok := n.state.Node(id); return ok && x.Member() },
		Host:   func() string { return n.cfg.Host }, Postmaster: sg.postmaster, Zone: n.company().TimeZone, Translate: sg.translate,
		Foreign:  sg.foreign,
		GiveBack: func() bool { return (n.sending.Line.IsDown() || n.peers.IsRelieved()) && n.peers.Sender() != "" },
		Lost:     n.peers.GatewayLost, Event: sg.mailLog, Rand: n.env.Random, Logger: n.logger("queue"),
		Clock: queueClock{n.env.Now, n.life.Began}, Pin: n.resend.Pin,
	}))
	if err := n.journal.Start(ctx); err != nil {
		n.journal.Close()
		return fmt.Errorf("open the store: %w", err)
	}
	sg.showStore()
	if err := n.mailboxes.Moves.Open(ctx); err != nil {
		n.journal.Close()
		return fmt.Errorf("load pending mailbox moves: %w", err)
	}
	n.history.Open(n.rows)
	return nil
}

// openWords opens the index of words. It lies in the view's folder: like the view it is made anew
// when it is missing, and is in no backup.
func (sg *storage) openWords(ctx context.Context) {
	n := sg.n
	var err error
	n.words, err = words.Open(ctx, kv.Options{
		Dir: filepath.Join(n.viewDir(), "words"), Memory: n.env.ViewOptions.Memory, Statfs: n.env.ViewOptions.Statfs, Logger: n.logger("words"),
		Delay: time.Second, OverlayBytes: 8 << 20, MemTable: 8 << 20, // it is smaller than the view, and nobody waits for it
		Ballast: -1, // on a full disk the log needs all the room to become smaller
	})
	if err != nil {
		n.words = nil
		n.log.Warn("could not open the search index; searches are slow until the next restart", "err", err)
	}
}

func (sg *storage) closeWords() {
	if sg.words == nil {
		return
	}
	if err := sg.words.Close(); err != nil {
		sg.n.log.Warn("close the search index", "err", err)
	}
	sg.words = nil
}

// queueClock implements queue.Clock. Ages use the monotonic clock, and dates use the wall clock.
type queueClock struct {
	now   func() time.Time
	began time.Time
}

// Elapsed implements queue.Clock: it returns the monotonic time since the clock was created.
func (c queueClock) Elapsed() time.Duration {
	return time.Since(c.began)
}

// Now implements queue.Clock: it returns the wall-clock time.
func (c queueClock) Now() time.Time { return c.now() }

func (sg *storage) closeStore() {
	n := sg.n
	if err := n.journal.Close(); err != nil {
		n.log.Error("close the store", "err", err)
	}
	n.store.Close()
	sg.closeWords()
}

// figures are what the store counts, for the metrics.
func (sg *storage) figures() []metrics.Metric {
	n := sg.n
	if n.life.CheckReady() != nil {
		return nil // the store may not be open yet
	}
	s, d := n.journal.Stats(), n.journal.Disk()
	return []metrics.Metric{
		{Name: "log_groups_total", Help: "Groups of records written to the message log.", Value: float64(s.Groups)},
		{Name: "log_records_total", Help: "Records synced to the message log.", Value: float64(s.Records)},
		{Name: "log_bytes_total", Help: "Bytes written to the message log, excluding message bodies stored in separate files.",
			Value: float64(s.Bytes)},
		{Name: "log_syncs_total", Help: "Number of log segment syncs.", Value: float64(s.Syncs)},
		{Name: "log_sync_seconds_total", Help: "Total time spent syncing log segments.", Value: s.SyncTime.Seconds()},
		{Name: "log_sync_max_seconds", Help: "Duration of the longest log segment sync since startup.", IsGauge: true,
			Value: s.SyncMax.Seconds()},
		{Name: "log_segments_total", Help: "Log segments created.", Value: float64(s.Segments)},
		{Name: "log_no_space_total", Help: "Groups of records rejected because the disk was full.", Value: float64(s.NoSpace)},
		{Name: "log_waiting_bytes", Help: "Bytes waiting to be written to the message log.", IsGauge: true, Value: float64(s.Waiting)},
		{Name: "log_disk_bytes", Help: "Size of the message log on disk in bytes, as of the last housekeeping run.", IsGauge: true,
			Value: float64(d.Bytes)},
		{Name: "log_live_bytes", Help: "Estimated bytes of the message log that are still in use.", IsGauge: true, Value: float64(d.Live)},
		{Name: "log_open_files", Help: "Segments open for reading.", IsGauge: true, Value: float64(s.OpenFiles)},
	}
}

// storeTexts says for each condition of the store how grave it is and what to do.
var storeTexts = map[string]struct {
	severity alerts.Severity
	next     string
}{
	journal.CondNoSpace: {alerts.SeverityCritical,
		"Delete unneeded mail or free up disk space. Mail will then be accepted again automatically."},
	journal.CondScarce: {alerts.SeverityWarning,
		"Add disk space or ask users to delete old mail. Otherwise, new mail will be rejected when the disk is full."},
	journal.CondDamaged:     {alerts.SeverityCritical, "Restore the damaged file from a backup, then run: posthouse store rebuild."},
	journal.CondLogLostEnd:  {alerts.SeverityCritical, "Check the disk; mail clients will download their mail again."},
	journal.CondViewDamaged: {alerts.SeverityWarning, "Check the disk; the index is rebuilt at the next start."},
	journal.CondViewWrong: {alerts.SeverityWarning,
		"Stop Posthouse, then run: posthouse store rebuild. No disk space is reclaimed until then."},
	journal.CondHistoryLost: {alerts.SeverityCritical, "If you have a good backup, restore the entire message store from it. " +
		"Otherwise, run posthouse queue list and release the messages that still need to be sent."},
	journal.CondViewOld:     {alerts.SeverityNotice, ""},
	journal.CondViewRebuilt: {alerts.SeverityNotice, ""},
	journal.CondStopped:     {alerts.SeverityCritical, "Check the disk; Posthouse restarts automatically."},
}

// showStore puts the store's conditions on the board.
func (sg *storage) showStore() {
	n := sg.n
	now := map[string]bool{}
	for _, c := range n.journal.Conditions() {
		now[c.Name] = true
		t := storeTexts[c.Name]
		if t.severity == 0 {
			t.severity = alerts.SeverityWarning
		}
		n.alerts.Set(alerts.Condition{Name: c.Name, Severity: t.severity, Text: sentence(c.Text), NextStep: t.next, Since: c.Since.UTC()})
	}
	for name := range storeTexts {
		if !now[name] {
			n.alerts.Clear(name, "")
		}
	}
}

// translate puts a paragraph of a report into the language of its reader: the company's, unless one of its people has
// chosen another.
func (sg *storage) translate(reader, text string) string {
	if u, ok := sg.n.state.Login(reader); ok {
		return sg.n.userData.Language(u.Mailbox).Translate(text)
	}
	return sg.n.company().Language().Translate(text)
}

// foreign reports whether an address is nobody's here.
func (sg *storage) foreign(reader string) bool {
	a, err := mesh.ParseAddress(reader)
	return err != nil || sg.n.state.Resolve(a).Kind != domain.Inside
}

// postmaster is the address that reports come from.
func (sg *storage) postmaster() string {
	if ds := sg.n.state.LocalDomains(); len(ds) > 0 {
		return "postmaster@" + ds[0].Name
	}
	return "postmaster@" + sg.n.cfg.Host
}

// mailLog writes one line for each thing that happens to a message.
func (sg *storage) mailLog(e queue.Event) {
	n := sg.n
	if e.Result.Outcome == transport.Taken {
		if e.Dest.Scope == transport.ScopeGateway {
			return // asked how it ended, and it has not: that is no news
		}
		e.Result.By = n.nodeName(e.Result.Home)
	}
	if calendars.Ours(e.ID) {
		n.userData.RecordDelivery(e)
	} else {
		step := tracking.Step{MessageID: e.ID.String(), Action: e.What, To: []string{e.Recipient}, By: e.Result.By, Detail: e.Result.Text}
		n.history.Add(step)
		if !e.Original.IsZero() && e.What == transport.Failed.String() {
			n.history.Add(tracking.FailedForwardStep(step, e.Original))
		}
	}
	n.log.Info(e.What, "part", "mail", "msg_id", e.ID.String(), "queue", e.Queue.String(), "dest", e.Dest.String(), "rcpt", e.Recipient,
		"code", e.Result.Code, "text", e.Result.Text, "by", e.Result.By, "waited", e.Waited.Round(time.Millisecond).String())
}
