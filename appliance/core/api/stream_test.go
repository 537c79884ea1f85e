package api

import (
	"bufio"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/peerjson"
)

func officeThatAnswers(body string) *Client {
	return NewStreamClient("plzen", "", func(context.Context) (net.Conn, error) {
		client, office := net.Pipe()
		go func() {
			defer office.Close()
			in := bufio.NewReader(office)
			in.Discard(1) // the length of the actor's name
			http.ReadRequest(in)
			io.WriteString(office, "HTTP/1.1 200 OK\r\n\r\n"+body)
		}()
		return client, nil
	})
}

func TestResponseFromAnotherOfficeIsBounded(t *testing.T) {
	entries := func(n int) string { return "[" + strings.Repeat("{},", n-1) + "{}]" }
	if queued, err := Queue.Call(t.Context(), officeThatAnswers(entries(10_000))); err != nil || len(queued) != 10_000 {
		t.Fatalf("got %d entries and %v", len(queued), err)
	}
	if _, err := Queue.Call(t.Context(), officeThatAnswers(entries(3_000_000))); !errors.Is(err, peerjson.ErrTooLarge) {
		t.Errorf("the error is %v", err)
	}
}

func TestEarlyRefusalWaitsForASmallRequestBody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		caller, stream := net.Pipe()
		server := NewStreamServer()
		go server.Run(t.Context(), http.NotFoundHandler(), slog.New(slog.DiscardHandler))
		go server.Serve(t.Context(), stream, func(string) apitypes.Actor { return apitypes.Actor{} })
		go io.Copy(io.Discard, caller)
		for _, text := range []string{"\x00POST / HTTP/1.1\r\nHost: hq\r\nConnection: close\r\nContent-Length: 4\r\n\r\n", "body"} {
			if _, err := io.WriteString(caller, text); err != nil {
				t.Errorf("write %q: %v", text, err)
			}
			time.Sleep(time.Second)
		}
	})
}
