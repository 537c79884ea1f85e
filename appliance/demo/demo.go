// Package demo runs a complete mesh on one machine: one process per office, each on its own
// loopback address, with sample users and a simulated Internet. Apart from the lines that it can cut
// (package line), it uses only public interfaces: the posthouse executable, its configuration file
// and its API. The package is used by the "posthouse demo" command and by the multi-process tests
// and benchmarks in simtest.
package demo

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/demo/loopback"
	"posthouse/appliance/demo/outside"
	"posthouse/appliance/users/passwords"
)

// Options configures a demo.
type Options struct {
	// Dir is the directory for the demo's files. It is created if missing; otherwise it must be
	// empty or hold an earlier demo.
	Dir     string
	Offices []string // office names; the first office creates the mesh
	// Domain is the mail domain of the demo company.
	Domain         string
	UsersPerOffice int // number of users to create at each office
	// Network is the loopback network for the demo, in the form "127.0.k.0/24", or "" to choose an
	// unused one.
	Network      string
	EnableFilter bool   // run rspamd and ClamAV, which must be installed
	Exe          string // path of the posthouse executable
	// RandomPorts selects free ports at random instead of the standard ones (2525, 2143, ...).
	RandomPorts bool
	// SkipEvents leaves the calendars of a new demo empty.
	SkipEvents bool
}

// outsideDomain is the domain of the outside world.
const outsideDomain = "example.net"

// senderHost is the host name under which "posthouse demo send" delivers external mail.
const senderHost = "sender." + outsideDomain

// strictDomain has SPF and DMARC records that reject all mail in its name.
const strictDomain = "strict.example"

// partnerDomain has a calendar service whose invitations use a separate return address and are authenticated by DMARC.
// outsideDomain has no DMARC record, because rspamd would count it in favor of that domain's mail.
const partnerDomain = "partner.example"

// The mesh must be ready within meshLimit, plus userLimit for each user.
const meshLimit, userLimit = 3 * time.Minute, 2 * time.Second

// Up starts a new demo, or restarts an existing one with its data, and returns when the mesh is
// ready. The processes keep running until Down is called. A running demo keeps its cuts; if it has
// any, Up waits only for the offices.
func Up(ctx context.Context, o Options) (*State, error) {
	if err := os.MkdirAll(o.Dir, 0o755); err != nil {
		return nil, fmt.Errorf("create demo directory: %w", err)
	}
	dir, err := filepath.Abs(o.Dir)
	if err != nil {
		return nil, fmt.Errorf("resolve demo directory: %w", err)
	}
	o.Dir = dir
	unlock, err := lock(o.Dir)
	if err != nil {
		return nil, err
	}
	defer unlock()
	s, err := Load(o.Dir)
	fresh := err != nil
	var addrs addresses
	if fresh {
		addrs, err = chooseAddresses(o)
	} else {
		err = addrs.useNetwork(s.Network)
	}
	if err != nil {
		return nil, err
	}
	defer addrs.release()
	if fresh {
		if s, err = prepare(o, addrs); err != nil {
			return nil, err
		}
	}
	if err := startAll(ctx, o, s, addrs, fresh); err != nil {
		if fresh {
			s.stopAll()
		}
		return nil, err
	}
	return s, nil
}

