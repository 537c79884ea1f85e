package main

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"
)

// lineLimit bounds each measurement on a line. The slowest, Postfix on the lossy line, takes about a minute.
const lineLimit = 2 * time.Minute

var errTooSlow = fmt.Errorf("the work did not finish within %v", lineLimit)

// transfer measures how long mail takes from the first site to a mailbox at the second: once on a new connection, then on the warm one.
type transfer struct {
	users    int
	warmRuns int
	send     func(*rig) (time.Duration, error)
	// disturb, if not nil, makes the line worse until restore is called.
	disturb func(*network) (restore func(), err error)
	// mayConnect allows a warm run to open further connections, as Postfix does for messages that overlap.
	mayConnect bool
}

func (t transfer) prepare(r *rig) error { return r.openInboxes(t.users) }

func (t transfer) run(r *rig, record func(sample)) error {
	if err := t.disturbed(r, func() error { return t.measureCold(r, record) }); err != nil {
		return err
	}
	if t.disturb != nil { // the warm connection has known the line at its best, which is the harder case
		if _, err := t.send(r); err != nil {
			return fmt.Errorf("warm up: %v", err)
		}
	}
	if err := t.disturbed(r, func() error { return t.measureWarm(r, record) }); err != nil {
		return err
	}
	return r.checkInboxes()
}

func (t transfer) disturbed(r *rig, measure func() error) error {
	if t.disturb != nil {
		restore, err := t.disturb(r.network)
		if err != nil {
			return err
		}
		defer restore()
	}
	return measure()
}

// closeConnections restarts the first office, because offices also use the connection for mail to exchange their status.
// Postfix empties its connection cache at a reload, but a delivery that is just ending can fill it again.
func (r *rig) closeConnections() error {
	if r.program != "" {
		return r.restartEntry()
	}
	if !r.hasSentCold {
		return nil
	}
	time.Sleep(2 * time.Second) // the message is in the inbox before the reply has crossed the line, which may lose it
	return r.runScript(`postfix -c "$PWD/entry/etc" reload`)
}

// measureCold repeats a run that finds an open connection.
func (t transfer) measureCold(r *rig, record func(sample)) error {
	const attempts = 4
	for range attempts {
		if err := r.closeConnections(); err != nil {
			return err
		}
		r.hasSentCold = true
		result, hasConnected, err := t.measure(r)
		if hasConnected && (err == nil || result.isLowerBound) {
			record(sample{"cold": result})
		}
		if hasConnected || err != nil {
			return err
		}
	}
	return errors.New("every cold run found an open connection")
}

// measureSlowestNew measures the cold runs that a median hides.
func measureSlowestNew(r *rig, record func(sample)) error {
	const connections = 15
	t := transfer{send: single(withAttachment(5e6))}
	slowest := 0.0
	for range connections {
		if err := t.measureCold(r, func(s sample) { slowest = max(slowest, s["cold"].value) }); err != nil {
			return err
		}
	}
	record(sample{"slowest": {value: slowest}})
	return r.checkInboxes()
}

