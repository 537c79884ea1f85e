package link

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"time"

	"github.com/quic-go/quic-go"

	"posthouse/mesh"
)

// Twins are machines that use one key at the same time. This file finds them and refuses both; see DESIGN.md.

const (
	// twinMemory is how long a twin, or a peer's report of one, counts after its last hello. It exceeds the longest
	// interval between dials.
	twinMemory = 45 * time.Second
	// maxSightings limits the machines that are remembered for one key, and maxTwinAddresses those that are named.
	maxSightings     = 8
	maxTwinAddresses = 4
	maxTwinMessage   = 512
	// probePadding makes a probe large enough to be answered with a stateless reset (RFC 9000 section 10.3).
	probePadding = 64
)

var (
	errTwins = errors.New("two machines use one key")
	// errConfirmed ends a connection whose only purpose was the hello's Message.
	errConfirmed = fmt.Errorf("%w; the message is stored", errTwins)
)

// twins is the part of a peer that tells its machines apart. Endpoint.mu guards it.
type twins struct {
	// era is this node's random name toward the peer. It changes once all control connections to the peer have ended,
	// so a process never answers under two eras, and a copy that shares its start nonce soon has another.
	era       uint64
	isEraUsed bool // a connection was established under it
	hellos    int  // in progress, which use it

	last        sighting // of the latest connection that was established
	formerNonce [16]byte // of the start that the current one replaced
	replacedAt  time.Time
	returns     int // how often in a row the former start has come back

	probing   chan struct{} // closed when the admission that probes the control connection ends; nil without one
	sightings []sighting    // empty unless the peer is fenced; in the order of their first hello
	message   *twinMessage
}

// sighting is a machine with a peer's key.
type sighting struct {
	machine uint64
	address string
	heard   time.Time
	// isTwin means that the machine says that it has a twin, and reported has the addresses that it names.
	isTwin   bool
	reported []string
	proof    []byte // its latest hello.Proof
}

// witness is a peer's report that two machines use this node's key.
type witness struct {
	addresses []string
	heard     time.Time
	// isTrusted means that the peer is trusted, or else needsProof and has it.
	isTrusted, needsProof bool
	nonce                 []byte // of the peer's start
	// hasRestarted means that the peer has forgotten its report, which counts until it is repeated or expires.
	hasRestarted bool
}

type twinMessage struct {
	address   string
	body      []byte
	confirmed chan struct{} // has room for one token
}

// twinAddress returns the address that names a machine to administrators. The port of a tunnel would change at each dial.
func twinAddress(conn *quic.Conn) string {
	at := joinAddrOf(conn)
	at = netip.AddrPortFrom(at.Addr().WithZone(""), at.Port())
	if socketOf(conn) != nil {
		return at.Addr().String()
	}
	return at.String()
}

func areTwinAddresses(list []string) bool {
	isInvalid := func(text string) bool {
		if at, err := netip.ParseAddrPort(text); err == nil {
			return at.Addr().Zone() != ""
		}
		a, err := netip.ParseAddr(text)
		return err != nil || a.Zone() != ""
	}
	return len(list) <= maxTwinAddresses && !slices.ContainsFunc(list, isInvalid)
}

func (s *session) sighting() sighting {
	return sighting{machine: s.machine, address: twinAddress(s.conn), heard: time.Now()}
}

// holdEra begins a new era toward p if that is due, and keeps it until release is called.
func (e *Endpoint) holdEra(p *peer) (release func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	hasEnded := p.isEraUsed && p.hellos == 0 && p.current(Control) == nil
	if p.era == 0 || hasEnded {
		// Unlike a generator in this process, the kernel's is reseeded in a copy of a VM.
		var b [8]byte
		rand.Read(b[:])
		p.era = binary.BigEndian.Uint64(b[:]) | 1
		p.isEraUsed = false
	}
	p.hellos++
	return func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		p.hellos--
	}
}

// isReturning reports whether a connection is from a start that a later one has just replaced.
func (p *peer) isReturning(s *session) bool {
	return s.nonce != p.nonce && s.nonce == p.formerNonce && time.Since(p.replacedAt) < twinMemory
}

// noteMachine records a connection that is about to be established.
func (p *peer) noteMachine(s *session) {
	p.isEraUsed = true
	p.last = s.sighting()
	if s.nonce == p.nonce {
		return
	}
	if p.isReturning(s) {
		p.returns++
	} else {
		p.returns = 0
	}
	p.formerNonce = p.nonce
	p.replacedAt = time.Now()
}