// prepare writes every file of a new demo.
func prepare(o Options, addrs addresses) (*State, error) {
	entries, err := os.ReadDir(o.Dir)
	if err != nil {
		return nil, fmt.Errorf("read demo directory: %w", err)
	}
	entries = slices.DeleteFunc(entries, func(e os.DirEntry) bool { return e.Name() == "demo.lock" })
	if len(entries) > 0 {
		return nil, fmt.Errorf("%s is not empty and does not contain a demo; specify another directory with --dir", o.Dir)
	}
	if len(o.Offices) == 0 || len(o.Offices) > maxOffices {
		return nil, fmt.Errorf("a demo must have 1 to %d offices", maxOffices)
	}
	at := func(host int) netip.Addr { return loopback.Host(addrs.prefix, host) }
	s := &State{Domain: o.Domain, Network: addrs.prefix.String(), CAFile: filepath.Join(o.Dir, "ca.pem")}
	out := at(outsideHost).String()
	s.Outside = Outside{Name: "outside", Domain: outsideDomain,
		SMTPAddr: net.JoinHostPort(out, strconv.Itoa(addrs.ports.SMTP)), DNSAddr: net.JoinHostPort(out, strconv.Itoa(addrs.dnsPort)),
		MailDir: filepath.Join(o.Dir, "outside"), ConfigFile: filepath.Join(o.Dir, "outside.json"), LogFile: filepath.Join(o.Dir, "outside.log")}
	if o.EnableFilter {
		if s.Filter, err = prepareFilter(o.Dir, at(outsideHost), s.Outside.DNSAddr); err != nil {
			return nil, err
		}
	}
	records := []string{
		fmt.Sprintf("%s. 60 IN MX 10 mail.%s.", outsideDomain, outsideDomain), fmt.Sprintf("mail.%s. 60 IN A %s", outsideDomain, out),
		fmt.Sprintf("%s. 60 IN A 127.0.0.1", senderHost), fmt.Sprintf("1.0.0.127.in-addr.arpa. 60 IN PTR %s.", senderHost),
		// SPF lets this machine send as outsideDomain, and no host send as strictDomain.
		fmt.Sprintf(`%s. 60 IN TXT "v=spf1 ip4:127.0.0.0/8 -all"`, outsideDomain),
		fmt.Sprintf("%s. 60 IN MX 10 mail.%s.", strictDomain, outsideDomain),
		fmt.Sprintf("%s. 60 IN MX 10 mail.%s.", partnerDomain, outsideDomain),
		fmt.Sprintf(`_dmarc.%s. 60 IN TXT "v=DMARC1; p=none"`, partnerDomain),
		fmt.Sprintf(`calendar.%s. 60 IN TXT "v=spf1 ip4:127.0.0.0/8 -all"`, partnerDomain),
		fmt.Sprintf("calendar.%s. 60 IN MX 10 mail.%s.", partnerDomain, outsideDomain),
		fmt.Sprintf(`%s. 60 IN TXT "v=spf1 -all"`, strictDomain), fmt.Sprintf(`_dmarc.%s. 60 IN TXT "v=DMARC1; p=reject"`, strictDomain)}
	for i, name := range o.Offices {
		own, err := s.appendNode(o.Dir, name, addrs.ports)
		if err != nil {
			return nil, err
		}
		n := s.Nodes[i]
		records = append(records, own...)
		records = append(records, fmt.Sprintf("mail.%s. 60 IN A %s", o.Domain, n.Address),
			fmt.Sprintf("%s. 60 IN MX %d %s.", o.Domain, 10*(i+1), s.Host(n)),
			fmt.Sprintf("_posthouse._udp.%s. 60 IN SRV %d 0 %d %s.", o.Domain, i, addrs.ports.Mesh, s.Host(n)))
	}
	cfg, err := json.MarshalIndent(outside.Config{SMTPAddr: s.Outside.SMTPAddr, DNSAddr: s.Outside.DNSAddr, Host: "mail." + outsideDomain,
		MailDir: s.Outside.MailDir, Records: records, ZoneFile: filepath.Join(o.Dir, zoneFile)}, "", "  ")
	if err != nil {
		return nil, fmt.Errorf("encode simulated Internet configuration: %w", err)
	}
	if err := os.WriteFile(s.Outside.ConfigFile, cfg, 0o600); err != nil {
		return nil, fmt.Errorf("write simulated Internet configuration: %w", err)
	}
	return s, nil
}

// startAll starts the processes that are not running. For a new demo, it also creates the mesh and the sample data.
func startAll(ctx context.Context, o Options, s *State, addrs addresses, fresh bool) error {
	if !s.isRunning() {
		// The outside world runs as long as the demo, so it holds the network's reservation.
		pid, err := spawn(o.Exe, s.Outside.LogFile, addrs.inherited(), "demo", "outside", s.Outside.ConfigFile)
		if err != nil {
			return err
		}
		s.Outside.PID, s.Cuts = pid, nil
		if err := s.save(o.Dir); err != nil { // the offices read it when they start
			return err
		}
	}
	if s.Filter != nil {
		if err := s.Filter.start(); err != nil {
			return err
		}
	}
	for i := range s.Nodes {
		if err := launch(o.Exe, &s.Nodes[i]); err != nil {
			return err
		}
		if err := s.save(o.Dir); err != nil { // at once, so that Down can stop the process
			return err
		}
	}
	for i := range s.Nodes {
		if err := waitReady(ctx, &s.Nodes[i]); err != nil {
			return err
		}
	}
	if len(s.Cuts) > 0 { // the offices cannot agree
		return nil
	}
	limit := meshLimit + time.Duration(len(s.Nodes)*o.UsersPerOffice)*userLimit
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("the mesh was not ready within %v", limit))
	defer cancel()
	if fresh {
		if err := found(ctx, o, s); err != nil {
			return err
		}
		if s.Filter != nil {
			if err := s.Filter.finishFirstStart(ctx); err != nil {
				return err
			}
		}
		if err := s.save(o.Dir); err != nil {
			return err
		}
	}
	if err := s.recoverDestroyed(ctx, o.Dir); err != nil {
		return err
	}
	if last := &s.Nodes[len(s.Nodes)-1]; last.IsBeingAdded {
		if _, err := s.finishAdding(ctx, o.Dir, last, func(string) {}); err != nil {
			return err
		}
	}
	if s.Filter != nil {
		if err := s.Filter.check(ctx, s.Nodes[0].API()); err != nil {
			return err
		}
	}
	if err := WaitForMesh(ctx, s); err != nil || !fresh || o.SkipEvents {
		return err
	}
	return s.events(ctx)
}

