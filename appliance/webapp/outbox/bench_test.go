package outbox_test

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/webapp/outbox/outboxtest"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/kv"
	"posthouse/mailstore/log"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// BenchmarkAddLargeMessage reports the peak RssAnon of storing a message. Run each size in its own process, with -benchtime=1x.
func BenchmarkAddLargeMessage(b *testing.B) {
	for _, sizeMiB := range []int64{16, 70, 140} {
		b.Run(fmt.Sprintf("MiB=%d", sizeMiB), func(b *testing.B) {
			out, view := openOnDisk(b)
			stop := make(chan struct{})
			peakKiB := make(chan int)
			go func() { peakKiB <- samplePeakRssAnonKiB(b, stop) }()
			defer func() {
				close(stop)
				b.ReportMetric(float64(<-peakKiB)/1024, "peak-MiB")
			}()

			for i := 0; b.Loop(); i++ {
				name := fmt.Sprint(i)
				body := io.LimitReader(rand.NewChaCha8([32]byte{}), sizeMiB<<20)
				text := io.MultiReader(strings.NewReader(content(name)), body)
				_, err := out.Add(b.Context(), anna, message(name), text)
				mustSucceed(b, err)
				mustSucceed(b, view.Flush(b.Context()))
			}

			// Compactions follow the last commit, and Badger has no call that waits for them.
			time.Sleep(2 * time.Second)
		})
	}
}

// openOnDisk returns an outbox whose log and view are real files.
func openOnDisk(b *testing.B) (*outboxtest.Outbox, *kv.View) {
	j, err := journal.Open(b.Context(), journal.Options{
		Log:  log.Options{Dir: b.TempDir()},
		View: kv.Options{Dir: b.TempDir()},
	})
	mustSucceed(b, err)
	b.Cleanup(func() { j.Close() })

	boxes := mailstore.New(j, mailstore.Options{Quota: func(mesh.MailboxID) int64 { return 1 << 30 }})
	store := rows.New(j, time.Now)
	mustSucceed(b, j.Start(b.Context()))
	b.Cleanup(boxes.Close)
	mustSucceed(b, boxes.Create(b.Context(), anna.Mailbox, 0))
	deps := access.Deps{OpenMailbox: boxes.Mailbox, NewDraft: j.NewDraft, WaitForSpace: j.Admit}
	mail, err := access.New(deps).Mailbox(anna.Mailbox)
	mustSucceed(b, err)

	out := outboxtest.New(b, store, mail, time.Now, func(o *outboxtest.Options) {
		o.MaxMessageBytes = func() int64 { return 150 << 20 }
	})
	out.Attach(folderDrafts{})
	return out, j.View()
}

// samplePeakRssAnonKiB returns the highest RssAnon of the process until stop is closed.
func samplePeakRssAnonKiB(b *testing.B, stop <-chan struct{}) (peakKiB int) {
	for {
		status, err := os.ReadFile("/proc/self/status")
		if err != nil {
			b.Error(err)
			return 0
		}
		_, rest, _ := bytes.Cut(status, []byte("RssAnon:"))
		var sizeKiB int
		if _, err := fmt.Sscan(string(rest), &sizeKiB); err != nil {
			b.Error(err)
			return 0
		}
		peakKiB = max(peakKiB, sizeKiB)

		select {
		case <-stop:
			return peakKiB
		case <-time.After(10 * time.Millisecond):
		}
	}
}

func mustSucceed(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}
