package imapfetch

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sort"

	"posthouse/mailstore"
	"posthouse/mailstore/mime"
	"posthouse/transport"
)

// localCopy is a message in the local mailbox.
type localCopy struct {
	stamp
	folder  *mailstore.Folder         // nil if the message is deleted but recoverable
	deleted *mailstore.DeletedMessage // set instead
	owner   *entry                    // valid once the stamp is resolved
	sum     digest                    // 0 until it is needed
	uid     mailstore.UID
}

func (c *localCopy) message() (*mailstore.Message, error) {
	if c.deleted != nil {
		return c.deleted.Message()
	}
	return c.folder.Message(c.uid)
}

// digest returns the digest of the message, or 0 if it cannot be read.
func (c *localCopy) digest() digest {
	if c.sum == 0 {
		if m, err := c.message(); err == nil {
			c.sum = digestOf(m.Body, 0, m.Body.Size())
		}
	}
	return c.sum
}

func newDigest(sum []byte) digest { return digest(binary.BigEndian.Uint64(sum)) }

func digestOfBytes(b []byte) digest {
	sum := sha256.Sum256(b)
	return newDigest(sum[:])
}

// digestOf returns the digest of a range of bytes, or 0 if they cannot be read.
func digestOf(body transport.Body, from, to int64) digest {
	r, err := body.Open()
	if err != nil {
		return 0
	}
	defer r.Close()
	h := sha256.New()
	if _, err := io.CopyBuffer(h, io.NewSectionReader(r, from, to-from), make([]byte, min(to-from+1, 32<<10))); err != nil {
		return 0
	}
	return newDigest(h.Sum(nil))
}

// headerDigest returns the digest of what a server returns for BODY[HEADER].
func headerDigest(body transport.Body, s *mime.Structure) digest {
	return digestOf(body, 0, min(s.Root.Body, maxHeaderBytes))
}

// localIndex is a snapshot of the local mailbox that pairs entries with their copies. It reads only the messages that it is
// asked about.
type localIndex struct {
	state    *state
	copies   []localCopy // by stamp
	entries  []*entry    // by local stamp
	stamps   []stamp     // of entries
	resolved map[stamp]bool
	copyOf   map[*entry]*localCopy

	// twins has the copies without an entry that were received on the days in twinDays, by twinKey.
	twins    map[digest][]*localCopy
	twinDays map[int64]bool
}

func compareStamps(a, b stamp) int {
	if a.date != b.date {
		return cmp.Compare(a.date, b.date)
	}
	return cmp.Compare(a.size, b.size)
}

func newLocalIndex(mailbox *mailstore.Mailbox, s *state) (*localIndex, error) {
	count, _ := mailbox.Usage()
	x := &localIndex{
		state: s, copies: make([]localCopy, 0, count), resolved: map[stamp]bool{}, copyOf: map[*entry]*localCopy{},
		twins: map[digest][]*localCopy{}, twinDays: map[int64]bool{},
	}
	page := make([]mailstore.Info, 1024)
	for _, info := range mailbox.Folders() {
		if err := x.addFolder(mailbox, info.Name, page); err != nil && !errors.Is(err, mailstore.ErrNoFolder) {
			return nil, err
		}
	}
	deleted, err := mailbox.Deleted()
	if err != nil {
		return nil, err
	}
	for i := range deleted {
		d := &deleted[i]
		x.copies = append(x.copies, localCopy{stamp: stamp{d.Info.Received.Unix(), d.Info.Size}, deleted: d})
	}
	slices.SortFunc(x.copies, func(a, b localCopy) int { return cmp.Or(compareStamps(a.stamp, b.stamp), cmp.Compare(a.uid, b.uid)) })
	for e := range s.all {
		if e.status != statusShadow {
			x.entries = append(x.entries, e)
		}
	}
	slices.SortStableFunc(x.entries, func(a, b *entry) int { return compareStamps(a.local, b.local) })
	x.stamps = make([]stamp, len(x.entries))
	for i, e := range x.entries {
		x.stamps[i] = e.local
	}
	return x, nil
}

func (x *localIndex) addFolder(mailbox *mailstore.Mailbox, name string, page []mailstore.Info) error {
	f, err := mailbox.Folder(name)
	if err != nil {
		return err
	}
	if status, err := f.Status(); err != nil || status.Messages == 0 {
		return err // listing would load the folder, and then all that is imported into it would stay in memory
	}
	for next := mailstore.UID(1); ; {
		infos, err := f.ListFrom(next, page)
		if err != nil || len(infos) == 0 {
			return err
		}
		for i := range infos {
			x.copies = append(x.copies, localCopy{stamp: stamp{infos[i].Received.Unix(), infos[i].Size}, folder: f, uid: infos[i].UID})
		}
		next = infos[len(infos)-1].UID + 1
	}
}

// copiesBetween returns the copies whose stamps are in a range that includes both ends.
func (x *localIndex) copiesBetween(first, last stamp) []localCopy {
	from := sort.Search(len(x.copies), func(i int) bool { return compareStamps(x.copies[i].stamp, first) >= 0 })
	to := sort.Search(len(x.copies), func(i int) bool { return compareStamps(x.copies[i].stamp, last) > 0 })
	return x.copies[from:to]
}

func (x *localIndex) has(s stamp) bool { return len(x.copiesBetween(s, s)) > 0 }