// awaitWitness delays a connection from a new address if this node has none that it could probe. Another node may have
// one, and then tells the machine that it is a twin, which makes it close s.
func (e *Endpoint) awaitWitness(ctx context.Context, s *session) {
	p := s.peer
	e.mu.Lock()
	hasMoved := p.last.address != "" && p.last.address != twinAddress(s.conn)
	isUnverified := hasMoved && p.current(Control) == nil && len(e.peers) > 1
	e.mu.Unlock()
	if !isUnverified {
		return
	}
	select {
	case <-time.After(s.dialTime()):
	case <-s.conn.Context().Done():
	case <-ctx.Done():
	}
}

// checkSingle returns an error if s leads to a second machine with its peer's key. The caller must call endProbe when s is
// established or refused.
func (e *Endpoint) checkSingle(ctx context.Context, s *session) error {
	p := s.peer
	e.mu.Lock()
	old := p.current(Control)
	first := p.last
	isReturning := p.isReturning(s)
	// Machines that share an address take turns. One return may be a revert with the memory.
	isTwin := isReturning && p.returns > 0
	needsProbe := old != nil && old.mayBeOtherMachine(s)
	if needsProbe {
		p.probing = make(chan struct{})
	}
	e.mu.Unlock()
	if needsProbe && old.answers(ctx) {
		first = old.sighting()
		isTwin = true
	}
	// The hello may have been delayed beyond the end of its process.
	if (isTwin || isReturning) && !s.answers(ctx) {
		return fmt.Errorf("%w: the connection has ended", ErrUnreachable)
	}
	if ctx.Err() != nil {
		return ErrClosed
	}
	e.mu.Lock()
	if old != nil {
		e.observeClose(old)
	}
	e.observeClose(s)
	if isTwin {
		first.heard = time.Now()
		p.sight(first)
		p.sight(s.sighting())
		e.log.Error("two machines use the key of one node", "peer", p.id.String(), "addrs", p.twinAddresses())
	}
	isFenced := e.isFenced(p)
	e.mu.Unlock()
	if !isFenced {
		return nil
	}
	e.disconnectFenced()
	return refusal{errTwins}
}

// mayBeOtherMachine reports whether the control connection s and a new one may lead to different machines, which a
// probe can tell apart.
func (s *session) mayBeOtherMachine(next *session) bool {
	if s.socket == nil && s.addr() == next.addr() {
		return false
	}
	return s.nonce != next.nonce || next.class == Control && s.machine != next.machine
}

// answers sends a probe, and reports whether the other end is running. It gives up when no packet has arrived for dialTime.
func (s *session) answers(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, headerWait)
	defer cancel()
	d := &classDial{done: make(chan struct{})}
	isStarted := s.e.spawn(func(context.Context) {
		defer close(d.done)
		d.err = s.probe(ctx)
	})
	return isStarted && s.await(ctx, d) == nil
}

// probe makes a request that has no side effects.
func (s *session) probe(ctx context.Context) error {
	c, err := s.openStream(ctx, header{kind: kindPeers, class: Control})
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, c.Reset)()
	c.Write(make([]byte, probePadding)) // the peer may refuse it and still answer
	_, err = readPeerList(c)
	return err
}

// awaitProbe waits while it is uncertain which connection leads to p.
func (e *Endpoint) awaitProbe(ctx context.Context, p *peer) {
	e.mu.Lock()
	probing := p.probing
	e.mu.Unlock()
	if probing == nil {
		return
	}
	select {
	case <-probing:
	case <-ctx.Done():
	}
}

// endProbe lets the streams that wait in awaitProbe continue.
func (e *Endpoint) endProbe(p *peer) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if p.probing != nil {
		close(p.probing)
		p.probing = nil
	}
}

// sight records that a machine was heard.
func (p *peer) sight(x sighting) {
	i := slices.IndexFunc(p.sightings, func(y sighting) bool { return y.machine == x.machine })
	if i >= 0 {
		if _, err := netip.ParseAddrPort(x.address); err != nil { // a tunnel says less than UDP
			x.address = p.sightings[i].address
		}
		p.sightings[i] = x
		return
	}
	// A new era of a machine keeps that machine's place in the order.
	i = slices.IndexFunc(p.sightings, func(y sighting) bool { return y.address == x.address })
	if i < 0 {
		i = len(p.sightings)
	}
	p.sightings = slices.Insert(p.sightings, i, x)
	if len(p.sightings) > maxSightings {
		oldest := slices.MinFunc(p.sightings, func(a, b sighting) int { return a.heard.Compare(b.heard) })
		p.sightings = slices.DeleteFunc(p.sightings, func(y sighting) bool { return y.machine == oldest.machine })
	}
}

