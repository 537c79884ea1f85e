package backup

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"posthouse/mailstore/log"
	"posthouse/mailstore/log/simfs"
	"posthouse/mesh"
)

func write(t testing.TB, fs log.FS, name, text string) {
	t.Helper()
	f, err := fs.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte(text), 0); err != nil {
		t.Fatal(err)
	}
	f.Close()
}

func read(t testing.TB, fs log.FS, name string) string {
	t.Helper()
	f, err := fs.OpenFile(name)
	if err != nil {
		return err.Error()
	}
	defer f.Close()
	n, _ := f.Size()
	b := make([]byte, n)
	f.ReadAt(b, 0)
	return string(b)
}

func TestABackupIsNewFilesOnlyAndUnreadableWhereItLies(t *testing.T) {
	const plzen, praha = mesh.NodeID(1), mesh.NodeID(2)
	fs := simfs.New()
	s := &Store{FS: fs, Dir: "kept"}
	by := func(peer mesh.NodeID) Dial {
		return func(context.Context) (net.Conn, error) {
			here, there := net.Pipe()
			go s.Serve(peer, there)
			return here, nil
		}
	}
	secret, public, err := NewKey()
	if err != nil {
		t.Fatal(err)
	}
	fs.MkdirAll("log")
	large := strings.Repeat("old mail ", 50_000)
	write(t, fs, "log/1.seg", large)
	write(t, fs, "log/2.seg", "more mail")
	push := func(names ...string) int64 {
		t.Helper()
		n, err := Push(t.Context(), Source{FS: fs, Dir: "log", FileNames: names, Node: plzen, PublicKey: public},
			Summary{Office: "plzen", At: time.Now()}, by(plzen))
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	if a, b := push("1.seg", "2.seg"), push("1.seg", "2.seg"); a != int64(len(large)+9) || b != 0 {
		t.Errorf("%d bytes, then %d", a, b)
	}
	files, _ := fs.ReadDir("kept/" + plzen.String())
	for _, f := range files {
		if strings.Contains(read(t, fs, "kept/"+plzen.String()+"/"+f.Name), "mail") {
			t.Errorf("%s can be read where it lies", f.Name)
		}
	}
	write(t, fs, "log/3.seg", "newest")
	if n := push("2.seg", "3.seg"); n != 6 { // the first one was compacted away
		t.Errorf("%d bytes", n)
	}
	none := func(int) {}
	if err := Fetch(t.Context(), fs, "back", plzen, secret, by(praha), none); err != nil {
		t.Fatal(err)
	}
	if read(t, fs, "back/2.seg") != "more mail" || read(t, fs, "back/3.seg") != "newest" ||
		!strings.Contains(read(t, fs, "back/1.seg"), "exist") {
		t.Error("other files came back")
	}
	other, _, _ := NewKey()
	if err := Fetch(t.Context(), fs, "x", plzen, other, by(praha), none); !errors.Is(err, ErrWrongKey) {
		t.Error(err)
	}
	if all := s.All(); len(all) != 1 || all[plzen].Office != "plzen" {
		t.Error(all)
	}
	if err := Fetch(t.Context(), fs, "z", praha, secret, by(praha), none); !errors.Is(err, ErrNoBackup) {
		t.Error(err)
	}
}

// office is a log of several files and a keeper of its backups.
type office struct {
	*testing.T
	log, keeper    *simfs.FS
	names          []string
	secret, public string
	puts           int // that the keeper takes before the line breaks; negative: all
}

func newOffice(t *testing.T) *office {
	o := &office{T: t, log: simfs.New(), keeper: simfs.New(), puts: -1}
	var err error
	if o.secret, o.public, err = NewKey(); err != nil {
		t.Fatal(err)
	}
	o.log.MkdirAll("log")
	for i := range 4 {
		o.add(fmt.Sprintf("%012d.seg", i+1))
	}
	return o
}

func (o *office) add(name string) {
	write(o, o.log, "log/"+name, "mail of "+name)
	o.names = append(o.names, name)
}

func (o *office) dial(ctx context.Context) (net.Conn, error) {
	here, there := net.Pipe()
	go func() {
		r := bufio.NewReader(there)
		if word, _ := r.Peek(4); string(word) == "put " {
			if o.puts == 0 {
				there.Close()
				return
			}
			o.puts--
		}
		(&Store{FS: o.keeper, Dir: "kept"}).Serve(1, readerConn{there, r})
	}()
	return here, nil
}

func (o *office) push(s Source) (int64, error) {
	s.FS, s.Dir, s.FileNames, s.Node, s.PublicKey = o.log, "log", o.names, 1, o.public
	return Push(o.Context(), s, Summary{Office: "plzen", At: time.Now()}, o.dial)
}

type readerConn struct {
	net.Conn
	r *bufio.Reader
}

func (c readerConn) Read(b []byte) (int, error) { return c.r.Read(b) }

func TestAFirstBackupGoesOnAfterABrokenStream(t *testing.T) {
	o := newOffice(t)
	o.puts = 2
	if sent, err := o.push(Source{}); err == nil || sent != 2*24 {
		t.Fatal("the line was to break after two files:", sent, err)
	}
	if all := (&Store{FS: o.keeper, Dir: "kept"}).All(); len(all) != 0 {
		t.Error("a part counts as a backup:", all)
	}
	o.puts = -1
	if sent, err := o.push(Source{}); err != nil || sent != 2*24 {
		t.Errorf("the second try sent %d bytes, want the 48 that were missing: %v", sent, err)
	}
	// One that lasts too long lets the log be compacted, and goes on.
	o.add("000000000005.seg")
	if _, err := o.push(Source{Deadline: time.Now().Add(-time.Second)}); !errors.Is(err, ErrPaused) {
		t.Error(err)
	}
}

// TestThereIsAlwaysAWholeBackup cuts the keeper's power at each step of the second backup.
func TestThereIsAlwaysAWholeBackup(t *testing.T) {
	for at := 1; ; at++ {
		o := newOffice(t)
		if _, err := o.push(Source{}); err != nil {
			t.Fatal(err)
		}
		o.add("000000000005.seg")
		o.names = o.names[1:] // compacted away
		ops := 0
		o.keeper.Hook = func(simfs.Op) simfs.Fault { ops++; return simfs.Fault{Crash: ops == at} }
		_, err := o.push(Source{})
		for _, mode := range []simfs.Mode{simfs.LoseAll, simfs.KeepAll} {
			s := &Store{FS: o.keeper.Image(mode, 1), Dir: "kept"}
			x, ok := s.All()[1]
			if !ok {
				t.Fatalf("no backup after a power cut at step %d", at)
			}
			dial := func(context.Context) (net.Conn, error) {
				here, there := net.Pipe()
				go s.Serve(2, there)
				return here, nil
			}
			if err := Fetch(t.Context(), simfs.New(), "back", 1, o.secret, dial, func(int) {}); err != nil {
				t.Errorf("the backup of %v cannot be read after a power cut at step %d: %v", x.At, at, err)
			}
		}
		if err == nil && ops < at {
			return
		}
	}
}

// TestABackupOfTheFirstReleaseIsFetched: its files have no mark of the key in their names.
func TestABackupOfTheFirstReleaseIsFetched(t *testing.T) {
	o := newOffice(t)
	//lint:ignore SA1019 Released versions and their backups use X25519 keys.
	to, err := age.ParseX25519Recipient(o.public)
	if err != nil {
		t.Fatal(err)
	}
	oldMail := func(w io.Writer) error { _, err := io.WriteString(w, "old mail"); return err }
	if err := push(t.Context(), oldMail, "000000000001.seg.age", strings.Repeat("0", 32), to, o.dial); err != nil {
		t.Fatal(err)
	}
	kept := "keep\n" + `{"office":"plzen","at":"2026-12-20T02:00:00Z","files":["000000000001.seg.age"]}`
	if err := ask(t.Context(), o.dial, kept, func(r *bufio.Reader, _ net.Conn) error { return ok(r) }); err != nil {
		t.Fatal(err)
	}
	x, err := List(t.Context(), 1, o.dial)
	if err != nil || x.CheckKey(o.secret) != nil {
		t.Error(err, x)
	}
	back := simfs.New()
	if err := Fetch(t.Context(), back, "back", 1, o.secret, o.dial, func(int) {}); err != nil {
		t.Fatal(err)
	}
	if got := read(t, back, "back/000000000001.seg"); got != "old mail" {
		t.Errorf("%q", got)
	}
}

func TestABackupHasTheOfficeItself(t *testing.T) {
	o := newOffice(t)
	b, err := Office{NodeRecord: []byte("record"), NodeKey: []byte("key"), State: []byte("state")}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := o.push(Source{Office: b}); err != nil {
		t.Fatal(err)
	}
	// It was cut off when one file was there and another half.
	if err := o.log.MkdirAll("back"); err != nil {
		t.Fatal(err)
	}
	write(o, o.log, "back/"+o.names[0], "mail that is here")
	write(o, o.log, "back/."+o.names[1], "ma")
	if err := Fetch(t.Context(), o.log, "back", 1, o.secret, o.dial, func(int) {}); err != nil {
		t.Fatal(err)
	}
	if got := read(t, o.log, "back/"+o.names[0]); got != "mail that is here" {
		t.Errorf("fetched again: %s", got)
	}
	back, err := FetchOffice(t.Context(), 1, o.secret, o.dial)
	if err != nil || back == nil || string(back.NodeKey) != "key" {
		t.Fatal(err, back)
	}
	if files, _ := o.log.ReadDir("back"); len(files) != 4 {
		t.Errorf("the log has %v", files)
	}
}

func TestAnOfficeIsInstalledAlsoWhenItWasCutOff(t *testing.T) {
	data := t.TempDir()
	put := func(name, text string) {
		t.Helper()
		path := filepath.Join(data, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"log/1.seg", "view/x", "node.key.copy", "node.json"} {
		put(name, "empty machine")
	}
	if err := Install(data); err != nil || read(t, log.Disk{}, data+"/node.json") != "empty machine" {
		t.Fatal("nothing was staged:", err)
	}
	put("restoring/0000000000000007/log/7.seg", "old mail")
	o := Office{NodeRecord: []byte("old record"), NodeKey: []byte("old key"), State: []byte("state")}
	if err := o.Stage(data, 7); err != nil {
		t.Fatal(err)
	}
	// It was cut off when the log had its place already.
	if err := errors.Join(os.RemoveAll(data+"/log"), os.Rename(data+"/restored/log", data+"/log")); err != nil {
		t.Fatal(err)
	}
	if err := Install(data); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"log/7.seg": "old mail", "node.json": "old record", "node.key": "old key"} {
		if got := read(t, log.Disk{}, filepath.Join(data, name)); got != want {
			t.Errorf("%s: %s", name, got)
		}
	}
	put("restoring/0000000000000008/log/1.seg", "of a restore that was given up")
	if err := Install(data); err != nil {
		t.Fatal(err)
	}
	left, _ := filepath.Glob(data + "/*")
	if len(left) != 4 { // these and the election's
		t.Error(left)
	}
}

type conn struct {
	net.Conn
	r *bytes.Reader
}

func (c conn) Read(b []byte) (int, error)  { return c.r.Read(b) }
func (c conn) Write(b []byte) (int, error) { return len(b), nil }
func (c conn) Close() error                { return nil }

func FuzzServe(f *testing.F) {
	f.Add([]byte("put a.seg.age 00000000000000000000000000000000\n\x00\x00\x00\x01x\x00\x00\x00\x00"))
	f.Add([]byte("keep\n{\"files\":[\"a.seg.age\"]}\n"))
	paged := bytes.NewBufferString("keep\n")
	(&Summary{Files: []string{"a.seg.age"}}).writePaged(paged)
	f.Add(paged.Bytes())
	f.Add([]byte("get 0000000000000001 ../../x.age\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		fs := simfs.New()
		s := &Store{FS: fs, Dir: "kept"}
		s.Serve(1, conn{r: bytes.NewReader(b)})
		if all, _ := fs.ReadDir("."); len(all) > 1 {
			t.Errorf("%v outside of its folder", all)
		}
	})
}
