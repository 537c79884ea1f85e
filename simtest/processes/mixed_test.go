package processes

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/demo"
)

// mixed is a company whose offices run different versions.
type mixed struct {
	*Mesh
	ivo   demo.User // moves to each office that gets another program
	since int       // the number of program replacements so far

	areBackupsOff bool

	runs         map[string]string  // each office's program
	movedBetween map[[2]string]bool // the programs at the source and the target of Ivo's moves
}

func newMixed(m *Mesh, program string) *mixed {
	x := &mixed{Mesh: m, ivo: demo.User{Address: "ivo@company.test", Password: "seven green boats", Home: "hq"}}
	x.runs, x.movedBetween = map[string]string{"hq": program, "plzen": program, "praha": program}, map[[2]string]bool{}
	m.typed("hq", x.ivo.Password+"\n", "user", "add", x.ivo.Address, "--office", "hq")
	return x
}

// workTogether has an office whose program was just replaced use the features that span offices, whichever versions the
// others run.
func (x *mixed) workTogether(t *testing.T, office string) {
	t.Helper()
	x.since++
	x.changesAlias(office)
	x.meets(t, office)
	x.moves(t, office)
	if !x.areBackupsOff {
		x.backsUp(office)
	}
	x.finds(office)
}

// finds traces Ivo's messages, of whose history each office has a part.
func (x *mixed) finds(office string) {
	x.tb.Helper()
	for _, command := range []string{"trace", "archive search"} {
		x.WaitFor(command+" at "+office, 10*time.Second, func() bool {
			out := x.typed(office, "", append(strings.Fields(command), "Ivo")...)
			return strings.Contains(out, "to Ivo 1") && strings.Contains(out, fmt.Sprintf("to Ivo %d", x.since))
		})
	}
}

// changesAlias creates an alias, and waits until every office knows it.
func (x *mixed) changesAlias(office string) {
	x.tb.Helper()
	address := strings.Repeat("x", x.since) + "@company.test"
	x.WaitFor("a change at "+office, 10*time.Second, func() bool {
		_, err := x.Command("alias", "add", address, x.User(office, 1).Address, "--socket", x.Node(office).ControlSocket)
		return err == nil
	})
	for _, other := range three {
		x.WaitFor(other+" knows it", 10*time.Second, func() bool {
			list, err := api.Aliases.Call(x.tb.Context(), x.API(other))
			return err == nil && slices.ContainsFunc(list, func(a apitypes.Alias) bool { return a.Address == address })
		})
	}
}

// meets invites a user from each other office, and a room at another office.
func (x *mixed) meets(t *testing.T, office string) {
	t.Helper()
	room := hqRoom
	if office == "hq" {
		room = prahaRoom
	}
	me, others := x.User(office, 1), []demo.User{}
	for _, other := range three {
		if other != office {
			others = append(others, x.User(other, 1))
		}
	}
	uid := fmt.Sprintf("mixed-%d", x.since)
	at := meetingDay().AddDate(0, 0, 13+x.since).Add(14 * time.Hour) // other bookings of these rooms are in the morning
	event := meeting(uid, at, me.Address, room, others[0].Address, others[1].Address)
	if code, answer := x.dav(me, office, "PUT", "calendar/"+uid+".ics", event); code != 201 {
		t.Fatal(code, answer)
	}
	for _, u := range others {
		x.WaitFor(u.Home+" answers the invitation from "+office, 20*time.Second, func() bool {
			_, event := x.dav(me, u.Home, "GET", "calendar/"+uid+".ics", "") // proxied to the home
			return answerOf(event, room) == "ACCEPTED 2.0" && strings.Contains(x.events(u), "Planning "+uid)
		})
	}
}

// moves moves Ivo's mailbox to the office, with a new message in it.
func (x *mixed) moves(t *testing.T, office string) {
	t.Helper()
	s, err := x.Submit(x.User(office, 1), office)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := s.Send(fmt.Sprintf("to Ivo %d", x.since), x.ivo.Address); err != nil {
		t.Fatal(err)
	}
	if x.ivo.Home == office {
		office = "hq"
	}
	x.typed(office, "", "move", x.ivo.Address, "--to", office)
	x.WaitFor("the mailbox comes from "+x.ivo.Home+" to "+office, 30*time.Second, func() bool {
		moved := x.ivo
		moved.Home = office
		mail, err := x.Inbox(moved)
		mail = slices.DeleteFunc(mail, func(subject string) bool { return !strings.HasPrefix(subject, "to Ivo") })
		us, bad := api.Users.Call(t.Context(), x.API(office))
		return err == nil && bad == nil && len(mail) == x.since &&
			slices.ContainsFunc(us, func(u apitypes.User) bool { return u.Address == moved.Address && u.Home == office })
	})
	x.movedBetween[[2]string{x.runs[x.ivo.Home], x.runs[office]}] = true
	x.ivo.Home = office
}

// backsUp has an office send its backup to the office that stores it.
func (x *mixed) backsUp(office string) {
	if office == "hq" {
		return // its backup by the older version is restored at the end
	}
	x.tb.Helper()
	began := time.Now()
	x.typed(office, "", "backup", "now")
	x.WaitFor("the backup of "+office, 30*time.Second, func() bool {
		b, err := api.Backup.Call(x.tb.Context(), x.API("hq"))
		made := func(o apitypes.OfficeBackup) bool { return o.Office == office && o.At.After(began) }
		return err == nil && slices.ContainsFunc(b.Offices, made)
	})
}