// isFenced reports whether two machines use the peer's key, as this node has seen or as the peer itself says.
func (p *peer) isFenced() bool {
	return len(p.sightings) > 1 || len(p.sightings) == 1 && p.sightings[0].isTwin
}

// isFenced reports whether p or this node has a twin. The caller holds e.mu.
func (e *Endpoint) isFenced(p *peer) bool { return p.isFenced() || e.twinsExcept(nil) != nil }

// twinAddresses returns the value of PeerInfo.Twins.
func (p *peer) twinAddresses() (all []string) {
	if !p.isFenced() {
		return nil
	}
	var reported []string
	for _, x := range p.sightings {
		all = appendNew(all, x.address)
		reported = appendNew(reported, x.reported...)
	}
	if len(all) < 2 && len(reported) > 1 {
		return reported
	}
	return all
}

// appendNew appends the addresses that a list lacks, up to maxTwinAddresses.
func appendNew(list []string, addresses ...string) []string {
	for _, a := range addresses {
		if len(list) < maxTwinAddresses && !slices.Contains(list, a) {
			list = append(list, a)
		}
	}
	return list
}

// twinsSeenFrom returns the value of hello.YourTwins for a connection. Its own address is the first.
func (e *Endpoint) twinsSeenFrom(p *peer, conn *quic.Conn) []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(p.sightings) < 2 {
		return nil
	}
	all := p.twinAddresses()
	if own := twinAddress(conn); slices.Contains(all, own) {
		return appendNew([]string{own}, all...)
	}
	return all
}

// twinsExcept returns the addresses that a trusted peer has seen with this node's key, unless that is p's current start.
// The caller holds e.mu.
func (e *Endpoint) twinsExcept(p *peer) (addresses []string) {
	for by, w := range e.witnesses {
		if (by != p || w.hasRestarted) && w.isTrusted && len(w.addresses) > len(addresses) {
			addresses = w.addresses
		}
	}
	return addresses
}

// OwnTwins returns the addresses at which a peer sees this node's key in use, beginning with this machine's, or nil.
func (e *Endpoint) OwnTwins() []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.lastTwins != nil {
		return e.lastTwins
	}
	for _, w := range e.witnesses {
		return w.addresses
	}
	return nil
}

// Witness returns a peer that sees this node's key in use at several addresses, or 0.
func (e *Endpoint) Witness() (id mesh.NodeID) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for p := range e.witnesses {
		id = max(id, p.id)
	}
	return id
}

// IsTwin reports whether a peer has credibly seen two machines with this node's key, and no peer has accepted this one since.
// An Event follows each change.
func (e *Endpoint) IsTwin() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.isTwin()
}

func (e *Endpoint) isTwin() bool {
	awaitsProof := len(e.witnesses) > 0 && time.Now().Before(e.evidence.graceUntil)
	return e.lastTwins != nil || awaitsProof
}

// observeTwins records what a hello says about the peer's twins and about this node's.
func (e *Endpoint) observeTwins(p *peer, conn *quic.Conn, h *hello) {
	isTrusted := len(h.YourTwins) > 0 && e.deps.IsTrusted != nil && e.deps.IsTrusted(p.id)
	e.mu.Lock()
	e.expireTwins(p)
	wasFenced := e.isFenced(p)
	if p.isFenced() || len(h.OwnTwins) > 0 {
		p.sight(sighting{
			machine:  h.Era,
			address:  twinAddress(conn),
			heard:    time.Now(),
			isTwin:   len(h.OwnTwins) > 0,
			reported: h.OwnTwins,
			proof:    h.Proof,
		})
	}
	if !p.isFenced() {
		p.sightings = nil
	}
	earlier, wasWitness := e.witnesses[p]
	switch {
	case len(h.YourTwins) > 0 && !p.removed:
		w := witness{addresses: h.YourTwins, heard: time.Now(), needsProof: !isTrusted, nonce: h.Nonce}
		w.isTrusted = isTrusted || e.weighReport(h.YourProofs)
		e.witnesses[p] = w
	case wasWitness && earlier.isTrusted && !bytes.Equal(earlier.nonce, h.Nonce):
		earlier.hasRestarted = true
		e.witnesses[p] = earlier
	default:
		delete(e.witnesses, p)
	}
	_, isWitness := e.witnesses[p]
	if addresses := e.twinsExcept(nil); addresses != nil {
		e.lastTwins = addresses
	}
	isFenced := e.isFenced(p)
	if isFenced != wasFenced || wasWitness != isWitness || e.wasTwin != e.isTwin() {
		e.wasTwin = e.isTwin()
		e.notify.event(Event{Peer: p.id, Up: p.up && !isFenced})
	}
	e.mu.Unlock()
	if isFenced {
		e.disconnectFenced()
	}
}

