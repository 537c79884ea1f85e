// Package repair finds the messages that damage to the message log affects, reports them, and fetches them from the
// offices that have a copy. Packages replicator and mailboxmove ask it before they delete or overwrite a copy.
// See "Damaged mail" in appliance/data/DESIGN.md.
package repair

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/appliance/data/replicas"
	"posthouse/appliance/data/replicas/arrival"
	"posthouse/mailstore"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/replica"
	"posthouse/mailstore/rows"
	"posthouse/mailstore/words"
	"posthouse/mesh"
)

// Copies describes this office's copies of other offices' mailboxes. mailboxmove.Mover documents the methods.
type Copies interface {
	Stores() replica.Deps
	IsIncomingCopy(mesh.MailboxID) bool
	Replicas() map[mesh.MailboxID]arrival.Record
}

// Deps holds the dependencies of a Service.
type Deps struct {
	Moves Copies
	// Index returns the search index, which has a hash of each message. It may return nil.
	Index func() *words.Index
}

const (
	stateKey = "repair/state"
	// retryInterval also bounds how long an alert outlasts the deletion or restore of its messages.
	retryInterval = time.Minute
	// checkLifetime is how long the result of reading a record or a mailbox is reused.
	checkLifetime = 5 * time.Minute
)

// stateRow holds the damaged messages, and whether the index has lost records.
var stateRow = setting.Row{Name: stateKey}

// Declared lists what the package stores.
var Declared = setting.Declare(stateRow)

// stateDecoding accepts every state that fits in a row.
var stateDecoding, _ = cbor.DecOptions{MaxArrayElements: rows.MaxValue, MaxMapPairs: rows.MaxValue}.DecMode()

// state is stored in the row stateKey.
type state struct {
	// Damaged has the log records of each mailbox's damaged messages, and whether an administrator has acknowledged them.
	Damaged map[mesh.MailboxID]map[uint64]bool `cbor:"1,keyasint,omitempty"`
	// Gaps has the first and last record of each journal.Gap that was noticed.
	Gaps [][2]uint64 `cbor:"2,keyasint,omitempty"`
	// LossRecord is the end of the log when the latest gap was noticed. It is 0 once the replicas have been compared.
	LossRecord uint64 `cbor:"3,keyasint,omitempty"`
	// HasLoss is true from then until an administrator acknowledges the loss.
	HasLoss bool `cbor:"4,keyasint,omitempty"`
}

// copyAt names the copy of a mailbox that an office may have.
type copyAt struct {
	mailbox mesh.MailboxID
	office  mesh.NodeID
}

// Service repairs this office's mail. It is safe for concurrent use.
type Service struct {
	part.Host
	Deps
	wake      task.Signal
	repairing chan struct{} // holds a token during Repair
	reading   chan struct{} // holds a token while NeedsCopy reads a mailbox

	mu       sync.Mutex
	state    state
	suspects []journal.Gap             // records that are not examined yet
	reported map[journal.Gap]time.Time // when each range last became a suspect
	damaged  map[mesh.MailboxID][]mailstore.DamagedMessage
	holders  map[copyAt]bool // the copies that their offices are waiting to delete
	asked    map[copyAt]bool // for the mailbox's damaged messages
	compared map[copyAt]bool // since state.LossRecord was set
	intactAt map[mesh.MailboxID]time.Time
	restored []string // descriptions of messages, until TakeReport
}

// New returns a Service. Call Open before any mailbox is served.
func New(h part.Host, d Deps) *Service {
	return &Service{Host: h, Deps: d, repairing: make(chan struct{}, 1), reading: make(chan struct{}, 1), holders: map[copyAt]bool{},
		reported: map[journal.Gap]time.Time{}, asked: map[copyAt]bool{}, compared: map[copyAt]bool{}, intactAt: map[mesh.MailboxID]time.Time{}}
}

// Part returns the service for other offices and the task that repairs.
func (s *Service) Part() part.Part {
	return part.Part{
		Name:     "repair",
		Services: []part.Service{{Name: service, Serve: s.serve}},
		OnPeerUp: func(mesh.NodeID) { s.wake.Notify() },
		Tasks:    []task.Task{{Name: "repair of damaged mail", Wake: &s.wake, Step: s.step}},
	}
}

