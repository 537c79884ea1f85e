package archive

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"posthouse/mailstore/log"
)

func TestWholeAddressFindsOnlyItsMail(t *testing.T) {
	dir := t.TempDir()
	bodies := []string{"ask superuser1@company.test", "hello", "ask user1@company.test.", "ask user1@company.test.example"}
	appendMessages(t, dir, 0, len(bodies), func(i int) string { return bodies[i] }) // from user0@ to user3@
	must(t, NewIndexer(log.Disk{}).Update(t.Context(), dir))

	for text, want := range map[string]int{"User1@company.test": 2, "user1@company.test ask": 1, "ser2@company.test": 0, "@company.test": 4} {
		found, err := Search(t.Context(), log.Disk{}, dir, Query{Text: text, Limit: 10})
		if err != nil || len(found) != want {
			t.Errorf("%q finds %d messages, want %d: %v", text, len(found), want, err)
		}
	}
}

func TestSearchIgnoresAccentsInAnySpelling(t *testing.T) {
	const composed, decomposed, mixed = "\u017e\u00e1dost", "z\u030ca\u0301dost", "\u017ea\u0301dost"
	dir := t.TempDir()
	bodies := []string{composed + " from Plzen\u030c", decomposed + " from Plze\u0148", "zadost from Plzen"}
	appendMessages(t, dir, 0, len(bodies), func(i int) string { return bodies[i] })
	must(t, NewIndexer(log.Disk{}).Update(t.Context(), dir))

	for text, want := range map[string]int{composed: 3, decomposed: 3, mixed: 3, strings.ToUpper(composed) + " plze\u0148": 3, "zadost": 3} {
		for _, fs := range []log.FS{log.Disk{}, noIndexDisk{}} {
			found, err := Search(t.Context(), fs, dir, Query{Text: text, Limit: 10})
			if err != nil || len(found) != want {
				t.Errorf("%+q finds %d messages on %T, want %d: %v", text, len(found), fs, want, err)
			}
		}
	}
}

// writeTexts returns an archive with a copy of a record for each message.
func writeTexts(t *testing.T, x Record, messages ...string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	a := &Archive{d: Deps{FS: log.Disk{}, Dir: dir}}
	defer a.close()
	for _, message := range messages {
		var err error
		x.Kind = Taken
		x.Text, err = a.pack.Pack(strings.NewReader(message))
		must(t, err)
		must(t, a.Add(&x))
	}
	return dir
}

// findBothWays returns the results of a search, which the index must not change.
func findBothWays(t *testing.T, dir string, q Query) []Record {
	t.Helper()
	q.Limit = 100
	scanned, err := Search(t.Context(), noIndexDisk{}, dir, q)
	must(t, err)
	must(t, NewIndexer(log.Disk{}).Update(t.Context(), dir))
	found, err := Search(t.Context(), log.Disk{}, dir, q)
	must(t, err)
	if !slices.EqualFunc(found, scanned, func(a, b Record) bool { return a.Number == b.Number && a.At == b.At }) {
		t.Errorf("%+v: the index gives %+v instead of %+v", q, found, scanned)
	}
	return found
}

func TestSearchFindsTheVisibleTextAndNames(t *testing.T) {
	dir := writeTexts(t, Record{}, "From: Karl Isenberg <office@example.net>\r\nCc: =?iso-8859-1?Q?M=FCller?= <jiří@example.net>\r\n"+
		"X-Mailer: hidden\r\nContent-Type: multipart/mixed; boundary=a\r\n\r\n"+
		"--a\r\nContent-Type: text/html\r\n\r\n<p class=markup>Die K&#252;ndigung, Gr&ouml;&szlig;e, <b>V</b>ertrag, O&rsquo;Dwyer</p>\r\n"+
		"--a\r\nContent-Type: application/pdf; name=offer.pdf\r\n\r\n%PDF\r\n--a--\r\n")

	for _, word := range strings.Fields("Kündigung Größe grosse Vertrag o'dwyer Isenberg Müller muller offer.pdf Jiří@example.net") {
		if len(findBothWays(t, dir, Query{Text: word})) != 1 {
			t.Errorf("%s is not found", word)
		}
	}
	for _, word := range strings.Fields("markup hidden ouml jiri@example.net") {
		if len(findBothWays(t, dir, Query{Text: word})) != 0 {
			t.Errorf("%s is found", word)
		}
	}
}

// stoppingDisk ends a context after a number of reads.
type stoppingDisk struct {
	countingDisk
	context.Context
	limit int64
}

func (d *stoppingDisk) Err() error {
	if d.reads.Load() >= d.limit {
		return context.DeadlineExceeded
	}
	return nil
}

func TestIndexOfAnotherReleaseIsReplacedInTurns(t *testing.T) {
	dir := t.TempDir()
	appendMessages(t, dir, 0, 100, func(int) string { return "contract" })
	name := filepath.Join(dir, fileName(1))
	before, err := os.ReadFile(name)
	must(t, err)
	for _, suffix := range []string{indexSuffix, datesSuffix} {
		must(t, os.WriteFile(strings.TrimSuffix(name, ".arc")+suffix, []byte("1.6"), 0o600))
	}

	turns := 0
	for indexBytes := int64(-1); !isIndexed(log.Disk{}, name, int64(len(before)), indexBytes); turns++ {
		turn := &stoppingDisk{Context: t.Context(), limit: 50}
		must(t, NewIndexer(&turn.countingDisk).Update(turn, dir))
		info, err := os.Stat(indexName(name))
		must(t, err)
		if info.Size() <= indexBytes {
			t.Fatal("a turn made no progress")
		}
		indexBytes = info.Size()

		found, err := Search(t.Context(), log.Disk{}, dir, Query{Text: "contract", Limit: 100})
		if err != nil || len(found) != 90 {
			t.Fatalf("turn %d: found %d messages: %v", turns, len(found), err)
		}
	}

	after, err := os.ReadFile(name)
	must(t, err)
	left, _ := filepath.Glob(filepath.Join(dir, "0*"))
	if turns < 3 || !slices.Equal(before, after) || !slices.Equal(left, []string{datesName(name), indexName(name), name}) {
		t.Errorf("%d turns left %v; the archive is unchanged: %t", turns, left, slices.Equal(before, after))
	}
}
