package theft

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"posthouse/appliance/cluster/maintenance"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

func TestWhoHasTheOldPasswordAfterATheftIsKnown(t *testing.T) {
	s, eva, do := withBranch(t)
	if now, err := s.TheftReport(t.Context(), "plzen"); err != nil || len(now.Users) != 1 || now.Mailboxes != 1 || now.WasCandidate {
		t.Fatalf("before: %+v, %v", now, err)
	}
	do(&domain.RevokeNode{Node: 2})
	const first = `{"version":1,"since":"2026-12-24T10:00:00Z"}`
	do(&domain.SetSettings{Values: map[string]string{theftKey.Name + mesh.NodeID(2).String(): first}})
	do(&domain.UpdateUser{User: eva.ID, Attributes: map[string]string{accounts.StolenPasswordAttribute.Name: "1"}})
	if now, err := s.TheftReport(t.Context(), "plzen"); err != nil || len(now.Users) != 1 || now.Since.IsZero() {
		t.Errorf("after: %+v, %v", now, err)
	}
	do(accounts.StolenPasswordAttribute.Command(eva.ID, "0")) // the password is a later one
	if now, err := s.TheftReport(t.Context(), "plzen"); err != nil || len(now.Users) != 0 {
		t.Errorf("with a new password: %+v, %v", now, err)
	}
}

func TestTheftOfACandidateNamesTheBucket(t *testing.T) {
	s, _, do := withBranch(t)
	box, err := s.state.SealSecret("backup.credentials", []byte("{}"))
	if err != nil {
		t.Fatal(err)
	}
	do(&domain.SetSettings{Values: map[string]string{"backup.bucket": `{"url":"s3://offsite/mail"}`},
		Secrets: map[string]*domain.Sealed{"backup.credentials": box}})
	for office, isNamed := range map[string]bool{"hq": true, "plzen": false} {
		report, err := s.TheftReport(t.Context(), office)
		if text := fmt.Sprint(report.Describe()); err != nil || strings.Contains(text, "s3://offsite/mail") != isNamed {
			t.Errorf("%s: %s, %v", office, text, err)
		}
	}
}

func TestWhatFollowsFromATheftIsDoneAlsoAfterAFailure(t *testing.T) {
	s, eva, do := withBranch(t)
	propose, leads := companyOf(s).propose, true
	companyOf(s).propose = func(ctx context.Context, b domain.Body) (domain.Result, error) {
		if !leads {
			return domain.Result{}, errors.New("nobody leads")
		}
		return propose(ctx, b)
	}
	revoke := func(context.Context, string) error {
		do(&domain.RevokeNode{Node: 2})
		leads = false
		return nil
	}
	node := api.NewInProcessClient(api.Handler([]api.Route{api.RevokeNode.Handle(api.NoResult(revoke))}, nil))
	s.d.APIClient = func() *api.Client { return node }
	open := func(want int) {
		t.Helper()
		if now, err := s.TheftReport(t.Context(), "plzen"); err != nil || len(now.Users) != want || now.Since.IsZero() {
			t.Errorf("%+v, %v", now, err)
		}
	}
	if _, err := s.ReportStolen(apitypes.WithActor(t.Context(), apitypes.Actor{Name: "karla", Role: apitypes.CompanyAdmin}),
		"plzen"); err != nil {
		t.Fatal(err)
	}
	open(1)
	for _, leads = range []bool{false, true} {
		todo, _ := s.due()
		if len(todo) != 1 {
			t.Fatalf("%d things are due", len(todo))
		}
		if err := todo[0](t.Context()); err == nil != leads {
			t.Errorf("somebody leads: %v, %v", leads, err)
		}
		open(1)
	}
	if todo, _ := s.due(); len(todo) != 0 {
		t.Errorf("%d things are due again", len(todo))
	}
	do(&domain.SetPassword{User: eva.ID})
	open(0)
}

