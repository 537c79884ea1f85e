package ui

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

const removeOfficePath = "/system/office/remove"

func removalPath(name string) string { return removeOfficePath + "?name=" + url.QueryEscape(name) }
func officePath(name string) string  { return "/system/office?name=" + url.QueryEscape(name) }
func stolenPath(name string) string  { return "/system/stolen?name=" + url.QueryEscape(name) }

// livesAt returns the addresses of the users, shared mailboxes and rooms at an office.
func (s *Server) livesAt(ctx context.Context, office string) ([]string, error) {
	us, err := api.Users.Call(ctx, s.node)
	if err != nil {
		return nil, err
	}
	rooms, err := api.Rooms.Call(ctx, s.node)
	var all []string
	for _, u := range us {
		if strings.EqualFold(u.Home, office) {
			all = append(all, u.Address)
		}
	}
	for _, x := range rooms {
		if strings.EqualFold(x.Home, office) {
			all = append(all, x.Address)
		}
	}
	return all, err
}

// maxOfficeIncidents is the number of incidents on an office's page, which links to the rest.
const maxOfficeIncidents = 8

func findOffice(x *frame, name string) (apitypes.Member, error) {
	i := slices.IndexFunc(x.Status.Members, func(m apitypes.Member) bool { return strings.EqualFold(m.Name, name) })
	if i < 0 {
		return apitypes.Member{}, apitypes.Errorf(apitypes.NotFound, "node.unknown", "There is no office named %s.", name)
	}
	return x.Status.Members[i], nil
}

// officePage shows an office's health, then its settings and the actions that the administrator's role allows.
func (s *Server) officePage(ctx context.Context, x *frame, r *http.Request) error {
	m, err := findOffice(x, r.FormValue("name"))
	if err != nil {
		return err
	}
	x.Title, x.Page, x.file, x.Command = s.displayName(m.Name), "system", "office", "posthouse office show "+m.Name
	var body struct {
		Office      listedOffice
		Health      apitypes.OfficeHealth
		Machine     apitypes.Machine
		BranchURL   string // "" for a master candidate
		Period      period
		Timeline    apitypes.Timeline
		Defaults    *apitypes.UserDefaults
		Maintenance apitypes.Maintenance
	}
	x.Body, body.BranchURL, body.Period = &body, s.d.Offices.BranchURL(m.Name), s.periodOf(ctx, r)
	if body.Health, err = api.OfficeHealth.Call(ctx, s.node, m.Name); err != nil {
		return err
	}
	if body.Machine, err = api.Machine.Call(ctx, s.node, m.Name); err != nil {
		return err
	}
	offices, err := s.listOffices(ctx, x)
	if err != nil {
		return err
	}
	body.Office = offices[slices.IndexFunc(offices, func(o listedOffice) bool { return o.Name == m.Name })]
	if body.Timeline, err = api.Events.Call(ctx, s.node, apitypes.HistoryRequest{Since: body.Period.Since, Office: m.Name}); err != nil {
		return err
	}
	body.Timeline.DropFolded()
	body.Health.Queues = withCurrentCounts(body.Health.Queues, m)
	if t := &body.Timeline; len(t.Incidents) > maxOfficeIncidents {
		t.Incidents, t.Omitted = t.Incidents[:maxOfficeIncidents], t.Omitted+len(t.Incidents)-maxOfficeIncidents
	}
	if api.IsAllowed(x.Actor.Role, api.UserDefaults) && !m.Relay && !m.IsUnverified {
		all, err := api.UserDefaults.Call(ctx, s.node)
		if err != nil {
			return err
		}
		body.Defaults = new(apitypes.UserDefaults)
		if i := slices.IndexFunc(all, func(d apitypes.UserDefaults) bool { return d.Office == m.Name }); i >= 0 {
			body.Defaults = &all[i]
		}
	}
	if m.IsInMaintenance && x.Can().Mesh {
		body.Maintenance, err = api.MaintenanceStatus.Call(ctx, s.node, m.Name)
	}
	return err
}

// withCurrentCounts gives the mail for an absent office the figures of the status, which the banner and the sidebar show.
// The health reports have another age.
func withCurrentCounts(reported []apitypes.QueueSummary, m apitypes.Member) (queues []apitypes.QueueSummary) {
	if !m.IsAbsent() {
		return reported
	}
	since := map[string]time.Time{}
	for _, q := range reported {
		if q.From == m.Name || q.Reason == apitypes.QueueHeld {
			queues = append(queues, q)
		} else {
			since[q.From] = q.Since
		}
	}
	for _, from := range slices.Sorted(maps.Keys(m.QueuedAt)) {
		queues = append(queues, apitypes.QueueSummary{From: from, To: m.Name, Messages: m.QueuedAt[from], Since: since[from],
			Reason: apitypes.QueueUnreachable})
	}
	return queues
}

// removeOfficePage shows what decommissioning an office or reporting it stolen affects. It is apart from the office's
// page, which stays open for hours, because it reads all users and asks all offices.
func (s *Server) removeOfficePage(ctx context.Context, x *frame, r *http.Request) error {
	m, err := findOffice(x, r.FormValue("name"))
	if err != nil {
		return err
	}
	x.Title, x.Page, x.file, x.Command = s.displayName(m.Name), "system", "office-remove", "posthouse office remove "+m.Name
	theft, err := api.TheftReport.Call(ctx, s.node, m.Name)
	if err != nil {
		return err
	}
	hosted, err := s.livesAt(ctx, m.Name)
	if err != nil {
		return err
	}
	moves, err := s.moves(ctx, "")
	x.Body = struct {
		Office        apitypes.Member
		Hosted, Theft []string
		Moves         []*apitypes.Move
	}{m, hosted, theft.Describe(),
		slices.DeleteFunc(moves, func(move *apitypes.Move) bool { return move.From != m.Name || move.State == apitypes.MoveDone })}
	return err
}

