package simtest

import (
	"slices"
	"sync"

	"posthouse/mailstore/log"
	"posthouse/simtest/record"
)

// HangDisk makes every write and sync of an office's running node wait, as on a frozen file system: those of the log, the
// election and the small files. Reads continue. The hang ends with ThawDisk or with the process, so a stop, a power cut
// and a restore end it too. It does nothing if the office is down.
func (w *World) HangDisk(office string) {
	o := w.Office(office)
	o.mu.Lock() // so that a process that is being stopped does not hang
	isNew := o.run != nil && !w.closing.Load() && o.run.hang.begin()
	o.mu.Unlock()
	if !isNew {
		return
	}
	w.note("%s: the disk hangs", o.Name)
	o.recordState(record.SlowIO)
	o.diskHistory.hung(true)
	w.defers(o.Name)
}

// ThawDisk ends the hang of an office's disk, if there is one.
func (w *World) ThawDisk(office string) { w.Office(office).thawDisk() }

func (o *Office) thawDisk() {
	if p := o.process(); p != nil && p.thaw() {
		o.w.note("%s: the disk responds again", o.Name)
		o.recordState(record.On)
	}
}

// IsDiskHung reports whether the writes of the office's node wait because of HangDisk.
func (o *Office) IsDiskHung() bool {
	p := o.process()
	return p != nil && p.hang.current() != nil
}

// thaw ends the hang of a process's disk, and reports whether there was one.
func (p *process) thaw() bool {
	wasHung := p.hang.end()
	if wasHung {
		p.o.diskHistory.hung(false)
	}
	return wasHung
}

// mayKeepWithdrawn reports whether an attempt was deferred by a node with a hung disk that then terminated, perhaps after
// storing the message and before storing its withdrawal. The caller holds l.mu.
func (l *Ledger) mayKeepWithdrawn(a *attempt) bool {
	return a.answer == 451 && slices.ContainsFunc(l.lastHangs, func(h amnesiaPeriod) bool {
		return h.at == l.w.Office(a.at).Addr && a.after.After(h.from) && a.when.Before(h.to)
	})
}

// hang holds back a process's writes. The zero value lets them pass.
type hang struct {
	mu     sync.Mutex
	thawed chan struct{} // nil unless the disk hangs
}

// begin starts a hang, and reports whether there was none.
func (h *hang) begin() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.thawed != nil {
		return false
	}
	h.thawed = make(chan struct{})
	return true
}

// end releases the writes, and reports whether there was a hang.
func (h *hang) end() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.thawed == nil {
		return false
	}
	close(h.thawed)
	h.thawed = nil
	return true
}

func (h *hang) current() <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.thawed
}

func (h *hang) wait() {
	if thawed := h.current(); thawed != nil {
		<-thawed
	}
}

// probe implements environment.Environment.ProbeDisk. It leaves the disk alone, so that the faults that are meant for the
// log's next operations reach them.
func (h *hang) probe(string) error {
	h.wait()
	return nil
}

// hangingDisk is a disk whose changes wait during a hang.
type hangingDisk struct {
	log.FS
	hang *hang
}

func (d hangingDisk) Create(name string) (log.File, error) {
	d.hang.wait()
	return d.wrap(d.FS.Create(name))
}

func (d hangingDisk) OpenFile(name string) (log.File, error) { return d.wrap(d.FS.OpenFile(name)) }

func (d hangingDisk) wrap(f log.File, err error) (log.File, error) {
	if err != nil {
		return nil, err
	}
	return hangingFile{f, d.hang}, nil
}

func (d hangingDisk) Rename(from, to string) error {
	d.hang.wait()
	return d.FS.Rename(from, to)
}

func (d hangingDisk) Remove(name string) error {
	d.hang.wait()
	return d.FS.Remove(name)
}

func (d hangingDisk) SyncDir(dir string) error {
	d.hang.wait()
	return d.FS.SyncDir(dir)
}

type hangingFile struct {
	log.File
	hang *hang
}

func (f hangingFile) WriteAt(p []byte, off int64) (int, error) {
	f.hang.wait()
	return f.File.WriteAt(p, off)
}

func (f hangingFile) Truncate(size int64) error {
	f.hang.wait()
	return f.File.Truncate(size)
}

func (f hangingFile) Sync() error {
	f.hang.wait()
	return f.File.Sync()
}