func TestTheftIsHandledWithFullSettings(t *testing.T) {
	hq := parttest.NewOffice(t)
	plzen := hq.AddOffice("plzen", true)
	hq.Declare(maintenance.Declared)
	c := hq.Host().Company
	filler := map[string]string{}
	for i := range domain.MaxValues - hq.State.ValueCount() {
		filler[fmt.Sprint("maintenance.", i)] = "x" // a reserved prefix
	}
	hq.Apply(&domain.SetSettings{Values: filler})
	resets, rotations := 0, 0
	client := api.NewInProcessClient(api.Handler([]api.Route{
		api.RevokeNode.Handle(api.NoResult(func(context.Context, string) error { hq.Apply(&domain.RevokeNode{Node: plzen.ID}); return nil })),
		api.RotateDKIMKeys.Handle(func(ctx context.Context, _ api.None) ([]apitypes.DKIMKey, error) {
			_, err := c.Propose(ctx, &domain.SetSettings{Values: map[string]string{fmt.Sprint("dkim.", rotations): "key"}})
			if err == nil {
				rotations++
			}
			return nil, err
		})}, nil))
	s := newService(hq)
	s.d.APIClient = func() *api.Client { return client }
	s.d.ReplaceCodeKey = func(context.Context) error { resets++; return nil }

	_, err := s.ReportStolen(apitypes.WithActor(t.Context(), apitypes.Actor{Name: "admin", Role: apitypes.CompanyAdmin}), "plzen")
	const want = "Access for plzen has been revoked, but the settings are full. The theft could not be recorded. " +
		"The DKIM keys could not be replaced."
	if e, ok := errors.AsType[*apitypes.Error](err); !ok || e.Text != want {
		t.Errorf("got %v, want %q", err, want)
	}
	if x, _ := hq.State.Node(plzen.ID); x.Member() {
		t.Fatal("the office is still a member")
	}
	for free, wantRotations := range []int{0, 1, 1} {
		if report, err := s.TheftReport(t.Context(), "plzen"); err != nil || report.Since.IsZero() || len(report.Administrators) != 1 {
			t.Errorf("with %d values removed, the report is %+v, %v", free, report, err)
		}
		for range 2 {
			todo, _ := s.due()
			for _, do := range todo {
				if err := do(t.Context()); (err == nil) != (free == 2) {
					t.Errorf("with %d values removed: %v", free, err)
				}
			}
		}
		if resets != 1 || rotations != wantRotations {
			t.Errorf("with %d values removed: %d resets and %d key rotations", free, resets, rotations)
		}
		hq.Apply(&domain.SetSettings{Values: map[string]string{fmt.Sprint("maintenance.", free): ""}})
	}
	if todo, _ := s.due(); len(todo) > 0 || hq.State.Settings().Values[theftKey.Name+plzen.ID.String()] == "" {
		t.Errorf("the theft was not recorded; %d steps are due", len(todo))
	}
}

func TestARemovedMachineCanBeReportedStolen(t *testing.T) {
	for _, hasLeft := range []bool{false, true} {
		s, eva, do := withBranch(t)
		do(&domain.SetHome{User: eva.ID, Home: 1, IfVersion: 2})
		do(&domain.RevokeNode{Node: 2, Left: hasLeft})
		do(&domain.AdmitNode{ID: 3, Name: "plzen", Key: mesh.KeyHash{3}, Seal: mesh.SealKey{3}, Level: domain.Level})
		machine := mesh.NodeID(2).String()
		if q, err := s.confirmReport(t.Context(), machine); err != nil || !strings.Contains(q.Text, "treated as a master candidate") {
			t.Errorf("confirmation: %+v, %v", q, err)
		}
		report, err := s.ReportStolen(t.Context(), machine)
		if err != nil || report.Since.IsZero() || !report.WasCandidate || !report.Disk.IsIncomplete || report.Disk.FormerMailboxes != 1 {
			t.Errorf("report: %+v, %v", report, err)
		}
		stolen, _ := s.state.Node(2)
		replacement, _ := s.state.Node(3)
		if todo, _ := s.due(); !stolen.Revoked || !replacement.Member() || len(todo) != 1 {
			t.Errorf("stolen %+v, replacement %+v, %d steps due", stolen, replacement, len(todo))
		}
	}
}

func TestATheftIsRecordedIfItsOfficesDoNotFit(t *testing.T) {
	s, _, do := withBranch(t)
	do(&domain.RevokeNode{Node: 2})
	x, _ := s.state.Node(2)
	disk := apitypes.DiskContents{Mailboxes: 7, Archives: strings.Fields(strings.Repeat("an-office ", 1000))}
	err := s.noteTheft(t.Context(), x, &record{Version: 1, Disk: &disk})
	if got := s.theftOf(x).Disk; err != nil || got == nil || !got.IsIncomplete || got.Mailboxes != 7 {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestATheftIsRecordedWithTheMostAdministrators(t *testing.T) {
	s, _, do := withBranch(t)
	verifier := s.state.Admins()[0].Verifier
	var last mesh.ID
	for i := 1; i < domain.MaxAdmins; i++ {
		last = identity.NewID()
		do(&domain.CreateAdmin{Admin: domain.Admin{ID: last, Name: fmt.Sprint("admin", i), Verifier: verifier}})
	}
	do(&domain.RevokeNode{Node: 2})
	report, err := s.ReportStolen(t.Context(), "plzen")
	if err != nil || len(report.Administrators) != domain.MaxAdmins {
		t.Fatalf("%d administrators are named, %v", len(report.Administrators), err)
	}
	do(&domain.SetAdminPassword{Admin: last, Verifier: verifier})
	report, err = s.TheftReport(t.Context(), "plzen")
	if err != nil || len(report.Administrators) != domain.MaxAdmins-1 {
		t.Errorf("after a new password, %d are named, %v", len(report.Administrators), err)
	}
}
