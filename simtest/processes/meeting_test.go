package processes

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"posthouse/appliance/demo"
)

// logged returns the size of an office's message log in bytes.
func (m *Mesh) logged(office string) (n int64) {
	m.tb.Helper()
	err := filepath.WalkDir(filepath.Join(m.Node(office).DataDir, "log"), func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		i, err := d.Info()
		if err == nil {
			n += i.Size()
		}
		return err
	})
	if err != nil {
		m.tb.Fatal(err)
	}
	return n
}

// calendarProgram returns an event with its attendees as Outlook and Thunderbird write them.
func calendarProgram(uid string, at time.Time, organiser demo.User, guests []demo.User) string {
	s := fmt.Sprintf("BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VEVENT\r\nUID:%s\r\nSUMMARY:All "+
		"hands\r\nDTSTART:%s\r\nDURATION:PT1H\r\nORGANIZER;CN=%s:mailto:%s\r\n",
		uid, at.UTC().Format("20060102T150405Z"), organiser.Address, organiser.Address)
	for _, g := range guests {
		s += fmt.Sprintf("ATTENDEE;CN=%s;CUTYPE=INDIVIDUAL;ROLE=REQ-PARTICIPANT;PARTSTAT=NEEDS-ACTION;RSVP=TRUE:mailto:%s\r\n",
			g.Address, g.Address)
	}
	return s + "END:VEVENT\r\nEND:VCALENDAR\r\n"
}

// each runs f for all users, with limited concurrency.
func each(people []demo.User, f func(demo.User)) {
	var all sync.WaitGroup
	next := make(chan demo.User)
	for range 4 {
		all.Go(func() {
			for u := range next {
				f(u)
			}
		})
	}
	for _, u := range people {
		next <- u
	}
	close(next)
	all.Wait()
}

// cost is the resources that a node has spent on some work.
type cost struct {
	cpu  time.Duration
	log  int64 // bytes of the message log
	peak int64 // peak memory in bytes
}

// measure returns what f costs an office. f must wait until the office has finished the work.
func (m *Mesh) measure(office string, f func()) cost {
	m.tb.Helper()
	proc := fmt.Sprintf("/proc/%d/", m.Node(office).PID)
	if err := os.WriteFile(proc+"clear_refs", []byte("5"), 0); err != nil { // reset the peak memory
		m.tb.Fatal(err)
	}
	used, written := cpu(m.tb, m.Node(office).PID), m.logged(office)
	f()
	return cost{cpu: cpu(m.tb, m.Node(office).PID) - used, log: m.logged(office) - written, peak: peakMemory(m.tb, m.Node(office).PID)}
}

// peakMemory returns the most bytes that a process has had resident.
func peakMemory(tb testing.TB, pid int) int64 {
	tb.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		tb.Fatal(err)
	}
	var kibibytes int64
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	if _, err := fmt.Sscan(peak, &kibibytes); err != nil {
		tb.Fatal(err)
	}
	return kibibytes << 10
}

// colleagues returns the users of the first office, and has their passwords cached.
func (m *Mesh) colleagues() (people []demo.User) {
	for _, u := range m.State().Users {
		if u.Home == "hq" {
			people = append(people, u)
		}
	}
	each(people, func(u demo.User) { m.dav(u, "hq", "GET", "calendar/", "") })
	return people
}

