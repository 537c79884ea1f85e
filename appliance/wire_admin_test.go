package appliance

import (
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
)

// Reading the status must not signal a change, or a watcher would never rest.
func TestReadingTheStatusSignalsNoChange(t *testing.T) {
	n, _ := running(t, t.TempDir())
	if _, err := n.members.Init(t.Context(), apitypes.InitRequest{Domain: "company.test", AdminPassword: "correct horse"}); err != nil {
		t.Fatal(err)
	}
	for range 100 { // other changes may follow the initialization
		news := n.life.Changes.Wait()
		if _, err := n.status.Status(t.Context()); err != nil {
			t.Fatal(err)
		}
		select {
		case <-news:
			time.Sleep(50 * time.Millisecond)
		default:
			return
		}
	}
	t.Error("every read signals a change")
}
