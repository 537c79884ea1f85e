package ui

import (
	"context"
	"net/http"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// withoutPassword reports whether a user has neither a password nor a setup link.
func withoutPassword(u apitypes.User) bool {
	return u.NoPassword && !u.Disabled && u.InvitedUntil.IsZero()
}

// newPasswords sets a password for each user who has none, for example after a directory was deleted. A repeated submission
// shows the same passwords.
func (s *Server) newPasswords(ctx context.Context, _ *http.Request) (done, error) {
	ctx = context.WithoutCancel(ctx) // it takes some seconds
	s.importing.Lock()
	defer s.importing.Unlock()
	time.AfterFunc(importKept, func() { s.importing.Lock(); clear(s.imported); s.importing.Unlock() })
	d := done{Back: "/people", Text: "These passwords will not be shown again."}
	us, err := api.Users.Call(ctx, s.node)
	if err != nil {
		return d, err
	}
	for _, u := range us {
		key := "new " + u.ID
		if s.imported[key] == "" && withoutPassword(u) {
			secret := password()
			if err := api.ChangeUser.Do(ctx, s.node, apitypes.UserChange{Address: u.Address, Password: &secret}); err != nil {
				return d, err
			}
			s.imported[key] = secret
		}
		if s.imported[key] != "" {
			d.Lines = append(d.Lines, u.Address+"  "+s.imported[key])
		}
	}
	if len(d.Lines) == 0 {
		d.Text, d.Message = "", "All users have a password."
	}
	return d, nil
}