// launch starts a node unless it is running.
func launch(exe string, n *Node) error {
	if n.IsRunning() {
		return nil
	}
	pid, err := spawn(exe, n.LogFile, nil, "demo", "office", "--config", n.ConfigFile)
	if err != nil {
		return err
	}
	n.PID = pid
	return nil
}

// found creates the mesh at the first office, joins the others with a token, and creates the users. It declines replicas and backups,
// so that a visitor can see an office without copies. The guide turns them on.
func found(ctx context.Context, o Options, s *State) error {
	s.Admin = Admin{Name: "admin", Password: password()}
	first := s.Nodes[0].API()
	got, err := api.Init.Call(ctx, first, apitypes.InitRequest{Domain: s.Domain, AdminName: s.Admin.Name, AdminPassword: s.Admin.Password,
		Networks: []string{s.Network}, Decline: apitypes.DefaultProtections()})
	if err != nil {
		return fmt.Errorf("create mesh: %w", err)
	}
	if err := os.WriteFile(s.CAFile, []byte(got.CA), 0o644); err != nil {
		return fmt.Errorf("write CA certificate: %w", err)
	}
	token, err := api.CreateToken.Call(ctx, first, apitypes.TokenRequest{Reusable: true, Candidate: true, Hours: 1})
	if err != nil {
		return fmt.Errorf("create join token: %w", err)
	}
	at := fmt.Sprintf("%s:%d", s.Nodes[0].Address, s.Nodes[0].Ports.Mesh)
	for _, n := range s.Nodes[1:] {
		if err := api.Join.Do(ctx, n.API(), apitypes.JoinRequest{Target: token.Secret, At: at}); err != nil {
			return fmt.Errorf("join %s: %w", n.Name, err)
		}
	}
	if err := WaitForMesh(ctx, s); err != nil {
		return err
	}
	for i, n := range s.Nodes {
		priority := 100 - i
		if err := api.ChangeNode.Do(ctx, first, apitypes.NodeChange{Name: n.Name, Priority: &priority}); err != nil {
			return fmt.Errorf("set priority of %s: %w", n.Name, err)
		}
	}
	if err := publish(ctx, o.Dir, first); err != nil {
		return err
	}
	return createUsers(ctx, o, s, first)
}

// zoneFile holds the records of the company's domain. The demo's DNS server follows changes to it.
const zoneFile = "company.zone"

// publish writes the DNS records that the mesh requires to zoneFile, and has the mesh check them.
func publish(ctx context.Context, dir string, ops *api.Client) error {
	records, err := api.DomainDNS.Call(ctx, ops, apitypes.DNSRequest{})
	if err != nil {
		return fmt.Errorf("get DNS records: %w", err)
	}
	var b strings.Builder
	for _, r := range records {
		fmt.Fprintln(&b, r.ZoneLine())
	}
	if err := os.WriteFile(filepath.Join(dir, zoneFile), []byte(b.String()), 0o644); err != nil {
		return fmt.Errorf("write DNS records: %w", err)
	}
	_, err = api.DomainDNS.Call(ctx, ops, apitypes.DNSRequest{Check: true})
	return err
}

// AddOutsideDomains makes the simulated Internet of the demo in dir receive mail for more domains.
func AddOutsideDomains(dir string, domains []string) error {
	var records []string
	for _, domain := range domains {
		records = append(records, fmt.Sprintf("%s. 60 IN MX 10 mail.%s.", domain, outsideDomain))
	}
	return addRecords(dir, records)
}

