package ui

import (
	"context"
	"net/url"
	"slices"
	"sync"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/webapp/browsertest"
)

func TestPartRestoreFormsOfferTheRestorePoints(t *testing.T) {
	day := func(d, hour int) time.Time { return time.Date(2026, 12, d, hour, 0, 0, 0, time.UTC) }
	var mu sync.Mutex
	var request apitypes.RestoreRequest
	var state apitypes.RestoreState
	replaced := []api.Route{
		api.Backup.Handle(func(context.Context) (apitypes.Backup, error) {
			points := []apitypes.RestorePoint{{At: day(1, 2)}, {At: day(17, 23)}, {At: day(18, 9)}, {At: day(20, 2)}}
			stored := []apitypes.StoredBackup{{Office: "plzen", At: day(20, 2), Points: points},
				{Office: "plzen", At: day(1, 1), Machine: "0000000000000007", IsFormer: true}}
			return apitypes.Backup{On: true, Offices: []apitypes.OfficeBackup{{Office: "hq", Stored: stored}}}, nil
		}),
		api.Restore.HandleWithConfirmation(func(_ context.Context, r apitypes.RestoreRequest) (c apitypes.Confirmation, _ error) {
			if r.User == "" {
				c = apitypes.Confirmation{Text: "Deleted items return.", ActionLabel: "Restore for all users"}
			}
			return c, nil
		}, func(_ context.Context, r apitypes.RestoreRequest) (apitypes.RestoreState, error) {
			mu.Lock()
			defer mu.Unlock()
			request, state = r, apitypes.RestoreState{User: r.User, Office: "plzen", BackupTime: day(18, 9), Users: 1, Messages: 3, Entries: 2}
			return state, nil
		}),
		api.RestoreStatus.Handle(func(context.Context, apitypes.RestoreRequest) (apitypes.RestoreState, error) {
			mu.Lock()
			defer mu.Unlock()
			return state, nil
		}),
	}
	base, _ := newServer(t)
	deps := base.d
	deps.API = append(slices.DeleteFunc(slices.Clone(deps.API), func(r api.Route) bool {
		return slices.ContainsFunc(replaced, func(x api.Route) bool { return x.Operation == r.Operation })
	}), replaced...)
	nodeOf(base).zone = time.FixedZone("Etc/GMT-1", 3600)
	s, err := New(deps)
	if err != nil {
		t.Fatal(err)
	}
	b, node := signedInBrowser(t, s)

	submit := func(want apitypes.RestoreRequest) {
		t.Helper()
		const options = `[...document.querySelectorAll("[name=as_of] option")].map((o) => o.text).join()`
		if got := browsertest.Eval[string](b, options); got != "Latest backup,20 December 2026,18 December 2026,1 December 2026" {
			t.Errorf("the page offers %s", got)
		}
		const machine = `document.querySelector("[name=office] [value='0000000000000007']").text`
		if got := browsertest.Eval[string](b, machine); got != "plzen, 2026-12-01 02:00, revoked or removed (0000000000000007)" {
			t.Errorf("the page offers the replaced machine as %s", got)
		}
		b.Fill("#restore [name=key]", "secret")
		b.Press("Shift+Tab") // the list of a select opens outside the page, where no click reaches it
		b.Press("ArrowDown")
		b.Press("ArrowDown")
		b.Click("#restore button")
		if want.User == "" {
			b.WaitVisible("[name=confirm]")
			b.Click("[name=confirm]")
		}
		b.WaitText(".restore-point", "the office plzen (backup time: 2026-12-18 10:00)")
		b.WaitText("#restore", "2 events and contacts were restored.")
		b.Audit()
		mu.Lock()
		defer mu.Unlock()
		if want.Office, want.Key, want.AsOf = request.Office, "secret", "2026-12-18"; request != want || request.Office == "" {
			t.Errorf("requested %+v, want %+v", request, want)
		}
	}
	b.Open(node.URL + "/people/mail?address=" + url.QueryEscape(evil))
	b.Fill("[name=folder]", "Bills")
	b.Fill("[name=message]", "invoice")
	submit(apitypes.RestoreRequest{User: evil, Folder: "Bills", Message: "invoice"})

	b.Open(node.URL + backupsPath)
	b.ClickText(".page-tabs a", "Restore from a backup")
	b.WaitVisible("#restore")
	submit(apitypes.RestoreRequest{})
}
