// Package simtest runs complete production nodes in virtual time over a simulated network and
// checks their invariants from the outside. It also contains the architecture tests, which restrict
// imports between packages.
//
// A World runs inside one testing/synctest bubble. Each node has a simulated UDP socket, simulated
// TCP, an in-memory disk that loses unsynced writes, and a DNS resolver for the names in the World.
package simtest

import (
	"crypto/x509"
	"fmt"
	"io"
	"maps"
	mathrand "math/rand/v2"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quic-go/quic-go/testutils/simnet"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
	"posthouse/appliance/users/passwords"
	"posthouse/simtest/bufpipe"
	"posthouse/simtest/record"
)

// Domain is the mail domain of every World.
const Domain = "company.test"

// testPassword is the password of every account in the simulated company.
const testPassword = "secret-of-all"

// World is a few offices on a simulated network. Create it inside a synctest bubble.
type World struct {
	txt sync.Map // the TXT record, or a txtFailure, of each absolute name that has one
	// exchangers names the offices with an MX record for Domain, in order. There is none while it is nil.
	exchangers atomic.Pointer[[]string]

	tb      testing.TB
	Latency time.Duration // one way, between any two nodes; see Slow for single lines
	Offices []*Office
	Outside *Outside
	// NewVerifier hashes passwords at the nodes that start from now on. The default is
	// passwords.NewWeakVerifier: the real cost takes no virtual time, but a tenth of the CPU time.
	NewVerifier func(password string, random io.Reader) (string, error)
	// KeepsDefaults makes Found create the company as init does at a terminal. Otherwise it declines the filter and the copies.
	KeepsDefaults bool
	// SetupKey and SetupFingerprint are the key sheet that Found has received with KeepsDefaults.
	SetupKey, SetupFingerprint string
	// otherHosts are further names in the DNS, and oldServerRoots the CAs that imports trust. Both are set before the offices start.
	otherHosts     map[string]netip.Addr
	oldServerRoots *x509.CertPool
	// refusesTunnels keeps nodes from using the HTTPS ports, because simulated TCP bypasses the lines' limits and faults.
	refusesTunnels bool

	mu        sync.Mutex
	lines     map[[2]netip.Addr]line          // faults by source and destination; absent means none
	qualities map[[2]netip.Addr]*quality      // absent means only World.Latency
	routes    map[[2]netip.Addr]time.Duration // one-way delay added by Reroute
	uplinks   map[netip.Addr]*uplink          // absent means unlimited bandwidth
	routers   map[netip.Addr]*router          // by the office's private address; absent means no NAT
	random    *mathrand.Rand

	renumbered time.Time // when a router's address last changed
	simnet.PerfectRouter
	noDNS          atomic.Bool                  // host lookups time out
	tcp            map[string]*bufpipe.Listener // by "address:port" or socket path
	conns          map[*conn]bool
	push           http.RoundTripper // the browsers' push services, or nil
	served         map[*served]bool
	story          []string // the event log
	trace          io.Writer
	began          time.Time
	violations     []string // violations
	checks         [1 + invariants]int
	broken         [1 + invariants]int
	keeper         *record.Recorder
	size           int                  // default body size in bytes; 0 means small, of varying length
	nodes          map[string]string    // office names by node ID
	deferring      map[string]bool      // destinations or offices that may have deferred mail, for which order is not guaranteed
	token          string               // a join token for master candidates that is valid for a month
	branchToken    string               // the same for branch-only offices, if there are any
	company        Company              // set before the offices start
	groups         map[string][]string  // the members by the group's address; set before the faults begin
	sent, received map[netip.Addr]int64 // bytes of the packets that were not dropped, with IP and UDP headers
	promoted       atomic.Uint64        // the generation of the latest promotion
	promoting      atomic.Bool          // a promotion was attempted, so either side may accept writes
	membershipLock chan struct{}        // held while changing the membership or an office's disk
	unanswered     []unansweredOffer    // guarded by mu
	clones         []*Office            // added to under membershipLock, or by a story
	hasReplicas    bool                 // set before the faults begin
	mailboxIDs     map[string]string    // by local part; set with hasReplicas

	unverified   sync.Map // the set of officeSender that may raise an alert
	senderAlarms sync.Map // the set of texts that newSenderAlarms has returned

	ledger  *Ledger
	clock   func(time.Duration)
	readers sync.WaitGroup
	reading chan struct{}  // closed to stop the readers
	wg      sync.WaitGroup // automatic crashes and restarts
	closing atomic.Bool
}

