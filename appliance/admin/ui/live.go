package ui

import (
	"compress/gzip"
	"context"
	"fmt"
	"hash/fnv"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// heartbeatGap is the least time between two events of /live that report no change of health.
const heartbeatGap = 1500 * time.Millisecond

// routeLive adds what static/live.js requests.
func (s *Server) routeLive(mux router) {
	mux.HandleFunc("GET /live", s.streamChanges)
	mux.HandleFunc("GET /live/state", s.page(func(_ context.Context, x *frame, _ *http.Request) error {
		x.file = "state"
		return nil
	}))
}

// streamChanges sends the status as server-sent events of a few bytes: its digest, and the last change to the company.
func (s *Server) streamChanges(w http.ResponseWriter, r *http.Request) {
	who := s.actor(r)
	cookie, err := r.Cookie(cookieName)
	if err != nil || who.PasswordChangeReason != "" || !api.IsAllowed(who.Role, api.Status) {
		api.WriteError(w, errSignInAgain())
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	var sent string
	var sentAt time.Time
	s.d.WatchStatus(r.Context(), func(status apitypes.Status) bool { // after an error, the browser connects again
		if !s.isSessionOpen(r, cookie.Value) {
			return false
		}
		digest := statusDigest(status)
		if digest == sent && time.Since(sentAt) < heartbeatGap {
			return true
		}
		sent, sentAt = digest, time.Now()
		_, err := fmt.Fprintf(w, "data: %s %d\n\n", digest, status.AppliedIndex)
		return err == nil && http.NewResponseController(w).Flush() == nil
	})
}

// statusDigest identifies the parts of a status that a page must show at once. It ignores times and counts, which change constantly.
func statusDigest(s apitypes.Status) string {
	facts := []string{fmt.Sprint(s.State, s.Master, s.Health.Level, s.Health.Internet, len(s.JoinProgress))}
	if impact := s.Health.Impact; impact != nil {
		facts = append(facts, impact.Text)
	}
	for _, c := range s.Conditions {
		facts = append(facts, fmt.Sprint(c.Name, c.Subject, c.Office, c.SeverityName))
	}
	for _, m := range s.Members {
		facts = append(facts, fmt.Sprint(m.Name, m.State, m.Path, m.IsInMaintenance, m.IsReverted, m.IsLocked))
	}
	slices.Sort(facts)
	h := fnv.New32a()
	fmt.Fprint(h, facts)
	return fmt.Sprintf("%x", h.Sum32())
}

// Digest returns the digest of the status that the page shows.
func (x *frame) Digest() string { return statusDigest(x.Status) }

// otherConsoles returns the URLs and names of the other master candidates. They are assumed to use the request's port.
func otherConsoles(r *http.Request, s apitypes.Status) (consoles []choice) {
	for _, m := range s.Members {
		hasAddress := m.Host != "" && !m.IsHostUnresolved
		if host := m.Host; m.Candidate && m.Name != s.Node && hasAddress {
			if _, port, err := net.SplitHostPort(r.Host); err == nil {
				host = net.JoinHostPort(host, port)
			}
			consoles = append(consoles, choice{"https://" + host + "/", m.Name})
		}
	}
	return consoles
}

// writeCompressed responds with a page, compressed if the browser accepts that. The length of compressed text can confirm
// guesses about it (the BREACH attack), so it is only for pages without secrets or mail.
func writeCompressed(w http.ResponseWriter, r *http.Request, code int, page []byte) {
	w.Header().Add("Vary", "Accept-Encoding")
	if !strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		w.WriteHeader(code)
		w.Write(page)
		return
	}
	w.Header().Set("Content-Encoding", "gzip")
	w.WriteHeader(code)
	z := gzip.NewWriter(w)
	z.Write(page)
	z.Close()
}
