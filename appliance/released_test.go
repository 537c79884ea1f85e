package appliance

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/admin/audit"
	"posthouse/appliance/cluster/publication"
	noderecord "posthouse/appliance/cluster/record"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/data/backup"
	"posthouse/appliance/data/backup/s3/s3test"
	"posthouse/appliance/data/offline"
	"posthouse/appliance/data/replicas/arrival"
	"posthouse/appliance/mailflow/outbound"
	"posthouse/appliance/mailflow/tracking"
	"posthouse/appliance/monitor/timeline"
	"posthouse/appliance/webapp/calendarserver"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rows"
	"posthouse/mailstore/rules"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
	"posthouse/mesh/publish"
	"posthouse/transport"
	"posthouse/transport/archive"
)

// released is the data directory of the office praha as a released version wrote it, opened by the current code.
// testdata/released has one for each release:
//
//	office.tar.gz   the folder, without the index
//	backup.key      opens the backups of the other offices in it
//	commands.jsonl  the commands that made it, from 1.4 on; see simtest/processes/replay_test.go
//
// To create the fixture of a new release, install MinIO and Dovecot with .ci/tools parts, and run the upgrade test as root:
//
//	go test ./simtest/processes -run 'TestUpgrade$/updated' -write-release ../../appliance/testdata/released
type released struct {
	*offline.Store
	dir     string
	files   []string // the files in dir
	node    *noderecord.File
	key     string
	now     time.Time                  // when the fixture was written
	written map[string]map[string]bool // row keys by their first segment, including deleted ones
	toSend  map[string][]byte          // rows of calsend/
	jan     mesh.MailboxID             // a user with every kind of data

	arrivals map[mesh.MailboxID]arrival.Record
	// hasBucket means that praha copies the backups to a bucket, and therefore stores its own too.
	hasBucket bool
	// isFinalized means that the company has finalized its update.
	isFinalized bool
}

func (r *released) isReplica(m mesh.MailboxID) bool {
	return r.arrivals[m].Replica != nil && !r.arrivals[m].Served
}

func openReleased(t *testing.T, fixture string) *released {
	t.Helper()
	r := &released{dir: t.TempDir(), written: map[string]map[string]bool{}, toSend: map[string][]byte{}}
	if out, err := exec.Command("tar", "-xzf", filepath.Join(fixture, "office.tar.gz"), "-C", r.dir).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	key, err := os.ReadFile(filepath.Join(fixture, "backup.key"))
	if err != nil {
		t.Fatal(err)
	}
	r.key = string(key)
	if err := fs.WalkDir(os.DirFS(r.dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			r.files = append(r.files, name)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	if v, err := offline.Verify(t.Context(), r.dir); err != nil || len(v.Damage) > 0 || v.Records < 100 {
		t.Errorf("%+v %v", v, err)
	}
	r.node = noderecord.New(environment.DiskFiles(), r.dir)
	if err := r.node.Open(rand.Reader); err != nil {
		t.Fatal(err)
	}
	for _, x := range (&backup.Store{FS: log.Disk{}, Dir: filepath.Join(r.dir, "backups")}).All() {
		r.now = x.At.Add(time.Minute)
	}
	if r.Store, err = offline.Open(t.Context(), r.dir); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := r.Close(); err != nil {
			t.Error(err)
		}
	})
	r.Rows.Watch("", func(key string, value []byte) {
		word, _, _ := strings.Cut(key, "/")
		if r.written[word] == nil {
			r.written[word] = map[string]bool{}
		}
		if r.written[word][key] = true; word == "calsend" && value != nil {
			r.toSend[key] = slices.Clone(value)
		}
	})
	if err := r.Rebuild(t.Context(), func(uint64, uint64) {}); err != nil {
		t.Fatal(err)
	}
	for _, c := range r.Conditions() {
		if c.Name != journal.CondScarce { // that is about this machine's disk
			t.Error(c.Text)
		}
	}
	if r.arrivals, err = arrival.Load(r.Rows); err != nil {
		t.Fatal(err)
	}
	if err := r.Mail.Mailboxes(func(m mesh.MailboxID) bool {
		box, err := r.Mail.Mailbox(m)
		if err != nil {
			t.Error(err)
		} else if _, err := box.Folder("Přátelé"); err == nil && !r.isReplica(m) {
			r.jan = m
		}
		return true
	}); err != nil || r.jan == (mesh.MailboxID{}) {
		t.Fatal("no mailbox of Jan:", err)
	}
	return r
}

