package backup

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/cluster/record"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mailstore/log/simfs"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// offsiteOffice is an office whose bucket task the test runs by hand.
type offsiteOffice struct {
	*Backups
	office *parttest.Office
	t      *testing.T
}

func newOffsiteOffice(t *testing.T, o *parttest.Office) offsiteOffice {
	o.Env.Disk, o.Env.Dial, o.Env.SearchResolver = simfs.New(), new(net.Dialer).DialContext, net.DefaultResolver
	b := New(o.Host(), Deps{Record: record.New(o.Env.Files, o.Config.DataDir), Fingerprint: func(*domain.Machine) string { return "" }})
	b.isLoaded = true
	o.Open(b.Part(func(context.Context, apitypes.BackupChange) (apitypes.Confirmation, error) {
		return apitypes.Confirmation{}, nil
	}))
	return offsiteOffice{b, o, t}
}

func (o offsiteOffice) mustChange(r apitypes.BackupChange) apitypes.Backup {
	o.t.Helper()
	s, err := o.change(o.t.Context(), r)
	if err != nil {
		o.t.Fatal(err)
	}
	return s
}

// receive stores a backup of another office.
func (o offsiteOffice) receive(of mesh.NodeID, name string) {
	o.t.Helper()
	s := Source{Office: []byte(name), Node: of, PublicKey: o.PublicKey()}
	dial := func(context.Context) (net.Conn, error) { return o.kept.Connect(of), nil }
	if _, err := Push(o.t.Context(), s, Summary{Office: name, At: o.Company.Now()}, dial); err != nil {
		o.t.Fatal(err)
	}
}

// update runs the task, and returns the texts of the office's conditions.
func (o offsiteOffice) update() (texts string) {
	o.t.Helper()
	o.requestBucketUpdate()
	if _, err := o.updateBucket(o.t.Context()); err != nil {
		o.t.Fatal(err)
	}
	o.conditions(o.Now(), func(c alerts.Condition) {
		if c.Name != alerts.BackupKeyUnstored {
			texts += c.Text
		}
	})
	return texts
}

func TestBucketIsTestedBeforeItIsUsed(t *testing.T) {
	service, hq := newFakeS3(t), newOffsiteOffice(t, parttest.NewOffice(t))
	hq.office.AddOffice("shop", false)
	wrong := service.access
	wrong.AccessKey = "other"
	for code, r := range map[string]apitypes.BackupChange{
		"bucket.denied":   {To: bucketURL, Bucket: &wrong},
		"bucket.missing":  {To: "s3://missing", Bucket: &service.access},
		"bucket.endpoint": {To: bucketURL},
		"bucket.branch":   {To: bucketURL, Bucket: &service.access, Via: "shop"},
		"bucket.url":      {To: "shop", Bucket: &service.access},
	} {
		if _, err := hq.change(t.Context(), r); codeOf(err) != code || hq.PublicKey() != "" {
			t.Errorf("%s: %v", code, err)
		}
	}
	service.changesLeft.Store(0)
	if _, err := hq.change(t.Context(), apitypes.BackupChange{To: bucketURL, Bucket: &service.access}); codeOf(err) != "bucket.denied" {
		t.Errorf("read-only credentials: %v", err)
	}
}

func TestBucketSettings(t *testing.T) {
	service, hq := newFakeS3(t), newOffsiteOffice(t, parttest.NewOffice(t))
	first := hq.mustChange(apitypes.BackupChange{To: bucketURL + "/", Bucket: &service.access})
	s := hq.mustChange(apitypes.BackupChange{To: first.To, Keep: &Retention{Daily: 3}})
	values := hq.state.Settings().Values
	if first.Key == "" || s.To != bucketURL || s.Bucket.Office != "hq" || values[settingTo.Name] != hq.office.ID.String() {
		t.Errorf("status %+v, settings %v", s, values)
	}
	secret, err := hq.state.Secret("backup.credentials")
	want := `{"endpoint":"` + service.access.Endpoint + `","region":"here","access_key":"access-key","secret_key":"secret-key"}`
	if err != nil || string(secret) != want {
		t.Errorf("secret = %s, %v", secret, err)
	}
	var visible strings.Builder
	fmt.Fprint(&visible, *s.Bucket, hq.office.Audit())
	_, err = hq.state.Snapshot().WriteTo(&visible) // includes the audit log's entries
	if err != nil || strings.Contains(visible.String(), "access-key") || strings.Contains(visible.String(), "secret-key") {
		t.Errorf("the credentials are visible in %q, %v", visible.String(), err)
	}
	s = hq.mustChange(apitypes.BackupChange{})
	if _, hasSecret := hq.state.Settings().Secrets[credentialsSecret.Name]; hasSecret || s.Bucket != nil || len(service.names(t, "")) > 0 {
		t.Errorf("after turning backups off: %+v, secret %v, objects %v", s, hasSecret, service.names(t, ""))
	}
}

