package tracking

import (
	"bytes"
	"compress/flate"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/google/go-cmp/cmp"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mailstore"
	"posthouse/mailstore/mime"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

// releasedStep is Step as released versions store it.
type releasedStep struct {
	_                     struct{} `cbor:",toarray"`
	MessageID             string
	At                    int64
	Action, From, Subject string
	To                    []string
	By, Detail            string
}

func TestReleasedVersionsReadChunksWithAuthors(t *testing.T) {
	steps := []Step{
		{MessageID: "a1", Action: delivered, CopyID: "c3"},
		{MessageID: "b2", From: "bounce@x", Author: "billing@bank", AuthorName: "Bank"},
	}
	chunk, err := pack(steps)
	if err != nil {
		t.Fatal(err)
	}
	raw, err := io.ReadAll(flate.NewReader(bytes.NewReader(chunk)))
	var released []releasedStep
	if err != nil || cbor.Unmarshal(raw, &released) != nil || len(released) != 2 || released[1].From != "bounce@x" {
		t.Errorf("a released version reads %+v, %v", released, err)
	}
	if got, err := unpack(chunk); err != nil || !cmp.Equal(got, steps) {
		t.Errorf("unpack returned %+v, %v", got, err)
	}
}

func TestHostileHeadersAreClippedAndStayReadable(t *testing.T) {
	h, long := New(time.Now, time.Now), "a"+strings.Repeat("ž", 50_000)
	h.Passed(transport.Passed{Subject: long, Author: "\xff@x", AuthorName: long})
	chunk, _ := pack(h.steps)
	steps, err := unpack(chunk)
	if err != nil || len(steps[0].Subject) > maxSubjectBytes+3 || len(steps[0].AuthorName) > maxAuthorBytes+3 ||
		!strings.HasSuffix(steps[0].AuthorName, "ž…") {
		t.Errorf("%.300v, %v", steps, err)
	}
}

type officeUsers struct {
	Users
	state *domain.Machine
}

func (u officeUsers) ManagesUsers(ctx context.Context, addresses ...string) (some, all bool) {
	who := apitypes.ActorFromContext(ctx)
	return who.Role != apitypes.OfficeAdmin || slices.ContainsFunc(addresses, func(a string) bool {
		user, ok := u.state.Login(a)
		return ok && user.Home == who.Office
	}), false
}

var heldSince = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// newTracing serves an office's history. Its queue holds the message "queued", and its quarantine the message "held".
func newTracing(o *parttest.Office) tracing {
	const anna, eva = "anna@company.test", "eva@company.test"
	tr := tracing{Deps{Host: o.Host(), Users: officeUsers{state: o.State},
		ListQueued: func(context.Context) (apitypes.CompanyQueue, error) {
			return apitypes.CompanyQueue{Entries: []apitypes.QueueEntry{{MessageID: "queued", Office: "hq",
				Recipients: []apitypes.QueueRecipient{{Address: anna, State: "done"}, {Address: eva, State: "waiting"}}}}}, nil
		},
		ListQuarantined: func(context.Context) (apitypes.CompanyQuarantine, error) {
			return apitypes.CompanyQuarantine{Entries: []apitypes.QuarantinedMessage{{MessageID: "held", Recipients: []string{anna},
				Accepted: heldSince}}}, nil
		},
		MessageIDs: func(_ context.Context, isQuarantined bool) (map[string]bool, error) {
			return map[string]bool{"held": isQuarantined, "queued": !isQuarantined}, nil
		}}, New(time.Now, time.Now)}
	o.Open(tr.h.Part(tr.Deps))
	return tr
}

// outcomes describes the result of a trace as sorted lines of a subject and its outcomes.
func outcomes(ctx context.Context, t *testing.T, tr tracing, r apitypes.TraceRequest) (string, apitypes.Trace) {
	t.Helper()
	if apitypes.ActorFromContext(ctx).Name == "" {
		ctx = apitypes.WithActor(ctx, apitypes.Actor{Name: "admin", Role: apitypes.CompanyAdmin})
	}
	found, err := tr.trace(ctx, r)
	if err != nil {
		t.Fatal(err)
	}
	var lines []string
	for _, m := range found.Messages {
		line := m.Subject
		for _, s := range m.Outcome() {
			line += strings.TrimRight(fmt.Sprintf(" %s %s", s.Status(), s.Folder), " ")
		}
		lines = append(lines, line)
	}
	slices.Sort(lines)
	return strings.Join(lines, "; "), found
}

func TestTraceAcrossOffices(t *testing.T) {
	hqOffice := parttest.NewOffice(t)
	brnoOffice := hqOffice.AddOffice("brno", true)
	anna, eva := "anna@company.test", brnoOffice.AddUser("eva").Address
	hq, brno := newTracing(hqOffice), newTracing(brnoOffice)
	accept := func(id, subject, author string, to ...string) {
		hq.h.Add(Step{MessageID: id, Action: accepted, From: "bounce@mailer.example", Author: author, AuthorName: "Česká banka",
			Subject: subject, To: to})
	}
	for i, place := range []mailstore.Place{{Use: mailstore.Junk}, {Folders: []string{"Bills"}}} {
		env := &transport.Envelope{ID: transport.MessageID{byte(i + 1)}}
		accept(env.ID.String(), []string{"offer", "invoice"}[i], "billing@bank.example", eva)
		hq.h.Add(Step{MessageID: env.ID.String(), Action: delivered, To: []string{eva}})
		brno.h.Add(FiledStep(&part.Arrival{Envelope: env, Recipient: &transport.Recipient{Address: eva}, Place: place,
			Structure: &mime.Structure{Envelope: mime.Envelope{From: []mime.Address{{Mailbox: "billing", Host: "bank.example"}}}}}))
	}
	accept("held", "virus", eva, anna) // a forged From
	accept("queued", "late", "news@shop.example", anna, eva)
	hq.h.Add(Step{MessageID: "queued", Action: delivered, To: []string{anna}})
	hq.h.Add(Step{MessageID: "old", At: time.Now().AddDate(0, 0, -5).Unix(), Action: ActionRejected, Subject: "typo", To: []string{"ana@x"}})

	for _, c := range []struct {
		request apitypes.TraceRequest
		want    string
	}{
		{apitypes.TraceRequest{Text: "billing@bank.example"}, "invoice delivered Bills; offer junk"},
		{apitypes.TraceRequest{Text: "ceska invoice"}, "invoice delivered Bills"},
		{apitypes.TraceRequest{Sender: "mailer", Recipient: "anna"}, "late delivered waiting; virus quarantined"},
		{apitypes.TraceRequest{Sender: "invoice"}, ""},
		{apitypes.TraceRequest{Status: "delivered"}, "invoice delivered Bills; late delivered waiting"},
		{apitypes.TraceRequest{Status: "junk"}, "offer junk"},
		{apitypes.TraceRequest{Status: "waiting"}, "late delivered waiting"},
		{apitypes.TraceRequest{Status: "quarantined"}, "virus quarantined"},
		{apitypes.TraceRequest{Status: "rejected"}, ""},
		{apitypes.TraceRequest{Status: "rejected", Days: 7}, "typo rejected"},
		{apitypes.TraceRequest{Office: "hq"}, "late delivered waiting; virus quarantined"},
	} {
		if got, found := outcomes(t.Context(), t, hq, c.request); got != c.want || found.IsLimited || len(found.Unreachable) > 0 {
			t.Errorf("%+v: got %q, want %q; %+v", c.request, got, c.want, found)
		}
	}
	for _, invalid := range []apitypes.TraceRequest{{Days: 3}, {Status: "lost"}, {Office: "nowhere"}} {
		if _, err := hq.trace(t.Context(), invalid); err == nil {
			t.Errorf("%+v was accepted", invalid)
		}
	}

	for i := range 2 * apitypes.MaxTraceMatches {
		hq.h.Add(Step{MessageID: fmt.Sprint(i), At: time.Now().Unix() + 1, Action: accepted, Author: eva, To: []string{anna}})
	}
	if _, found := outcomes(t.Context(), t, hq, apitypes.TraceRequest{Text: "anna"}); !found.IsLimited || len(found.Messages) != 100 {
		t.Errorf("%d messages, limited: %v", len(found.Messages), found.IsLimited)
	}
	brnoAdmin := apitypes.WithActor(t.Context(), apitypes.Actor{Name: "petr", Role: apitypes.OfficeAdmin, Office: brnoOffice.ID})
	got, found := outcomes(brnoAdmin, t, hq, apitypes.TraceRequest{Text: eva})
	if got != "invoice delivered Bills; late delivered waiting; offer junk" || found.IsLimited {
		t.Errorf("brno's administrator sees %q, limited: %v", got, found.IsLimited)
	}
	if _, err := hq.trace(brnoAdmin, apitypes.TraceRequest{Office: "hq"}); err == nil {
		t.Error("brno's administrator searched hq's mail")
	}

	hqOffice.IsCutOff.Store(true)
	got, found = outcomes(t.Context(), t, brno, apitypes.TraceRequest{Sender: "billing"})
	if got != " delivered Bills;  junk" || !slices.Equal(found.Unreachable, []string{"hq"}) {
		t.Errorf("without the accepting office: %q, unreachable: %v", got, found.Unreachable)
	}
}

func TestARejectedMessageIsFoundByItsAuthor(t *testing.T) {
	office := parttest.NewOffice(t)
	tr := newTracing(office)
	draft := office.Journal.NewDraft()
	defer draft.Discard()
	io.WriteString(draft, "From: Example Bank <billing@bank.example>\r\nSubject: Invoice\r\n\r\ntext\r\n")
	if err := draft.Seal(t.Context()); err != nil {
		t.Fatal(err)
	}
	tr.h.Add(RejectedMessageStep(&transport.Envelope{From: "bounce@mailer.example"}, []transport.Recipient{{Address: "anna@company.test"}},
		draft, transport.Faultf(550, "5.7.1", "Rejected as spam")))
	if got, _ := outcomes(t.Context(), t, tr, apitypes.TraceRequest{Sender: "Example Bank billing@"}); got != "Invoice rejected" {
		t.Errorf("got %q", got)
	}
}

func TestTraceListsTheMailThatAnOutageDelayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := parttest.NewOffice(t)
		to := []string{o.AddUser("eva").Address}
		tr := newTracing(o)
		deliver := func(id string, delay time.Duration) {
			tr.h.Add(Step{MessageID: id, Action: accepted, Subject: id, To: to})
			time.Sleep(delay)
			tr.h.Add(Step{MessageID: id, Action: delivered, To: to})
			time.Sleep(time.Minute)
		}
		deliver("before", time.Minute)
		r := apitypes.TraceRequest{Office: "hq", Since: time.Now(), DelayedUntil: time.Now().Add(10 * time.Minute)}
		deliver("local", 0)
		deliver("during", 10*time.Minute)
		deliver("after", time.Minute)
		if got, _ := outcomes(t.Context(), t, tr, r); got != "during delivered" {
			t.Errorf("found %q", got)
		}
	})
}

func TestQuarantineStepHasItsOwnTime(t *testing.T) {
	m := new(apitypes.TracedMessage)
	err := newTracing(parttest.NewOffice(t)).addQueued(t.Context(), map[string]*apitypes.TracedMessage{"held": m})
	if err != nil || len(m.Steps) != 1 || !m.Steps[0].At.Equal(heldSince) {
		t.Errorf("got %+v, %v", m.Steps, err)
	}
}

func TestWholeAddressTracesOnlyItsMail(t *testing.T) {
	const anna, joanna = "anna@company.test", "joanna@company.test"
	hq := newTracing(parttest.NewOffice(t))

	deliver := func(id, address string) {
		hq.h.Add(Step{MessageID: id, Subject: id, Action: delivered, From: address, Author: address, To: []string{address}})
	}
	deliver("a", anna)
	for i := range apitypes.MaxTraceMatches {
		deliver(fmt.Sprint(i), joanna)
	}

	for _, r := range []apitypes.TraceRequest{{Text: anna}, {Sender: anna}, {Recipient: anna}} {
		if got, found := outcomes(t.Context(), t, hq, r); got != "a delivered" || found.IsLimited {
			t.Errorf("%+v: got %.80q", r, got)
		}
	}
}
