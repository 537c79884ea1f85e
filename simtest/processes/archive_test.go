package processes

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// The master is killed while external mail flows in both directions. Then one byte of an archive is changed.
func TestPartFilterAndArchiveSurviveMasterKill(t *testing.T) {
	t.Parallel()
	m := filtered(t, "hq", "plzen", "praha")
	ctx := t.Context()
	if _, err := api.ChangeFilter.Call(ctx, m.API("hq"), apitypes.FilterChange{Settings: map[string]string{"hourly": "0"}}); err != nil {
		t.Fatal(err)
	}
	if _, err := api.ChangeArchive.Call(ctx, m.API("hq"), apitypes.ArchiveChange{On: true}); err != nil {
		t.Fatal(err)
	}
	m.WaitFor("all know that mail is archived", 20*time.Second, func() bool {
		return !slices.ContainsFunc([]string{"plzen", "praha"},
			func(o string) bool { a, err := api.Archive.Call(ctx, m.API(o)); return err != nil || !a.On })
	})
	const friend = "friend@example.net"
	l := NewLedger()
	var accepted sync.Map
	send := func(office string, outside bool, n int) {
		u := m.User(office, 0)
		s, err := m.Submit(u, office)
		if outside {
			if s, err = m.FromOutside(friend, office); err == nil {
				err = s.c.Hello("sender.example.net")
			}
		}
		if err != nil {
			return
		}
		defer s.Close()
		for range n {
			to := friend
			if outside {
				to = m.User("praha", 1).Address
			}
			id := NewID()
			err := s.Send(id, to)
			l.Sent(id, to, err)
			if err != nil {
				return
			}
			accepted.Store(id, true)
		}
	}
	checks := func(office string) {
		t.Helper()
		s, err := m.FromOutside(friend, office)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		to := m.User("praha", 1).Address
		if err := s.SendText("", letter(friend, to, "virus", virus), to); err == nil || !strings.Contains(err.Error(), "a virus") {
			t.Errorf("a virus at %s: %v", office, err)
		}
	}
	checks("hq")
	var load sync.WaitGroup
	for _, outside := range []bool{false, true} {
		load.Go(func() { send("hq", outside, 5000) })
	}
	load.Go(func() { send("plzen", false, 300) })
	count := func() (n int) { accepted.Range(func(any, any) bool { n++; return true }); return n }
	m.WaitFor("mail is under way", 20*time.Second, func() bool { return count() > 300 })
	m.Kill("hq")
	load.Wait()
	m.WaitFor("another office leads", 30*time.Second, func() bool {
		s, err := m.Status("plzen")
		return err == nil && s.Master != "" &&
			s.Master != "hq"
	})
	checks("plzen")
	send("plzen", true, 50)
	send("praha", false, 50)
	m.Start("hq")
	checks("hq")
	// A message that the killed master was sending may be delivered twice.
	m.WaitFor("all mail is delivered", 60*time.Second, func() bool {
		to := m.User("praha", 1)
		there, err := m.Inbox(to)
		missing, doubled := l.Missing(to.Address, there)
		if len(doubled) > 0 {
			t.Fatalf("%s has these twice: %v", to.Address, doubled)
		}
		outside, _ := l.Missing(friend, m.OutsideMail())
		return err == nil && len(missing)+len(outside) == 0
	})

	archived := map[string]bool{}
	m.WaitFor("the archive has everything", 60*time.Second, func() bool {
		for _, o := range []string{"hq", "plzen", "praha"} {
			found := 0
			for from := (time.Time{}); ; { // a search returns a limited number of results
				ms, err := api.SearchOfficeArchive.Call(ctx, m.API(o), apitypes.ArchiveSearch{Text: "@", From: from})
				if err != nil {
					t.Fatal(err)
				}
				for _, x := range ms {
					archived[x.Subject] = true
				}
				if found = len(ms); found < 1000 || ms[found-1].At.Equal(from) {
					break
				}
				from = ms[found-1].At
			}
		}
		missing := 0
		accepted.Range(func(id, _ any) bool {
			if !archived[id.(string)] {
				missing++
			}
			return true
		})
		return missing == 0
	})
	t.Logf("%d messages were accepted, and all are archived", count())
	check := func() (flaws []string, copies int) {
		t.Helper()
		c, err := api.VerifyArchive.Call(ctx, m.API("plzen"))
		if err != nil {
			t.Fatal(err)
		}
		for _, a := range c.Archives {
			flaws = append(flaws, a.Problems...)
			if a.Copy && a.Records > 100 {
				copies++
			}
		}
		return flaws, copies
	}
	if flaws, _ := check(); len(flaws) > 0 {
		t.Fatal(flaws)
	}
	m.WaitFor("there are copies", 3*time.Minute, func() bool { _, copies := check(); return copies >= 2 })

	files, err := filepath.Glob(filepath.Join(m.Dir, "praha", "archive", "*.arc"))
	if err != nil || len(files) == 0 {
		t.Fatal(err, files)
	}
	b, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	at := bytes.Index(b, []byte(friend))
	b[at] ^= 1
	if err := os.WriteFile(files[0], b, 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := m.Command("archive", "verify", "--socket", m.Node("hq").ControlSocket)
	if err == nil || !strings.Contains(out, "praha") || !strings.Contains(out, "record") {
		t.Errorf("%v\n%s", err, out)
	}
	t.Logf("%s", out)
}
