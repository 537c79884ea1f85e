package imapd

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"
	"time"

	"posthouse/mailstore/journal"
	"posthouse/mailstore/kv"
	"posthouse/mailstore/log"
)

// largeFolderOnDisk returns a world on a real disk. Ada's inbox has messages of 4 KiB, like those of simtest/compare.
func largeFolderOnDisk(b *testing.B, messages int) *world {
	dir := b.TempDir()
	j, err := journal.Open(b.Context(), journal.Options{Log: log.Options{Dir: dir + "/log"}, View: kv.Options{Dir: dir + "/view"}})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { j.Close() })
	w := newWorldOn(b, Config{}, j)
	random := rand.New(rand.NewPCG(1, 1))
	words := strings.Fields("about agenda annual budget contract customer delivery draft invoice meeting office order please project " +
		"quarter question report review schedule server shipment the today update week")
	word := func() string { return words[random.IntN(len(words))] }
	body := strings.Repeat(strings.Repeat("x", 70)+"\r\n", 50)
	texts := make([]string, 500)
	for i := range messages {
		date := time.Date(2024, 1, 1, 8, 10*i, 0, 0, time.UTC).Format(time.RFC1123Z)
		texts[i%len(texts)] = fmt.Sprintf("Date: %s\r\nFrom: Sender %s <sender%d@company.com>\r\nTo: <ada@company.com>\r\n"+
			"Subject: %s %s %s %s %s f-%d\r\nMessage-ID: <f-%[9]d.%016x@bench.test>\r\nMIME-Version: 1.0\r\n"+
			"References: <%016[10]x@bench.test>\r\nX-Bench-Tag: f-%[9]d\r\nX-Bench-Hash: %032x\r\n"+
			"Content-Type: text/plain; charset=utf-8\r\n\r\n%s",
			date, word(), i%97, word(), word(), word(), word(), word(), i, random.Uint64(), body)
		if (i+1)%len(texts) == 0 {
			w.put(w.folder("ada", "INBOX"), texts...)
		}
	}
	return w
}

func cpuTime() time.Duration {
	var u syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkLargeFolder runs the commands of the comparison with Dovecot on 40,000 messages. The CPU time includes the client and the
// background work until the last reply.
func BenchmarkLargeFolder(b *testing.B) {
	const (
		messages  = 40_000
		envelopes = "FETCH 1:* (UID FLAGS INTERNALDATE RFC822.SIZE ENVELOPE)"
		fields    = "FETCH 1:* (UID BODY.PEEK[HEADER.FIELDS (From To Subject Date Message-ID References)])"
		clearAll  = `STORE 1:* -FLAGS.SILENT (\Seen \Flagged)`
	)
	w := largeFolderOnDisk(b, messages)
	var singles []string
	for _, i := range rand.New(rand.NewPCG(1, 1)).Perm(messages)[:500] {
		singles = append(singles, fmt.Sprintf(`STORE %d +FLAGS (\Seen)`, i+1))
	}
	for _, bm := range []struct {
		name             string
		isCold           bool // each run starts with an empty cache
		before, commands []string
	}{
		{"first envelopes", true, nil, []string{envelopes}},
		{"first fields", true, nil, []string{fields}},
		{"envelopes", false, []string{envelopes}, []string{envelopes}},
		{"fields", false, []string{fields}, []string{fields}},
		{"bodies", false, nil, []string{"FETCH 1:10000 (UID BODY.PEEK[])"}},
		{"sort date", false, []string{envelopes}, []string{"SORT (DATE) UTF-8 ALL"}},
		{"sort subject", false, []string{envelopes}, []string{"SORT (SUBJECT) UTF-8 ALL"}},
		{"store 500 singly", false, []string{clearAll}, singles},
		{"store 500 singly when idle", false, []string{clearAll, "flush"}, singles},
		{"store all", false, []string{clearAll, "flush"}, []string{`STORE 1:* +FLAGS.SILENT (\Flagged)`}},
	} {
		b.Run(bm.name, func(b *testing.B) {
			b.ReportAllocs()
			var cpu time.Duration
			w.useListingCache(log.Disk{}, b.TempDir())
			for b.Loop() {
				b.StopTimer()
				w.check(w.j.View().Flush(b.Context()))
				if bm.isCold {
					w.useListingCache(log.Disk{}, b.TempDir())
				}
				c := w.login("ada")
				c.run("SELECT INBOX")
				for _, command := range bm.before {
					if command == "flush" {
						w.check(w.j.View().Flush(b.Context()))
					} else {
						c.run(command)
					}
				}
				start := cpuTime()
				b.StartTimer()
				for _, command := range bm.commands {
					c.run(command)
				}
				cpu += cpuTime() - start
				c.run("LOGOUT")
			}
			b.ReportMetric(cpu.Seconds()*1000/float64(b.N), "cpu-ms/op")
		})
	}
}
