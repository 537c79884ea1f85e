package appliance

import (
	"context"
	"errors"
	"fmt"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/monitor/alerts"
)

// acknowledgePart lets administrators end the alerts that report a past event.
func acknowledgePart(n *Node) Part {
	return Part{Name: "acknowledge", Ops: []api.Route{api.AcknowledgeAlerts.Handle(n.acknowledgeAlerts)}}
}

// acknowledgeAlerts implements api.AcknowledgeAlerts.
func (n *Node) acknowledgeAlerts(ctx context.Context, r apitypes.AlertAcknowledgment) (count int, err error) {
	if r.Office != "" {
		x, err := n.company().NodeByName(r.Office)
		if err != nil {
			return 0, err
		}
		if x.ID != n.id {
			if err := n.mayAdminister(); err != nil {
				return 0, err
			}
			ctx, cancel := context.WithTimeout(ctx, api.OfficeTimeout)
			defer cancel()
			r.Office = ""
			count, err = api.AcknowledgeAlerts.Call(ctx, n.at(ctx, x), r)
			if errors.Is(err, api.ErrUnknownPath) {
				return 0, apitypes.Errorf(apitypes.Unavailable, "office.older", "%s runs an older version and must be updated first.", x.Name)
			}
			if _, isRefusal := errors.AsType[*apitypes.Error](err); err != nil && !isRefusal {
				return 0, apitypes.Errorf(apitypes.Unavailable, "office.away", "%s is not responding.", x.Name)
			}
			return count, err
		}
	}
	s, err := n.status.Status(ctx)
	if err != nil {
		return 0, err
	}
	for _, c := range s.Conditions {
		if c.Office != "" || !c.CanAcknowledge() || r.Name != "" && r.Name != c.Name || r.Subject != "" && r.Subject != c.Subject {
			continue
		}
		switch c.Name {
		case alerts.OfficeRestored:
			if err := n.mailboxes.Moves.AcknowledgeRestore(c.Subject); err != nil {
				return count, err
			}
		case alerts.MeshDamaged:
			n.rollback.AcknowledgeDamage()
		default:
			n.alerts.Clear(c.Name, c.Subject)
		}
		count++
		if err := n.audit.Record(ctx, n.company().ActorName(ctx), fmt.Sprintf("Acknowledged the alert: %s", c.Text)); err != nil {
			return count, err
		}
	}
	n.life.Changes.Send()
	return count, nil
}
