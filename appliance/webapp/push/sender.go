package push

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/SherClockHolmes/webpush-go"

	"posthouse/appliance/users/accounts"
	"posthouse/mesh/domain"
)

const (
	// sendLimit is how long a push service may take.
	sendLimit = 10 * time.Second
	// longestWait limits the delay that a push service can request.
	longestWait = time.Hour
	// maxReason is how much of a refusal is read, in bytes.
	maxReason = 300
)

// message is a notification for one device of a user. Offices exchange it as JSON.
type message struct {
	Device     string `json:"device"`
	Note       note   `json:"note"`
	TTLSeconds int    `json:"seconds"` // how long the push service should keep the message
}

// verdict is the result of sending a message.
type verdict string

const (
	sent      verdict = "sent"
	gone      verdict = "gone"      // the browser has ended its subscription: the device was removed
	refused   verdict = "refused"   // a permanent failure
	later     verdict = "later"     // a temporary failure
	elsewhere verdict = "elsewhere" // this office cannot send it; another may
)

type outcome struct {
	verdict verdict
	wait    time.Duration // for later: the delay that the push service requests
	err     error
}

// post sends a message to a device's push service. Only a master candidate has the key.
func (p *Push) post(ctx context.Context, u *domain.User, m message) outcome {
	d := deviceOf(accounts.PushDevices.For(m.Device).Of(u))
	if d == nil || !d.isActive(u) {
		return outcome{verdict: elsewhere, err: errors.New("the device is unknown at this office")}
	}
	if err := d.check(); err != nil {
		return outcome{verdict: refused, err: err}
	}
	k, err := p.openKey()
	if err != nil {
		return outcome{verdict: elsewhere, err: err}
	}
	text, err := json.Marshal(m.Note)
	if err != nil {
		return outcome{verdict: refused, err: err}
	}
	ctx, cancel := context.WithTimeout(ctx, sendLimit)
	defer cancel()
	subscriber := "postmaster@" + p.state.LocalDomains()[0].Name
	client := &http.Client{Transport: &tokenTransport{next: p.transport, cache: &p.tokens, identity: k.Public + " " + subscriber},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	w, err := webpush.SendNotificationWithContext(ctx, text, &webpush.Subscription{Endpoint: d.Endpoint,
		Keys: webpush.Keys{P256dh: d.Key, Auth: d.Auth}},
		&webpush.Options{HTTPClient: client, Subscriber: subscriber, TTL: m.TTLSeconds, Topic: m.Note.Topic, RecordSize: recordSize(len(text)),
			Urgency: webpush.UrgencyHigh, VAPIDPublicKey: k.Public, VAPIDPrivateKey: k.Private})
	switch {
	case errors.Is(err, webpush.ErrMaxPadExceeded):
		return outcome{verdict: refused, err: err}
	case err != nil:
		return outcome{verdict: elsewhere, err: err}
	}
	defer w.Body.Close()
	reason, _ := io.ReadAll(io.LimitReader(w.Body, maxReason))
	got := outcomeOf(w, string(reason))
	if got.verdict == gone {
		removal := map[string]string{accounts.PushDevices.For(m.Device).Name: ""}
		if err := p.apply(ctx, domain.SystemActor(p.h.Offices.Name()), u, removal); err != nil {
			p.h.Log.Info("cannot remove unsubscribed device", "user", u.Address, "device", d.Name, "err", err)
		}
	}
	return got
}

// recordSize returns the size to which a payload is padded when it is encrypted. The library's
// default, 4,096 bytes, is too large for Firefox on Android: Mozilla passes the message on in base64
// to a service with that same limit.
func recordSize(payloadBytes int) uint32 {
	const (
		overhead = 86 + 1 + 16 // header, padding delimiter and authentication tag (RFC 8291 section 4)
		step     = 512         // hides the exact length from the push service
		maxBytes = 2800
	)
	return uint32(min((payloadBytes+overhead+step-1)/step*step, maxBytes))
}

// outcomeOf interprets the response of a push service (RFC 8030 sections 5 and 7.3).
func outcomeOf(w *http.Response, reason string) outcome {
	err := fmt.Errorf("push service returned %s: %q", w.Status, reason)
	switch c := w.StatusCode; {
	case c >= 200 && c < 300:
		return outcome{verdict: sent}
	case c == http.StatusNotFound, c == http.StatusGone:
		return outcome{verdict: gone, err: err}
	case c == http.StatusTooManyRequests, c >= 500:
		return outcome{later, retryAfter(w.Header), err}
	}
	return outcome{verdict: refused, err: err}
}

// retryAfter reads the number of seconds in a header; 0 for none.
func retryAfter(h http.Header) time.Duration {
	n, err := strconv.Atoi(strings.TrimSpace(h.Get("Retry-After")))
	if err != nil || n < 0 {
		return 0
	}
	return min(time.Duration(min(n, 1<<20))*time.Second, longestWait)
}
