package backup

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
	"posthouse/mesh/identity"
	"posthouse/mesh/panics"
	"posthouse/transport/link"
)

// This file sends the stored backups to an empty machine, whose side is in incoming.go. See "Sending backups to an empty
// machine" in DESIGN.md.

const (
	redialPause = 2 * time.Second
	// redialLimit is how long an interrupted transfer waits for the machine. It covers a line that is down overnight.
	redialLimit = 24 * time.Hour
)

var (
	errWrongCode   = errors.New("the machine has another code")
	errWaitStopped = errors.New("the machine has stopped waiting")
)

// sending is one run of api.SendBackups.
type sending struct {
	code      transferCode
	addresses []string
	stop      context.CancelFunc

	mu    sync.Mutex
	state apitypes.SentBackups
}

func (s *sending) update(f func(*apitypes.SentBackups)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(&s.state)
}

func (s *sending) setStep(step string) {
	s.update(func(state *apitypes.SentBackups) { state.Step = step })
}

// beginSending implements api.SendBackups.
func (b *Backups) beginSending(ctx context.Context, r apitypes.BackupSending) error {
	if !isLocal(ctx) {
		return apitypes.Errorf(apitypes.Denied, "backup.local", "Backups can be sent only from the command line of the office that stores them.")
	}
	if err := b.Lifecycle.CheckStarted(); err != nil {
		return err
	}
	code, ok := parseTransferCode(r.Code)
	if !ok {
		return apitypes.Errorf(apitypes.Usage, "backup.code", "The code must have six groups of four characters.").
			WithNext("Compare it with the code that the new machine shows.")
	}
	stored := b.kept.All()
	for id := range b.strayTails() { // a bucket has their backups
		stored[id] = Summary{}
	}
	if len(stored) == 0 {
		return apitypes.Errorf(apitypes.NotFound, "backup.none", "This office stores no backups.").
			WithNext("Run the command at the office that stores them.")
	}
	addresses := b.addressesToTry(r.To, stored)
	if len(addresses) == 0 {
		return apitypes.Errorf(apitypes.Usage, "backup.address", "Specify the address of the new machine.")
	}

	running, stop := context.WithCancel(b.Lifecycle.Running.Context)
	s := &sending{code: code, addresses: addresses, stop: stop}
	s.state.Progress = apitypes.Progress{Running: true, Step: "connecting to the new machine"}
	if earlier := b.sending.Swap(s); earlier != nil {
		earlier.stop()
	}
	audit := context.WithoutCancel(ctx)
	b.Lifecycle.Running.Go("sending backups", func(context.Context) error {
		defer stop()
		err := panics.Catch(b.Log, "sending backups", func() error { return b.sendUntilRestored(running, audit, s) })
		s.update(func(state *apitypes.SentBackups) { state.Progress = endOfSending(err) })
		return nil
	})
	return nil
}

// sendingStatus implements api.SentBackups.
func (b *Backups) sendingStatus(context.Context) (out apitypes.SentBackups, err error) {
	s := b.sending.Load()
	if s == nil {
		return out, apitypes.Errorf(apitypes.NotFound, "backup.not-sending", "This office has not sent any backups since it started.").
			WithNext("Run the same command again to resume.")
	}
	s.update(func(state *apitypes.SentBackups) { out = *state })
	return out, nil
}

// addressesToTry returns to, followed by the addresses of the unreachable offices that have a backup here. A new machine
// behind a router knows only its private address, but usually takes over the forwarded port of the lost one.
func (b *Backups) addressesToTry(to string, stored map[mesh.NodeID]Summary) (addresses []string) {
	if to != "" {
		addresses = append(addresses, to)
	}
	for _, x := range b.state.Members() {
		if _, hasBackup := stored[x.ID]; hasBackup && x.ID != b.Offices.Self() && !b.Offices.IsReachable(x.ID) {
			addresses = append(addresses, b.Machines.AddressesOf(x)...)
		}
	}
	return slices.Compact(addresses)
}

// sendUntilRestored serves the machine until it has restored an office, and reconnects after an interruption. audit is the
// context of the request, which names the administrator.
func (b *Backups) sendUntilRestored(ctx, audit context.Context, s *sending) error {
	c, err := b.connect(ctx, s)
	if err != nil {
		return err
	}
	if err := b.Company.RecordAudit(audit, fmt.Sprintf("Began to send the stored backups to the machine at %s", c.Addr.Addr())); err != nil {
		b.Log.Warn("could not record the sending of backups", "err", err)
	}

	for {
		err := b.serveMachine(ctx, s, c)
		if err == nil || errors.Is(err, errWaitStopped) || ctx.Err() != nil {
			return err
		}
		b.Log.Info("the sending of backups was interrupted", "err", err)
		s.setStep("the connection was lost; reconnecting")
		if c, err = b.reconnect(ctx, s); err != nil {
			return err
		}
	}
}

