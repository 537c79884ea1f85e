package relay

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/mesh/panics"
	"posthouse/transport"
)

// server is one stream that a peer opened.
type server struct {
	ended  atomic.Bool // the log is closed, so no further responses are sent
	r      *Relay
	peer   mesh.NodeID
	c      Conn
	slots  chan struct{} // one per request in progress
	out    chan []byte   // frames
	cancel context.CancelCauseFunc
	busy   atomic.Int64
	wg     sync.WaitGroup
	burst  burst

	// Used only by the reader.
	in          *incoming
	lastStarted map[mesh.MailboxID]chan struct{} // closed when the last message for that mailbox has started
}

// incoming is the message that is being read.
type incoming struct {
	legFrame
	offer bool
	fault *transport.Fault // if set, the message is rejected and its data is skipped
	draft *log.Draft
	disk  context.Context // Deps.Disk when the draft was begun
	got   int64
}

// Serve handles a stream that peer opened until it ends, then closes conn.
func (r *Relay) Serve(ctx context.Context, peer mesh.NodeID, conn Conn) error {
	ctx, cancel := context.WithCancelCause(ctx)
	s := &server{r: r, peer: peer, c: conn, slots: make(chan struct{}, window), out: make(chan []byte, 8), cancel: cancel,
		lastStarted: map[mesh.MailboxID]chan struct{}{}}
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	written := make(chan struct{})
	go func() { defer close(written); s.write(ctx) }()
	err := panics.Catch(r.d.Logger, "relay stream", func() error { return s.read(ctx) })
	if s.in != nil && s.in.draft != nil {
		s.in.draft.Discard()
	}
	if err != nil {
		// Pending responses are dropped, because the client retries. Deliveries in progress still complete.
		cancel(err)
	}
	s.wg.Wait()
	close(s.out)
	<-written
	stop()
	cancel(nil)
	conn.Close()
	if err != nil {
		return fmt.Errorf("relay from %s: %w", r.d.Name(peer), err)
	}
	return nil
}

func (s *server) write(ctx context.Context) {
	alive := time.NewTicker(keepAliveEvery)
	defer alive.Stop()
	failed := false
	var confirmed int64 // bytes that had arrived when the last frame was sent
	for {
		var b []byte
		select {
		case f, ok := <-s.out:
			if !ok {
				return
			}
			b = f
		case <-alive.C:
			isWorking := s.busy.Load() > 0 && s.r.d.Disk().Err() == nil // the client must not wait for a hung disk
			if s.c.BytesRead() == confirmed && !isWorking {
				continue
			}
			b = appendHead(nil, frameKeepAlive, 0)
		}
		if confirmed = s.c.BytesRead(); failed {
			continue // keep draining, so that no sender blocks
		}
		s.c.SetWriteDeadline(time.Now().Add(2 * stallTimeout))
		if _, err := s.c.Write(b); err != nil {
			failed = true
			s.cancel(fmt.Errorf("answer: %w", err))
		}
	}
}

// storeEnded ends the stream without further responses if err means that the log has failed or is closed. The state of
// the messages is then unknown, and deferring them would delay them needlessly: the sender retries over another path or
// after this node restarts.
func (s *server) storeEnded(err error) bool {
	if !errors.Is(err, log.ErrClosed) {
		return false
	}
	s.ended.Store(true)
	s.cancel(fmt.Errorf("the store has ended: %w", err))
	return true
}

// answer queues a response frame. It cannot block forever, because the writer always drains the queue.
func (s *server) answer(kind byte, v any) {
	if s.ended.Load() {
		return
	}
	b, err := appendFrame(nil, kind, v)
	if err != nil {
		s.cancel(err)
		return
	}
	s.out <- b
}

func (s *server) read(ctx context.Context) error {
	br := bufio.NewReaderSize(s.c, 64<<10)
	s.c.SetReadDeadline(time.Now().Add(idleStream))
	var hello [len(preamble)]byte
	if _, err := io.ReadFull(br, hello[:]); err != nil {
		return err
	}
	if string(hello[:3]) != preamble[:3] {
		return fmt.Errorf("%w: not a relay stream", errProtocol)
	}
	if hello[3] != preamble[3] {
		return fmt.Errorf("%w: version %d is not supported: update this node", errProtocol, hello[3])
	}
	var buf []byte
	for {
		s.c.SetReadDeadline(time.Now().Add(idleStream))
		kind, p, err := readFrame(br, buf)
		if err != nil {
			return err
		}
		buf = p
		if s.in != nil && (kind == frameLeg || kind == frameOffer || kind == frameClose) {
			return fmt.Errorf("%w: frame %d inside a message", errProtocol, kind)
		}
		switch kind {
		case frameLeg, frameOffer:
			err = s.begin(kind == frameOffer, p)
		case frameData:
			err = s.data(p)
		case frameAsk:
			err = s.ask(ctx, p)
		case frameClose:
			return nil
		default: // ignore optional frames of later versions
		}
		// The client may have given up during a write to the draft, and sent the rest of this stream to another gateway.
		if err == nil && s.in != nil && s.in.disk != nil {
			err = context.Cause(s.in.disk)
		}
		if err == nil && s.in != nil && s.in.got == s.in.Size {
			err = s.end(ctx)
		}
		if err != nil {
			return err
		}
	}
}

