package companyca

import (
	"context"
	"time"

	"posthouse/appliance/certs/renewal"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/mesh/domain"
)

const (
	day = 24 * time.Hour
	// renewalMargin is how long before its expiry the CA is renewed, and so how long clients have to install it again.
	renewalMargin = 365 * day
	// warningPeriod is the remaining validity at which a CA that was not renewed automatically raises an alert.
	warningPeriod = 180 * day
	// reminderPeriod is how long the reminder to reinstall lasts after a renewal, and again before the deadline.
	reminderPeriod = 30 * day

	dateLayout = "2 January 2006"
)

// Service renews and replaces the CA. It is safe for concurrent use.
type Service struct {
	h         part.Host
	state     *domain.Machine
	witnesses renewal.Witnesses
}

// New returns a Service. It starts no background work.
func New(h part.Host, witnesses renewal.Witnesses) *Service {
	return &Service{h: h, state: h.Company.State(), witnesses: witnesses}
}

// IsDue reports whether the CA's certificate is not valid yet, expires within a year or has expired.
func IsDue(state *domain.Machine, now time.Time) bool {
	cert := Certificate(state)
	return cert != nil && renewal.Wait(cert, cert.NotAfter.Add(-renewalMargin), now) == 0
}

// RenewIfConfirmed renews the CA if that is due and other clocks confirm the date. Any master candidate does so, because
// the master may have a wrong clock.
func (s *Service) RenewIfConfirmed(ctx context.Context) error {
	now := s.h.Now()
	canPropose := s.h.Offices.IsCandidate(s.h.Offices.Self()) && s.h.Offices.Master() != 0
	if !canPropose || !IsDue(s.state, now) || !s.witnesses.Confirm(ctx, now) {
		return nil
	}

	return s.renew(apitypes.WithActor(ctx, apitypes.Actor{Name: domain.SystemActor(s.h.Config.Name)}), now)
}

func (s *Service) renew(ctx context.Context, now time.Time) error {
	return currentKey(s.state).Update(ctx, s.h.Company, func(r *record) error {
		if !IsDue(s.state, now) { // another office was first
			return nil
		}

		authority, err := Open(s.state)
		if err != nil {
			return err
		}
		authority, err = authority.Renew(now, s.h.Env.Random)
		if err != nil {
			return err
		}

		r.Certificate = string(authority.Certificate())
		r.At = now.UTC()
		r.ReinstallBy = r.At
		if previous := Certificate(s.state); renewal.IsValid(previous, now) {
			r.ReinstallBy = previous.NotAfter
		}
		return nil
	})
}

// Routes returns the operations on the CA. In api.RenewCA, the administrator confirms the date instead of a second clock.
func (s *Service) Routes() []api.Route {
	return []api.Route{
		api.RenewCA.HandleWithConfirmation(s.confirmRenewal, api.NoResult(s.renewOnRequest)),
		api.CreateCA.Handle(s.create),
		api.SwitchCA.HandleWithConfirmation(s.confirmSwitch, api.NoResult(s.switchToNext)),
	}
}

func (s *Service) confirmRenewal(context.Context, api.None) (apitypes.Confirmation, error) {
	now := s.h.Company.Now()
	if err := s.h.Company.CheckCanAdminister(); err != nil {
		return apitypes.Confirmation{}, err
	}

	question := apitypes.Confirmf("By the clock of this office, today is %s. Continue only if that is correct.", now.Format(dateLayout)).
		WithAction("Renew the company CA")
	if !IsDue(s.state, now) {
		return question.WithLine("The company CA needs no renewal now.").WithSuccess("The company CA needs no renewal now."), nil
	}

	return question.WithLine("Devices on which the company certificate is installed will need the renewed one.").
		WithSuccess("The company CA was renewed."), nil
}

func (s *Service) renewOnRequest(ctx context.Context, _ api.None) error {
	now := s.h.Now()
	if err := s.h.Company.CheckCanAdminister(); err != nil || !IsDue(s.state, now) {
		return err
	}
	return s.renew(ctx, now)
}

// AddAlerts reports, at a master candidate, a CA that needs renewing or reinstalling. isInUse says whether clients depend on it.
func (s *Service) AddAlerts(now time.Time, isInUse bool, add func(alerts.Condition)) {
	cert := Certificate(s.state)
	if cert == nil || !s.h.Offices.IsCandidate(s.h.Offices.Self()) {
		return
	}

	begins := cert.NotBefore.In(now.Location()).Format(dateLayout)
	ends := cert.NotAfter.In(now.Location()).Format(dateLayout)
	var alert alerts.Condition
	switch {
	case now.Before(cert.NotBefore):
		alert = alerts.Criticalf(alerts.CAExpiring, "", "The company CA is not valid yet: its validity begins on %s.", begins)
	case now.After(cert.NotAfter):
		alert = alerts.Criticalf(alerts.CAExpiring, "", "The company CA expired on %s.", ends)
	case cert.NotAfter.Sub(now) <= warningPeriod:
		alert = alerts.Warningf(alerts.CAExpiring, "", "The company CA expires on %s.", ends)
	default:
		s.addReminder(now, isInUse, add)
		return
	}

	if !isInUse {
		alert.Severity = alerts.SeverityWarning
	}
	alert.Stage, _ = renewal.UploadedWarningStage(cert.NotAfter, now)
	add(alert.WithNext("It is renewed automatically once a time server or another office confirms the date. " +
		"If the clock is correct, you can renew it now: posthouse certificate renew."))
}

// addReminder tells administrators when clients need the renewed certificate. No office can see whether they have it, so the
// alert ends by itself. It is a warning, which is sent by mail, only on the first day of each period.
func (s *Service) addReminder(now time.Time, isInUse bool, add func(alerts.Condition)) {
	last := currentKey(s.state).Get(s.state)
	if now.Sub(last.ReplacedAt).Abs() < reminderPeriod {
		add(alerts.Noticef(alerts.CAReplaced, "", "The company CA was replaced. Devices are safe only once the former CA is removed from them.").
			WithNext("Keep only the certificate “%s”. Users can download it under Settings > Devices.", Certificate(s.state).Subject.CommonName).
			WithSince(last.ReplacedAt))
	}

	since := last.At
	if final := last.ReinstallBy.Add(-reminderPeriod); final.After(since) && now.After(final) {
		since = final
	}
	if since.IsZero() || now.Sub(since).Abs() > reminderPeriod {
		return
	}

	alert := alerts.Noticef(alerts.CARenewed, "",
		"The company CA was renewed. Devices with the previous company certificate need the new one from %s.",
		last.ReinstallBy.In(now.Location()).Format(dateLayout))
	if isInUse && now.Sub(since).Abs() < day && s.h.Offices.Master() == s.h.Offices.Self() {
		alert.Severity = alerts.SeverityWarning
	}
	add(alert.WithNext("Install it on those devices. Users can download it under Settings > Devices.").WithSince(since))
}
