package appliance

import (
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
)

// Who reads the status must not be woken by that to read it again.
func TestReadingTheStatusIsNoNews(t *testing.T) {
	n, _ := running(t, t.TempDir())
	if _, err := n.members.Init(t.Context(), apitypes.InitRequest{Domain: "company.test", AdminPassword: "correct horse"}); err != nil {
		t.Fatal(err)
	}
	for range 100 { // there may be other news at first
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
	t.Error("there is always news")
}
