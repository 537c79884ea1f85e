package filetransfer

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mailstore"
	"posthouse/mailstore/log/simfs"
)

// uploader sends files to a Service for an account. It needs synctest.
type uploader struct {
	*account
	s    *Service
	stop func()
}

func newUploader(t *testing.T) *uploader {
	u := &uploader{account: newAccount(t)}
	u.h.Env.Disk = simfs.New()
	u.start()
	t.Cleanup(func() { u.stop() })
	return u
}

func (u *uploader) start() {
	var err error
	u.s, err = New(u.h, Deps{})
	u.check(err)
	ctx, cancel := context.WithCancel(u.Context())
	go u.s.run(ctx)
	u.stop = func() { cancel(); synctest.Wait() }
}

// send starts an import, uploads the data unless it is nil, and returns the state once the import has ended or waits.
func (u *uploader) send(r apitypes.FileImportRequest, data []byte) (apitypes.FileImport, error) {
	user, _ := u.h.Company.State().Login("anna@" + parttest.Domain)
	state, err := u.s.startImport(u.Context(), user, r)
	if err == nil && data != nil {
		err = u.s.upload(u.Context(), user, apitypes.FileChunk{ID: state.ID, Data: data, IsLast: true})
	}
	return u.state(), err
}

func (u *uploader) state() apitypes.FileImport {
	for synctest.Wait(); u.s.importState(u.box.ID()).IsActive(); synctest.Wait() {
		time.Sleep(time.Second)
	}
	return u.s.importState(u.box.ID())
}

func (u *uploader) expectNoFiles() {
	u.Helper()
	if files, err := u.h.Env.Disk.ReadDir(u.s.uploadDir); len(files) > 0 || err != nil {
		u.Errorf("files remain: %v, %v", files, err)
	}
}

func TestPreviewChangesNothingAndPredictsTheImport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUploader(t)
		u.expect("2+0+0, 0 existing", zipOf("Inbox", mboxOf("Subject: 1", "Subject: 2")))
		data := zipOf("Inbox", mboxOf("Subject: 1", "Subject: 3", "Subject: 3"), "Sent Items", mboxOf("Subject: 4"),
			"Work.sbd/Bills", mboxOf("Subject: 2", "Subject: 5"), "a.ics", calendarOf("Trips", "VEVENT", "1", "2"), "a.pst", "!BDN",
			"b.vcf", "BEGIN:VCARD\nFN:Jan\nEND:VCARD\n")
		before := u.contents()
		reported := 0
		u.s.d.OnImported = func() { reported++ }
		preview, err := u.send(apitypes.FileImportRequest{IsPreview: true}, data)
		got := fmt.Sprintf("%s %v %v %d", preview.State, preview.Folders, preview.Files, preview.LeftOutCount)
		if want := "previewed [{INBOX false 1 1 0 1} {Sent false 1 0 0 0} {Work true 0 0 0 0} {Work/Bills true 1 0 1 0}] " +
			"[{a.ics false 2} {b.vcf true 1}] 1"; got != want || err != nil || preview.ExceedsQuota {
			t.Errorf("got %s, %v\nwant %s", got, err, want)
		} else if after := u.contents(); !slices.Equal(after, before) {
			t.Errorf("the preview adds %q", without(after, before))
		}
		if _, err := u.send(apitypes.FileImportRequest{PreviewID: preview.ID, IsPreview: true}, nil); err == nil {
			t.Error("a request for a preview starts an import")
		}
		for range 2 { // a double click
			state, err := u.send(apitypes.FileImportRequest{PreviewID: preview.ID}, nil)
			got := fmt.Sprint(state.State, state.Messages, state.Events, state.Contacts, state.Existing, state.LeftOutCount, state.IsPreview)
			if got != "done3 2 1 3 1 false" || err != nil || !slices.Equal(state.Folders, preview.Folders) {
				t.Errorf("got %+v, %v", state, err)
			}
		}
		u.expectNoFiles()
		if reported != 1 {
			t.Errorf("a preview and its import were reported as %d imports", reported)
		}
	})
}

func TestEndedPreviewLeavesNothingAndCannotBeConfirmed(t *testing.T) {
	for name, end := range map[string]func(*uploader){
		"":        func(u *uploader) { u.check(u.s.stopImport(u.Context(), u.box.ID(), errStopped)) },
		"expired": func(*uploader) { time.Sleep(previewTimeout + time.Second) },
		"restart": func(u *uploader) { u.stop(); u.start() },
		"replaced": func(u *uploader) {
			_, err := u.send(apitypes.FileImportRequest{}, []byte("no mail"))
			u.check(err)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			u := newUploader(t)
			u.quota = 10
			preview, err := u.send(apitypes.FileImportRequest{IsPreview: true, Name: "Inbox"}, []byte(mboxOf("Subject: 1")))
			if err != nil || !preview.ExceedsQuota {
				t.Fatalf("got %+v, %v", preview, err)
			}
			u.quota = 0
			end(u)
			state, err := u.send(apitypes.FileImportRequest{PreviewID: preview.ID}, nil)
			if err != errExpired || (state.State == "") != (name == "") || len(state.Folders) > 0 || u.counts() != "map[]" {
				t.Errorf("%q: got %+v, %v, %s", name, state, err, u.counts())
			}
			u.expectNoFiles()
		})
	}
}

func TestTheResultOfAnImportSurvivesARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUploader(t)
		files := []string{"Inbox", mboxOf("Subject: 1")}
		for i := range maxStoredItems + 1 {
			files = append(files, fmt.Sprint(i, ".pst"), "!BDN")
		}
		want, err := u.send(apitypes.FileImportRequest{}, zipOf(files...))
		u.check(err)
		want.LeftOut = want.LeftOut[:maxStoredItems]

		u.stop()
		u.start()
		if got := u.state(); got.Messages != 1 || fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("got %+v\nwant %+v", got, want)
		}
	})
}

func TestFailedPreviewListsWhatItLeavesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		state, err := newUploader(t).send(apitypes.FileImportRequest{IsPreview: true}, zipOf("a.pst", "!BDN"))
		if err != nil || state.Error != errEmpty.Text || len(state.LeftOut) != 1 {
			t.Errorf("got %+v, %v", state, err)
		}
	})
}

func TestPreviewHasTheFolderLimit(t *testing.T) {
	a := newAccount(t)
	var entries []string
	for i := range mailstore.MaxFolders / 2 {
		entries = append(entries, fmt.Sprint(i, ".sbd/a"), "")
	}
	var state apitypes.FileImport
	im := a.newImporter(&state)
	im.isPreview = true
	a.check(im.run(t.Context(), a.open(zipOf(entries...))))
	if got := len(state.Folders) + len(a.box.Folders()); got != mailstore.MaxFolders || state.LeftOutCount == 0 {
		t.Errorf("%d folders, %d left out", got, state.LeftOutCount)
	}
}

func TestPlanErrorsAreTranslated(t *testing.T) {
	for _, l := range i18n.All[1:] {
		for _, reason := range []*apitypes.Error{errExpired, errManyMessages} {
			if text := l.Translate(reason.Text); strings.Contains(text, "file") || strings.Contains(text, "The ") {
				t.Errorf("%s: %q", l.Name, text)
			}
		}
	}
}
