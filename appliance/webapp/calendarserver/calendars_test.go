package calendarserver

import (
	"errors"
	"fmt"
	"testing"

	"posthouse/appliance/core/part"
	"posthouse/transport"
)

func TestWhichInvitationsAreRefusedForGood(t *testing.T) {
	deep := transport.Faultf(550, "5.4.6", "This address leads to too many others")
	for _, tt := range []struct {
		name string
		err  error
		want bool
	}{
		{"taken", nil, false},
		{"refused", deep, true},
		{"a group that is too large, behind an answer for mail programs", fmt.Errorf("route: %w", &transport.Fault{Code: 451, Cause: deep}),
			true},
		{"try again later", &transport.Fault{Code: 451, Cause: transport.Faultf(452, "4.2.2", "Mailbox full")}, false},
		{"full disk", errors.New("no space"), false},
	} {
		if got := isPermanentFault(tt.err); got != tt.want {
			t.Errorf("%s: %t", tt.name, got)
		}
	}
}

func TestUnverifiedMailDoesNotReachTheCalendar(t *testing.T) {
	const boss = "boss@company.test"
	env := &transport.Envelope{From: boss, Origin: transport.OriginOutside}
	env.Unverified = transport.UnverifiedSender{Address: boss, Office: 2}
	a := &part.Arrival{Envelope: env}

	withoutCalendars := new(Service) // any attempt to read the message or a calendar panics
	if err := withoutCalendars.arrived(t.Context(), a); err != nil || !a.IsDefault() {
		t.Errorf("error %v, place %+v", err, a.Place)
	}
}
