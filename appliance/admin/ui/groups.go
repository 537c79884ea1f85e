package ui

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/namesearch"
)

const groupsPath = "/people/groups"

var groupKind = objectKind{Name: "group", Icon: "users", path: groupsPath}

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

func (s *Server) groupsPage(ctx context.Context, x *frame, r *http.Request) error {
	x.Title, x.file, x.Command, x.JSON = "Groups", "groups", "posthouse group list", "/api/v1/groups"
	all, err := api.Groups.Call(ctx, s.node)
	if err != nil {
		return err
	}
	l := i18n.FromContext(ctx)
	_, err = showObjects(x, r, groupKind, all, func(g apitypes.Group) summary {
		row := summary{Key: g.Address, Name: g.Name, Facts: []string{l.Count(len(g.Members), "%d member|%d members")}, keywords: g.Members}
		if g.DynamicScope == "everybody" {
			row.Facts = append(row.Facts, l.T("all users"))
		} else if g.DynamicScope != "" {
			row.Facts = append(row.Facts, l.T("all users at %s", l.WithOfficeNames(s.displayName).Office(g.DynamicScope)))
		}
		if g.AllowsExternal {
			row.Facts = append(row.Facts, l.T("accepts external mail"))
		}
		return row
	})
	return err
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
	saved, err := api.PutGroup.Call(ctx, s.node, c)
	return groupKind.afterSave(cmp.Or(saved.Address, c.Address), c.New, err)
}

func (s *Server) joinGroup(ctx context.Context, r *http.Request) (done, error) {
	who := r.PostFormValue("who")
	c := apitypes.MembersChange{Group: r.PostFormValue("group"), Add: []string{who}}
	return done{Back: person(who) + "#in-groups"}, api.ChangeMembers.Do(ctx, s.node, c)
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
