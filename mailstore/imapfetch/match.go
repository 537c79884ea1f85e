package imapfetch

import (
	"slices"

	"posthouse/mailstore"
)

// matcher holds what a pass needs to recognize arrivals.
type matcher struct {
	// byStamp and bySum have the entries that an arrival may continue or repeat.
	byStamp map[stamp][]*entry
	bySum   map[digest][]*entry
	hasView bool // the source has labels, or a folder such as All Mail

	// The arrivals whose stamps occur in the local mailbox: how many there are, and how many still lack an entry in each folder.
	arrivals map[stamp]int
	waiting  map[placedStamp]int
}

type placedStamp struct {
	stamp
	folder *mailstore.Folder
}

func (p *pass) prepareMatcher() error {
	x, err := p.index()
	if err != nil {
		return err
	}
	p.matcher = matcher{
		byStamp: map[stamp][]*entry{}, bySum: map[digest][]*entry{}, arrivals: map[stamp]int{}, waiting: map[placedStamp]int{},
		hasView: p.remote.isGmail() || slices.ContainsFunc(p.folders, func(f *sourceFolder) bool { return f.all && len(f.arrivals) > 0 }),
	}
	for e := range p.state.all {
		p.offer(e)
	}
	for _, f := range p.folders {
		for _, a := range f.arrivals {
			if x.has(a.stamp) {
				p.matcher.arrivals[a.stamp]++
				p.matcher.waiting[placedStamp{a.stamp, f.state.local}]++
			}
		}
	}
	return nil
}

// offer makes an entry known to the matcher if an arrival could match it.
func (p *pass) offer(e *entry) {
	if m := &p.matcher; e.status == statusEnded || e.status == statusLive && (e.isGone || m.hasView || p.isInView(e)) {
		m.byStamp[e.listed], m.bySum[e.sum] = append(m.byStamp[e.listed], e), append(m.bySum[e.sum], e)
	}
}

func (p *pass) isInView(e *entry) bool {
	f := p.byID[e.folder]
	return f != nil && f.all
}

// resolve notes that an arrival has an entry now.
func (p *pass) resolve(f *sourceFolder, m *remoteMessage) {
	f.resolved[m.uid] = true
	if key := (placedStamp{m.stamp, f.state.local}); p.matcher.waiting[key] > 0 {
		p.matcher.waiting[key]--
	}
}

// sumByHeader returns the digest of the known message that has a stamp and a header, or 0 unless there is exactly one.
func (m *matcher) sumByHeader(s stamp, header digest) (sum digest) {
	for _, e := range m.byStamp[s] {
		if e.status == statusFree || e.header != header {
			continue
		}
		if sum != 0 && sum != e.sum {
			return 0
		}
		sum = e.sum
	}
	return sum
}

// link reports whether an arrival is a known message in a new place, and if so records that.
func (p *pass) link(f *sourceFolder, m *remoteMessage, sum digest) bool {
	candidates := p.matcher.bySum[sum]
	first := func(fits func(*entry) bool) *entry {
		if i := slices.IndexFunc(candidates, fits); i >= 0 {
			return candidates[i]
		}
		return nil
	}
	id := f.state.id
	if f.all {
		if e := first(func(e *entry) bool { return e.status == statusLive && e.folder != id && (!e.isGone || p.isAddOnly) }); e != nil {
			p.state.add(entry{status: statusShadow, folder: id, validity: f.status.Validity, uid: m.uid, listed: m.stamp, sum: sum, flags: m.flags})
			p.resolve(f, m)
			return true
		}
	}
	e := first(func(e *entry) bool { return e.isGone && e.folder == id })
	if e == nil && !p.isAddOnly {
		e = first(func(e *entry) bool { return e.isGone })
	}
	if e == nil && !p.isAddOnly && !f.all {
		// An archived message has been given a label.
		if e = first(func(e *entry) bool { return e.status == statusLive && p.isInView(e) }); e != nil {
			p.state.add(entry{status: statusShadow, folder: e.folder, validity: e.validity, uid: e.uid, listed: e.listed, sum: sum, flags: e.flags})
		}
	}
	if e == nil && !p.isAddOnly {
		// If the user has emptied DeletedFolder, a message that returns is imported again.
		e = first(func(e *entry) bool {
			return e.status == statusEnded && (e.home != parkingFolder || p.local.find(e) != nil)
		})
	}
	if e == nil {
		return false
	}
	e.status, e.isGone, e.folder, e.validity, e.uid, e.listed, e.flags = statusLive, false, id, f.status.Validity, m.uid, m.stamp, m.flags
	p.state.touch(e)
	p.resolve(f, m)
	return true
}