// Suspect implements log.Options.Damaged.
func (s *Service) Suspect(first, last uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// Examining a record reads it, and so reports it again.
	if records := (journal.Gap{First: first, Last: last}); time.Since(s.reported[records]) > checkLifetime {
		s.reported[records], s.suspects = time.Now(), append(s.suspects, records)
		s.wake.Notify()
	}
}

// Open loads the state, and notices whether the index has lost records. The store and the records of the moves must be loaded.
func (s *Service) Open(ctx context.Context) error {
	var st state
	value, err := s.Store.Rows().Get(stateKey)
	if value != nil {
		err = stateDecoding.Unmarshal(value, &st)
	}
	gaps, gapsErr := s.Store.Journal().Gaps()
	if err = errors.Join(err, gapsErr); err != nil {
		return err
	}
	known := len(st.Gaps)
	for _, gap := range gaps {
		if x := [2]uint64{gap.First, gap.Last}; !slices.Contains(st.Gaps, x) {
			st.Gaps, st.LossRecord, st.HasLoss = append(st.Gaps, x), s.Store.Journal().Applied(), true
		}
	}
	s.mu.Lock()
	if s.state = st; st.LossRecord != 0 {
		s.suspects = append(s.suspects, gaps...) // they may have held the bodies of later deliveries
	}
	s.mu.Unlock()
	if len(st.Gaps) > known {
		if err := s.skipLostNumbers(ctx); err != nil { // users must be able to make room on a full disk
			s.Log.Error("cannot record that the index has lost records", "err", err)
		}
	}
	return nil
}

func (s *Service) skipLostNumbers(ctx context.Context) error {
	if err := s.SkipLostNumbers(ctx); err != nil {
		return err
	}
	return s.save(ctx)
}

