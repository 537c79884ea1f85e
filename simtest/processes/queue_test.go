package processes

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// However much mail is queued for an office that is down, it must not hide other queued mail.
func TestIntegrationQueueCommandsWorkWithThousandsOfMessages(t *testing.T) {
	t.Parallel()
	m := Up(t, "hq", "plzen", "praha")
	m.Kill("plzen")
	const many = 10_050
	send := func(to string, n int) {
		s, err := m.FromOutside("somebody@example.net", "hq")
		if err != nil {
			t.Error(err)
			return
		}
		defer s.Close()
		for range n {
			s.conn.SetDeadline(time.Now().Add(time.Minute))
			if err := s.SendText(NewID(), "Subject: x\r\n\r\nx\r\n", to); err != nil {
				t.Error(err)
				return
			}
		}
	}
	var all sync.WaitGroup
	for range 15 {
		all.Go(func() { send(m.User("plzen", 0).Address, many/15) })
	}
	all.Wait()
	m.Kill("praha")
	send(m.User("praha", 0).Address, 2)

	socket := m.Node("hq").ControlSocket
	says := func(want string, words ...string) string {
		t.Helper()
		began := time.Now()
		out, err := m.Command(append(words, "--socket", socket)...)
		if err != nil || !strings.Contains(out, want) {
			t.Fatalf("%v: %v, no %q in %.1000s", words, err, want, out)
		}
		t.Logf("%v took %v", words, time.Since(began).Round(time.Millisecond))
		return out
	}
	m.WaitFor("all of it waits", time.Minute, func() bool {
		q, err := api.CompanyQueue.Call(t.Context(), m.API("hq"))
		return err == nil && len(q.Entries)+q.Unlisted() == many+2
	})
	says("52 more messages are queued for plzen at hq (not listed).", "queue", "list")
	of := JSON[[]apitypes.QueueEntry](t, m.typed("hq", "", "queue", "list", "--to", "praha", "--json"))
	if len(of) != 2 || of[0].Destination != "praha" {
		t.Fatalf("%+v waits for praha", of)
	}
	says("for praha", "queue", "show", of[1].ID)
	says("1 message put on hold.", "queue", "hold", of[1].ID)
	says("2 messages deleted.", "queue", "remove", "--to", "praha", "--yes")
	says(fmt.Sprint(many, " messages put on hold."), "queue", "hold", "--to", "plzen")
	says(fmt.Sprint(many, " messages released."), "queue", "release", "--all")
	says("plzen is unreachable", "queue", "retry", "--all")
	says(fmt.Sprint(many, " messages deleted."), "queue", "remove", "--all", "--yes")
	if left := JSON[[]apitypes.QueueEntry](t, m.typed("hq", "", "queue", "list", "--json")); len(left) > 0 {
		t.Errorf("%d messages still wait", len(left))
	}
	seen, err := api.Overview.Call(t.Context(), m.API("hq"))
	for _, want := range []string{"2 messages deleted from the queue at hq", fmt.Sprint(many, " messages deleted from the queue at hq")} {
		if !slices.ContainsFunc(seen.Events, func(e apitypes.Event) bool { return e.Text == want && e.By == "root on hq" }) {
			t.Errorf("%v: the record of changes does not say %q: %+v", err, want, seen.Events)
		}
	}
}
