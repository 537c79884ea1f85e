package access

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"posthouse/mailstore/labels"
	"posthouse/mesh"
	"posthouse/mesh/peerjson"
)

// Handler returns an HTTP handler that gives other offices access to the mailboxes hosted here. path
// is Path or GrantedPath. The open function must return a mailbox only if the user in the context may
// access it. watchRights, which may be nil, calls onChange whenever permissions may have changed, until stop is called.
func Handler(path string, open func(context.Context, mesh.MailboxID) (Mail, error), watchRights func(onChange func()) (stop func()),
	log *slog.Logger,
) http.Handler {
	s := &server{path, open, watchRights, log, http.NewServeMux()}
	register(s, rpcFolders, func(ctx context.Context, m Mail, _ none) ([]Folder, error) { return m.Folders(ctx) })
	register(s, rpcCreateFolder, func(ctx context.Context, m Mail, q nameRequest) (none, error) {
		return none{}, m.CreateFolder(ctx, q.Name)
	})
	register(s, rpcRenameFolder, func(ctx context.Context, m Mail, q renameRequest) (none, error) {
		return none{}, m.RenameFolder(ctx, q.From, q.To)
	})
	register(s, rpcDeleteFolder, func(ctx context.Context, m Mail, q nameRequest) (none, error) {
		return none{}, m.DeleteFolder(ctx, q.Name)
	})
	register(s, rpcChangeLabel, func(ctx context.Context, m Mail, l labels.Label) (labels.Label, error) {
		return m.ChangeLabel(ctx, inbox, l)
	})
	search := func(ctx context.Context, m Mail, q searchRequest) (Page, error) {
		return m.Search(ctx, q.Folder, q.Query, q.Skip, q.Limit)
	}
	register(s, rpcSearch, search)
	register(s, rpcSearchSorted, search)
	register(s, rpcSearchIDs, func(ctx context.Context, m Mail, q searchRequest) ([]Entry, error) {
		return m.SearchIDs(ctx, q.Folder, q.Query, q.Limit)
	})
	register(s, rpcLocate, func(ctx context.Context, m Mail, refs []Ref) ([][]Entry, error) { return m.Locate(ctx, refs) })
	register(s, rpcConversation, func(ctx context.Context, m Mail, id ID) ([]Message, error) { return m.Conversation(ctx, id) })
	register(s, rpcSummaries, func(ctx context.Context, m Mail, ids []ID) ([]ConversationSummary, error) {
		return m.ConversationSummaries(ctx, ids)
	})
	register(s, rpcMessages, func(ctx context.Context, m Mail, ids []ID) ([]Message, error) { return m.Messages(ctx, ids) })
	register(s, rpcMessage, func(ctx context.Context, m Mail, id ID) (*Message, error) { return m.Message(ctx, id) })
	register(s, rpcSetFlags, func(ctx context.Context, m Mail, q flagsRequest) (none, error) {
		return none{}, m.SetFlags(ctx, q.IDs, q.Op, q.Flags...)
	})
	register(s, rpcMove, func(ctx context.Context, m Mail, q transferRequest) ([]ID, error) { return m.Move(ctx, q.IDs, q.To) })
	register(s, rpcCopy, func(ctx context.Context, m Mail, q transferRequest) ([]ID, error) { return m.Copy(ctx, q.IDs, q.To) })
	register(s, rpcDelete, func(ctx context.Context, m Mail, ids []ID) (none, error) { return none{}, m.Delete(ctx, ids) })
	register(s, rpcChanges, func(ctx context.Context, m Mail, q changesRequest) (Changes, error) {
		return m.Changes(ctx, q.Folder, q.Since)
	})
	s.handle("POST", rpcWait.path, s.wait)
	register(s, rpcView, takeSnapshot)
	s.handle("POST", pathExport, s.export)
	s.handle("GET", pathPart, s.part)
	s.handle("GET", pathText, s.text)
	s.handle("POST", pathAdd, s.add)
	return s.mux
}

type server struct {
	path        string
	open        func(context.Context, mesh.MailboxID) (Mail, error)
	watchRights func(onChange func()) (stop func())
	log         *slog.Logger
	mux         *http.ServeMux
}

func (s *server) openMailbox(ctx context.Context, r *http.Request) (Mail, error) {
	var id mesh.MailboxID
	if err := id.UnmarshalText([]byte(r.PathValue("mailbox"))); err != nil {
		return nil, err
	}
	return s.open(ctx, id)
}

