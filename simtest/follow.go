package simtest

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"posthouse/simtest/record"
)

// read watches the INBOX of an office's user as a mail client does, and records in the ledger when each message
// appears. It reconnects when the node is back.
func (w *World) read(o *Office) {
	for {
		if home := w.Home(o.Name); !home.apart.Load() && home.Up() {
			w.idle(o.Name, home)
		}
		select {
		case <-w.reading:
			return
		case <-time.After(time.Second):
		}
	}
}

// idle runs one IMAP IDLE session until it fails or reading is stopped. Errors are ignored, because the probes and the
// final check verify what must work. It speaks IMAP directly: the client library requests capabilities from its own
// goroutines, which can block behind an IDLE while holding a mutex.
func (w *World) idle(user string, o *Office) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	raw, err := w.dial(ctx, netip.AddrPortFrom(o.Addr, 50000), netip.AddrPortFrom(o.Addr, 143).String())
	if err != nil {
		return
	}
	over := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		defer raw.Close()
		for w.Home(user) == o {
			var recheck <-chan time.Time
			if w.hasReplicas {
				recheck = time.After(time.Second)
			}
			select {
			case <-over:
				return
			case <-w.reading:
				return
			case <-recheck:
			}
		}
	})
	defer wg.Wait()
	defer close(over)
	var c net.Conn = raw
	r := bufio.NewReader(c)
	// until reads lines up to the one with the given prefix, and records EXISTS responses on the way.
	until := func(begin string) bool {
		for {
			line, err := r.ReadString('\n')
			if err != nil {
				return false
			}
			var n int
			var what string
			if _, err := fmt.Sscanf(line, "* %d %s", &n, &what); err == nil && what == "EXISTS" {
				w.ledger.shows(user, n)
			}
			if begin != "" && strings.HasPrefix(line, begin) {
				return true
			}
		}
	}
	say := func(line, answer string) bool {
		_, err := fmt.Fprintf(c, "%s\r\n", line)
		return err == nil && until(answer)
	}
	if !until("* OK") || !say("a STARTTLS", "a OK") {
		return
	}
	c = tls.Client(raw, clientTLS)
	r = bufio.NewReader(c)
	if say("b LOGIN "+user+"@"+Domain+" "+testPassword, "b OK") && say("c SELECT INBOX", "c OK") && say("d IDLE", "+") {
		until("") // read until the session ends
	}
}

// shows records that an office's INBOX now has n messages.
func (l *Ledger) shows(office string, n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.w.hasReplicas && n < len(l.shown[office]) { // what the replica lacks arrives again later
		l.shown[office] = l.shown[office][:n]
	}
	for len(l.shown[office]) < n {
		l.shown[office] = append(l.shown[office], time.Now())
	}
}

// stopReading stops the readers and the sampler, and waits for them.
func (w *World) stopReading() {
	w.mu.Lock()
	select {
	case <-w.reading:
	default:
		close(w.reading)
	}
	w.mu.Unlock()
	w.readers.Wait()
}

// sample records queue lengths, masters and terms several hundred times during a run.
func (w *World) sample(length time.Duration) {
	began := time.Now()
	least := time.Duration(1+len(w.Offices)/8) * time.Second // the status of a large mesh is costly
	pause := min(max(length/600, least), 5*time.Minute).Round(time.Second)
	for {
		var s record.Sample
		for _, o := range w.Offices {
			p := o.process()
			if p == nil {
				s.Queue, s.Oldest, s.Master, s.Term = append(s.Queue, -1), append(s.Oldest, 0), append(s.Master, ""), append(s.Term, 0)
				continue
			}
			st := o.Status()
			queue, oldest := waiting(st), int64(0)
			for _, m := range st.Members {
				oldest = max(oldest, m.OldestSeconds)
			}
			if o.process() == p {
				o.noteEmptyQueues(st)
			}
			s.Queue, s.Oldest, s.Master, s.Term = append(s.Queue, queue), append(s.Oldest, oldest), append(s.Master, st.Master),
				append(s.Term, st.Term)
		}
		w.keeper.Sample(s)
		if w.clock != nil {
			w.clock(time.Since(began))
		}
		select {
		case <-w.reading:
			return
		case <-time.After(pause):
		}
	}
}
