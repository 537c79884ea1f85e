package backup

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/backup/s3"
	"posthouse/mailstore/log/simfs"
)

const bucketURL = "s3://offsite/mail"

// fakeS3 is an S3 service on loopback with the bucket "offsite".
type fakeS3 struct {
	*s3.Bucket
	access  apitypes.BucketAccess
	objects *s3mem.Backend
	// changesLeft is the number of writes and deletions that succeed. sentBytes counts what was written.
	changesLeft, sentBytes atomic.Int64
	// isArchived lists the files as in a storage class for archives, and isCapped refuses to return them.
	isArchived, isCapped atomic.Bool
}

func newFakeS3(t *testing.T) *fakeS3 {
	f := &fakeS3{objects: s3mem.New()}
	f.changesLeft.Store(1 << 40)
	service := gofakes3.New(f.objects).Server()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		isChange := r.Method == http.MethodPut || r.Method == http.MethodDelete
		if !strings.Contains(r.Header.Get("Authorization"), "Credential=access-key/") || isChange && f.changesLeft.Add(-1) < 0 {
			io.Copy(io.Discard, r.Body)
			w.WriteHeader(http.StatusForbidden)
			return
		}
		f.sentBytes.Add(r.ContentLength)
		switch {
		case f.isCapped.Load() && !isChange && strings.HasSuffix(r.URL.Path, ending):
			http.Error(w, "<Error><Code>AccessDenied</Code><Message>download cap exceeded</Message></Error>", http.StatusForbidden)
		case f.isArchived.Load() && r.URL.Query().Has("list-type"):
			listing := httptest.NewRecorder()
			service.ServeHTTP(listing, r)
			io.WriteString(w, strings.ReplaceAll(listing.Body.String(), "</Contents>", "<StorageClass>DEEP_ARCHIVE</StorageClass></Contents>"))
		default:
			service.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	f.access = apitypes.BucketAccess{Endpoint: server.URL, Region: "here", AccessKey: "access-key", SecretKey: "secret-key"}
	var err error
	if f.Bucket, err = s3.Open(bucketURL, f.access, new(net.Dialer).DialContext, nil); err == nil {
		err = f.objects.CreateBucket("offsite")
	}
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// names returns the names of the objects that end with suffix.
func (f *fakeS3) names(t *testing.T, suffix string) (names []string) {
	list, err := f.objects.ListBucket("offsite", nil, gofakes3.ListBucketPage{})
	if err != nil {
		t.Fatal(err)
	}
	for _, object := range list.Contents {
		if strings.HasSuffix(object.Key, suffix) {
			names = append(names, strings.TrimPrefix(object.Key, "mail/"))
		}
	}
	return names
}

// bucketKeeper is a keeper that copies its backups to a bucket.
type bucketKeeper struct {
	*keeper
	s3       *fakeS3
	checks   *bucketChecks
	isCutOff bool
	expires  time.Time
}

func newBucketKeeper(t *testing.T, keep Retention) *bucketKeeper {
	return &bucketKeeper{keeper: newKeeper(t, keep), s3: newFakeS3(t), checks: newBucketChecks(bucketLocation{})}
}

func (k *bucketKeeper) updateFrom(store *Store) bucketUpdate {
	return bucketUpdate{bucket: k.s3.Bucket, store: store, of: sender, expiry: func(time.Time) (time.Time, int) { return k.expires, 3 },
		checks: k.checks, isCurrent: func() bool { return true }, mayDelete: func() bool { return !k.isCutOff }}
}

func (k *bucketKeeper) update() error {
	_, err := k.updateFrom(k.store()).run(k.Context())
	return err
}

// copyDays makes and copies the backups of logOfDay(from) up to logOfDay(to).
func (k *bucketKeeper) copyDays(from, to int) {
	k.Helper()
	for day := from; day <= to; day++ {
		k.backUp(logOfDay(day))
		k.must(k.update())
	}
}

func (k *bucketKeeper) dialBucket() Dial {
	return dialBucket(slog.Default(), func() (*s3.Bucket, error) { return k.s3.Bucket, nil })
}

// days restores every point and the latest backup, and returns the arguments of logOfDay that they hold.
func (k *bucketKeeper) days() (days []int) {
	k.Helper()
	points, err := ListPoints(k.Context(), sender, k.dialBucket())
	k.must(err)
	var dials []Dial
	for _, p := range points {
		dials = append(dials, AtPoint(k.dialBucket(), p.ID))
	}
	for _, dial := range append(dials, k.dialBucket()) {
		files, err := k.fetch(dial, k.secret)
		k.must(err)
		day := 0
		for ; !maps.Equal(files, logOfDay(day)); day++ {
			if day > 100 {
				k.Fatalf("restored %v", files)
			}
		}
		days = append(days, day)
	}
	return slices.Compact(days)
}

func (k *bucketKeeper) expect(days ...int) {
	k.Helper()
	if got := k.days(); !slices.Equal(got, days) {
		k.Errorf("the bucket has the days %v, want %v", got, days)
	}
}

func TestBucketKeepsRestorePoints(t *testing.T) {
	k := newBucketKeeper(t, Retention{Daily: 2, Monthly: 1})
	k.copyDays(0, 4)
	k.expect(0, 3, 4)
	if files, other := k.s3.names(t, ending), k.s3.names(t, ".json"); len(files) != 4 || len(other) != 4 {
		t.Errorf("objects = %v and %v, want a shared file, a file and a manifest for each point, and the index", files, other)
	}
	k.keep = Retention{}
	k.copyDays(5, 5)
	k.expect(0, 4, 5)
	for range GraceDays + 1 {
		k.now = k.now.AddDate(0, 0, 1)
		k.must(k.update())
	}
	k.expect(5)
}

func TestBucketReceivesOnlyChangesAndServesRanges(t *testing.T) {
	k := newBucketKeeper(t, Retention{Daily: 2})
	files := map[string]string{"1.body": strings.Repeat("mail", 100_000)}
	k.backUp(files)
	k.must(k.update())
	first := k.s3.sentBytes.Swap(0)
	k.backUp(files)
	k.must(k.update())
	if second := k.s3.sentBytes.Load(); second*100 > first {
		t.Errorf("sent %d bytes after %d", second, first)
	}
	x, err := List(t.Context(), sender, k.dialBucket())
	k.must(err)
	for _, offset := range []int64{0, 70_000, x.SizeBytes - 10, x.SizeBytes} {
		var got, want [100]byte
		n, size, err := ReadStored(t.Context(), sender, x, x.Files[0], offset, got[:], k.dialBucket())
		m, _, errStore := ReadStored(t.Context(), sender, x, x.Files[0], offset, want[:], k.dial)
		if err != nil || errStore != nil || n != m || size != x.SizeBytes || got != want {
			t.Errorf("at %d: %d of %d bytes, %v, %v", offset, n, size, err, errStore)
		}
	}
}

func TestBucketIsRestorableAfterEveryInterruption(t *testing.T) {
	for changes, isDone := int64(0), false; !isDone; changes++ {
		k := newBucketKeeper(t, Retention{})
		k.copyDays(0, 0)
		k.disk = simfs.New() // a successor, which shares no object with the first backup
		k.backUp(logOfDay(1))
		k.s3.changesLeft.Store(changes)
		isDone = k.update() == nil
		if days := k.days(); len(days) != 1 || isDone && (days[0] != 1 || changes < 8) {
			t.Errorf("after %d changes, the bucket has the days %v", changes, days)
		}
		k.s3.changesLeft.Store(100)
		k.must(k.update())
		if k.expect(1); len(k.s3.names(t, "")) != 4 {
			t.Errorf("after %d changes and a retry: %v", changes, k.s3.names(t, ""))
		}
	}
}

func TestNewOrStaleWriterDeletesNothing(t *testing.T) {
	k := newBucketKeeper(t, Retention{Daily: 3})
	k.backUp(logOfDay(9))
	stale := k.disk
	k.disk = simfs.New()
	k.copyDays(0, 2)
	for _, k.disk = range []*simfs.FS{stale, simfs.New()} {
		k.must(k.update())
		k.expect(0, 1, 2)
	}
	k.copyDays(3, 3)
	k.expect(1, 2, 3)
	k.isCutOff = true
	k.copyDays(4, 5)
	k.expect(1, 2, 3, 4, 5)
	k.isCutOff = false
	k.must(k.update())
	k.expect(3, 4, 5)
}

func TestFutureDateDoesNotStopTheBucket(t *testing.T) {
	k := newBucketKeeper(t, Retention{})
	_, err := k.push(logOfDay(0), k.now.AddDate(10, 0, 0))
	k.must(errors.Join(err, k.update()))
	k.copyDays(1, 1)
	k.expect(1)
}

func TestDamageDoesNotSpreadToTheBucket(t *testing.T) {
	k := newBucketKeeper(t, Retention{})
	k.copyDays(0, 0)
	k.backUp(logOfDay(1))
	k.must(put(k.disk, senderDir, keyed("3.seg", k.public), strings.NewReader("damaged")))
	if err := k.update(); err == nil || !strings.Contains(err.Error(), "damaged") {
		t.Errorf("copying a damaged file: %v", err)
	}
	k.expect(0)
	k.copyDays(1, 1)
	k.expect(1)
}

func TestDamageInTheBucket(t *testing.T) {
	k := newBucketKeeper(t, Retention{Daily: 3})
	k.copyDays(0, 1)
	k.must(k.s3.Write(t.Context(), indexPrefix(sender)+"0000000003.json", []byte(`{"version":1,"entr`)))
	k.expect(0, 1) // a torn index is ignored
	for _, name := range k.s3.names(t, ending) {
		k.must(k.s3.Remove(t.Context(), name))
	}
	k.copyDays(1, 1)
	k.expect(0, 1) // the store still had every file
	for _, name := range k.s3.names(t, ending) {
		k.must(k.s3.Remove(t.Context(), name))
	}
	k.disk = simfs.New()
	k.copyDays(2, 2)
	points, err := ListPoints(t.Context(), sender, k.dialBucket())
	if err != nil || len(points) != 3 || !points[0].IsDamaged || !points[1].IsDamaged || points[2].IsDamaged {
		t.Errorf("points = %+v, %v; want only the last one intact", points, err)
	}
}

func TestLostIndexIsRebuiltFromTheManifests(t *testing.T) {
	for _, isDeleted := range []bool{false, true} {
		k := newBucketKeeper(t, Retention{Daily: 3})
		k.copyDays(0, 1)
		index := indexPrefix(sender) + "0000000002.json"
		k.s3.flip(t, index, 10)
		if isDeleted {
			k.must(k.s3.Remove(t.Context(), index))
		}
		k.expect(1)
		k.copyDays(2, 2)
		k.expect(0, 1, 2)
	}
}

func TestBucketExpiresAfterCountedDays(t *testing.T) {
	k := newBucketKeeper(t, Retention{Daily: 2})
	k.copyDays(0, 1)
	k.expires, k.now = k.now.AddDate(0, 0, 3), k.now.AddDate(10, 0, 0)
	for range 3 {
		k.must(k.update())
		k.expect(0, 1)
		k.now = k.now.AddDate(0, 0, 1)
	}
	k.must(errors.Join(k.update(), k.update()))
	if _, err := k.fetch(k.dialBucket(), k.secret); !errors.Is(err, ErrNoBackup) || len(k.s3.names(t, "")) != 1 {
		t.Errorf("after the expiry: %v, objects %v", err, k.s3.names(t, ""))
	}
}

func TestBucketLocationIsValidated(t *testing.T) {
	const endpoint = "https://s3.company.test"
	for _, c := range []struct{ location, endpoint, secretKey, code string }{
		{"s3://offsite", endpoint + ":9000/", "hidden", ""},
		{"s3://offsite/a/b_1/", endpoint, "hidden", ""},
		{"s3://", endpoint, "hidden", "bucket.url"},
		{"s3://offsite/../a", endpoint, "hidden", "bucket.url"},
		{"s3://key:hidden@offsite", endpoint, "hidden", "bucket.url"},
		{bucketURL, "s3.company.test", "hidden", "bucket.endpoint"},
		{bucketURL, "https://key:hidden@s3.company.test", "hidden", "bucket.endpoint"},
		{bucketURL, endpoint + "/offsite", "hidden", "bucket.endpoint"},
		{bucketURL, endpoint, "", "bucket.credentials"},
	} {
		_, err := s3.Open(c.location, apitypes.BucketAccess{Endpoint: c.endpoint, AccessKey: "key", SecretKey: c.secretKey},
			func(context.Context, string, string) (net.Conn, error) { return nil, errors.ErrUnsupported }, nil)
		if codeOf(err) != c.code || err != nil && strings.Contains(err.Error(), "hidden") {
			t.Errorf("%s at %s: %v, want the code %q", c.location, c.endpoint, err, c.code)
		}
	}
}

func codeOf(err error) string {
	if e, ok := errors.AsType[*apitypes.Error](err); ok {
		return e.Code
	} else if err != nil {
		return err.Error()
	}
	return ""
}
