package ui

import (
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
)

func TestAnOfficeIsUpdatedByOneClick(t *testing.T) {
	s, ops := newServer(t)
	hour := 3
	ops.updates = apitypes.Updates{Hour: &hour, Unreachable: []string{"brno"}, Offices: []apitypes.OfficeUpdate{
		{Office: "plzen", Version: "0.1", Newest: "0.2", ReleaseNotes: []string{"Webmail <b>"}, State: apitypes.UpdateIdle},
		{Office: "praha", Version: "0.1", Newest: "0.2", State: apitypes.UpdateRunning, Text: "Downloading the new version."},
		{Office: "tabor", Version: "0.1", Newest: "0.2", State: apitypes.UpdateManual, Text: "Its version is too old.",
			NextStep: "Type there: apt"},
		{Office: "hq", Version: "0.1", Newest: "0.2", State: apitypes.UpdateFailed, Text: "The server's disk is full.", NextStep: "Make room."}},
		Stopped: &apitypes.RolloutFailure{At: time.Now(), Office: "hq", Text: "The server's disk is full."}}
	h := s.PublicHandler()
	cookie := login(t, h)
	shows := func(want bool, texts ...string) {
		t.Helper()
		body, _ := io.ReadAll(browser(h, "GET", updatesPath, "", cookie).Body)
		for _, text := range texts {
			if strings.Contains(string(body), text) != want {
				t.Errorf("%q on the page: %v", text, !want)
			}
		}
	}
	shows(true, "Version 0.2 is available.", "<li>Webmail &lt;b&gt;</li>", "Update plzen</button>", "● Downloading", "too old",
		"Type there: apt",
		"Update hq</button>", "▲ not updated", "disk is full", "The update stopped at the office hq", `<option value="3" selected>`,
		"Update all offices one at a time</button>", "brno")
	shows(false, "Update praha</button>", "Update tabor</button>", "being updated")
	ops.updates.IsRollingOut = true
	shows(true, "The offices are being updated", "waiting for its turn")
	shows(false, "Update plzen</button>", "Update all offices one at a time</button>")
	if resp := browser(h, "POST", "/act/update", "name=plzen", cookie); resp.StatusCode != 303 || ops.updated != "plzen" {
		t.Errorf("%s, %q is updated", resp.Status, ops.updated)
	}
	ops.updates = apitypes.Updates{Offices: []apitypes.OfficeUpdate{{Office: "hq", Version: "0.2", State: apitypes.UpdateIdle,
		LastChecked: time.Now()}}}
	shows(true, "All offices run version 0.2.", "No updates found.", `<option value="-1">`)
	shows(false, "Update all offices one at a time</button>", "Update hq")
	ops.updates.Unreachable = []string{"brno"}
	shows(false, "All offices run")
	for _, o := range []apitypes.OfficeUpdate{
		{State: apitypes.UpdateIdle},
		{State: apitypes.UpdateManual, LastChecked: time.Now(), Text: "This office is not connected to the company's package repository."},
		{State: apitypes.UpdateIdle, LastChecked: time.Now(), Text: "The repository is not responding."},
	} {
		ops.updates.Offices[0] = o
		shows(true, "it is unknown whether updates exist")
		shows(false, "No updates found.")
	}
}

func TestUpdateFileIsUploadedOnlyByAnAdministrator(t *testing.T) {
	s, ops := newServer(t)
	h := s.PublicHandler()
	cookie := login(t, h)
	upload := func(content, cookie string, headers ...string) string {
		form := "--b\r\nContent-Disposition: form-data; name=file; filename=x.update\r\n\r\n" + content + "\r\n--b--\r\n"
		resp := browser(h, "POST", "/act/updates-upload", form, cookie, append(headers, "Content-Type", "multipart/form-data; boundary=b")...)
		if next := resp.Header.Get("Location"); next != "" {
			resp = browser(h, "GET", next, "", cookie)
		}
		body, _ := io.ReadAll(resp.Body)
		return string(body)
	}

	upload("0.2", "")
	upload("0.2", cookie, "Sec-Fetch-Site", "cross-site")
	if ops.updates.File != nil {
		t.Error("a stranger has uploaded a file")
	}
	for content, want := range map[string]string{"": "This is not a Posthouse update file.", "0.2": "Version 0.2 was uploaded"} {
		if page := upload(content, cookie); !strings.Contains(page, want) || !strings.Contains(page, `id="update-file"`) {
			t.Errorf("the Updates page lacks %q:\n%s", want, page)
		}
	}
}

