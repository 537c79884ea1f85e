package backup

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
)

// backUpCopies makes a backup that has the files of a summary, and copies of its first file. JSON spends six bytes on each "<" in
// their names, so 18,000 make a large backup.
func (k *keeper) backUpCopies(x Summary, count int) (files []string) {
	k.Helper()
	content := k.disk.Peek(senderDir + "/" + x.Files[0])
	for i := range count {
		files = append(files, keyed(fmt.Sprint(strings.Repeat("<", 80), i), k.public))
		k.disk.Poke(senderDir+"/"+files[i], content)
	}

	files = append(files, x.Files...)
	k.must(complete(k.Context(), Summary{Office: "plzen", At: k.now, Files: files}, k.dial))
	k.now = k.now.AddDate(0, 0, 1)
	return files
}

func TestFindingABackupNeedsNoListOfFiles(t *testing.T) {
	k := newBucketKeeper(t, Retention{Daily: 7})
	k.backUp(map[string]string{"1.seg": "mail", officePrefix + "1": "users"})
	k.must(k.update())
	x := k.store().read(senderDir)
	x.Files = append(x.Files, keyed("archive_1.arc_77", k.public))
	k.disk.Poke(senderDir+"/"+x.Files[2], []byte("archive"))
	files := k.backUpCopies(x, maxBriefFiles)
	k.must(k.update())

	var stored struct{ Files []string }
	k.must(json.Unmarshal(k.disk.Peek(senderDir+"/"+summary), &stored))
	ix, err := readIndex(t.Context(), k.s3.Bucket, sender)
	if err != nil || ix.Version != 1 || len(stored.Files) != len(files)-1 {
		t.Errorf("a list that fits has changed its format: index %d, %d files, %v", ix.Version, len(stored.Files), err)
	}

	k.must(k.s3.Remove(t.Context(), ix.latest().object(sender)))
	otherKey, _, _ := NewKey()
	for name, dial := range map[string]Dial{"office": k.dial, "point": AtPoint(k.dial, 2), "bucket": k.dialBucket()} {
		got, err := Describe(t.Context(), sender, dial)
		if err != nil || len(got.Files) != 2 || !got.HasOfficeState() || got.ArchiveBytes() != 77 {
			t.Fatalf("%s: %+v, %v", name, got, err)
		}
		if got.CheckKey(k.secret) != nil || got.CheckKey(otherKey) == nil {
			t.Errorf("%s: the key is not checked", name)
		}
		k.must(get(t.Context(), sender, got, got.Files[1], k.secret, dial, func(r io.Reader) error { _, err := io.ReadAll(r); return err }))
	}
	if _, err := List(t.Context(), sender, k.dialBucket()); !errors.Is(err, errManifest) {
		t.Errorf("another backup stands in for the one that was described: %v", err)
	}
}

func TestIntegrationLargeBackupIsRepairedAndPruned(t *testing.T) {
	k := newBucketKeeper(t, Retention{Daily: 2})
	expect := func(indexVersion int) {
		t.Helper()
		ix, err := readIndex(t.Context(), k.s3.Bucket, sender)
		if err != nil || ix.Version != indexVersion {
			t.Fatalf("index version %d, %v", ix.Version, err)
		}
	}
	expectFiles := func(dial Dial, want []string) {
		t.Helper()
		if got, err := List(t.Context(), sender, dial); err != nil || !slices.Equal(got.Files, want) {
			t.Fatalf("%d files, %v", len(got.Files), err)
		}
	}

	k.copyDays(0, 0)
	small := k.store().read(senderDir)
	first := k.backUpCopies(small, 18_000)
	k.must(k.update())
	parts := k.s3.names(t, ".list")
	second := k.backUpCopies(small, 18_001)
	k.must(k.update())
	expect(largeIndex)
	if added := len(k.s3.names(t, ".list")) - len(parts); added > 2 {
		t.Errorf("one more file added %d parts", added)
	}

	// A shared part is damaged, the index is lost, and the store's summary is cut short.
	ix, err := readIndex(t.Context(), k.s3.Bucket, sender)
	k.must(err)
	root, err := readBucketManifest(t.Context(), k.s3.Bucket, sender, ix.latest())
	k.must(err)
	part, err := k.s3.Read(t.Context(), partObject(sender, root.Parts[0]))
	k.must(err)
	k.must(k.s3.Write(t.Context(), partObject(sender, root.Parts[0]), make([]byte, len(part))))
	if _, err := List(t.Context(), sender, k.dialBucket()); !errors.Is(err, errManifest) {
		t.Errorf("listing with a damaged part: %v", err)
	}
	k.must(k.s3.Remove(t.Context(), ix.objects[0]))
	k.must(k.update())
	expect(largeIndex)
	expectFiles(AtPoint(k.dialBucket(), 1), first)
	expectFiles(k.dialBucket(), second)
	stored := k.disk.Peek(senderDir + "/" + summary)
	k.disk.Poke(senderDir+"/"+summary, stored[:len(stored)/2])
	expectFiles(k.dial, second)

	k.copyDays(0, 0)
	expect(largeIndex)
	expectFiles(AtPoint(k.dial, 3), second)
	k.copyDays(0, 0)
	expect(1)
	if parts, retired := k.s3.names(t, ".list"), k.stored(historyDir, ending); len(parts)+len(retired) > 0 {
		t.Errorf("%d parts and %d retired files are left", len(parts), len(retired))
	}
}

func FuzzPagesAreWholeOrRefused(f *testing.F) {
	want := []string{"1.seg.age", "2.body.age"}
	whole, _ := encodePages(want)
	for length := range len(whole) + 1 {
		f.Add(uint(length), []byte(nil))
	}
	f.Fuzz(func(t *testing.T, length uint, tail []byte) {
		b := slices.Concat(whole[:min(length, uint(len(whole)))], tail)
		got, err := decodePages[string](b)
		isWhole := bytes.HasPrefix(b, whole)
		if isWhole && !slices.Equal(got, want) || !isWhole && len(tail) == 0 && err == nil {
			t.Errorf("%q, %v", got, err)
		}
		if got, _ := readPages[string](bufio.NewReader(bytes.NewReader(b)), 1); len(got) > 1 {
			t.Errorf("%d items despite a limit of 1", len(got))
		}
	})
}
