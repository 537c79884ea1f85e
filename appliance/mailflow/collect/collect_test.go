package collect

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/core/peer"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/transport"
)

func TestAStoredPasswordNeverGoesToAnotherServer(t *testing.T) {
	office := parttest.NewOffice(t)
	s := New(office.Host(), Deps{})
	old := account{Name: "shop", Server: "imaps://a.example", User: "shop", To: office.AddUser("eva").ID}
	for _, c := range []apitypes.CollectedMailboxChange{
		{Server: new("imaps://a.example:1993")}, {User: new("other")}, {Fingerprint: new("00")}, {Password: "x\r\nDELE 1"},
	} {
		_, err := s.apply(old, c)
		if e, ok := errors.AsType[*apitypes.Error](err); !ok || e.Code != "collect.login" {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestAReceiptOutlastsItsMessageBy30Days(t *testing.T) {
	office := parttest.NewOffice(t)
	office.Start()
	s := New(office.Host(), Deps{IsLive: func(context.Context, mesh.MailboxID) (bool, error) { return true, nil }})
	m := office.AddUser("eva").Mailbox
	id := messageID("a", "1")
	if err := writeReceipts(t.Context(), office.Rows, m, map[string][]byte{accountRows(m, "a") + id.String(): {delivered}}); err != nil {
		t.Fatal(err)
	}
	ask := func(listed ...transport.MessageID) string {
		states, err := s.serveReceipts(t.Context(), peer.Caller{}, receiptQuery{Mailbox: m, Account: "a", Listed: listed})
		if err != nil {
			t.Fatal(err)
		}
		return string(states)
	}
	for _, days := range []time.Duration{29, 29, 31} {
		ask()
		office.ClockOffset.Add(int64(days * 24 * time.Hour))
		ask()
		if isKept := ask(id) == "d"; isKept != (days < 30) {
			t.Errorf("after %d days, the receipt is kept: %v", days, isKept)
		}
	}
}

func returnPathOf(text string) string {
	header, _, _ := mime.ReadHeader(strings.NewReader(text), int64(len(text)))
	return (&retrieved{header: header}).returnPath()
}

func FuzzLineEndingsDoNotDependOnThePieces(f *testing.F) {
	for _, text := range []string{"", "a", "a\r", "a\r\nb\n\n", "\r\r\n\n\r"} {
		f.Add([]byte(text), uint8(0))
		f.Add([]byte(text), uint8(2))
	}
	f.Fuzz(func(t *testing.T, text []byte, size uint8) {
		var got bytes.Buffer
		w := &crlfWriter{w: &got}
		for piece := range slices.Chunk(text, int(size)+1) {
			w.Write(piece)
		}
		w.finish()
		if want := mime.WithCRLF(text); !bytes.Equal(got.Bytes(), want) {
			t.Errorf("got %q, want %q", &got, want)
		}
	})
}

func FuzzReturnPath(f *testing.F) {
	for text, want := range map[string]string{
		"From: A <a@example.net>\r\nReturn-Path: <b@example.net>\r\n\r\n": "b@example.net",
		"From: A <a@example.net>\r\n\r\nReturn-Path: <b@example.net>\r\n": "a@example.net",
		"Return-Path: <>\r\nFrom: a@example.net\r\n\r\n":                  "",
		"Return-Path: <a@example.net>\r\n RCPT TO:<b>\r\n\r\n":            "",
	} {
		if got := returnPathOf(text); got != want {
			f.Errorf("%q: got %q", text, got)
		}
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if got := returnPathOf(text); strings.ContainsAny(got, "\r\n\x00") {
			t.Errorf("got %q", got)
		}
	})
}

// The format is frozen; see docs/stored.md.
func TestTheFormatOfDigestRows(t *testing.T) {
	row := digestRow{ID: transport.MessageID{0: 1, 15: 2}, SizeBytes: 3, GoneSince: 4}
	if got := hex.EncodeToString(row.encode()); got != "01000000000000000000000000000002"+"0000000000000003"+"0000000000000004" {
		t.Errorf("the row is %s", got)
	}

	want := fmt.Sprintf("%x", sha256.Sum256([]byte("Subject: a\r\n\r\nStatus: open\r\n")))
	got, _ := digestOf([]byte("status: RO\r\nSubject: a\r\nX-Status: A\r\n\r\n"), strings.NewReader("Status: open\r\n"))
	if got != want {
		t.Errorf("the digest is %s, want %s", got, want)
	}

	n := note{Holder: 1, Incarnation: 2}
	if got := hex.EncodeToString(n.encode()); got != "0000000000000001"+"0000000000000002" {
		t.Errorf("the note is %s", got)
	}
	if got := hex.EncodeToString(oldRow(3, skippedMail)); got != "0000000000000003"+"73" {
		t.Errorf("the row of old mail is %s", got)
	}
}
