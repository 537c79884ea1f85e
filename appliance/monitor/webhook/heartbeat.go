package webhook

import (
	"context"
	"net/http"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
)

const heartbeatInterval = time.Minute

// heartbeatSecret holds the URL that the master candidates call while they can accept mail.
var heartbeatSecret = setting.Secret{Name: "alerts.heartbeat", Label: setting.Label{Name: "heartbeat URL"},
	AfterTheft: setting.Advice{Text: "Replace the heartbeat URL at %s, and enter the new one in Posthouse.", Subject: receiver}}

// heartbeat tells an outside monitor that the company still receives mail. It ignores the alerts: they have their own
// channels, and the monitor is for the case that no office is left to use those.
type heartbeat struct {
	h            part.Host
	canAccept    func() bool
	failingSince time.Time // belongs to the task
}

// HeartbeatPart returns the operations on the heartbeat URL, and the task that calls it while canAcceptMail returns true.
func HeartbeatPart(h part.Host, canAcceptMail func() bool) part.Part {
	b := &heartbeat{h: h, canAccept: canAcceptMail}
	return part.Part{Name: "heartbeat",
		Ops: []api.Route{api.Heartbeat.Handle(b.show), api.SetHeartbeat.Handle(b.set),
			api.RemoveHeartbeat.HandleWithConfirmation(b.confirmRemoval, api.NoResult(b.remove))},
		Tasks: []task.Task{{Name: "heartbeat", Step: task.Every(heartbeatInterval, b.beat)}}}
}

func (b *heartbeat) beat(ctx context.Context) error {
	var err error
	u := storedURL(b.h.Company.State(), heartbeatSecret)
	if u != nil && b.canAccept() {
		err = call(ctx, b.h, http.MethodGet, u, http.Header{}, nil)
	}
	switch {
	case err == nil:
		b.failingSince = time.Time{}
		b.h.Alerts.Clear(alerts.HeartbeatFailing, "heartbeat")
	case b.failingSince.IsZero():
		b.failingSince = time.Now()
	case time.Since(b.failingSince) >= failureDelay:
		b.h.Alerts.Set(alerts.Warningf(alerts.HeartbeatFailing, "heartbeat", "The heartbeat cannot be sent to %s: %s.", u.Host, err.Error()).
			WithNext("Check the URL and the monitoring service.").WithSince(b.h.Now().Add(-time.Since(b.failingSince))))
	}
	return nil
}

func (b *heartbeat) show(context.Context) (apitypes.Heartbeat, error) {
	host, _ := receiver(b.h.Company.State(), heartbeatSecret)
	return apitypes.Heartbeat{Host: host}, b.h.Company.CheckCanAdminister()
}

// set calls the URL first, because monitors usually stay silent about a check that was never called.
func (b *heartbeat) set(ctx context.Context, r apitypes.HeartbeatChange) (out apitypes.Heartbeat, err error) {
	u, change, err := planURL(b.h, heartbeatSecret, r.URL)
	if err != nil {
		return out, err
	}
	if err := call(ctx, b.h, http.MethodGet, u, http.Header{}, nil); err != nil {
		return out, apitypes.Errorf(apitypes.Unavailable, "heartbeat.failed", "The heartbeat cannot be sent to %s: %s.", u.Host, err.Error()).
			WithNext("Check the URL and the monitoring service.")
	}
	_, err = b.h.Company.Propose(ctx, change)
	return apitypes.Heartbeat{Host: u.Host}, err
}

func (b *heartbeat) confirmRemoval(ctx context.Context, _ api.None) (apitypes.Confirmation, error) {
	shown, err := b.show(ctx)
	if err != nil || shown.Host == "" {
		return apitypes.Confirmation{}, err
	}
	return apitypes.Confirmf("The heartbeat will stop, so %s will report an outage. To undo this, you need the URL.", shown.Host).
		WithAction("Remove heartbeat"), nil
}

func (b *heartbeat) remove(ctx context.Context, _ api.None) error {
	return removeURL(ctx, b.h, heartbeatSecret)
}
