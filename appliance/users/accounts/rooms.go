package accounts

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/core/setting"
	"posthouse/freebusy/schedule"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

const (
	defaultHorizon = 180
	maxHorizon     = 366
)

var (
	// roomType marks a user as a room, which has no password and responds to invitations automatically. It is ROOM or RESOURCE.
	roomType = setting.Attribute{Name: "room.type", Merge: setting.Carry, Label: setting.Label{Name: "resource type"}}
	// roomCapacity holds a room's number of seats.
	roomCapacity = setting.Attribute{Name: "room.capacity", Merge: setting.Carry, Label: setting.Label{Name: "capacity"}}
	// roomHorizon holds how many days ahead a room can be booked.
	roomHorizon = setting.Attribute{Name: "room.horizon", Merge: setting.Carry, Label: setting.Label{Name: "booking window"}}
	// roomGroup holds the address of the group that may book a room.
	roomGroup = setting.Attribute{Name: "room.group", Merge: setting.Carry, Label: setting.Label{Name: "booking permissions"}}
	// HiddenAttribute hides a user from the company address book.
	HiddenAttribute = setting.Attribute{Name: "calendar.hidden", Merge: setting.Carry,
		Label: setting.Label{Name: "address book visibility", Sentences: map[string]string{
			"yes": "%s is now hidden from the address book", "none": "%s is listed in the address book again"}}}
	// ShowEventTitlesAttribute lets colleagues see event titles in the user's free/busy information.
	ShowEventTitlesAttribute = setting.Attribute{Name: "calendar.titles", Merge: setting.Carry,
		Label: setting.Label{Name: "calendar visibility", Sentences: map[string]string{
			"yes": "Colleagues can now see %s's event titles", "none": "Colleagues can now see only %s's availability"}}}
	// JobTitleAttribute holds a user's job title in the company address book.
	JobTitleAttribute = setting.Attribute{Name: "list.title", Merge: setting.Carry, Label: setting.Label{Name: "job title"}}
	// PhoneAttribute holds a user's phone number in the company address book.
	PhoneAttribute = setting.Attribute{Name: "list.phone", Merge: setting.Carry, Label: setting.Label{Name: "phone number"}}
	// MobileAttribute holds a user's mobile number in the company address book.
	MobileAttribute = setting.Attribute{Name: "list.mobile", Merge: setting.Carry, Label: setting.Label{Name: "mobile number"}}
	// LocationAttribute holds where a user works within the office, such as a room number.
	LocationAttribute = setting.Attribute{Name: "list.place", Merge: setting.Carry, Label: setting.Label{Name: "office location"}}
)

// Room holds the booking settings of a room or a piece of equipment.
type Room struct {
	schedule.Room
	// Type is the iCalendar user type (CUTYPE): "ROOM" for a room or "RESOURCE" for equipment.
	Type string
	// Capacity is the number of seats, or 0 if there are none.
	Capacity int
	Group    string // the group whose members may book the room; "" for all users
}

// DisplayName returns the name of a user or room, or its address if it has no name.
func DisplayName(u *domain.User) string { return cmp.Or(u.Name, u.Address) }

// RoomOf returns the room settings of u. It returns false if u is not a room.
func RoomOf(u *domain.User) (r Room, ok bool) {
	if r.Type = roomType.Of(u); r.Type == "" {
		return r, false
	}
	days, err := strconv.Atoi(roomHorizon.Of(u))
	if err != nil {
		days = defaultHorizon
	}
	r.Horizon = time.Duration(days) * 24 * time.Hour
	r.Capacity, _ = strconv.Atoi(roomCapacity.Of(u)) // 0: it has no seats
	r.Group = roomGroup.Of(u)
	return r, true
}

func (acc *Accounts) apiRoom(u *domain.User, r Room) apitypes.Room {
	return apitypes.Room{Address: u.Address, Name: u.Name, Home: acc.state.NodeName(u.Home), Capacity: r.Capacity,
		BookingWindowDays: int(r.Horizon / (24 * time.Hour)), Group: r.Group, IsEquipment: r.Type == "RESOURCE"}
}

// Rooms lists all rooms and equipment. It handles the api.Rooms operation.
func (acc *Accounts) Rooms(context.Context) ([]apitypes.Room, error) {
	out := []apitypes.Room{}
	for _, u := range acc.state.Users() {
		if r, ok := RoomOf(u); ok {
			out = append(out, acc.apiRoom(u, r))
		}
	}
	return out, nil
}

