package backup

import (
	"context"
	"encoding/base64"
	"errors"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/data/backup/frames"
	"posthouse/mesh"
)

const scanName = "scan"

// addScan adds a file of 16 frames that is encoded like an attachment.
func (o *office) addScan() string {
	random := make([]byte, 12*frames.FrameBytes)
	rand.NewChaCha8([32]byte{}).Read(random)
	content := base64.StdEncoding.EncodeToString(random)
	write(o, o.log, "log/"+scanName, content)
	o.names = append(o.names, scanName)
	return content
}

func TestChangingCompressionSendsOnlyWhatItMust(t *testing.T) {
	o := newOffice(t)
	if _, err := o.push(Source{}); err != nil {
		t.Fatal(err)
	}
	size := int64(len(o.addScan()))

	for _, step := range []struct {
		name              string
		compresses, sends bool
	}{{"on", true, true}, {"unchanged", true, false}, {"off", false, true}} {
		sent, err := o.push(Source{Compresses: step.compresses})
		if err != nil || step.sends != (sent > 0) {
			t.Fatalf("%s: sent %d bytes: %v", step.name, sent, err)
		}
		x, err := List(t.Context(), 1, o.dial)
		if err != nil || x.CheckKey(o.secret) != nil || x.Files[0] != keyed(o.names[0], o.public) {
			t.Fatalf("%s: %+v, %v", step.name, x, err)
		}
		if x.isCompressed() != step.compresses || max(x.LogBytes, x.SizeBytes) < size {
			t.Errorf("%s: %+v", step.name, x)
		}

		if err := Fetch(t.Context(), o.log, step.name, 1, o.secret, o.dial, func(int) {}); err != nil {
			t.Fatal(err)
		}
		for _, name := range o.names {
			if read(t, o.log, step.name+"/"+name) != read(t, o.log, "log/"+name) {
				t.Errorf("%s: %s differs", step.name, name)
			}
		}
	}
}

func TestStatusNamesTheBackupsThatAreStillCompressed(t *testing.T) {
	service, hq, source := newFakeS3(t), newOffsiteOffice(t, parttest.NewOffice(t)), newOffice(t)
	hq.mustChange(apitypes.BackupChange{To: bucketURL, Bucket: &service.access, Keep: &Retention{Daily: 7}})
	dial := func(context.Context) (net.Conn, error) { return hq.kept.Connect(hq.office.ID), nil }
	for _, step := range []struct {
		compresses bool
		want       string
	}{
		{true, "Still compressed until the next backup: the latest backup of hq."},
		{false, "Still compressed until they expire: older backups of hq."},
	} {
		s := Source{FS: source.log, Dir: "log", FileNames: source.names, Compresses: step.compresses}
		s.Node, s.PublicKey = hq.office.ID, hq.PublicKey()
		if _, err := Push(t.Context(), s, Summary{Office: "hq", At: hq.Company.Now()}, dial); err != nil {
			t.Fatal(err)
		}
		hq.update()

		var status apitypes.OfficeBackup
		hq.describeBucket(&status)
		if got := status.Bucket.DescribeCompression(); len(got) != 1 || got[0] != step.want {
			t.Errorf("got %q, want %q", got, step.want)
		}
		hq.office.ClockOffset.Add(int64(24 * time.Hour))
	}
}

func TestDamageLosesOnlyItsFrames(t *testing.T) {
	for name, damage := range map[string]func([]byte) []byte{
		"the first frame": func(b []byte) []byte { b[1000]++; return b },
		"the middle":      func(b []byte) []byte { b[len(b)/2]++; return b },
		"the index":       func(b []byte) []byte { b[len(b)-20]++; return b },
		"a missing end":   func(b []byte) []byte { return b[:len(b)-500] },
	} {
		o := newOffice(t)
		content := o.addScan()
		if _, err := o.push(Source{Compresses: true}); err != nil {
			t.Fatal(err)
		}
		path := "kept/" + mesh.NodeID(1).String() + "/" + compressedName(keyed(scanName, o.public), int64(len(content)))
		stored := []byte(read(t, o.keeper, path))
		if len(stored) > len(content)*76/100 {
			t.Errorf("%d bytes of base64 take %d", len(content), len(stored))
		}
		o.keeper.Poke(path, damage(stored))

		err := Fetch(t.Context(), o.log, "back", 1, o.secret, o.dial, func(int) {})
		if found, ok := errors.AsType[*DamageError](err); !ok || found.Files[0] != scanName {
			t.Fatalf("%s: %v", name, err)
		}
		got := read(t, o.log, "back/"+scanName)
		intact := 0
		for end := frames.FrameBytes; end <= len(got); end += frames.FrameBytes {
			if got[end-frames.FrameBytes:end] == content[end-frames.FrameBytes:end] {
				intact++
			}
		}
		if intact < 14 || intact > 15 {
			t.Errorf("%s: %d of 16 frames are intact", name, intact)
		}
	}
}
