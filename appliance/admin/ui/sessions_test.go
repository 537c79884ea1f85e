package ui

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestASessionOutlivesARestartUnlessThePasswordHasChanged(t *testing.T) {
	before, _ := newServer(t)
	cookie := login(t, before.PublicHandler())
	saved, err := before.MarshalSessions()
	if err != nil || strings.Contains(string(saved), cookie) {
		t.Fatalf("the file opens a session, or there is none: %s, %v", saved, err)
	}
	for _, x := range []struct {
		what, saved string
		want        int
	}{
		{"the same account", string(saved), http.StatusOK},
		{"a new password", strings.ReplaceAll(string(saved), "7/1", "7/2"), http.StatusSeeOther},
		{"a file of version 1", fmt.Sprintf(`{"version":1,"sessions":{"%s":{"account":"7/1","made":"%[2]s","until":"2999-01-01T00:00:00Z"}}}`,
			hashed(cookie), time.Now().Format(time.RFC3339)), http.StatusOK},
		{"a session that is over",
			fmt.Sprintf(`{"version":1,"sessions":{"%s":{"account":"7/1","made":"2026-01-01T00:00:00Z","until":"2026-01-01T02:00:00Z"}}}`,
				hashed(cookie)), http.StatusSeeOther},
		{"a newer format", strings.Replace(string(saved), `"version":1`, `"version":2`, 1), http.StatusSeeOther},
	} {
		after, _ := newServer(t)
		if err := after.RestoreSessions([]byte(x.saved)); err != nil {
			t.Fatal(err)
		}
		h := after.PublicHandler()
		if resp := browser(h, "GET", "/people", "", cookie); resp.StatusCode != http.StatusServiceUnavailable && len(after.saved) > 0 {
			t.Errorf("%s, while the node starts: %s", x.what, resp.Status)
		}
		after.d.Lifecycle.SetStage("")
		if resp := browser(h, "GET", "/people", "", cookie); resp.StatusCode != x.want {
			t.Errorf("%s: %s", x.what, resp.Status)
		}
		if resp := browser(h, "GET", "/people", "", hashed(cookie)); resp.StatusCode != http.StatusSeeOther {
			t.Errorf("%s: the file's own text opens a session: %s", x.what, resp.Status)
		}
	}
}
