package archive

import (
	"bytes"
	"compress/flate"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"posthouse/mailstore/log"
)

// appendMessages writes the messages from first up to end to the archive in dir.
func appendMessages(t testing.TB, dir string, first, end int, body func(i int) string) {
	t.Helper()
	a := &Archive{d: Deps{FS: log.Disk{}, Dir: dir}}
	defer a.close()
	pack, _ := flate.NewWriter(nil, flate.BestSpeed)
	for i := first; i < end; i++ {
		var packed bytes.Buffer
		pack.Reset(&packed)
		fmt.Fprintf(pack,
			"Subject: Report\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: quoted-printable\r\n\r\n%s\r\n", body(i))
		pack.Close()
		r := &Record{At: int64(i) * 60, Kind: Taken, From: fmt.Sprintf("user%d@company.test", i%50), Subject: "Report", Text: packed.Bytes()}
		if i%10 == 9 {
			r = &Record{At: r.At, Kind: Reading, Note: "search report"}
		}
		if err := a.write(r); err != nil {
			t.Fatal(err)
		}
	}
}

// countingDisk counts reads.
type countingDisk struct {
	log.Disk
	reads, bytes atomic.Int64
}

type countingFile struct {
	log.File
	disk *countingDisk
}

func (d *countingDisk) OpenFile(name string) (log.File, error) {
	f, err := d.Disk.OpenFile(name)
	return countingFile{f, d}, err
}

func (f countingFile) ReadAt(b []byte, at int64) (int, error) {
	f.disk.reads.Add(1)
	f.disk.bytes.Add(int64(len(b)))
	return f.File.ReadAt(b, at)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// noIndexDisk hides the index from Search.
type noIndexDisk struct{ log.Disk }

func (d noIndexDisk) OpenFile(name string) (log.File, error) {
	if strings.HasSuffix(name, indexSuffix) || strings.HasSuffix(name, datesSuffix) {
		return nil, os.ErrNotExist
	}
	return d.Disk.OpenFile(name)
}

func TestIndexSavesReadsAndNeverChangesResults(t *testing.T) {
	invoice := func(i int) string { return fmt.Sprintf("Invoice no%dx from Plze=C5=88, over=\r\ndue", i) }
	const arc, idx = "/000000000001.arc", "/000000000001.2.idx"
	for name, change := range map[string]func(t *testing.T, dir string){
		"current":        func(*testing.T, string) {},
		"behind":         func(t *testing.T, dir string) { appendMessages(t, dir, 200, 260, invoice) },
		"deleted":        func(t *testing.T, dir string) { must(t, os.Remove(dir+idx)) },
		"without dates":  func(t *testing.T, dir string) { must(t, os.Remove(datesName(dir+arc))) },
		"damaged dates":  func(t *testing.T, dir string) { must(t, os.Truncate(datesName(dir+arc), 100)) },
		"partly written": func(t *testing.T, dir string) { must(t, os.Truncate(dir+idx, 5000)) },
		"damaged": func(t *testing.T, dir string) {
			b, err := os.ReadFile(dir + idx)
			must(t, err)
			clear(b[entryHeadBytes : entryHeadBytes+20])
			must(t, os.WriteFile(dir+idx, b, 0o600))
		},
		"ahead after a power cut": func(t *testing.T, dir string) { must(t, os.Truncate(dir+arc, 9000)) },
		"of other records": func(t *testing.T, dir string) {
			must(t, os.Remove(dir+arc))
			appendMessages(t, dir, 0, 260, func(i int) string { return invoice(i) + " replaced" })
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			appendMessages(t, dir, 0, 200, invoice)
			must(t, NewIndexer(log.Disk{}).Update(t.Context(), dir))
			change(t, dir)
			search := func(fs log.FS, q Query) (numbers []uint64) {
				found, err := Search(t.Context(), fs, dir, q)
				must(t, err)
				for _, r := range found {
					numbers = append(numbers, r.Number)
				}
				return numbers
			}
			compare := func() {
				for _, q := range []Query{{Text: "no0x"}, {Text: "no250x"}, {Text: "PLZEŇ verdu"}, {Text: "user7@ invoice"}, {Text: "7x"},
					{Text: "replaced"}, {Text: "report", Newest: true, Seen: 205}, {From: time.Unix(600, 0), To: time.Unix(900, 0)}} {
					q.Limit = 1000
					if got, want := search(log.Disk{}, q), search(noIndexDisk{}, q); !slices.Equal(got, want) {
						t.Errorf("%+v: got %v, want %v", q, got, want)
					}
				}
			}
			compare()
			must(t, NewIndexer(log.Disk{}).Update(t.Context(), dir))
			compare()
			disk := &countingDisk{}
			if got := search(disk, Query{Text: "no12x overdue", Limit: 10}); !slices.Equal(got, []uint64{13}) || disk.reads.Load() > 30 {
				t.Errorf("found %v with %d reads", got, disk.reads.Load())
			}
		})
	}
}

