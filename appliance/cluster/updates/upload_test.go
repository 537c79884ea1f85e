package updates

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/cluster/updates/updatefile"
	"posthouse/appliance/cluster/updates/updatefile/updatefiletest"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/mailstore/log"
)

func newOfficeWithKey(t *testing.T, key string) (*office, *Manager) {
	o, u := newOffice(t, map[string]string{KeyPath: key, enabledTimerPath: ""})
	o.Config.DataDir = t.TempDir()
	o.Env.Disk = log.Disk{}
	o.Start()
	return o, New(o.Host(), u.d)
}

func TestWrongUploadIsRefusedEarlyAndLeavesNothing(t *testing.T) {
	publisher := updatefiletest.NewPublisher(t)
	content := bytes.Repeat([]byte("package "), updatefile.HeadBytes)
	good := publisher.File("0.2", "amd64", content)
	o, u := newOfficeWithKey(t, publisher.Key)

	for code, chunk := range map[string]apitypes.UpdateChunk{
		"update.wrong-file": {Data: content},
		"update.other-key":  {Data: updatefiletest.NewPublisher(t).File("0.2", "amd64", content)},
		"update.not-newer":  {Data: publisher.File("0.1", "amd64", content)},
		"update.too-large":  {Data: good, FileBytes: updatefile.MaxBytes + 1},
		"update.damaged":    {Data: good[:len(good)/2], IsLast: true},
	} {
		_, err := u.upload(t.Context(), chunk)
		refusal, _ := errors.AsType[*apitypes.Error](err)
		left, _ := os.ReadDir(u.storeDir())
		if refusal == nil || refusal.Code != code || len(left) > 0 || fileKey.IsStored(o.Host().Company.State()) {
			t.Errorf("%s: got %v and the files %v", code, err, left)
		}
	}
	if _, err := u.upload(t.Context(), apitypes.UpdateChunk{Offset: 7, Data: good}); !errors.Is(err, errUploadInterrupted) {
		t.Errorf("a chunk after a gap: %v", err)
	}
}

func TestUploadEndsARolloutOfAnotherVersion(t *testing.T) {
	publisher := updatefiletest.NewPublisher(t)
	_, u := newOfficeWithKey(t, publisher.Key)
	for _, isSameVersion := range []bool{false, true} {
		_, err := u.change(t.Context(), apitypes.UpdatesChange{Now: true})
		_, uploadErr := u.upload(t.Context(), apitypes.UpdateChunk{Data: publisher.File("0.2", "amd64", nil), IsLast: true})
		if err := errors.Join(err, uploadErr); err != nil {
			t.Fatal(err)
		}
		if _, isRunning := updateKeys.start(u.h.Company.State(), night); isRunning != isSameVersion {
			t.Errorf("same version: %v, but the rollout continues: %v", isSameVersion, isRunning)
		}
	}
}

// laggingCompany applies a change only when the office catches up.
type laggingCompany struct {
	part.Company
	change func() error
}

func (c laggingCompany) WaitUntilCaughtUp(context.Context) error { return c.change() }

func TestUpdateWaitsForAFileThatWasJustUploadedElsewhere(t *testing.T) {
	publisher := updatefiletest.NewPublisher(t)
	o, u := newOfficeWithKey(t, publisher.Key)
	h := o.Host()
	h.Company = laggingCompany{h.Company, func() error {
		_, err := u.upload(t.Context(), apitypes.UpdateChunk{Data: publisher.File("0.2", "amd64", nil), IsLast: true})
		return err
	}}

	err := New(h, u.d).start(t.Context(), "hq")
	refusal, _ := errors.AsType[*apitypes.Error](err)
	if refusal == nil || refusal.Code != apitypes.CodeUpdateArriving || u.hasFile("/run/posthouse/update-install") {
		t.Errorf("the update did not wait: %v", err)
	}
}

func TestAReplacedFileDoesNotHideTheCopyOfAnEarlierVersion(t *testing.T) {
	publisher := updatefiletest.NewPublisher(t)
	o, u := newOfficeWithKey(t, publisher.Key)
	_, err := u.upload(t.Context(), apitypes.UpdateChunk{Data: publisher.File("0.2", "amd64", nil), IsLast: true})
	if err != nil {
		t.Fatal(err)
	}
	u.copy = fileCopy{of: u.offeredFile(), lastProgress: time.Now()}
	o.write(t, "/run/posthouse-update/look", "step done\nnewest 0.3\n")

	is, err := u.officeUpdate(t.Context())
	if err != nil || is.Newest != "0.2" || is.CanStart() || !strings.Contains(is.Text, "Copying") {
		t.Errorf("%+v, %v", is, err)
	}
}