func TestUnknownMachineFactsAreNotGreen(t *testing.T) {
	s, ops := newServer(t)
	h := s.PublicHandler()
	cookie := login(t, h)
	healthy := apitypes.Machine{AsOf: time.Now(), System: "<Debian>", Clock: apitypes.ClockSynchronized, SecurityUpdates: new(0),
		Restart: apitypes.RestartNotNeeded, IsRestartAllowed: true}
	for _, x := range []struct {
		machine apitypes.Machine
		green   int
		want    string
	}{
		{apitypes.Machine{WhyUnknown: "The office is not responding."}, 0, "The office is not responding."},
		{apitypes.Machine{AsOf: time.Now(), Clock: "?", Restart: "?"}, 0, "touch /etc/posthouse/allow-restart"},
		{apitypes.Machine{AsOf: time.Now(), SecurityUpdates: new(3), IsRestartAllowed: true}, 0, "pending: 3"},
		{healthy, 3, "&lt;Debian&gt;"},
	} {
		ops.machine = x.machine
		body, _ := io.ReadAll(browser(h, "GET", officePath("hq"), "", cookie).Body)
		_, card, _ := strings.Cut(string(body), `id="machine"`)
		card, _, _ = strings.Cut(card, "</section>")
		hasButton := strings.Contains(card, "/act/restart")
		if strings.Count(card, `class="pill"`) != x.green || !strings.Contains(card, x.want) || hasButton != x.machine.IsRestartAllowed {
			t.Errorf("%+v is shown as %s", x.machine, card)
		}
	}
}

func TestUpdatesPageOffersOnlyWhatFits(t *testing.T) {
	const (
		masterButton = "Update hq</button>"
		obstacle     = "touch /etc/posthouse/allow-restart"
	)
	ready := func(office string, notes ...string) apitypes.OfficeUpdate {
		return apitypes.OfficeUpdate{Office: office, Version: "0.1", Newest: "0.2", State: apitypes.UpdateIdle, ReleaseNotes: notes}
	}
	copying := ready("plzen")
	copying.File = apitypes.UpdateFileArriving
	forbidden := func(need string) []apitypes.OfficeRestart {
		return []apitypes.OfficeRestart{{Office: "hq", Machine: apitypes.Machine{Restart: need}, NextStep: obstacle}}
	}
	absent := []string{"plzen"}

	for _, c := range []struct {
		name         string
		updates      apitypes.Updates
		restarts     apitypes.Restarts
		shown, never []string
	}{
		{name: "a new company", restarts: apitypes.Restarts{Offices: forbidden(apitypes.RestartNotNeeded)},
			shown: []string{"need no restart of the server"}, never: []string{obstacle}},
		{name: "a new kernel", restarts: apitypes.Restarts{Offices: forbidden(apitypes.RestartNeeded)}, shown: []string{obstacle}},
		{name: "nightly restarts", restarts: apitypes.Restarts{Hour: new(4), Offices: forbidden(apitypes.RestartNotNeeded)},
			shown: []string{obstacle}},
		{name: "a branch copies the file",
			updates: apitypes.Updates{Offices: []apitypes.OfficeUpdate{copying, ready("hq")}, File: &apitypes.UpdateFile{}},
			shown:   []string{"Update all offices", "The master is updated last.", "Its signature is valid.", "notes appear when"},
			never:   []string{masterButton}},
		{name: "all have the file",
			updates: apitypes.Updates{Offices: []apitypes.OfficeUpdate{ready("plzen", "Forged."), ready("hq", "Genuine.")}},
			shown:   []string{masterButton, "Update plzen</button>", "Genuine."}, never: []string{"Forged."}},
		{name: "the last office restarts", updates: apitypes.Updates{Unreachable: absent, Restarting: absent, IsRollingOut: true},
			restarts: apitypes.Restarts{Unreachable: absent, Expected: absent},
			shown:    []string{"◔ restarting", "being updated"}, never: []string{"not responding", "it is unknown whether"}},
		{name: "an outage", updates: apitypes.Updates{Unreachable: absent}, shown: []string{"not responding"}, never: []string{"◔ restarting"}},
	} {
		s, ops := newServer(t)
		ops.updates = c.updates
		ops.restarts = c.restarts
		ops.status = &apitypes.Status{Node: "hq", Master: "hq"}
		h := s.PublicHandler()
		body, _ := io.ReadAll(browser(h, "GET", updatesPath, "", login(t, h)).Body)
		for _, text := range slices.Concat(c.shown, c.never) {
			if isShown := strings.Contains(string(body), text); isShown != slices.Contains(c.shown, text) {
				t.Errorf("%s: %q is shown: %v", c.name, text, isShown)
			}
		}
	}
}
