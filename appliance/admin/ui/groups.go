package ui

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/namesearch"
)

const groupsPath = "/people/groups"

// names splits a form field into users and groups. Spaces separate addresses, but not names, which can contain spaces.
func names(text string) (out []string) {
	for _, one := range namesearch.Split(text) {
		parts := strings.Fields(one)
		if slices.ContainsFunc(parts, func(p string) bool { return !strings.Contains(p, "@") || strings.HasPrefix(p, "<") }) {
			parts = []string{one}
		}
		out = append(out, parts...)
	}
	return out
}

// groupForm is a group with the choices for its form.
type groupForm struct {
	apitypes.Group
	Offices []string
}

func (s *Server) groupsPage(ctx context.Context, x *frame, r *http.Request) error {
	x.Title, x.Page, x.file, x.Command, x.JSON = "Groups", "people", "groups", "posthouse group list", "/api/v1/groups"
	gs, err := api.Groups.Call(ctx, s.node)
	if err != nil {
		return err
	}
	var offices []string
	for _, m := range x.Status.Members {
		offices = append(offices, m.Name)
	}
	q := strings.TrimSpace(r.FormValue("q"))
	body := struct {
		Query, Open string
		Blank       groupForm
		Groups      []groupForm
		More        int
	}{Query: q, Open: r.FormValue("open"), Blank: groupForm{Offices: offices}}
	for _, g := range gs {
		switch {
		case !has(q, append([]string{g.Address, g.Name}, g.Members...)...):
		case len(body.Groups) == mostRows && g.Address != body.Open:
			body.More++
		default:
			body.Groups = append(body.Groups, groupForm{g, offices})
		}
	}
	x.Body = body
	return nil
}

// putGroup creates or changes a group.
func (s *Server) putGroup(ctx context.Context, r *http.Request) (done, error) {
	c := apitypes.GroupChange{New: !r.PostForm.Has("seen"), BaseMembers: apitypes.Words(r.PostFormValue("seen")),
		Group: apitypes.Group{Address: s.address(ctx, r, "address"), Name: r.PostFormValue("title"), Members: names(r.PostFormValue("members")),
			Owner: strings.TrimSpace(r.PostFormValue("owner")), AllowsExternal: r.PostFormValue("outside") != ""}}
	c.KeepName, c.KeepOwner, c.KeepAllowsExternal = !isChanged(r, "title"), !isChanged(r, "owner"), !isChanged(r, "outside")
	if r.PostForm.Has("fill_with") {
		with := r.PostFormValue("fill_with")
		if c.NewDynamicScope = &with; with != "" {
			c.Members, c.BaseMembers = nil, nil
		}
	}
	return done{Back: groupsPath + "?open=" + url.QueryEscape(c.Address)}, api.PutGroup.Do(ctx, s.node, c)
}

// changeMember adds a user to a group, or removes the user.
func (s *Server) changeMember(in bool) action {
	return func(ctx context.Context, r *http.Request) (done, error) {
		who, c := r.PostFormValue("who"), apitypes.MembersChange{Group: r.PostFormValue("group")}
		if in {
			c.Add = []string{who}
		} else {
			c.Remove = []string{who}
		}
		return done{Back: person(who) + "#in-groups"}, api.ChangeMembers.Do(ctx, s.node, c)
	}
}

// findPeople suggests users and groups for the beginning of a name; see people.js.
func (s *Server) findPeople(w http.ResponseWriter, r *http.Request) {
	s.show(w, r, func(ctx context.Context) error {
		found, err := api.FindUsers.Call(ctx, s.node, r.FormValue("find"))
		if err == nil {
			s.render(w, r, http.StatusOK, "found", found)
		}
		return err
	})
}
