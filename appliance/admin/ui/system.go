package ui

import (
	"context"
	"net/http"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// administratorOf reads an administrator's name and role, which is one of roles, from the form.
func administratorOf(r *http.Request) apitypes.AdministratorChange {
	role, office, _ := strings.Cut(r.PostFormValue("role"), " ")
	return apitypes.AdministratorChange{Name: r.PostFormValue("name"), Role: apitypes.Role(role), Office: office}
}

func (s *Server) systemPage(ctx context.Context, x *frame, _ *http.Request) error {
	x.Title, x.Page, x.Command, x.JSON = "System", "system", "posthouse node list", "/api/v1/status"
	o, err := api.Overview.Call(ctx, s.node)
	if err != nil {
		return err
	}
	ts, err := api.Tokens.Call(ctx, s.node)
	if err != nil {
		return err
	}
	as, err := api.Administrators.Call(ctx, s.node)
	if err != nil {
		return err
	}
	us, err := api.Users.Call(ctx, s.node)
	if err != nil {
		return err
	}
	b, err := api.Backup.Call(ctx, s.node)
	if err != nil {
		return err
	}
	versions, err := s.updates(ctx)
	if err != nil {
		return err
	}
	replicas, err := api.Replicas.Call(ctx, s.node)
	if err != nil {
		return err
	}
	events := toldOf(o.Events)
	x.Body = struct {
		Tokens   []apitypes.Token
		Admins   []apitypes.Administrator
		People   []apitypes.User // users who could become administrators; truncated in a large company
		Roles    []choice
		Events   []told
		Backup   apitypes.Backup
		Updates  updates
		Replicas replicaList
	}{ts, as, us[:min(len(us), mostRows)],
		roles(x.Status.Members), events[:min(len(events), 20)], b, versions, replicaList{replicas}}
	return nil
}

// told is an event as the audit log shows it.
type told struct {
	At             time.Time
	By             string
	Lines, Details []string
}

// toldOf omits the events that have no description, such as automatic changes.
func toldOf(events []apitypes.Event) (out []told) {
	for _, e := range events {
		if lines, details := e.Describe(); len(lines) > 0 {
			out = append(out, told{e.At, e.By, lines, details})
		}
	}
	return out
}

// roles returns the choices for an administrator's role.
func roles(offices []apitypes.Member) []choice {
	all := []choice{{string(apitypes.CompanyAdmin), "everything"}, {string(apitypes.DomainAdmin), "users and mail at all offices"}}
	for _, o := range offices {
		all = append(all, choice{string(apitypes.OfficeAdmin) + " " + o.Name, "users and mail at " + o.Name})
	}
	return append(all, choice{string(apitypes.Auditor), "read-only access to the archive and the logs"})
}
