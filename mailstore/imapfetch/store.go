package imapfetch

import (
	"context"
	"errors"
	"time"

	"posthouse/mailstore"
)

// batchWrite is the storing of new messages in one folder. The other fields are valid once done is closed.
type batchWrite struct {
	folder    *sourceFolder
	downloads []*download
	done      chan struct{}

	uids         []mailstore.UID
	refusedFlags []string
	err          error
}

// startStoring saves the entries of new messages and then appends the messages, in the background. If it succeeds, it owns the
// drafts.
func (p *pass) startStoring(ctx context.Context, f *sourceFolder, downloads []*download) error {
	if err := p.ensureFolder(ctx, f); err != nil {
		return err
	}
	local := f.state.local
	status, err := local.Status()
	if err != nil {
		return err
	}
	messages := make([]mailstore.AppendMessage, len(downloads))
	for i, d := range downloads {
		e := newEntry(f, &d.remoteMessage, d.header, d.sum, d.local)
		e.status, e.home, e.localUID = statusStoring, f.state.id, status.UIDNext
		d.entry = p.state.add(e)
		flags := append(p.state.flags.list(d.flags), d.categories...)
		messages[i] = mailstore.AppendMessage{
			Draft: d.draft, Structure: d.structure, Flags: flags, Received: time.Unix(d.local.date, 0),
		}
	}
	changes, err := p.state.takeChanges()
	if err != nil {
		return err
	}
	w := &batchWrite{folder: f, downloads: downloads, done: make(chan struct{})}
	p.storing = w
	go func() {
		defer close(w.done)
		if w.err = p.state.write(ctx, changes); w.err == nil {
			w.append(ctx, local, messages)
		}
	}()
	return nil
}

func (w *batchWrite) append(ctx context.Context, to *mailstore.Folder, messages []mailstore.AppendMessage) {
	if _, w.uids, w.err = to.Append(ctx, messages); !errors.Is(w.err, mailstore.ErrTooMany) {
		return
	}
	for i := range messages { // the folder has no room for more keywords, and the messages matter more
		var keywords []string
		messages[i].Flags, keywords = splitKeywords(messages[i].Flags)
		w.refusedFlags = append(w.refusedFlags, keywords...)
	}
	_, w.uids, w.err = to.Append(ctx, messages)
}

func splitKeywords(flags []mailstore.Flag) (system []mailstore.Flag, keywords []string) {
	for _, f := range flags {
		if f[0] == '\\' {
			system = append(system, f)
		} else {
			keywords = append(keywords, string(f))
		}
	}
	return system, keywords
}

// finishStoring waits for the write in progress, if there is one.
func (p *pass) finishStoring() error {
	w := p.storing
	if w == nil {
		return nil
	}
	<-w.done
	p.storing = nil
	for i, d := range w.downloads {
		if d.draft.Discard(); w.err != nil {
			continue
		}
		d.entry.status, d.entry.localUID = statusLive, w.uids[i]
		p.state.touch(d.entry)
		p.offer(d.entry)
		p.resolve(w.folder, &d.remoteMessage)
		p.result.Copied++
		p.result.Bytes += d.local.size
		if d.isProtected {
			w.folder.state.Protected.add(d)
		}
	}
	w.folder.refuseFlags(w.refusedFlags)
	p.progress.Copied = p.result.Copied
	if errors.Is(w.err, mailstore.ErrQuota) {
		return ErrFull
	}
	return w.err
}
