package calendarfiles

import (
	"bytes"
	"context"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"posthouse/appliance/users/layout"
	"posthouse/appliance/webapp/browsertest"
)

func TestPartImportWithFileChooser(t *testing.T) {
	f := newFixture(t)
	f.mux.Handle("GET "+layout.Prefix, layout.Static())
	for path, dir := range map[string]string{"/static/": "../../admin/ui/static", "/calendar/static/": "../calendar/static"} {
		f.mux.Handle("GET "+path, http.StripPrefix(path, http.FileServer(http.Dir(dir))))
	}
	server := httptest.NewServer(f.mux)
	t.Cleanup(server.Close)
	sample, err := filepath.Abs("testdata/google.ics")
	f.check(err)

	b := browsertest.Start(t)
	b.Open(server.URL + pageURL)
	b.ChooseFiles("[name=file]", sample)
	b.Click("button.main")
	b.WaitText("h2", "4 new events")
	b.WaitGone(".new-name")
	b.Click("[name=in-0]")
	b.Press("End")
	b.Press("Enter")
	b.Fill("[name=name-0]", "Work")

	proceed := make(chan struct{})
	f.beforeBatch.Store(new(func(ctx context.Context) error {
		select {
		case <-proceed:
		case <-ctx.Done():
		}
		return ctx.Err()
	}))
	b.Click("button.main")
	b.WaitText("[data-progress]", "Importing")
	close(proceed)
	b.WaitText("h2", "4 events imported")
	f.expectCalendars("Calendar 0", "Tasks 1", "Work 4")
	b.Click("[value=undo]")
	b.WaitText("h2", "The import of 5 entries was undone")
	f.expectCalendars("Calendar 0", "Tasks 0")

	f.uploadCase("fair")
	f.press("do=import&in-0=calendar")
	edit := f.onlyEvent()
	edit.Data = bytes.Replace(edit.Data, []byte("Fair"), []byte("Our stand"), 1)
	f.write(edit)
	f.uploadCase("fair-newer")
	b.Open(server.URL + pageURL)
	b.WaitText(".note", "may have a newer version")
	b.Click("[name=update]")
	b.Click("button.main")
	b.WaitText("main", "1 entry updated")
}
