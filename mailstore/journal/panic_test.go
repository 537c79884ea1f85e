package journal_test

import (
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"testing"

	"posthouse/mailstore/journal"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/kv"
	"posthouse/mailstore/log"
	"posthouse/mesh/panics"
)

// panickingEngine panics when it applies a record of KindFlags, and in every method of Keeper.
type panickingEngine struct{ journal.Keeper }

func (panickingEngine) Apply(r log.Record, _ *kv.Batch, _ bool) error {
	if r.Kind == log.KindFlags {
		panic("bug")
	}
	return nil
}

func TestCallersCannotRecoverFromAPanicInTheJournal(t *testing.T) {
	const variable = "JOURNAL_TEST_PANIC_IN"
	if where := os.Getenv(variable); where != "" {
		j := journaltest.NewDisk(t).Open(t)
		j.Register(panickingEngine{}, log.KindAppend, log.KindFlags)
		if err := j.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		kind := map[string]log.Kind{"Apply": log.KindFlags, "Tidy": log.KindAppend}[where]
		t.Log(panics.Catch(slog.New(slog.DiscardHandler), "test", func() error {
			applied := j.Append(log.Entry{Kind: kind, Meta: []byte{1}}).Applied(t.Context())
			_, err := j.Tidy(t.Context(), journal.TidyOptions{Force: true})
			return errors.Join(applied, err)
		}))
		return
	}
	for _, where := range []string{"Apply", "Tidy"} {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), variable+"="+where)
		if out, err := child.CombinedOutput(); err == nil || !strings.Contains(string(out), "panickingEngine") {
			t.Errorf("the process survived a panic in %s: %v\n%s", where, err, out)
		}
	}
}
