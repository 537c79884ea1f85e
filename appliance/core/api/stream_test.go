package api

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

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
