package ui

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

// bookingDays is the number of days, including today, whose bookings a room's page shows.
const bookingDays = 7

var roomKind = objectKind{Name: "room", Icon: "door-open", path: "/rooms"}

func roomOf(r *http.Request) (c apitypes.RoomChange, err error) {
	c = apitypes.RoomChange{Address: r.PostFormValue("address"), Name: given(r, "title"), IsEquipment: r.PostFormValue("thing") != ""}
	for field, to := range map[string]**int{"capacity": &c.Capacity, "days": &c.BookingWindowDays} {
		if v := given(r, field); v != nil {
			k, err := strconv.Atoi(*v)
			if err != nil {
				return c, apitypes.Errorf(apitypes.Usage, "room.number", "%q is not a number.", *v)
			}
			*to = &k
		}
	}
	return c, nil
}

// putRoom creates or changes a room.
func (s *Server) putRoom(op api.Op[apitypes.RoomChange, apitypes.Room]) action {
	return func(ctx context.Context, r *http.Request) (done, error) {
		dropUnchanged(r)
		c, err := roomOf(r)
		isNew, saved := op == api.CreateRoom, apitypes.Room{}
		if isNew {
			c.Address, c.Home = s.address(ctx, r, "address"), given(r, "home")
		}
		if r.PostForm.Has("group") {
			c.Group = new(s.address(ctx, r, "group"))
		}
		if err == nil {
			saved, err = op.Call(ctx, s.node, c)
		}
		return roomKind.afterSave(cmp.Or(saved.Address, c.Address), isNew, err)
	}
}

// roomBody is the data of a room's page.
type roomBody struct {
	*objectBody[apitypes.Room]
	FreeBusy      apitypes.FreeBusy
	Days          []bookingDay
	BookingsError *apitypes.Error
}

// bookingDay lists the bookings that overlap a day.
type bookingDay struct {
	Start    time.Time
	Bookings []booking
}

type booking struct{ From, To, Title string }

func (s *Server) roomsPage(ctx context.Context, x *frame, r *http.Request) error {
	x.Title, x.file, x.Command, x.JSON = "Rooms and equipment", "rooms", "posthouse room list", "/api/v1/rooms"
	all, err := api.Rooms.Call(ctx, s.node)
	if err != nil {
		return err
	}
	l := i18n.FromContext(ctx)
	page, err := showObjects(x, r, roomKind, all, func(room apitypes.Room) summary {
		row := summary{Key: room.Address, Name: room.Name, Office: room.Home}
		if room.IsEquipment {
			row.Facts = append(row.Facts, l.T("equipment"))
		}
		if room.Capacity > 0 {
			row.Facts = append(row.Facts, l.Count(room.Capacity, "%d seat|%d seats"))
		}
		if room.Group != "" {
			row.Facts = append(row.Facts, l.T("limited to %s", room.Group))
		}
		return row
	})
	if err != nil || page.Object.Address == "" {
		return err
	}
	b := &roomBody{objectBody: page}
	now := s.d.Company.Now()
	today := time.Date(now.Year(), now.Month(), now.Day(), 0, 0, 0, 0, now.Location())
	// Free/busy information is what every user may see of the room, so it reveals nothing that is hidden from them.
	b.FreeBusy, err = api.FreeBusy.Call(ctx, s.node,
		apitypes.FreeBusyRequest{Address: page.Object.Address, From: today, To: today.AddDate(0, 0, bookingDays)})
	if err != nil {
		b.BookingsError = s.explain(err)
	} else {
		b.Days = bookingsByDay(b.FreeBusy.Busy, today)
	}
	x.Body = b
	return nil
}

// bookingsByDay divides periods into the days from today, which is a midnight, in today's time zone.
func bookingsByDay(periods []apitypes.BusyPeriod, today time.Time) (days []bookingDay) {
	for i := range bookingDays {
		day, end := bookingDay{Start: today.AddDate(0, 0, i)}, today.AddDate(0, 0, i+1)
		for _, p := range periods {
			if !p.Start.Before(end) || !p.End.After(day.Start) {
				continue
			}
			b := booking{"00:00", "24:00", p.Title}
			if p.Start.After(day.Start) {
				b.From = p.Start.In(today.Location()).Format("15:04")
			}
			if p.End.Before(end) {
				b.To = p.End.In(today.Location()).Format("15:04")
			}
			day.Bookings = append(day.Bookings, b)
		}
		days = append(days, day)
	}
	return days
}
