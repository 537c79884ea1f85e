package compose

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"math"
	"slices"
	"time"

	"posthouse/appliance/mailflow/content"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mesh/panics"
)

// maxReplaced limits Saved.Replaced.
const maxReplaced = 10

// saveGracePeriod leaves a busy disk time to sync a draft whose request was canceled.
const saveGracePeriod = 10 * time.Second

// sources opens the stored files of a draft. It reads the structure of each message once.
type sources struct {
	messages map[access.Ref]*content.Content // nil for a message that is gone
	files    []File                          // those that exist, inline images first
	parts    []*content.Part                 // for each of files
	missing  []File
	taken    int // how many of files next has returned
	reader   io.Closer
}

func openSources(ctx context.Context, mail access.Mail, files []File) (*sources, error) {
	s := &sources{messages: map[access.Ref]*content.Content{}}
	images := slices.DeleteFunc(slices.Clone(files), func(f File) bool { return !f.IsInline() })
	for _, f := range append(images, slices.DeleteFunc(slices.Clone(files), File.IsInline)...) {
		c, ok := s.messages[f.Message]
		if !ok && mail != nil && f.Message.ID.UID != 0 {
			m, err := loadMessage(ctx, mail, f.Message)
			if err == nil {
				c, err = content.LoadIndex(ctx, mail, m)
			}
			if err != nil && !isGone(err) {
				s.close()
				return nil, err
			}
			s.messages[f.Message] = c
		}
		var p *content.Part
		if c != nil && f.Part != "" {
			p = c.Find(f.Part)
		} else if c != nil {
			p = c.FindImage(cmp.Or(f.ContentID, f.findImage))
		}
		if p == nil {
			s.missing = append(s.missing, f)
		} else {
			s.files, s.parts = append(s.files, f), append(s.parts, p)
		}
	}
	return s, nil
}

// next implements Uploads.
func (s *sources) next() (*Upload, error) {
	s.closeReader()
	if s.taken == len(s.files) {
		return nil, nil
	}
	f, p := s.files[s.taken], s.parts[s.taken]
	s.taken++
	r, err := p.Open()
	if err != nil {
		return nil, err
	}
	s.reader = r
	u := &Upload{Name: p.Name, Type: p.ContentType(), ContentID: f.ContentID, Content: r}
	if p.IsMessage() {
		if isBinary, err := needsEncoding(r); err != nil {
			return nil, err
		} else if isBinary { // an attached message cannot be encoded, but a file of the same name can
			u.Type = "application/octet-stream"
		}
	}
	if p == s.messages[f.Message].Original() {
		u.Content, err = withoutBcc(r)
	}
	return u, err
}

func (s *sources) closeReader() {
	if s.reader != nil {
		s.reader.Close()
		s.reader = nil
	}
}

func (s *sources) close() {
	s.closeReader()
	for _, c := range s.messages {
		if c != nil {
			c.Close()
		}
	}
}

// fileMerger supplies the files of a message in order: stored images, new images, stored attachments, new attachments.
type fileMerger struct {
	stored  *sources
	uploads Uploads // nil after the last one
	pending *Upload // read, but not yet supplied
	// onUpload is called before an upload is supplied.
	onUpload func(*Upload)
	keys     []string        // of the files supplied so far; "" for an upload
	images   map[string]bool // their Content-IDs
}

func (m *fileMerger) next() (*Upload, error) {
	hasStored := m.stored.taken < len(m.stored.files)
	if !hasStored || !m.stored.files[m.stored.taken].IsInline() {
		if err := m.readUpload(); err != nil {
			return nil, err
		}
	}
	u, key := m.pending, ""
	if u != nil && (u.ContentID != "" || !hasStored) {
		m.pending = nil
		m.onUpload(u)
	} else if hasStored {
		key = m.stored.files[m.stored.taken].Key
		var err error
		if u, err = m.stored.next(); err != nil {
			return nil, err
		}
	}
	if u != nil {
		m.keys, m.images[u.ContentID] = append(m.keys, key), true
	}
	return u, nil
}

// readUpload fills pending. It skips images that the draft already has, which a repeated request sends again.
func (m *fileMerger) readUpload() (err error) {
	for m.pending == nil && m.uploads != nil {
		if m.pending, err = m.uploads(); err != nil {
			return err
		}
		if m.pending == nil {
			m.uploads = nil
		} else if id := m.pending.ContentID; id != "" && m.images[id] {
			m.pending = nil
		}
	}
	return nil
}

