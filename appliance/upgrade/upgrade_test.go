package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/admin/audit"
	"posthouse/appliance/cluster/publication"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/users/sharing"
	"posthouse/appliance/users/sizelimit"
	"posthouse/appliance/webapp/outbox/outboxtest"
	"posthouse/appliance/webapp/webmail"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/publish"
	"posthouse/transport"
)

var mailbox = mesh.MailboxID{0: 1}

// office is an office with an open store and an audit log. Nothing runs in the background.
type office struct {
	*parttest.Office
	t     *testing.T
	deps  Deps
	audit part.Part
}

// inOffice calls f in virtual time.
func inOffice(t *testing.T, f func(*office)) {
	synctest.Test(t, func(t *testing.T) {
		o := &office{Office: parttest.NewOffice(t), t: t}
		o.Declare(accounts.Declared, credentials.Declared, sharing.Declared, sizelimit.Declared)
		o.MailOptions.Quota = func(mesh.MailboxID) int64 { return 1 << 30 }
		o.Open()

		var err error
		o.Publisher, err = publish.New(publish.Deps{Self: o.ID, Rows: publication.Rows{Store: o.Rows}, Now: time.Now, Changed: func() {},
			Kinds: map[string]publish.Audience{"audit": publish.Candidates}, Name: mesh.NodeID.String, Logger: o.Env.Logger})
		o.must(err)

		log := audit.New(o.Host(), audit.Deps{Describe: func(_ *domain.Machine, e domain.Entry) string {
			if e.Actor == "" {
				return ""
			}
			return "C" + e.Text[1:]
		}})
		o.audit = log.Part()
		o.deps = Deps{Audit: log, AllowImages: webmail.AllowImages}
		f(o)
	})
}

func (o *office) must(err error) {
	o.t.Helper()
	if err != nil {
		o.t.Fatal(err)
	}
}

func (o *office) encode(v any) []byte {
	o.t.Helper()
	data, err := cbor.Marshal(v)
	o.must(err)
	return data
}

func (o *office) put(key string, value []byte) {
	o.t.Helper()
	o.must(o.Rows.Update(o.t.Context(), "", func(t *rows.Tx) error { t.Put(key, value); return nil }))
}

func (o *office) get(key string) string {
	o.t.Helper()
	value, err := o.Rows.Get(key)
	o.must(err)
	return string(value)
}

// startTwice runs the steps as two starts do.
func (o *office) startTwice() {
	o.t.Helper()
	for range 2 {
		o.must(New(o.Host(), o.deps).runSteps(o.t.Context()))
	}
}

func (o *office) searchAudit(words string) []apitypes.AuditEntry {
	o.t.Helper()
	client := api.NewInProcessClient(api.Handler(o.audit.Ops, nil))
	ctx := apitypes.WithActor(o.t.Context(), apitypes.Actor{Name: "admin", Role: apitypes.CompanyAdmin})
	list, err := api.SearchAudit.Call(ctx, client, apitypes.AuditSearch{Words: words})
	o.must(err)
	return list.Entries
}

func TestImageRowsMoveToTheirMailbox(t *testing.T) {
	inOffice(t, func(o *office) {
		released := "webmail/pictures/" + mailbox.String() + "/news@shop.example"
		o.put(released, []byte("1"))
		o.startTwice()
		if now := o.get("rules/" + mailbox.String() + "/webmail/images/news@shop.example"); now != "1" || o.get(released) != "" {
			o.t.Errorf("new row %q, old row %q", now, o.get(released))
		}
	})
}

func TestDetailsAreCarriedOverOnce(t *testing.T) {
	for _, isStoredFirst := range []bool{false, true} {
		inOffice(t, func(o *office) {
			_, err := o.Host().Company.ProposeAs(o.t.Context(), "eva", &domain.UpdateUser{User: o.User("anna").ID, Name: new("Anna")})
			o.must(err)
			index, _ := o.State.Applied()
			commands, _ := o.State.CommandsSince(index - 1)
			details := []string{"name: none → Anna", "password link: none → 5ecre7"}
			o.put(fmt.Sprintf("audit/changes/%016x", index), o.encode(map[int]any{1: 1, 2: commands[0].ID, 3: details}))
			if isStoredFirst {
				o.searchAudit("") // the log stores the change without details
			}

			o.startTwice()
			if all := o.searchAudit("name"); len(all) != 1 || !slices.Contains(all[0].Details, details[0]) {
				o.t.Errorf("stored first: %v, got %+v", isStoredFirst, all)
			}
			if all := o.searchAudit("5ecre7"); len(all) > 0 {
				o.t.Errorf("a secret is in %+v", all)
			}
		})
	}
}

