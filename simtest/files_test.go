package simtest

import (
	"archive/zip"
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/filetransfer/archive"
)

// exportedFiles returns the paths and contents in an export, without the manifest, which names the user.
func exportedFiles(t *testing.T, data string) (all []string) {
	t.Helper()
	z, err := zip.NewReader(strings.NewReader(data), int64(len(data)))
	succeeds(t, err)
	for _, f := range z.File {
		r, err := f.Open()
		succeeds(t, err)
		content, err := io.ReadAll(r)
		if succeeds(t, err); f.Name != archive.ManifestFile && f.Name != archive.SettingsFile {
			all = append(all, f.Name+"\n"+string(content))
		}
	}
	slices.Sort(all)
	return all
}

func TestFilesInAndOutAtAnotherOffice(t *testing.T) {
	directory := t.TempDir()
	runMesh(t, two, func(t *testing.T, w *World) {
		hq, plzen := w.Office("hq"), w.Office("plzen")
		hq.enableWeb()
		user, partner := "plzen@"+Domain, "keep@"+outsideDomain
		for _, name := range []string{"directory", "zip"} {
			succeeds(t, api.CreateUser.Do(Ctx(), hq.API(),
				apitypes.UserChange{Address: name + "@" + Domain, Home: new("plzen"), Password: new(testPassword)}))
		}
		wait := func(address string) (state apitypes.FileImport) {
			w.Until("the import ends", time.Minute, func() bool {
				state, _ = api.FileImportStatus.Call(Ctx(), hq.API(), address)
				return state.State != "" && !state.IsActive()
			})
			return state
		}
		importFile := func(address, name string, file io.Reader) apitypes.FileImport {
			_, err := api.ImportFile(Ctx(), hq.API(), apitypes.FileImportRequest{User: address, Name: name}, file, func(int64) {})
			succeeds(t, err)
			return wait(address)
		}
		download := func(address string) string {
			code, data := hq.requestAs(address, "GET", "/me/files/export", "", "")
			if code != http.StatusOK {
				t.Fatal(code, data)
			}
			return data
		}
		succeeds(t, api.ChangeMailRules.Do(Ctx(), hq.API(), apitypes.MailRulesChange{Address: user, AutoReply: new("Away")}))
		importFile(user, "Inbox", strings.NewReader("From a Mon Jan  4 09:00:00 2021\nStatus: RO\nX-Keywords: Work\nFrom: "+partner+"\n\n"+
			strings.Repeat("more than one chunk\n", 60_000)))
		importFile(user, "a.ics", strings.NewReader(fmt.Sprintf("BEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:1\nDTSTAMP:20000101T100000Z\nDTSTART:%s\n"+
			"ORGANIZER:mailto:%s\nATTENDEE:mailto:%s\nEND:VEVENT\nEND:VCALENDAR\n", time.Now().AddDate(0, 0, 7).Format("20060102T100000Z"),
			user, partner)))
		importFile(user, "a.vcf", strings.NewReader("BEGIN:VCARD\nFN:Jan\nEND:VCARD\n"))
		original := download(user)

		// An administrator exports to a directory and imports it.
		at, err := api.StartExport.Call(Ctx(), hq.API(), apitypes.ExportRequest{User: user})
		succeeds(t, err)
		out, err := archive.NewDirectoryWriter(directory)
		succeeds(t, err)
		defer out.Close()
		_, err = api.CopyExport(Ctx(), hq.API(), at, out, func(apitypes.ExportSummary) {})
		succeeds(t, err)
		succeeds(t, out.Finish((*os.File).Sync))
		var packed bytes.Buffer
		succeeds(t, archive.Pack(&packed, directory))
		importFile("directory@"+Domain, "export", &packed)

		// A user uploads the download.
		hq.requestAs("zip@"+Domain, "POST", "/me/files/import", "multipart/form-data; boundary=b",
			"--b\r\nContent-Disposition: form-data; name=file; filename=a.zip\r\n\r\n"+original+"\r\n--b--\r\n")
		for _, address := range []string{"directory@" + Domain, "zip@" + Domain} {
			if s := wait(address); s.Messages != 1 || s.Events != 1 || s.Contacts != 1 || s.LeftOutCount != 1 { // the settings
				t.Errorf("%s: %+v", address, s)
			} else if got, want := exportedFiles(t, download(address)), exportedFiles(t, original); !slices.Equal(got, want) {
				t.Errorf("%s:\n got %.400q\nwant %.400q", address, got, want)
			}
		}

		// A restart during an upload is reported, and an export that it cuts short fails.
		at, err = api.StartExport.Call(Ctx(), hq.API(), apitypes.ExportRequest{User: user})
		succeeds(t, err)
		succeeds(t, api.StartFileImport.Do(Ctx(), hq.API(), apitypes.FileImportRequest{User: user, Name: "a"}))
		plzen.Stop()
		plzen.Start()
		if state := wait(user); !strings.Contains(state.Error, "restarted") {
			t.Errorf("after a restart: %+v", state)
		}
		if err := api.ReadExport.Do(Ctx(), hq.API(), at); err == nil || !strings.Contains(err.Error(), "interrupted") {
			t.Errorf("the export continues: %v", err)
		}
		w.Outside.mu.Lock()
		defer w.Outside.mu.Unlock()
		if len(w.Outside.got) != 0 {
			t.Errorf("mail left the company: %v", w.Outside.got)
		}
	})
}
