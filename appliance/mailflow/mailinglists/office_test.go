package mailinglists

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/core/resolver"
	"posthouse/mailstore"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
	"posthouse/transport"
)

const (
	hq        = mesh.NodeID(1)
	news      = "news@company.test"
	moderator = "anna@company.test"
	colleague = "petr@company.test"
	reader    = "reader@example.net"
	stranger  = "stranger@example.net"
)

var errCrash = errors.New("the office has crashed")

// sent is a message that the list has queued.
type sent struct {
	env  transport.Envelope
	to   []transport.Recipient
	text string
}

// office has a real domain state and store, a queue that records, and the list news with the members reader and colleague.
type office struct {
	*Service
	t    *testing.T
	host *parttest.Office
	now  time.Time
	list List

	queued   []sent
	accepted map[transport.MessageID]bool
	// crashesAfterSend makes the next Send fail although it has queued its message.
	crashesAfterSend  bool
	forbidsForwarding bool
}

func newOffice(t *testing.T, policy Policy) *office {
	o := &office{t: t, host: parttest.NewOffice(t), now: time.Date(2027, 1, 15, 12, 0, 0, 0, time.UTC),
		accepted: map[transport.MessageID]bool{}}
	now := func() time.Time { return o.now }
	o.host.Env.Now, o.host.MailOptions.Now, o.host.Env.Resolver = now, now, dmarcRecords{}
	o.host.Apply(&domain.CreateUser{User: domain.User{ID: identity.NewID(), Mailbox: mesh.MailboxID{2}, Address: colleague, Home: hq}})
	o.host.Open()
	o.Service = New(o.host.Host(), Deps{Users: o, Queue: o, Forwarding: o, BaseURL: func() string { return "https://mail.company.test" },
		MayUse:         func(string) bool { return true },
		AwaitsRestore:  func(context.Context, mesh.MailboxID) bool { return false },
		PrepareMailbox: func(context.Context, mesh.MailboxID) (bool, error) { return true, nil }})
	var err error
	o.list, err = o.Create(t.Context(), news, "", Settings{Name: new("News"), Policy: &policy, Subscription: new(SubscriptionAnyone),
		Moderators: &[]string{moderator}})
	o.must(err)
	o.must(o.host.Mail.Create(t.Context(), o.list.Mailbox, 0))
	_, err = o.AddMembers(t.Context(), o.list, []string{reader, colleague})
	o.must(err)
	return o
}

type dmarcRecords struct{ resolver.Resolver }

func (dmarcRecords) LookupTXT(_ context.Context, name string) ([]string, error) {
	records := map[string][]string{
		"_dmarc.strict.com":        {"unrelated", "v=DMARC1; p=reject"},
		"_dmarc.open.strict.com":   {"v=DMARC1; p=none"},
		"_dmarc.subdomains.co.uk":  {"v=DMARC1;p=none; sp = Quarantine"},
		"_dmarc.only-the-apex.com": {"v=DMARC1; p=reject; sp=none"},
	}[name]
	if records == nil {
		return nil, &net.DNSError{Name: name, IsNotFound: name != "_dmarc.broken.com"}
	}
	return records, nil
}

func (o *office) must(err error) {
	o.t.Helper()
	if err != nil {
		o.t.Fatal(err)
	}
}

func (o *office) CheckNewMailbox(context.Context, string, mesh.NodeID) error { return nil }
func (o *office) ResolveNames(names []string) ([]string, error)              { return names, nil }
func (o *office) Check(string) *transport.Fault                              { return nil }

func (o *office) IsForbidden() bool { return o.forbidsForwarding }
func (o *office) LeadsOutside(address string) bool {
	return !strings.HasSuffix(address, "@company.test")
}

func (o *office) MergeColleagues(_, names []string, _ []mesh.ID) (ids []mesh.ID, _ error) {
	for _, name := range names {
		ids = append(ids, o.ResolveTarget(name).ID)
	}
	return ids, nil
}

func (o *office) ResolveTarget(address string) domain.Target {
	if u, ok := o.state.Login(address); ok {
		return domain.Target{ID: u.ID}
	}
	if g, ok := o.state.GroupAt(address); ok {
		return domain.Target{ID: g.ID}
	}
	return domain.Target{Address: address}
}

func (o *office) HasAccepted(_ context.Context, id transport.MessageID) (bool, error) {
	return o.accepted[id], nil
}

