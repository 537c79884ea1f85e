package processes

import (
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/demo"
	"posthouse/simtest/need"
)

// dav sends a CalDAV request for a user's calendars, or a CardDAV request if the path begins with contacts/.
func (m *Mesh) dav(u demo.User, office, method, path, body string) (code int, answer string) {
	m.tb.Helper()
	n := m.Node(office)
	kind := "calendars"
	if strings.HasPrefix(path, "contacts/") {
		kind = "contacts"
	}
	r, err := http.NewRequest(method, fmt.Sprintf("https://%s:%d/dav/%s/%s/%s", n.Address, n.Ports.HTTPS, kind, u.Address, path),
		strings.NewReader(body))
	if err != nil {
		m.tb.Fatal(err)
	}
	r.SetBasicAuth(u.Address, u.Password)
	c := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{TLSClientConfig: m.TLS(n.Address), DisableKeepAlives: true}}
	w, err := c.Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer w.Body.Close()
	b, err := io.ReadAll(w.Body)
	if err != nil {
		return 0, err.Error()
	}
	return w.StatusCode, strings.ReplaceAll(string(b), "\r\n ", "")
}

// accepts accepts an invitation as a user's calendar client does.
func (m *Mesh) accepts(u demo.User, uid string) {
	m.tb.Helper()
	m.WaitFor(u.Address+" accepts "+uid, 20*time.Second, func() bool {
		before, event, ok := strings.Cut(m.events(u), "\nUID:"+uid+"&#13;")
		if !ok {
			return false
		}
		_, name, _ := strings.Cut(before[strings.LastIndex(before, "<d:href>"):], "/calendar/")
		name, _, _ = strings.Cut(name, "<")
		event, _, _ = strings.Cut(before[strings.LastIndex(before, "BEGIN:VCALENDAR"):]+"\nUID:"+uid+"&#13;"+event, "</")
		var lines []string
		for l := range strings.Lines(strings.ReplaceAll(html.UnescapeString(event), "\r\n ", "")) {
			if strings.HasSuffix(strings.TrimSpace(l), ":mailto:"+u.Address) {
				l = strings.Replace(l, "NEEDS-ACTION", "ACCEPTED", 1)
			}
			lines = append(lines, l)
		}
		code, _ := m.dav(u, u.Home, "PUT", "calendar/"+name, strings.Join(lines, ""))
		return code == 204
	})
}

// mailbox returns the ID of a user's mailbox.
func (m *Mesh) mailbox(u demo.User) string {
	m.tb.Helper()
	all, err := api.Users.Call(m.tb.Context(), m.API(u.Home))
	i := slices.IndexFunc(all, func(x apitypes.User) bool { return x.Address == u.Address })
	if err != nil || i < 0 {
		m.tb.Fatal(u.Address, err)
	}
	return all[i].Mailbox
}

// meetingDay returns midnight UTC of the Wednesday that is 7 to 13 days away. Rooms accept only
// future bookings, and a fixed weekday gives a test the same week whenever it runs.
func meetingDay() time.Time {
	day := time.Now().UTC().Truncate(24*time.Hour).AddDate(0, 0, 7)
	for day.Weekday() != time.Wednesday {
		day = day.AddDate(0, 0, 1)
	}
	return day
}

func meeting(uid string, at time.Time, organiser string, invited ...string) string {
	s := fmt.Sprintf("BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VEVENT\r\nUID:%s\r\nSUMMARY:Planning "+
		"%s\r\nDTSTART:%s\r\nDURATION:PT1H\r\nORGANIZER:mailto:%s\r\nATTENDEE;PARTSTAT=ACCEPTED:mailto:%s\r\n", uid, uid,
		at.UTC().Format("20060102T150405Z"), organiser, organiser)
	for _, a := range invited {
		s += "ATTENDEE:mailto:" + a + "\r\n"
	}
	return s + "END:VEVENT\r\nEND:VCALENDAR\r\n"
}

