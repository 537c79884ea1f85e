package cli

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

var rooms = resourceKind[apitypes.Room]{"room", "rooms", api.Rooms.Call, "ADDRESS NAME HOME CAPACITY DAYS-AHEAD GROUP",
	func(r apitypes.Room) []any {
		seats := "-"
		if r.Capacity > 0 {
			seats = fmt.Sprint(r.Capacity)
		}
		return []any{r.Address, dash(r.Name), r.Home, seats, r.BookingWindowDays, dash(r.Group)}
	}}

func (a *app) room() *cobra.Command {
	c := &cobra.Command{Use: "room", Short: "Manage bookable rooms and equipment",
		Long: `Users book a room by inviting its address to a meeting from any calendar app. The room's
home office handles requests in the order they arrive, so a room is never double-booked.
While the home office is unreachable, requests are queued and answered later.

Only the first date of a recurring meeting must lie within the room's horizon. The room
declines the dates on which it is taken and books the rest.`,
		Example: `  posthouse room list
  posthouse room add big@company.com --office hq --name 'Big room' --capacity 12`}
	c.AddCommand(withHelp(rooms.list(a),
		`Lists rooms and equipment with their home office and capacity. DAYS-AHEAD is how many days
in advance an event, or the first date of a series, can be booked. GROUP is the group that
is allowed to book the room.`,
		`  posthouse room list
  posthouse room list --json`),
		withHelp(rooms.show(a),
			"Shows a room's details. You can omit the domain from the address.",
			`  posthouse room show big`))
	var (
		name, home, horizon, group string
		capacity                   int
		thing                      bool
	)
	flags := func(c *cobra.Command) *cobra.Command {
		c.Flags().StringVar(&name, "name", "", "display name, such as \"Big room\"")
		c.Flags().IntVar(&capacity, "capacity", 0, "number of seats")
		c.Flags().StringVar(&horizon, "horizon", "180d", "how many days in advance an event, or the first date of a series, can be booked")
		c.Flags().StringVar(&group, "group", "", "allow only members of this group to book the room; \"\" allows everyone")
		return c
	}
	change := func(c *cobra.Command, address string) (apitypes.RoomChange, error) {
		r := apitypes.RoomChange{Address: address, IsEquipment: thing, Name: ifSet(c, "name", name), Home: ifSet(c, "office", home),
			Capacity: ifSet(c, "capacity", capacity), Group: ifSet(c, "group", group)}
		if c.Flags().Changed("horizon") {
			days := 0
			if _, err := fmt.Sscanf(strings.TrimSuffix(horizon, "d")+" ", "%d ", &days); err != nil {
				return r, &ExitError{exUsage, fmt.Errorf("--horizon %q: expected a number of days, such as 180d", horizon)}
			}
			r.BookingWindowDays = &days
		}
		return r, nil
	}
	add := flags(&cobra.Command{Use: "add ADDRESS", Short: "Add a room or a piece of equipment",
		Long: `Creates a room or, with --equipment, a piece of equipment such as a car or a projector.
Everyone in the company can book it, unless --group restricts booking to one group.`,
		Example: "  posthouse room add big@company.com --office hq --name 'Big room' --capacity 12",
		Args:    usage(cobra.ExactArgs(1)), RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			r, err := change(c, args[0])
			if err != nil {
				return err
			}
			x, err := api.CreateRoom.Call(c.Context(), n, r)
			if err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "Added %s, hosted at %s. To book it, invite it to a meeting.\n", x.Address, x.Home)
			return nil
		})})
	add.Flags().StringVar(&home, "office", "", "home office, which handles the bookings (default: this office)")
	add.Flags().BoolVar(&thing, "equipment", false, "add equipment, such as a car or a projector, instead of a room")
	c.AddCommand(add, flags(&cobra.Command{Use: "set ADDRESS", Short: "Change a room's settings", Args: usage(cobra.ExactArgs(1)),
		Long: `Changes the specified settings of a room and leaves the others unchanged. Existing
bookings are kept.`,
		Example: `  posthouse room set big@company.com --capacity 14 --horizon 90d
  posthouse room set big@company.com --group board@company.com`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			r, err := change(c, args[0])
			if err != nil {
				return err
			}
			x, err := api.ChangeRoom.Call(c.Context(), n, r)
			if err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "Updated %s.\n", x.Address)
			return nil
		})}), a.asks(withHelp(a.remove("ADDRESS", "Delete a room (can be undone for 30 days)",
		"Deleted %[1]s. It can no longer be booked.\nTo undo this within 30 days: posthouse user restore %[1]s\n", api.DeleteRoom.Do),
		`Deletes a room. Organizers who invite it are told that the address does not exist. To
undo this within 30 days, run posthouse user restore.`,
		`  posthouse room remove big@company.com`)))
	return c
}