// NewWorld creates offices without starting them. The first one will create the mesh.
func NewWorld(tb testing.TB, offices ...string) *World {
	w := &World{tb: tb, Latency: 10 * time.Millisecond, lines: map[[2]netip.Addr]line{}, qualities: map[[2]netip.Addr]*quality{},
		uplinks: map[netip.Addr]*uplink{}, routers: map[netip.Addr]*router{}, keeper: record.NewRecorder(nil), reading: make(chan struct{}),
		membershipLock: make(chan struct{}, 1), random: mathrand.New(mathrand.NewPCG(1, 1)),
		tcp: map[string]*bufpipe.Listener{}, conns: map[*conn]bool{}, served: map[*served]bool{}, nodes: map[string]string{},
		routes: map[[2]netip.Addr]time.Duration{}, deferring: map[string]bool{}, began: time.Now(), NewVerifier: passwords.NewWeakVerifier}
	w.groups, w.sent, w.received = map[string][]string{}, map[netip.Addr]int64{}, map[netip.Addr]int64{}
	w.Outside = newOutside(w)
	w.ledger = newLedger(w)
	for i, name := range offices {
		addr := netip.AddrFrom4([4]byte{10, 0, byte(i + 1), 1})
		w.Offices = append(w.Offices, newOffice(w, name, addr, w.machineConfig(name, name, addr)))
	}
	return w
}

// machineConfig returns the configuration of a machine that runs the node with the given name.
func (w *World) machineConfig(machine, name string, addr netip.Addr) *config.Config {
	at := func(port int) string { return netip.AddrPortFrom(addr, uint16(port)).String() }
	dir := filepath.Join(w.tb.TempDir(), machine)
	cfg, problems := config.Parse(fmt.Sprintf("name=%q\nhost=%q\ndata=%q\ncontrol_socket=%q\ntake_back=\"10s\"\nadvertise=[%q]\n[listen]\n"+
		"smtp=%q\nsubmission=%q\nsubmissions=\"off\"\nimap=%q\nimaps=\"off\"\nhttps=\"off\"\nhttp=\"off\"\nmesh=%q\npop3s=%q\nldaps=%q\n",
		name, name+"."+Domain, dir, "/"+machine+".sock", at(44337), at(25), at(587), at(143), at(44337), at(995), at(636)))
	if len(problems) > 0 {
		w.tb.Fatal(problems)
	}
	return cfg
}

// Office returns an office or a clone by name.
func (w *World) Office(name string) *Office {
	w.tb.Helper()
	for _, o := range w.Offices {
		if o.Name == name {
			return o
		}
	}
	for _, o := range w.clones {
		if o.Name == name {
			return o
		}
	}
	w.tb.Fatalf("no office %s", name)
	return nil
}

// members returns the offices that are currently members of the mesh.
func (w *World) members() (out []*Office) {
	for _, o := range w.Offices {
		if !o.apart.Load() {
			out = append(out, o)
		}
	}
	return out
}

// Names returns the offices' names.
func (w *World) Names() []string {
	out := make([]string, len(w.Offices))
	for i, o := range w.Offices {
		out[i] = o.Name
	}
	return out
}

// lockMembership serializes changes to the membership and to disks. Call done to unlock.
func (w *World) lockMembership() (done func()) {
	w.membershipLock <- struct{}{}
	return func() { <-w.membershipLock }
}

// note adds a line to the event log.
func (w *World) note(format string, args ...any) { w.write(fmt.Sprintf(format, args...), false) }

// outcomeText describes the result of an operation for the event log.
func outcomeText(err error) string {
	if err != nil {
		return err.Error()
	}
	return "OK"
}

func (w *World) write(text string, bad bool) {
	w.keeper.Moment(text, bad)
	w.mu.Lock()
	defer w.mu.Unlock()
	line := fmt.Sprintf("%12s  ", time.Since(w.began).Round(time.Millisecond)) + text
	w.story = append(w.story, line)
	if w.trace != nil {
		fmt.Fprintln(w.trace, line)
	}
}

// violation records a violated invariant, which fails the test at its end.
func (w *World) violation(i Invariant, format string, args ...any) {
	text := fmt.Sprintf("invariant %d: ", i) + fmt.Sprintf(format, args...)
	w.write("VIOLATION: "+text, true)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.checks[i] = max(w.checks[i], 1)
	w.broken[i]++
	if len(w.violations) < 50 {
		w.violations = append(w.violations, text)
	}
}