// changeNewPeople sets an office's defaults for new users.
func (s *Server) changeNewPeople(ctx context.Context, r *http.Request) (done, error) {
	c := apitypes.UserDefaultsChange{Office: r.PostFormValue("office"), Groups: new(append([]string{}, names(r.PostFormValue("groups"))...)),
		BaseGroups: baseList(r, "groups")}
	d := done{Back: officePath(c.Office) + "#new", Message: i18n.Text("Saved.")}
	if isChanged(r, "quota") {
		quota, err := megabytes(r, "quota")
		if err != nil {
			return d, err
		}
		c.Quota = cmp.Or(quota, new(int64(0)))
	}
	return d, api.ChangeUserDefaults.Do(ctx, s.node, c)
}

// nameOffice sets an office's display name.
func (s *Server) nameOffice(ctx context.Context, r *http.Request) (done, error) {
	shown := strings.TrimSpace(r.PostFormValue("shown"))
	c := apitypes.NodeChange{Name: r.PostFormValue("name"), DisplayName: &shown}
	return done{Back: officePath(c.Name), Message: i18n.Text("Saved.")}, api.ChangeNode.Do(ctx, s.node, c)
}

// changeOfficeHost sets an office's host name.
func (s *Server) changeOfficeHost(ctx context.Context, r *http.Request) (done, error) {
	c := apitypes.NodeChange{Name: r.PostFormValue("name"), Host: new(r.PostFormValue("host"))}
	return done{Back: officePath(c.Name), Message: i18n.Text("Saved.")}, api.ChangeNode.Do(ctx, s.node, c)
}

// changeOffice sets an office's role and its route for external mail.
func (s *Server) changeOffice(ctx context.Context, r *http.Request) (done, error) {
	c := apitypes.NodeChange{Name: r.PostFormValue("name")}
	d := done{Back: officePath(c.Name) + "#part", Message: i18n.Text("Saved.")}
	st, err := api.Status.Call(ctx, s.node)
	if err != nil {
		return d, err
	}
	for _, m := range st.Members {
		if m.Name != c.Name {
			continue
		}
		if lead := r.PostFormValue("candidate") == "yes"; lead != m.Candidate {
			c.Candidate = &lead
		}
		if out := given(r, "outbound"); out != nil && *out != m.Outbound {
			c.Outbound = out
		}
		if isMetered := r.PostFormValue("metered") == "yes"; isMetered != m.IsMetered {
			c.Metered = &isMetered
		}
	}
	if c == (apitypes.NodeChange{Name: c.Name}) {
		return d, nil
	}

	isNewCandidate := c.Candidate != nil && *c.Candidate
	if err := api.ChangeNode.Do(ctx, s.node, c); err != nil || !isNewCandidate {
		return d, err
	}
	return s.guideCandidate(ctx, c.Name), nil
}

// chooseTwin chooses one of two machines that run as an office.
func (s *Server) chooseTwin(ctx context.Context, r *http.Request) (done, error) {
	choice := apitypes.TwinChoice{Office: r.PostFormValue("name"), Address: r.PostFormValue("address")}
	if err := api.ChooseTwin.Do(ctx, s.node, choice); err != nil {
		return done{Back: "/system"}, err // the office has no page until its machine has rejoined
	}
	return done{Back: officePath(choice.Office)}, nil
}

// stolenPage shows the remaining steps after a theft.
func (s *Server) stolenPage(ctx context.Context, x *frame, r *http.Request) error {
	name := r.FormValue("name")
	t, err := api.TheftReport.Call(ctx, s.node, name)
	if err == nil && t.Since.IsZero() {
		return apitypes.Errorf(apitypes.NotFound, "stolen.unknown", "The server at the office %s has not been reported stolen.", name)
	}
	x.Title, x.Page, x.file, x.Command, x.JSON = s.displayName(t.Office), "system", "stolen", "posthouse office report-stolen "+name,
		"/api/v1/status"
	changes := &auditBody{zone: s.timeZone()}
	if t.Changes != nil {
		changes.Entries = t.Changes.Entries
	}
	x.Body = struct {
		apitypes.TheftReport
		Machine      string // selects the stolen machine, also if its replacement has the same name
		ChangesTable *auditBody
	}{t, name, changes}
	return err
}

// sayStolen revokes an office whose machine was stolen.
func (s *Server) sayStolen(ctx context.Context, r *http.Request) (done, error) {
	name := r.PostFormValue("name")
	if err := api.ReportStolen.Do(ctx, s.node, name); err != nil {
		return done{Back: removalPath(name)}, err
	}
	return done{Back: stolenPath(name)}, nil
}

// mostLetters is the number of users that fit in the URL of the letters page.
const mostLetters = 200

// stolenLetters creates setup links for the users who still have a password that the thief could crack.
func (s *Server) stolenLetters(ctx context.Context, r *http.Request) (done, error) {
	d := done{Back: stolenPath(r.PostFormValue("name"))}
	t, err := api.TheftReport.Call(ctx, s.node, r.PostFormValue("name"))
	if err != nil || len(t.Users) == 0 {
		return d, err
	}
	who := t.Users[:min(len(t.Users), mostLetters)]
	if _, err := api.Invitations.Call(ctx, s.node, apitypes.InvitationRequest{Users: who, Renew: true}); err != nil {
		return d, err
	}
	return done{Back: "/people/letters?" + url.Values{"who": who}.Encode(), Quiet: true}, nil
}
