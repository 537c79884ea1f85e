package simtest

import (
	"context"
	"net"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// control returns a client for an office's control socket, as the command line uses.
func (o *Office) control() *api.Client {
	return api.NewDialClient("at "+o.Name, func(context.Context) (net.Conn, error) {
		o.w.mu.Lock()
		l := o.w.tcp[o.cfg.ControlSocket]
		o.w.mu.Unlock()
		if l == nil {
			return nil, errRefused
		}
		return l.Dial(&net.UnixAddr{Net: "unix"})
	})
}

// copied reports whether every office has a complete copy of every archive.
func (w *World) copied() bool {
	w.tb.Helper()
	check, err := api.VerifyArchive.Call(Ctx(), w.Offices[1].control())
	if err != nil || len(check.Unreachable) > 0 {
		return false
	}
	records, seen := map[string]uint64{}, 0
	for _, a := range check.Archives {
		if len(a.Problems) > 0 {
			w.tb.Fatalf("the archive of %s at %s: %q", a.Office, a.StoredAt, a.Problems)
		}
		if !a.Copy {
			records[a.Office] = a.Records
		}
	}
	for _, a := range check.Archives {
		if a.Records == records[a.Office] {
			seen++
		}
	}
	return seen == len(w.Offices)*len(w.Offices)
}

// archived returns how many messages from an external sender an office finds in all archives, both in one query and
// page by page.
func (o *Office) archived() int {
	o.w.tb.Helper()
	ids := map[string]bool{}
	q, last := apitypes.ArchiveSearch{Text: "somebody@" + outsideDomain, NewestFirst: true, Limit: 17}, time.Time{}
	for {
		f, err := api.SearchArchive.Call(Ctx(), o.control(), q)
		if err != nil || len(f.Unreachable) > 0 {
			o.w.tb.Fatalf("%s searches: silent %q, %v", o.Name, f.Unreachable, err)
		}
		for _, m := range f.Messages {
			if ids[m.ID] {
				o.w.tb.Errorf("%s finds message %s twice", o.Name, m.ID)
			}
			if !last.IsZero() && m.At.After(last) {
				o.w.tb.Errorf("%s finds a message of %v after one of %v", o.Name, m.At, last)
			}
			ids[m.ID], last = true, m.At
		}
		if q.Page = f.NextPage; q.Page == "" {
			break
		}
	}
	f, err := api.SearchArchive.Call(Ctx(), o.control(), apitypes.ArchiveSearch{Text: q.Text})
	if err != nil || len(f.Messages) != len(ids) || f.NextPage != "" {
		o.w.tb.Errorf("%s finds %d messages at once, %d page by page, %v", o.Name, len(f.Messages), len(ids), err)
	}
	return len(ids)
}

func TestArchiveIsCompleteAfterLosingMasterInPartition(t *testing.T) {
	runScenario(t, 3, func(w *World) {
		hq, plzen := w.Office("hq"), w.Office("plzen")
		if _, err := api.ChangeArchive.Call(Ctx(), hq.control(), apitypes.ArchiveChange{On: true}); err != nil {
			t.Fatal(err)
		}
		taken := 0
		load := func(d time.Duration) { // at all offices that are up
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(5 * time.Second) {
				for i, o := range w.Offices {
					if o.Up() {
						taken += w.Send(1).From(o.Name).To(w.Offices[(i+1)%3].Name)
					}
				}
			}
		}
		w.Until("the archive is on everywhere", time.Minute, w.Equal)
		load(2 * time.Minute)
		w.Kill("hq")
		w.Until("another master", 15*time.Second, func() bool { m := masters(w, "plzen", "praha"); return len(m) == 1 && !m[""] && !m["hq"] })
		load(2 * time.Minute)
		w.Cut("plzen").FromAll()
		load(3 * time.Minute)
		w.Start("hq") // hq and praha form a majority, while plzen has only the earlier copies
		load(3 * time.Minute)
		if w.copied() {
			t.Error("the copies are up to date across a cut line")
		}
		w.HealAll()
		took := w.Until("all copies are complete", 5*time.Minute, w.copied)
		if n := plzen.archived(); n != taken {
			t.Errorf("%d messages are archived, %d were taken", n, taken)
		}
		w.Until("all copies are complete", 5*time.Minute, w.copied)
		w.Stop("hq")
		if n := plzen.archived(); n != taken {
			t.Errorf("without hq %d messages are found, %d were taken", n, taken)
		}
		w.Start("hq")
		t.Logf("%d messages; the copies were complete %v after the heal", taken, took)
	})
}
