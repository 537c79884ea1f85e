package status

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/appliance/core/part"
)

// AcknowledgePart lets administrators end the alerts that report a past event.
func (o *Monitor) AcknowledgePart() part.Part {
	return part.Part{Name: "acknowledge",
		Ops: []api.Route{api.AcknowledgeAlerts.HandleWithConfirmation(o.confirmAcknowledgment, o.acknowledge)}}
}

// callOffice invokes call with a client for the named office. If that is this office or empty, it only returns true.
func (o *Monitor) callOffice(ctx context.Context, office string, call func(context.Context, *api.Client) error) (isLocal bool, _ error) {
	if office == "" {
		return true, nil
	}
	x, err := o.h.Company.NodeByName(office)
	if err != nil {
		return false, err
	}
	if x.ID == o.h.Offices.Self() {
		return true, nil
	}
	if err := o.h.Company.CheckCanAdminister(); err != nil {
		return false, err
	}

	ctx, cancel := context.WithTimeout(ctx, api.OfficeTimeout)
	defer cancel()
	err = call(ctx, o.h.Offices.APIClient(ctx, x))
	if _, isRefusal := errors.AsType[*apitypes.Error](err); err != nil && !isRefusal {
		return false, apitypes.Errorf(apitypes.Unavailable, "office.away", "%s is not responding.", x.Name)
	}
	return false, err
}

// selectAlerts returns the alerts that a request ends at the office that has the status s.
func selectAlerts(s apitypes.Status, r apitypes.AlertAcknowledgment) (selected []alerts.Condition) {
	for _, c := range s.Conditions {
		isOwnEvent := c.Office == "" && c.CanAcknowledge()
		hasName := r.Name == "" || r.Name == c.Name
		hasSubject := r.Subject == "" || r.Subject == c.Subject
		if isOwnEvent && hasName && hasSubject {
			selected = append(selected, c)
		}
	}
	return selected
}

// confirmAcknowledgment returns the confirmation for api.AcknowledgeAlerts. It reads another office's status instead of
// asking for its confirmation, which is always empty before 1.7.
func (o *Monitor) confirmAcknowledgment(ctx context.Context, r apitypes.AlertAcknowledgment) (apitypes.Confirmation, error) {
	var s apitypes.Status
	isLocal, err := o.callOffice(ctx, r.Office, func(ctx context.Context, office *api.Client) (err error) {
		s, err = api.Status.Call(ctx, office)
		return err
	})
	if isLocal {
		s, err = o.Status(ctx)
	}
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	return describeAcknowledgment(s, r), nil
}

// describeAcknowledgment lists the alerts that a request ends, and what is deleted with each. One alert that is selected by
// its name and deletes nothing needs no confirmation.
func describeAcknowledgment(s apitypes.Status, r apitypes.AlertAcknowledgment) apitypes.Confirmation {
	selected := selectAlerts(s, r)
	q := apitypes.Confirmf("These alerts will end at the office %s:", s.Node).WithAction("Acknowledge")
	for _, c := range selected {
		q = q.WithLine("%v (%s)", c.TextPhrase(), c.Name)
		if deletion := describeDeletion(c); deletion != nil {
			q = q.WithLine("%v", deletion)
			q.IsIrreversible = true
		}
	}

	isSingle := len(selected) == 1 && r.Name != ""
	if len(selected) == 0 || isSingle && !q.IsIrreversible {
		return apitypes.Confirmation{}
	}
	return q
}

// describeDeletion says what is deleted when an alert is acknowledged. It returns nil if nothing is.
func describeDeletion(c alerts.Condition) *phrase.Message {
	switch {
	case c.Name == alerts.OfficeRestored:
		return phrase.New("The restore report will be permanently deleted. It is needed to restore missing mailboxes.")
	case c.Name == alerts.RolledBack:
		return phrase.New("The report about the revert will be permanently deleted.")
	case c.Name == alerts.MailLost && strings.HasPrefix(c.Subject, alerts.OldMailboxSubject):
		return phrase.New("The old mailbox will be permanently deleted, with its damaged messages. Restore them from a backup first.")
	case c.Name == alerts.MailLost:
		return phrase.New("Any former replicas that were kept for this mail will be permanently deleted. Restore it from a backup first.")
	}
	return nil
}

// acknowledge implements api.AcknowledgeAlerts.
func (o *Monitor) acknowledge(ctx context.Context, r apitypes.AlertAcknowledgment) (count int, err error) {
	isLocal, err := o.callOffice(ctx, r.Office, func(ctx context.Context, office *api.Client) (err error) {
		count, err = api.AcknowledgeAlerts.Call(ctx, office, apitypes.AlertAcknowledgment{Name: r.Name, Subject: r.Subject})
		return err
	})
	if !isLocal {
		return count, err
	}

	s, err := o.Status(ctx)
	if err != nil {
		return 0, err
	}
	for _, c := range selectAlerts(s, r) {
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