// mustSucceed ends the run if a step of its preparation has failed.
func (w *World) mustSucceed(err error) {
	w.tb.Helper()
	if err != nil {
		w.tb.Fatal(err)
	}
}

// Until waits in virtual time until f returns true, and returns how long that took. It fails the test after limit.
func (w *World) Until(what string, limit time.Duration, f func() bool) time.Duration {
	w.tb.Helper()
	took, ok := w.within(limit, f)
	if !ok {
		w.explain()
		w.tb.Fatalf("timed out waiting until %s (limit %v)", what, limit)
	}
	return took
}

// within waits until f is true, at most for limit.
func (w *World) within(limit time.Duration, f func() bool) (time.Duration, bool) {
	began, pause := time.Now(), 50*time.Millisecond
	for !f() {
		if time.Since(began) > limit {
			return time.Since(began), false
		}
		time.Sleep(pause)
		if pause < 500*time.Millisecond && time.Since(began) > 10*time.Second {
			pause = 500 * time.Millisecond
		}
	}
	return time.Since(began), true
}

// explain logs the status of every node.
func (w *World) explain() {
	w.tb.Helper()
	for _, o := range w.Offices {
		if !o.Up() {
			w.tb.Logf("%s: down", o.Name)
			continue
		}
		s := o.Status()
		w.tb.Logf("%s: %s, master %q, term %d, %s, outside %d, held %d, joining %v", o.Name, s.State, s.Master, s.Term, s.Health.Summary,
			s.QueuedExternal, s.QueuedOnHold, s.JoinProgress)
		for _, m := range s.Members {
			w.tb.Logf("    %s sees %s: %s, %s, %s, queue %d for %d s", o.Name, m.Name, m.State, m.Role, m.Path, m.QueuedRecipients, m.OldestSeconds)
		}
	}
}

// joiningTime returns how long offices may take to join, ten at a time. In a dozen runs, four offices took 59 to 127 s
// over one line of 64 kbit/s, and 35 to 66 s over 94 kbit/s.
func (w *World) joiningTime() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	rounds := time.Duration(1 + len(w.Offices)/10)
	if len(w.uplinks) > 0 {
		return rounds * 4 * time.Minute
	}
	return rounds * time.Minute
}

// Found starts all offices that are not apart, creates the mesh at the first, and joins the others. Each office gets
// one user, named after the office.
func (w *World) Found() {
	w.tb.Helper()
	offices := w.members()
	for _, o := range offices {
		o.Start()
	}
	w.Until("all nodes have started", time.Minute, func() bool {
		for _, o := range offices {
			if !o.Up() || o.Status().Health.Summary == "" || o.Status().State == "" || len(o.Status().Conditions) == 0 {
				return false
			}
		}
		return true
	})
	first := w.Offices[0]
	for _, o := range candidates(offices) {
		o.gateway = true
	}
	request := apitypes.InitRequest{Domain: Domain, AdminName: "admin", AdminPassword: testPassword, CreatesBackupKey: w.KeepsDefaults}
	if !w.KeepsDefaults {
		request.Decline = apitypes.DefaultProtections()
	}
	founded, err := api.Init.Call(Ctx(), first.API(), request)
	w.mustSucceed(err)
	w.SetupKey = founded.BackupKey
	w.SetupFingerprint = founded.Fingerprint

	w.createTokens()
	for _, o := range offices[1:] {
		if err := api.Join.Do(Ctx(), o.API(), apitypes.JoinRequest{Target: w.tokenFor(o), At: w.seenAt(first).String()}); err != nil {
			w.tb.Fatal(err)
		}
	}
	w.Until("all nodes are serving", w.joiningTime(), w.isHealthy)
	w.learnNodes(first.Status())
	for _, o := range withUsers(offices) {
		password := testPassword
		if _, err := api.CreateUser.Call(Ctx(), first.API(),
			apitypes.UserChange{Address: o.Name + "@" + Domain, Home: &o.Name, Password: &password}); err != nil {
			w.tb.Fatal(err)
		}
	}
	for _, o := range withUsers(offices) {
		w.groups[everybody] = append(w.groups[everybody], o.Name+"@"+Domain)
	}
	if _, err := api.PutGroup.Call(Ctx(), first.API(),
		apitypes.GroupChange{Group: apitypes.Group{Address: everybody, Name: "Everybody", Members: w.groups[everybody]}}); err != nil {
		w.tb.Fatal(err)
	}
	w.Until("all replicas of the domain state match", 10*time.Second, w.Equal)
	if len(offices) < len(w.Offices) { // new tokens that pin the keys of all candidates
		w.createTokens()
	}
}

