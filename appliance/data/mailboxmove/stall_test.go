package mailboxmove

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/part/parttest"
	"posthouse/mesh/domain"
)

// logLines receives the records of a logger.
type logLines chan string

func (l logLines) Write(p []byte) (int, error) {
	l <- string(p)
	return len(p), nil
}

func TestStalledMoveIsLoggedWithItsPhaseAndLastError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hq := parttest.NewOffice(t)
		praha := hq.AddOffice("praha", true)
		anna := hq.User("anna")
		lines := make(logLines, 100)
		hq.Env.Logger = slog.New(slog.NewTextHandler(lines, nil))
		v := New(hq.Host(), Deps{})
		hq.Open()
		if err := v.note(t.Context(), anna.Mailbox, &departure{To: praha.ID, Version: anna.HomeVersion, Proposed: true}); err != nil {
			t.Fatal(err)
		}
		hq.Apply(&domain.SetHome{User: anna.ID, Home: praha.ID, IfVersion: anna.HomeVersion})
		go v.settleAll(t.Context()) // parttest cannot dial, so praha never confirms
		time.Sleep(time.Minute - time.Second)
		if len(lines) != 1 {
			t.Fatalf("%d log lines within a minute, want 1", len(lines))
		}
		line := <-lines
		for _, want := range []string{"WARN", anna.Mailbox.String(), `phase="confirm the home office"`, `err="unsupported operation"`} {
			if !strings.Contains(line, want) {
				t.Errorf("%s is missing in %s", want, line)
			}
		}
	})
}
