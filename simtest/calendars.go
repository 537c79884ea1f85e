package simtest

import (
	"context"
	"encoding/xml"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/freebusy/ical"
	"posthouse/mesh"
)

// Meetings last an hour, and begin at numbered slots that are half an hour apart, so neighboring slots overlap.
const (
	slotLength    = 30 * time.Minute
	meetingLength = time.Hour
	// contestedSlots is how many slots plans use. Surveys use the following ones.
	contestedSlots = 2000
	// appointmentSlot is the time at which each office's first user is busy.
	appointmentSlot = -4
)

// The responses of a room.
const (
	accepted = "ACCEPTED"
	declined = "DECLINED"
)

// ContestedSlot returns the slot for a plan's nth booking. About half of the bookings of a room overlap an earlier one.
func ContestedSlot(r *rand.Rand, n int) int { return (n + r.IntN(4)) % contestedSlots }

// booking is a request for a room that the organizer's calendar has stored.
type booking struct {
	uid       string
	organizer *Office
	room      string // address
	slot      int
	at        time.Time
	// isPast is true if the meeting was over by the clock of the organizer's home, which then sends no invitation.
	isPast bool
}

// usesCalendars reports whether the offices need CalDAV.
func (p Plan) usesCalendars() bool {
	return slices.ContainsFunc(p.Events, func(e Event) bool { return e.Do == EvFreeBusy || e.Do == EvBook || e.Do == EvSurvey })
}

// slotTime returns when a slot begins. The slots lie after the end of a plan of up to three months, and within the rooms' booking window.
func (w *World) slotTime(slot int) time.Time {
	return w.began.UTC().Truncate(time.Hour).AddDate(0, 0, 100).Add(time.Duration(slot) * slotLength)
}

// calDAV sends a request about the calendar of an office's user to the user's home.
func (w *World) calDAV(user *Office, method, name, contentType, content string) ([]byte, error) {
	home, address := w.Home(user.Name), userAddress(user.Name, 1)
	ctx, cancel := context.WithTimeout(context.Background(), clientLimit)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, method, "https://"+home.cfg.Host+"/dav/calendars/"+address+"/calendar/"+name,
		strings.NewReader(content))
	if err != nil {
		return nil, err
	}
	r.SetBasicAuth(address, testPassword)
	r.Header.Set("Content-Type", contentType)
	r.Header.Set("Depth", "1")
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: clientTLS,
		DialContext: func(context.Context, string, string) (net.Conn, error) {
			return w.dial(ctx, netip.AddrPortFrom(home.Addr, 50000), home.cfg.Listen.HTTPS)
		}}
	response, err := transport.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode >= 300 {
		return nil, fmt.Errorf("%s: %s", method, response.Status)
	}
	return io.ReadAll(response.Body)
}

// putMeeting stores a meeting in the calendar of an office's user. more holds further content lines.
func (w *World) putMeeting(user *Office, uid string, slot int, more string) error {
	_, err := w.calDAV(user, http.MethodPut, uid+".ics", "text/calendar", fmt.Sprintf(
		"BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:simtest\r\nBEGIN:VEVENT\r\nUID:%s\r\nSUMMARY:%[1]s\r\nDTSTART:%s\r\nDURATION:PT1H\r\n%s"+
			"END:VEVENT\r\nEND:VCALENDAR\r\n", uid, w.slotTime(slot).Format("20060102T150405Z"), more))
	return err
}

// book has an office's user request a room, and returns the meeting's UID.
func (w *World) book(user *Office, room string, slot int) (string, error) {
	l := w.ledger
	l.mu.Lock()
	l.next++
	b := booking{uid: fmt.Sprint("meeting", l.next), organizer: user, room: room + "@" + Domain, slot: slot, at: time.Now()}
	l.mu.Unlock()
	home := w.Home(user.Name)
	isPast := func() bool { return !home.now().Before(w.slotTime(slot).Add(meetingLength)) }
	b.isPast = isPast()
	err := w.putMeeting(user, b.uid, slot, participants(user, b.room))
	if err == nil {
		b.isPast = b.isPast || isPast()
		l.mu.Lock()
		l.bookings = append(l.bookings, b)
		l.mu.Unlock()
	}
	return b.uid, err
}

// roomResponses returns the room's response to each meeting in the calendar of an office's user, by UID.
func (w *World) roomResponses(user *Office) (map[string]string, error) {
	text, err := w.calDAV(user, "REPORT", "", "application/xml",
		`<c:calendar-query xmlns:d="DAV:" xmlns:c="urn:ietf:params:xml:ns:caldav"><d:prop><c:calendar-data/></d:prop>`+
			`<c:filter><c:comp-filter name="VCALENDAR"/></c:filter></c:calendar-query>`)
	if err != nil {
		return nil, err
	}
	var report struct {
		Objects []string `xml:"response>propstat>prop>calendar-data"`
	}
	if err := xml.Unmarshal(text, &report); err != nil {
		return nil, err
	}
	responses := map[string]string{}
	for _, data := range report.Objects {
		object, err := ical.Parse([]byte(data))
		if err != nil {
			return nil, err
		}
		for _, e := range object.Events() {
			for _, a := range e.All("ATTENDEE") {
				if ical.Address(a) != userAddress(user.Name, 1) {
					responses[e.Value("UID")] = a.Param("PARTSTAT")
				}
			}
		}
	}
	return responses, nil
}

