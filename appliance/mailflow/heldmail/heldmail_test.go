package heldmail

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/filter"
	"posthouse/transport/queue"
)

func TestTheStoredReasonIsThatOfARule(t *testing.T) {
	if !filter.IsHeldByRule(queue.ReasonUnverified) || filter.MayBeHarmful(queue.ReasonUnverified) {
		t.Errorf("the filter misreads %q", queue.ReasonUnverified)
	}
}

func TestAnAllowedSenderFollowsItsUser(t *testing.T) {
	hq := parttest.NewOffice(t)
	shop, depot := hq.AddOffice("shop", false), hq.AddOffice("depot", false)
	petra := hq.AddUser("petra")
	s := New(hq.Host())
	for range 2 {
		if err := s.change(t.Context(), apitypes.OfficeSender{Office: "shop", Sender: strings.ToUpper(petra.Address)}); err != nil {
			t.Fatal(err)
		}
	}
	if !s.IsAllowed(shop.ID, petra.Address) || s.IsAllowed(depot.ID, petra.Address) || s.IsAllowed(shop.ID, petra.ID.String()) {
		t.Error("the entry does not cover exactly one office and address")
	}

	renamed := "petra.nova" + strings.TrimPrefix(petra.Address, "petra")
	hq.Apply(&domain.UpdateUser{User: petra.ID, Address: &renamed})
	listed, _ := s.list(t.Context())
	if !s.IsAllowed(shop.ID, renamed) || !slices.Equal(listed, []apitypes.OfficeSender{{Office: "shop", Sender: renamed}}) {
		t.Errorf("after a rename, the list has %v", listed)
	}

	hq.Apply(&domain.DeleteUser{User: petra.ID})
	listed, _ = s.list(t.Context())
	if s.IsAllowed(shop.ID, renamed) || len(listed) > 0 {
		t.Errorf("after a deletion, the list has %v", listed)
	}
}

func TestChangesThatAreRefused(t *testing.T) {
	hq := parttest.NewOffice(t)
	shop := hq.AddOffice("shop", false)
	s := New(hq.Host())
	for _, r := range []apitypes.OfficeSender{
		{Office: "nowhere", Sender: "a@company.test"},
		{Office: "shop", Sender: "Anna <a@company.test>"},
		{Office: "shop", Sender: ""},
		{Office: "shop", Sender: "a@company.test", Remove: true},
	} {
		if s.change(t.Context(), r) == nil {
			t.Errorf("%+v was accepted", r)
		}
	}
	if New(shop.Host()).change(t.Context(), apitypes.OfficeSender{Office: "shop", Sender: "a@company.test"}) == nil {
		t.Error("a branch has allowed a sender for itself")
	}

	var err error
	for i := 0; i < 1000 && err == nil; i++ {
		err = s.change(t.Context(), apitypes.OfficeSender{Office: "shop", Sender: fmt.Sprintf("device-%d@company.test", i)})
	}
	if err == nil || !strings.Contains(err.Error(), "too many allowed senders") {
		t.Errorf("a full list gives %v", err)
	}
}

func TestMarkedMailRaisesOneAlertPerOffice(t *testing.T) {
	hq := parttest.NewOffice(t)
	shop := hq.AddOffice("shop", false)
	s := New(hq.Host())
	for i := range 50 {
		s.Marked(transport.UnverifiedSender{Address: fmt.Sprintf("u%d@company.test\r\n", i), Office: shop.ID})
	}

	all := hq.Alerts.Conditions()
	if len(all) != 1 || !all[0].CanAcknowledge() || !strings.Contains(all[0].Text, "u49@") || strings.Contains(all[0].Text, "\n") {
		t.Errorf("the alerts are %+v", all)
	}
}