func TestIndexerFollowsTheArchive(t *testing.T) {
	dir, disk := t.TempDir(), &countingDisk{}
	indexer := NewIndexer(disk)
	for _, end := range []int{5, 10} {
		appendMessages(t, dir, end-5, end, func(int) string { return "text" })
		must(t, indexer.Update(t.Context(), dir))
		name := filepath.Join(dir, "000000000001.arc")
		f, err := disk.OpenFile(name)
		must(t, err)
		defer f.Close()
		if entries, _ := readIndex(disk, name, f); len(entries) != end {
			t.Errorf("%d entries, want %d", len(entries), end)
		}
	}
	disk.reads.Store(0)
	if must(t, indexer.Update(t.Context(), dir)); disk.reads.Load() > 0 {
		t.Error("an unchanged archive was read")
	}
	must(t, Expire(disk, dir, time.Hour, time.Now(), true))
	must(t, indexer.Update(t.Context(), dir))
	if left, _ := os.ReadDir(dir); len(left) != 1 || left[0].Name() != markName {
		t.Errorf("left after expiry: %v", left)
	}
}

// A stored filter must keep its meaning in later versions.
func TestNgramFilterFormat(t *testing.T) {
	if got := fmt.Sprintf("%x", new(ngramSet).filterOf("invoice from plzeň")); got != "5e4184680441a1a908d14490" {
		t.Errorf("got %s", got)
	}
}

// randomBodies returns a function that returns 3 KB of the project's manual.
func randomBodies(b *testing.B) func(int) string {
	pages, _ := filepath.Glob("../../docs/*.md")
	var manual []byte
	for _, name := range pages {
		text, err := os.ReadFile(name)
		must(b, err)
		manual = append(manual, strings.NewReplacer("=", "=3D", "\n", "\r\n").Replace(string(text))...)
	}
	random := rand.New(rand.NewPCG(1, 2))
	return func(int) string { return string(manual[random.IntN(len(manual)-3000):][:3000]) }
}

// BenchmarkSearch searches 100,000 records for words that do not occur, with and without the index.
func BenchmarkSearch(b *testing.B) {
	dir := b.TempDir()
	appendMessages(b, dir, 0, 100_000, randomBodies(b))
	start := cpuTime(b)
	must(b, NewIndexer(log.Disk{}).Update(b.Context(), dir))
	bytesBySuffix := map[string]int64{}
	all, _ := log.Disk{}.ReadDir(dir)
	for _, f := range all {
		bytesBySuffix[filepath.Ext(f.Name)] += f.Size
	}
	fmt.Printf("indexed in %s of CPU; bytes: %v\n", cpuTime(b)-start, bytesBySuffix)
	measure := func(name string, fs log.FS, word string) {
		b.Run(name+"/"+word, func(b *testing.B) {
			start := cpuTime(b)
			for b.Loop() {
				_, err := Search(b.Context(), fs, dir, Query{Text: word, Limit: 100})
				must(b, err)
			}
			b.ReportMetric((cpuTime(b)-start).Seconds()/float64(b.N), "cpu-s/op")
		})
	}
	measure("scan", noIndexDisk{}, "novakova") // costs the same for any absent word
	// A name, a word made of common syllables, and the shortest kind of word that the index helps with.
	for _, word := range []string{"novakova", "contester", "ibm"} {
		measure("index", log.Disk{}, word)
	}
}

func cpuTime(t testing.TB) time.Duration {
	var usage syscall.Rusage
	must(t, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
