package imapfetch

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
)

// relayFailureCode is the response code of a relay's greeting if it could not sign in. Its argument is a relayFailure.
const relayFailureCode = "X-POSTHOUSE-FAILURE"

// maxRelayedText is the number of characters of an error that pass between offices.
const maxRelayedText = 1000

// relayFailure carries an error of Deps.connect between offices, as JSON in base64. An unknown Kind is an error without a type.
type relayFailure struct {
	Kind        string `json:"kind,omitempty"`
	Text        string `json:"text"`
	Fingerprint string `json:"fingerprint,omitempty"`
}

func encodeRelayFailure(err error) string {
	f := relayFailure{Text: err.Error()}
	untrusted, isUntrusted := errors.AsType[*Unknown](err)
	throttled, isThrottled := errors.AsType[*ThrottledError](err)
	switch {
	case errors.Is(err, ErrLogin):
		f.Kind = "login"
	case errors.Is(err, ErrAway) && isDropped(err):
		f.Kind = "dropped"
	case errors.Is(err, ErrAway):
		f.Kind = "unreachable"
	case isUntrusted:
		f = relayFailure{Kind: "untrusted", Text: untrusted.Err.Error(), Fingerprint: untrusted.Fingerprint}
		if untrusted.IsOutdated {
			f.Kind = "outdated"
		}
	case isThrottled:
		f = relayFailure{Kind: "throttled", Text: throttled.Response}
	case isLost(err), errors.Is(err, context.Canceled): // the relaying office may be stopping
		f.Kind = "lost"
	}
	f.Text = printableUpTo(f.Text, maxRelayedText)
	b, _ := json.Marshal(f)
	return base64.StdEncoding.EncodeToString(b)
}

func decodeRelayFailure(host, encoded string) error {
	var f relayFailure
	b, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil || json.Unmarshal(b, &f) != nil {
		return fmt.Errorf("the office that connects to %s reported an unreadable error", host)
	}
	e := &relayedError{text: printableUpTo(f.Text, maxRelayedText)}
	switch f.Kind {
	case "login":
		e.kind = ErrLogin
	case "unreachable":
		e.kind = ErrAway
	case "dropped":
		e.kind = errors.Join(ErrAway, io.ErrUnexpectedEOF)
	case "lost":
		e.kind = &lostError{errEnded}
	case "untrusted", "outdated":
		return &Unknown{Host: host, Fingerprint: printable(f.Fingerprint), IsOutdated: f.Kind == "outdated", Err: e}
	case "throttled":
		if t := parseThrottling(host, e.text); t != nil {
			return t
		}
		return &ThrottledError{Host: host, Response: printable(e.text), kind: unavailable} // a newer office knows more responses
	}
	return e
}

// relayedError has the text and the type of an error at the relaying office.
type relayedError struct {
	text string
	kind error
}

func (e *relayedError) Error() string { return e.text }
func (e *relayedError) Unwrap() error { return e.kind }

// connectToRelay returns a connection that another office has authenticated.
func connectToRelay(ctx context.Context, host string, src Source) (*connection, error) {
	conn, err := src.Connect(ctx)
	if err != nil {
		return nil, err
	}
	c := newConnection(ctx, host, conn)
	c.w.isRelayed = true
	if c.greeting, err = c.w.greeting(); err == nil {
		return c, nil
	}
	c.drop()
	if bye, ok := errors.AsType[*byeError](err); ok {
		if encoded, ok := strings.CutPrefix(bye.code, relayFailureCode+" "); ok {
			return nil, decodeRelayFailure(host, encoded)
		}
	}
	return nil, err
}
