package imapfetch

import (
	"cmp"
	"context"
	"slices"
)

const (
	// One request asks for up to batchMessages, and for no further message beyond batchBytes. One batch is stored while the next
	// is downloaded.
	batchMessages = 3 * chunkEntries
	batchBytes    = 4 << 20
	// minHeaderMatchBytes is the size from which a known message is recognized by its header. Smaller ones are downloaded.
	minHeaderMatchBytes = 4 << 10
)

// importArrivals gives every arrival an entry, and stores those that are new.
func (p *pass) importArrivals(ctx context.Context) error {
	if slices.ContainsFunc(p.folders, func(f *sourceFolder) bool { return len(f.arrivals) > 0 }) {
		if err := p.prepareMatcher(); err != nil {
			return err
		}
		defer func() { p.matcher = matcher{} }()
	}
	for _, f := range p.folders {
		p.progress.There += f.imported()
		for i := range f.arrivals {
			if m := &f.arrivals[i]; !p.isAddOnly && !f.all && f.wasImported(m.uid) {
				if err := p.adoptByStamp(f, m); err != nil {
					return err
				}
			}
		}
	}
	// An arrival is postponed if it could adopt a copy that another one may need. Views come last, and get what is nowhere else.
	for round := range 3 {
		for _, f := range p.folders {
			if f.all != (round == 2) {
				continue
			}
			messages := f.arrivals
			if round == 1 {
				messages = f.postponed
			}
			err := p.importFolder(ctx, f, messages, round == 0)
			if bad := p.finishStoring(); bad != nil {
				return cmp.Or(err, bad)
			}
			f.coverMemory()
			if len(messages) > 0 {
				err = cmp.Or(err, p.state.save(ctx))
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// importFolder handles those of the messages that still lack an entry.
func (p *pass) importFolder(ctx context.Context, f *sourceFolder, messages []remoteMessage, mayPostpone bool) error {
	if len(messages) == 0 {
		return nil
	}
	p.progress.Folder, p.progress.Of = f.here, f.known+len(f.arrivals)
	p.progress.Done = p.progress.Of - len(messages)
	p.report(p.progress)
	isDone := func(m remoteMessage) bool { return f.resolved[m.uid] || p.isAddOnly && f.wasImported(m.uid) }
	if err := p.linkByHeader(f, messages, isDone); err != nil {
		return err
	}
	for len(messages) > 0 {
		var batch []remoteMessage
		var tooLarge []failedMessage
		for size := int64(0); len(messages) > 0 && len(batch) < batchMessages && size < batchBytes; messages = messages[1:] {
			switch m := messages[0]; {
			case isDone(m), f.isRefused && p.matcher.byStamp[m.stamp] == nil:
			case m.size == unknown:
				batch, size = append(batch, m), size+batchBytes/32
			case m.size <= p.d.MaxMessage():
				batch, size = append(batch, m), size+m.size
			case !f.wasImported(m.uid) && !(f.all && p.isTooLarge[m.stamp]):
				p.isTooLarge[m.stamp] = true
				tooLarge = append(tooLarge, failedMessage{remoteMessage: m, err: errTooLarge})
			}
		}
		if err := p.leaveOutMessages(f, tooLarge); err != nil {
			return err
		}
		if len(batch) > 0 {
			if err := p.importBatch(ctx, f, batch, mayPostpone); err != nil {
				return err
			}
		}
		p.progress.Done = p.progress.Of - len(messages)
		p.report(p.progress)
	}
	return nil
}

// readHeaders calls handle with those headers that the server returns.
func (p *pass) readHeaders(f *sourceFolder, messages []remoteMessage, attempts int, handle func(*remoteMessage, []byte)) error {
	return p.remote.requestAll(f.selection(), messages, headerOnly, attempts, &textReceiver{limit: maxHeaderBytes, handle: handle})
}

// linkByHeader recognizes known messages by Gmail's ID, or by date, size and header.
func (p *pass) linkByHeader(f *sourceFolder, messages []remoteMessage, isDone func(remoteMessage) bool) error {
	var likely []remoteMessage
	link := func(m *remoteMessage, sum digest) {
		if sum != 0 && p.link(f, m, sum) && !f.all {
			p.progress.There++
		}
	}
	for _, m := range messages {
		switch sum := p.gmailSums[m.gmailID]; {
		case isDone(m):
		case sum != 0:
			link(&m, sum)
		case m.size >= minHeaderMatchBytes && p.matcher.byStamp[m.stamp] != nil:
			likely = append(likely, m)
		}
	}
	return p.readHeaders(f, likely, maxAttempts, func(m *remoteMessage, header []byte) {
		sum := p.matcher.sumByHeader(m.stamp, digestOfBytes(header))
		p.noteSum(m, sum)
		link(m, sum)
	})
}

// importBatch downloads messages, and starts to store those that are new.
func (p *pass) importBatch(ctx context.Context, f *sourceFolder, messages []remoteMessage, mayPostpone bool) error {
	r := &messageReceiver{ctx: ctx, d: p.d, buffer: make([]byte, maxHeaderBytes)}
	var fresh []*download
	defer func() {
		for _, d := range r.downloads {
			d.draft.Discard()
		}
	}()
	hasFailed := func(m remoteMessage) bool { return p.state.failures.has(f.itemID(m.uid)) }
	messages = slices.DeleteFunc(messages, func(m remoteMessage) bool { return p.copyLocally(m, r) })
	failed, downloadErr := p.remote.download(f.selection(), messages, hasFailed, r)
	if err := p.finishStoring(); err != nil {
		return err
	}
	slices.SortFunc(r.downloads, func(a, b *download) int { return cmp.Compare(a.uid, b.uid) })
	for _, d := range r.downloads {
		p.noteSum(&d.remoteMessage, d.sum)
		isNew, err := p.recognize(f, d, mayPostpone)
		if err != nil {
			return err
		}
		if isNew {
			fresh = append(fresh, d)
		}
	}
	if len(fresh) > 0 {
		switch err := p.startStoring(ctx, f, fresh); {
		case isFolderRefused(err):
			p.refuseFolder(f, err)
		case err != nil:
			return err
		default:
			r.downloads = slices.DeleteFunc(r.downloads, func(d *download) bool { return d.entry != nil })
		}
	}
	if downloadErr != nil {
		return downloadErr
	}
	return p.leaveOutMessages(f, append(failed, r.refused...))
}

// recognize gives a download an entry if the mailbox has or had the message.
func (p *pass) recognize(f *sourceFolder, d *download, mayPostpone bool) (isNew bool, err error) {
	m, wasImported := &d.remoteMessage, f.wasImported(d.uid)
	if !p.link(f, m, d.sum) {
		c, isReserved := p.findCopy(f, d)
		if isReserved && mayPostpone {
			f.postponed = append(f.postponed, *m)
			return false, nil
		}
		if c == nil && !wasImported {
			c = p.local.findTwin(d, func(s stamp) bool { return p.matcher.arrivals[s] > 0 })
		}
		switch e := newEntry(f, m, d.header, d.sum, d.local); {
		case c != nil:
			err = p.adopt(f, m, e, c)
		case wasImported: // and deleted by the user
			p.offer(p.state.add(e))
			p.resolve(f, m)
		default:
			return true, nil
		}
	}
	if !wasImported {
		p.progress.There++
	}
	return false, err
}
