package ui

import (
	"context"
	"net/http"
	"slices"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

const replicasPath = "/replicas"

// overviewReplicasTimeout keeps a page quick while an office has just stopped responding.
const overviewReplicasTimeout = time.Second

// replicaList is the state of the replicas as pages show it.
type replicaList struct{ apitypes.Replicas }

// Of returns the replication status for the named office's mailboxes. It returns nil if replicas are
// off or their state is unknown.
func (l replicaList) Of(office string) *replicaStatus {
	for _, r := range l.All() {
		if r.Office == office {
			return r
		}
	}
	return nil
}

// All returns the status of each office's replicas, or nil if replicas are off.
func (l replicaList) All() (all []*replicaStatus) {
	for _, r := range l.Offices {
		if l.On {
			all = append(all, &replicaStatus{r})
		}
	}
	return all
}

// WithoutCopy returns the offices whose mail has no copy on another machine.
func (l replicaList) WithoutCopy() []apitypes.ReplicaStatus {
	return slices.DeleteFunc(slices.Clone(l.Offices), func(r apitypes.ReplicaStatus) bool { return !r.HasNoCopy })
}

type replicaStatus struct{ apitypes.ReplicaStatus }

// CopiedPercent returns the progress of the initial copy of the office's mailboxes to their
// replicas, from 0 to 100. FirstCopy must be set.
func (r *replicaStatus) CopiedPercent() int64 {
	return 100 * r.FirstCopy.CopiedBytes / max(r.FirstCopy.TotalBytes, 1)
}

// overviewReplicas returns the state of the replicas if it is available quickly. Otherwise a user's page
// shows only their places, which are part of the status.
func (s *Server) overviewReplicas(ctx context.Context, x *frame) replicaList {
	hasReplicas := slices.ContainsFunc(x.Status.Members, func(m apitypes.Member) bool { return m.ReplicasAt != "" })
	if !hasReplicas || !api.IsAllowed(x.Actor.Role, api.Replicas) {
		return replicaList{}
	}
	ctx, cancel := context.WithTimeout(ctx, overviewReplicasTimeout)
	defer cancel()
	list, err := api.Replicas.Call(ctx, s.node)
	if err != nil {
		s.d.Log.Debug("the overview lacks the state of the replicas", "err", err)
	}
	return replicaList{list}
}

func (s *Server) routeReplicas(mux router) {
	mux.HandleFunc("GET "+replicasPath, s.page(s.replicasPage))
	s.routeActions(mux, map[string]action{"replicas": s.changeReplicas, "replicas-place": s.placeReplicas, "failover": s.failOver,
		"replicas-verify": s.verifyReplicas, "replicas-reset": simple(s, replicasPath, api.ResetReplicas), "accept-risk": s.acceptRisk,
		"office-copy-limit": s.changeCopyLimit, "auto-failover": s.setAutoFailover})
}

// replicasBody is the content of the page Replicas.
type replicasBody struct {
	replicaList
	Automatic []autoFailover
}

type autoFailover struct{ apitypes.AutoFailover }

// Minutes returns the delay, which is 0 if automatic failover is off.
func (a autoFailover) Minutes() int { return int(a.DelaySeconds / 60) }

// Choices returns the delays in minutes that the page offers, including the current one.
func (a autoFailover) Choices() []int {
	choices := []int{5, 10, 30, 60}
	if a.Minutes() > 0 && !slices.Contains(choices, a.Minutes()) {
		choices = append(choices, a.Minutes())
		slices.Sort(choices)
	}
	return choices
}

func (s *Server) replicasPage(ctx context.Context, x *frame, _ *http.Request) error {
	x.Page, x.Command, x.JSON = "replicas", "posthouse replica status", "/api/v1/replicas"
	replicas, err := api.Replicas.Call(ctx, s.node)
	body := &replicasBody{replicaList: replicaList{replicas}}
	x.Body = body
	if err != nil || !replicas.On || !api.IsAllowed(x.Actor.Role, api.AutoFailovers) {
		return err
	}

	choices, err := api.AutoFailovers.Call(ctx, s.node)
	if err != nil { // as at a branch-only office
		s.d.Log.Debug("the page lacks the automatic failover", "err", err)
	}
	for _, c := range choices {
		body.Automatic = append(body.Automatic, autoFailover{c})
	}
	return nil
}

func (s *Server) setAutoFailover(ctx context.Context, r *http.Request) (done, error) {
	change := apitypes.AutoFailoverChange{Office: r.PostFormValue("name"), Delay: r.PostFormValue("delay")}
	return done{Back: replicasPath, Message: i18n.Text("Saved.")}, api.SetAutoFailover.Do(ctx, s.node, change)
}

// changeCopyLimit sets the rate and the hours of an office's copy limit.
func (s *Server) changeCopyLimit(ctx context.Context, r *http.Request) (done, error) {
	dropUnchanged(r)
	c := apitypes.NodeChange{Name: r.PostFormValue("name"), CopyLimit: ifPresent(r, "limit"), CopyLimitHours: ifPresent(r, "hours")}
	return done{Back: replicasPath, Message: i18n.Text("Saved.")}, api.ChangeNode.Do(ctx, s.node, c)
}

func (s *Server) changeReplicas(ctx context.Context, r *http.Request) (done, error) {
	change, d := apitypes.ReplicasChange{On: r.PostFormValue("on") == "yes"}, done{Back: replicasPath}
	if d.Message = i18n.Text("Replicas are off."); change.On {
		d.Message = i18n.Text("Replicas are on. The first copies are made in the background.")
	}
	return d, api.ChangeReplicas.Do(ctx, s.node, change)
}

func (s *Server) placeReplicas(ctx context.Context, r *http.Request) (done, error) {
	return done{Back: replicasPath, Message: i18n.Text("Saved.")},
		api.PlaceReplicas.Do(ctx, s.node, apitypes.ReplicaPlacement{Office: r.PostFormValue("name"), At: r.PostFormValue("at")})
}

func (s *Server) acceptRisk(ctx context.Context, r *http.Request) (done, error) {
	return done{Back: replicasPath, Message: i18n.Text("Saved.")},
		api.AcceptRisk.Do(ctx, s.node, apitypes.RiskAcceptance{Office: r.PostFormValue("name"), Undo: r.PostFormValue("undo") == "yes"})
}

func (s *Server) verifyReplicas(ctx context.Context, _ *http.Request) (done, error) {
	start, err := api.VerifyReplicas.Call(ctx, s.node, api.None{})
	d := done{Back: replicasPath, Message: i18n.Text("Verification started.")}
	if len(start.Unreachable) > 0 {
		d.Message = i18n.Text("Verification started, except at the offices that are not responding.")
	}
	return d, err
}

// failOver fails an office over and shows the result. Whether that includes a promotion is decided before the
// confirmation and sent back with it, so that an administrator never gets a promotion without having read of it.
func (s *Server) failOver(ctx context.Context, r *http.Request) (done, error) {
	d, office := done{Back: replicasPath}, r.PostFormValue("name")
	if pressed(r) && !r.PostForm.Has("promote") {
		plan, err := api.PlanFailover.Call(ctx, s.node, office)
		if err != nil {
			return d, err
		}
		if r.PostForm.Set("promote", "no"); plan.NeedsPromotion {
			r.PostForm.Set("promote", "yes")
		}
	}
	result, err := api.FailOver.Call(ctx, s.node, apitypes.FailoverRequest{Office: office, Promote: r.PostForm.Get("promote") == "yes"})
	if err != nil {
		return d, err
	}
	return d, &page{"failover", frame{Title: "Failover", Body: result}}
}
