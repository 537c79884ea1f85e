package processes

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// cpu returns the CPU time that a process group has used.
func cpu(tb testing.TB, group int) (d time.Duration) {
	tb.Helper()
	stats, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil {
		tb.Fatal(err)
	}
	for _, name := range stats {
		b, _ := os.ReadFile(name) // it may be gone
		f := bytes.Fields(b[bytes.LastIndexByte(b, ')')+1:])
		if len(f) < 13 || string(f[2]) != strconv.Itoa(group) {
			continue
		}
		for _, x := range f[11:13] { // utime and stime, in hundredths of a second
			n, err := strconv.Atoi(string(x))
			if err != nil {
				tb.Fatal(err)
			}
			d += time.Duration(n) * 10 * time.Millisecond
		}
	}
	return d
}

// BenchmarkFilterAndArchive measures what the filter and the archive each add to the local delivery of a 4 KiB external
// message, sent one at a time. The three configurations alternate, because the machine has other load. It prints
// medians.
func BenchmarkFilterAndArchive(b *testing.B) {
	m := filtered(b, "hq")
	ctx, hq, to := b.Context(), m.API("hq"), m.User("hq", 0).Address
	s, err := m.FromOutside("zora@example.net", "hq")
	if err == nil {
		err = s.c.Hello("sender.example.net")
	}
	if err != nil {
		b.Fatal(err)
	}
	defer s.Close()
	words := strings.Fields("shall we have lunch on friday the report about plzen is ready and praha wants two more rooms next week please " +
		"call me when you are back")
	body := func() string {
		t := strings.Builder{}
		for t.WriteString("Content-Type: text/plain; charset=utf-8\r\n\r\n"); t.Len() < 4<<10; {
			for range 12 {
				t.WriteString(words[rand.IntN(len(words))] + " ")
			}
			t.WriteString("\r\n")
		}
		return t.String()
	}
	type cost struct{ wait, node, rspamd time.Duration }
	found := map[string][]cost{}
	const messages = 500
	for b.Loop() {
		for range 7 {
			for _, what := range []string{"neither", "archive", "filter"} {
				_, err := api.ChangeArchive.Call(ctx, hq, apitypes.ArchiveChange{On: what == "archive"})
				if err == nil {
					_, err = api.ChangeFilter.Call(ctx, hq,
						apitypes.FilterChange{Settings: map[string]string{"check": map[bool]string{true: "yes", false: "no"}[what == "filter"]}})
				}
				if err != nil {
					b.Fatal(err)
				}
				<-time.After(time.Second)
				node, rspamd := cpu(b, m.Node("hq").PID), cpu(b, m.State().Filter.RspamdPID)
				var waits []time.Duration
				for range messages {
					text, began := letter("zora@example.net", to, "x", body()), time.Now()
					if err := s.SendText("", text, to); err != nil {
						b.Fatal(err)
					}
					waits = append(waits, time.Since(began))
				}
				<-time.After(time.Second) // delivered, and archived
				slices.Sort(waits)
				found[what] = append(found[what],
					cost{waits[messages/2], (cpu(b, m.Node("hq").PID) - node) / messages, (cpu(b, m.State().Filter.RspamdPID) - rspamd) / messages})
			}
		}
	}
	median := func(what string, of func(cost) time.Duration) time.Duration {
		c := slices.SortedFunc(slices.Values(found[what]), func(x, y cost) int { return cmp.Compare(of(x), of(y)) })
		return of(c[len(c)/2]).Round(10 * time.Microsecond)
	}
	for _, what := range []string{"neither", "archive", "filter"} {
		fmt.Printf("%-8s until the 250 %v, CPU of the node %v, of rspamd %v\n", what, median(what, func(c cost) time.Duration { return c.wait }),
			median(what, func(c cost) time.Duration { return c.node }), median(what, func(c cost) time.Duration { return c.rspamd }))
	}
}
