package ui

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// office is a row of the overview: an office's status and its last hour.
type office struct {
	apitypes.Member
	History  apitypes.OfficeAvailability
	IsLocal  bool
	Replicas *replicaStatus // nil if replicas are off or their state is unknown
}

type overviewBody struct {
	apitypes.Overview
	Offices         []office
	HasReplicas     bool
	Pending         []apitypes.PendingJoin
	Forked          []apitypes.DiscardedChange
	Steps           []firstStep
	Queued          int
	OldestSeconds   int64
	MedianRTTMillis float64
	Activity        []told     // the most recent events
	StatsSince      *time.Time // start of the statistics, if this office started less than an hour ago
}

func (s *Server) overviewPage(ctx context.Context, x *frame, _ *http.Request) (err error) {
	x.Title, x.Page, x.Command, x.JSON = "Overview", "overview", "posthouse status", "/api/v1/status"
	var b overviewBody
	if x.Status.State == "fresh" || len(x.Status.Members) == 0 {
		x.Body = b
		return nil
	}
	if b.Overview, err = api.Overview.Call(ctx, s.node); err != nil {
		return err
	}
	if x.Can().Mesh {
		if b.Pending, err = api.PendingNodes.Call(ctx, s.node); err != nil {
			return err
		}
		if b.Forked, err = api.DiscardedChanges.Call(ctx, s.node); err != nil {
			return err
		}
		if b.Steps, err = s.firstSteps(ctx); err != nil {
			return err
		}
	}
	replicas := s.overviewReplicas(ctx, x)
	for _, m := range x.Status.Members {
		o := office{Member: m, IsLocal: m.Name == x.Status.Node, Replicas: replicas.Of(m.Name)}
		b.HasReplicas = b.HasReplicas || m.ReplicasAt != ""
		for _, r := range b.Overview.Offices {
			if r.Name == m.Name {
				o.History = r
			}
		}
		if n := len(o.History.Online); o.IsLocal && n < 60 {
			since := time.Now().Add(-time.Duration(n) * time.Minute)
			b.StatsSince = &since
		}
		b.Offices = append(b.Offices, o)
		b.Queued += m.QueuedRecipients
		b.OldestSeconds = max(b.OldestSeconds, m.OldestSeconds)
	}
	b.Queued += x.Status.OutboundMessages
	var rtts []float64
	for _, m := range x.Status.Members {
		if m.RTTMillis > 0 && m.State == "serving" && m.Name != x.Status.Node {
			rtts = append(rtts, m.RTTMillis)
		}
	}
	if slices.Sort(rtts); len(rtts) > 0 {
		b.MedianRTTMillis = rtts[len(rtts)/2]
	}
	b.Activity = toldOf(b.Events)
	b.Activity = b.Activity[:min(len(b.Activity), 8)]
	x.Body = b
	return nil
}

// spark draws a line through values, as the path of an SVG of 200 by 34.
func spark(values any) string {
	var list []float64
	switch v := values.(type) {
	case []int:
		for _, x := range v {
			list = append(list, float64(x))
		}
	case []float64:
		list = v
	}
	if len(list) == 1 {
		list = append(list, list[0])
	}
	if len(list) == 0 {
		list = []float64{0, 0}
	}
	most := max(1, slices.Max(list))
	var b strings.Builder
	for i, v := range list {
		fmt.Fprintf(&b, "%s%.1f %.1f ", map[bool]string{true: "M", false: "L"}[i == 0], 200*float64(i)/float64(len(list)-1), 31-28*v/most)
	}
	return b.String()
}

func sum(values []int) (n int) {
	for _, v := range values {
		n += v
	}
	return n
}

// bars draws the minutes at which an office was online, or was not, as the path of an
// SVG of 120 by 16.
func bars(online []bool, want bool) string {
	var b strings.Builder
	for i, v := range online {
		if v == want {
			fmt.Fprintf(&b, "M%d 2v12", 2*(60-len(online)+i)+1)
		}
	}
	return b.String()
}
