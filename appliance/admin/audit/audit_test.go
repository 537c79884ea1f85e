package audit

import (
	"context"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"posthouse/appliance/core/part/parttest"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/publish"
)

// memoryRows implements publish.Rows for a publisher that starts empty.
type memoryRows map[string][]byte

func (m memoryRows) Get(key string) ([]byte, error)              { return m[key], nil }
func (memoryRows) Scan(string, func(string, []byte) error) error { return nil }
func (m memoryRows) Update(_ context.Context, rows map[string][]byte) error {
	maps.Copy(m, rows)
	return nil
}

func newLog(t *testing.T) *Log {
	hq := parttest.NewOffice(t)
	l := New(hq.Host())
	hq.Start(l.Part())
	var err error
	hq.Publisher, err = publish.New(publish.Deps{Self: hq.ID, Rows: memoryRows{}, Now: time.Now, Changed: func() {},
		Kinds: map[string]publish.Audience{PublicationKind: publish.Candidates}, Name: mesh.NodeID.String, Logger: hq.Env.Logger})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestTheNewestEventsOfAnOfficeStay(t *testing.T) {
	l := newLog(t)
	for range maxEvents {
		if err := l.Record(t.Context(), "anna", "first"); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.Record(t.Context(), "clara", "last"); err != nil {
		t.Fatal(err)
	}
	es := l.Events(1)
	if len(es) != maxEvents || es[0].Text != "first" || es[maxEvents-1].Text != "last" || es[maxEvents-1].Actor != "clara" {
		t.Errorf("%d events, the last one %+v", len(es), es[len(es)-1])
	}
}

func TestDetailsBelongToOneCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLog(t)
		l.enqueue(domain.Change{Index: 7, Command: mesh.ID{1}, Details: []string{"quota: none → 5.0 GB"}})
		l.enqueue(domain.Change{Index: 8, Command: mesh.ID{2}}) // it has none
		synctest.Wait()
		if d := cmp.Diff([]string{"quota: none → 5.0 GB"}, l.Details(domain.Entry{Index: 7, ID: mesh.ID{1}})); d != "" {
			t.Error(d)
		}
		if got := l.Details(domain.Entry{Index: 7, ID: mesh.ID{3}}); got != nil {
			t.Errorf("of another command at the same index, after a node took over by hand: %q", got)
		}
	})
}

func TestLongEventIsCutBetweenCharacters(t *testing.T) {
	l := newLog(t)
	if err := l.Record(t.Context(), "anna", "x"+strings.Repeat("ř", maxText)); err != nil {
		t.Fatal(err)
	}
	if es, want := l.Events(1), "x"+strings.Repeat("ř", maxText/2-1); len(es) != 1 || es[0].Text != want {
		t.Errorf("got %+v, want one event with %d bytes of text", es, len(want))
	}
}