func (acc *Accounts) room(address string) (*domain.User, Room, error) {
	if u, ok := acc.state.Login(address); ok {
		if r, ok := RoomOf(u); ok {
			return u, r, nil
		}
	}
	return nil, Room{}, apitypes.Errorf(apitypes.NotFound, "room.unknown", "Room %s does not exist.", address)
}

func (acc *Accounts) roomAttributes(r apitypes.RoomChange) (map[string]string, error) {
	a := map[string]string{}
	if r.Capacity != nil {
		if *r.Capacity < 0 {
			return nil, apitypes.Errorf(apitypes.Usage, "room.capacity", "The room capacity cannot be negative.")
		}
		a[roomCapacity.Name] = strconv.Itoa(*r.Capacity)
	}
	if r.BookingWindowDays != nil {
		if *r.BookingWindowDays < 1 || *r.BookingWindowDays > maxHorizon {
			return nil, apitypes.Errorf(apitypes.Usage, "room.horizon", "The booking window must be between 1 and %d days.", maxHorizon)
		}
		a[roomHorizon.Name] = strconv.Itoa(*r.BookingWindowDays)
	}
	if r.Group != nil {
		if *r.Group != "" && acc.groupByAddress(*r.Group) == nil {
			return nil, errUnknownGroup(*r.Group)
		}
		a[roomGroup.Name] = strings.ToLower(*r.Group)
	}
	return a, nil
}

// CreateRoom creates a room or a piece of equipment. It handles the api.CreateRoom operation.
func (acc *Accounts) CreateRoom(ctx context.Context, r apitypes.RoomChange) (apitypes.Room, error) {
	a, err := acc.roomAttributes(r)
	if err != nil {
		return apitypes.Room{}, err
	}
	if a[roomType.Name] = "ROOM"; r.IsEquipment {
		a[roomType.Name] = "RESOURCE"
	}
	u := domain.User{ID: identity.NewID(), Mailbox: mesh.MailboxID(identity.NewID()), Address: r.Address, Home: acc.defaultHome(),
		Attributes: a}
	if r.Name != nil {
		u.Name = *r.Name
	}
	if r.Home != nil {
		home, err := placement.ByName(acc.h.Company, *r.Home)
		if err != nil {
			return apitypes.Room{}, err
		}
		u.Home = home.ID
	}
	for k, v := range a {
		if v == "" {
			delete(a, k)
		}
	}
	if _, err := acc.h.Company.Propose(ctx, &domain.CreateUser{User: u}); err != nil {
		return apitypes.Room{}, err
	}
	return acc.oneRoom(r.Address)
}

func (acc *Accounts) oneRoom(address string) (apitypes.Room, error) {
	u, r, err := acc.room(address)
	if err != nil {
		return apitypes.Room{}, err
	}
	return acc.apiRoom(u, r), nil
}

// ChangeRoom updates a room or a piece of equipment. Omitted fields keep their values. It handles
// the api.ChangeRoom operation.
func (acc *Accounts) ChangeRoom(ctx context.Context, r apitypes.RoomChange) (apitypes.Room, error) {
	u, _, err := acc.room(r.Address)
	if err != nil {
		return apitypes.Room{}, err
	}
	if r.Home != nil {
		return apitypes.Room{}, apitypes.Errorf(apitypes.Usage, "room.move",
			"Rooms cannot be moved to another office yet. %s remains at %s.",
			u.Address, acc.state.NodeName(u.Home))
	}
	a, err := acc.roomAttributes(r)
	if err != nil {
		return apitypes.Room{}, err
	}
	if _, err := acc.h.Company.Propose(ctx, &domain.UpdateUser{User: u.ID, Name: r.Name, Attributes: a}); err != nil {
		return apitypes.Room{}, err
	}
	return acc.oneRoom(r.Address)
}

// DeleteRoom deletes the room or equipment with the given address. It handles the api.DeleteRoom
// operation.
func (acc *Accounts) DeleteRoom(ctx context.Context, address string) error {
	u, _, err := acc.room(address)
	if err != nil {
		return err
	}
	if _, err = acc.h.Company.Propose(ctx, &domain.DeleteUser{User: u.ID}); err != nil {
		return fmt.Errorf("delete room %s: %w", address, err)
	}
	return nil
}