// addRecords adds lines to zoneFile.
func addRecords(dir string, records []string) error {
	f, err := os.OpenFile(filepath.Join(dir, zoneFile), os.O_WRONLY|os.O_APPEND, 0)
	if err == nil {
		_, err = f.WriteString(strings.Join(records, "\n") + "\n")
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		return fmt.Errorf("add DNS records: %w", err)
	}
	return nil
}

// firstNames are the names of the demo's users. Further users are numbered.
var firstNames = []string{"anna", "boris", "clara", "david", "eva", "filip", "gita", "hugo", "ida", "jan", "karla", "lukas"}

// createUser creates the demo's next user at an office.
func (s *State) createUser(ctx context.Context, ops *api.Client, office string) (User, error) {
	local := fmt.Sprintf("user%d", len(s.Users)+1)
	if len(s.Users) < len(firstNames) {
		local = firstNames[len(s.Users)]
	}
	u := User{Address: local + "@" + s.Domain, Password: password(), Home: office}
	name := u.FirstName() + " of " + office

	change := apitypes.UserChange{Address: u.Address, Name: &name, Home: &u.Home, Password: &u.Password}
	if err := api.CreateUser.Do(ctx, ops, change); err != nil {
		return User{}, fmt.Errorf("create user %s: %w", u.Address, err)
	}
	s.Users = append(s.Users, u)
	return u, nil
}

func createUsers(ctx context.Context, o Options, s *State, ops *api.Client) error {
	var group []string
	for _, n := range s.Nodes {
		for j := range o.UsersPerOffice {
			u, err := s.createUser(ctx, ops, n.Name)
			if err != nil {
				return err
			}
			if j == 0 {
				group = append(group, u.Address)
			}
		}
	}
	for i, r := range []Room{{"big@" + s.Domain, "Big room", s.Nodes[0].Name, 12},
		{"small@" + s.Domain, "Small room", s.Nodes[len(s.Nodes)-1].Name, 4}} {
		if _, err := api.CreateRoom.Call(ctx, ops,
			apitypes.RoomChange{Address: r.Address, Name: &r.Name, Home: &r.Home, Capacity: &r.Capacity}); err != nil {
			return fmt.Errorf("create room %d: %w", i+1, err)
		}
		s.Rooms = append(s.Rooms, r)
	}
	s.Group, s.Alias = "everyone@"+s.Domain, "info@"+s.Domain
	if len(group) == 0 {
		return nil
	}
	if _, err := api.PutGroup.Call(ctx, ops,
		apitypes.GroupChange{Group: apitypes.Group{Address: s.Group, Name: "Office representatives", Members: group,
			AllowsExternal: true}}); err != nil {
		return fmt.Errorf("create group: %w", err)
	}
	if _, err := api.CreateAlias.Call(ctx, ops, apitypes.Alias{Address: s.Alias, Target: group[0]}); err != nil {
		return fmt.Errorf("create alias: %w", err)
	}
	return nil
}

// WaitForMesh waits until every node of the demo is serving and all nodes agree on the master, the
// election term and the configuration changes made so far.
func WaitForMesh(ctx context.Context, s *State) error {
	return Await(ctx, 5*step, func() error {
		if why := disagreement(ctx, s); why != "" {
			return errors.New(why)
		}
		return nil
	})
}

// Await calls check at an interval until it returns nil. If ctx ends first, the error includes the last result.
func Await(ctx context.Context, interval time.Duration, check func() error) error {
	for {
		err := check()
		if err == nil {
			return nil
		}
		select {
		case <-time.After(interval):
		case <-ctx.Done():
			return fmt.Errorf("%w: %v", context.Cause(ctx), err)
		}
	}
}

