package archive

import (
	"bytes"
	"compress/flate"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"posthouse/mailstore/log"
)

const month = 30 * 24 * time.Hour

var firstDay = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

// writeYears writes and indexes 36 months of messages with 1 KiB of random words. Every 200th has a date in any month.
func writeYears(t testing.TB, messages, files int) (dir string) {
	dir = t.TempDir()
	a := &Archive{d: Deps{FS: log.Disk{}, Dir: dir}}
	random := rand.New(rand.NewPCG(1, 2))
	pack, _ := flate.NewWriter(nil, flate.BestSpeed)
	for i := range messages {
		var packed bytes.Buffer
		pack.Reset(&packed)
		fmt.Fprint(pack, "Subject: Report\r\n\r\n")
		for range 146 {
			fmt.Fprintf(pack, "%06x ", random.IntN(1<<24))
		}
		pack.Close()

		age := 36 * month / time.Duration(messages) * time.Duration(i)
		if i%200 == 199 {
			age = time.Duration(random.Int64N(int64(36 * month)))
		}
		if i > 0 && i%(messages/files) == 0 {
			must(t, a.Seal())
		}
		must(t, a.write(&Record{At: firstDay.Add(age).Unix(), Kind: Taken, Subject: "Report", Text: packed.Bytes()}))
	}
	a.close()
	must(t, NewIndexer(log.Disk{}).Update(t.Context(), dir))
	return dir
}

func inMonth(n int, text string) Query {
	from := firstDay.Add(time.Duration(n) * month)
	return Query{Text: text, From: from, To: from.Add(month), Limit: 1 << 20}
}

func bytesRead(t testing.TB, dir string, q Query) int64 {
	disk := &countingDisk{}
	_, err := Search(t.Context(), disk, dir, q)
	must(t, err)
	return disk.bytes.Load()
}

func TestSearchWithinAMonthReadsATenth(t *testing.T) {
	for _, files := range []int{1, 12} {
		dir := writeYears(t, 1440, files)
		whole := bytesRead(t, dir, Query{Text: "novakova", Limit: 100})
		found := 0
		for n := range 36 {
			if read := bytesRead(t, dir, inMonth(n, "novakova")); read > whole/10 {
				t.Errorf("%d files, month %d: read %d of %d bytes", files, n, read, whole)
			}

			q := inMonth(n, "report")
			q.Newest = n%2 == 0
			got, err := Search(t.Context(), log.Disk{}, dir, q)
			want, errWant := Search(t.Context(), noIndexDisk{}, dir, q)
			must(t, errors.Join(err, errWant))
			if !slices.EqualFunc(got, want, func(a, b Record) bool { return a.Number == b.Number }) {
				t.Errorf("%d files, month %d: found %d messages, want %d", files, n, len(got), len(want))
			}
			found += len(got)
		}
		if found != 1440 {
			t.Errorf("%d files: the months have %d messages", files, found)
		}

		disk := &countingDisk{}
		must(t, NewIndexer(disk).Update(t.Context(), dir))
		if disk.bytes.Load() > whole/50 {
			t.Errorf("%d files: after a restart, the indexer read %d of %d bytes", files, disk.bytes.Load(), whole)
		}
	}
}

func TestDatesFormat(t *testing.T) {
	name := filepath.Join(t.TempDir(), "1.arc")
	var blocks indexBlocks
	for _, at := range []int64{5, 3, 4} {
		blocks = blocks.with(&indexEntry{end: 256, at: at, hash: []byte("0123456789"), filter: ngramFilter{1}})
	}
	must(t, blocks.write(log.Disk{}, name))

	const want = "03" + "00000000000000ae" + "0000000000000100" + "0000000000000003" + "0000000000000005" + "3031323334353637" + "00"
	if b, err := os.ReadFile(datesName(name)); err != nil || fmt.Sprintf("%x", b[:len(b)-crcBytes]) != want {
		t.Errorf("got %x, %v", b, err)
	}
}

// BenchmarkSearchWithinAMonth reports the bytes that a search without a match reads in 36 months, and on average in one,
// with and without the files of dates.
func BenchmarkSearchWithinAMonth(b *testing.B) {
	dir := writeYears(b, 36_000, 4)
	for b.Loop() {
		must(b, NewIndexer(log.Disk{}).Update(b.Context(), dir))
		b.ReportMetric(float64(bytesRead(b, dir, Query{Text: "novakova", Limit: 100})), "whole-B")
		for _, unit := range []string{"month-B", "month-without-dates-B"} {
			var months int64
			for n := range 36 {
				months += bytesRead(b, dir, inMonth(n, "novakova"))
			}
			b.ReportMetric(float64(months/36), unit)

			dates, _ := filepath.Glob(filepath.Join(dir, "*"+datesSuffix))
			for _, name := range dates {
				must(b, os.Remove(name))
			}
		}
	}
}

func TestVerificationContinuesAfterARestart(t *testing.T) {
	for name, test := range map[string]struct {
		removed     []int // files, after the second has been checked
		wantRecords uint64
		wantFlaws   int
	}{
		"unchanged":               {nil, 50, 0},
		"checked files expire":    {[]int{0, 1}, 50, 0},
		"unchecked files expire":  {[]int{0, 1, 2}, 40, 0},
		"the next file is erased": {[]int{2}, 40, 1},
	} {
		for _, restarts := range []bool{false, true} {
			dir := writeYears(t, 50, 5)
			names, err := files(log.Disk{}, dir)
			must(t, err)

			var v Verification
			var stored []byte
			errStop := errors.New("stop")
			err = v.Continue(log.Disk{}, dir, func() error {
				if v.File != names[1] {
					return nil
				}
				for _, i := range test.removed {
					must(t, os.Remove(filepath.Join(dir, names[i])))
				}
				if !restarts {
					return nil
				}
				stored, _ = json.Marshal(v)
				return errStop
			})
			if errors.Is(err, errStop) {
				v = Verification{}
				must(t, json.Unmarshal(stored, &v))
				err = v.Continue(log.Disk{}, dir, func() error { return nil })
			}
			if err != nil || v.Records != test.wantRecords || len(v.Flaws) != test.wantFlaws {
				t.Errorf("%s, restart %t: %d records, %v, %v", name, restarts, v.Records, v.Flaws, err)
			}
		}
	}
}