// observeClose fences the peer of a connection that was closed with codeIsTwin. Otherwise the other machine could
// connect before this one has dialed again. The caller holds e.mu.
func (e *Endpoint) observeClose(s *session) {
	closed, ok := errors.AsType[*quic.ApplicationError](context.Cause(s.conn.Context()))
	if ok && closed.Remote && closed.ErrorCode == codeIsTwin && s.class == Control {
		x := s.sighting()
		x.isTwin = true
		s.peer.sight(x)
	}
}

// expireTwins forgets the machines and the report of a peer that have not been heard for twinMemory. The caller holds e.mu.
func (e *Endpoint) expireTwins(p *peer) {
	p.sightings = slices.DeleteFunc(p.sightings, func(x sighting) bool { return time.Since(x.heard) > twinMemory })
	if !p.isFenced() {
		p.sightings = nil
	}
	if w, ok := e.witnesses[p]; ok && time.Since(w.heard) > twinMemory {
		delete(e.witnesses, p)
		e.notify.event(Event{Peer: p.id, Up: p.up})
	}
}

// disconnectFenced ends all connections and spliced streams with twins, or all of them if this node is a twin.
func (e *Endpoint) disconnectFenced() {
	var open []*session
	var spliced []*Conn
	code := codeRefused
	e.mu.Lock()
	if e.twinsExcept(nil) != nil {
		code = codeIsTwin
	}
	for _, p := range e.peers {
		if !e.isFenced(p) {
			continue
		}
		p.via = 0
		open = append(open, p.all()...)
		for c := range p.spliced {
			spliced = append(spliced, c)
		}
	}
	e.mu.Unlock()
	for _, c := range spliced {
		c.Reset()
	}
	closeAll(open, code, errTwins.Error())
}

// answerTwin finishes an incoming hello that either end refuses. It always returns an error.
func (e *Endpoint) answerTwin(p *peer, conn *quic.Conn, st *quic.Stream, ours, theirs *hello) error {
	ours.YourTwins = e.twinsSeenFrom(p, conn)
	e.mu.Lock()
	message := p.message
	isMeant := message != nil && slices.ContainsFunc(p.sightings, func(x sighting) bool {
		return x.machine == theirs.Era && x.address == message.address
	})
	e.mu.Unlock()
	if isMeant {
		ours.Message = message.body
	}
	if err := writeHello(st, ours); err != nil {
		return err
	}
	_, err := io.ReadFull(st, make([]byte, 1)) // the dialer closes the connection when it has read the answer
	closed, ok := errors.AsType[*quic.ApplicationError](err)
	if isMeant && ok && closed.ErrorCode == codeConfirmed {
		select {
		case message.confirmed <- struct{}{}:
		default:
		}
	}
	return refusal{errTwins}
}

// takeTwinMessage finishes an outgoing hello that either end refuses. It always returns an error.
func (e *Endpoint) takeTwinMessage(p *peer, message []byte) error {
	isTrusted := e.deps.IsTrusted != nil && e.deps.IsTrusted(p.id)
	if len(message) == 0 || !isTrusted || e.deps.TwinMessage == nil {
		return refusal{errTwins}
	}
	if err := e.deps.TwinMessage(p.id, message); err != nil {
		e.log.Warn("could not store a message for this machine", "peer", p.id.String(), "err", err)
		return refusal{errTwins}
	}
	return errConfirmed
}

// SendToTwin passes up to 512 bytes to Deps.TwinMessage at the machine with one of the addresses in PeerInfo.Twins.
// It returns when that machine has dialed this node and confirmed them, or when ctx ends.
func (e *Endpoint) SendToTwin(ctx context.Context, node mesh.NodeID, address string, message []byte) error {
	if len(message) == 0 || len(message) > maxTwinMessage {
		return fmt.Errorf("message of %d bytes, want 1 to %d", len(message), maxTwinMessage)
	}
	m := &twinMessage{address: address, body: message, confirmed: make(chan struct{}, 1)}
	e.mu.Lock()
	p := e.peers[node]
	isBusy := p != nil && p.message != nil
	if p != nil {
		p.message = cmp.Or(p.message, m)
	}
	e.mu.Unlock()
	if p == nil {
		return ErrNotAdmitted
	}
	if isBusy {
		return ErrBusy
	}
	defer func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		p.message = nil
	}()
	select {
	case <-m.confirmed:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
