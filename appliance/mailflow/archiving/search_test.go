package archiving

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mailstore/log"
	"posthouse/mesh"
)

const anna = "anna@company.test"

// serveMatches makes an office answer every search in an archive with the messages.
func serveMatches(o *parttest.Office, of mesh.NodeID, messages []apitypes.ArchivedMessage) {
	o.Serve(part.Part{Ops: []api.Route{
		api.OfficeArchive.Handle(func(context.Context) (apitypes.OfficeArchive, error) { return apitypes.OfficeArchive{}, nil }),
		api.SearchOfficeArchiveExactly.Handle(func(_ context.Context, q apitypes.OfficeArchiveSearch) ([]apitypes.ArchivedMessage, error) {
			isCopy := of != o.ID
			if isCopy != (len(q.Copies) > 0) {
				return nil, nil
			}
			return search(messages, q.Seen[of.String()], q.NewestFirst, q.Limit), nil
		}),
	}})
}

// searchPages returns all matches for Anna's address, which it requests one per page.
func searchPages(t *testing.T, o *parttest.Office) (found []string) {
	t.Helper()
	o.Env.Disk, o.Config.DataDir = log.Disk{}, t.TempDir()
	a := New(o.Host(), Deps{IsBackedUp: func() bool { return false }})
	o.Open(part.Part{RegisterData: a.Part(nil).RegisterData})

	ctx := apitypes.WithActor(t.Context(), apitypes.Actor{Name: "admin", Role: apitypes.CompanyAdmin})
	q := apitypes.ArchiveSearch{Text: anna, Limit: 1}
	for {
		page, err := a.search(ctx, q, nil)
		if err != nil || len(page.Unreachable) > 0 {
			t.Fatal(page, err)
		}
		for _, m := range page.Messages {
			found = append(found, fmt.Sprint(m.Office, m.Number))
		}

		if page.NextPage == "" {
			return found
		}
		q.Page = page.NextPage
	}
}

func TestBranchOnlyOfficeReportsOnlyItsOwnArchive(t *testing.T) {
	hq := parttest.NewOffice(t)
	brno, plzen, praha := hq.AddOffice("brno", true), hq.AddOffice("plzen", false), hq.AddOffice("praha", false)
	brno.IsCutOff.Store(true)
	serveMatches(plzen, plzen.ID, []apitypes.ArchivedMessage{{Office: "hq", Copy: "plzen/" + hq.ID.String(), Number: 1, From: anna}})
	serveMatches(praha, brno.ID, []apitypes.ArchivedMessage{{Office: "brno", Copy: "praha/" + brno.ID.String(), Number: 2, From: anna}})

	if got := searchPages(t, hq); !slices.Equal(got, []string{"plzen1"}) {
		t.Errorf("found %v", got)
	}
}
