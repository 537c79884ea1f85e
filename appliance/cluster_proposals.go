package appliance

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/election"
	"posthouse/mesh/identity"
)

// propose gives a command to the mesh in the name of whoever asks in ctx and
// returns when it holds here. Refusals and a missing master become *apitypes.Error.
func (n *Node) propose(ctx context.Context, body domain.Body) (domain.Result, error) {
	return n.proposeAs(ctx, cmp.Or(n.actor(ctx), "posthouse on "+n.cfg.Name), body)
}

var noMeshYet = &apitypes.Error{Kind: apitypes.Unavailable, Code: "mesh.fresh", Text: "This office does not belong to a company yet.",
	NextStep: "To set up a new company, run: posthouse init. If another office already runs Posthouse, run: posthouse join."}

// proposeAs gives a command to the mesh and returns when it holds here.
func (n *Node) proposeAs(ctx context.Context, actor string, body domain.Body) (domain.Result, error) {
	return n.accounts.ProposeAndFollow(ctx, body, func(ctx context.Context, body domain.Body) (domain.Result, error) {
		return n.proposeCommand(ctx, &domain.Command{ID: identity.NewID(), Actor: actor, Body: body})
	})
}

// proposeCommand is proposeAs for a command that has its id already.
func (n *Node) proposeCommand(ctx context.Context, c *domain.Command) (domain.Result, error) {
	e := n.elections.Election()
	if e == nil {
		return domain.Result{}, noMeshYet
	}
	if err := n.changes.enter(); err != nil {
		return domain.Result{}, err
	}
	defer n.changes.leave()
	_, promotes := c.Body.(*domain.Promote) // a person has made this node lead
	if _, known := n.state.Node(n.id); known && !promotes && n.state.Allows(c.Body, n.id) != nil {
		return domain.Result{}, n.members.plainMember()
	}
	b, err := e.Propose(ctx, c.Encode())
	if err != nil {
		var r *domain.Refusal
		switch {
		case errors.As(err, &r):
			return r.Result, refused(err)
		case ctx.Err() != nil:
			return domain.Result{}, context.Cause(ctx)
		}
		var none *election.NoMaster
		if !errors.As(err, &none) {
			return domain.Result{}, &apitypes.Error{Kind: apitypes.Unavailable, Code: "mesh.refused", Text: sentence(err.Error())}
		}
		if err := n.elections.DataError(); err != nil {
			return domain.Result{}, err
		}
		return domain.Result{}, n.elections.unchangeable(none)
	}
	r, err := domain.DecodeResult(b)
	if err != nil {
		return r, err
	}
	return r, refused(r.Err())
}

// actor returns who asks in ctx, as every office records it; "" where nobody does.
func (n *Node) actor(ctx context.Context) string {
	name := apitypes.ActorFromContext(ctx).Name
	if name == apitypes.LocalActor { // the command line
		name = "root on " + n.cfg.Name
	}
	return name
}

// refused converts a rejection by the domain state into an API error. The original text is
// replicated state and cannot change, so it is reworded here.
func refused(err error) error {
	var r *domain.Refusal
	if !errors.As(err, &r) {
		return err
	}
	kind, code := apitypes.Usage, "domain."+strings.ReplaceAll(r.Result.Code.String(), " ", "-")
	switch r.Result.Code {
	case domain.Forbidden:
		kind = apitypes.Denied
	case domain.NotFound, domain.TokenUnknown:
		kind = apitypes.NotFound
	case domain.NameTaken, domain.Conflict, domain.InUse, domain.Founded, domain.NotPending, domain.NotFounded:
		kind = apitypes.Conflict
	case domain.Limit:
		kind = apitypes.Unavailable
	}
	return &apitypes.Error{Kind: kind, Code: code, Text: i18n.CLIEnglish.Translate(sentence(r.Result.Text))}
}

// sentence makes a text a sentence.
func sentence(s string) string { return apitypes.FormatSentence(s) }

func (n *Node) nodeName(id mesh.NodeID) string { return n.state.NodeName(id) }

func (n *Node) nodeByName(name string) (*domain.Node, error) {
	if x, ok := n.state.NodeByName(name); ok {
		return x, nil
	}
	var names []string
	for _, x := range n.state.Members() {
		names = append(names, x.Name)
	}
	return nil, apitypes.Errorf(apitypes.NotFound, "node.unknown", "There is no office named %q. Available offices: %s.", name,
		strings.Join(names, ", "))
}
