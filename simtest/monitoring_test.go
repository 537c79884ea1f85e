package simtest

import (
	"bytes"
	"context"
	"fmt"
	stdimage "image"
	"image/png"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
	"posthouse/mesh/publish"
)

// listConnections describes the connections that the caller in ctx sees at hq, in sorted order.
func (w *World) listConnections(ctx context.Context) (list apitypes.ConnectionList, summary string) {
	list, err := api.Connections.Call(ctx, w.Office("hq").API(), apitypes.ConnectionFilter{})
	if err != nil {
		w.tb.Fatal(err)
	}
	var lines []string
	for _, c := range list.Connections {
		lines = append(lines, fmt.Sprintf("%s/%s/%s/%s", strings.TrimSuffix(c.User, "@"+Domain), c.Protocol, c.Office, c.Via))
	}
	slices.Sort(lines)
	return list, strings.Join(lines, " ")
}

func TestConnectionsLogsAndDisksOfAllOffices(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		hq := w.Office("hq").API()
		proxied, err := w.LogInAs("plzen", "praha", testPassword)
		must(err)
		defer proxied.Close()
		direct, err := w.LogInAs("hq", "hq", testPassword)
		must(err)
		defer direct.Close()
		submission, err := w.smtp("hq", 587, "praha@"+Domain, testPassword)
		must(err)
		defer submission.close()
		incoming, err := w.smtp("plzen", 25, "", "")
		must(err)
		defer incoming.close()

		const ofPraha = "praha/imap/praha/plzen praha/submission/praha/hq"
		all, summary := w.listConnections(Ctx())
		if summary != "/smtp/plzen/ hq/imap/hq/ "+ofPraha || all.Connections[1].From != w.Office("plzen").Addr.String() {
			t.Fatalf("got %s: %+v", summary, all)
		}
		for folder, want := range map[string]string{"Drafts": "Drafts", "Missing": ""} {
			proxied.Select(folder, nil).Wait() // a failure closes the open folder
			list, _ := w.listConnections(Ctx())
			if got := list.Connections[1].Folder; got != want {
				t.Errorf("after selecting %s, the open folder is %q", folder, got)
			}
		}
		praha, err := mesh.ParseNodeID(w.Office("hq").sees("praha").ID)
		must(err)
		officeAdmin := apitypes.WithActor(t.Context(), apitypes.Actor{Name: "ota", Role: apitypes.OfficeAdmin, Office: praha})
		if _, summary := w.listConnections(officeAdmin); summary != ofPraha {
			t.Errorf("the administrator of praha sees %s", summary)
		}
		for _, q := range []apitypes.DisconnectRequest{{ID: all.Connections[0].ID}, {ID: all.Connections[3].ID}, {User: "hq"}} {
			if api.Disconnect.Do(officeAdmin, hq, q) == nil {
				t.Errorf("the administrator of praha closed %+v", q)
			}
		}
		if api.SearchLog.Do(officeAdmin, hq, apitypes.LogSearch{}) == nil ||
			api.SearchLog.Do(Ctx(), w.Office("praha").API(), apitypes.LogSearch{Office: "hq"}) == nil {
			t.Error("an office administrator or a branch-only office read the log of hq")
		}

		if result, err := api.Disconnect.Call(officeAdmin, hq, apitypes.DisconnectRequest{User: "praha"}); err != nil || result.Closed != 2 {
			t.Fatalf("got %+v, %v", result, err)
		}
		must(api.Disconnect.Do(Ctx(), hq, apitypes.DisconnectRequest{ID: all.Connections[3].ID}))
		w.Until("only the IMAP client at hq is left", 5*time.Second, func() bool {
			_, summary := w.listConnections(Ctx())
			return summary == "hq/imap/hq/"
		})
		_, _, submissionErr := submission.say("NOOP")
		_, _, incomingErr := incoming.say("NOOP")
		if proxied.Noop().Wait() == nil || submissionErr == nil || incomingErr == nil || direct.Noop().Wait() != nil {
			t.Error("the wrong clients were disconnected")
		}
		overview, err := api.Overview.Call(Ctx(), hq)
		if err != nil || !strings.Contains(fmt.Sprint(overview.Events), "Closed all connections of praha@"+Domain) {
			t.Errorf("the audit log has %v, %v", overview.Events, err)
		}
		if api.SetLogo.Do(Ctx(), w.Office("praha").API(), apitypes.LogoUpload{Content: sampleLogo(48)}) == nil {
			t.Error("a branch-only office set the logo")
		}

		w.Stop("plzen")
		found, err := api.SearchLog.Call(Ctx(), hq, apitypes.LogSearch{Office: "praha", Part: "smtpd", Text: "disconnected administrator"})
		if err != nil || len(found.Entries) != 1 || found.Entries[0].Office != "praha" || len(found.Unreachable) > 0 {
			t.Errorf("got %+v, %v", found, err)
		}
		space, err := api.DiskSpace.Call(Ctx(), hq)
		if err != nil || len(space.Disks) != 2 || space.Disks[1].TotalBytes != diskSize || !slices.Equal(space.Unreachable, []string{"plzen"}) {
			t.Errorf("got %+v, %v", space, err)
		}

		w.Office("plzen").Start()
		w.Until("the log of plzen has its earlier run", time.Minute, func() bool {
			found, err := api.SearchLog.Call(Ctx(), hq, apitypes.LogSearch{Office: "plzen", Part: "node", Text: "Posthouse stopped"})
			return err == nil && len(found.Entries) > 0
		})
	})
}

func sampleLogo(width int) []byte {
	var b bytes.Buffer
	png.Encode(&b, stdimage.NewGray(stdimage.Rect(0, 0, width, 24))) // writing to a buffer cannot fail
	return b.Bytes()
}

func TestLogoOutlivesItsOfficeAndIgnoresForgeries(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		w.Until("the mesh is whole", time.Minute, w.isHealthy)
		hq, praha := w.Office("hq"), w.Office("praha")
		await := func(o *Office, width int) {
			t.Helper()
			w.Until(fmt.Sprintf("%s has a logo of width %d", o.Name, width), 3*time.Minute, func() bool {
				logo, err := api.Logo.Call(Ctx(), o.API())
				return err == nil && logo.Width == width && logo.IsSet == (width > 0)
			})
		}
		w.Stop("praha")
		if err := api.SetLogo.Do(Ctx(), w.Office("plzen").API(), apitypes.LogoUpload{Content: sampleLogo(48)}); err != nil {
			t.Fatal(err)
		}
		await(hq, 48)
		w.Kill("plzen")
		w.Start("praha")
		w.Until("plzen is revoked", 3*time.Minute, func() bool { _, err := w.Revoke("plzen"); return err == nil })
		await(praha, 48)

		time.Sleep(time.Minute) // until no change makes hq publish the logo again
		id, err := mesh.ParseNodeID(praha.sees("hq").ID)
		if err != nil {
			t.Fatal(err)
		}
		var name string
		err = praha.process().node.Publisher().Scan(id, "logo/", func(found string, _ publish.Piece) error { name = found; return nil })
		if err != nil {
			t.Fatal(err)
		}
		hq.publishes(name, "another image")
		w.Until("praha rejects the copy of hq", time.Minute, func() bool {
			logo, err := api.Logo.Call(Ctx(), praha.API())
			return err == nil && logo.Width == 48 && slices.Equal(logo.MissingAt, []string{"hq"})
		})

		w.Until("the logo is removed", time.Minute, func() bool { return api.RemoveLogo.Do(Ctx(), hq.API(), api.None{}) == nil })
		await(praha, 0)
	})
}
