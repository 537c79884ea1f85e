package filetransfer

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/laststatus"
	"posthouse/appliance/core/part"
	"posthouse/appliance/data/filetransfer/archive"
	"posthouse/appliance/data/filetransfer/handoff"
	"posthouse/appliance/data/filetransfer/pst"
	"posthouse/mailstore"
	"posthouse/mailstore/log"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/panics"
)

const (
	concurrentImports = 2
	// idleTimeout ends an upload or export whose client has gone. It is longer than homeTimeout.
	idleTimeout = 3 * time.Minute
	// maxStoredItems limits each list of a stored result.
	maxStoredItems = 100
)

// results holds the finished imports for the time after a restart. Service.mu guards its changes.
var results = laststatus.Recent[mesh.MailboxID, apitypes.FileImport]{Name: "file-imports", Limit: 50, Lifetime: 30 * 24 * time.Hour}

// importJob is one upload and its import. A goroutine owns the file from start to end.
type importJob struct {
	confirmed chan importTarget // has room for the one confirmation of a preview
	chunks    chan chunkRequest
	stop      context.CancelCauseFunc
	done      chan struct{}
	// local is the file that is read in place, or nil for an upload.
	local      *os.File
	localBytes int64

	state apitypes.FileImport // guarded by Service.mu
}

// importTarget is the account that a request imports into.
type importTarget struct {
	user              *domain.User
	box               *mailstore.Mailbox
	isByAdministrator bool
}

type chunkRequest struct {
	apitypes.FileChunk
	result chan error
}

// removeOldUploads deletes the files of imports that a restart interrupted, and marks those as failed. An upload is named by mailbox.
func (s *Service) removeOldUploads() {
	files, _ := s.h.Env.Disk.ReadDir(s.uploadDir) // it is created for the first upload
	for _, f := range files {
		var m mesh.MailboxID
		if m.UnmarshalText([]byte(f.Name)) == nil {
			s.mu.Lock()
			s.storeResult(m, apitypes.FileImport{State: apitypes.FileImportFailed, Error: errRestarted.Text})
			s.mu.Unlock()
		}
		if err := s.h.Env.Disk.Remove(filepath.Join(s.uploadDir, f.Name)); err != nil {
			s.h.Log.Warn("cannot remove an old upload", "err", err)
		}
	}
}

// storeResult stores the result of an import. The caller holds s.mu.
func (s *Service) storeResult(m mesh.MailboxID, result apitypes.FileImport) {
	results.Put(s.h.LastStatus, s.h.Now(), m, shortened(result))
}

func shortened(result apitypes.FileImport) apitypes.FileImport {
	result.Folders = result.Folders[:min(len(result.Folders), maxStoredItems)]
	result.Replaced = result.Replaced[:min(len(result.Replaced), maxStoredItems)]
	result.LeftOut = result.LeftOut[:min(len(result.LeftOut), maxStoredItems)]
	return result
}

func (s *Service) importState(m mesh.MailboxID) apitypes.FileImport {
	s.mu.Lock()
	defer s.mu.Unlock()

	j := s.imports[m]
	if j == nil {
		return results.All(s.h.LastStatus, s.h.Now())[m]
	}

	state := j.state
	state.LeftOut = slices.Clip(state.LeftOut)
	return state
}

// checkSize refuses data of which the mailbox or the disk could hold only a small part. Before it is stored, the disk will receive
// pending more bytes, or be relieved of that many if the number is negative.
func (s *Service) checkSize(box *mailstore.Mailbox, size, pending int64) error {
	const calendarBytes = 256 << 20 // calendars and contacts do not count toward the quota
	if quota := box.Quota(); quota > 0 && (size-calendarBytes)/2 > quota {
		return errTooLarge
	} else if s.freeBytes()-pending < size {
		return errNoSpace
	}
	return nil
}

// checkUpload is checkSize for an upload. The size of a PST file says little about its mail, so only the disk limits it.
func (s *Service) checkUpload(box *mailstore.Mailbox, size, pending int64, isPST bool) error {
	if !isPST {
		return s.checkSize(box, size, pending)
	}
	if s.freeBytes()-pending < size {
		return errNoSpace
	}
	return nil
}

// checkSpaceForMail returns an error unless the disk can hold as much of the new mail as the quota admits.
func (s *Service) checkSpaceForMail(box *mailstore.Mailbox, newBytes int64) error {
	if quota := box.Quota(); quota > 0 {
		_, usedBytes := box.Usage()
		newBytes = min(newBytes, quota-usedBytes)
	}
	if s.freeBytes() < newBytes {
		return errNoSpaceForMail
	}
	return nil
}

// receiveLocalFile returns nil unless the command line on this machine has offered a file. Otherwise, an upload follows.
func (s *Service) receiveLocalFile(ctx context.Context, ticket string) (*os.File, int64) {
	isLocal := apitypes.ActorFromContext(ctx).Name == apitypes.LocalActor && api.PeerFromContext(ctx) == 0
	if ticket == "" || !isLocal {
		return nil, 0
	}
	file, size, err := handoff.Receive(ticket)
	if err != nil {
		s.h.Log.Info("cannot read a file in place", "err", err)
	}
	return file, size
}

