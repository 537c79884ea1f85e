package access

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/mailstore"
	"posthouse/mesh"
)

// home is an office that serves one mailbox in process.
type home struct {
	*Mailbox

	mu       sync.Mutex
	served   Mail     // nil refuses access
	watchers []func() // of the rights
	requests []string // except those of a watch
}

func newHome(t *testing.T, quota int64) *home {
	store, id, _ := newStore(t, quota)
	box := valueOf(store.Mailbox(id))
	return &home{Mailbox: box, served: box}
}

func valueOf[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func (h *home) serve(mail Mail) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.served = mail
	for _, onChange := range h.watchers {
		onChange()
	}
}

func (h *home) watchRights(onChange func()) (stop func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.watchers = append(h.watchers, onChange)
	return func() {}
}

func (h *home) RoundTrip(r *http.Request) (*http.Response, error) {
	call, w := path.Base(r.URL.Path), httptest.NewRecorder()
	h.mu.Lock()
	if call != "wait" && call != "folders" {
		h.requests = append(h.requests, call)
	}
	h.mu.Unlock()
	r = r.Clone(r.Context())
	if r.Body == nil {
		r.Body = http.NoBody
	}
	Handler(Path, func(context.Context, mesh.MailboxID) (Mail, error) {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.served == nil {
			return nil, ErrForbidden
		}
		return h.served, nil
	}, h.watchRights, slog.New(slog.DiscardHandler)).ServeHTTP(w, r)
	return w.Result(), r.Context().Err()
}

func (h *home) client() *Client { return NewClient("plzen", Path, mesh.MailboxID{1}, h) }

// takeRequests returns the requests since the last call.
func (h *home) takeRequests() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := strings.Join(h.requests, " ")
	h.requests = nil
	return all
}

func addText(t *testing.T, mail Mail, folder, text string) Ref {
	id := valueOf(mail.Add(t.Context(), folder, NewMessage{Content: strings.NewReader(text)}))
	return valueOf(mail.Message(t.Context(), id)).Ref()
}

const (
	infoFolder = "Shared/info"
	infoNumber = 7
)

// runWithCache runs a test in which request returns the mail of a new request, given the user's rights.
func runWithCache(t *testing.T, test func(t *testing.T, h *home, request func(rights string) Mail)) {
	synctest.Test(t, func(t *testing.T) {
		own, h, cache := newHome(t, 1<<20), newHome(t, 1<<20), new(Cache)
		ctx, stop := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { cache.Run(ctx) })
		defer wg.Wait()
		defer stop()
		synctest.Wait()
		test(t, h, func(rights string) Mail {
			synctest.Wait()
			return Join(own.Mailbox, []MountedMailbox{cache.Mount(mesh.ID{1}, rights, MountedMailbox{Name: infoFolder, Number: infoNumber,
				Open: func(context.Context) (Mail, error) { return h.client(), nil }})})
		})
	})
}

func mounted(ref Ref) Ref { ref.ID.SharedNumber = infoNumber; return ref }

func pageView(open Ref) View {
	return View{Folder: infoFolder, Limit: 50, HasSummaries: true, Open: mounted(open), IsThreaded: true, MarksUpTo: 10}
}

// readPage makes the calls of a page with an open invoiceMessage, and returns their results.
func readPage(ctx context.Context, mail Mail, ref Ref) []any {
	id := valueOf(Resolve(ctx, mail, mounted(ref)))
	return []any{valueOf(mail.Message(ctx, id)), valueOf(mail.Conversation(ctx, id)),
		string(valueOf(io.ReadAll(valueOf(mail.Open(ctx, id, "1.2"))))), string(valueOf(io.ReadAll(valueOf(mail.Text(ctx, id, "1.2"))))),
		errors.Is(mail.SetFlags(ctx, []ID{id}, mailstore.FlagsAdd, mailstore.Seen), ErrForbidden),
		valueOf(mail.Search(ctx, infoFolder, Query{}, 0, 50)), valueOf(mail.ConversationSummaries(ctx, []ID{id})), valueOf(mail.Message(ctx, id))}
}

