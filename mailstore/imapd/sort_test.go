package imapd

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"posthouse/mailstore"
	"posthouse/mailstore/log"
)

// putConversation leaves owner's INBOX with five messages whose UIDs are 2 to 6.
func (w *world) putConversation(owner string) {
	f := w.folder(owner, "INBOX")
	message := func(fields ...string) string { return strings.Join(fields, "\r\n") + "\r\n\r\nHello.\r\n" }
	uids := w.put(f, message("Subject: removed"),
		message("Message-ID: <c@x>", "References: <a@x>", " <b@x>", "In-Reply-To: <a@x>", "Subject: Re: Plan", "From: Adam <zoe@x>",
			"Date: 5 Jan 2026 12:00:00 +0000"),
		message("Message-ID: <a@x>", "Subject: [team] plan", "From: Zoe <adam@x>", "To: b@x, a@x", "Date: 5 Jan 2026 13:00:00 +0300"),
		message("Message-ID: <b@x>", "In-Reply-To: <a@x>", "Subject: =?iso-8859-1?q?=E4nderung?=", "From: Bea@x", "Cc: c@x", "To: a@x",
			"Date: 5 Jan 2026 11:00:00 +0000"),
		message("Subject: Budget", "Date: soon"),
		message("Subject: Fwd: PLAN", "Date: 1 Mar 2026 11:00:00 +0000"))
	_, err := f.Remove(w.t.Context(), uids[:1])
	w.check(err)
}

func TestSortAndThread(t *testing.T) {
	for owner, name := range map[string]string{"ada": "INBOX", "bob": "Shared/info"} {
		w := newWorld(t, Config{})
		w.share(false)
		w.putConversation(owner)
		c := w.login("ada")
		c.has("CAPABILITY", " SORT ", " THREAD=REFERENCES ", " THREAD=ORDEREDSUBJECT ")
		c.no("SORT (DATE) UTF-8 ALL", "BAD")
		c.ok("SELECT " + name)
		check := func(command string, want ...string) {
			t.Helper()
			if got := c.ok(command); !slices.Equal(got, want) {
				t.Errorf("%s in %s: got %q, want %q", command, name, got, want)
			}
		}
		check("SORT (DATE) UTF-8 ALL", "* SORT 2 3 1 4 5")
		check("UID SORT (reverse date) us-ascii ALL", "* SORT 6 5 2 4 3")
		check("SORT (REVERSE ARRIVAL) UTF-8 ALL", "* SORT 1 2 3 4 5")
		check("SORT (SIZE) UTF-8 1,4:5", "* SORT 4 5 1")
		check("SORT (SUBJECT REVERSE DATE) UTF-8 ALL", "* SORT 3 4 5 1 2")
		check("SORT (FROM) UTF-8 ALL", "* SORT 4 5 2 3 1")
		check("SORT (TO) UTF-8 ALL", "* SORT 1 4 5 3 2")
		check("SORT (REVERSE CC) \"UTF-8\" NOT SUBJECT {6+}\r\nBudget", "* SORT 3 1 2 5")
		check("SORT (DATE) UTF-8 DELETED", "* SORT")
		check("THREAD REFERENCES UTF-8 ALL", "* THREAD (2 (3 1)(5))(4)")
		check("UID THREAD references UTF-8 NOT UID 4", "* THREAD (3 (2)(6))(5)")
		check("THREAD ORDEREDSUBJECT UTF-8 ALL", "* THREAD (2 (1)(5))(3)(4)")
		check("THREAD REFERENCES UTF-8 DELETED", "* THREAD")
		for _, command := range []string{"SORT", "SORT () UTF-8 ALL", "SORT DATE UTF-8 ALL", "SORT (REVERSE) UTF-8 ALL",
			"SORT (DATE) UTF-8", "SORT (COLOR) UTF-8 ALL", "SORT (REVERSE REVERSE DATE) UTF-8 ALL",
			"THREAD REFS UTF-8 ALL", "THREAD REFERENCES UTF-8"} {
			c.no(command, "BAD")
		}
		c.no("SORT (DATE) KOI8-R ALL", "NO [BADCHARSET")
		c.no("THREAD REFERENCES KOI8-R ALL", "NO [BADCHARSET")

		// MODSEQ enables CONDSTORE, and only SORT returns it.
		c.ok(`STORE 2,4 +FLAGS.SILENT (\Seen)`)
		check("SORT (REVERSE DATE) UTF-8 MODSEQ 9", "* OK [HIGHESTMODSEQ 9] Highest mod-sequence", "* SORT 4 2 (MODSEQ 9)")
		check("SORT (DATE) UTF-8 MODSEQ 10", "* SORT")
		check("THREAD REFERENCES UTF-8 MODSEQ 9", "* THREAD (2)(4)")

		// Only the UID forms may renumber the messages.
		f := w.folder(owner, "INBOX")
		_, err := f.Remove(t.Context(), []mailstore.UID{3})
		w.check(err)
		check("SORT (DATE) UTF-8 ALL", "* SORT 3 1 4 5")
		check("THREAD REFERENCES UTF-8 ALL", "* THREAD (3 1)(4)(5)")
		check("UID SORT (DATE) UTF-8 ALL", "* SORT 4 2 5 6", "* 2 EXPUNGE")
	}
}

