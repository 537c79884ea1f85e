package membership

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/setting"
	"posthouse/mesh/domain"
	"posthouse/mesh/election"
	"posthouse/mesh/identity"
)

// Propose submits a change on behalf of the caller in ctx and returns when this node has applied it. Refusals and a
// missing master become *apitypes.Error.
func (cl *Cluster) Propose(ctx context.Context, body domain.Body) (domain.Result, error) {
	return cl.ProposeAs(ctx, cmp.Or(cl.Company.ActorName(ctx), cl.actor()), body)
}

// Update implements part.Company.
func (cl *Cluster) Update(ctx context.Context, build func() (domain.Body, error)) (domain.Result, error) {
	return setting.Updater{State: cl.state, CatchUp: cl.catchUpForChange,
		Propose: func(ctx context.Context, body domain.Body, ifUnchanged []byte) (domain.Result, error) {
			return cl.proposeIf(ctx, cmp.Or(cl.Company.ActorName(ctx), cl.actor()), body, ifUnchanged)
		}}.Update(ctx, build)
}

// catchUpForChange waits until this node has the master's state. Without a master, it fails as a proposal does.
func (cl *Cluster) catchUpForChange(ctx context.Context) error {
	e := cl.Elections.Election()
	if e == nil {
		return errNoMesh
	}
	if err := e.Current(ctx); err != nil {
		return cl.masterError(ctx, err)
	}
	return nil
}

var errNoMesh = &apitypes.Error{Kind: apitypes.Unavailable, Code: "mesh.fresh", Text: "This office does not belong to a company yet.",
	NextStep: "To set up a new company, run: posthouse init. If another office already runs Posthouse, run: posthouse join."}

// ProposeAs is like Propose, but attributes the change to actor.
func (cl *Cluster) ProposeAs(ctx context.Context, actor string, body domain.Body) (domain.Result, error) {
	return cl.proposeIf(ctx, actor, body, nil)
}

// proposeIf is like ProposeAs, with a domain.Command.IfUnchanged for body. The commands that make stored addresses
// follow the change have no condition.
func (cl *Cluster) proposeIf(ctx context.Context, actor string, body domain.Body, ifUnchanged []byte) (domain.Result, error) {
	if err := cl.d.Reconciler.CheckChange(body); err != nil {
		return domain.Result{}, err
	}
	return cl.d.Accounts.ProposeAndFollow(ctx, body, func(ctx context.Context, b domain.Body) (domain.Result, error) {
		c := &domain.Command{ID: identity.NewID(), Actor: actor, Body: b}
		if b == body {
			c.IfUnchanged = ifUnchanged
		}
		return cl.ProposeCommand(ctx, c)
	})
}

// ProposeCommand submits a command as it is, with its own ID and actor.
func (cl *Cluster) ProposeCommand(ctx context.Context, c *domain.Command) (domain.Result, error) {
	e := cl.Elections.Election()
	if e == nil {
		return domain.Result{}, errNoMesh
	}
	if err := cl.changes.enter(); err != nil {
		return domain.Result{}, err
	}
	defer cl.changes.leave()
	_, promotes := c.Body.(*domain.Promote) // an administrator has promoted this node
	if _, known := cl.state.Node(cl.id()); known && !promotes && cl.state.Allows(c.Body, cl.id()) != nil {
		return domain.Result{}, cl.Members.branchOnlyError()
	}
	cl.d.Audit.NoteProposal(ctx, c.ID)
	b, err := e.Propose(ctx, c.Encode())
	if r, ok := errors.AsType[*domain.Refusal](err); ok {
		return r.Result, cl.refused(r.Result)
	} else if err != nil {
		return domain.Result{}, cl.masterError(ctx, err)
	}
	r, err := domain.DecodeResult(b)
	if err != nil {
		return r, err
	}
	return r, cl.refused(r)
}

// masterError converts the failure of a request to the master into an API error.
func (cl *Cluster) masterError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	var none *election.NoMaster
	if !errors.As(err, &none) {
		return &apitypes.Error{Kind: apitypes.Unavailable, Code: "mesh.refused", Text: apitypes.FormatSentence(err.Error())}
	}
	if err := cl.Elections.DataError(); err != nil {
		return err
	}
	if err := cl.hungDiskError(); err != nil {
		return err
	}
	return cl.Elections.noMasterError(none)
}

// refused converts a rejection by the domain state into an API error, and returns nil for OK. The original text is
// replicated state and cannot change, so it is reworded here.
func (cl *Cluster) refused(r domain.Result) error {
	kind, code := apitypes.Usage, "domain."+strings.ReplaceAll(r.Code.String(), " ", "-")
	switch r.Code {
	case domain.OK:
		return nil
	case domain.Forbidden:
		kind = apitypes.Denied
	case domain.NotFound, domain.TokenUnknown:
		kind = apitypes.NotFound
	case domain.NameTaken, domain.Conflict, domain.InUse, domain.Founded, domain.NotPending, domain.NotFounded, domain.Stale:
		kind = apitypes.Conflict
	case domain.Limit:
		kind = apitypes.Unavailable
	}
	return &apitypes.Error{Kind: kind, Code: code, Text: i18n.CLIEnglish.Translate(apitypes.FormatSentence(r.Text))}
}
