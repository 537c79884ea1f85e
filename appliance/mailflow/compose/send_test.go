package compose

import (
	"context"
	"io"
	"runtime"
	"slices"
	"strings"
	"testing"

	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

// countingMail records the sizes of drafts instead of storing them. Its shared mailboxes are full.
type countingMail struct {
	access.Mail
	sizes []int64
}

func (c *countingMail) SaveDraft(_ context.Context, m access.NewMessage, replaces access.ID) (access.ID, error) {
	size, err := io.Copy(io.Discard, m.Content)
	c.sizes = append(c.sizes, size)
	if replaces.SharedNumber != 0 {
		return access.ID{}, mailstore.ErrQuota
	}
	return access.ID{}, err
}

func openerOf(text string) func() io.Reader {
	return func() io.Reader { return strings.NewReader(text) }
}

func TestRestoreStreamsEachAttempt(t *testing.T) {
	const sizeBytes = 16 << 20
	f := newFixture(t)
	editor := f.newTab("a", offer())
	editor.SharedNumber = sharedNumber
	_, out := editor.send()
	mail := &countingMail{Mail: f.Mail}
	f.Mail = mail
	open := openerOf(strings.Repeat("x", sizeBytes))

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f.must(f.store.Restore(t.Context(), f.Account, out.Snapshot, 0, open))
	runtime.ReadMemStats(&after)

	allocated := after.TotalAlloc - before.TotalAlloc
	t.Logf("allocated %d KiB", allocated>>10)
	if allocated > sizeBytes/2 {
		t.Error("the message was held in memory")
	}
	if !slices.Equal(mail.sizes, []int64{sizeBytes, sizeBytes}) {
		t.Errorf("the attempts read %v bytes", mail.sizes)
	}
}
