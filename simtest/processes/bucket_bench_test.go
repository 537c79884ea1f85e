package processes

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/data/backup/s3/s3test"
)

// BenchmarkBucket backs up BUCKET_MEGABYTES of mail (default 2000) to an S3 server twice, and restores it onto an empty
// machine. It fails at 300 MB of memory, or if the second backup sends 1% of the first. Run it with -benchtime 1x.
func BenchmarkBucket(b *testing.B) {
	const messageBytes, location = 250_000, "s3://" + s3test.Bucket + "/mail"
	megabytes, err := strconv.Atoi(os.Getenv("BUCKET_MEGABYTES"))
	if err != nil {
		megabytes = 2000
	}
	endpoint, objects := s3test.Start(b)
	m := Up(b, "hq")
	user, count := m.User("hq", 0), megabytes*1_000_000/messageBytes
	c, _, err := m.folder(user, "INBOX")
	if err != nil {
		b.Fatal(err)
	}
	random := make([]byte, messageBytes/78*57)
	for i := range count {
		rand.Read(random)
		var text strings.Builder
		fmt.Fprintf(&text, "Subject: scan %d\r\nContent-Type: application/pdf\r\nContent-Transfer-Encoding: base64\r\n\r\n", i)
		for line := range slices.Chunk(random, 57) {
			text.WriteString(base64.StdEncoding.EncodeToString(line) + "\r\n")
		}
		a := c.Append("INBOX", int64(text.Len()), nil)
		_, err := io.WriteString(a, text.String())
		err = errors.Join(err, a.Close())
		if _, errReply := a.Wait(); err != nil || errReply != nil {
			b.Fatal(err, errReply)
		}
	}
	c.Close()

	credentials := s3test.AccessKey + "\n" + s3test.SecretKey + "\n"
	key := regexp.MustCompile(`AGE-SECRET-KEY\S+`).FindString(m.typed("hq", credentials, "backup", "on", location, "--endpoint", endpoint))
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

	m.Kill("hq")
	if err := os.RemoveAll(m.Node("hq").DataDir); err != nil {
		b.Fatal(err)
	}
	empty := &Proc{m: m, Office: "hq"}
	b.Cleanup(empty.Kill)
	empty.Exec()
	empty.Ready(5 * time.Second)
	began := time.Now()
	m.typed("hq", credentials+key+"\n", "restore", "--from", location, "--endpoint", endpoint)
	b.Logf("restore: %v", time.Since(began))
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
