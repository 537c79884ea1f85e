package removal

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/core/setting"
	"posthouse/mesh/domain"
)

// campaign returns a preview of messages that no other number has.
func campaign(number, messages int) *apitypes.RemovalPreview {
	now := time.Now()
	found := &apitypes.RemovalPreview{Search: apitypes.MessageSearch{Sender: "it@helpdesk.example", Since: now.Add(-day), Until: now}}
	for i := range messages {
		found.Messages = append(found.Messages, apitypes.FoundMessage{Content: fmt.Sprintf("%012x%012x", number, i), Subject: "Your password"})
	}
	return found
}

func place(t *testing.T, s *Service, found *apitypes.RemovalPreview) order {
	t.Helper()
	o, _, err := s.placeOrder(t.Context(), found)
	must(t, err)
	return o
}

func setLevel(o *parttest.Office, level uint32) {
	o.Apply(&domain.ReportVersion{Node: o.ID, Version: fmt.Sprint("level ", level), Level: level})
}

func confirmAll(t *testing.T, s *Service) {
	t.Helper()
	must(t, s.publishProgress(t.Context(), s.orders().all, nil, nil))
}

func wantFull(t *testing.T, err error, advice ...string) {
	t.Helper()
	refusal, ok := errors.AsType[*apitypes.Error](err)
	if !ok || refusal.Code != "removal.full" {
		t.Fatalf("the error is %v", err)
	}
	for _, words := range advice {
		if !strings.Contains(refusal.NextStep, words) {
			t.Errorf("the advice %q lacks %q", refusal.NextStep, words)
		}
	}
}

func TestHundredLargestRemovalsFitAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, office := startExpiry(t)
		var placed []string
		for i := range 100 {
			o := order{At: time.Now().Unix(), Sender: "it@helpdesk.example"}
			for _, m := range campaign(i, apitypes.MaxRemovalContents).Messages {
				o.include(m)
			}
			must(t, setting.Edit(t.Context(), s.h.Company, func(changes map[string]string) error { return s.add(changes, &o) }))
			placed = append(placed, o.ID)
		}

		values := Declared.Values(office.State)
		size := 0
		for key, text := range values {
			size += len(key) + len(text)
		}
		t.Logf("%d values, %d bytes", len(values), size)
		if len(values) != 401 {
			t.Errorf("the removals use %d values", len(values))
		}
		first := s.orders()
		if s.orders() != first {
			t.Error("the orders are decoded for each message")
		}

		confirmAll(t, s)
		time.Sleep(lifetime)
		isKept := func(o order, id string) bool {
			return o.ID == id && o.IsSettled && len(o.Contents) == apitypes.MaxRemovalContents
		}
		if !slices.EqualFunc(s.orders().all, placed, isKept) {
			t.Errorf("%d orders remain, or they have changed", len(s.orders().all))
		}
		time.Sleep(2 * day)
		if count := countOwnValues(office.State); count > 0 {
			t.Errorf("%d values remain", count)
		}
	})
}

func TestSettledRemovalOutlasts200Others(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, office := startExpiry(t)
		first := place(t, s, campaign(0, 1))
		confirmAll(t, s)
		time.Sleep(settleAge + 2*day)
		for i := range 200 {
			place(t, s, campaign(1+i, 1))
		}

		all := s.orders().all
		if len(all) != 201 || all[0].ID != first.ID || !all[0].IsSettled || countOwnValues(office.State) != 201 {
			t.Errorf("%d orders in %d values start with %+v", len(all), countOwnValues(office.State), all[0])
		}
	})
}

func TestRemovalWithTheLongestTextsFits(t *testing.T) {
	s, _ := startExpiry(t)
	found := campaign(0, apitypes.MaxRemovalContents)
	long := strings.Repeat("<", 1000) // JSON needs six bytes for each
	found.Search.Sender = normalSender(long + "@" + long)
	found.Messages[0].Subject = long
	place(t, s, found)
}

func TestFlagsNeedNoRoom(t *testing.T) {
	open, err := encodeOrder(order{ID: "a"})
	must(t, err)
	flagged, err := encodeOrder(order{ID: "a", IsUndone: true, IsSettled: true})
	must(t, err)
	if len(open) != len(flagged) {
		t.Errorf("%q grows to %q", open, flagged)
	}
}

