package outbound

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/transport"
)

const (
	// smarthostStreak is how many messages in a row a smart host must refuse before that is blamed on the route.
	smarthostStreak = 3
	// directStreak is how many different servers in a row must refuse mail permanently on a route without a smart host.
	directStreak = 5
	// streakLifetime ends the alert about a route that is no longer used. It outlasts a weekend.
	streakLifetime = 72 * time.Hour
)

// streak holds a route's refusals since it last delivered a message.
type streak struct {
	route       routeVersion
	refused     []string // message IDs or servers, up to the threshold
	reply       string   // the latest
	since, last time.Time
}

func (s streak) isComplete() bool {
	return len(s.refused) == directStreak || s.route.Host != "" && len(s.refused) == smarthostStreak
}

// streaks notices the routes that fail every message, whatever the replies say. It is safe for concurrent use.
type streaks struct {
	mu      sync.Mutex
	byRoute map[string]streak
}

func (all *streaks) record(r routeVersion, env *transport.Envelope, res transport.Result, now time.Time) {
	all.mu.Lock()
	defer all.mu.Unlock()
	key := env.ID.String()
	switch {
	case res.Outcome == transport.Relayed:
		delete(all.byRoute, r.Domain)
		return
	case env.From == "": // bounces and automatic replies often go to forged addresses
		return
	case r.Host == "" && res.Outcome != transport.Failed: // greylisting
		return
	case r.Host == "":
		key = res.By
	}
	s, ok := all.byRoute[r.Domain]
	if !ok || s.route != r || now.Sub(s.last) > streakLifetime {
		s = streak{route: r, since: now}
	}
	if !s.isComplete() && !slices.Contains(s.refused, key) {
		s.refused = append(s.refused, key)
	}
	s.reply = strings.Join(strings.Fields(fmt.Sprintln(res.By+":", res.Code, res.Enhanced, res.Text)), " ")
	s.last = now
	all.byRoute[r.Domain] = s
}

// conditions returns an alert for each complete streak of a current route.
func (all *streaks) conditions(t table, now time.Time) (out []alerts.Condition) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for name, s := range all.byRoute {
		if r, _ := t.find(name); r != s.route || now.Sub(s.last) > streakLifetime {
			delete(all.byRoute, name)
		} else if s.isComplete() {
			out = append(out, alerts.Warningf(alerts.RouteFailing, name, "All recent messages on the route %s were refused: %s.",
				name, strings.TrimSuffix(s.reply, ".")).
				WithNext("Fix the cause that the reply names, and send a message. Its delivery ends this alert.").WithSince(s.since))
		}
	}
	return out
}
