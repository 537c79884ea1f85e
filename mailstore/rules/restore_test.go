package rules

import (
	"errors"
	"reflect"
	"testing"
	"time"

	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

func TestRestoredForwardingIsUpdatedAndYieldsToOffboarding(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	j := journaltest.NewDisk(t).Open(t)
	store := rows.New(j, time.Now)
	s := New(Deps{Rows: store, ChangesSince: func(rows.Reader, mesh.MailboxID) (AddressChanges, error) {
		return AddressChanges{Removed: map[string]string{"mala@firma.test": "velka@firma.test"}}, nil
	}})
	must(j.Start(t.Context()))
	backup, live := mesh.MailboxID{1}, mesh.MailboxID{2}
	offboard := func() { must(s.ApplyDecision(t.Context(), live, "1", func(r *Rules) { r.ForwardTo = "" })) }
	expect := func(want string) {
		t.Helper()
		if r, err := s.Get(live); err != nil || r.ForwardTo != want {
			t.Errorf("forwarding goes to %q, want %q; %v", r.ForwardTo, want, err)
		}
	}
	must(s.Set(t.Context(), backup, Rules{ForwardTo: "mala@firma.test"}))
	offboard()
	must(s.Restore(t.Context(), live, store, backup))
	expect("velka@firma.test")
	offboard()
	expect("")
	must(s.Set(t.Context(), live, Rules{ForwardTo: "olga@firma.test"}))
	offboard() // a decision applies only once
	expect("olga@firma.test")
}

func TestMergeListsKeepsBothSides(t *testing.T) {
	j := journaltest.NewDisk(t).Open(t)
	store, ctx := rows.New(j, time.Now), t.Context()
	s, backup, live := New(Deps{Rows: store}), mesh.MailboxID{1}, mesh.MailboxID{2}
	filing := func(folder string) Rule {
		return Rule{If: []Condition{{What: Subject, Text: folder}}, Then: Action{Folder: folder}}
	}
	err := errors.Join(j.Start(ctx),
		s.SetList(ctx, backup, []Rule{filing("Old")}), s.SetList(ctx, live, []Rule{filing("New")}),
		s.SetSender(ctx, backup, "a.test", Blocked), s.SetSender(ctx, backup, "b.test", Blocked), s.SetSender(ctx, live, "b.test", Allowed),
		s.MergeLists(ctx, live, store, backup), s.MergeLists(ctx, live, store, backup))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := s.List(live); err != nil || !reflect.DeepEqual(got, []Rule{filing("Old"), filing("New")}) {
		t.Errorf("the rules are %+v, %v", got, err)
	}
	if got, err := s.Senders(live); err != nil || !reflect.DeepEqual(got, []Sender{{"a.test", Blocked}, {"b.test", Allowed}}) {
		t.Errorf("the senders are %+v, %v", got, err)
	}
}
