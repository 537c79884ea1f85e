package simtest

import (
	"crypto/rand"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	noderecord "posthouse/appliance/cluster/record"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/environment"
	"posthouse/mailstore/log/simfs"
)

// This file copies running machines, as a hypervisor does.

// startRandom is the source of randomness of one process. It supplies the start nonce, which is the first value of its
// size that a node reads after opening its mesh port, so that a later process can repeat it.
type startRandom struct {
	nonce       []byte
	isNonceNext atomic.Bool
}

func newStartRandom(nonce []byte) *startRandom {
	if nonce == nil {
		nonce = make([]byte, 16)
		rand.Read(nonce)
	}
	return &startRandom{nonce: nonce}
}

// Read implements io.Reader.
func (r *startRandom) Read(p []byte) (int, error) {
	if len(p) == len(r.nonce) && r.isNonceNext.Swap(false) {
		return copy(p, r.nonce), nil
	}
	return rand.Read(p)
}

// copyLive takes an image of a machine, with the start nonce if it is running.
func (o *Office) copyLive() (*image, error) {
	time.Sleep(137 * time.Nanosecond) // to an instant at which no node is working
	i, err := o.copy()
	if p := o.process(); p != nil && err == nil {
		i.nonce = p.random.nonce
	}
	return i, err
}

// continueStart makes the next process look to its peers like the one in which an image was taken. The simulator cannot
// copy a process, so that one has the same start number and nonce, but reads everything else from the disk.
func (o *Office) continueStart(i *image) error {
	file := noderecord.New(environment.DiskFiles(), o.cfg.DataDir)
	if err := file.Open(rand.Reader); err != nil {
		return err
	}
	o.nextNonce = i.nonce
	return file.Update(func(r *noderecord.Record) { r.BootCount-- })
}

// Snapshot saves an image of a running office with its memory, in place of any earlier one.
func (w *World) Snapshot(office string) error {
	o := w.Office(office)
	unlock := o.lock()
	defer unlock()
	seen, err := w.inboxSubjects(o)
	if err != nil {
		return err
	}
	i, err := o.copyLive()
	if err != nil {
		return err
	}
	i.seen = seen
	o.kept = i
	w.note("%s: a snapshot with the memory is saved", office)
	return nil
}

// Resume is Restore for an image from Snapshot: the office continues the start in which the snapshot was taken.
func (w *World) Resume(office string) error { return w.revert(office, true) }

// Clone copies the disk of an office and starts the copy at another address. The result is not in w.Offices.
func (w *World) Clone(office string) *Office { return w.clone(office, false) }

// CloneWithMemory is Clone for a copy that continues the original's start.
func (w *World) CloneWithMemory(office string) *Office { return w.clone(office, true) }

func (w *World) clone(office string, hasMemory bool) *Office {
	o := w.Office(office)
	unlock := o.lock()
	defer unlock()
	at := o.Addr.As4()
	at[3] += byte(1 + len(w.clones))
	name := fmt.Sprintf("%s-clone%d", office, 1+len(w.clones))
	cfg := w.machineConfig(name, office, netip.AddrFrom4(at))
	cfg.Advertise = o.cfg.Advertise
	c := newOffice(w, name, netip.AddrFrom4(at), cfg)
	c.lost.Store(true) // the report has no row for it
	c.gateway = o.gateway
	c.isBranchOnly = o.isBranchOnly
	w.clones = append(w.clones, c)
	i, err := o.copyLive()
	if err == nil {
		err = os.MkdirAll(cfg.DataDir, 0o700)
	}
	if err == nil {
		err = i.disk.Rename(o.cfg.DataDir, cfg.DataDir)
	}
	if err == nil {
		err = c.put(i)
	}
	if err == nil && hasMemory && i.nonce != nil {
		err = c.continueStart(i)
	}
	if err != nil {
		w.tb.Errorf("clone %s: %v", office, err)
		return c
	}
	w.note("%s is cloned to %v", office, c.Addr)
	c.Start()
	return c
}

// Discard switches a clone off permanently.
func (w *World) Discard(clone *Office) {
	clone.burnt.Store(true)
	clone.PowerCut(simfs.LoseAll, DropView)
	clone.waitExited()
}

// runningClone is the clone of a plan.
type runningClone struct {
	original *Office
	discard  func() // may be called again
}

// cloneTime is how long a clone may run before every office that is connected to its original has reported it.
const cloneTime = 15 * time.Second

// runClone runs a copy of an office for the time d, while another office sends mail to the original.
func (x *player) runClone(o *Office, hasMemory bool, d time.Duration) {
	w := x.w
	defer w.lockMembership()()
	others := slices.DeleteFunc(w.members(), func(m *Office) bool { return m == o })
	if o.apart.Load() || len(others) == 0 || !w.watched(o, x.patience(), w.haveSoundDisks) {
		w.note("%s is not cloned: it was never connected to all other offices", o.Name)
		return
	}
	x.allowLateMail(o, d+3*time.Minute) // twins defer mail from the Internet
	witness := others[0].process()
	clone := w.clone(o.Name, hasMemory)
	discard := sync.OnceFunc(func() { w.Discard(clone) })
	x.setClone(&runningClone{original: o, discard: discard})
	x.wg.Go(func() { w.Send(10).From(others[0].Name).Every(d / 10).To(o.nearestUser()) })
	time.Sleep(min(d, cloneTime))
	if d >= cloneTime && clone.Up() && others[0].process() == witness {
		w.checked(MeshRules, 1)
		if !others[0].has(alerts.Twins) {
			w.violation(MeshRules, "%s does not report the clone of %s", others[0].Name, o.Name)
		}
		x.features.writeToClone(clone, o)
	}
	w.within(d-cloneTime, func() bool { return !clone.Up() })
	discard()
	x.setClone(nil)
	w.within(2*time.Minute, w.isHealthy)
}

func (x *player) setClone(c *runningClone) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.clone = c
}

// protectOriginal discards the clone before a fault of its original. The clone would otherwise take that machine's place,
// as it should, and its mail would be discarded with it.
func (x *player) protectOriginal(e Event) {
	x.mu.Lock()
	c := x.clone
	x.mu.Unlock()
	faults := []Kind{EvCut, EvLossy, EvFlipped, EvNarrow, EvKill, EvCrashAt, EvStop, EvFailSync, EvFailWritten, EvHang}
	if c != nil && slices.Contains(faults, e.Do) && slices.Contains(slices.Concat(e.A, e.B), c.original.Name) {
		c.discard()
	}
}
