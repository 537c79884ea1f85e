package processes

import (
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"posthouse/appliance/data/backup/s3/s3test"
)

// BenchmarkBucket backs up BUCKET_MEGABYTES of mail (default 2000) to an S3 server twice, and restores it onto an empty
// machine while the connection drops every 100 MB. It fails at 300 MB of memory, if the second backup sends 1% of the first,
// or if the restore downloads more than 1.2 times the backup. Run it with -benchtime 1x.
func BenchmarkBucket(b *testing.B) {
	const messageBytes = 250_000
	megabytes, err := strconv.Atoi(os.Getenv("BUCKET_MEGABYTES"))
	if err != nil {
		megabytes = 2000
	}
	endpoint, objects := s3test.Start(b)
	m := Up(b, "hq")
	user, count := m.User("hq", 0), megabytes*1_000_000/messageBytes
	m.appendScans("hq", count, messageBytes)
	key := m.turnOnBucket(endpoint)
	backUp := func() (sentBytes, peakBytes int64) {
		began := time.Now()
		peakBytes = m.measure("hq", func() { m.typed("hq", "", "backup", "now") }).peak
		if err := filepath.Walk(objects, func(_ string, f fs.FileInfo, err error) error {
			if err == nil && !f.IsDir() && f.ModTime().After(began) {
				sentBytes += f.Size()
			}
			return err
		}); err != nil {
			b.Fatal(err)
		}
		b.Logf("backup: %d bytes in %v", sentBytes, time.Since(began))
		return sentBytes, peakBytes
	}
	first, backupPeak := backUp()
	second, secondPeak := backUp()
	backupPeak = max(backupPeak, secondPeak)

	empty := m.replaceWithEmpty("hq")
	line := s3test.NewLine(b, endpoint)
	line.DropEveryBytes.Store(100e6)
	began := time.Now()
	m.typed("hq", bucketCredentials+key, "restore", "--from", bucketLocation, "--endpoint", line.Endpoint, "--accept-unverified")
	b.Logf("restore: %v, with %d dropped connections", time.Since(began), line.Drops.Load())
	downloaded := float64(line.DownloadedBytes.Load()) / float64(first)
	b.ReportMetric(downloaded, "downloaded/size")
	if downloaded > 1.2 {
		b.Errorf("downloaded %.2f times the backup", downloaded)
	}
	restorePeak := peakMemory(b, empty.Pid())
	c, inbox, err := m.folder(user, "INBOX")
	if err != nil || int(inbox.NumMessages) < count {
		b.Fatalf("the restored inbox: %+v, %v", inbox, err)
	}
	c.Close()

	b.ReportMetric(float64(backupPeak)/1e6, "backup-peak-MB")
	b.ReportMetric(float64(restorePeak)/1e6, "restore-peak-MB")
	b.ReportMetric(100*float64(second)/float64(first), "%-sent-again")
	if max(backupPeak, restorePeak) >= 300e6 || second*100 >= first {
		b.Errorf("peak memory %d and %d bytes; sent %d bytes after %d", backupPeak, restorePeak, second, first)
	}
}