func (t transfer) measureWarm(r *rig, record func(sample)) error {
	for range t.warmRuns {
		before := r.counters().bytes
		result, hasConnected, err := t.measure(r)
		if err == nil && hasConnected && !t.mayConnect {
			return errors.New("a warm run opened a connection")
		}
		if err == nil || result.isLowerBound {
			record(sample{"warm": result, "bytes": {value: float64(r.counters().bytes-before) / kib}})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// measure sends the load once, and reports whether that opened a connection.
func (t transfer) measure(r *rig) (result reading, hasConnected bool, err error) {
	time.Sleep(time.Second) // for the last acknowledgments, after which Postfix returns the connection to its cache
	before := r.handshakes.Load()
	elapsed, err := t.send(r)
	return reading{value: milliseconds(elapsed), isLowerBound: errors.Is(err, errTooSlow)}, r.handshakes.Load() > before, err
}

// compete starts a TCP transfer in the direction of the mail, and returns when it has filled the buffer.
func compete(n *network) (stop func(), err error) {
	client, server, err := n.connectTCP()
	if err != nil {
		return nil, err
	}
	uplink := n.sites[0].uplink
	before := uplink.counters()
	var running sync.WaitGroup
	running.Go(func() {
		for data := make([]byte, 64*kib); ; {
			size, err := server.Read(data)
			if err != nil {
				return
			}
			n.competingBytes.Add(int64(size))
		}
	})
	running.Go(func() {
		for data := make([]byte, 64*kib); ; {
			if _, err := client.Write(data); err != nil {
				return
			}
		}
	})
	stop = func() {
		server.Close() // answers further data with a reset
		client.Close()
		running.Wait()
		time.Sleep(time.Second) // until the buffer is empty
	}
	err = waitFor(lineLimit, func() error {
		if uplink.counters().overflows == before.overflows {
			return errors.New("the TCP transfer did not fill the buffer")
		}
		return nil
	})
	if err != nil {
		stop()
	}
	return stop, err
}

// measureTCPShare measures how much of the line a TCP transfer keeps while a message that outlasts the measurement is sent.
func measureTCPShare(r *rig, record func(sample)) error {
	const duration = 30 * time.Second
	message := r.compose(newGenerator(rand.Uint64()).message, envelopeSender, 0, withAttachment(15e6))
	if _, err := r.submit(1, message); err != nil {
		return err
	}
	time.Sleep(3 * time.Second) // the mail has the whole line first
	return transfer{disturb: compete}.disturbed(r, func() error {
		before := r.competingBytes.Load()
		time.Sleep(duration)
		bits := 8 * float64(r.competingBytes.Load()-before)
		record(sample{"share": {value: 100 * bits / duration.Seconds() / r.sites[0].uplink.line.bitsPerSecond}})
		return nil
	})
}

// lengthen returns a disturbance that raises the round trip.
func lengthen(from, to time.Duration) func(*network) (func(), error) {
	return func(n *network) (func(), error) {
		set := func(d time.Duration) {
			for _, s := range n.sites {
				s.uplink.setRoundTrip(d)
			}
		}
		set(to)
		return func() {
			set(from)
			time.Sleep(time.Second) // until the slow packets have arrived
		}, nil
	}
}

// withAttachment returns the size of a message whose attachment has the given size before it is encoded.
func withAttachment(sizeBytes int) int { return sizeBytes*78/57 + 2500 }

// submission is a message that is ready to be sent, so that generating it is not measured.
type submission struct {
	from, to string
	data     []byte // with dots doubled (RFC 5321 section 4.5.2)
}

// compose generates a message for a user and enters it in the ledger.
func (r *rig) compose(generate func(messageSpec) []byte, from string, user, sizeBytes int) submission {
	spec := messageSpec{from: from, to: userAddress(user, mailDomain), tag: fmt.Sprintf("l%016x", rand.Uint64()), sizeBytes: sizeBytes}
	spec.date = time.Now()
	r.ledger.announce(spec.tag, user, spec.date)
	return submission{from, spec.to, bytes.ReplaceAll(generate(spec), []byte("\r\n."), []byte("\r\n.."))}
}

// submit sends messages to the first site. It returns when all are accepted, with the time of the first MAIL command.
func (r *rig) submit(sessions int, messages ...submission) (start time.Time, err error) {
	clients := make([]*smtpClient, sessions)
	for i := range clients {
		if clients[i], err = at(r.sites[0], func() (*smtpClient, error) { return dialSMTP(r.entrySMTP) }); err != nil {
			return start, err
		}
		defer clients[i].quit()
	}
	start = time.Now()
	return start, withWorkers(sessions, len(messages), func(worker int, next func() (int, bool)) error {
		for i, ok := next(); ok; i, ok = next() {
			if err := clients[worker].send(messages[i].from, messages[i].to, messages[i].data); err != nil {
				return err
			}
		}
		return nil
	})
}

// await returns the time from start until a user's inbox has every message that was composed for it. It polls, because Dovecot
// delays IDLE by half a second. The interval grows with the time, so that polling costs little and adds at most 1%.
func (r *rig) await(user int, start time.Time) (time.Duration, error) {
	for c, count := r.inboxes[user], r.ledger.count(user); ; {
		err := c.run("NOOP", nil)
		elapsed := time.Since(start)
		if err != nil || c.exists >= count {
			return elapsed, err
		}
		if elapsed > lineLimit {
			return elapsed, errTooSlow
		}
		time.Sleep(max(time.Millisecond, elapsed/200))
	}
}

// deliver sends one generated message and waits for it.
func (r *rig) deliver(from string, user, sizeBytes int) (time.Duration, error) {
	start, err := r.submit(1, r.compose(newGenerator(rand.Uint64()).message, from, user, sizeBytes))
	if err != nil {
		return 0, err
	}
	return r.await(user, start)
}

func single(sizeBytes int) func(*rig) (time.Duration, error) {
	return func(r *rig) (time.Duration, error) { return r.deliver(envelopeSender, 0, sizeBytes) }
}

// overtake measures a small message that is sent a second after a large one has been accepted.
func overtake(r *rig) (time.Duration, error) {
	start, err := r.submit(1, r.compose(newGenerator(rand.Uint64()).message, envelopeSender, 0, withAttachment(4e6)))
	if err != nil {
		return 0, err
	}
	time.Sleep(time.Second)
	elapsed, err := r.deliver(otherSender, 1, 1000)
	if err != nil {
		return elapsed, err
	}
	if _, err := r.await(0, start); err != nil {
		return 0, fmt.Errorf("wait for the large message: %v", err) // not wrapped, because it is no bound for the small one
	}
	return elapsed, nil
}

// backlog submits prose much faster than the line carries it, and measures the time until the last message has arrived.
func backlog(r *rig) (elapsed time.Duration, err error) {
	p := newProse(rand.Uint64())
	messages := make([]submission, backlogMessages)
	for i := range messages {
		messages[i] = r.compose(p.message, envelopeSender, i%len(r.inboxes), proseBytes)
	}
	start, err := r.submit(deliveryUsers, messages...)
	for user := 0; err == nil && user < len(r.inboxes); user++ {
		elapsed, err = r.await(user, start)
	}
	return elapsed, err
}