func TestRemovalsLeaveHalfOfTheValuesToOtherSettings(t *testing.T) {
	office := parttest.NewOffice(t) // the initial limits are reached sooner
	s := New(office.Host(), Deps{})
	for i := range domain.MaxValues / 2 {
		place(t, s, campaign(i, 1))
	}

	_, _, err := s.placeOrder(t.Context(), campaign(1000, 1))
	wantFull(t, err, "128 values")
	if count := len(s.orders().all); count != domain.MaxValues/2 {
		t.Errorf("%d orders remain", count)
	}
}

func TestConcurrentRequestsShareOneOrder(t *testing.T) {
	hq := parttest.NewOffice(t)
	var requests sync.WaitGroup
	for _, office := range []*parttest.Office{hq, hq.AddOffice("praha", true)} {
		s := New(office.Host(), Deps{})
		requests.Go(func() {
			for i := range 20 {
				if _, _, err := s.placeOrder(t.Context(), campaign(i, 1)); err != nil {
					t.Error(err)
				}
			}
		})
	}
	requests.Wait()

	if count := countOwnValues(hq.State); count != 20 {
		t.Errorf("there are %d orders", count)
	}
}

func TestRemovalsBesideAnOlderOfficeShareTheListThatItReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, hq := startExpiry(t)
		setLevel(hq, ownKeyLevel-1)
		settled := place(t, s, campaign(0, apitypes.MaxRemovalContents))
		confirmAll(t, s)
		time.Sleep(settleAge + 2*day)
		recent := place(t, s, campaign(1, apitypes.MaxRemovalContents))

		third := campaign(2, apitypes.MaxRemovalContents)
		_, _, err := s.placeOrder(t.Context(), third)
		wantFull(t, err, "32 KB", "Update hq")
		if shared := sharedKey.Get(hq.State); len(shared) != 2 || shared[0].ID != settled.ID || !shared[0].IsSettled {
			t.Fatalf("the shared list has %d orders, or has lost the settled one", len(shared))
		}

		setLevel(hq, ownKeyLevel)
		if o := place(t, s, third); o.isShared() {
			t.Error("after the update, a new order is shared")
		}
		_, err = s.undo(t.Context(), apitypes.MessageRemovalRef{ID: recent.ID})
		must(t, err)
		if !sharedKey.Get(hq.State)[1].IsUndone || len(s.orders().active) != 2 {
			t.Error("the shared order was not undone")
		}
	})
}

func TestRolledBackOfficeConfirmsOnlyWhatItObeys(t *testing.T) {
	s, hq := startExpiry(t)
	own := place(t, s, campaign(0, 1))
	confirmAll(t, s)
	if !s.describe(&own).IsComplete() {
		t.Fatal("the order is not confirmed")
	}

	setLevel(hq, ownKeyLevel-1)
	if r := s.describe(&own); len(r.Confirmed) > 0 || r.IsComplete() || !s.wouldDeliver(hq.ID, &own) {
		t.Errorf("after the rollback, the result is %+v", r)
	}
	if repeated := place(t, s, campaign(0, 2)); !repeated.isShared() || len(repeated.Contents) != 2 {
		t.Errorf("the repeated order is %+v", repeated)
	}
}

func TestStartScansForASettledOrderOnlyAfterARollback(t *testing.T) {
	s, hq := startExpiry(t)
	o := order{ID: "settled", At: time.Now().Unix(), Number: 1, IsSettled: true}
	must(t, setting.Edit(t.Context(), s.h.Company, func(changes map[string]string) error { return s.put(changes, &o) }))
	isDueAfterStart := func() bool {
		started := New(hq.Host(), Deps{})
		must(t, started.forgetDeparted(started.hostedUsers(), orders{o}))
		return len(started.takeDue(hq.User("anna").Mailbox, orders{o})) > 0
	}

	confirmAll(t, s)
	if isDueAfterStart() {
		t.Error("a start scans for a confirmed order")
	}
	must(t, s.publishProgress(t.Context(), nil, nil, nil)) // as 1.6 does, which sees no order
	if !isDueAfterStart() {
		t.Error("the office does not catch up")
	}
}

func TestAuditLogTakesAStoredOrderForSecondary(t *testing.T) {
	s, office := startExpiry(t)
	before, _ := office.State.Applied()
	place(t, s, campaign(0, apitypes.MaxRemovalContents))

	entries, _ := office.State.CommandsSince(before)
	lines, isSecondary := Declared.Describe(entries[0].Text, nil)
	if !slices.Equal(lines, []string{"Changed the removed messages"}) || !isSecondary {
		t.Errorf("%q is described as %q, %t", entries[0].Text, lines, isSecondary)
	}
}