// answerOf returns the PARTSTAT and SCHEDULE-STATUS of an attendee in an event.
func answerOf(event, address string) string {
	for l := range strings.Lines(event) {
		if !strings.HasPrefix(l, "ATTENDEE") || !strings.HasSuffix(strings.TrimSpace(l), ":mailto:"+address) {
			continue
		}
		out := ""
		for p := range strings.SplitSeq(strings.TrimSuffix(strings.TrimSpace(l), ":mailto:"+address), ";") {
			if v, ok := strings.CutPrefix(p, "PARTSTAT="); ok {
				out = v + out
			} else if v, ok := strings.CutPrefix(p, "SCHEDULE-STATUS="); ok {
				out += " " + v
			}
		}
		return out
	}
	return "not invited"
}

func TestRoomIsBookedFromAnotherOfficeAcrossCut(t *testing.T) {
	t.Parallel()
	m := Up(t, "hq", "plzen", "praha")
	eva, jan, ada := m.User("plzen", 0), m.User("praha", 0), m.User("hq", 0)
	big := m.State().Rooms[0]
	if big.Home != "hq" {
		t.Fatal(m.State().Rooms)
	}
	day := meetingDay()
	says := func(u demo.User, uid, want string, within time.Duration) {
		t.Helper()
		got := ""
		m.WaitFor("the room's answer to "+uid+": "+want, within, func() bool {
			_, e := m.dav(u, u.Home, "GET", "calendar/"+uid+".ics", "")
			got = answerOf(e, big.Address)
			return got == want
		})
	}
	put := func(u demo.User, uid string, at time.Time) {
		t.Helper()
		if code, text := m.dav(u, u.Home, "PUT", "calendar/"+uid+".ics", meeting(uid, at, u.Address, big.Address, ada.Address)); code != 201 {
			t.Fatal(code, text)
		}
	}
	put(eva, "first", day.Add(10*time.Hour))
	says(eva, "first", "ACCEPTED 2.0", 10*time.Second)
	for _, u := range []demo.User{eva, ada} {
		m.WaitFor(u.Address+" sees where it is", 20*time.Second, func() bool {
			_, first, _ := strings.Cut(m.events(u), "UID:first")
			first, _, _ = strings.Cut(first, "END:VEVENT")
			return strings.Contains(first, "\nLOCATION") && strings.Contains(first, ":"+big.Name)
		})
	}
	put(jan, "overlapping", day.Add(10*time.Hour+30*time.Minute))
	says(jan, "overlapping", "DECLINED 2.0", 10*time.Second)
	m.newest("praha", 0, `"Big room is unavailable"`)

	// An undeliverable invitation is reported to the organizer and affects no one else.
	if code, text := m.dav(jan, "praha", "PUT", "calendar/lost.ics", meeting("lost", day, jan.Address, "guest@kaputt.invalid")); code != 201 {
		t.Fatal(code, text)
	}
	m.newest("praha", 0, `"Invitation not delivered: guest@kaputt.invalid"`)
	if out, err := m.Command("queue", "list", "--socket", m.Node("hq").ControlSocket); err != nil || strings.Contains(out, "kaputt") {
		t.Error(err, out)
	}

	// An alias stands for its user, both as organizer and as guest.
	const info = "info@company.test"
	if code, text := m.dav(ada, "hq", "PUT", "calendar/from-info.ics",
		meeting("from-info", day.Add(20*time.Hour), info, eva.Address)); code != 201 {
		t.Fatal(code, text)
	}
	if code, text := m.dav(jan, "praha", "PUT", "calendar/to-info.ics",
		meeting("to-info", day.Add(20*time.Hour), jan.Address, info)); code != 201 {
		t.Fatal(code, text)
	}
	for uid, u := range map[string]demo.User{"from-info": eva, "to-info": ada} {
		m.WaitFor(u.Address+" is invited: "+uid, 10*time.Second, func() bool {
			return strings.Contains(m.events(u), "Planning "+uid)
		})
	}

	// Eva stores a meeting that she organizes in the calendar of a colleague at another office. She invites a user of a
	// third office, whose reply is recorded where the meeting is stored.
	m.typed("hq", "", "calendar", "share", ada.Address, eva.Address, "--write")
	secretary := meeting("secretary", day.Add(30*time.Hour), eva.Address, jan.Address)
	m.WaitFor("eva writes into ada's calendar", 20*time.Second, func() bool {
		code, said := m.dav(eva, "plzen", "PUT", "~"+m.mailbox(ada)+"~calendar/secretary.ics", secretary)
		t.Log(code, said)
		return code == 201
	})
	m.newest("praha", 0, `"Invitation: Planning secretary"`)
	m.accepts(jan, "secretary")
	m.WaitFor("the answer stands in ada's calendar", 20*time.Second, func() bool {
		_, e := m.dav(ada, "hq", "GET", "calendar/secretary.ics", "")
		return answerOf(e, jan.Address) == "ACCEPTED 2.0"
	})

	// hq goes down. Other offices still know when its users and rooms are busy, and requests are queued.
	busy := func() (f apitypes.FreeBusy) {
		f, err := api.FreeBusy.Call(t.Context(), api.NewSocketClient(m.Node("plzen").ControlSocket),
			apitypes.FreeBusyRequest{Address: ada.Address, From: day, To: day.AddDate(0, 0, 1)})
		if e, ok := errors.AsType[*apitypes.Error](err); err != nil && (!ok || e.Code != "freebusy.unknown") { // not published yet
			t.Fatal(err)
		}
		return f
	}
	m.WaitFor("plzen knows when somebody of hq is busy", 20*time.Second, func() bool { return len(busy().Busy) > 0 })
	m.Kill("hq")
	m.WaitFor("plzen sees that hq is gone", 30*time.Second, func() bool { return !busy().Reachable })
	if f := busy(); len(f.Busy) == 0 || time.Since(f.AsOf) > time.Minute || f.AsOf.IsZero() {
		t.Errorf("with hq away: %+v", f)
	}
	put(eva, "second", day.Add(14*time.Hour))
	put(jan, "third", day.Add(14*time.Hour))
	says(eva, "second", "NEEDS-ACTION 1.0", 5*time.Second)
	says(jan, "third", "NEEDS-ACTION 1.0", 5*time.Second)
	m.newest("plzen", 0, `"Awaiting response"`)
	m.Start("hq")
	m.WaitFor("both have an answer", 60*time.Second, func() bool {
		_, a := m.dav(eva, "plzen", "GET", "calendar/second.ics", "")
		_, b := m.dav(jan, "praha", "GET", "calendar/third.ics", "")
		x, y := answerOf(a, big.Address), answerOf(b, big.Address)
		return x == "ACCEPTED 2.0" && y == "DECLINED 2.0" || x == "DECLINED 2.0" && y == "ACCEPTED 2.0"
	})
}

