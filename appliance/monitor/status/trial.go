package status

import (
	"context"
	"fmt"
	"slices"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

const (
	trackingTimeout  = 10 * time.Second // a page waits for the answer
	trackingInterval = 200 * time.Millisecond
)

// sendTestAlert implements api.SendTestAlert. It sends a message the way that alerts are sent, and briefly tracks its delivery.
func (o *Monitor) sendTestAlert(ctx context.Context, _ api.None) (out apitypes.TestAlertResult, err error) {
	to := o.h.Company.State().Resolve(mesh.Address{Local: "postmaster"}).Recipients
	if len(to) == 0 {
		return out, apitypes.Errorf(apitypes.Conflict, "alarm.nobody", "No one receives alerts yet: choose who receives mail sent to postmaster.")
	}
	id, err := o.d.NotifyPostmaster(ctx, "Test alert",
		fmt.Sprintf("This is a test. Alerts from %s are sent to this address.\n\nNo action is needed.\n", o.h.Offices.Name()))
	if err != nil {
		return out, fmt.Errorf("send test alert: %w", err)
	}
	for end := time.Now().Add(trackingTimeout); ; {
		if out.To, err = o.d.DeliveryStatus(id, to); err != nil || time.Now().After(end) || !slices.ContainsFunc(out.To,
			func(r apitypes.RecipientDelivery) bool { return r.State == apitypes.DeliveryInProgress }) {
			return out, err
		}
		select {
		case <-time.After(trackingInterval):
		case <-ctx.Done():
			return out, nil
		}
	}
}
