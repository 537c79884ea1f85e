package appliance

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/certs/companyca"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/clientnames"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/core/laststatus"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/data/legalhold"
	"posthouse/appliance/data/replicas/failover"
	"posthouse/appliance/mailflow/companyrules"
	"posthouse/appliance/mailflow/removal"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/sharing"
	"posthouse/appliance/webapp/activesync/devices"
	"posthouse/mailstore/access"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/rules"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/publish"
)

// office returns an office with praha's domain state and rows.
func (r *released) office(t *testing.T) *parttest.Office {
	t.Helper()
	o := parttest.NewOffice(t)
	o.State = r.state(t)
	o.ID = r.node.Get().Node
	o.Rows = r.Rows
	return o
}

// mobileUser returns the user who has the phones and receives the collected mail.
func (r *released) mobileUser(t *testing.T, state *domain.Machine) *domain.User {
	t.Helper()
	return findFixtureUser(t, state, "mobile@company.test")
}

func findFixtureUser(t *testing.T, state *domain.Machine, address string) *domain.User {
	t.Helper()
	for _, u := range state.Users() {
		if u.Address == address {
			return u
		}
	}
	t.Fatalf("the user %s is missing", address)
	return nil
}

func (r *released) finalization(t *testing.T) {
	if got := r.state(t).Limits(); got != domain.FinalLimits() {
		t.Errorf("the limits are %+v, want those of a finalized company", got)
	}
}

func (r *released) companyRules(t *testing.T) {
	o := r.office(t)
	node := api.NewInProcessClient(api.Handler(companyrules.New(o.Host(), companyrules.Deps{}).Part().Ops, nil))
	ctx := apitypes.WithActor(t.Context(), apitypes.Actor{Name: "admin", Role: apitypes.CompanyAdmin})
	all, err := api.CompanyRules.Call(ctx, node)
	if err != nil || len(all) != 1 {
		t.Fatalf("%+v, %v", all, err)
	}

	rule := all[0]
	if rule.Name != "Macros" || rule.Direction != apitypes.RuleIncoming || rule.Action != "quarantine" || len(rule.Conditions) != 2 {
		t.Errorf("%+v", rule)
	}
}

// collectedMail checks the account and the receipts of its two messages, which were delivered.
func (r *released) collectedMail(t *testing.T) {
	state := r.state(t)
	kinds := map[string]bool{}
	for kind, key := range setting.Stored(state) {
		d, _, _ := Declared.Find(kind, key)
		kinds[d.Name] = true
	}
	if !kinds["collect.mailboxes."] || !kinds["collect.password."] {
		t.Errorf("the account or its password is missing from %v", kinds)
	}

	delivered := 0
	prefix := part.SettingsRows(r.mobileUser(t, state).Mailbox) + "collected/"
	err := r.Rows.Scan(prefix, func(key string, receipt []byte) bool {
		row, _ := Declared.FindRow(key)
		if row.Name == "collected/" && len(receipt) > 0 && receipt[0] == 'd' {
			delivered++
		}
		return true
	})
	if err != nil || delivered != 2 {
		t.Errorf("%d receipts of delivered messages, %v", delivered, err)
	}
}

// phones reads a phone that has synchronized its inbox, and the order that blocks another.
func (r *released) phones(t *testing.T) {
	o := r.office(t)
	if !devices.IsOn.Get(o.State) {
		t.Error("ActiveSync is off")
	}

	u := r.mobileUser(t, o.State)
	phone, err := devices.New(o.Host(), devices.Deps{}).Get(u.Mailbox, "Kept")
	if err != nil || phone.Login != u.Address || phone.LastSync.IsZero() {
		t.Errorf("%+v, %v", phone, err)
	}

	hasSyncState := false
	err = r.Rows.Scan(devices.SyncRows(u.Mailbox, "Kept"), func(string, []byte) bool {
		hasSyncState = true
		return false
	})
	if err != nil || !hasSyncState {
		t.Errorf("the phone has no synchronization state: %v", err)
	}

	var order devices.Order
	err = r.publisher(t).Scan(o.ID, devices.OrderKind+"/Lost/", func(_ string, piece publish.Piece) error {
		return json.Unmarshal(piece.Data, &order)
	})
	if err != nil || order.User != u.ID || order.Action != apitypes.BlockPhone {
		t.Errorf("%+v, %v", order, err)
	}
}

func (r *released) labelsAndMuting(t *testing.T) {
	mailbox := r.mobileUser(t, r.state(t)).Mailbox
	labels, err := access.StoredLabels(r.Rows, mailbox)
	if err != nil || len(labels) != 1 || labels[0].Title("en") != "Travel" || labels[0].Color != 3 {
		t.Fatalf("labels: %+v, %v", labels, err)
	}

	list, err := rules.New(rules.Deps{Rows: r.Rows}).List(mailbox)
	if err != nil || len(list) != 1 || list[0].Then.Label != labels[0].Keyword {
		t.Errorf("rules: %+v, %v; want the label %s", list, err, labels[0].Keyword)
	}

	archived := r.envelopes(t, mailbox, "Archive")
	if len(archived) != 1 {
		t.Fatalf("archived: %+v", archived)
	}
	topic, _ := rules.TopicOf(&archived[0], nil)
	if isMuted, err := rules.IsMuted(r.Rows, mailbox, topic); !isMuted {
		t.Errorf("the conversation is not muted: %v", err)
	}
}