// startImport prepares for an upload. It replaces an unfinished one, whose client has probably gone, and a preview.
func (s *Service) startImport(ctx context.Context, u *domain.User, r apitypes.FileImportRequest) (none apitypes.FileImport, err error) {
	select {
	case <-s.ready:
	case <-ctx.Done():
		return none, ctx.Err()
	}
	if r.Folder != "" {
		if r.Folder, err = mailstore.FolderName(r.Folder); err != nil {
			return none, errFolder
		}
	}
	box, err := s.openMailbox(u)
	to := importTarget{u, box, apitypes.ActorFromContext(ctx).Role != ""}
	if err != nil {
		return none, err
	} else if r.PreviewID != "" {
		return s.confirmPreview(to, r)
	} else if report, isFinished := s.findFinished(u.Mailbox, r.Key); isFinished {
		return report, nil
	} else if state := s.importState(u.Mailbox).State; state == apitypes.FileImportUploading || state == apitypes.FileImportPreviewed {
		if err := s.stopImport(ctx, u.Mailbox, errUpload); err != nil {
			return none, err
		}
	}

	j := &importJob{confirmed: make(chan importTarget, 1), chunks: make(chan chunkRequest), done: make(chan struct{})}
	j.local, j.localBytes = s.receiveLocalFile(ctx, r.Handoff)
	if j.local == nil {
		if err := s.checkUpload(box, r.Size, r.Size, strings.EqualFold(filepath.Ext(r.Name), ".pst")); err != nil {
			return none, err
		}
	}
	state, err := s.startJob(j, to, r)
	if err != nil && j.local != nil {
		j.local.Close()
	}
	return state, err
}

func (s *Service) startJob(j *importJob, to importTarget, r apitypes.FileImportRequest) (none apitypes.FileImport, err error) {
	u := to.user
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return none, errRestarted
	} else if j := s.imports[u.Mailbox]; j != nil && (j.state.IsActive() || j.state.State == apitypes.FileImportPreviewed) {
		return none, errBusy
	}
	r.Name = shorten(r.Name)
	ctx, stop := context.WithCancelCause(s.ctx)
	j.stop = stop
	j.state = apitypes.FileImport{ID: rand.Text(), Name: r.Name, State: apitypes.FileImportUploading, IsPreview: r.IsPreview}
	if j.local != nil {
		j.state.State = apitypes.FileImportRunning
	}
	s.imports[u.Mailbox] = j
	results.Delete(s.h.LastStatus, u.Mailbox)
	s.wg.Go(func() {
		defer close(j.done)
		defer stop(nil)
		state, failure := apitypes.FileImportDone, ""
		if err := panics.Catch(s.h.Log, "file import", func() error { return s.runImport(ctx, j, to, r) }); err != nil {
			if ctx.Err() != nil {
				err = context.Cause(ctx)
			}
			state, failure = apitypes.FileImportFailed, s.explain(u, err).Text
		}
		s.update(j, func(f *apitypes.FileImport) {
			if f.State == apitypes.FileImportPreviewed { // it was canceled, replaced or has expired
				*f = apitypes.FileImport{ID: f.ID, Name: f.Name, IsPreview: true}
			}
			if !f.IsPreview || context.Cause(ctx) != errStopped {
				f.State, f.Error = state, failure
			}
			if !f.IsPreview {
				s.storeResult(u.Mailbox, *f)
			}
		})
	})
	return j.state, nil
}

func (s *Service) update(j *importJob, change func(*apitypes.FileImport)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&j.state)
}

// withFile creates a file in the directory of uploads, calls use, and deletes the file.
func (s *Service) withFile(name string, use func(log.File) error) error {
	name = filepath.Join(s.uploadDir, name)
	if err := s.h.Env.Disk.MkdirAll(s.uploadDir); err != nil {
		return err
	}
	file, err := s.h.Env.Disk.Create(name)
	if err != nil {
		return err
	}
	defer func() {
		err := errors.Join(file.Truncate(0), file.Close())
		if s.ctx.Err() == nil { // otherwise the empty file tells the next run about the interruption
			err = errors.Join(err, s.h.Env.Disk.Remove(name))
		}
		if err != nil {
			s.h.Log.Warn("cannot remove an upload", "file", name, "err", err)
		}
	}()
	return use(file)
}

// runImport receives the upload and imports it. After a preview, it first waits for confirmPreview.
func (s *Service) runImport(ctx context.Context, j *importJob, to importTarget, r apitypes.FileImportRequest) error {
	if j.local != nil {
		defer j.local.Close()
	}
	return s.withFile(to.user.Mailbox.String(), func(file log.File) (err error) { // also if it stays empty; see removeOldUploads
		size := j.localBytes
		if j.local == nil {
			size, err = s.receive(ctx, j, to.box, file, r.Name)
		}
		if err == nil && r.IsPreview {
			if err = s.readUpload(ctx, j, to, r, file, size); err == nil {
				to, err = s.awaitConfirmation(ctx, j)
			}
		}
		if r.IsPreview = false; err != nil {
			return err
		}
		if s.d.OnImported != nil {
			defer s.d.OnImported()
		}
		if err := s.readUpload(ctx, j, to, r, file, size); err != nil {
			return err
		}
		return s.recordFinished(ctx, to.user.Mailbox, r.Key)
	})
}

