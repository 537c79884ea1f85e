package parttest

import (
	"context"
	"errors"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/mailstore"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/publish"
	"posthouse/transport/link"
	"posthouse/transport/queue"
)

// These types implement the interfaces of part.Host.
type (
	company struct {
		part.CompanyReader
		o *Office
	}
	offices  struct{ o *Office }
	store    struct{ o *Office }
	notifier struct{ o *Office }
)

var errUnreachable = errors.New("the office is unreachable")

func (c company) CheckCanAdminister() error {
	if !(offices{c.o}).IsCandidate(c.o.ID) {
		return apitypes.Errorf(apitypes.Denied, "node.plain", "%s is a branch-only office: company-wide changes cannot be made here.", c.Office)
	}
	return nil
}

func (c company) WaitUntilCaughtUp(context.Context) error {
	if !(offices{c.o}).IsReachable(master) {
		return errUnreachable
	}
	return nil
}

func (c company) WaitUntilReady(ctx context.Context) error { return c.o.Lifecycle.WaitUntilReady(ctx) }

func (c company) Propose(ctx context.Context, b domain.Body) (domain.Result, error) {
	return c.ProposeAs(ctx, c.ActorName(ctx), b)
}

func (c company) ProposeAs(ctx context.Context, actor string, b domain.Body) (domain.Result, error) {
	return c.propose(ctx, &domain.Command{Actor: actor, Body: b})
}

// Update calls build twice, as a conflict would, so that a function that cannot be repeated fails the test.
func (c company) Update(ctx context.Context, build func() (domain.Body, error)) (domain.Result, error) {
	_, _ = build()
	return setting.Updater{State: c.Machine, CatchUp: c.WaitUntilCaughtUp,
		Propose: func(ctx context.Context, b domain.Body, ifUnchanged []byte) (domain.Result, error) {
			return c.propose(ctx, &domain.Command{Actor: c.ActorName(ctx), Body: b, IfUnchanged: ifUnchanged})
		}}.Update(ctx, build)
}

func (c company) propose(ctx context.Context, command *domain.Command) (domain.Result, error) {
	if err := c.WaitUntilCaughtUp(ctx); err != nil {
		return domain.Result{}, err
	}
	return c.o.apply(command, c.o.ID)
}

func (c company) RecordAudit(ctx context.Context, text string) error {
	return c.RecordAuditAs(ctx, "", text)
}

func (c company) RecordAuditAs(_ context.Context, _, text string) error {
	c.o.mu.Lock()
	defer c.o.mu.Unlock()
	c.o.audit = append(c.o.audit, text)
	return nil
}

func (f offices) Name() string                 { return f.o.Name }
func (f offices) Self() mesh.NodeID            { return f.o.ID }
func (f offices) IsOnline(id mesh.NodeID) bool { return f.IsReachable(id) }

func (f offices) Master() mesh.NodeID {
	if f.IsReachable(master) {
		return master
	}
	return 0
}

func (f offices) IsReachable(id mesh.NodeID) bool {
	return id == f.o.ID || !f.o.IsCutOff.Load() && slices.ContainsFunc(f.o.all(), func(x *Office) bool {
		return x.ID == id && !x.IsCutOff.Load()
	})
}

func (f offices) IsCandidate(id mesh.NodeID) bool {
	x, ok := f.o.State.Node(id)
	return ok && x.Candidate()
}

func (f offices) View() *mesh.View {
	v := &mesh.View{Self: f.o.ID, Master: f.Master()}
	for _, x := range f.o.State.Members() {
		m := mesh.Member{ID: x.ID, Name: x.Name, Host: x.Host, State: mesh.Unreachable, Gateway: x.Candidate()}
		if f.IsReachable(x.ID) {
			m.State = mesh.Serving
		}
		v.Members = append(v.Members, m)
	}
	return v
}

func (f offices) APIClient(ctx context.Context, x *domain.Node) *api.Client {
	var actor apitypes.Actor
	if name := f.o.Host().Company.ActorName(ctx); name != "" && f.IsCandidate(f.o.ID) {
		actor = apitypes.Actor{Name: name, Role: apitypes.CompanyAdmin}
	}
	return api.NewClient(x.Name, line{f.o, x.ID, actor, func(to *Office) *http.Handler { return to.api.Load() }})
}

