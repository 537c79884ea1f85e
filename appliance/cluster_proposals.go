package appliance

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/election"
	"posthouse/mesh/identity"
)

// propose submits a change on behalf of the caller in ctx and returns when this node has applied it. Refusals and a
// missing master become *apitypes.Error.
func (n *Node) propose(ctx context.Context, body domain.Body) (domain.Result, error) {
	return n.proposeAs(ctx, n.proposer(ctx), body)
}

func (n *Node) proposer(ctx context.Context) string {
	return cmp.Or(n.company().ActorName(ctx), "posthouse on "+n.cfg.Name)
}

// Update implements part.Company.
func (c company) Update(ctx context.Context, build func() (domain.Body, error)) (domain.Result, error) {
	n := c.n
	return setting.Updater{State: n.state, CatchUp: n.elections.WaitUntilCaughtUp,
		Propose: func(ctx context.Context, body domain.Body, ifUnchanged []byte) (domain.Result, error) {
			return n.proposeIf(ctx, n.proposer(ctx), body, ifUnchanged)
		}}.Update(ctx, build)
}

var noMeshYet = &apitypes.Error{Kind: apitypes.Unavailable, Code: "mesh.fresh", Text: "This office does not belong to a company yet.",
	NextStep: "To set up a new company, run: posthouse init. If another office already runs Posthouse, run: posthouse join."}

// proposeAs is like propose, but attributes the change to actor.
func (n *Node) proposeAs(ctx context.Context, actor string, body domain.Body) (domain.Result, error) {
	return n.proposeIf(ctx, actor, body, nil)
}

// proposeIf is like proposeAs, with a domain.Command.IfUnchanged for body. The commands that make stored addresses
// follow the change have no condition.
func (n *Node) proposeIf(ctx context.Context, actor string, body domain.Body, ifUnchanged []byte) (domain.Result, error) {
	return n.accounts.ProposeAndFollow(ctx, body, func(ctx context.Context, b domain.Body) (domain.Result, error) {
		c := &domain.Command{ID: identity.NewID(), Actor: actor, Body: b}
		if b == body {
			c.IfUnchanged = ifUnchanged
		}
		if err := n.state.CheckReserve(c); err != nil { // an older master does not check it
			return domain.Result{}, refused(err)
		}
		return n.proposeCommand(ctx, c)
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
	case domain.NameTaken, domain.Conflict, domain.InUse, domain.Founded, domain.NotPending, domain.NotFounded, domain.Stale:
		kind = apitypes.Conflict
	case domain.Limit:
		kind = apitypes.Unavailable
	}
	return &apitypes.Error{Kind: kind, Code: code, Text: i18n.CLIEnglish.Translate(sentence(r.Result.Text))}
}

// sentence makes a text a sentence.
func sentence(s string) string { return apitypes.FormatSentence(s) }

func (n *Node) nodeName(id mesh.NodeID) string { return n.state.NodeName(id) }