// Third-party clients sync the calendar and contacts of a user of plzen, both at plzen and at hq.
func TestPartCalendarClientsWorkAtAnyOffice(t *testing.T) {
	t.Parallel()
	const python = "/usr/bin/python3" // Debian's Python, which has Debian's modules
	need.Programs(t, "vdirsyncer")
	need.PythonModules(t, "caldav")
	m := Up(t, "hq", "plzen")
	u, ca := m.User("plzen", 0), m.State().CAFile
	dir := t.TempDir()
	config := fmt.Sprintf("[general]\nstatus_path = %q\n", filepath.Join(dir, "status"))
	for _, office := range []string{"plzen", "hq"} {
		n := m.Node(office)
		for _, kind := range [][3]string{{"cal", "caldav", ".ics"}, {"card", "carddav", ".vcf"}} {
			config += fmt.Sprintf(`
[pair %[1]s_%[2]s]
a = "%[1]s_%[2]s_here"
b = "%[1]s_%[2]s_there"
collections = ["from b"]

[storage %[1]s_%[2]s_here]
type = "filesystem"
path = %[3]q
fileext = %[4]q

[storage %[1]s_%[2]s_there]
type = %[5]q
url = "https://%[6]s:%[7]d/"
username = %[8]q
password = %[9]q
verify = %[10]q
`, kind[0], office, filepath.Join(dir, office, kind[0]), kind[2], kind[1], n.Address, n.Ports.HTTPS, u.Address, u.Password, ca)
		}
	}
	file := filepath.Join(dir, "config")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	run := func(args ...string) {
		t.Helper()
		c := exec.Command("vdirsyncer", append([]string{"-c", file}, args...)...)
		c.Stdin = strings.NewReader(strings.Repeat("y\n", 50)) // confirm creating the local folders
		if out, err := c.CombinedOutput(); err != nil {
			t.Fatalf("vdirsyncer %v: %v\n%s", args, err, out)
		}
	}
	run("discover")
	write := func(office, kind, name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, office, kind, name), []byte(strings.ReplaceAll(text, "\n", "\r\n")), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const event = "BEGIN:VCALENDAR\nVERSION:2.0\nPRODID:test\nBEGIN:VEVENT\nUID:%[1]s\nDTSTAMP:20210101T000000Z\nDTSTART:20210111T100000Z\n" +
		"SUMMARY:%[1]s\nEND:VEVENT\nEND:VCALENDAR\n"
	const card = "BEGIN:VCARD\nVERSION:3.0\nUID:%[1]s\nFN:%[1]s\nN:%[1]s;;;;\nEND:VCARD\n"
	for _, office := range []string{"plzen", "hq"} {
		write(office, "cal", "calendar/"+office+".ics", fmt.Sprintf(event, office))
		write(office, "card", "contacts/"+office+".vcf", fmt.Sprintf(card, office))
	}
	run("sync")
	run("sync")
	for _, office := range []string{"plzen", "hq"} {
		for pattern, want := range map[string]int{"cal/calendar/*.ics": 2, "card/contacts/*.vcf": 2} {
			if found, _ := filepath.Glob(filepath.Join(dir, office, pattern)); len(found) != want {
				t.Errorf("%s at %s: %v", pattern, office, found)
			}
		}
		// The company address book lists all users and rooms.
		if found, _ := filepath.Glob(filepath.Join(dir, office, "card/company/*.vcf")); len(found) < 4 {
			t.Errorf("the company's address book at %s: %v", office, found)
		}
	}
	if err := os.Remove(filepath.Join(dir, "plzen/cal/calendar/hq.ics")); err != nil {
		// vdirsyncer names files by UID or by the server's name for them.
		found, _ := filepath.Glob(filepath.Join(dir, "plzen/cal/calendar/*"))
		t.Fatal(err, found)
	}
	run("sync")
	run("sync")
	if found, _ := filepath.Glob(filepath.Join(dir, "hq/cal/calendar/*.ics")); len(found) != 1 {
		t.Errorf("what was deleted at home is still there at hq: %v", found)
	}

	for _, office := range []string{"plzen", "hq"} {
		n := m.Node(office)
		script := fmt.Sprintf(`
import caldav, datetime, json
c = caldav.DAVClient(url="https://%s:%d/", username=%q, password=%q, ssl_verify_cert=%q)
p = c.principal()
cal = p.make_calendar(name="Made by a program at %s")
utc = datetime.timezone.utc
e = cal.save_event(dtstart=datetime.datetime(2021,1,12,9,tzinfo=utc), dtend=datetime.datetime(2021,1,12,10,tzinfo=utc),
  summary="Daily", rrule={"FREQ": "DAILY", "COUNT": 5})
first = len(cal.date_search(start=datetime.datetime(2021,1,14), end=datetime.datetime(2021,1,15)))
later = len(cal.date_search(start=datetime.datetime(2021,1,24), end=datetime.datetime(2021,1,25)))
seen = cal.objects_by_sync_token(load_objects=True)
t = cal.save_todo(summary="Task") 
changed = len(list(cal.objects_by_sync_token(sync_token=seen.sync_token)))
names = [x.name for x in p.calendars()]
cal.delete()
print(json.dumps([first, later, len(list(seen)), changed, len(names) - len(p.calendars())]))
`, n.Address, n.Ports.HTTPS, u.Address, u.Password, ca, office)
		out, err := exec.Command(python, "-c", script).Output()
		var got []int
		if err != nil || json.Unmarshal(out, &got) != nil || fmt.Sprint(got) != "[1 0 1 1 1]" {
			if x, ok := err.(*exec.ExitError); ok {
				out = append(out, x.Stderr...)
			}
			t.Errorf("python3-caldav at %s: %v\n%s", office, err, out)
		}
	}
}