// meets has the first user invite the others, who all accept, and returns the cost of both steps.
func (m *Mesh) meets(people []demo.User) (invited, answered cost) {
	m.tb.Helper()
	eva, guests := people[0], people[1:]
	uid := fmt.Sprintf("all-hands-%d-%d", len(guests), time.Now().Unix())
	h := sha256.Sum256([]byte(uid))
	copy := "calendar/" + hex.EncodeToString(h[:16]) + ".ics"
	invited = m.measure("hq", func() {
		if code, text := m.dav(eva, "hq", "PUT", "calendar/"+uid+".ics",
			calendarProgram(uid, time.Now().AddDate(0, 0, 7), eva, guests)); code != 201 {
			m.tb.Fatal(code, text)
		}
		for _, g := range guests {
			m.WaitFor(g.Address+" is invited", time.Minute, func() bool {
				code, _ := m.dav(g, "hq", "GET", copy, "")
				return code == 200
			})
		}
	})
	answered = m.measure("hq", func() {
		each(guests, func(u demo.User) {
			code, text := 0, ""
			for range 10 { // the office may be too busy to answer in time
				_, event := m.dav(u, "hq", "GET", copy, "")
				var lines []string
				for l := range strings.Lines(event) {
					if strings.HasSuffix(strings.TrimSpace(l), ":mailto:"+u.Address) {
						l = strings.Replace(l, "NEEDS-ACTION", "ACCEPTED", 1)
					}
					lines = append(lines, l)
				}
				if code, text = m.dav(u, "hq", "PUT", copy, strings.Join(lines, "")); code == 204 {
					return
				}
			}
			m.tb.Errorf("%s: %d %s", u.Address, code, text)
		})
		m.WaitFor("the organiser has all answers", 20*time.Minute, func() bool {
			<-time.After(time.Second)
			_, event := m.dav(eva, "hq", "GET", "calendar/"+uid+".ics", "")
			return strings.Count(event, "PARTSTAT=ACCEPTED") == len(guests)
		})
		for _, g := range guests {
			m.WaitFor(g.Address+" sees all answers", time.Minute, func() bool {
				_, event := m.dav(g, "hq", "GET", copy, "")
				return strings.Count(event, "PARTSTAT=ACCEPTED") == len(guests)
			})
		}
	})
	return invited, answered
}

// Answers are batched. Sending each answer to every guest would make the log grow quadratically,
// to about 59 MB for 50 guests. BenchmarkMeeting measures the CPU time.
func TestIntegrationAMeetingWithManyColleaguesIsCheap(t *testing.T) {
	t.Parallel()
	sizes := []int{50}
	if Full() {
		sizes = append(sizes, 100)
	}
	m := up(t, []string{"hq"}, "--users", fmt.Sprint(sizes[len(sizes)-1]+1))
	people := m.colleagues()
	for _, n := range sizes {
		_, c := m.meets(people[:n+1])
		t.Logf("%d people accept: %v of CPU, %d bytes of log", n, c.cpu, c.log)
		if c.log > 10_000_000 {
			t.Errorf("%d people accept: the log grew by %d bytes", n, c.log)
		}
	}
}

// BenchmarkMeeting measures the cost of a meeting among colleagues at one office: the invitation, and all replies.
// PROVE=full also invites 500 users. PROVE_BEFORE is the path of an older program, which is measured first.
func BenchmarkMeeting(b *testing.B) {
	type program struct {
		name, bin string
		sizes     []int
	}
	programs := []program{{"now", Binary(b), []int{10, 50, 100}}}
	if Full() {
		programs[0].sizes = append(programs[0].sizes, 500)
	}
	if old := os.Getenv("PROVE_BEFORE"); old != "" {
		programs = append([]program{{"before", old, []int{10, 50, 100}}}, programs...)
	}
	for b.Loop() {
		for _, p := range programs {
			m := upWith(b, p.bin, []string{"hq"}, "--users", fmt.Sprint(p.sizes[len(p.sizes)-1]+1))
			people := m.colleagues()
			for _, n := range p.sizes {
				invited, answered := m.meets(people[:n+1])
				for i, c := range []cost{invited, answered} {
					fmt.Printf("%-6s %3d people %-10s %6.1f s of CPU, %7.2f MB of log, %4d MB of memory\n",
						p.name, n, []string{"invited", "all accept"}[i], c.cpu.Seconds(), float64(c.log)/1e6, c.peak>>20)
				}
			}
			if out, err := m.Command("demo", "down", "--dir", m.Dir); err != nil {
				b.Fatal(err, out)
			}
		}
	}
}
