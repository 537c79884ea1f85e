package simtest

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/davclient"
	"posthouse/mailstore/davfetch"
)

// oldCalendar is an account on another server that has one calendar with these objects.
type oldCalendar []string

func (oldCalendar) Collections(context.Context) ([]davclient.Collection, error) {
	return []davclient.Collection{{Href: "/default/", Kind: davclient.Calendar}}, nil
}

func (c oldCalendar) List(context.Context, string) (items []davclient.Item, err error) {
	for i := range c {
		items = append(items, davclient.Item{Href: fmt.Sprint("/default/", i)})
	}
	return items, nil
}

func (c oldCalendar) Get(_ context.Context, _ string, hrefs []string) (objects []davclient.Object, err error) {
	for _, href := range hrefs {
		i, err := strconv.Atoi(path.Base(href))
		if err != nil {
			return nil, err
		}
		objects = append(objects, davclient.Object{Href: href, Data: []byte(c[i])})
	}
	return objects, nil
}

// migrates imports a calendar for the user of an office, as an administrator does.
func (o *Office) migrates(objects ...string) (davfetch.Result, error) {
	to := o.process().node.Calendars().NewMigration(o.mailbox(o.Name + "@" + Domain))
	to.ExtendsHorizon = true
	return davfetch.Sync(Ctx(), oldCalendar(objects), to, davfetch.Options{Source: "old", Deletions: davfetch.ApplyDeletions})
}

func TestMigratedMeetingsAreSilentConnectedAndKeepTheirRooms(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		hq, plzen := w.Office("hq"), w.Office("plzen")
		const room, organizer, guest = "big@" + Domain, "plzen@" + Domain, "hq@" + Domain
		succeeds(t, api.CreateRoom.Do(Ctx(), hq.API(), apitypes.RoomChange{Address: room, Name: new("Big room"), Home: new("hq")}))
		for _, target := range []string{room, organizer, guest} {
			succeeds(t, api.CreateAlias.Do(Ctx(), hq.API(), apitypes.Alias{Address: "old." + target, Target: target}))
		}
		w.Until("both offices know the addresses", time.Minute, w.Equal)
		first := hq.now().UTC().Truncate(24*time.Hour).AddDate(0, 0, 7).Add(10 * time.Hour)
		second, third := first.Add(2*time.Hour), first.Add(4*time.Hour)
		meeting := func(uid string, start time.Time) string {
			return fmt.Sprintf("BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:%s\r\nSUMMARY:%[1]s\r\nDTSTART:%s\r\nDURATION:PT1H\r\nRRULE:FREQ=WEEKLY\r\n"+
				"ORGANIZER;SCHEDULE-AGENT=CLIENT:mailto:old.%s\r\nATTENDEE;PARTSTAT=NEEDS-ACTION;SCHEDULE-AGENT=CLIENT:mailto:%s\r\n"+
				"ATTENDEE;PARTSTAT=ACCEPTED;SCHEDULE-STATUS=2.0:mailto:old.%s\r\nATTENDEE:mailto:keep@%s\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n",
				uid, ical.UTC(start), organizer, guest, room, outsideDomain)
		}
		complete := func(result davfetch.Result, err error) davfetch.Result {
			t.Helper()
			succeeds(t, err)
			return result
		}
		hasRoomOnlyAt := func(start time.Time) func() bool {
			return func() bool {
				for _, at := range []time.Time{first, second, third} {
					if hq.isBooked(room, at.AddDate(0, 0, 7*40)) != at.Equal(start) {
						return false
					}
				}
				return true
			}
		}

		complete(hq.migrates(meeting("weekly", second)))
		w.Cut("hq").FromAll()
		if result, err := plzen.migrates(meeting("weekly", first)); !errors.Is(err, davfetch.ErrIncomplete) || result.Added != 1 {
			t.Fatalf("while the room is unreachable: %+v, %v", result, err)
		}
		w.Heal("hq").FromAll()
		w.Until("the next run books the room", 5*time.Minute, func() bool {
			_, err := plzen.migrates(meeting("weekly", first))
			return err == nil
		})
		w.Until("the series has the room", time.Minute, hasRoomOnlyAt(first))
		if result := complete(plzen.migrates(meeting("weekly", first), meeting("clash", first))); result.Unbooked != 1 ||
			!strings.Contains(result.LeftOut[0].Reason, "taken") {
			t.Errorf("with a second meeting at that time: %+v", result)
		}
		farAhead := meeting("later", third.AddDate(0, 0, 250))
		if result := complete(plzen.migrates(meeting("weekly", first), farAhead)); result.Unbooked != 0 {
			t.Errorf("a master candidate books beyond the room's horizon: %+v", result)
		}
		succeeds(t, api.ChangeNode.Do(Ctx(), hq.API(), apitypes.NodeChange{Name: "plzen", Candidate: new(false)}))
		w.Until("plzen is branch-only", time.Minute, w.Equal)
		farAhead = meeting("even later", third.AddDate(0, 0, 251))
		if result := complete(plzen.migrates(meeting("weekly", first), farAhead)); result.Unbooked != 1 ||
			!strings.Contains(result.LeftOut[0].Reason, "far ahead") {
			t.Errorf("a branch-only office books beyond the room's horizon: %+v", result)
		}
		complete(plzen.migrates(meeting("weekly", second)))
		w.Until("the booking follows the old server", time.Minute, hasRoomOnlyAt(second))
		time.Sleep(time.Minute)
		for _, office := range two {
			if subjects, err := w.Inbox(office); err != nil || len(subjects) > 0 {
				t.Errorf("%s got %q, %v", office, subjects, err)
			}
		}
		w.Outside.mu.Lock()
		if len(w.Outside.got) > 0 {
			t.Errorf("the external guest got %v", w.Outside.got)
		}
		w.Outside.mu.Unlock()

		hq.accepts("weekly")
		w.Until("the organizer has the reply", time.Minute, func() bool { return plzen.answer("weekly", guest) == "ACCEPTED" })
		succeeds(t, plzen.reschedule(organizer, third))
		w.Until("the guest's copy and the room follow", time.Minute, func() bool {
			event, _ := hq.soleEvent(guest)
			return event.Value("DTSTART") == ical.UTC(third) && hasRoomOnlyAt(third)()
		})
	})
}