func TestPrefetchChangesNoResult(t *testing.T) {
	for _, kind := range []string{"member", "reader"} {
		t.Run(kind, func(t *testing.T) {
			runWithCache(t, func(t *testing.T, h *home, request func(string) Mail) {
				ctx := t.Context()
				addText(t, h, inbox, simple("other"))
				ref := addText(t, h, inbox, invoiceMessage)
				if kind == "reader" {
					h.serve(ReadOnly(h.Mailbox))
				}
				want := readPage(ctx, request(""), ref)
				for range 2 { // the second time, the excerpts come from the first snapshot
					must(t, h.SetFlags(ctx, []ID{ref.ID}, mailstore.FlagsRemove, mailstore.Seen))
					h.takeRequests()
					mail := request("")
					Prefetch(ctx, mail, pageView(ref))
					if got := readPage(ctx, mail, ref); !reflect.DeepEqual(got, want) {
						t.Errorf("got %+v\nwant %+v", got, want)
					}
					if got := h.takeRequests(); got != "view" {
						t.Errorf("requests: %s", got)
					}
					if isSeen := valueOf(h.Message(ctx, ref.ID)).HasFlag(mailstore.Seen); isSeen == (kind == "reader") {
						t.Errorf("marked as read: %v", isSeen)
					}
				}
			})
		})
	}
}

func TestMessagePartContinuesAfterItsExcerpt(t *testing.T) {
	runWithCache(t, func(t *testing.T, h *home, request func(string) Mail) {
		body := strings.Repeat("A line of text.\r\n", PreviewBytes/4)
		ref, mail := mounted(addText(t, h, inbox, "Subject: long\r\n\r\n"+body)), request("")
		Prefetch(t.Context(), mail, View{Folder: infoFolder, Limit: 50})
		if got := string(valueOf(io.ReadAll(valueOf(mail.Open(t.Context(), ref.ID, "1"))))); got != body || h.takeRequests() != "view part" {
			t.Errorf("read %d of %d bytes", len(got), len(body))
		}
	})
}

func TestLastPageIsUsedOnlyWhileAccurate(t *testing.T) {
	runWithCache(t, func(t *testing.T, h *home, request func(string) Mail) {
		ctx, ref := t.Context(), addText(t, h, inbox, invoiceMessage)
		flag := func(mail Mail, ref Ref, f mailstore.Flag) {
			must(t, mail.SetFlags(ctx, []ID{ref.ID}, mailstore.FlagsAdd, f))
		}
		for _, step := range []struct {
			name, rights, want string
			change             func()
		}{
			{"nothing", "", "", func() {}},
			{"a colleague's change", "", "locate", func() { flag(h, ref, "a") }},
			{"the user's change", "", "locate", func() { flag(request(""), mounted(ref), "b") }},
			{"the user's change that the folders do not show", "", "locate", func() {
				must(t, request("").SetFlags(ctx, []ID{mounted(ref).ID}, mailstore.FlagsAdd, "b"))
			}},
			{"a change of other users' rights", "", "", func() { synctest.Wait(); h.serve(h.Mailbox) }},
			{"other rights", "reader", "locate", func() {}},
			{"a long pause", "", "locate", func() { time.Sleep(watchAfterUse + watchPeriod + time.Second) }},
			{"a refusal by the home", "", "locate", func() { synctest.Wait(); h.serve(nil) }},
		} {
			Prefetch(ctx, request(""), pageView(ref))
			step.change()
			mail := request(step.rights)
			h.takeRequests()
			Prefetch(ctx, mail, View{})
			mail.Locate(ctx, []Ref{mounted(ref)})
			if got := h.takeRequests(); got != step.want {
				t.Errorf("requests after %s: %q, want %q", step.name, got, step.want)
			}
		}
	})
}

func TestEachPageAsksTheHomeForPermission(t *testing.T) {
	runWithCache(t, func(t *testing.T, h *home, request func(string) Mail) {
		ctx, ref := t.Context(), addText(t, h, inbox, invoiceMessage)
		Prefetch(ctx, request(""), pageView(ref))
		mail := request("")
		h.serve(nil)
		Prefetch(ctx, mail, pageView(ref))
		if _, err := mail.Message(ctx, mounted(ref).ID); !errors.Is(err, ErrForbidden) {
			t.Errorf("Message: %v", err)
		}
	})
}

