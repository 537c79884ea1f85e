package processes

import (
	"archive/zip"
	"bytes"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/simtest/need"
)

// BenchmarkAttachmentBacklog compares an office at which 10,000 documents wait to be indexed (400 with -short) to the same office
// with attachment search off. The demo has no unit, so systemd's work for each file is not included.
func BenchmarkAttachmentBacklog(b *testing.B) {
	need.Programs(b, "pdftotext")
	documents := 10_000
	if testing.Short() {
		documents = 400
	}

	m := Up(b, "hq")
	m.setAttachmentSearch("off")
	owner := m.User("hq", 1)
	for i := range documents {
		name, file := distinctDocument(b, i)
		m.sendDocument(owner, name, file)
	}
	m.awaitMatches(owner, "joe@example.net", documents)
	time.Sleep(time.Duration(documents) * 6 * time.Millisecond) // for the word index

	// The size comes first, because the index would also grow by the mail of the rounds.
	b.Run("all", func(b *testing.B) { measureIndexing(b, m, documents) })
	b.Run("rates", func(b *testing.B) { compareRates(b, m) })
}

func (m *Mesh) countIndexed() int { return m.countMatches(m.User("hq", 1), "predavaci") }

func measureIndexing(b *testing.B, m *Mesh, documents int) {
	sizeBefore := m.measureIndexBytes()
	m.setAttachmentSearch("on")
	began := time.Now()
	for m.countIndexed() < documents {
		time.Sleep(2 * time.Second)
	}
	b.ReportMetric(time.Since(began).Seconds(), "s-for-all")
	b.ReportMetric(float64(m.measureIndexBytes()-sizeBefore)/float64(documents), "index-B/document")
}

func compareRates(b *testing.B, m *Mesh) {
	const rounds = 15
	var accepting, delivering, offAccepting, offDelivering []float64
	indexed := 0
	for b.Loop() {
		for range rounds {
			m.setAttachmentSearch("off") // restores the backlog
			time.Sleep(2 * time.Second)
			offAccepted, offDelivered := m.measureRates(func() {})
			offAccepting = append(offAccepting, offAccepted)
			offDelivering = append(offDelivering, offDelivered)

			time.Sleep(2 * time.Second)
			m.setAttachmentSearch("on")
			indexed -= m.countIndexed()
			accepted, delivered := m.measureRates(func() { indexed += m.countIndexed() })
			accepting = append(accepting, accepted)
			delivering = append(delivering, delivered)
		}
	}

	b.Logf("messages accepted per second: %.0f, turned off: %.0f", accepting, offAccepting)
	median := func(rates []float64) float64 { return slices.Sorted(slices.Values(rates))[len(rates)/2] }
	b.ReportMetric(median(accepting)/median(offAccepting), "accepting/off")
	b.ReportMetric(median(delivering)/median(offDelivering), "delivering/off")
	b.ReportMetric(float64(indexed), "indexed-meanwhile")
}

// distinctDocument returns, in turn, LibreOffice's PDF file with a unique comment, and a text of 2,000 random words.
func distinctDocument(b *testing.B, n int) (name string, file []byte) {
	if n%2 == 0 {
		return "offer.pdf", fmt.Appendf(readDocument(b, "cs.pdf"), "%% %d\n", n)
	}

	var packed bytes.Buffer
	z := zip.NewWriter(&packed)
	w, _ := z.Create("content.xml")
	vocabulary := rand.NewZipf(rand.New(rand.NewPCG(1, uint64(n))), 1.1, 2, 200_000)
	for range 2000 {
		fmt.Fprintf(w, "<text:p>%s</text:p>", strconv.FormatUint(vocabulary.Uint64()*1_000_003, 36))
	}
	fmt.Fprint(w, "<text:p>Předávací</text:p>")
	z.Close()
	return "offer.odt", packed.Bytes()
}

// measureIndexBytes restarts hq, because only a closed index has all of its rows in tables.
func (m *Mesh) measureIndexBytes() (size int64) {
	m.stop("hq")
	fmt.Sscan(run(m.tb, "du", "-sB1", filepath.Join(m.Node("hq").DataDir, "view", "words")), &size)
	m.Start("hq")
	m.agree(time.Minute, "hq")
	return size
}

// measureRates returns the messages per second that hq accepts and delivers. It calls atEnd after the last delivery.
func (m *Mesh) measureRates(atEnd func()) (accepted, delivered float64) {
	c, inbox, err := m.folder(m.User("hq", 0), "INBOX")
	if err == nil {
		err = c.Unselect().Wait()
	}
	if err != nil {
		m.tb.Fatal(err)
	}
	defer c.Close()

	const messages = acceptSessions * acceptMessagesEach
	began := time.Now()
	acceptRate := make(chan float64, 1)
	go func() { acceptRate <- m.measureAcceptRate() }()
	for count := inbox.NumMessages; count < inbox.NumMessages+messages && !m.tb.Failed(); {
		time.Sleep(2 * time.Millisecond)
		status, err := c.Status("INBOX", &imap.StatusOptions{NumMessages: true}).Wait()
		if err != nil {
			m.tb.Fatal(err)
		}
		count = *status.NumMessages
	}

	delivered = messages / time.Since(began).Seconds()
	atEnd()
	return <-acceptRate, delivered
}
