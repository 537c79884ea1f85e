package ui

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func (s *Server) routeOffices(mux router) {
	mux.HandleFunc("GET /system", s.page(s.systemPage))
	mux.HandleFunc("GET /system/office", s.page(s.officePage))
	mux.HandleFunc("GET "+removeOfficePath, s.page(s.removeOfficePage))
	s.routeRelayGuide(mux)
	s.routeCandidate(mux)
	s.routeInternet(mux)
	mux.HandleFunc("GET "+addOfficePath, s.page(s.addOfficePage))
	s.routeExpected(mux)
	s.routeActions(mux, map[string]action{"disk-key": s.showDiskKey, "disk-key-confirm": s.confirmDiskKey, "disk-unlock": s.approveUnlock})
	mux.HandleFunc("POST /act/support-report", s.downloadSupportReport)
	mux.HandleFunc("GET "+branchStatusPath, s.branchStatusPage)
	s.routeActions(mux, map[string]action{"office-add": s.addOffice,
		"token-revoke": simple(s, addOfficePath, api.RevokeToken), "approve": s.approveJoin, "refuse": s.rejectJoin})
}

// listedOffice is an office as the list and its own page show it.
type listedOffice struct {
	apitypes.Member
	Users  int
	Alerts []alerts.Condition // the warnings and problems that it reports or that are about it
}

// IsDown reports whether the office is out of service for another reason than maintenance or a planned restart.
func (o listedOffice) IsDown() bool {
	return o.State != "serving" && !o.IsInMaintenance && o.Restart == nil
}

func (o listedOffice) urgency() int {
	return slices.Index([]bool{o.IsDown(), len(o.Alerts) > 0 || o.IsReverted, o.IsInMaintenance, true}, true)
}

// listOffices returns all offices, those with problems first.
func (s *Server) listOffices(ctx context.Context, x *frame) (all []listedOffice, err error) {
	health, err := api.MeshHealth.Call(ctx, s.node)
	if err != nil {
		return nil, err
	}
	for _, m := range x.Status.Members {
		o := listedOffice{Member: m}
		if i := slices.IndexFunc(health.Offices, func(h apitypes.OfficeSummary) bool { return h.Name == m.Name }); i >= 0 {
			o.Users = health.Offices[i].Users
		}
		all = append(all, o)
	}
	find := func(name string) int {
		return slices.IndexFunc(all, func(o listedOffice) bool { return o.Name == name })
	}
	for _, c := range x.Status.Conditions {
		i := find(c.Subject)
		if i < 0 {
			i = find(cmp.Or(c.Office, x.Status.Node))
		}
		if i >= 0 && c.SeverityName != alerts.SeverityNotice.String() {
			all[i].Alerts = append(all[i].Alerts, c)
		}
	}
	slices.SortStableFunc(all, func(a, b listedOffice) int { return a.urgency() - b.urgency() })
	return all, nil
}

// countVotes returns the number of offices that have a vote, and how many more of them can fail before no master can be
// elected. spare is negative if that is already so.
func countVotes(offices []apitypes.Member) (voters, spare int) {
	online := 0
	for _, m := range offices {
		if m.Role == "master" || m.Role == "voter" {
			if voters++; m.State == "serving" {
				online++
			}
		}
	}
	return voters, online - (voters/2 + 1)
}

// systemPage lists the offices.
func (s *Server) systemPage(ctx context.Context, x *frame, _ *http.Request) (err error) {
	x.Title, x.Page, x.Command, x.JSON = "Offices", "system", "posthouse office list", "/api/v1/status"
	var body struct {
		Offices       []listedOffice
		Voters, Spare int
	}
	body.Voters, body.Spare = countVotes(x.Status.Members)
	body.Offices, err = s.listOffices(ctx, x)
	x.Body = body
	return err
}
