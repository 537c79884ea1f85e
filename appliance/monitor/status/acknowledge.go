package status

import (
	"context"
	"errors"
	"fmt"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
)

// AcknowledgePart lets administrators end the alerts that report a past event.
func (o *Monitor) AcknowledgePart() part.Part {
	return part.Part{Name: "acknowledge", Ops: []api.Route{api.AcknowledgeAlerts.Handle(o.acknowledge)}}
}

// acknowledge implements api.AcknowledgeAlerts.
func (o *Monitor) acknowledge(ctx context.Context, r apitypes.AlertAcknowledgment) (count int, err error) {
	if r.Office != "" {
		x, err := o.h.Company.NodeByName(r.Office)
		if err != nil {
			return 0, err
		}
		if x.ID != o.h.Offices.Self() {
			if err := o.h.Company.CheckCanAdminister(); err != nil {
				return 0, err
			}
			ctx, cancel := context.WithTimeout(ctx, api.OfficeTimeout)
			defer cancel()
			r.Office = ""
			count, err = api.AcknowledgeAlerts.Call(ctx, o.h.Offices.APIClient(ctx, x), r)
			if errors.Is(err, api.ErrUnknownPath) {
				return 0, apitypes.Errorf(apitypes.Unavailable, "office.older", "%s runs an older version and must be updated first.", x.Name)
			}
			if _, isRefusal := errors.AsType[*apitypes.Error](err); err != nil && !isRefusal {
				return 0, apitypes.Errorf(apitypes.Unavailable, "office.away", "%s is not responding.", x.Name)
			}
			return count, err
		}
	}
	s, err := o.Status(ctx)
	if err != nil {
		return 0, err
	}
	for _, c := range s.Conditions {
		if c.Office != "" || !c.CanAcknowledge() || r.Name != "" && r.Name != c.Name || r.Subject != "" && r.Subject != c.Subject {
			continue
		}
		switch c.Name {
		case alerts.OfficeRestored:
			if err := o.d.AcknowledgeRestore(c.Subject); err != nil {
				return count, err
			}
		case alerts.FailedOver:
			if err := o.d.AcknowledgeFailover(ctx); err != nil {
				return count, err
			}
		case alerts.RolledBack:
			if err := o.d.AcknowledgeRevert(); err != nil {
				return count, err
			}
			o.h.Alerts.Clear(c.Name, c.Subject)
		case alerts.MailLost, alerts.MailRepaired:
			if err := o.d.AcknowledgeDamagedMail(ctx, c.Name, c.Subject); err != nil {
				return count, err
			}
		case alerts.StoreDamaged:
			o.h.Store.Journal().AcknowledgeDamage()
			o.h.Alerts.Clear(c.Name, c.Subject)
		case alerts.MeshDamaged:
			o.d.Cluster.Recovery.AcknowledgeDamage()
		default:
			o.h.Alerts.Clear(c.Name, c.Subject)
		}
		count++
		if err := o.h.Company.RecordAudit(ctx, fmt.Sprintf("Acknowledged the alert: %s", c.Text)); err != nil {
			return count, err
		}
	}
	o.h.Lifecycle.Changes.Send()
	return count, nil
}
