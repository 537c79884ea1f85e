package sendmail

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
)

// Options holds the sender and recipients that are submitted with a message.
type Options struct {
	To                  []string // email addresses or local user names
	UseHeaderRecipients bool     // also send to the addresses in To, Cc and Bcc
	From                *string  // envelope sender; "" for the null sender, nil for the user's own address
	FullName            string   // sender's display name, used if the message has no From field
}

// patience is how long Send retries, because the node may be restarting after an update.
const patience = 30 * time.Second

// Send submits a message to the node listening on socket. It retries for up to 30 seconds while the
// node is unavailable. All attempts have the same random ID, by which the node recognizes a message
// that it has stored without responding.
func Send(ctx context.Context, socket string, m Options, body io.Reader) error {
	text := &spool{}
	defer text.close()
	if err := text.fill(body); err != nil {
		return fmt.Errorf("read message: %w", err)
	}
	id := rand.Text()
	for end := time.Now().Add(patience); ; {
		err := send(ctx, socket, id, m, text)
		var e *apitypes.Error
		if !errors.As(err, &e) || e.Kind != apitypes.Unavailable || time.Now().After(end) {
			return err
		}
		select {
		case <-time.After(200 * time.Millisecond):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func send(ctx context.Context, socket, id string, m Options, text *spool) error {
	q := url.Values{"to": m.To, "id": {id}}
	if m.UseHeaderRecipients {
		q.Set("header", "")
	}
	if m.From != nil {
		q.Set("from", *m.From)
	}
	if m.FullName != "" {
		q.Set("name", m.FullName)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://node/?"+q.Encode(), text.open())
	if err != nil {
		return fmt.Errorf("create request: %w", err)
	}
	req.ContentLength = text.sizeBytes()
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		}}}
	resp, err := client.Do(req)
	if err != nil {
		return apitypes.Errorf(apitypes.Unavailable, "sendmail.down", "Posthouse is not responding on this machine: %v.", err).
			WithNext("To start the service, run: systemctl start posthouse.")
	}
	defer resp.Body.Close()
	answer, _ := io.ReadAll(io.LimitReader(resp.Body, 4<<10))
	if resp.StatusCode == http.StatusOK {
		return nil
	}
	e := &apitypes.Error{Kind: apitypes.Unavailable, Code: "sendmail.refused", Text: strings.TrimSpace(string(answer))}
	for _, k := range []apitypes.ErrorKind{apitypes.NotFound, apitypes.Conflict} {
		if resp.StatusCode == k.HTTPStatus() {
			e.Kind = k
		}
	}
	return e
}