func (o *office) Send(_ context.Context, _ mesh.MailboxID, env *transport.Envelope, to []transport.Recipient, text io.Reader) error {
	b, err := io.ReadAll(text)
	if !o.accepted[env.ID] {
		o.accepted[env.ID], o.queued = true, append(o.queued, sent{*env, to, string(b)})
	}
	if o.crashesAfterSend {
		o.crashesAfterSend, err = false, errCrash
	}
	return err
}

// take returns the posts that were queued since the last call, and the recipients of all other messages.
func (o *office) take() (posts []sent, notified []string) {
	for _, m := range o.queued {
		if m.env.List != "" {
			posts = append(posts, m)
		} else {
			notified = append(notified, m.to[0].Address)
		}
	}
	o.queued = nil
	return posts, notified
}

// incoming is a message on its way to the list.
type incoming struct {
	env       transport.Envelope
	tag, text string
}

// fromOutside returns a message whose sender SPF has proven. header has additional fields.
func (o *office) fromOutside(from, header string) *incoming {
	id := transport.MessageID(identity.NewID())
	return &incoming{env: transport.Envelope{ID: id, From: from, Origin: transport.OriginOutside, Proven: true, EntryTime: o.now},
		text: "Received: by hq.company.test id " + id.String() + "\r\nReturn-Path: <x@example.org>\r\n" + header + "From: Joe <" + from +
			">\r\nSubject: Hello\r\n\r\nText of " + id.String() + "\r\n"}
}

func (o *office) signedIn(user string) *incoming {
	m := o.fromOutside(user, "")
	m.env.Origin, m.env.Login, m.env.Proven = transport.OriginSubmission, user, false
	return m
}

func (m *incoming) unproven() *incoming     { m.env.Proven = false; return m }
func (m *incoming) junk() *incoming         { m.env.Junk = true; return m }
func (m *incoming) to(tag string) *incoming { m.tag = tag; return m }

// forwarded turns m into the copy that a colleague's mail rule forwards. header has additional fields.
func (m *incoming) forwarded(header string) *incoming {
	m.env.Original, m.text = m.env.ID, "Delivered-To: "+colleague+"\r\n"+header+m.text
	return m
}

// try delivers m as a node does, and returns its folder, or "" if it leaves no copy.
func (o *office) try(m *incoming) (string, error) {
	ctx, draft := o.t.Context(), o.host.Journal.NewDraft()
	defer draft.Discard()
	_, err := io.WriteString(draft, m.text)
	o.must(errors.Join(err, draft.Seal(ctx)))
	structure, err := mime.Parse(strings.NewReader(m.text), int64(len(m.text)))
	o.must(err)
	a := part.Arrival{Envelope: &m.env, Recipient: &transport.Recipient{Mailbox: o.list.Mailbox, Address: news, Detail: m.tag},
		Structure: structure, Body: draft}
	if m.env.Junk {
		a.Use = mailstore.Junk
	}
	if err := o.arrive(ctx, &a); err != nil || a.Done {
		return "", err
	}
	_, err = o.host.Mail.Deliver(ctx, &mailstore.Delivery{Envelope: m.env, Rcpts: []transport.Recipient{*a.Recipient},
		Places: []mailstore.Place{a.Place}, Draft: draft, Structure: structure, Trace: []byte("Received: by a relay\r\n")})
	return a.Folders[0], err
}

func (o *office) deliver(m *incoming) (folder string) {
	o.t.Helper()
	folder, err := o.try(m)
	o.must(err)
	return folder
}

func (o *office) count(folder string) int {
	o.t.Helper()
	mailbox, err := o.host.Mail.Mailbox(o.list.Mailbox)
	o.must(err)
	f, err := mailbox.EnsureFolder(o.t.Context(), folder, "")
	o.must(err)
	_, infos, err := f.List()
	o.must(err)
	return len(infos)
}

func (o *office) held() []HeldPost {
	o.t.Helper()
	held, err := o.Held(o.t.Context(), o.list)
	o.must(err)
	return held
}

func (o *office) stateOf(address string) MemberState {
	o.t.Helper()
	m, _, err := o.Membership(o.t.Context(), o.list, address)
	o.must(err)
	return m.State
}

// secretOf returns an external member's secret, from the bounce address of a post.
func (o *office) secretOf(address string) string {
	o.t.Helper()
	o.deliver(o.signedIn(moderator))
	posts, _ := o.take()
	i := slices.IndexFunc(posts[0].to, func(r transport.Recipient) bool { return r.Address == address })
	return strings.TrimSuffix(strings.TrimPrefix(posts[0].to[i].Bounces, "news+b-"), "@company.test")
}