// createTokens creates a reusable join token for each role that an office has.
func (w *World) createTokens() {
	create := func(isBranchOnly bool) string {
		token, err := api.CreateToken.Call(Ctx(), w.Offices[0].API(),
			apitypes.TokenRequest{Reusable: true, Candidate: !isBranchOnly, BranchOnly: isBranchOnly, Hours: 24 * 30})
		if err != nil {
			w.tb.Fatal(err)
		}
		return token.Secret
	}
	if w.token = create(false); len(candidates(w.Offices)) < len(w.Offices) {
		w.branchToken = create(true)
	}
}

func (w *World) tokenFor(o *Office) string {
	if o.isRelay {
		token, err := api.CreateToken.Call(Ctx(), w.admin(), o.tokenRequest())
		w.mustSucceed(err)
		return token.Secret
	}
	if o.isBranchOnly {
		return w.branchToken
	}
	return w.token
}

// learnNodes records the office name of each node in a status.
func (w *World) learnNodes(s apitypes.Status) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, m := range s.Members {
		w.nodes[m.ID] = m.Name
	}
}

// destinationName returns the display name of a queue destination.
func (w *World) destinationName(dest string) string {
	id, node := strings.CutPrefix(dest, "node:")
	w.mu.Lock()
	defer w.mu.Unlock()
	if name := w.nodes[id]; node && name != "" {
		return name
	}
	return dest
}

// defers records that a queue destination, or an office, may have deferred mail.
func (w *World) defers(dest string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.deferring[dest] = true
}

// keepsOrder reports whether an office has never deferred mail. Deferred mail does not block later messages, so it may
// arrive out of order.
func (w *World) keepsOrder(office string) bool {
	w.mu.Lock()
	dests := slices.Collect(maps.Keys(w.deferring))
	w.mu.Unlock()
	return !slices.ContainsFunc(dests, func(d string) bool { return w.destinationName(d) == office })
}

// Equal reports whether all running nodes have the same domain state. A node that is starting or stopping reports
// no state, so it does not agree.
func (w *World) Equal() bool {
	hash := ""
	for _, o := range w.members() {
		if !o.Up() {
			continue
		}
		s := o.Status()
		if s.StateHash == "" || hash != "" && s.StateHash != hash {
			return false
		}
		hash = s.StateHash
	}
	return true
}

// isHealthy reports whether all members are running and serving, see each other, agree on the master, and have the right
// number of voters.
func (w *World) isHealthy() bool {
	master, offices := "", w.members()
	for _, o := range offices {
		if !o.Up() {
			return false
		}
		s := o.Status()
		if s.State != "serving" || s.Master == "" || len(s.Members) != len(offices) || master != "" && s.Master != master {
			return false
		}
		master = s.Master
		votes := 0
		for _, m := range s.Members {
			if m.State != "serving" {
				return false
			}
			if m.Role != "member" {
				votes++
			}
		}
		if votes != w.voters() {
			return false
		}
	}
	return true
}

// Close stops all nodes and waits for their remaining timers to expire.
func (w *World) Close() {
	w.closing.Store(true)
	for _, o := range w.Offices {
		o.thawDisk() // a client may be waiting for it
	}
	w.stopReading()
	w.wg.Wait()
	w.reportSenderAlarms()
	for _, o := range slices.Concat(w.Offices, w.clones) {
		o.Stop()
		o.waitExited()
	}
	w.Outside.close()
	time.Sleep(2 * time.Minute)
}

// Submit sends one external message to an office's port 25. It returns an error unless the node accepts it.
func (w *World) Submit(office, from, to, subject string) error {
	c, err := w.smtp(office, 25, "", "")
	if err != nil {
		return err
	}
	defer c.close()
	answers, err := c.send(from, []string{to}, text(from, to, subject))
	if err != nil {
		return err
	}
	if answers[0] != 250 {
		return fmt.Errorf("rejected with %d", answers[0])
	}
	return nil
}
