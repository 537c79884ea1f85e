package api

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"testing"

	"posthouse/appliance/core/apitypes"
)

// found serves n messages, as many on a page as are asked for.
func found(n int, silent func(page int) []string) *Client {
	return NewInProcessClient(Handler([]Route{SearchArchive.Handle(func(_ context.Context,
		q apitypes.ArchiveSearch) (f apitypes.ArchiveSearchResult, err error) {
		from := 0
		if q.Page != "" {
			if from, err = strconv.Atoi(q.Page); err != nil {
				return f, err
			}
		}
		for i := from; i < min(n, from+q.Limit); i++ {
			f.Messages = append(f.Messages, apitypes.ArchivedMessage{Number: uint64(i)})
		}
		if from+q.Limit < n {
			f.NextPage = strconv.Itoa(from + q.Limit)
		}
		f.Unreachable = silent(from / q.Limit)
		return f, nil
	})}, nil))
}

func TestEveryArchivedMessageIsSeenOrAnErrorReturned(t *testing.T) {
	ctx := apitypes.WithActor(t.Context(), apitypes.Actor{Name: "eva", Role: apitypes.Auditor})
	for name, tc := range map[string]struct {
		silent func(int) []string
		whole  bool
	}{
		"all offices answer":    {func(int) []string { return nil }, true},
		"one is away":           {func(int) []string { return []string{"praha"} }, true},
		"one leaves on the way": {func(page int) []string { return []string{"praha"}[:min(page, 1)] }, false},
	} {
		all, err := CollectArchived(ctx, found(2345, tc.silent), apitypes.ArchiveSearch{Text: "x"})
		for n, m := range all.Messages {
			if int(m.Number) != n {
				t.Fatalf("%s: message %d after %d others", name, m.Number, n)
			}
		}
		if n := len(all.Messages); (err == nil) != tc.whole || tc.whole && n != 2345 || !slices.Equal(all.Unreachable, tc.silent(0)) {
			t.Errorf("%s: %d messages, silent %q, %v", name, n, all.Unreachable, err)
		}
	}
}

func TestAnOfficeThatDoesNotKnowAnOperationIsAnOlderOne(t *testing.T) {
	_, err := SearchOfficeArchiveExactly.Call(t.Context(), NewInProcessClient(http.NotFoundHandler()), apitypes.OfficeArchiveSearch{})
	if !errors.Is(err, ErrUnknownPath) || !errors.Is(err, ErrNoResponse) {
		t.Error(err)
	}
}