func TestSnapshotHoldsOnlyGrantedFolders(t *testing.T) {
	ctx, h := t.Context(), newHome(t, 1<<20)
	secret := addText(t, h, inbox, invoiceMessage)
	must(t, h.CreateFolder(ctx, "Open"))
	reply := addText(t, h, "Open", "In-Reply-To: <1@company.com>\r\n"+simple("reply"))
	granted := h.WithGrants(func() []Grant { return []Grant{{Folder: reply.ID.Folder, Name: "Open"}} })
	for _, open := range []Ref{secret, reply} {
		view := View{Folder: inbox, Limit: 50, Open: open, IsThreaded: true, Expanded: []Ref{secret}, MarksUpTo: 10}
		s := valueOf(takeSnapshot(ctx, granted, viewRequest{View: view}))
		if _, isShown := s.message(secret.ID, false); isShown || s.Texts[secret.StableID] != nil || s.Previews[secret.StableID] != nil {
			t.Errorf("the snapshot has a message that is not shared: %+v", s)
		}
		if (s.excerpt(reply.ID) != nil) != (open == reply) || valueOf(h.Message(ctx, open.ID)).HasFlag(mailstore.Seen) {
			t.Errorf("the snapshot for %s: %+v", open, s)
		}
	}
}

func TestCachedFoldersFollowTheMailbox(t *testing.T) {
	runWithCache(t, func(t *testing.T, h *home, request func(string) Mail) {
		ctx := t.Context()
		count := func(mail Mail) int {
			folders := valueOf(mail.Folders(ctx))
			return folders[slices.IndexFunc(folders, func(f Folder) bool { return f.Name == infoFolder })].Messages
		}
		count(request(""))
		stream := request("")
		seen := valueOf(stream.Wait(ctx, 0))
		time.AfterFunc(time.Hour, func() { addText(t, h, inbox, simple("new")) }) // the stream alone keeps the watch alive
		start := time.Now()
		if valueOf(stream.Wait(ctx, seen)); count(request("")) != 1 || time.Since(start) > time.Hour+time.Second {
			t.Errorf("new mail was reported after %v", time.Since(start))
		}
		mail := request("")
		valueOf(mail.Add(ctx, infoFolder, NewMessage{Content: strings.NewReader(simple("own"))}))
		if got := count(mail); got != 2 {
			t.Errorf("%d messages right after the user added the second", got)
		}
	})
}

func TestFolderListsAreBounded(t *testing.T) {
	var c Cache
	long := []Folder{{Name: strings.Repeat("x", maxListBytes-1000)}}
	add := func(folders []Folder) error {
		e := &cacheEntry{c: &c, changed: make(chan struct{}), restart: func() {}}
		c.entries[cacheKey{user: mesh.ID{byte(len(c.entries))}}] = e
		return e.setFolders(folders)
	}
	c.entries = map[cacheKey]*cacheEntry{}
	for range maxLongListsBytes / maxListBytes {
		must(t, add(long))
	}
	if err := add(long); !errors.Is(err, errListTooLarge) {
		t.Errorf("a long list beyond the limit: %v", err)
	}
	must(t, add([]Folder{{Name: inbox}}))
	c.entries[cacheKey{}].restart = nil // its watch has ended
	must(t, add(long))
}

func FuzzExcerpt(f *testing.F) {
	f.Add([]byte(`{"Body":{"Number":"1","Type":"text/plain"},"Parts":[{"Number":"1","Size":2,"HeadSize":2}]}` + "\nab"))
	f.Add([]byte(`{"Body":{},"Parts":[{"Number":"1","Size":9,"HeadSize":-1}]}` + "\nab"))
	f.Fuzz(func(t *testing.T, text []byte) {
		n := uint16(len(text))
		stored := append([]byte{1, byte(n), byte(n >> 8), ^byte(n), ^byte(n >> 8)}, text...) // RFC 1951 section 3.2.4
		x, err := decodeExcerpt(stored)
		if err != nil {
			return
		}
		FindPart(x.Body.Tree(), []int{1, 1})
		for _, p := range x.Parts {
			if int64(len(p.head)) > p.Size {
				t.Errorf("a part of %d bytes has a head of %d", p.Size, len(p.head))
			}
		}
	})
}
