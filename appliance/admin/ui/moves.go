package ui

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// moves returns the moves that are running or ended within the last hour, for one user or, if user is "", for all.
func (s *Server) moves(ctx context.Context, user string) ([]*apitypes.Move, error) {
	if !api.IsAllowed(apitypes.ActorFromContext(ctx).Role, api.Moves) {
		return nil, nil
	}
	ms, err := api.Moves.Call(ctx, s.node)
	var out []*apitypes.Move
	for i := range slices.Backward(ms) {
		if m := &ms[i]; (user == "" || strings.EqualFold(m.User, user)) &&
			(!m.IsFinished() || time.Since(m.StartedAt.Add(m.Duration)) < time.Hour) {
			out = append(out, m)
		}
	}
	rank := func(m *apitypes.Move) int {
		switch {
		case !m.IsFinished():
			return 0
		case m.State != apitypes.MoveDone:
			return 1
		}
		return 2
	}
	slices.SortStableFunc(out, func(a, b *apitypes.Move) int { return rank(a) - rank(b) })
	return out, err
}

// closeOffice starts moving an office's mailboxes or, if it has none, decommissions the office.
func (s *Server) closeOffice(ctx context.Context, r *http.Request) (done, error) {
	name, to, d := r.PostFormValue("name"), r.PostFormValue("to"), done{Back: "/system"}
	us, err := s.livesAt(ctx, name)
	if err != nil {
		return d, err
	}
	removal := api.RemovalOf(r.PostFormValue("without-backups") != "")
	err = removal.Confirm(ctx, s.node, name)
	if asked, ok := errors.AsType[*question](err); ok {
		if asked.RequiredInput = name; len(us) > 0 {
			asked.Lines = append(asked.Lines, apitypes.Pluralize(len(us), "mailbox will be moved", "mailboxes will be moved")+" to "+to+".")
		}
	} else if typed := r.Form.Get(confirmField); err == nil && pressed(r) && !strings.EqualFold(strings.TrimSpace(typed), name) {
		err = apitypes.Errorf(apitypes.Usage, "node.typed", "The text you entered does not match %s. No changes were made.", name)
	}
	here := r.PostFormValue("page") != "" // the button is on the office's removal page
	if err != nil {
		if here {
			d.Back = removalPath(name)
		}
		return d, err
	}
	if len(us) == 0 {
		d.Message = name + " was decommissioned, and its machine can be shut down. Remove the office's DNS records."
		return d, removal.Do(api.WithConfirmer(ctx, nil), s.node, name)
	}
	if here {
		d.Back, d.Quiet = removalPath(name), true
	}
	ctx = api.WithConfirmer(ctx, nil) // already confirmed above
	// Report any other obstacle before a mailbox is moved.
	if e, refused := errors.AsType[*apitypes.Error](removal.Do(ctx, s.node, name)); refused && e.Code != "node.home" {
		return d, e
	}
	if to != "" && !strings.EqualFold(to, name) { // otherwise the first move fails
		if err := api.KeepOfficeGroups(ctx, s.node, name); err != nil {
			return d, err
		}
	}
	moving, err := s.moves(ctx, "")
	if err != nil {
		return d, err
	}
	for _, u := range us {
		if slices.ContainsFunc(moving, func(m *apitypes.Move) bool { return m.User == u && !m.IsFinished() }) {
			continue
		}
		if err := api.MoveMailbox.Do(ctx, s.node, apitypes.MoveRequest{User: u, To: to}); err != nil {
			return d, err
		}
	}
	d.Message = apitypes.Pluralize(len(us), "mailbox is", "mailboxes are") + " being moved from " + name +
		". When all moves have finished, open the office's page and decommission the office."
	return d, nil
}

// move starts moving the mailboxes of the selected users.
func (s *Server) move(ctx context.Context, r *http.Request) (done, error) {
	who := r.PostForm["who"]
	if len(who) == 0 {
		return done{Back: "/people"}, apitypes.Errorf(apitypes.Usage, "move.nobody", "Select the users whose mailboxes you want to move.")
	}
	d := done{Back: "/people", Quiet: true} // that page shows the progress of moves
	if len(who) == 1 {
		d.Back = person(who[0])
	}
	var wrong []string
	for _, w := range who {
		if err := api.MoveMailbox.Do(ctx, s.node, apitypes.MoveRequest{User: w, To: r.PostFormValue("to")}); err != nil {
			if len(who) == 1 {
				return d, err
			}
			wrong = append(wrong, err.Error())
		}
	}
	if len(wrong) > 0 {
		d.Text, d.Lines = "These mailboxes could not be moved. The other mailboxes are being moved.", wrong
	}
	return d, nil
}
