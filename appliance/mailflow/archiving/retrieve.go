package archiving

import (
	"context"
	"encoding/binary"
	"net"
	"path/filepath"
	"time"

	"posthouse/appliance/core/placement"
	"posthouse/mesh"
	"posthouse/transport/archive"
	"posthouse/transport/link"
)

// An archive outlives the machines that store it. A restored office retrieves its own from the copies, and the candidates
// that keep the archive of a former office complete their copies from each other. What no other office stores goes into
// the backup.

// copyService serves this office's copy of an archive. A stream begins with the ID of the archive's office (8 bytes,
// big-endian) and continues as archive.Service does.
const copyService = "archive-copy/1"

// retrieval is the transfer of one archive's missing records from one candidate. It is needed once in each epoch.
type retrieval struct {
	of, from mesh.NodeID
	epoch    uint64
}

func (a *Archives) serveCopy(_ context.Context, c *link.Conn) error {
	defer c.Close()
	var id uint64
	if err := binary.Read(c, binary.BigEndian, &id); err != nil {
		return err
	}
	if of := mesh.NodeID(id); of == c.Peer() || a.Offices.IsCandidate(c.Peer()) {
		return archive.ServeCopy(c, a.Env.Disk, a.copyDir(of))
	}
	return nil
}

// pendingRetrievals returns the retrievals that have not succeeded since the start. Every candidate is asked, because the
// offices that keep a copy change with the priorities.
func (a *Archives) pendingRetrievals() (pending []retrieval) {
	epoch, err := a.Store.Rows().Epoch()
	self, members := a.Offices.Self(), a.state.Members()
	for _, of := range a.state.Nodes() {
		if isWanted := of.ID == self && (epoch != 0 || err != nil) || !of.Member() && a.keeps(of.ID); !isWanted {
			continue
		}
		for _, from := range members {
			r := retrieval{of.ID, from.ID, epoch}
			if _, isDone := a.retrieved.Load(r); !isDone && placement.CanKeepCopies(a.state, from) && from.ID != self {
				pending = append(pending, r)
			}
		}
	}
	return pending
}

// retrieve performs the pending retrievals. One that is interrupted resumes at the same byte.
func (a *Archives) retrieve(ctx context.Context) (next time.Duration, _ error) {
	for _, r := range a.pendingRetrievals() {
		if !a.Offices.IsReachable(r.from) || a.Store.Journal().Full() {
			continue
		}
		if err := a.retrieveOne(ctx, r); err == nil {
			a.retrieved.Store(r, true)
		} else if ctx.Err() == nil {
			a.Log.Debug("cannot retrieve archived mail yet", "peer", a.state.NodeName(r.from), "err", err)
		}
	}
	return retrieveEvery, nil
}

// retrieveEvery is short because the removal of a candidate waits for the retrievals from it.
const retrieveEvery = 10 * time.Second

func (a *Archives) retrieveOne(ctx context.Context, r retrieval) (err error) {
	ctx, cancel := context.WithTimeout(ctx, copyTurn)
	defer cancel()
	class := link.Control // for the list of files, which is usually all that is needed
	dial := func(ctx context.Context) (net.Conn, error) {
		c, err := a.Offices.Dial(ctx, r.from, copyService, class)
		if class = link.Copy; err != nil {
			return nil, err
		}
		if err := binary.Write(c, binary.BigEndian, uint64(r.of)); err != nil {
			c.Close()
			return nil, err
		}
		return c, nil
	}
	if r.of == a.Offices.Self() {
		return a.own.Retrieve(ctx, dial)
	}
	a.whileCopying(func() { err = archive.CompleteCopy(ctx, a.Env.Disk, a.copyDir(r.of), dial) })
	return err
}

// HasKeeper reports whether another office keeps a copy of this office's archive.
func (a *Archives) HasKeeper() bool { return len(a.keepers(a.Offices.Self())) > 0 }

// Dirs returns the directories, relative to the data directory, of this office's archive and its copies of the archives
// that no other backup has: those of former offices and of relay servers.
func (a *Archives) Dirs() []string {
	dirs := []string{filepath.Base(a.dir())}
	for _, of := range a.storedCopies() {
		if x, ok := a.state.Node(of); !ok || !x.Member() || a.state.IsRelay(of) {
			dirs = append(dirs, filepath.Join("archive-copies", of.String()))
		}
	}
	return dirs
}

// Seal ends the current file of this office's archive, so that a backup has to store its records only once.
func (a *Archives) Seal() error { return a.own.Seal() }