// TestReleasedDataIsReadable reads each stored format with the current code.
func TestReleasedDataIsReadable(t *testing.T) {
	list, err := os.ReadFile("../packaging/released")
	lines := regexp.MustCompile(`(?m)^([0-9a-f]+) (\S+)$`).FindAllStringSubmatch(string(list), -1)
	if err != nil || len(lines) == 0 {
		t.Fatal("no releases:", err)
	}
	var numbers []string // up to the release under test
	for _, line := range lines {
		commit, number := line[1], line[2]
		numbers = append(numbers, number)
		t.Run(number, func(t *testing.T) {
			r := openReleased(t, filepath.Join("testdata", "released", commit))
			r.hasBucket = slices.Contains(numbers, "1.3")
			r.isFinalized = slices.Contains(numbers, "1.4")
			t.Run("mail", r.mail)
			t.Run("calendars", r.calendars)
			t.Run("rules", r.rules)
			if slices.Contains(numbers, "1.1") {
				t.Run("filter rules and drafts", r.filterRulesAndDrafts)
			}
			if slices.Contains(numbers, "1.2") {
				t.Run("replicas", r.replicas)
				t.Run("restore points", r.restorePoints)
			}
			if slices.Contains(numbers, "1.3") {
				t.Run("settings", r.settings)
				t.Run("bucket and routes", r.bucketAndRoutes)
				t.Run("audit log", r.auditLog)
				t.Run("timeline", r.timeline)
			}
			if slices.Contains(numbers, "1.4") {
				t.Run("finalization", r.finalization)
				t.Run("company rules", r.companyRules)
				t.Run("collected mail", r.collectedMail)
				t.Run("phones", r.phones)
			}
			if slices.Contains(numbers, "1.5") {
				t.Run("labels and muting", r.labelsAndMuting)
				t.Run("notes and proposals", r.notesAndProposals)
				t.Run("assistant and automatic reply", r.assistantAndReply)
				t.Run("metered line", r.meteredLine)
				t.Run("compression", r.compression)
				t.Run("last status", r.lastStatus)
			}
			if slices.Contains(numbers, "1.6") {
				t.Run("legal hold", r.legalHold)
				t.Run("removal and securing", r.removalAndSecuring)
				t.Run("copy of waiting mail", r.waitingCopy)
				t.Run("failover, branch name and CA", r.failoverNameAndCA)
			}
			t.Run("moves", r.moves)
			t.Run("history", r.history)
			t.Run("publications", r.publications)
			t.Run("archive", r.archive)
			t.Run("backups", r.backups)
			t.Run("peers", r.peers)
			t.Run("all formats are documented", r.listed)
		})
	}
}

func (r *released) mail(t *testing.T) {
	box, err := r.Mail.Mailbox(r.jan)
	if err != nil {
		t.Fatal(err)
	}
	f, err := box.Folder("Přátelé")
	if err != nil {
		t.Fatal(err)
	}
	_, list, err := f.List()
	if err != nil || len(list) == 0 {
		t.Fatal(list, err)
	}
	flags, received := list[0].Flags, time.Date(2024, 2, 3, 4, 5, 6, 0, time.UTC)
	if !slices.Contains(flags, `\Flagged`) || !slices.Contains(flags, "$Later") || !list[0].Received.Equal(received) {
		t.Errorf("%+v", list[0])
	}
	m, err := f.Message(list[0].UID)
	if err != nil {
		t.Fatal(err)
	}
	b, err := m.Body.Open()
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	text, err := io.ReadAll(b)
	subject := m.Structure.Envelope.Subject
	if err != nil || !strings.Contains(string(text), "Příliš žluťoučký kůň") || subject != "Kůň" {
		t.Errorf("%q %s %v", subject, text, err)
	}
}