func TestActionsThatArriveAfterTheStartAreCarriedOverOnce(t *testing.T) {
	inOffice(t, func(o *office) {
		s := New(o.Host(), o.deps)
		o.must(s.runSteps(o.t.Context()))
		event := map[int]any{1: time.Now().Unix() - 5, 2: "Started an export", 3: "eva"}
		o.must(o.Publisher.Set(o.t.Context(), "audit/events", o.encode(map[int]any{1: 1, 2: []any{event, event}})))

		check := func(when string) {
			if all := o.searchAudit("export"); len(all) != 2 || all[0].By != "eva" || all[0].Text != "Started an export" {
				o.t.Errorf("%s: got %+v", when, all)
			}
		}
		o.must(s.runSteps(o.t.Context()))
		check("after the next round")
		o.startTwice()
		check("after a restart")
	})
}

const (
	sendKey   = "webmail/send/KEY"
	draftText = "From: anna@company.test\r\nTo: jan@example.net\r\nSubject: a\r\nMessage-ID: <a@company.test>\r\n\r\nText\r\n"
)

// sender is an office at which release 1.1 has queued a draft.
type sender struct {
	*office
	mail    access.Mail
	queue   *outboxtest.Queue
	draft   access.ID
	openErr error // returned when the outbox opens the mailbox
}

func (o *office) queueDraft(isLeaving bool) *sender {
	ctx := o.t.Context()
	o.must(o.Mail.Create(ctx, mailbox, 0))
	store := access.New(access.Deps{OpenMailbox: o.Mail.Mailbox, NewDraft: o.Journal.NewDraft, WaitForSpace: o.Journal.Admit})
	mail, err := store.Mailbox(mailbox)
	o.must(err)
	s := &sender{office: o, mail: mail}
	message := access.NewMessage{Content: strings.NewReader(draftText), Flags: []mailstore.Flag{mailstore.Draft}}
	s.draft, err = mail.Add(ctx, string(mailstore.Drafts), message)
	o.must(err)
	due := time.Now().Add(5 * time.Second).UnixMilli()
	o.put(sendKey, o.encode(map[int]any{1: mesh.ID{1}, 2: mailbox, 3: s.draft, 4: access.ID{}, 5: due, 6: isLeaving}))
	return s
}

// openOutbox returns a function that runs the outbox for a minute.
func (s *sender) openOutbox() (run func()) {
	out := outboxtest.New(s.t, s.Rows, s.mail, time.Now, func(d *outboxtest.Options) {
		d.Open = func(context.Context, portal.User) (access.Mail, error) { return s.mail, s.openErr }
	})
	s.queue, s.deps.Outbox = out.Queue, out
	return func() {
		ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
		defer cancel()
		s.must(out.Run(ctx))
	}
}

// counts says where messages have ended up.
type counts struct{ Queued, InSent, InDrafts, Notices int }

func (s *sender) counts() counts {
	count := func(folder mailstore.SpecialUse) int {
		page, err := s.mail.Search(s.t.Context(), string(folder), access.Query{}, 0, 10)
		s.must(err)
		return len(page.Messages)
	}
	return counts{len(s.queue.Submitted()), count(mailstore.Sent), count(mailstore.Drafts), len(s.queue.Notices())}
}

func TestQueuedDraftIsSentOrReturned(t *testing.T) {
	deleteDraft := func(s *sender) { s.must(s.mail.Delete(s.t.Context(), []access.ID{s.draft})) }
	failOnce := func(s *sender) {
		s.openErr = errors.New("unreachable")
		s.startTwice()
		s.openErr = nil
	}
	for _, test := range []struct {
		name      string
		isLeaving bool
		event     func(*sender)
		want      counts
	}{
		{"sent", false, func(*sender) {}, counts{Queued: 1, InSent: 1}},
		{"unreachable at first", false, failOnce, counts{Queued: 1, InSent: 1}},
		{"draft deleted", false, deleteDraft, counts{Notices: 1}},
		{"already sent", true, deleteDraft, counts{}},
		{"refused", false, func(s *sender) { s.queue.Fail(transport.Faultf(550, "5.7.1", "No")) }, counts{InDrafts: 1, Notices: 1}},
		{"restored", false, func(s *sender) { s.must(s.Rows.Renew(s.t.Context())) }, counts{InDrafts: 1, Notices: 1}},
	} {
		t.Run(test.name, func(t *testing.T) {
			inOffice(t, func(o *office) {
				s := o.queueDraft(test.isLeaving)
				runOutbox := s.openOutbox()
				test.event(s)
				s.startTwice()
				runOutbox()
				if got := s.counts(); got != test.want {
					o.t.Errorf("got %+v, want %+v", got, test.want)
				}
				if o.get(sendKey) != "" {
					o.t.Error("the row is left")
				}
			})
		})
	}
}