// entriesWith returns the entries that had a local stamp when the index was built. Some may have been dropped since.
func (x *localIndex) entriesWith(s stamp) []*entry {
	from, _ := slices.BinarySearchFunc(x.stamps, s, compareStamps)
	to := from + sort.Search(len(x.stamps)-from, func(i int) bool { return x.stamps[from+i] != s })
	return x.entries[from:to]
}

// resolve returns the copies with a stamp, after giving each entry with that stamp its own copy if there is one.
func (x *localIndex) resolve(s stamp) []localCopy {
	copies := x.copiesBetween(s, s)
	if len(copies) == 0 || x.resolved[s] {
		return copies
	}
	x.resolved[s] = true
	entries := x.entriesWith(s)
	isIn := func(c *localCopy, id folderID) bool {
		return c.folder != nil && id != noFolder && c.folder == x.state.folders[id].local
	}
	isUntouched := func(e *entry, c *localCopy) bool { return c.uid == e.localUID && isIn(c, e.home) }
	switch {
	case len(entries) == 0:
		return copies
	case len(entries) == 1 && len(copies) == 1 && entries[0].status != statusStoring && isUntouched(entries[0], &copies[0]):
		copies[0].sum = entries[0].localSum
	}
	bySum := map[digest][]*localCopy{}
	for i := range copies {
		sum := copies[i].digest()
		bySum[sum] = append(bySum[sum], &copies[i])
	}
	// Among identical copies, the entries with the best evidence choose first.
	for _, fits := range [...]func(*entry, *localCopy) bool{
		isUntouched,
		func(e *entry, c *localCopy) bool { return isIn(c, e.home) },
		func(e *entry, c *localCopy) bool { return isIn(c, e.folder) },
		func(e *entry, c *localCopy) bool { return c.folder != nil && e.status == statusLive },
		func(_ *entry, c *localCopy) bool { return c.folder != nil },
		func(e *entry, _ *localCopy) bool { return e.status != statusStoring },
		func(*entry, *localCopy) bool { return true },
	} {
		for _, e := range entries {
			if e.status == statusFree || x.copyOf[e] != nil {
				continue
			}
			same := bySum[e.localSum]
			if i := slices.IndexFunc(same, func(c *localCopy) bool { return c.owner == nil && fits(e, c) }); i >= 0 {
				same[i].owner, x.copyOf[e] = e, same[i]
			}
		}
	}
	return copies
}

// find returns the local copy of an entry, or nil if no folder has it.
func (x *localIndex) find(e *entry) *localCopy {
	x.resolve(e.local)
	if c := x.copyOf[e]; c != nil && c.folder != nil {
		return c
	}
	return nil
}

// unowned returns the copies in folders that have a stamp and belong to no entry.
func (x *localIndex) unowned(s stamp) (out []*localCopy) {
	copies := x.resolve(s)
	for i := range copies {
		if c := &copies[i]; c.owner == nil && c.folder != nil {
			out = append(out, c)
		}
	}
	return out
}

const (
	secondsPerDay = 24 * 60 * 60
	// twinWindowDays is how far apart two servers can receive one message: a queue gives up after about five days.
	twinWindowDays = 5
)

// twinKey is equal for two deliveries of one message. It is 0 for a message that has no Message-ID or was never delivered,
// such as the copy in Sent of a message to oneself.
func twinKey(s *mime.Structure) digest {
	e := &s.Envelope
	if e.MessageID == "" || s.Received == 0 {
		return 0
	}
	return digestOfBytes(fmt.Appendf(nil, "%q %q %d %q %q %q", e.MessageID, e.Subject, e.Date.Unix(), e.From, e.To, e.Cc))
}

// findTwin returns a copy without an entry that is another delivery of a message: the envelope fields and the body are the
// same, and the trace fields differ. It ignores the copies for which isReserved is true.
func (x *localIndex) findTwin(d *download, isReserved func(stamp) bool) *localCopy {
	body, s, today := d.draft, d.structure, d.local.date/secondsPerDay
	if len(x.copiesBetween(stamp{(today - twinWindowDays) * secondsPerDay, 0}, stamp{(today + twinWindowDays + 1) * secondsPerDay, 0})) == 0 {
		return nil
	}
	key := twinKey(s)
	if key == 0 {
		return nil
	}
	for day := today - twinWindowDays; day <= today+twinWindowDays; day++ {
		if !x.twinDays[day] {
			x.twinDays[day] = true
			x.loadTwins(day, isReserved)
		}
	}
	for _, c := range x.twins[key] {
		if c.owner != nil {
			continue
		}
		m, err := c.message()
		if err != nil || c.digest() == 0 || c.digest() == d.sum {
			continue
		}
		if sum := digestOf(body, s.Root.Body, body.Size()); sum != 0 && sum == digestOf(m.Body, m.Structure.Root.Body, m.Body.Size()) {
			return c
		}
	}
	return nil
}

func (x *localIndex) loadTwins(day int64, isReserved func(stamp) bool) {
	copies := x.copiesBetween(stamp{day * secondsPerDay, 0}, stamp{(day + 1) * secondsPerDay, -1})
	for i := range copies {
		c := &copies[i]
		if len(x.entriesWith(c.stamp)) > 0 || isReserved(c.stamp) {
			continue
		}
		if m, err := c.message(); err == nil {
			if key := twinKey(m.Structure); key != 0 {
				x.twins[key] = append(x.twins[key], c)
			}
		}
	}
}
