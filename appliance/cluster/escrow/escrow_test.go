package escrow

import (
	"context"
	"crypto/rand"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/cryptdir"
	"posthouse/appliance/core/cryptdir/cryptdirtest"
	"posthouse/appliance/core/diskstate"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/link"
)

const (
	home      = "192.0.2.7"
	elsewhere = "203.0.113.7"
)

type office struct {
	*parttest.Office
	*Service
	t          *testing.T
	sees       map[mesh.NodeID]netip.Addr
	candidates []cryptdir.Candidate
}

func (o *office) Candidates() []cryptdir.Candidate     { return o.candidates }
func (o *office) SourceAddr(id mesh.NodeID) netip.Addr { return o.sees[id] }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func start(t *testing.T, node *parttest.Office, isEncrypted bool) *office {
	if isEncrypted {
		node.Env.Encryption = cryptdirtest.New()
		must(t, cryptdir.New(node.Env, node.Config).Create([]byte("{}")))
		node.Config = node.Config.WithEncryption()
	}

	o := &office{Office: node, t: t, sees: map[mesh.NodeID]netip.Addr{}}
	o.Service = New(node.Host(), o)
	node.Serve(o.Part())
	must(t, o.maintain(t.Context()))
	return o
}

// newCompany returns the master and an encrypted branch, which ran at the address and is now off.
func newCompany(t *testing.T, address string) (hq, branch *office) {
	hq = start(t, parttest.NewOffice(t), false)
	branch = start(t, hq.AddOffice("plzen", false), true)
	hq.see(branch, address)
	branch.IsCutOff.Store(true)
	return hq, branch
}

// see lets a candidate observe one connection of the branch.
func (o *office) see(branch *office, address string) {
	o.sees[branch.ID] = netip.MustParseAddr(address)
	must(o.t, o.observe(o.t.Context()))
	clear(o.sees)
}

func (o *office) file() cryptdir.File {
	file, err := o.dir.Read()
	must(o.t, err)
	return file
}

// expect has the branch ask from an address. Only a release may have a half, which must open the disk.
func (o *office) expect(branch *office, address, code string) {
	o.t.Helper()
	file := branch.file()
	key, err := unlockingKey(file)
	must(o.t, err)

	answer, _ := o.Answer(o.t.Context(), file.Node, key.Hash(), netip.MustParseAddr(address))
	if answer.Code != code || (answer.Half != nil) != (code == codeReleased) {
		o.t.Fatalf("from %s: code %q with %d bytes, want %q", address, answer.Code, len(answer.Half), code)
	}
	if answer.Half != nil {
		must(o.t, branch.dir.Unlock(cryptdir.Combine(file.DiskHalf, cryptdir.Half(answer.Half))))
	}
}

func (o *office) alert(name string) (found alerts.Condition) {
	o.conditions(time.Now(), func(c alerts.Condition) {
		if c.Name == name {
			found = c
		}
	})
	return found
}

func (o *office) approveAt(address string) error {
	return o.approve(o.t.Context(), apitypes.UnlockApproval{Office: "plzen", Address: address})
}

func TestReleaseDependsOnTheLastAddress(t *testing.T) {
	for _, c := range []struct{ name, seen, from, want string }{
		{"same address", home, home, codeReleased},
		{"IPv4 on an IPv6 socket", home, "::ffff:" + home, codeReleased},
		{"neighbor", home, "192.0.2.8", codeNeedsApproval},
		{"privacy address", "2001:db8:0:1::1", "2001:db8:0:1:aaaa::2", codeReleased},
		{"other subnet", "2001:db8:0:1::1", "2001:db8:0:2::1", codeNeedsApproval},
		{"proxy that hides the source", "0.0.0.0", "0.0.0.0", codeNeedsApproval},
	} {
		t.Run(c.name, func(t *testing.T) {
			hq, branch := newCompany(t, c.seen)
			hq.expect(branch, c.from, c.want)
			if isAudited := len(hq.Audit()) == 1; isAudited != (c.want == codeReleased) {
				t.Errorf("audit log: %q", hq.Audit())
			}
		})
	}
}

func TestARoutersAddressProvesNothing(t *testing.T) {
	hq, branch := newCompany(t, home)
	hq.Env.Routers = func() []netip.Addr { return []netip.Addr{netip.MustParseAddr(home)} }
	hq.expect(branch, home, codeNeedsApproval)
	must(t, hq.approveAt(home))
	hq.expect(branch, home, codeReleased)
	hq.expect(branch, home, codeNeedsApproval)
}

