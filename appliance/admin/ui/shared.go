package ui

import (
	"context"
	"net/http"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func (s *Server) sharedPage(ctx context.Context, x *frame, _ *http.Request) (err error) {
	x.Title, x.Page, x.file, x.Command, x.JSON = "Shared mailboxes", "people", "shared", "posthouse shared list", "/api/v1/shared"
	x.Body, err = api.SharedMailboxes.Call(ctx, s.node)
	return err
}

// changeShared creates or changes a shared mailbox.
func (s *Server) changeShared(do api.Op[apitypes.SharedMailboxChange, apitypes.SharedMailbox]) action {
	return func(ctx context.Context, r *http.Request) (done, error) {
		dropUnchanged(r)
		c := apitypes.SharedMailboxChange{Address: s.address(ctx, r, "address"), Name: given(r, "title"), Home: given(r, "home")}
		c.ReadableByAll, c.BaseMembers, c.BaseReaders = checkbox(r, "everybody"), baseList(r, "members"), baseList(r, "readers")
		for field, to := range map[string]**[]string{"members": &c.Members, "readers": &c.Readers} {
			people := names(r.PostFormValue(field))
			// Without a list, a new mailbox takes over the recipients of the group or alias that it replaces.
			if len(people) > 0 || do == api.ChangeSharedMailbox && isChanged(r, field) {
				*to = &people
			}
		}
		return done{Back: "/people/shared"}, do.Do(ctx, s.node, c)
	}
}