// write stores r as a message in place of another, adds the uploads, and updates r, but not its row.
// It leaves out the files that no longer exist and returns their names. After an error r is unchanged.
func (s *Store) write(ctx context.Context, a *Account, r *Saved, replaces access.ID, uploads Uploads) (missing []string, err error) {
	stored, err := openSources(ctx, a.Mail, r.Draft.Files)
	if err != nil {
		return nil, err
	}
	defer stored.close()
	// Only uploads are refused for their size. A draft that is too large already must remain editable.
	e := &encoder{draft: &r.Draft, date: s.d.Now(), maxBytes: math.MaxInt64, mayAttach: uploads != nil || len(r.Draft.Attachments()) > 0}
	var lastUpload string
	merger := &fileMerger{stored: stored, uploads: uploads, images: map[string]bool{}}
	merger.onUpload = func(u *Upload) { e.maxBytes, lastUpload = s.d.MaxMessageBytes(), u.Name }
	e.uploads = merger.next
	var id access.ID
	err = pipe(s.d.Log, e.encode, func(message io.Reader) (err error) {
		id, err = a.saveMessage(ctx, message, replaces)
		return err
	})
	if tooLarge, ok := errors.AsType[*TooLargeError](err); ok {
		tooLarge.Name = lastUpload
	}
	if err != nil {
		return nil, err
	}
	for i := range e.files {
		e.files[i].Key = merger.keys[i]
	}
	for _, f := range stored.missing {
		if id := cmp.Or(f.ContentID, f.findImage); id == "" {
			missing = append(missing, cmp.Or(f.Name, f.Key))
		} else if !merger.images[id] { // it was not among the uploads either
			missing = append(missing, "")
		}
	}
	a.setMessage(ctx, r, id, e.files)
	return missing, nil
}

// saveMessage stores a draft's message. If the user has lost access to its shared mailbox, it goes to their own.
func (a *Account) saveMessage(ctx context.Context, message io.Reader, replaces access.ID) (access.ID, error) {
	if _, ok := a.Shared[replaces.SharedNumber]; !ok && replaces.SharedNumber != 0 {
		replaces = access.ID{}
	}
	flags := []mailstore.Flag{mailstore.Seen, mailstore.Draft}
	if by := sharing.WrittenBy.Flag(a.Address); by != "" && replaces.SharedNumber != 0 {
		flags = append(flags, by)
	}
	ctx, cancel := withGracePeriod(ctx)
	defer cancel()
	return a.Mail.SaveDraft(ctx, access.NewMessage{Content: message, Flags: flags}, replaces)
}

// withGracePeriod returns a context that ends some time after ctx. A canceled SaveDraft may still replace
// the message, which without its row would look like another client's work and cause a conflict.
func withGracePeriod(ctx context.Context) (context.Context, context.CancelFunc) {
	extended, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(saveGracePeriod, cancel) })
	return extended, func() { stop(); cancel() }
}

// setMessage records that r and its files are now stored in the given message.
func (a *Account) setMessage(ctx context.Context, r *Saved, id access.ID, files []File) {
	if r.Message.ID.UID != 0 {
		r.Replaced = append(slices.Clone(r.Replaced[max(0, len(r.Replaced)-maxReplaced+1):]), r.Message.ID)
	}
	r.Message, r.HasUnwrittenChanges = access.Ref{ID: id}, false
	// Without the stable ID the draft still works. It only counts as another client's after a move.
	if found, _ := a.Mail.Messages(context.WithoutCancel(ctx), []access.ID{id}); len(found) == 1 {
		r.Message = found[0].Ref()
	}
	for i := range files {
		files[i].Message, files[i].Key = r.Message, cmp.Or(files[i].Key, fileKey(id, files[i].Part))
	}
	r.Draft.Files = files
}

// pipe runs produce and consume concurrently and waits for both. An error of produce takes precedence.
func pipe(log *slog.Logger, produce func(io.Writer) error, consume func(io.Reader) error) error {
	r, w := io.Pipe()
	produced := make(chan error, 1)
	go func() {
		err := panics.Catch(log, "message encoding", func() error { return produce(w) })
		w.CloseWithError(err)
		produced <- err
	}()
	err := consume(r)
	r.Close()
	if first := <-produced; first != nil && !errors.Is(first, io.ErrClosedPipe) {
		return first
	}
	return err
}