func TestApprovalCoversOneAddressOnce(t *testing.T) {
	const third = "198.51.100.9"
	hq, branch := newCompany(t, home)
	if hq.approveAt(elsewhere) == nil {
		t.Error("an address was approved before it asked")
	}

	hq.expect(branch, elsewhere, codeNeedsApproval)
	hq.expect(branch, third, codeNeedsApproval)
	if next := hq.alert(alerts.UnlockRequested).NextStep; !strings.HasSuffix(next, "approve-unlock plzen "+elsewhere) {
		t.Errorf("next step: %q", next)
	}
	if hq.approveAt(third) == nil {
		t.Error("an address was approved that the alert does not name")
	}

	must(t, hq.approveAt(elsewhere))
	hq.expect(branch, third, codeNeedsApproval)
	hq.expect(branch, elsewhere, codeReleased)
	want := []string{"Approved unlocking the disk of plzen at " + elsewhere, "Unlocked the disk of plzen at " + elsewhere}
	if diskstate.IsLocked(hq.h, branch.ID) || !slices.Equal(hq.Audit(), want) {
		t.Errorf("locked: %v, audit log: %q", diskstate.IsLocked(hq.h, branch.ID), hq.Audit())
	}
	hq.expect(branch, elsewhere, codeNeedsApproval)
}

func TestARunningOfficeEndsTheRequestAndKeepsCopiesLocked(t *testing.T) {
	hq, branch := newCompany(t, home)
	hq.expect(branch, elsewhere, codeNeedsApproval)
	must(t, hq.approveAt(elsewhere))

	branch.IsCutOff.Store(false)
	hq.see(branch, home)
	hq.expect(branch, home, codeRunning)

	branch.IsCutOff.Store(true)
	hq.expect(branch, elsewhere, codeNeedsApproval)
}

func TestCandidatesPoolTheirAddresses(t *testing.T) {
	hq, branch := newCompany(t, home)
	brno := start(t, hq.AddOffice("brno", true), false)
	brno.see(branch, "10.0.0.7")
	hq.expect(branch, "10.0.0.7", codeReleased)
	hq.expect(branch, home, codeReleased)
	brno.expect(branch, home, codeUndecided)

	brno.see(branch, home)
	hq.see(branch, elsewhere)
	hq.expect(branch, home, codeNeedsApproval)
	hq.expect(branch, elsewhere, codeReleased)
}

func TestARevokedOfficeStaysLocked(t *testing.T) {
	hq, branch := newCompany(t, home)
	hq.expect(branch, elsewhere, codeNeedsApproval)
	must(t, hq.approveAt(elsewhere))

	hq.Apply(&domain.RevokeNode{Node: branch.ID})
	hq.expect(branch, home, codeUnknown)
	hq.expect(branch, elsewhere, codeUnknown)
	must(t, hq.observe(t.Context()))
	if hq.approveAt(elsewhere) == nil || diskKeys.For(branch.ID.String()).IsStored(hq.State) {
		t.Error("the revoked office can be approved, or its key is still stored")
	}
}

func TestARevokedOrCopiedMachineIsAuditedOnce(t *testing.T) {
	for _, code := range []string{codeUnknown, codeRunning} {
		hq, branch := newCompany(t, home)
		branch.IsCutOff.Store(false)
		if code == codeUnknown {
			hq.Apply(&domain.RevokeNode{Node: branch.ID})
		}
		hq.expect(branch, elsewhere, code)
		hq.expect(branch, elsewhere, code)

		if want := []string{"Refused to unlock the disk of plzen at " + elsewhere}; !slices.Equal(hq.Audit(), want) {
			t.Errorf("%s: audit log: %q", code, hq.Audit())
		}
	}
}

func TestAnOfficeGetsOnlyItsOwnHalf(t *testing.T) {
	hq, branch := newCompany(t, home)
	other := start(t, hq.AddOffice("shop", false), true)
	must(t, other.dir.Update(func(f *cryptdir.File) { f.Node = branch.ID }))
	hq.expect(other, home, codeUnknown)
	hq.expect(branch, home, codeReleased)
}

func TestARunningOfficeReplacesLostKeys(t *testing.T) {
	hq, branch := newCompany(t, home)
	hq.Apply(diskKeys.For(branch.ID.String()).Command(nil))
	hq.expect(branch, home, codeUnknown)
	if next := hq.alert(alerts.UnlockRequested).NextStep; !strings.Contains(next, "recovery key") {
		t.Errorf("next step: %q", next)
	}

	branch.IsCutOff.Store(false)
	must(t, branch.maintain(t.Context()))
	branch.IsCutOff.Store(true)
	hq.expect(branch, home, codeReleased)
}

func TestEnrollingAgainChangesNothing(t *testing.T) {
	hq, branch := newCompany(t, home)
	before, _ := hq.State.Applied()
	data, err := branch.Enrollment()
	must(t, err)
	must(t, hq.Enroll(t.Context(), branch.ID, data))
	if after, _ := hq.State.Applied(); after != before {
		t.Errorf("%d commands were proposed", after-before)
	}
}