func (f offices) Transport(to mesh.NodeID, user string) http.RoundTripper {
	var actor apitypes.Actor
	if u, ok := f.o.State.Login(user); ok && (u.Home == f.o.ID || f.IsCandidate(f.o.ID)) {
		actor.Name = u.Address
	}
	return line{f.o, to, actor, func(to *Office) *http.Handler { return to.web.Load() }}
}

func (f offices) CallMaster(ctx context.Context, call func(context.Context, *api.Client) error) (isLocal bool, err error) {
	if err := f.o.Host().Company.CheckCanAdminister(); err != nil {
		return false, err
	}
	return f.callAt(ctx, master, call)
}

func (f offices) CallHome(ctx context.Context, address string, call func(context.Context, *api.Client) error) (isLocal bool, err error) {
	u, ok := f.o.State.Login(address)
	if !ok {
		return true, nil
	}
	if err := f.o.Host().Company.CheckUserAccess(ctx, u); err != nil {
		return false, err
	}
	return f.callAt(ctx, u.Home, call)
}

func (f offices) callAt(ctx context.Context, id mesh.NodeID, call func(context.Context, *api.Client) error) (isLocal bool, err error) {
	if x, ok := f.o.State.Node(id); ok && id != f.o.ID {
		return false, call(ctx, f.APIClient(ctx, x))
	}
	return true, nil
}

func (f offices) CallOthers(ctx context.Context, _ time.Duration, call func(context.Context, string, *api.Client) error) (failed []string) {
	for _, x := range f.o.State.Members() {
		if x.ID != f.o.ID && f.IsCandidate(f.o.ID) && (!f.IsReachable(x.ID) || call(ctx, x.Name, f.APIClient(ctx, x)) != nil) {
			failed = append(failed, x.Name)
		}
	}
	slices.Sort(failed)
	return failed
}

// Dial fails, because streams need a real link. Package simtest tests them.
func (f offices) Dial(context.Context, mesh.NodeID, string, link.Class) (*link.Conn, error) {
	return nil, errors.ErrUnsupported
}

// line delivers requests to one handler of another office. An office that serves nothing responds like an older one.
type line struct {
	from    *Office
	to      mesh.NodeID
	actor   apitypes.Actor
	handler func(to *Office) *http.Handler
}

func (l line) RoundTrip(r *http.Request) (*http.Response, error) {
	if !(offices{l.from}).IsReachable(l.to) {
		return nil, errUnreachable
	}
	w, h := httptest.NewRecorder(), http.NotFoundHandler()
	if served := l.handler(l.from.all()[l.to-1]); served != nil {
		h = *served
	}
	if r = r.WithContext(api.WithPeer(apitypes.WithActor(r.Context(), l.actor), l.from.ID)); r.Body == nil {
		r.Body = http.NoBody
	}
	h.ServeHTTP(w, r)
	return w.Result(), nil
}

func (s store) Journal() *journal.Journal     { return s.o.Journal }
func (s store) Mail() *mailstore.Store        { return s.o.Mail }
func (s store) Rows() *rows.Store             { return s.o.Rows }
func (s store) Calendars() *calendars.Store   { return s.o.Calendars }
func (s store) Queue() *queue.Queue           { return s.o.Queue }
func (s store) Publisher() *publish.Publisher { return s.o.Publisher }

func (n notifier) Language(mesh.MailboxID) *i18n.Language { return n.o.Host().Company.Language() }

func (n notifier) TimeZone(mesh.MailboxID) *time.Location { return n.o.Host().Company.TimeZone() }

func (n notifier) Send(_ context.Context, address, subject, text string) error {
	n.o.mu.Lock()
	defer n.o.mu.Unlock()
	n.o.mail = append(n.o.mail, Mail{address, subject, text})
	return nil
}

func (n notifier) SendToInbox(ctx context.Context, address, subject, text string) error {
	return n.Send(ctx, address, subject, text)
}

// files implements environment.Files in memory.
type files struct{ content sync.Map }

func (f *files) MkdirAll(string) error    { return nil }
func (f *files) Remove(name string) error { f.content.Delete(name); return nil }

func (f *files) Write(name string, content []byte, _ fs.FileMode) error {
	f.content.Store(name, slices.Clone(content))
	return nil
}

func (f *files) Read(name string) ([]byte, error) {
	if content, ok := f.content.Load(name); ok {
		return slices.Clone(content.([]byte)), nil
	}
	return nil, fs.ErrNotExist
}
