package imapfetch

import (
	"errors"
	"log/slog"
	"testing"

	"posthouse/mesh/panics"
)

type panickingText struct{}

func (panickingText) ReadAt([]byte, int64) (int, error) { panic("bug") }

func TestPanicWhileParsingIsAnError(t *testing.T) {
	reports := 0
	d := Deps{Log: slog.New(panics.Watch(slog.DiscardHandler, func(string) { reports++ }))}
	if _, err := d.parse(panickingText{}, 100); !errors.Is(err, panics.ErrRecovered) || reports != 1 {
		t.Errorf("got %v and %d reports, want ErrRecovered and 1", err, reports)
	}
}