func TestAMachineTrustsOneKey(t *testing.T) {
	o, u := newOffice(t, map[string]string{enabledTimerPath: ""})
	expect := func(key string) {
		t.Helper()
		hasNotice := false
		u.addSourceNotice(func(alerts.Condition) { hasNotice = true })
		if got, _, _ := ParseKey(TrustedKey(o.Env.Files)); got != key || hasNotice != (key == "") {
			t.Errorf("got %q, want %q; notice: %v", got, key, hasNotice)
		}
	}
	first := updatefiletest.NewPublisher(t).Key
	second := updatefiletest.NewPublisher(t).Key
	sourceWith := func(key string) string {
		source, _, _ := BuildSource("https://packages.company.test", key)
		return source + "Enabled: yes\n"
	}

	expect("")
	o.write(t, KeyPath, first)
	expect(first)
	o.write(t, SourcePath, "Signed-By: /etc/apt/keyrings/posthouse.gpg\n")
	expect(first)
	o.write(t, SourcePath, sourceWith(second))
	expect(second)

	err := InstallKey(o.Env.Files, first)
	expect(first)
	if source, _ := o.Env.Files.Read(SourcePath); err != nil || string(source) != sourceWith(first) {
		t.Errorf("%v, the source is:\n%s", err, source)
	}
}

func TestStatusOfAStoredFile(t *testing.T) {
	report := func(step, newest string, afterUpload time.Duration) string {
		return strings.Replace(statusFile(step, night.Add(afterUpload)), "newest 0.2", "newest "+newest, 1)
	}
	const fullDisk = "posthouse: copy the update file: no space left on device"
	publisher := updatefiletest.NewPublisher(t)

	for _, c := range []struct {
		name                   string
		age                    time.Duration
		look, install, refusal string
		state, text            string
		canStart               bool
	}{
		{"the replaced file was newer", 0, report("done", "0.3", -time.Hour), "", "", "idle", "Verifying", false},
		{"the release notes are not written yet", 0, report("fetching", "0.2", 0), "", "", "idle", "Verifying", false},
		{"a later check runs", time.Hour, report("looking", "0.1", time.Hour), "", "", "idle", "Verifying", false},
		{"a check follows a rollback", 0, report("looking", "0.1", 0), report("failed-starting", "0.2", 0), "", "failed", "to start", true},
		{"another version had failed", time.Hour, report("done", "0.2", time.Hour), report("failed-starting", "0.3", 0), "", "idle", "", true},
		{"the disk was full", time.Hour, report("done", "0.1", time.Hour), "", fullDisk, "idle", "disk is full", true},
		{"it is still full", time.Hour, report("done", "0.1", time.Hour), report("failed-unpacking", "0.1", time.Hour), fullDisk,
			"failed", "failed", true},
		{"refused", time.Hour, report("done", "0.1", time.Hour), "", "Another key.\n", "idle", "Another key.", false},
		{"never checked", time.Hour, report("done", "0.1", -time.Hour), "", "", "idle", serviceIsDown, false},
	} {
		o, u := newOfficeWithKey(t, publisher.Key)
		_, err := u.upload(t.Context(), apitypes.UpdateChunk{Data: publisher.File("0.2", "amd64", nil), IsLast: true})
		_, copyErr := u.copyFile(t.Context())
		if err := errors.Join(err, copyErr, o.Env.Files.Remove("/run/posthouse/update-look")); err != nil {
			t.Fatal(err)
		}
		o.now = night.Add(c.age)
		o.write(t, "/run/posthouse-update/look", c.look)
		o.write(t, "/run/posthouse-update/install", c.install)
		o.write(t, "/run/posthouse-update/refusal", c.refusal)

		is, err := u.officeUpdate(t.Context())
		if err != nil || is.Newest != "0.2" || is.State != c.state || !strings.Contains(is.Text, c.text) || is.CanStart() != c.canStart {
			t.Errorf("%s: %+v, %v", c.name, is, err)
		}
	}
}

func TestTheVersionOfAReplacedFileIsNotTakenForTheRepositorys(t *testing.T) {
	publisher := updatefiletest.NewPublisher(t)
	o, u := newOfficeWithKey(t, publisher.Key)
	o.write(t, SourcePath, "")
	check := func() { // it finds version 0.3
		must(t, o.Env.Files.Remove("/run/posthouse/update-look"))
		o.write(t, "/run/posthouse-update/look", fmt.Sprintf("step done\nnewest 0.3\nbegan %d\nat %[1]d\n", o.now.Unix()))
	}
	expect := func(when, newest string, canStart bool) {
		t.Helper()
		_, err := u.copyFile(t.Context())
		must(t, err)
		if is, err := u.officeUpdate(t.Context()); err != nil || is.Newest != newest || is.CanStart() != canStart {
			t.Errorf("%s: %+v, %v", when, is, err)
		}
	}
	offerElsewhere := func(version, digit string) {
		file := apitypes.UpdateFile{Version: version, Bytes: 1, SHA256: strings.Repeat(digit, 64)}
		must(t, setting.Edit(t.Context(), u.h.Company, func(changes map[string]string) error { return fileKey.Put(changes, file) }))
	}

	_, err := u.upload(t.Context(), apitypes.UpdateChunk{Data: publisher.File("0.3", "amd64", nil), IsLast: true})
	must(t, err)
	check()
	expect("with the first file", "0.3", true)
	check()

	offerElsewhere("0.2.1", "1")
	expect("in the same second", "0.2.1", false)
	offerElsewhere("0.2", "2")
	o.now = night.Add(time.Hour)
	expect("after a second replacement", "0.2", false)
	wantRefusal(t, u.start(t.Context(), "hq"), "Copying the update file")

	check()
	expect("when the repository has that version too", "0.3", true)
}
