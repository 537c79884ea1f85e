package repair

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mailstore"
	"posthouse/mailstore/journal"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/kv"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/move"
	"posthouse/mailstore/words"
	"posthouse/mesh"
	"posthouse/transport"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// testStore is a store whose disk the test can damage.
type testStore struct {
	part.Store
	journal *journal.Journal
	mail    *mailstore.Store
}

func (s testStore) Journal() *journal.Journal { return s.journal }
func (s testStore) Mail() *mailstore.Store    { return s.mail }

// damageOne delivers a message, damages its body, and returns it with the bytes that were served.
func damageOne(t *testing.T, size int) (_ *Service, _ *mailstore.DamagedMessage, served []byte) {
	disk, m, h := journaltest.NewDisk(t), mesh.MailboxID{1}, parttest.NewOffice(t).Host()
	j := disk.Open(t)
	mail := mailstore.New(j, mailstore.Options{})
	h.Store = testStore{journal: j, mail: mail}
	must(t, j.Start(t.Context()))
	must(t, mail.Create(t.Context(), m, 0))
	text, draft := "Subject: a\r\n\r\npay 100\r\n"+strings.Repeat("x\r\n", size/3), j.NewDraft()
	_, err := draft.WriteString(text)
	must(t, err)
	must(t, draft.Seal(t.Context()))
	structure, err := mime.Parse(strings.NewReader(text), int64(len(text)))
	must(t, err)
	_, err = mail.Deliver(t.Context(), &mailstore.Delivery{Envelope: transport.Envelope{ID: transport.MessageID{1}},
		Rcpts: []transport.Recipient{{Mailbox: m}}, Draft: draft, Structure: structure})
	must(t, err)
	files, err := disk.FS.ReadDir("log")
	must(t, err)
	for _, file := range files {
		if at := bytes.Index(disk.FS.Peek("log/"+file.Name), []byte("pay 100")); at >= 0 {
			f, err := disk.FS.OpenFile("log/" + file.Name)
			must(t, err)
			_, err = f.WriteAt([]byte{0}, int64(at))
			must(t, err)
			must(t, f.Close())
		}
	}
	damaged, err := mail.FindDamaged(t.Context(), m, func(uint64) bool { return true })
	if err != nil || len(damaged) != 1 {
		t.Fatal(damaged, err)
	}
	return New(h, Deps{Index: func() *words.Index { return nil }}), &damaged[0], []byte("Return-Path: <>\r\n" + text)
}

func TestOnlyTheOriginalReplacesADamagedMessage(t *testing.T) {
	for name, c := range map[string]struct {
		size      int
		isIndexed bool
	}{"by its hash": {100, true}, "by its record": {100, false}, "by the record of a large body": {300 << 10, false}} {
		t.Run(name, func(t *testing.T) {
			s, x, original := damageOne(t, c.size)
			sum := sha256.Sum256(original)
			if c.isIndexed {
				index, err := words.Open(t.Context(), kv.Options{Dir: t.TempDir(), Memory: true})
				must(t, err)
				defer index.Close()
				e := words.ThreadEntry{Mailbox: x.Mailbox, Record: x.Info.Record}
				copy(e.StableID[7:], sum[:])
				must(t, index.AddThreads(t.Context(), []words.ThreadEntry{e}, e.Record))
				s.Index = func() *words.Index { return index }
			}
			for _, text := range [][]byte{bytes.Replace(original, []byte("100"), []byte("900"), 1),
				bytes.Replace(original, []byte("Path"), []byte("Bath"), 1), original} {
				claim := offer{Folder: x.Folder, UID: x.Info.UID, Stamp: stampOf(&x.Info), Sum: sum}
				isReplaced, err := s.replace(t.Context(), x, &source{reply: reply{SharesUIDs: true, Offers: []offer{claim}},
					read: func(_ int, w io.Writer) error { _, err := w.Write(text); return err }})
				if err != nil || isReplaced != bytes.Equal(text, original) {
					t.Errorf("%.40q replaced it: %v, %v", text, isReplaced, err)
				}
			}
		})
	}
}

func TestStoredStateFormat(t *testing.T) {
	damaged := map[mesh.MailboxID]map[uint64]bool{{1}: {7: true}}
	data, err := cbor.Marshal(&state{Damaged: damaged, Gaps: [][2]uint64{{4, 5}}, LossRecord: 9, HasLoss: true})
	if got := hex.EncodeToString(data); err != nil || got != "a401a15001000000000000000000000000000000a107f50281820405030904f5" {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestARepairIsReportedAcrossRestartsUntilItIsAcknowledged(t *testing.T) {
	hq := parttest.NewOffice(t)
	hq.Open()
	h := hq.Host()
	restart := func() *Service {
		h.Alerts.Clear(alerts.MailRepaired, "")
		s := New(h, Deps{})
		_, err := s.step(t.Context())
		must(t, err)
		return s
	}

	restart().noteRestored(hq.User("anna").Mailbox, "INBOX", time.Now())
	s := restart()
	if list := h.Alerts.Conditions(); len(list) != 1 || !strings.Contains(list[0].Text, "Damaged mail of anna@") {
		t.Errorf("after a restart: %v", list)
	}

	must(t, s.Acknowledge(t.Context(), alerts.MailRepaired, ""))
	restart()
	if list := h.Alerts.Conditions(); len(list) > 0 {
		t.Errorf("after the acknowledgment and a restart: %v", list)
	}
}

func TestOfficeStartsWithManyDamagedMessages(t *testing.T) {
	hq := parttest.NewOffice(t)
	hq.Open()
	m, records := mesh.MailboxID{1}, map[uint64]bool{}
	for record := range uint64(140_000) {
		records[record] = false
	}
	s := New(hq.Host(), Deps{})
	s.state.Damaged = map[mesh.MailboxID]map[uint64]bool{m: records}
	must(t, s.save(t.Context()))

	s = New(hq.Host(), Deps{})
	must(t, s.Open(t.Context()))
	if n := len(s.state.Damaged[m]); n != len(records) {
		t.Errorf("%d of %d damaged messages are known", n, len(records))
	}
}

func TestIntegrationOffersOfAMillionMessages(t *testing.T) {
	r := reply{Offers: make([]offer, 1_000_000), SendsRows: true}
	for i := range r.Offers {
		r.Offers[i] = offer{Folder: 1, FolderName: "INBOX", UID: mailstore.UID(i + 1), Stamp: stamp{Received: 1.8e9, Size: 80_000},
			Flags: []mailstore.Flag{mailstore.Seen}}
	}

	here, there := net.Pipe()
	defer here.Close()
	sent := make(chan error, 1)
	go func() {
		defer there.Close()
		sent <- sendOffers(move.NewConn(there), r)
	}()
	var last mailstore.UID
	sendsRows, err := receiveOffers(move.NewConn(here), func(from *source) error {
		for _, x := range from.Offers {
			if x.UID != last+1 {
				t.Fatalf("UID %d follows %d", x.UID, last)
			}
			last = x.UID
		}
		return nil
	})
	must(t, err)
	must(t, <-sent)
	if int(last) != len(r.Offers) || !sendsRows {
		t.Errorf("%d offers arrived; rows follow: %t", last, sendsRows)
	}
}