func (s *server) begin(offer bool, p []byte) error {
	in := &incoming{offer: offer}
	if err := decode(p, &in.legFrame); err != nil {
		return err
	}
	if in.Size < 0 || in.Size > maxBody || len(in.Rcpts) == 0 {
		return fmt.Errorf("%w: message of %d bytes to %d recipients", errProtocol, in.Size, len(in.Rcpts))
	}
	in.fault = in.check(s.peer, offer, s.r.d.Member)
	if in.fault == nil && offer && !s.r.d.IsGateway() {
		in.fault = transport.Faultf(450, "4.3.2", "%s is not currently a gateway", s.r.d.Name(s.r.d.Self))
	}
	if in.fault == nil && s.r.d.Admit != nil {
		in.fault = s.r.d.Admit(Offer{Peer: s.peer, Envelope: &in.Envelope, Recipients: in.Rcpts, StateIndex: in.StateIndex})
	}
	disk := s.r.d.Disk()
	if in.fault == nil {
		in.fault = transport.AsFault(context.Cause(disk))
	}
	s.in = in
	if in.fault == nil {
		in.draft, in.disk = s.r.d.NewDraft(), disk
		if _, err := in.draft.Write(s.r.d.Trace(s.peer, &in.Envelope)); err != nil {
			s.refuse(err)
		}
	}
	s.r.addHop(s.peer, &in.Envelope)
	return nil
}

// addHop records in an envelope that it has come from peer, and removes a sign-in for which peer is not trusted.
func (r *Relay) addHop(peer mesh.NodeID, env *transport.Envelope) {
	env.Hops++
	if env.Login != "" && r.d.LoggedIn != nil && !r.d.LoggedIn(peer, env.Login) {
		env.Login = ""
	}
}

// Vet validates and amends the envelope of a message that peer has sent in another way, as if peer had relayed it. The
// recipients may be of both kinds. Deps.Admit and Deps.Senders are not asked.
func (r *Relay) Vet(peer mesh.NodeID, env *transport.Envelope, rcpts []transport.Recipient) *transport.Fault {
	for _, isOffer := range []bool{false, true} {
		isOtherKind := func(to transport.Recipient) bool { return to.Mailbox.IsZero() != isOffer }
		f := legFrame{Envelope: *env, Rcpts: slices.DeleteFunc(slices.Clone(rcpts), isOtherKind)}
		if fault := f.check(peer, isOffer, r.d.Member); fault != nil {
			return fault
		}
	}
	r.addHop(peer, env)
	return nil
}

// refuse rejects the current message with err. The rest of its data is skipped.
func (s *server) refuse(err error) {
	s.in.fault = transport.AsFault(err)
	if s.in.draft != nil {
		s.in.draft.Discard()
		s.in.draft = nil
	}
}

func (s *server) data(p []byte) error {
	in := s.in
	if in == nil {
		return fmt.Errorf("%w: bytes of no message", errProtocol)
	}
	if in.got += int64(len(p)); in.got > in.Size {
		return fmt.Errorf("%w: message longer than announced", errProtocol)
	}
	if in.draft != nil {
		if _, err := in.draft.Write(p); err != nil {
			s.refuse(err)
		}
	}
	return nil
}

// end processes the current message after its last byte has arrived.
func (s *server) end(ctx context.Context) error {
	in := s.in
	s.in = nil
	// Mailboxes receive messages in stream order: each delivery starts after the earlier ones to its mailboxes.
	var before []chan struct{}
	started := make(chan struct{})
	if !in.offer && in.fault == nil {
		for i := range in.Rcpts {
			m := in.Rcpts[i].Mailbox
			if c := s.lastStarted[m]; c != nil && !slices.Contains(before, c) {
				before = append(before, c)
			}
			s.lastStarted[m] = started
		}
	}
	return s.work(ctx, in.N, len(in.Rcpts), func(lasting context.Context) (results []transport.Result) {
		if in.draft != nil {
			defer func() { in.draft.Discard() }() // does nothing once the log has the draft
		}
		if in.offer {
			results = s.take(in)
		} else {
			results = s.deliver(lasting, in, before, started)
		}
		s.confirm(ctx, results)
		return results
	})
}

