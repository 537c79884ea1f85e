// Package webhook posts the company's alerts to an HTTP endpoint, such as a chat channel, and calls the heartbeat URL.
// The URLs are secrets of the master candidates, so only they call them. Package alertmail decides when an alert is due.
package webhook

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/appliance/monitor/alertmail"
	"posthouse/mesh/domain"
)

const maxURLBytes = 2000

// urlSecret holds the URL of the alert webhook.
var urlSecret = setting.Secret{Name: "alerts.webhook", Label: setting.Label{Name: "alert webhook"},
	AfterTheft: setting.Advice{Kind: apitypes.SecretWebhook, Text: apitypes.WebhookAdvice, Subject: receiver}}

// formatSetting holds the format of the webhook's calls. If it is absent, the URL decides.
var formatSetting = setting.Key[string]{Name: "alerts.webhook-format", Codec: setting.Text,
	Label: setting.Label{Name: "webhook format"}}

// Declared lists what the package stores in the domain state.
var Declared = setting.Declare(urlSecret, formatSetting, heartbeatSecret)

// Status provides the alerts; see status.Monitor.
type Status interface {
	CompanyAlerts(context.Context) (active []alerts.Condition, isKnown bool)
	MayBeSilenced(alerts.Condition) bool
}

// Service manages and calls the webhook.
type Service struct {
	h      part.Host
	status Status

	// These belong to the task.
	version      uint64             // of the secret
	tracker      *alertmail.Tracker // nil until the first step
	queue        []notification     // oldest first
	failingSince time.Time
	pausedUntil  time.Time // at the service's request
	lastAccepted time.Time

	mu        sync.Mutex
	isPosting bool
	posted    map[alertmail.Key]notification // the last one for each alert, whichever candidate posted it
}

// New returns a Service.
func New(h part.Host, status Status) *Service {
	return &Service{h: h, status: status, posted: map[alertmail.Key]notification{}}
}

// Part returns the operations, and the task that posts alerts.
func (s *Service) Part() part.Part {
	return part.Part{Name: "webhook",
		Ops: []api.Route{api.Webhook.Handle(s.show), api.SetWebhook.Handle(s.set), api.TestWebhook.Handle(api.NoResult(s.test)),
			api.RemoveWebhook.HandleWithConfirmation(s.confirmRemoval, api.NoResult(s.remove))},
		Calls: []peer.Endpoint{checkCall.Handle(s.h.Offices, s.serveCheck)},
		Tasks: []task.Task{{Name: "alert webhook", Delay: interval, Step: s.step}}}
}

// storedURL returns nil if no webhook is set, or if this office cannot open the secret.
func storedURL(state *domain.Machine, secret setting.Secret) *url.URL {
	text, err := secret.Open(state)
	if err != nil {
		return nil
	}
	return parseURL(string(text))
}

// parseURL returns nil for an unusable URL. It returns no error, which would quote the secret.
func parseURL(text string) *url.URL {
	u, err := url.Parse(text)
	if err != nil || len(text) > maxURLBytes || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "" {
		return nil
	}
	return u
}

// receiver returns the host of the webhook, if this office can read one.
func receiver(state *domain.Machine, secret setting.Secret) (host string, isSet bool) {
	if u := storedURL(state, secret); u != nil {
		return u.Host, true
	}
	return "", false
}

// planURL validates a URL and returns the command that stores it.
func planURL(h part.Host, secret setting.Secret, text string) (*url.URL, *domain.SetSettings, error) {
	if err := h.Company.CheckCanAdminister(); err != nil {
		return nil, nil, err
	}
	text = strings.TrimSpace(text)
	u := parseURL(text)
	if u == nil {
		return nil, nil, apitypes.Errorf(apitypes.Usage, "webhook.url",
			"Enter a URL that begins with https:// or http:// and has at most %d characters.", maxURLBytes)
	}
	box, err := secret.Seal(h.Company.State(), []byte(text))
	return u, secret.Command(box), err
}

func removeURL(ctx context.Context, h part.Host, secret setting.Secret) error {
	err := h.Company.CheckCanAdminister()
	if err == nil && secret.IsStored(h.Company.State()) {
		_, err = h.Company.Propose(ctx, secret.Command(nil))
	}
	return err
}

func (s *Service) formatOf(u *url.URL) string {
	return cmp.Or(formatSetting.Get(s.h.Company.State()), detectFormat(u))
}

func (s *Service) show(context.Context) (w apitypes.Webhook, _ error) {
	if u := storedURL(s.h.Company.State(), urlSecret); u != nil {
		w = apitypes.Webhook{Host: u.Host, Format: s.formatOf(u)}
	}
	return w, s.h.Company.CheckCanAdminister()
}

func (s *Service) set(ctx context.Context, r apitypes.WebhookChange) (w apitypes.Webhook, err error) {
	_, change, err := planURL(s.h, urlSecret, r.URL)
	if err != nil {
		return w, err
	}
	if r.Format != "" && !slices.Contains(apitypes.WebhookFormats(), r.Format) {
		return w, apitypes.Errorf(apitypes.Usage, "webhook.format", "Choose one of these formats: %s.",
			strings.Join(apitypes.WebhookFormats(), ", "))
	}
	if r.Format != "" || formatSetting.Get(s.h.Company.State()) != "" {
		change.Values = map[string]string{}
		formatSetting.MustPut(change.Values, r.Format)
	}
	if _, err := s.h.Company.Propose(ctx, change); err != nil {
		return w, err
	}
	return s.show(ctx)
}

func (s *Service) test(ctx context.Context, _ api.None) error {
	if err := s.h.Company.CheckCanAdminister(); err != nil {
		return err
	}
	u := storedURL(s.h.Company.State(), urlSecret)
	if u == nil {
		return apitypes.Errorf(apitypes.Conflict, "webhook.none", "No webhook is set.")
	}
	c := alerts.Noticef("test", "", "This is a test alert from Posthouse.").WithSince(s.h.Now())
	if err := s.post(ctx, u, alertmail.Alert{Condition: c}); err != nil {
		return apitypes.Errorf(apitypes.Unavailable, "webhook.failed", "Alerts cannot be sent to the webhook at %s: %s.", u.Host, err.Error())
	}
	return nil
}

func (s *Service) confirmRemoval(ctx context.Context, _ api.None) (apitypes.Confirmation, error) {
	w, err := s.show(ctx)
	if err != nil || w.Host == "" {
		return apitypes.Confirmation{}, err
	}
	return apitypes.Confirmation{ActionLabel: "Remove webhook", SuccessMessage: "The webhook was removed."}.
		WithText("Alerts will no longer be sent to the webhook at %s. To undo this, you need its URL.", w.Host), nil
}

func (s *Service) remove(ctx context.Context, _ api.None) error {
	return removeURL(ctx, s.h, urlSecret)
}