func disagreement(ctx context.Context, s *State) string {
	var first apitypes.Status
	for i, n := range s.Nodes {
		st, err := api.Status.Call(ctx, n.API())
		switch {
		case err != nil:
			return fmt.Sprintf("%s: %v", n.Name, err)
		case st.State != "serving":
			return n.Name + " is " + st.State + ": " + strings.Join(st.JoinProgress, "; ")
		case st.Master == "":
			return n.Name + " has no master"
		case len(st.Members) < len(s.Nodes):
			return fmt.Sprintf("%s sees %d of %d nodes", n.Name, len(st.Members), len(s.Nodes))
		}
		votes, candidates := 0, 0
		for _, m := range st.Members {
			if m.State != "serving" {
				return fmt.Sprintf("%s sees %s as %s", n.Name, m.Name, m.State)
			}
			if m.Role != "member" {
				votes++
			}
			if m.Candidate {
				candidates++
			}
		}
		if votes < voters(candidates) {
			return fmt.Sprintf("%s sees %d voting nodes", n.Name, votes)
		}
		if i == 0 {
			first = st
		} else if st.Master != first.Master || st.Term != first.Term {
			return fmt.Sprintf("%s and %s disagree about the master", s.Nodes[0].Name, n.Name)
		} else if st.AppliedIndex < first.AppliedIndex {
			return n.Name + " has not applied all changes yet"
		}
		if err := checkCertificate(ctx, s, &n); err != nil {
			return fmt.Sprintf("%s has no certificate for mail clients yet: %v", n.Name, err)
		}
	}
	return ""
}

// checkCertificate returns an error unless an office presents a certificate that the demo's mail clients trust.
func checkCertificate(ctx context.Context, s *State, n *Node) error {
	roots, err := s.Roots()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	d := tls.Dialer{Config: &tls.Config{RootCAs: roots, ServerName: n.Address}}
	c, err := d.DialContext(ctx, "tcp", net.JoinHostPort(n.Address, strconv.Itoa(n.Ports.IMAPS)))
	if err != nil {
		return err
	}
	return c.Close()
}

// Roots returns the CA certificates that clients of the demo trust.
func (s *State) Roots() (*x509.CertPool, error) {
	pem, err := os.ReadFile(s.CAFile)
	if err != nil {
		return nil, fmt.Errorf("read CA certificate: %w", err)
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(pem)
	return pool, nil
}

// voters returns the number of voters in a mesh with that many master candidates.
func voters(candidates int) int {
	switch {
	case candidates < 3:
		return 1
	case candidates < 5:
		return 3
	}
	return 5
}

// password returns 10 letters and digits that are easy to type.
func password() string {
	for {
		if p := strings.ToLower(rand.Text()[:10]); !passwords.IsWeak(p) { // one in 25,000 is weak
			return p
		}
	}
}

// Down stops all processes of the demo in dir and waits for them to exit.
func Down(dir string) error {
	// The guide stops before the demo is locked, because one of its steps may hold the lock or wait for it.
	if s, err := Load(dir); err == nil && s.Guide != nil {
		stop(s.Guide.PID, s.Guide.LinkFile)
	}
	return change(dir, func(s *State) error { s.stopAll(); return nil })
}

// stopAll stops all processes of the demo and clears their IDs and the cuts.
func (s *State) stopAll() {
	if s.Guide != nil {
		s.Guide.PID = 0
	}

	var wg sync.WaitGroup
	for i, n := range s.Nodes {
		wg.Go(func() { stop(n.PID, n.ConfigFile) })
		s.Nodes[i].PID = 0
	}
	wg.Wait()
	stop(s.Outside.PID, s.Outside.ConfigFile)
	s.Outside.PID, s.Cuts = 0, nil
	if s.Filter != nil {
		s.Filter.stop()
	}
}

// Kill stops an office with SIGKILL to simulate a power failure. The office stays down until it is
// started again.
func Kill(dir, office string) error {
	return change(dir, func(s *State) error {
		n, err := s.node(office)
		if err != nil {
			return err
		}
		if !n.IsRunning() {
			return fmt.Errorf("%s is not running", office)
		}
		return n.kill()
	})
}

// Start starts an office and waits until its ports accept connections and /readyz reports success.
func Start(ctx context.Context, dir, exe, office string) error {
	return change(dir, func(s *State) error {
		n, err := s.node(office)
		if err != nil {
			return err
		}
		return s.start(ctx, dir, exe, n)
	})
}

func (s *State) start(ctx context.Context, dir, exe string, n *Node) error {
	if err := launch(exe, n); err != nil {
		return err
	}
	if err := s.save(dir); err != nil {
		return err
	}
	return waitReady(ctx, n)
}

// change loads the state, lets f act on it, and saves it.
func change(dir string, f func(*State) error) error {
	if _, err := Load(dir); err != nil {
		return err
	}
	unlock, err := lock(dir)
	if err != nil {
		return err
	}
	defer unlock()
	s, err := Load(dir)
	if err != nil {
		return err
	}
	if err := f(s); err != nil {
		return err
	}
	return s.save(dir)
}
