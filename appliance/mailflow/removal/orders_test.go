package removal

import (
	"encoding/json"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/cluster/publication"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/core/setting"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/publish"
	"posthouse/transport"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startExpiry runs only the master's task, so the test decides what the office has confirmed.
func startExpiry(t *testing.T) (*Service, *parttest.Office) {
	o := parttest.NewOffice(t)
	o.Apply(&domain.Finalize{})
	s := New(o.Host(), Deps{})
	tasks := s.Part().Tasks
	o.Start(part.Part{Name: "removal", Tasks: tasks[len(tasks)-1:]})

	var err error
	o.Publisher, err = publish.New(publish.Deps{Self: o.ID, Rows: publication.Rows{Store: o.Rows}, Now: time.Now, Changed: func() {},
		Kinds: map[string]publish.Audience{progressPieces.Name: publish.Candidates}, Name: mesh.NodeID.String, Logger: o.Env.Logger})
	must(t, err)
	return s, o
}

func TestOrdersAreSettledAndDroppedOnlyOnceConfirmed(t *testing.T) {
	t.Run("shared", func(t *testing.T) { synctest.Test(t, func(t *testing.T) { testExpiry(t, 0) }) })
	t.Run("own keys", func(t *testing.T) { synctest.Test(t, func(t *testing.T) { testExpiry(t, 1) }) })
}

func testExpiry(t *testing.T, firstNumber int) {
	s, office := startExpiry(t)
	began := time.Now()
	confirm := func(o order) {
		must(t, s.publish(t.Context(), o.pieceName(), progress{IsDone: true, IsUndone: o.IsUndone}))
	}
	confirmed := order{ID: "confirmed", At: began.Unix(), Number: firstNumber}
	undone := order{ID: "undone", At: began.Unix(), Number: 2 * firstNumber, IsUndone: true}
	pending := order{ID: "pending", At: began.Unix(), Number: 3 * firstNumber}
	for _, o := range []order{confirmed, undone, pending} {
		must(t, setting.Edit(t.Context(), s.h.Company, func(changes map[string]string) error { return s.put(changes, &o) }))
	}
	confirm(confirmed)
	confirm(undone)

	wantOnDay := func(days time.Duration, want ...string) {
		t.Helper()
		time.Sleep(time.Until(began.Add(days * day)))
		var got []string
		for _, o := range s.orders().all {
			got = append(got, o.ID+map[bool]string{true: " settled"}[o.IsSettled])
		}
		if !slices.Equal(got, want) {
			t.Errorf("on day %d, the orders are %q, want %q", int(days), got, want)
		}
	}
	wantOnDay(30, "confirmed", "undone", "pending")
	wantOnDay(32, "confirmed settled", "pending")
	wantOnDay(400, "confirmed settled", "pending")
	wantOnDay(402, "pending")
	confirm(pending)
	wantOnDay(404)
	if countOwnValues(office.State) > 0 || sharedKey.IsStored(office.State) {
		t.Errorf("the values are %v", Declared.Values(office.State))
	}
}

func TestHandoverAddsTheCopiesThatOnlyTheFormerHomeRemoved(t *testing.T) {
	office := parttest.NewOffice(t)
	office.Open()
	resent := removedCopy{stamp: stamp{"a", 9, 100}, Delivery: transport.MessageID{1}}
	lost := removedCopy{stamp: stamp{"a", 1, 100}, Delivery: resent.Delivery}
	other := removedCopy{stamp: stamp{"a", 2, 100}, Delivery: transport.MessageID{2}}
	encode := func(copies ...removedCopy) []byte {
		data, err := json.Marshal(receipt{Copies: copies})
		must(t, err)
		return data
	}

	m := office.User("anna").Mailbox
	change := part.RowChange{Key: receiptRows.Key(m) + "id", Ours: encode(resent), Theirs: encode(lost, other)}
	must(t, office.Rows.Update(t.Context(), part.SettingsRows(m), func(tx *rows.Tx) error { return acceptReceipt(tx, change) }))
	merged, err := office.Rows.Get(change.Key)
	if must(t, err); string(merged) != string(encode(resent, other)) {
		t.Errorf("the receipt is %s", merged)
	}
}