// calendar manages users' calendars.
func (a *app) calendar() *cobra.Command {
	c := &cobra.Command{Use: "calendar", Short: "Manage calendar and address book sharing",
		Long: `Calendars and address books can be shared with colleagues at any office. They appear
next to the colleague's own calendars and address books.`,
		Example: `  posthouse calendar share anna@company.com petr@company.com
  posthouse calendar unshare anna@company.com petr@company.com`}
	var calendar string
	var write bool
	share := func(use, short string, access func() string, said string) *cobra.Command {
		x := &cobra.Command{Use: use + " OWNER COLLEAGUE", Short: short, Args: usage(cobra.ExactArgs(2)),
			RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
				if err := api.ShareCalendar.Do(c.Context(), n,
					apitypes.CalendarShare{Owner: args[0], With: args[1], Calendar: calendar, Access: access()}); err != nil {
					return err
				}
				fmt.Fprintf(a.Out, said, args[1], args[0])
				return nil
			})}
		x.Flags().StringVar(&calendar, "calendar", "", "name of the calendar or address book (default: the owner's main calendar)")
		return x
	}
	add := withHelp(share("share", "Share a user's calendar with a colleague", func() string {
		if write {
			return apitypes.AccessWrite
		}
		return apitypes.AccessRead
	}, "%s now has access to %s's calendar.\n"),
		`Shares one of OWNER's calendars with COLLEAGUE. Access is read-only unless --write is
specified.`,
		`  posthouse calendar share anna@company.com petr@company.com
  posthouse calendar share anna@company.com petr@company.com --calendar Contacts --write`)
	add.Long = "Share a user's calendar with a colleague.\n\n" +
		"The colleague sees only the times of private events and tasks,\nand cannot change, delete or create them."
	add.Flags().BoolVar(&write, "write", false, "allow the colleague to make changes, except to private events and tasks")
	c.AddCommand(add,
		withHelp(share("unshare", "Stop sharing a calendar with a colleague", func() string {
			return apitypes.AccessNone
		}, "%s no longer has access to %s's calendar.\n"),
			"Stops sharing one of OWNER's calendars with COLLEAGUE.",
			`  posthouse calendar unshare anna@company.com petr@company.com`))
	return c
}

func (a *app) freebusy() *cobra.Command {
	var r apitypes.FreeBusyRequest
	c := a.listing(&cobra.Command{Use: "freebusy ADDRESS", Short: "Show free/busy information for a user or room",
		Long: `Shows when a user or room is busy, based on the information available at this office. If
the home office is unreachable, shows the cached information and when it was last
updated. The JSON output has the fields busy (start, end, type), as_of, until and
reachable. The default period is one week, starting today.`,
		Example: "  posthouse freebusy anna@company.com --since 2027-01-11 --until 2027-01-15",
		Args:    usage(cobra.ExactArgs(1)), RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			r.Address = args[0]
			if now := time.Now(); r.From.IsZero() {
				r.From = time.Date(now.Year(), now.Month(), now.Day(), 0, 0, 0, 0, time.Local)
			}
			if r.To.IsZero() {
				r.To = r.From.AddDate(0, 0, 7)
			}
			f, err := api.FreeBusy.Call(c.Context(), n, r)
			if err != nil {
				return err
			}
			if err := a.print(f, "FROM TO STATUS TITLE", func(add func(...any)) {
				for _, b := range f.Busy {
					add(b.Start.Local().Format("2006-01-02 15:04"), b.End.Local().Format("2006-01-02 15:04"),
						strings.ToLower(strings.TrimPrefix(b.Type, "BUSY-")), dash(b.Title))
				}
			}); err != nil || a.json {
				return err
			}
			if len(f.Busy) == 0 {
				fmt.Fprintf(a.Out, "%s is free.\n", f.Address)
			}
			if !f.Reachable {
				fmt.Fprintf(a.Out, "The home office is unreachable. This information was last updated %s.\n", f.AsOf.Local().Format("2006-01-02 15:04"))
			}
			if f.Until.Before(r.To) {
				fmt.Fprintf(a.Out, "No information is available after %s.\n", f.Until.Local().Format(time.DateOnly))
			}
			return nil
		})})
	addSince(c, &r.From, "")
	addUntil(c, &r.To)
	return c
}