func (r *released) notesAndProposals(t *testing.T) {
	u := r.mobileUser(t, r.state(t))
	person := calendars.Person{Mailbox: u.Mailbox, Address: u.Address, Mine: func(a string) bool { return a == u.Address }, Zone: time.UTC}
	s := calendars.New(calendars.Deps{
		Rows:   r.Rows,
		Now:    func() time.Time { return r.now },
		Person: func(mesh.MailboxID) (calendars.Person, bool) { return person, true },
	})

	notes := ""
	err := s.Objects(u.Mailbox, calendars.DefaultNotes, func(o *calendars.Object) bool {
		notes += string(o.Data)
		return true
	})
	if err != nil || !strings.Contains(notes, "SUMMARY:Packing list") {
		t.Errorf("notes: %q, %v", notes, err)
	}

	event, err := s.Object(u.Mailbox, calendars.DefaultCalendar, "proposed.ics")
	if err != nil {
		t.Fatal(err)
	}
	proposed, err := s.ProposedTimes(u.Mailbox, calendars.Delegate{}, event.Data)
	if err != nil || len(proposed) != 1 {
		t.Errorf("proposed times: %+v, %v", proposed, err)
	}
}

func (r *released) assistantAndReply(t *testing.T) {
	u := r.mobileUser(t, r.state(t))
	if got := sharing.AssistantsOf(u); len(got) != 1 {
		t.Errorf("assistants: %v", got)
	}

	reply, err := rules.New(rules.Deps{Rows: r.Rows}).AutoReply(u.Mailbox)
	if err != nil || reply != (rules.AutoReply{Audience: rules.Contacts, Text: "Back soon"}) {
		t.Errorf("automatic reply: %+v, %v", reply, err)
	}
}

func (r *released) meteredLine(t *testing.T) {
	state := r.state(t)
	plzen, ok := state.NodeByName("plzen")
	if !ok || !placement.IsMetered(state, plzen) {
		t.Error("the line of plzen is not metered")
	}
}

// compression checks that the subtest of the backups has compressed files to read.
func (r *released) compression(t *testing.T) {
	files, err := filepath.Glob(filepath.Join(r.dir, "backups", "*", "*.Z*.age"))
	if err != nil || len(files) == 0 {
		t.Errorf("no backup has a compressed file: %v", err)
	}
}

func (r *released) lastStatus(t *testing.T) {
	store := laststatus.New(environment.DiskFiles(), r.dir, slog.New(slog.DiscardHandler))
	store.Load(r.node.Get().Node.String())

	const lastBackup laststatus.Key[struct{ At time.Time }] = "backup"
	if lastBackup.Get(store).At.IsZero() {
		t.Error("the time of the last backup is missing")
	}
}

// archiveOfOneUser is as much of an archive as the list of legal holds needs.
type archiveOfOneUser struct {
	legalhold.Archive
	user *domain.User
}

func (a archiveOfOneUser) FindUser(string) (*domain.User, bool) { return a.user, true }

func (r *released) legalHold(t *testing.T) {
	o := r.office(t)
	deps := legalhold.Deps{Archive: archiveOfOneUser{user: r.mobileUser(t, o.State)}}
	list, err := legalhold.New(o.Host(), deps).List(t.Context(), apitypes.HoldQuery{})
	if err != nil || len(list.Holds) != 1 || list.Holds[0].Address != "mobile@company.test" || list.Holds[0].Note != "case-1" {
		t.Errorf("%+v, %v", list, err)
	}
}

// removalAndSecuring reads both orders, and what the mailbox keeps to undo them.
func (r *released) removalAndSecuring(t *testing.T) {
	o := r.office(t)
	o.Publisher = r.publisher(t)
	node := api.NewInProcessClient(api.Handler(removal.New(o.Host(), removal.Deps{}).Part().Ops, nil))
	ctx := apitypes.WithActor(t.Context(), apitypes.Actor{Name: "admin", Role: apitypes.CompanyAdmin})
	all, err := api.MessageRemovals.Call(ctx, node)
	if err != nil || len(all.Removals) != 1 || all.Removals[0].Sender != "it@example.net" {
		t.Errorf("removals: %+v, %v", all, err)
	}

	u := findFixtureUser(t, o.State, "hijacked@company.test")
	if _, isSecured := accounts.SecuringOf(u); !isSecured {
		t.Error("the account is not secured")
	}

	for prefix, want := range map[string]string{"removed/": "INBOX", "secured/items/": "friend@example.net"} {
		isFound := false
		err := r.Rows.Scan(part.SettingsRows(u.Mailbox)+prefix, func(_ string, value []byte) bool {
			isFound = bytes.Contains(value, []byte(want))
			return !isFound
		})
		if err != nil || !isFound {
			t.Errorf("no row %s has %s: %v", prefix, want, err)
		}
	}
}

// waitingCopy checks that the rebuilt index has copies of the mail that is queued at the other offices.
func (r *released) waitingCopy(t *testing.T) {
	copies := 0
	err := r.View().Scan([]byte("w/c"), nil, func(_, _ []byte) bool {
		copies++
		return true
	})
	if err != nil || copies == 0 {
		t.Errorf("%d copies, %v", copies, err)
	}
}

func (r *released) failoverNameAndCA(t *testing.T) {
	state := r.state(t)
	if delay := failover.AutomaticDelay(state, r.node.Get().Node); delay != 24*time.Hour {
		t.Errorf("praha is failed over after %v", delay)
	}
	if _, isFound := clientnames.Find(state, "mail-plzen.company.test"); !isFound {
		t.Errorf("plzen has no name for clients: %+v", clientnames.Key.Get(state))
	}
	if _, err := companyca.Open(state); err != nil || bytes.Equal(companyca.PEM(state), state.Authority()) {
		t.Errorf("the CA is not replaced: %v", err)
	}
}