// checkBookings checks that the organizers' calendars show no room as booked twice, and that every request has a response.
// Offices compare their bookings after a loss, which may take a moment.
func (w *World) checkBookings() {
	if len(w.ledger.bookings) == 0 {
		return
	}
	problems := w.bookingProblems()
	for began := time.Now(); len(problems) > 0 && time.Since(began) < returnLimit; problems = w.bookingProblems() {
		time.Sleep(10 * time.Second)
	}
	w.checked(RoomsAreExclusive, len(w.ledger.bookings))
	for _, problem := range problems {
		w.violation(RoomsAreExclusive, "%s", problem)
	}
}

func (w *World) bookingProblems() (problems []string) {
	responses := map[*Office]map[string]string{}
	for _, o := range w.Offices {
		if w.Home(o.Name).apart.Load() {
			continue
		}
		var err error
		if responses[o], err = w.roomResponses(o); err != nil {
			return []string{fmt.Sprintf("%s's calendar cannot be read: %v", o.Name, err)}
		}
	}
	l := w.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	holders := map[string]map[int]string{} // by room and half hour
	for _, b := range l.bookings {
		response, isStored := responses[b.organizer][b.uid]
		roomOffice := w.officeOf(firstUser(b.room))
		isExcused := l.lostSince(b.organizer, b.at) || l.lostSince(roomOffice, b.at) || b.organizer.lost.Load() || roomOffice.lost.Load()
		if response != accepted {
			isUnsent := b.isPast && isStored && response == ""
			if response != declined && !isExcused && !isUnsent {
				problems = append(problems, fmt.Sprintf("%s has not responded to %s of %s: %q (in the calendar: %t)",
					b.room, b.uid, b.organizer.Name, response, isStored))
			}
			continue
		}
		end := w.slotTime(b.slot).Add(meetingLength)
		isOver := !roomOffice.now().Before(end) && !w.Home(b.organizer.Name).now().Before(end)
		if isOver && (isExcused || slices.ContainsFunc(l.failovers, func(f *failover) bool {
			return f.isDone && f.address == userAddress(b.organizer.Name, 1) && !b.at.Before(f.asOf)
		})) {
			continue // one side may have lost the booking, and offices do not compare meetings that are over by both clocks
		}
		if holders[b.room] == nil {
			holders[b.room] = map[int]string{}
		}
		for slot := b.slot; slot < b.slot+int(meetingLength/slotLength); slot++ {
			if other, ok := holders[b.room][slot]; ok {
				problems = append(problems, fmt.Sprintf("%s has accepted both %s and %s for %v", b.room, other, b.uid, w.slotTime(slot)))
				break
			}
			holders[b.room][slot] = b.uid
		}
	}
	return problems
}

// makeAppointments gives each office's user an appointment, and waits until all offices know them.
func (w *World) makeAppointments() {
	for _, o := range w.members() {
		if err := w.putMeeting(o, "appointment", appointmentSlot, ""); err != nil {
			w.tb.Fatal(err)
		}
	}
	w.within(w.joiningTime(), func() bool { // the checks report what is still missing
		return !slices.ContainsFunc(w.members(), func(at *Office) bool {
			return slices.ContainsFunc(w.members(), func(about *Office) bool {
				answer, err := w.freeBusy(at.API(), about)
				return err != nil || len(answer.Busy) == 0
			})
		})
	})
}

// freeBusy asks an office whether another office's user is busy at the time of the appointment.
func (w *World) freeBusy(at *api.Client, about *Office) (apitypes.FreeBusy, error) {
	ctx, cancel := context.WithTimeout(Ctx(), localLimit)
	defer cancel()
	start := w.slotTime(appointmentSlot)
	return api.FreeBusy.Call(ctx, at, apitypes.FreeBusyRequest{Address: userAddress(about.Name, 1), From: start, To: start.Add(meetingLength)})
}

// checkFreeBusy checks that an office knows the appointment of another office's user, whether or not that office is reachable.
// It skips offices that have lost data or joined later, and calendars whose published period has moved with their clock.
func (x *player) checkFreeBusy(at, about *Office) {
	w, p := x.w, at.process()
	isExempt := func(o *Office) bool {
		w.ledger.mu.Lock()
		defer w.ledger.mu.Unlock()
		return w.ledger.lostSince(o, w.began) || o.lost.Load() || slices.Contains(x.r.Plan.Apart, o.Name)
	}
	if p == nil || at.Status().State != string(mesh.Serving) || time.Since(p.began) < 10*time.Second || x.mayBeLate(at) {
		return
	}
	answer, err := w.freeBusy(p.api, about)
	if at.process() != p || at.stopped.Load() || isExempt(at) || isExempt(about) {
		return
	}
	w.checked(FreeBusyAnswers, 1)
	if err != nil {
		w.violation(FreeBusyAnswers, "%s does not know when %s's user is free: %v", at.Name, about.Name, err)
	} else if len(answer.Busy) == 0 && !slices.Contains(x.r.Plan.Kinds, EvClock) {
		w.violation(FreeBusyAnswers, "%s shows %s's user as free during an appointment", at.Name, about.Name)
	}
}