func TestSortAndThreadInAGrantedFolder(t *testing.T) {
	w := newGranting(t)
	w.grant("Projects", false)
	c := w.login("ada")
	c.ok("SELECT Shared/bob/Projects")
	c.has("SORT (SUBJECT) UTF-8 ALL", "* SORT 1")
	c.has("UID THREAD REFERENCES UTF-8 ALL", "* THREAD (1)")
}

// putThreads adds count messages in conversations of five, with subjects and dates in no particular order.
func (w *world) putThreads(f *mailstore.Folder, count int) {
	texts := make([]string, count)
	for i := range texts {
		first, references := i-i%5, ""
		for earlier := first; earlier < i; earlier++ {
			references += fmt.Sprintf(" <%d@company.com>", earlier)
		}
		texts[i] = fmt.Sprintf("From: eva%d@company.com\r\nSubject: Re: report %d\r\nDate: %d Feb 2026 10:%02d:00 +0100\r\n"+
			"Message-ID: <%d@company.com>\r\nReferences:%s\r\n\r\nHello.\r\n", i%97, first*7919%count, 1+i*13%28, i*7%60, i, references)
	}
	for batch := range slices.Chunk(texts, 500) {
		w.put(f, batch...)
	}
}

var sortCommands = []string{"SORT (ARRIVAL)", "SORT (DATE)", "SORT (SUBJECT FROM)", "THREAD ORDEREDSUBJECT", "THREAD REFERENCES"}

func TestSortAndThreadAreTheSameFromTheCache(t *testing.T) {
	w := newWorld(t, Config{})
	w.putThreads(w.folder("ada", "INBOX"), fetchBatch+100)
	uncached := w.login("ada")
	w.useListingCache(log.Disk{}, t.TempDir())
	cached := w.login("ada")
	uncached.ok("SELECT INBOX")
	cached.ok("SELECT INBOX")
	for _, command := range slices.Concat(sortCommands, sortCommands) { // the second round reads what the first stored
		if got, want := cached.ok(command+" UTF-8 ALL"), uncached.ok(command+" UTF-8 ALL"); !slices.Equal(got, want) {
			t.Errorf("%s: got %.80q, want %.80q", command, got, want)
		}
	}
	cached.has("THREAD REFERENCES UTF-8 ALL", "(1 2 3 4 5)", "(596 597 598 599 600)")
}

// BenchmarkSortAndThread runs the commands on 20,000 messages with a filled cache.
func BenchmarkSortAndThread(b *testing.B) {
	w := newWorld(b, Config{})
	w.putThreads(w.folder("ada", "INBOX"), 20_000)
	w.useListingCache(log.Disk{}, b.TempDir())
	c := w.login("ada")
	c.run("SELECT INBOX")
	for _, command := range sortCommands {
		b.Run(command, func(b *testing.B) {
			c.run(command + " UTF-8 ALL")
			b.ReportAllocs()
			for b.Loop() {
				c.run(command + " UTF-8 ALL")
			}
		})
	}
}

func TestRepeatedSortEqualsAFreshOne(t *testing.T) {
	w := newWorld(t, Config{})
	f := w.folder("ada", "INBOX")
	added := 0
	add := func(count int) []mailstore.UID {
		var messages []string
		for range count {
			added++
			messages = append(messages, fmt.Sprintf("Subject: Re: %d\r\n\r\nHello.\r\n", added*37%101))
		}
		return w.put(f, messages...)
	}
	uids := add(3 * minKeptOrder)
	c := w.login("ada")
	c.ok("SELECT INBOX")
	repeats := "" // a repeated key has no effect on the order, but no earlier result matches it
	for round, count := range []int{1, 2, 1, 50, 2} {
		add(count)
		_, err := f.Remove(t.Context(), uids[round*9:][:3])
		w.check(err)
		c.ok("NOOP")
		for _, command := range []string{"SORT (SUBJECT%s) UTF-8 3:*", "SORT (SUBJECT%s) UTF-8 ALL", "UID SORT (REVERSE SUBJECT%s) UTF-8 ALL"} {
			repeats += " SUBJECT"
			got := c.ok(fmt.Sprintf(command, ""))
			want := c.ok(fmt.Sprintf(command, repeats))
			if !slices.Equal(got, want) {
				t.Fatalf("round %d, %s:\n got %q\nwant %q", round, command, got, want)
			}
		}
	}
}

func TestKeptSortOrdersAreBounded(t *testing.T) {
	var o sortOrders
	order := make([]uint32, maxKeptUIDs/3)
	for i := range uint32(20) {
		o.put(orderKey{validity: i / 2}, order)
	}
	if len(o.orders) != 3 {
		t.Errorf("%d orders are kept, want 3", len(o.orders))
	}
}