func (s *Service) readUpload(ctx context.Context, j *importJob, to importTarget, r apitypes.FileImportRequest, file log.File,
	size int64) error {
	select {
	case s.importSlots <- struct{}{}:
		defer func() { <-s.importSlots }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if s.h.Env.ConserveMemory != nil {
		defer s.h.Env.ConserveMemory()()
	}
	var source io.ReaderAt = file
	if j.local != nil {
		source = j.local
	}

	return s.withFile(to.user.Mailbox.String()+".spool", func(spool log.File) error {
		im := &importer{
			store:             s.h.Store,
			box:               to.box,
			address:           to.user.Address,
			topFolder:         r.Folder,
			skipsMail:         r.SkipsMail,
			isPreview:         r.IsPreview,
			maxMessageBytes:   s.h.Company.MaxMessageBytes(),
			isByAdministrator: to.isByAdministrator,
			now:               s.h.Now(),
			spool:             spool,
			update:            func(change func(*apitypes.FileImport)) { s.update(j, change) },
			checkSpace:        func(bytes int64) error { return s.checkSize(to.box, bytes, -size) },
			releaseUpload:     func() error { return file.Truncate(0) },
		}
		if pst.HasSignature(source) {
			return s.newPSTImporter(im, r.Name).run(ctx, source, size)
		}

		files, err := archive.Open(source, size, r.Name)
		if err != nil {
			return err
		}
		return im.run(ctx, files)
	})
}

// receive writes chunks to the file until the last one, and returns the size.
func (s *Service) receive(ctx context.Context, j *importJob, box *mailstore.Mailbox, file log.File, name string) (size int64, err error) {
	isPST := false
	write := func(c apitypes.FileChunk) error {
		added := int64(len(c.Data))
		if size == 0 {
			isPST = pst.HasSignature(bytes.NewReader(c.Data))
		}
		if c.Offset != size {
			return errUpload
		} else if err := archive.RefuseByContent(c.Data); err != nil && size == 0 && !isPST {
			return err
		} else if size == 0 && archive.IsOutlookItem(name, c.Data) {
			return errOutlook
		} else if err := s.checkUpload(box, size+added, added, isPST); err != nil {
			return err
		} else if err := s.h.Store.Journal().Admit(ctx, added); err != nil {
			return err
		}
		_, err := file.WriteAt(c.Data, size)
		if size += added; err == nil && c.IsLast {
			s.update(j, func(f *apitypes.FileImport) { f.State = apitypes.FileImportRunning })
		}
		return err
	}
	for {
		select {
		case c := <-j.chunks:
			err = panics.Catch(s.h.Log, "file import", func() error { return write(c.FileChunk) }) // upload awaits the result
			if c.result <- err; err != nil || c.IsLast {
				return size, err
			}
		case <-time.After(idleTimeout):
			return 0, errUpload
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
}

func (s *Service) upload(ctx context.Context, u *domain.User, c apitypes.FileChunk) error {
	s.mu.Lock()
	j := s.imports[u.Mailbox]
	isExpected := j != nil && j.state.ID == c.ID && j.state.State == apitypes.FileImportUploading
	s.mu.Unlock()
	if !isExpected {
		return errUpload
	}
	request := chunkRequest{c, make(chan error, 1)}
	select {
	case j.chunks <- request:
	case <-j.done:
		return errUpload
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := <-request.result; err != nil {
		<-j.done
		return s.explain(u, err)
	}
	return nil
}

// stopImport ends a mailbox's import, if there is one, and waits for it.
func (s *Service) stopImport(ctx context.Context, m mesh.MailboxID, cause error) error {
	s.mu.Lock()
	j := s.imports[m]
	s.mu.Unlock()
	if j == nil {
		return nil
	}
	j.stop(cause)
	select {
	case <-j.done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// shorten makes a text from a file fit for display. It keeps the end, which has a file's name.
func shorten(text string) string {
	const maxBytes = 240
	if text = strings.TrimSpace(text); len(text) > maxBytes {
		text = "…" + text[len(text)-maxBytes:]
	}
	return strings.Clone(strings.ToValidUTF8(text, ""))
}

// freeBytes returns the free space in the data directory. It is unlimited if it cannot be measured, as on a simulated disk.
func freeBytes(h part.Host) int64 {
	var fs unix.Statfs_t
	if _, isReal := h.Env.Disk.(log.Disk); !isReal || unix.Statfs(h.Config.DataDir, &fs) != nil {
		return math.MaxInt64 / 2
	}
	return int64(fs.Bavail) * int64(fs.Bsize)
}
