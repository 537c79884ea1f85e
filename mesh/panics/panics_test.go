package panics_test

import (
	"errors"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"posthouse/mesh/panics"
)

func TestPanicIsLoggedAndReported(t *testing.T) {
	var out strings.Builder
	var reported []string
	log := slog.New(panics.Watch(slog.NewTextHandler(&out, nil), func(what string) { reported = append(reported, what) })).With("part", "a")

	if err := panics.Catch(log, "reader", func() error { return io.EOF }); err != io.EOF {
		t.Errorf("an ordinary error became %v", err)
	}
	log.Error("ordinary error", "in", "reader")
	if err := panics.Catch(log, "indexer", func() error { panic("bad message") }); !errors.Is(err, panics.ErrRecovered) {
		t.Errorf("a panic became %v", err)
	}
	if !slices.Equal(reported, []string{"indexer"}) {
		t.Errorf("reported %q", reported)
	}
	for _, want := range []string{"bad message", "TestPanicIsLoggedAndReported"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the log lacks %q:\n%s", want, &out)
		}
	}
}

func TestHandlerReportsOnlyUnintendedPanics(t *testing.T) {
	for value, want := range map[any]int{"bad request": 1, http.ErrAbortHandler: 0} {
		reported := 0
		log := slog.New(panics.Watch(slog.DiscardHandler, func(string) { reported++ }))
		h := panics.Handler(log, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(value) }))
		func() {
			defer func() {
				if got := recover(); got != http.ErrAbortHandler || reported != want {
					t.Errorf("panic(%v) became %v and was reported %d times", value, got, reported)
				}
			}()
			h.ServeHTTP(nil, nil)
		}()
	}
}

func TestAbortCannotBeCaught(t *testing.T) {
	if os.Getenv("PANICS_TEST_CHILD") != "" {
		panics.Catch(slog.New(slog.DiscardHandler), "delivery", func() error {
			defer panics.Abort()
			panic("half changed")
		})
		return
	}
	child := exec.Command(os.Args[0], "-test.run=^TestAbortCannotBeCaught$")
	child.Env = append(os.Environ(), "PANICS_TEST_CHILD=1")
	if out, err := child.CombinedOutput(); err == nil || !strings.Contains(string(out), "panic: half changed") {
		t.Errorf("the process ended with %v:\n%s", err, out)
	}
}
