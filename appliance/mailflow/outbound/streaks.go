package outbound

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/laststatus"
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
	Route   routeVersion `json:"route"`
	Refused []string     `json:"refused"` // message IDs or servers, up to the threshold
	Reply   string       `json:"reply"`   // the latest
	Since   time.Time    `json:"since"`
	Last    time.Time    `json:"last"`
}

// streaksKey holds the streaks by route. The refused mail has bounced, so nothing else would reveal them after a restart.
const streaksKey laststatus.Key[map[string]streak] = "outbound.streaks"

func (s streak) isComplete() bool {
	return len(s.Refused) == directStreak || s.Route.Host != "" && len(s.Refused) == smarthostStreak
}

// streaks notices the routes that fail every message, whatever the replies say. It is safe for concurrent use.
type streaks struct {
	mu    sync.Mutex // held from reading the streaks until they are stored
	store *laststatus.Store
}

func (all *streaks) load() map[string]streak {
	byRoute := map[string]streak{}
	maps.Copy(byRoute, streaksKey.Get(all.store))
	return byRoute
}

func (all *streaks) record(r routeVersion, env *transport.Envelope, res transport.Result, now time.Time) {
	all.mu.Lock()
	defer all.mu.Unlock()
	byRoute := all.load()
	defer streaksKey.Set(all.store, byRoute)

	key := env.ID.String()
	switch {
	case res.Outcome == transport.Relayed:
		delete(byRoute, r.Domain)
		return
	case env.From == "": // bounces and automatic replies often go to forged addresses
		return
	case r.Host == "" && res.Outcome != transport.Failed: // greylisting
		return
	case r.Host == "":
		key = res.By
	}
	s, ok := byRoute[r.Domain]
	if !ok || s.Route != r || now.Sub(s.Last) > streakLifetime {
		s = streak{Route: r, Since: now}
	}
	if !s.isComplete() && !slices.Contains(s.Refused, key) {
		s.Refused = append(s.Refused, key)
	}
	s.Reply = strings.Join(strings.Fields(fmt.Sprintln(res.By+":", res.Code, res.Enhanced, res.Text)), " ")
	s.Last = now
	byRoute[r.Domain] = s
}

// conditions returns an alert for each complete streak of a current route.
func (all *streaks) conditions(t table, now time.Time) (out []alerts.Condition) {
	all.mu.Lock()
	defer all.mu.Unlock()
	byRoute := all.load()
	defer streaksKey.Set(all.store, byRoute)

	for name, s := range byRoute {
		if r, _ := t.find(name); r != s.Route || now.Sub(s.Last) > streakLifetime {
			delete(byRoute, name)
		} else if s.isComplete() {
			out = append(out, alerts.Warningf(alerts.RouteFailing, name, "All recent messages on the route %s were refused: %s.",
				name, strings.TrimSuffix(s.Reply, ".")).
				WithNext("Fix the cause that the reply names, and send a message. Its delivery ends this alert.").WithSince(s.Since))
		}
	}
	return out
}
