package api

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"syscall"

	"posthouse/appliance/core/apitypes"
)

// Client is a client of a node's API. Pass it to an operation's Call method.
type Client struct {
	http *http.Client
	base string
	name string // of the node, for sentences
	// isPeer is true if the node is another office, whose responses are bounded because it may be stolen.
	isPeer bool
}

// ErrNoResponse is wrapped by the error that a call returns when the node sends no API response.
var ErrNoResponse = errors.New("no response")

// NewClient returns a client that sends its requests through transport. location is a phrase, such
// as "at plzen", that identifies the node in error messages.
func NewClient(location string, transport http.RoundTripper) *Client {
	return &Client{base: "http://node" + Prefix, name: location, http: &http.Client{Transport: transport}}
}

// NewSocketClient returns a client for the node that listens on the given control socket.
func NewSocketClient(socket string) *Client {
	return NewDialClient("on socket "+socket, func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx,
			"unix", socket)
	})
}

// NewDialClient returns a client that calls dial to open a connection for each request. location
// identifies the node in error messages, as in NewClient.
func NewDialClient(location string, dial func(context.Context) (net.Conn, error)) *Client {
	return NewClient(location, &http.Transport{
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) },
		DisableKeepAlives: true,
	})
}

// NewInProcessClient returns a client that calls h directly, on behalf of the actor in each call's
// context.
func NewInProcessClient(h http.Handler) *Client {
	return NewClient("in this process", here{h})
}

type here struct{ http.Handler }

// RoundTrip implements http.RoundTripper: it calls the handler directly and returns its buffered response.
func (h here) RoundTrip(r *http.Request) (*http.Response, error) {
	w := &kept{header: http.Header{}, code: http.StatusOK}
	h.ServeHTTP(w, r)
	return &http.Response{StatusCode: w.code, Status: http.StatusText(w.code), Header: w.header, Body: io.NopCloser(&w.body), Request: r}, nil
}

// kept is an HTTP response that is held in memory.
type kept struct {
	header http.Header
	code   int
	body   bytes.Buffer
}

// Header implements http.ResponseWriter: it returns the response header.
func (k *kept) Header() http.Header { return k.header }

// WriteHeader implements http.ResponseWriter: it records the status code.
func (k *kept) WriteHeader(code int) { k.code = code }

// Write implements http.ResponseWriter: it appends b to the buffered body.
func (k *kept) Write(b []byte) (int, error) { return k.body.Write(b) }

func (c *Client) do(ctx context.Context, method, path string, body []byte) (*http.Response, error) {
	ctx = WithConfirmer(ctx, nil) // who does it, perhaps in this process, asks nobody
	req, err := http.NewRequestWithContext(ctx, method, c.base+path, bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("create request: %w", err)
	}
	if c.isPeer {
		ForwardClient(req)
	} else if id := apitypes.RequestFromContext(ctx); id != 0 {
		req.Header.Set(requestHeader, strconv.FormatUint(id, 16))
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, c.noAnswer(err)
	}
	if resp.StatusCode == http.StatusOK {
		return resp, nil
	}
	defer resp.Body.Close()
	var e apitypes.Error
	if err := json.NewDecoder(io.LimitReader(resp.Body, 1<<20)).Decode(&e); err != nil || e.Text == "" {
		if resp.StatusCode == http.StatusNotFound {
			return nil, fmt.Errorf("%w from the Posthouse API: %w", ErrNoResponse, ErrUnknownPath)
		}
		return nil, fmt.Errorf("%w from the Posthouse API: %s", ErrNoResponse, resp.Status)
	}
	for k := apitypes.Usage; k <= apitypes.Internal; k++ {
		if k.HTTPStatus() == resp.StatusCode {
			e.Kind = k
		}
	}
	return nil, &e
}

// noAnswer says why no node answers, and what to do.
func (c *Client) noAnswer(err error) error {
	if cause, ok := errors.AsType[*net.OpError](err); ok {
		err = cause.Err
	}
	switch {
	case errors.Is(err, os.ErrNotExist):
		return fmt.Errorf("%w %s: Posthouse is not running; start it (posthouse serve, or systemctl start posthouse), or specify another "+
			"socket with --socket", ErrNoResponse, c.name)
	case errors.Is(err, os.ErrPermission):
		return fmt.Errorf("%w %s: permission denied; try again as root or as the user that Posthouse runs as", ErrNoResponse, c.name)
	case errors.Is(err, syscall.ECONNREFUSED):
		return fmt.Errorf("%w %s: Posthouse has stopped; check its log for the reason, then start it (posthouse serve, or systemctl "+
			"start posthouse)",
			ErrNoResponse, c.name)
	}
	return fmt.Errorf("%w %s: %w", ErrNoResponse, c.name, err)
}

// Watch calls f with the current status and again after each change, until ctx is done or f returns
// false.
func (c *Client) Watch(ctx context.Context, f func(apitypes.Status) bool) error {
	resp, err := c.do(ctx, http.MethodGet, "events", nil)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, maxRequest)
	for lines.Scan() {
		data, ok := strings.CutPrefix(lines.Text(), "data: ")
		if !ok {
			continue
		}
		var s apitypes.Status
		if err := json.Unmarshal([]byte(data), &s); err != nil {
			return fmt.Errorf("read event: %w", err)
		}
		if !f(s) {
			return nil
		}
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return fmt.Errorf("%w: the event stream ended", ErrNoResponse)
}