// SkipLostNumbers calls the method of that name in all mailboxes except incoming copies.
func (s *Service) SkipLostNumbers(ctx context.Context) error {
	var all []mesh.MailboxID
	if err := s.Store.Mail().Mailboxes(func(m mesh.MailboxID) bool { all = append(all, m); return true }); err != nil {
		return err
	}
	for _, m := range slices.DeleteFunc(all, s.Moves.IsIncomingCopy) {
		mb, err := s.Store.Mail().Mailbox(m)
		if err == nil {
			err = mb.SkipLostNumbers(ctx)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *Service) save(ctx context.Context) error {
	return s.Store.Rows().Update(ctx, stateKey, func(t *rows.Tx) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		value, err := cbor.Marshal(&s.state)
		t.Removal() // it must not depend on free space
		t.Put(stateKey, value)
		return err
	})
}

func (s *Service) step(ctx context.Context) (time.Duration, error) {
	err := s.Repair(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.state.Damaged) == 0 && s.state.LossRecord == 0 {
		return task.UntilWoken, err
	}
	return retryInterval, err
}

// Repair examines the suspect records, and fetches damaged and lost messages from the offices that were not asked yet.
// An office that does not respond is not an error; the alerts report what is left.
func (s *Service) Repair(ctx context.Context) error {
	select {
	case s.repairing <- struct{}{}:
		defer func() { <-s.repairing }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	damaged, err := s.examine(ctx)
	if err != nil {
		return err
	}
	for m, messages := range damaged {
		if s.isHosted(m) {
			s.repairMailbox(ctx, m, messages, s.sources(m))
		}
	}
	lossErr := s.recoverLost(ctx)
	_, err = s.examine(ctx)
	return errors.Join(lossErr, err)
}

// examine reads the messages in suspect records and those that were damaged, and updates the state and the alerts.
func (s *Service) examine(ctx context.Context) (map[mesh.MailboxID][]mailstore.DamagedMessage, error) {
	s.mu.Lock()
	maps.DeleteFunc(s.reported, func(_ journal.Gap, at time.Time) bool { return time.Since(at) > checkLifetime })
	suspects, known := slices.Clone(s.suspects), map[uint64]bool{}
	mailboxes := slices.Collect(maps.Keys(s.state.Damaged))
	for _, records := range s.state.Damaged {
		for record := range records {
			known[record] = true
		}
	}
	s.mu.Unlock()
	if len(suspects) > 0 {
		mailboxes = []mesh.MailboxID{{}} // all of them
	}
	var ranges []journal.Gap
	for _, x := range suspects {
		if known[x.First] = true; x.Last > x.First {
			ranges = append(ranges, x)
		}
	}
	damaged := map[mesh.MailboxID][]mailstore.DamagedMessage{}
	for _, m := range mailboxes {
		found, err := s.Store.Mail().FindDamaged(ctx, m, func(record uint64) bool {
			return known[record] || slices.ContainsFunc(ranges, func(x journal.Gap) bool { return x.First <= record && record <= x.Last })
		})
		if err != nil {
			return nil, err
		}
		for _, x := range found {
			damaged[x.Mailbox] = append(damaged[x.Mailbox], x)
		}
	}
	hasChanged := s.setDamaged(damaged, len(suspects))
	if s.updateAlerts(); hasChanged {
		if err := s.save(ctx); err != nil { // the repair must go on
			s.Log.Warn("cannot save the list of damaged messages", "err", err)
		}
	}
	return damaged, nil
}

// setDamaged stores the result of examining the first suspects, and reports whether the state has changed.
func (s *Service) setDamaged(damaged map[mesh.MailboxID][]mailstore.DamagedMessage, examined int) (hasChanged bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all, hasNew := map[mesh.MailboxID]map[uint64]bool{}, map[mesh.MailboxID]bool{}
	for m, messages := range damaged {
		all[m] = map[uint64]bool{}
		for _, x := range messages {
			isAcknowledged, isKnown := s.state.Damaged[m][x.Info.Record]
			if all[m][x.Info.Record] = isAcknowledged; !isKnown {
				s.Log.Error("a message is damaged", "mailbox", m.String(), "record", x.Info.Record)
				hasNew[m] = true
			}
		}
	}
	maps.DeleteFunc(s.asked, func(c copyAt, _ bool) bool { return hasNew[c.mailbox] || all[c.mailbox] == nil })
	hasChanged = !maps.EqualFunc(all, s.state.Damaged, maps.Equal)
	s.state.Damaged, s.damaged, s.suspects = all, damaged, s.suspects[examined:]
	return hasChanged
}

func (s *Service) isHosted(m mesh.MailboxID) bool {
	u, ok := s.Company.State().UserByMailbox(m)
	return ok && u.Home == s.Offices.Self() && !s.Moves.IsIncomingCopy(m)
}

// candidates returns the other offices that can have replicas. After a change of place, any of them may have one.
func (s *Service) candidates() (offices []mesh.NodeID) {
	for _, x := range s.Company.State().Members() {
		if placement.CanKeepCopies(s.Company.State(), x) && x.ID != s.Offices.Self() {
			offices = append(offices, x.ID)
		}
	}
	return offices
}

// sources returns the candidates, and then the other offices that have reported a copy of a mailbox.
func (s *Service) sources(m mesh.MailboxID) []mesh.NodeID {
	offices := s.candidates()
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.holders {
		if c.mailbox == m && !slices.Contains(offices, c.office) {
			offices = append(offices, c.office)
		}
	}
	return offices
}

// awaited returns the names of the offices that may have a replica of a mailbox and are not in done. s.mu is held.
func (s *Service) awaited(m mesh.MailboxID, done map[copyAt]bool) (names []string) {
	for _, office := range s.candidates() {
		if replicas.IsEnabled(s.Company.State()) && !done[copyAt{m, office}] {
			names = append(names, s.Company.State().NodeName(office))
		}
	}
	return names
}

// askOnce calls ask if the office is reachable and not in done, and adds it to done unless that fails.
func (s *Service) askOnce(c copyAt, done map[copyAt]bool, ask func() error) {
	s.mu.Lock()
	isDone := done[c]
	s.mu.Unlock()
	if isDone || !s.Offices.IsReachable(c.office) {
		return
	}
	if err := ask(); err != nil {
		s.Log.Warn("cannot repair from a copy", "mailbox", c.mailbox.String(), "peer", s.Company.State().NodeName(c.office), "err", err)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	done[c] = true
}