// work runs f concurrently with the reader, at most window at a time, and sends its results as the response to
// request n. If f panics, all rcpts recipients are deferred. f's context outlives the stream, so f always completes.
func (s *server) work(ctx context.Context, n uint64, rcpts int, f func(context.Context) []transport.Result) error {
	s.busy.Add(1)
	s.slots <- struct{}{} // cannot deadlock: no holder of a slot waits for the reader
	s.wg.Go(func() {
		var rs []transport.Result
		if err := panics.Catch(s.r.d.Logger, "relayed message", func() error { rs = f(context.WithoutCancel(ctx)); return nil }); err != nil {
			rs = repeatResult(rcpts, transport.AsFault(err).Result(s.r.d.Name(s.r.d.Self)))
		}
		s.answer(frameResults, &resultsFrame{N: n, Results: rs})
		s.busy.Add(-1)
		<-s.slots
	})
	return nil
}

// start starts a delivery once the deliveries in before have started, then closes started. It does not wait for the
// disk, so one sync covers many messages.
func (s *server) start(ctx context.Context, in *incoming, before []chan struct{}, started chan struct{}) (Started, error) {
	waitTurn := func() {
		for _, c := range before {
			<-c
		}
	}
	defer close(started)
	defer waitTurn() // even after a failure, because later messages wait only for this one
	st, err := s.sealAndParse(ctx, in)
	if err != nil {
		return nil, err
	}
	if waitTurn(); s.ended.Load() {
		return nil, log.ErrClosed
	}
	return s.r.d.Home.Start(ctx, in.Envelope, in.Rcpts, in.draft, st)
}

// deliver stores a message in its mailboxes and returns one result per recipient.
func (s *server) deliver(ctx context.Context, in *incoming, before []chan struct{}, started chan struct{}) []transport.Result {
	self := s.r.d.Name(s.r.d.Self)
	if in.fault != nil {
		return repeatResult(len(in.Rcpts), in.fault.Result(self))
	}
	d, err := s.start(ctx, in, before, started)
	var rs []transport.Result
	if err == nil {
		rs, err = d.Synced(ctx)
	}
	if err == nil && len(rs) != len(in.Rcpts) {
		err = fmt.Errorf("mailboxes answered for %d recipients, %d were asked for", len(rs), len(in.Rcpts))
	}
	if err != nil {
		s.storeEnded(err)
		return repeatResult(len(in.Rcpts), transport.AsFault(err).Result(self))
	}
	for i := range rs {
		r := &rs[i]
		r.By = cmp.Or(r.By, self)
		if r.Outcome == transport.Moved && r.Home == 0 {
			if home, version, ok := s.r.d.Home.Where(in.Rcpts[i].Mailbox); ok && home != s.r.d.Self {
				r.Home, r.Version = home, version
			}
		}
	}
	return rs
}

// sealAndParse seals a message, checks its senders and parses it locally, because a MIME structure from a peer could not be
// trusted. It may replace in.draft.
func (s *server) sealAndParse(ctx context.Context, in *incoming) (*mime.Structure, error) {
	if err := in.draft.Seal(ctx); err != nil {
		return nil, fmt.Errorf("store message: %w", err)
	}
	if s.r.d.Senders != nil {
		checked, err := s.r.d.Senders.Check(ctx, s.peer, in.StateIndex, &in.Envelope, in.Rcpts, in.draft)
		if err != nil {
			return nil, err
		}
		in.draft = checked
	}

	d := in.draft
	br, err := d.Open()
	if err != nil {
		return nil, fmt.Errorf("read message back: %w", err)
	}
	defer br.Close()
	st, err := mime.Parse(br, d.Size())
	if err != nil {
		return nil, fmt.Errorf("read message back: %w", err)
	}
	return st, nil
}

// take queues an external message at this gateway.
func (s *server) take(in *incoming) []transport.Result {
	var rs []transport.Result
	err := error(nil)
	if in.fault != nil {
		err = in.fault
	} else if st, e := s.sealAndParse(in.disk, in); e != nil {
		err = e
	} else if rs, err = s.r.d.Gateway.Take(in.disk, s.peer, in.Envelope, in.Rcpts, in.draft, st); err == nil {
		return rs
	}
	s.storeEnded(err)
	r := transport.AsFault(err).Result(s.r.d.Name(s.r.d.Self))
	r.Outcome = transport.Deferred // a gateway's refusal is never a permanent failure
	return repeatResult(len(in.Rcpts), r)
}

func (s *server) ask(ctx context.Context, p []byte) error {
	var f askFrame
	if err := decode(p, &f); err != nil {
		return err
	}
	return s.work(ctx, f.N, len(f.Keys), func(context.Context) []transport.Result {
		rs, err := s.r.d.Gateway.Outcomes(s.peer, f.ID, f.Keys)
		if err != nil {
			s.storeEnded(err)
			rs = repeatResult(len(f.Keys), transport.AsFault(err).Result(s.r.d.Name(s.r.d.Self)))
		}
		return rs
	})
}
