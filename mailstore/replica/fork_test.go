package replica

import (
	"errors"
	"slices"
	"testing"
	"time"

	"posthouse/mailstore"
)

// testHistory has the marks of a home, and counts its reports.
type testHistory struct {
	marks []Mark
	forks int
}

func (h *testHistory) Contains(m Mark) bool { return slices.Contains(h.marks, m) }
func (h *testHistory) ReportFork()          { h.forks++ }

// newMarkedPair returns a pair whose replica has one message and the home's only mark.
func newMarkedPair(t *testing.T) (*pair, *testHistory) {
	p := newPair(t)
	p.mark = Mark{Seq: 1, Random: 7}
	h := &testHistory{marks: []Mark{p.mark}}
	p.source.d.History = h
	p.deliver(10)
	p.catchUp()
	return p, h
}

// plant stores a message in the replica's inbox behind the home's back.
func (p *pair) plant(uid mailstore.UID, received time.Time, text string) {
	ctx := p.tb.Context()
	position := p.holder.checkpoint.Position
	m := mailstore.DeltaMessage{Folder: 1, UID: uid, ModSeq: mailstore.ModSeq(uid + 1), Received: received.Unix()}
	m.Created = m.ModSeq
	delta := mailstore.Delta{Epoch: position.Epoch, Counter: position.Counter, IsPartial: true, Messages: []mailstore.DeltaMessage{m}}
	u, err := p.holder.d.Store.BeginUpdate(ctx, testMailbox, &position, &delta)
	must(p.tb, err)
	defer u.Close()
	draft, structure := newDraft(p.tb, p.holder.d, text)
	must(p.tb, u.Add(ctx, 0, draft, structure, deliveryID(0)))
	must(p.tb, u.Finish(ctx))
}

func (p *pair) check() *Round {
	r, err := p.source.NextCheck(1, &Cursor{}, 4<<10)
	must(p.tb, err)
	p.send(r, noCut)
	return r
}

// wantDivergence checks that a round stops the replica and leaves it unchanged.
func (p *pair) wantDivergence(round func() *Round) {
	p.tb.Helper()
	before := read(p.tb, p.holder.d)
	if r := round(); !errors.Is(r.Err, mailstore.ErrDiverged) {
		p.tb.Errorf("the round ended with %v", r.Err)
	}
	if !slices.Equal(read(p.tb, p.holder.d).lines, before.lines) || !p.holder.checkpoint.IsDiverged {
		p.tb.Error("the replica was changed or is not marked")
	}
}

func TestMarkThatTheHomeLacksIsAFork(t *testing.T) {
	for _, c := range []struct {
		name               string
		isRenewed, isDrill bool
		newMessages, forks int
	}{
		{name: "no changes", forks: 1},
		{name: "the home has grown past the replica", newMessages: 3, forks: 1},
		{name: "drill", isDrill: true, forks: 1},
		{name: "already renewed", isRenewed: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			p, h := newMarkedPair(t)
			h.marks = nil
			for range c.newMessages {
				p.deliver(10)
			}
			if c.isRenewed {
				must(t, p.home.Store.Renew(t.Context()))
			}
			p.source.Forget()
			p.round(8<<10, false, noCut)
			if h.forks != c.forks || p.source.BehindSince().IsZero() {
				t.Errorf("%d forks were reported, and the replica is behind since %v", h.forks, p.source.BehindSince())
			}
			if c.isDrill {
				p.wantDivergence(p.check)
			} else {
				p.wantDivergence(func() *Round { return p.round(8<<10, false, noCut) })
			}
		})
	}
}

// A home on a full disk sends no mark, and a checkpoint that an older version stored has none.
func TestMissingMarkIsNoFork(t *testing.T) {
	p, h := newMarkedPair(t)
	p.mark = Mark{}
	for _, want := range []Mark{h.marks[0], {}} {
		p.deliver(10)
		p.source.Forget()
		p.catchUp()
		if got := p.holder.checkpoint.Mark; got != want || h.forks != 0 {
			t.Errorf("the replica has the mark %v, want %v; %d forks were reported", got, want, h.forks)
		}
		p.holder.checkpoint.Mark = Mark{}
	}
	p.checkEqual()
}

func TestMessageThatTheHomeNeverExpungedIsKept(t *testing.T) {
	for name, round := range map[string]func(*pair) *Round{
		"the home uses its UID":    func(p *pair) *Round { p.deliver(10); return p.round(8<<10, false, noCut) },
		"the drill lists the rest": func(p *pair) *Round { return p.round(8<<10, true, noCut) },
	} {
		t.Run(name, func(t *testing.T) {
			p, _ := newMarkedPair(t)
			p.plant(2, time.Unix(1e9, 0), "Subject: from an interrupted round of a lost history\r\n\r\n")
			p.wantDivergence(func() *Round { return round(p) })
		})
	}
}

func TestDrillStopsWhenTheHomeIsRenewed(t *testing.T) {
	p, _ := newMarkedPair(t)
	must(t, p.home.Store.Renew(t.Context()))
	p.wantDivergence(p.check)
}
