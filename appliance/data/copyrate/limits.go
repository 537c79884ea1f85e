// Package copyrate limits and measures the rate of copies between offices: replicas, backups, archive copies and moves.
// It stores each office's limit and decides when it applies. transport/link enforces it on streams of class link.Copy.
package copyrate

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// limits holds the copy limits of all offices as JSON, by lowercase office name. A limit describes a site's line, so a machine that
// replaces an office under its name inherits it.
var limits = setting.Key[map[string]limit]{Name: "copy-limits", Codec: setting.JSON[map[string]limit](),
	Label: setting.Label{Name: "copy limits", IsSecondary: true}}

// Declared lists what the package stores in the domain state.
var Declared = setting.Declare(limits)

type limit struct {
	BitsPerSecond int64 `json:"bps"`
	// Hours is the result of hours.String, or "" if the limit always applies.
	Hours string `json:"hours,omitempty"`
}

// pruneBytes is the size of the stored value from which the limits of former offices are dropped.
const pruneBytes = 3 << 10

func keyOf(office *domain.Node) string { return strings.ToLower(office.Name) }

// at returns the bits per second that apply at a time in the company's time zone, or 0 for no limit. Hours that cannot
// be read, as with an unknown time zone, mean always.
func (l limit) at(now time.Time) int64 {
	if h, err := parseHours(l.Hours); err == nil && !h.contain(now) {
		return 0
	}
	return max(l.BitsPerSecond, 0)
}

// Between returns the limit that now applies to copies between two offices, in bits per second, or 0 if there is none.
func Between(c part.Company, a, b mesh.NodeID) (bitsPerSecond int64) {
	all := limits.Get(c.State())
	for _, id := range []mesh.NodeID{a, b} {
		if office, ok := c.State().Node(id); ok && len(all) > 0 {
			if rate := all[keyOf(office)].at(c.Now()); rate > 0 && (bitsPerSecond == 0 || rate < bitsPerSecond) {
				bitsPerSecond = rate
			}
		}
	}
	return bitsPerSecond
}

// Describe returns the limit of each member that has one.
func Describe(c part.Company) map[mesh.NodeID]*apitypes.CopyLimit {
	all := limits.Get(c.State())
	described := map[mesh.NodeID]*apitypes.CopyLimit{}
	for _, office := range c.State().Members() {
		if l := all[keyOf(office)]; l.BitsPerSecond > 0 {
			described[office.ID] = &apitypes.CopyLimit{BitsPerSecond: l.BitsPerSecond, Hours: l.Hours, IsActive: l.at(c.Now()) > 0}
		}
	}
	return described
}

// Change sets the rate and the hours of an office's limit, as documented in apitypes.NodeChange. Nil leaves either as it is.
func Change(ctx context.Context, c part.Company, office *domain.Node, rateText, hoursText *string) (err error) {
	if rateText == nil && hoursText == nil {
		return nil
	}
	if err := c.CheckCanAdminister(); err != nil {
		return err
	}
	var rate int64
	if rateText != nil {
		if rate, err = parseRate(*rateText); err != nil {
			return err
		}
	}
	var h hours
	if hoursText != nil {
		if h, err = parseHours(*hoursText); err != nil {
			return err
		}
	}
	var old, l limit
	err = limits.Update(ctx, c, func(all *map[string]limit) error {
		old = (*all)[keyOf(office)]
		if l = old; rateText != nil {
			l.BitsPerSecond = rate
		}
		if hoursText != nil {
			l.Hours = h.String()
		}
		if l.BitsPerSecond == 0 && h.String() != "" {
			return apitypes.Errorf(apitypes.Usage, "node.copy-limit-hours", "%s has no copy limit to which these hours could apply.", office.Name)
		}
		*all = withLimit(c.State(), *all, office, l)
		return nil
	})
	switch {
	case err != nil || l == old:
		return err
	case l.BitsPerSecond == 0:
		return c.RecordAudit(ctx, fmt.Sprintf("Removed the copy limit of the office %s", office.Name))
	}
	return c.RecordAudit(ctx, fmt.Sprintf("Set the copy limit of the office %s to %s", office.Name,
		&apitypes.CopyLimit{BitsPerSecond: l.BitsPerSecond, Hours: l.Hours}))
}

// withLimit returns the limits with that of one office replaced, or nil if none is left.
func withLimit(state *domain.Machine, all map[string]limit, office *domain.Node, l limit) map[string]limit {
	changed := map[string]limit{}
	maps.Copy(changed, all)
	changed[keyOf(office)] = l
	isCrowded := len(limits.Text(state)) > pruneBytes
	maps.DeleteFunc(changed, func(name string, l limit) bool {
		x, ok := state.NodeByName(name)
		return l.BitsPerSecond == 0 || isCrowded && (!ok || !x.Member())
	})
	if len(changed) == 0 {
		return nil
	}
	return changed
}

// inherit gives an office's limit to a replacement with another name, unless that has one.
func inherit(s *part.Succession) error {
	all, err := limits.Read(s.State)
	if err != nil || all[keyOf(s.Old)] == (limit{}) || all[keyOf(s.New)] != (limit{}) {
		return nil // a value that cannot be read limits nothing
	}
	all[keyOf(s.New)] = all[keyOf(s.Old)]
	return limits.Put(s.Changes, all)
}

// Part returns the loop that calls apply with the limits that are in force, in bytes per second, whenever they may have changed.
func Part(h part.Host, apply func(map[mesh.NodeID]int64)) part.Part {
	changed := new(task.Signal)
	// A task.Task would wait until the node is ready, and replicas start before that.
	run := func(ctx context.Context) error {
		for {
			rates := map[mesh.NodeID]int64{}
			var nextMinute <-chan time.Time
			for id, l := range Describe(h.Company) {
				if l.IsActive {
					rates[id] = l.BitsPerSecond / 8
				}
				if l.Hours != "" && nextMinute == nil {
					nextMinute = time.After(time.Minute - time.Duration(h.Now().Second())*time.Second)
				}
			}
			apply(rates)
			select {
			case <-changed.C():
			case <-nextMinute:
			case <-ctx.Done():
				return nil
			}
		}
	}
	return part.Part{Name: "copy limits", Run: []func(context.Context) error{run}, Inherit: inherit, OnChange: func(c domain.Change) {
		if c.Parts&(domain.Nodes|domain.Values) != 0 {
			changed.Notify()
		}
	}}
}