func (s *server) handle(method, path string, do func(http.ResponseWriter, *http.Request, Mail) error) {
	s.mux.HandleFunc(method+" "+s.path+"{mailbox}/"+path, func(w http.ResponseWriter, r *http.Request) {
		m, err := s.openMailbox(r.Context(), r)
		if err == nil {
			err = do(w, r, m)
		}
		if err == nil || r.Context().Err() != nil {
			return
		}
		x, code := errorResponse{Text: "The office could not complete the request."}, http.StatusInternalServerError
		for _, e := range knownErrors {
			if errors.Is(err, e.err) {
				x, code = errorResponse{e.code, e.text}, http.StatusConflict
				break
			}
		}
		if code != http.StatusConflict {
			s.log.Error("mail request from another office failed", "doing", path, "mailbox", r.PathValue("mailbox"), "err", err)
		}
		io.Copy(io.Discard, r.Body) // the client reads the response only after sending its request
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(code)
		json.NewEncoder(w).Encode(x)
	})
}

// register adds the handler of an rpc.
func register[Q, R any](s *server, q rpc[Q, R], do func(context.Context, Mail, Q) (R, error)) {
	s.handle("POST", q.path, func(w http.ResponseWriter, r *http.Request, m Mail) error {
		var x Q
		if err := decodeRequest(http.MaxBytesReader(w, r.Body, maxRequestBytes), &x); err != nil {
			return err
		}
		resp, err := do(r.Context(), m, x)
		if err != nil {
			return err
		}
		w.Header().Set("Content-Type", "application/json")
		return json.NewEncoder(w).Encode(resp)
	})
}

// decodeRequest decodes a request. An unknown field means that the client runs a newer version.
func decodeRequest(r io.Reader, x any) error {
	d := json.NewDecoder(peerjson.NewReader(r, x))
	d.DisallowUnknownFields()
	err := d.Decode(x)
	if err == nil || errors.Is(err, peerjson.ErrTooLarge) {
		return err
	}
	return fmt.Errorf("%w: %w", errUnsupported, err)
}

// wait opens the mailbox again whenever permissions change, because a Cache shows mail for as long as its wait lasts.
func (s *server) wait(w http.ResponseWriter, r *http.Request, _ Mail) error {
	var q mailboxState
	if err := decodeRequest(http.MaxBytesReader(w, r.Body, maxRequestBytes), &q); err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(r.Context(), waitLimit)
	defer cancel()
	step := func() (uint64, error) {
		ctx, cancel := context.WithCancel(limited)
		defer cancel()
		if s.watchRights != nil {
			defer s.watchRights(cancel)()
		}
		now := q.State
		m, err := s.openMailbox(ctx, r)
		if err == nil {
			now, err = m.Wait(ctx, q.State)
		}
		if err != nil && ctx.Err() != nil {
			return q.State, nil // no change yet
		}
		return now, err
	}
	for {
		now, err := step()
		if err != nil {
			return err
		}
		if now != q.State || limited.Err() != nil {
			w.Header().Set("Content-Type", "application/json")
			return json.NewEncoder(w).Encode(mailboxState{now})
		}
	}
}

func (s *server) part(w http.ResponseWriter, r *http.Request, m Mail) error {
	var q partRequest
	if err := decodeRequest(strings.NewReader(r.FormValue("q")), &q); err != nil {
		return err
	}
	b, err := m.Open(r.Context(), q.ID, q.Number)
	if err != nil {
		return err
	}
	defer b.Close()
	w.Header().Set("Content-Type", "application/octet-stream")
	http.ServeContent(w, r, "", time.Time{}, b) // serves ranges (RFC 9110 section 14)
	return nil
}

func (s *server) text(w http.ResponseWriter, r *http.Request, m Mail) error {
	var q partRequest
	if err := decodeRequest(strings.NewReader(r.FormValue("q")), &q); err != nil {
		return err
	}
	t, err := m.Text(r.Context(), q.ID, q.Number)
	if err != nil {
		return err
	}
	defer t.Close()
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	if _, err := io.Copy(w, t); err != nil {
		panic(http.ErrAbortHandler) // a truncated response must not look complete
	}
	return nil
}

func (s *server) add(w http.ResponseWriter, r *http.Request, m Mail) (err error) {
	var q addRequest
	if err := decodeRequest(strings.NewReader(r.URL.Query().Get("q")), &q); err != nil {
		return err
	}
	n := NewMessage{Content: r.Body, Size: max(r.ContentLength, 0), Flags: q.Flags, Received: q.Received}
	var added any
	switch {
	case q.IsStream:
		if added, err = addAll(r.Context(), m, q.Folder, readStream(r.Body)); err == nil {
			io.Copy(io.Discard, r.Body) // as before an error response
		}
	case q.Folder == "":
		added, err = m.SaveDraft(r.Context(), n, q.Replaces)
	default:
		added, err = m.Add(r.Context(), q.Folder, n)
	}
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	return json.NewEncoder(w).Encode(added)
}