func TestAnotherCandidateTakesOverTheBucket(t *testing.T) {
	service, hq := newFakeS3(t), newOffsiteOffice(t, parttest.NewOffice(t))
	praha, shop := newOffsiteOffice(t, hq.office.AddOffice("praha", true)), newOffsiteOffice(t, hq.office.AddOffice("shop", false))
	key := hq.mustChange(apitypes.BackupChange{To: bucketURL, Bucket: &service.access, Via: "praha"}).Key
	for _, o := range []offsiteOffice{hq, praha, shop} {
		if x, _ := o.keeper(); x.Name != "praha" {
			t.Errorf("%s backs up to %s", o.office.Name, x.Name)
		}
	}
	praha.receive(praha.office.ID, "praha")
	hq.receive(shop.office.ID, "shop")
	if hq.update(); len(service.names(t, "")) > 0 {
		t.Error("an office other than the writer has written")
	}
	if s, err := praha.OfficeStatus(t.Context()); err != nil || !slices.Equal(s.Bucket.Pending, []string{"praha"}) {
		t.Errorf("before the copy: %+v, %v", s.Bucket, err)
	}
	praha.update()
	// Another company has an office of the same name, and uses the same prefix.
	other := newOffsiteOffice(t, parttest.NewOffice(t))
	otherKey := other.mustChange(apitypes.BackupChange{To: bucketURL, Bucket: &service.access}).Key
	other.receive(other.office.ID, "praha")
	other.update()
	for secret, want := range map[string]mesh.NodeID{key: praha.office.ID, otherKey: other.office.ID} {
		r := apitypes.RestoreRequest{Office: "praha", From: bucketURL, Bucket: &service.access, Key: secret}
		if id, _, err := FindFrom(t.Context(), hq.Host, r); err != nil || id != want {
			t.Errorf("found %v, %v; want %v", id, err, want)
		}
	}

	hq.office.Apply(&domain.RevokeNode{Node: praha.office.ID})
	hq.update()
	if x, _ := shop.keeper(); x.Name != "hq" || hq.state.Settings().Values[settingTo.Name] != hq.office.ID.String() {
		t.Errorf("after the revocation, shop backs up to %s; settings %v", x.Name, hq.state.Settings().Values)
	}
	_, dial := DialBucket(hq.Host)
	for _, o := range []offsiteOffice{praha, shop} {
		if x, err := List(t.Context(), o.office.ID, dial); err != nil || x.Office != o.office.Name {
			t.Errorf("the backup of %s: %+v, %v", o.office.Name, x, err)
		}
	}
	if _, dial := DialBucket(shop.Host); dial != nil {
		t.Error("a branch-only office reads the bucket")
	}
}

func TestAlertWhileTheBucketIsBehind(t *testing.T) {
	service, hq := newFakeS3(t), newOffsiteOffice(t, parttest.NewOffice(t))
	hq.mustChange(apitypes.BackupChange{To: bucketURL, Bucket: &service.access})
	expect := func(want string) {
		t.Helper()
		if got := hq.update(); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("alert %q, want %q", got, want)
		}
	}
	hq.receive(hq.office.ID, "hq")
	service.changesLeft.Store(0)
	expect("")
	expect("denied access to the bucket offsite")
	service.changesLeft.Store(100)
	expect("")
	hq.office.ClockOffset.Store(int64(old + time.Hour))
	expect("has no backup of hq from the last two days")
	hq.receive(hq.office.ID, "hq")
	expect("")
}

func TestUnknownBackupIsNotReportedAsNone(t *testing.T) {
	o := newOffsiteOffice(t, parttest.NewOffice(t))
	expect := func(want string) {
		t.Helper()
		o.set(func(is *apitypes.OfficeBackup) { is.Error = "It failed." })
		o.judge()
		if got := o.Alerts.Conditions(); len(got) != 1 || !strings.Contains(got[0].Text, want) {
			t.Errorf("got %+v, want %q", got, want)
		}
	}

	expect("last backup is unknown")
	o.noteListed("praha", Summary{})
	expect("has no backup yet")
}