func (r *released) calendars(t *testing.T) {
	var sent []calendars.Mail
	s := calendars.New(calendars.Deps{Rows: r.Rows, Now: func() time.Time { return r.now },
		Ours: func(a string) bool { return strings.HasSuffix(a, "@company.test") },
		Person: func(m mesh.MailboxID) (calendars.Person, bool) {
			nobody := func(string) bool { return false }
			return calendars.Person{Mailbox: m, Address: "jan@company.test", Mine: nobody, Zone: time.UTC}, m == r.jan
		},
		Send: func(_ context.Context, m calendars.Mail) error { sent = append(sent, m); return nil }})
	// Report the invitations that were in transit as delivered.
	for key := range r.written["calsent"] {
		var id transport.MessageID
		if err := id.UnmarshalText([]byte(strings.TrimPrefix(key, "calsent/"))); err != nil {
			t.Fatal(err)
		}
		s.Note(id, calendars.Delivered)
	}
	// Queue the unsent invitations again.
	if len(r.toSend) == 0 {
		t.Fatal("no invitation was ever sent")
	}
	if err := r.Rows.Update(t.Context(), "calsend/", func(tx *rows.Tx) error {
		for key, value := range r.toSend {
			tx.Put(key, value)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	ctx, end := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- s.Run(ctx) }()
	for left := true; left; {
		left = false
		if err := r.Rows.Scan("calsend/", func(string, []byte) bool { left = true; return false }); err != nil {
			t.Fatal(err)
		}
	}
	end() // Run stores the delivery results when it stops
	if err := <-done; err != nil {
		t.Error(err)
	}
	if len(sent) != len(r.toSend) || !strings.Contains(string(sent[0].Text), "Subject: ") || sent[0].To == "" {
		t.Errorf("%d of %d messages were sent: %+v", len(sent), len(r.toSend), sent)
	}
	all := ""
	each := func(o *calendars.Object) bool { all += string(o.Data); return true }
	if err := s.Objects(r.jan, calendars.DefaultCalendar, each); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"SUMMARY:Planning one", "SUMMARY:Planning waits", "SCHEDULE-STATUS=" + calendars.Delivered} {
		if !strings.Contains(all, want) {
			t.Errorf("%s is not in\n%s", want, all)
		}
	}
}

func (r *released) rules(t *testing.T) {
	got, err := rules.New(rules.Deps{Rows: r.Rows}).Get(r.jan)
	if want := (rules.Rules{ForwardTo: "friend@example.net", KeepCopy: true}); err != nil || got != want {
		t.Errorf("%+v %v", got, err)
	}
}

// filterRulesAndDrafts reads what the upgrade test's clerk has saved in the web interface.
func (r *released) filterRulesAndDrafts(t *testing.T) {
	var drafts []string
	var filters []rules.Rule
	if err := r.Mail.Mailboxes(func(m mesh.MailboxID) bool {
		list, err := rules.New(rules.Deps{Rows: r.Rows}).List(m)
		if err != nil {
			t.Error(err)
		}
		list = slices.DeleteFunc(list, func(rule rules.Rule) bool { return rule.Then.Label != "" }) // see labelsAndMuting
		if len(list) > 0 && !r.isReplica(m) {
			filters, drafts = append(filters, list...), append(drafts, r.subjects(t, m, "Drafts")...)
		}
		return true
	}); err != nil {
		t.Fatal(err)
	}
	want := []rules.Rule{{If: []rules.Condition{{What: rules.Subject, Text: "invoice"}}, Then: rules.Action{Folder: "Invoices", Flag: true}}}
	if !reflect.DeepEqual(filters, want) {
		t.Errorf("filter rules: %+v, want %+v", filters, want)
	}
	if want := []string{"notes of clerk-praha", "draft 0 of clerk-praha"}; !slices.Equal(drafts, want) {
		t.Errorf("drafts: %q, want %q", drafts, want)
	}
}

func (r *released) subjects(t *testing.T, mailbox mesh.MailboxID, folder string) (subjects []string) {
	t.Helper()
	for _, envelope := range r.envelopes(t, mailbox, folder) {
		subjects = append(subjects, envelope.Subject)
	}
	return subjects
}

func (r *released) envelopes(t *testing.T, mailbox mesh.MailboxID, folder string) (envelopes []mime.Envelope) {
	t.Helper()
	box, err := r.Mail.Mailbox(mailbox)
	if err != nil {
		t.Fatal(err)
	}
	f, err := box.Folder(folder)
	if err != nil {
		t.Fatal(err)
	}
	_, list, err := f.List()
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range list {
		m, err := f.Message(entry.UID)
		if err != nil {
			t.Fatal(err)
		}
		envelopes = append(envelopes, m.Structure.Envelope)
	}
	return envelopes
}

// replicas looks for the last message that the upgrade test has sent to a user of plzen.
func (r *released) replicas(t *testing.T) {
	for m, a := range r.arrivals {
		if r.isReplica(m) && a.Ready && slices.Contains(r.subjects(t, m, "INBOX"), "before the rollback") {
			return
		}
	}
	t.Errorf("no replica has the message: %+v", r.arrivals)
}

func (r *released) moves(t *testing.T) {
	for _, a := range r.arrivals {
		if a.Ready && a.Served {
			return
		}
	}
	t.Errorf("no mailbox was moved here: %+v", r.arrivals)
}

func (r *released) history(t *testing.T) {
	h := tracking.New(func() time.Time { return r.now }, time.Now)
	h.Open(r.Rows)
	found, err := h.Find(tracking.Query{Text: "praha 3", Since: r.now.Add(-time.Hour), DisplayName: func(string) string { return "" }})
	if err != nil || !slices.ContainsFunc(found, func(m tracking.Message) bool {
		return m.Steps[0].Subject == "praha 3" && m.Steps[len(m.Steps)-1].Action == "delivered"
	}) {
		t.Errorf("%+v %v", found, err)
	}
}

func (r *released) publisher(t *testing.T) *publish.Publisher {
	t.Helper()
	self := r.node.Get().Node
	p, err := publish.New(publish.Deps{Self: self, Rows: publication.Rows{Store: r.Rows}, Kinds: publicationKinds(),
		Now: func() time.Time { return r.now }, Name: mesh.NodeID.String, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func (r *released) publications(t *testing.T) {
	p := r.publisher(t)
	for _, peer := range r.node.Get().Peers {
		n := 0
		err := p.Scan(peer.ID, calendarserver.BusyKind+"/", func(string, publish.Piece) error { n++; return nil })
		if err != nil || n == 0 || p.AsOf(peer.ID).IsZero() {
			t.Errorf("%s has published %d busy times: %v", peer.Name, n, err)
		}
	}
}

func (r *released) archive(t *testing.T) {
	dirs, err := filepath.Glob(filepath.Join(r.dir, "archive-copies", "*"))
	if err != nil || len(dirs) != 2 {
		t.Error(dirs, err)
	}
	for _, dir := range append(dirs, filepath.Join(r.dir, "archive")) {
		n, flaws, err := archive.Verify(log.Disk{}, dir)
		if err != nil || len(flaws) > 0 || n < 10 {
			t.Errorf("%s: %d records, %v %v", dir, n, flaws, err)
		}
	}
	found, err := archive.Search(t.Context(), log.Disk{}, filepath.Join(r.dir, "archive"), archive.Query{Text: "praha 3", Limit: 100})
	i := slices.IndexFunc(found, func(x archive.Record) bool { return x.Subject == "praha 3" })
	if err != nil || i < 0 {
		t.Fatal(found, err)
	}
	x, err := archive.Find(log.Disk{}, filepath.Join(r.dir, "archive"), found[i].Number)
	if err != nil {
		t.Fatal(err)
	}
	if text, err := x.Open(); err != nil || !strings.Contains(string(text), "The body of praha 3.") {
		t.Errorf("%s %v", text, err)
	}
}

func (r *released) backups(t *testing.T) {
	s := &backup.Store{FS: log.Disk{}, Dir: filepath.Join(r.dir, "backups")}
	all := s.All()
	want := 2
	if r.hasBucket {
		want = 3
	}
	if len(all) != want {
		t.Error(all)
	}
	for of, x := range all {
		if err := x.CheckKey(r.key); err != nil {
			t.Error(err)
		}
		r.checkBackup(t, of, dialBackups(s))
	}
}

func (r *released) restorePoints(t *testing.T) {
	s, count := &backup.Store{FS: log.Disk{}, Dir: filepath.Join(r.dir, "backups")}, 0
	for of := range s.All() {
		points, err := backup.ListPoints(t.Context(), of, dialBackups(s))
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range points {
			r.checkBackup(t, of, backup.AtPoint(dialBackups(s), p.ID))
			count++
		}
	}
	if count == 0 {
		t.Error("no restore points")
	}
}

func dialBackups(s *backup.Store) backup.Dial {
	return func(context.Context) (net.Conn, error) {
		here, there := net.Pipe()
		go s.Serve(1, there)
		return here, nil
	}
}

// checkBackup decrypts the backup of a node and verifies its log.
func (r *released) checkBackup(t *testing.T, of mesh.NodeID, dial backup.Dial) {
	t.Helper()
	dir := t.TempDir()
	if err := backup.Fetch(t.Context(), log.Disk{}, dir, of, r.key, dial, func(int) {}); err != nil {
		t.Fatal(err)
	}
	v, err := log.Verify(t.Context(), log.Disk{}, dir, func(d log.Damage) { t.Error(d) })
	if err != nil || v.Records < 50 {
		t.Errorf("%+v %v", v, err)
	}
}

// state returns the domain state in praha's backup, with praha's key.
func (r *released) state(t *testing.T) *domain.Machine {
	t.Helper()
	self := r.node.Get().Node
	key, err := identity.Load(filepath.Join(r.dir, "node.key"))
	if err != nil {
		t.Fatal(err)
	}
	store := &backup.Store{FS: log.Disk{}, Dir: filepath.Join(r.dir, "backups")}
	office, err := backup.FetchOffice(t.Context(), self, r.key, dialBackups(store))
	if err != nil || office == nil {
		t.Fatal("no backup of praha:", err)
	}
	state := domain.NewMachine()
	state.SetKeyring(identity.Keyring{Key: key, Node: self})
	if err := state.Restore(bytes.NewReader(office.State)); err != nil {
		t.Fatal(err)
	}
	return state
}

// settings checks that everything in the domain state is declared, and that each codec reproduces the release's bytes.
func (r *released) settings(t *testing.T) {
	state := r.state(t)
	for kind, key := range setting.Stored(state) {
		d, owner, isDeclared := Declared.Find(kind, key)
		if !isDeclared {
			t.Errorf("the %s %q is not declared", kind, key)
		} else if kind == setting.KindValue {
			if d.Owner == "" {
				owner = "" // the number of a piece
			}
			stored := setting.Key[string]{Name: d.Name, Pieces: d.Pieces}.For(owner).Text(state)
			if got, err := d.Recode(stored); err != nil || got != stored {
				t.Errorf("%s: %q becomes %q, %v", key, stored, got, err)
			}
		}
	}
	for _, u := range state.Users() {
		for key := range u.Attributes {
			if _, _, isDeclared := Declared.Find(setting.KindAttribute, key); !isDeclared {
				t.Errorf("the attribute %q is not declared", key)
			}
		}
	}
}

func (r *released) bucketAndRoutes(t *testing.T) {
	state := r.state(t)
	if got := backup.BucketURL(state); got != "s3://offsite/mail" {
		t.Errorf("bucket: %q", got)
	}
	var access apitypes.BucketAccess
	secret, err := state.Secret("backup.credentials")
	if err != nil || json.Unmarshal(secret, &access) != nil || access.SecretKey != s3test.SecretKey {
		t.Errorf("the bucket's credentials: %s, %v", secret, err)
	}
	if got := outbound.Declared.Exposed(state, 0); len(got) != 1 || got[0].Name != "relay.partner.test:587" {
		t.Errorf("routes: %+v", got)
	}
}

// auditLog reads the rows in another company, so that no entry can come from the journal of the domain state.
func (r *released) auditLog(t *testing.T) {
	o := parttest.NewOffice(t)
	o.Rows = r.Rows
	o.Publisher = r.publisher(t)
	o.Declare(Declared)
	o.Serve(audit.New(o.Host(), audit.Deps{Describe: func(*domain.Machine, domain.Entry) string { return "" }}).Part())
	self, _ := o.State.Node(o.ID)
	ctx := apitypes.WithActor(t.Context(), apitypes.Actor{Name: "admin", Role: apitypes.CompanyAdmin})
	list, err := api.SearchAudit.Call(ctx, o.Host().Offices.APIClient(ctx, self), apitypes.AuditSearch{Words: "second.test"})
	if err != nil || len(list.Entries) == 0 || list.Entries[0].By == "" {
		t.Errorf("%+v, %v", list, err)
	}
}

// timeline reads the history of the mesh, in which all offices have been online.
func (r *released) timeline(t *testing.T) {
	o := r.office(t)
	o.Env.Now = func() time.Time { return r.now }
	s := timeline.New(o.Host(), timeline.Deps{Starts: func() uint64 { return 0 }, UserCounts: func() map[mesh.NodeID]int { return nil }})
	stopped, stop := context.WithCancel(t.Context())
	stop()
	if err := s.Part().Run[0](stopped); err != nil { // loads the rows, and records nothing
		t.Fatal(err)
	}
	timeline, err := s.Events(t.Context(), apitypes.HistoryRequest{})
	if err != nil || len(timeline.Offices) != 3 {
		t.Fatalf("%+v, %v", timeline, err)
	}
	for _, office := range timeline.Offices {
		if !slices.ContainsFunc(office.Spans, func(s apitypes.Span) bool { return s.State == apitypes.AvailabilityOnline }) {
			t.Errorf("%+v", office)
		}
	}
}

func (r *released) peers(t *testing.T) {
	wantPeers := 3
	if r.isFinalized { // the list no longer comes from the join, and leaves out the office itself
		wantPeers = 2
	}

	x := r.node.Get()
	if !x.Member || len(x.Peers) != wantPeers || len(x.PeerPositions) != 2 {
		t.Errorf("%+v", x)
	}
	for id, s := range x.PeerPositions {
		if s.BootCount == 0 || s.BootNonce == "" || s.LogEnd == 0 {
			t.Errorf("%s: %+v", id, s)
		}
	}
}

// listed checks that docs/stored.md lists each file, that the paths in it exist, and that each row is declared.
func (r *released) listed(t *testing.T) {
	text, err := os.ReadFile("../docs/stored.md")
	if err != nil {
		t.Fatal(err)
	}
	quoted := regexp.MustCompile("`([^` ]+)`")
	var forms []string
	for line := range strings.Lines(string(text)) {
		cells := strings.Split(line, "|")
		if len(cells) < 6 { // the tables of rows have no column of tests
			continue
		}
		for _, x := range quoted.FindAllStringSubmatch(cells[1], -1) {
			forms = append(forms, x[1])
		}
		for _, x := range quoted.FindAllStringSubmatch(strings.Join(cells[len(cells)-3:], " "), -1) {
			if _, err := os.Stat(filepath.Join("..", x[1])); err != nil {
				t.Errorf("docs/stored.md names a missing path: %s", x[1])
			}
		}
	}
	for _, name := range r.files {
		if !slices.ContainsFunc(forms, func(f string) bool { ok, _ := path.Match(f, name); return ok }) {
			t.Errorf("docs/stored.md does not list the file %s", name)
		}
	}
	for _, keys := range r.written {
		for key := range keys {
			if _, isDeclared := Declared.FindRow(key); !isDeclared {
				t.Errorf("the row %s is not declared", key)
			}
		}
	}
	for _, want := range []string{"cal", "calsend", "calsent", "rules", "fetch", "move", "publish", "history"} {
		if r.written[want] == nil {
			t.Errorf("the fixture has no rows %s/", want)
		}
	}
}
