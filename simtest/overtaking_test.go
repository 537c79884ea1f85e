package simtest

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

// Large messages fill a line of 2 Mbit/s. Other users' mail passes them, to a home and to a gateway. The ledger checks
// that the small messages of the same users do not.
func TestSmallMailOvertakesLargeMail(t *testing.T) {
	for _, way := range []string{"home", "gateway"} {
		t.Run(way, func(t *testing.T) {
			runScenario(t, 2, func(w *World) {
				w.SetLine("hq", "plzen", Quality{Latency: 15 * time.Millisecond, Bandwidth: 2_000_000})
				large, largeTo, smallTo := w.Send(5).From("plzen"), "hq", "hq"
				hasArrived := func(subject, _ string) bool {
					return slices.Contains(strings.Split(w.subjectsIn("hq", "INBOX"), ", "), subject)
				}
				if way == "gateway" {
					large, largeTo, smallTo = w.Send(5).By("plzen"), "printer@"+outsideDomain, "customer@"+outsideDomain
					hasArrived = func(subject, to string) bool {
						w.Outside.mu.Lock()
						defer w.Outside.mu.Unlock()
						return len(w.Outside.got[delivery{subject, to}]) > 0
					}
				}
				overtake := func(when string, bytes int, limit time.Duration) {
					m := w.Send(1).By("plzen").Sized(bytes)
					m.To(smallTo)
					took := w.Until("the small message has arrived "+when, limit, func() bool { return hasArrived(m.name+"-0", smallTo) })
					t.Logf("%d bytes took %v %s", bytes, took, when)
				}
				if n := large.Sized(4_000_000, 500, 4_000_000, 17_000_000, 500).To(largeTo); n != 5 {
					t.Fatalf("%d of 5 were accepted", n)
				}
				overtake("at once", 1000, 2*time.Second)
				overtake("at once", 200_000, 3*time.Second)
				if hasArrived(large.name+"-0", largeTo) {
					t.Fatal("the large message did not fill the line")
				}
				w.Until("4 MB have arrived", 20*time.Second, func() bool { return hasArrived(large.name+"-0", largeTo) })
				time.Sleep(30 * time.Second)
				overtake("beside 17 MB", 1000, 2*time.Second)
				overtake("beside 17 MB", 200_000, 3*time.Second)
				if hasArrived(large.name+"-4", largeTo) {
					t.Error("a small message passed a large one of the same users")
				}
				w.Until("the rest has arrived", time.Minute, func() bool { return hasArrived(large.name+"-4", largeTo) })
			})
		})
	}
}

func TestMailOnAWarmConnectionTakesHalfARoundTrip(t *testing.T) {
	runScenario(t, 2, func(w *World) {
		const oneWay = 75 * time.Millisecond
		w.SetLine("hq", "plzen", Quality{Latency: oneWay, Bandwidth: 20_000_000})
		w.Send(1).From("plzen").To("hq")
		for _, pause := range []time.Duration{5 * time.Second, 30 * time.Second} { // the stream is open, then only the connection
			time.Sleep(pause)
			m := w.Send(1).From("plzen").Sized(4 << 10)
			m.To("hq")
			time.Sleep(oneWay + 15*time.Millisecond)
			if !strings.Contains(w.subjectsIn("hq", "INBOX"), m.name+"-0") {
				t.Errorf("the message after a pause of %v is late", pause)
			}
		}
	})
}

// The backlog has one sender and one recipient, and sizes of two lanes.
func TestBacklogOfProseIsCompressedAndFillsTheLine(t *testing.T) {
	prose, err := os.ReadFile("../docs/commands.md")
	succeeds(t, err)
	runMesh(t, two, func(t *testing.T, w *World) {
		const messages, bandwidth = 500, 2_000_000
		w.SetLine("hq", "plzen", Quality{Latency: 15 * time.Millisecond, Bandwidth: bandwidth})
		c, err := w.smtp("plzen", 25, "", "")
		succeeds(t, err)
		defer c.close()
		from, to, began, total := "somebody@"+outsideDomain, "hq@"+Domain, time.Now(), 0
		for i := range messages {
			size := 15_000
			if i%25 == 10 {
				size = 70_000
			}
			total += size
			text := strings.ReplaceAll(strings.ToValidUTF8(string(prose[i*50:][:size]), ""), "\n", "\r\n ") // no line starts with a dot
			if codes, err := c.send(from, []string{to}, "Subject: prose\r\n\r\n "+text+"\r\n"); err != nil || codes[0] != 250 {
				t.Fatal(codes, err)
			}
		}
		used := w.bitsPerSecond("hq", "plzen", 8*time.Second) / bandwidth
		w.Until("the backlog has arrived", time.Minute, w.drained)
		took, plain := time.Since(began), time.Duration(total*8)*time.Second/bandwidth
		t.Logf("took %v at %.2f of the line, both directions together; uncompressed, it needs %v", took, used, plain)
		if used < 0.95 || took > plain/2 {
			t.Error("want a full line and half the time")
		}
	})
}
