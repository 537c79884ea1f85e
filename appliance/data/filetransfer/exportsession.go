package filetransfer

import (
	"context"
	"crypto/rand"
	"io"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/panics"
)

// exportSession passes an export to an API client in chunks. It prepares one chunk ahead, and ends if the client stops asking.
type exportSession struct {
	mailbox mesh.MailboxID
	chunks  chan apitypes.ExportChunk
	stop    context.CancelFunc
	done    chan struct{}
	err     error // set before done is closed
	next    int   // the chunk that the client must ask for; guarded by Service.mu

	// Used only by the exporter's goroutine.
	ctx     context.Context
	summary *apitypes.ExportSummary
	pieces  []apitypes.FilePiece
	bytes   int
}

func (s *Service) startExport(_ context.Context, u *domain.User, r apitypes.ExportRequest) (at apitypes.ExportPosition, err error) {
	e, err := s.newExporter(u, r.Format)
	if err != nil {
		return at, err
	}
	at = apitypes.ExportPosition{User: u.Address, ID: rand.Text()}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return at, errExport
	}
	ctx, stop := context.WithCancel(s.ctx)
	x := &exportSession{mailbox: u.Mailbox, chunks: make(chan apitypes.ExportChunk), stop: stop, done: make(chan struct{}), ctx: ctx,
		summary: &e.summary}
	s.sessions[at.ID] = x
	s.wg.Go(func() {
		defer stop()
		err := panics.Catch(s.h.Log, "export", func() error { return e.run(ctx, x) })
		if err == nil {
			err = x.send(true)
		}
		if x.err = errExport; err != nil && ctx.Err() == nil {
			x.err = s.explain(u, err)
		}
		if close(x.done); x.err != errExport { // the client may not be waiting at this moment
			select {
			case <-time.After(idleTimeout):
			case <-ctx.Done():
			}
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.sessions, at.ID)
	})
	return at, nil
}

func (s *Service) readExport(ctx context.Context, u *domain.User, at apitypes.ExportPosition) (none apitypes.ExportChunk, err error) {
	s.mu.Lock()
	x := s.sessions[at.ID]
	isExpected := x != nil && x.mailbox == u.Mailbox && x.next == at.Chunk
	if isExpected {
		x.next++
	}
	s.mu.Unlock()
	if !isExpected {
		return none, errExport
	}
	select {
	case chunk := <-x.chunks:
		return chunk, nil
	case <-x.done:
		return none, x.err
	case <-ctx.Done():
		s.mu.Lock()
		defer s.mu.Unlock()
		x.next = -1
		return none, ctx.Err()
	}
}

func (s *Service) stopExport(_ context.Context, u *domain.User, at apitypes.ExportPosition) (api.None, error) {
	s.mu.Lock()
	x := s.sessions[at.ID]
	s.mu.Unlock()
	if x != nil && x.mailbox == u.Mailbox {
		x.stop()
		<-x.done
	}
	return api.None{}, nil
}

func (x *exportSession) send(isLast bool) error {
	select {
	case x.chunks <- apitypes.ExportChunk{Pieces: x.pieces, Progress: *x.summary, IsLast: isLast}:
		x.pieces, x.bytes = nil, 0
		return nil
	case <-time.After(idleTimeout):
		return errExport
	case <-x.ctx.Done():
		return x.ctx.Err()
	}
}

func (x *exportSession) addPiece(piece apitypes.FilePiece) error {
	const pieceBytes = 100 // its fields in JSON
	size := len(piece.Path) + pieceBytes
	if x.bytes+size >= apitypes.MaxFileChunkBytes {
		if err := x.send(false); err != nil {
			return err
		}
	}
	x.pieces, x.bytes = append(x.pieces, piece), x.bytes+size
	return nil
}

// Mkdir implements api.ExportWriter: it adds a directory to the export. The client receives it with the
// next chunk of data.
func (x *exportSession) Mkdir(path string) error {
	return x.addPiece(apitypes.FilePiece{Path: path, IsDirectory: true})
}

// Create implements api.ExportWriter: it adds a file to the export and returns a writer for its
// content, which the client receives in chunks.
func (x *exportSession) Create(path string, modified time.Time) (io.Writer, error) {
	if modified.Year() < 1970 || modified.Year() > 2200 { // neither JSON nor file systems take every date; a message's name has it too
		modified = time.Unix(0, 0)
	}
	return x, x.addPiece(apitypes.FilePiece{Path: path, Modified: modified})
}

// Write implements io.Writer: it appends to the current file, and passes full chunks to the client.
func (x *exportSession) Write(p []byte) (written int, err error) {
	for written < len(p) {
		if x.bytes >= apitypes.MaxFileChunkBytes {
			if err := x.addPiece(apitypes.FilePiece{}); err != nil {
				return written, err
			}
		}
		n, last := min(len(p)-written, apitypes.MaxFileChunkBytes-x.bytes), &x.pieces[len(x.pieces)-1]
		last.Data = append(last.Data, p[written:written+n]...)
		written, x.bytes = written+n, x.bytes+n
	}
	return written, nil
}