func TestAPlainDiskEndsTheEnrollment(t *testing.T) {
	hq, branch := newCompany(t, home)
	must(t, hq.Enroll(t.Context(), branch.ID, nil))
	if diskstate.IsEncrypted(hq.State, branch.ID) || diskKeys.For(branch.ID.String()).IsStored(hq.State) {
		t.Error("the office is still enrolled")
	}
}

func TestTheRecoveryKeyIsTypedBack(t *testing.T) {
	hq, branch := newCompany(t, home)
	request := apitypes.DiskKey{Office: "plzen"}
	if _, err := branch.show(t.Context(), request); err == nil {
		t.Error("a branch-only office shows the key")
	}
	sheet, err := hq.show(t.Context(), request)
	must(t, err)
	must(t, branch.dir.UnlockWithText(sheet.Key))

	request.Key = cryptdir.Key{1}.Format()
	if hq.confirm(t.Context(), request) == nil || hq.alert(alerts.DiskKeyUnstored).Subject != "plzen" {
		t.Error("another key was accepted, or there is no alert")
	}

	request.Key = strings.ToLower(sheet.Key)
	must(t, hq.confirm(t.Context(), request))
	want := []string{"Viewed the recovery key of plzen", "Confirmed the recovery key of plzen"}
	if c := hq.alert(alerts.DiskKeyUnstored); c.Name != "" || !slices.Equal(hq.Audit(), want) {
		t.Errorf("alert: %q, audit log: %q", c.Text, hq.Audit())
	}
}

func TestACandidateKeepsItsWholeKeyEvenWhileCutOff(t *testing.T) {
	hq := start(t, parttest.NewOffice(t), false)
	brno := hq.AddOffice("brno", true)
	brno.IsCutOff.Store(true)
	candidate := start(t, brno, true)
	file := candidate.file()
	if file.StoredHalf == nil {
		t.Fatal("the candidate depends on the master")
	}
	must(t, candidate.dir.Unlock(cryptdir.Combine(file.DiskHalf, *file.StoredHalf)))

	brno.IsCutOff.Store(false)
	must(t, candidate.maintain(t.Context()))
	branch := start(t, hq.AddOffice("plzen", false), true)
	if !diskstate.IsKeyOnDisk(hq.State, brno.ID) || branch.file().StoredHalf != nil {
		t.Error("the candidate's key is not recorded, or a branch stores its whole key")
	}
}

// listen serves the office's join port on the loopback interface, and returns its address.
func (o *office) listen() string {
	socket, err := net.ListenPacket("udp", "127.0.0.1:0")
	must(o.t, err)
	endpoint, err := link.New(link.Config{}, link.Deps{Conn: socket, Identity: o.Key, Random: rand.Reader})
	must(o.t, err)
	listener, err := endpoint.ListenJoin()
	must(o.t, err)

	ctx := o.t.Context()
	server := &join.Server{Unlock: o.Answer}
	var running sync.WaitGroup
	running.Go(func() { endpoint.Run(ctx) })
	running.Go(func() {
		for c, err := listener.Accept(ctx); err == nil; c, err = listener.Accept(ctx) {
			server.Serve(ctx, &join.Session{Conn: c, SetDeadline: c.SetDeadline, PeerKey: c.Key}, c.Addr)
		}
	})
	o.t.Cleanup(func() {
		running.Wait()
		socket.Close()
	})
	return socket.LocalAddr().String()
}

func TestAskOverTheJoinPort(t *testing.T) {
	hq, branch := newCompany(t, home)
	brno := start(t, hq.AddOffice("brno", true), false)
	branch.candidates = []cryptdir.Candidate{{Addresses: []string{hq.listen()}}, {Addresses: []string{brno.listen()}}}
	must(t, branch.maintain(t.Context()))
	branch.Config.Listen.Mesh = "127.0.0.1:44337"
	branch.Env.ListenPacket = func(address string) (net.PacketConn, error) { return net.ListenPacket("udp", address) }

	file := branch.file()
	ask := func(ctx context.Context) error {
		return Ask(ctx, branch.Env, branch.Config, file, func(half cryptdir.Half) error {
			return branch.dir.Unlock(cryptdir.Combine(file.DiskHalf, half))
		})
	}
	refusal, ok := errors.AsType[*apitypes.Error](ask(t.Context()))
	if !ok || !strings.HasSuffix(refusal.NextStep, "approve-unlock plzen 127.0.0.1") {
		t.Fatalf("refusal: %v", refusal)
	}

	must(t, hq.approveAt("127.0.0.1"))
	must(t, ask(t.Context()))
}