func (b *Backups) reconnect(ctx context.Context, s *sending) (*link.JoinConn, error) {
	for lostAt := time.Now(); ; {
		select {
		case <-time.After(redialPause):
		case <-ctx.Done():
			return nil, ctx.Err()
		}

		c, err := b.connect(ctx, s)
		if err == nil || time.Since(lostAt) > redialLimit {
			return c, err
		}
	}
}

// connect returns a connection to the first address at which a machine has the code. That address is tried first next time.
func (b *Backups) connect(ctx context.Context, s *sending) (*link.JoinConn, error) {
	var withOtherCode string
	for i, address := range s.addresses {
		c, err := b.connectTo(ctx, address, s.code)
		if err == nil {
			s.addresses[0], s.addresses[i] = address, s.addresses[0]
			return c, nil
		}
		b.Log.Debug("could not reach the new machine", "at", address, "err", err)
		if errors.Is(err, errWrongCode) {
			withOtherCode = cmp.Or(withOtherCode, address)
		}
	}

	if withOtherCode != "" {
		return nil, apitypes.Errorf(apitypes.Denied, "backup.code", "The machine at %s has another code, so nothing was sent.", withOtherCode).
			WithNext("Compare the code and the address with those that the new machine shows.")
	}
	return nil, apitypes.Errorf(apitypes.Unavailable, "backup.unreachable", "No machine is waiting for a backup at %s.",
		strings.Join(s.addresses, ", ")).
		WithNext("Make sure that the new machine still shows its code, and that this office can reach its UDP port 44337. " +
			"If it is behind a router, forward that port and specify the router's public address.")
}

func (b *Backups) connectTo(ctx context.Context, address string, code transferCode) (*link.JoinConn, error) {
	c, err := b.Machines.Dial(ctx, address, func(key mesh.KeyHash) error {
		if !identity.SameCode(code.pin, identity.KeyCode(key)) {
			return errWrongCode
		}
		return nil
	})
	if err != nil {
		return nil, err
	}

	c.SetDeadline(time.Now().Add(greetingLimit))
	if err := presentSecret(c, code.secret); err != nil {
		c.Close()
		return nil, err
	}
	c.SetDeadline(time.Time{})
	c.KeepOpen()
	return c, nil
}

func presentSecret(c io.ReadWriter, secret string) error {
	if _, err := fmt.Fprintln(c, transferService, secret); err != nil {
		return err
	}
	reply, err := readReply(c)
	if err == nil && reply != replyAccepted {
		return errWrongCode
	}
	return err
}

// readReply reads one byte, so that it never consumes a later reply.
func readReply(r io.Reader) (byte, error) {
	var reply [1]byte
	_, err := io.ReadFull(r, reply[:])
	return reply[0], err
}

// serveMachine answers a machine's requests until the connection ends. It returns nil if the machine has restored an office.
func (b *Backups) serveMachine(ctx context.Context, s *sending, c *link.JoinConn) error {
	var requests sync.WaitGroup
	defer requests.Wait()
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()

	greeting := offer{Office: b.Offices.Name(), Nodes: slices.Sorted(maps.Keys(b.kept.All()))}
	if err := json.NewEncoder(c).Encode(greeting); err != nil {
		return err
	}
	s.setStep("connected; continue on the new machine")

	requests.Go(func() {
		for {
			stream, err := c.AcceptStream(ctx) // the link limits the number of open streams
			if err != nil {
				return
			}
			requests.Go(func() {
				if err := panics.Catch(b.Log, "backup request", func() error { return b.serveRequest(s, stream) }); err != nil {
					b.Log.Debug("a request of the new machine failed", "err", err)
				}
			})
		}
	})

	reply, err := readReply(c)
	if err == nil && reply != replyRestored {
		return errWaitStopped
	}
	return err
}

// serveRequest answers one of the requests of Service that change nothing.
func (b *Backups) serveRequest(s *sending, stream net.Conn) error {
	defer stream.Close()
	stream.SetReadDeadline(time.Now().Add(greetingLimit))
	words, point, err := readRequest(bufio.NewReader(io.LimitReader(stream, maxGreetingBytes)))
	if err != nil {
		return err
	}
	return b.kept.serveRead(0, words, point, countingWriter{stream, s})
}

// countingWriter adds the bytes written to the progress of a sending.
type countingWriter struct {
	to      io.Writer
	sending *sending
}

// Write implements io.Writer.
func (w countingWriter) Write(b []byte) (int, error) {
	n, err := w.to.Write(b)
	w.sending.update(func(state *apitypes.SentBackups) { state.SentBytes += int64(n) })
	return n, err
}

// endOfSending returns the final progress of a sending that ended with err, which may be nil.
func endOfSending(err error) apitypes.Progress {
	if err == nil {
		return apitypes.Progress{}
	}
	p := apitypes.Progress{Error: apitypes.FormatSentence(err.Error())}
	if e, ok := errors.AsType[*apitypes.Error](err); ok {
		p.Kind = e.Kind
	}
	return p
}