// newEntry returns an entry for an arrival, without a local copy.
func newEntry(f *sourceFolder, m *remoteMessage, header, sum digest, local stamp) entry {
	return entry{
		status: statusLive, folder: f.state.id, validity: f.status.Validity, uid: m.uid, listed: m.stamp, header: header, sum: sum,
		flags: m.flags, applied: m.flags, local: local, localSum: sum,
	}
}

// adoptByStamp adopts what an older release has imported without downloading it, if the date and size leave no doubt.
func (p *pass) adoptByStamp(f *sourceFolder, m *remoteMessage) error {
	if p.matcher.arrivals[m.stamp] != 1 || len(p.local.entriesWith(m.stamp)) > 0 {
		return nil
	}
	copies := p.local.unowned(m.stamp)
	if len(copies) == 0 || slices.ContainsFunc(copies, func(c *localCopy) bool { return c.digest() != copies[0].digest() }) {
		return nil
	}
	c := copies[max(slices.IndexFunc(copies, func(c *localCopy) bool { return c.folder == f.state.local }), 0)]
	message, err := c.message()
	if err != nil || c.digest() == 0 {
		return nil
	}
	return p.adopt(f, m, newEntry(f, m, headerDigest(message.Body, message.Structure), c.sum, c.stamp), c)
}

// findCopy returns a local copy of a download that belongs to no entry. isReserved means that another arrival has a better claim.
func (p *pass) findCopy(f *sourceFolder, d *download) (found *localCopy, isReserved bool) {
	if !p.local.has(d.local) {
		return nil, false
	}
	// If the message has an entry already, a further copy in some other folder is the user's own.
	isAnywhere := f.all || f.wasImported(d.uid) ||
		!p.isAddOnly && !slices.ContainsFunc(p.local.entriesWith(d.local), func(e *entry) bool { return e.localSum == d.sum })
	for _, c := range p.local.unowned(d.local) {
		if c.folder != f.state.local && !isAnywhere || c.digest() != d.sum {
			continue
		}
		if c.folder == f.state.local {
			return c, false
		}
		if isClaimed := p.matcher.waiting[placedStamp{d.local, c.folder}] > 0; found == nil || isReserved && !isClaimed {
			found, isReserved = c, isClaimed
		}
	}
	return found, isReserved
}

// adopt makes an existing message the local copy of an arrival.
func (p *pass) adopt(f *sourceFolder, m *remoteMessage, e entry, c *localCopy) error {
	e.local, e.localSum, e.localUID = c.stamp, c.digest(), c.uid
	switch inbox := p.folders[0]; {
	case c.folder == nil:
	case c.folder == f.state.local:
		e.home = f.state.id
	case inbox.name == "INBOX" && c.folder == inbox.state.local && !f.wasImported(m.uid):
		e.home = inbox.state.id // it has been filed at the source, but not here
	}
	switch {
	case e.localSum != e.sum: // both deliveries began without flags
		e.applied = 0
	case e.home != noFolder:
		// Flags that have never changed here are the source's earlier ones. Otherwise the local flags win.
		isOriginal, err := c.folder.HasOriginalFlags(c.uid)
		if err != nil {
			return err
		}
		if infos, err := c.folder.Infos([]mailstore.UID{c.uid}); err == nil && len(infos) == 1 && isOriginal {
			e.applied = p.state.flags.of(withoutCategories(c.folder, infos[0]))
		}
	}
	c.owner = p.state.add(e)
	p.local.copyOf[c.owner] = c
	p.offer(c.owner)
	p.resolve(f, m)
	return nil
}
