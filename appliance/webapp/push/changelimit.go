package push

import (
	"errors"
	"maps"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"posthouse/appliance/core/setting"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Each change to a user's notification settings takes one of the 10,000 entries in the company's
// change log, so unchanged values are not saved and the rate is limited.
const (
	changeBurst    = 20              // changes that a user can make at once
	changeInterval = 3 * time.Minute // between further changes
)

var errTooManyChanges = errors.New("notification settings were changed too often")

// changeLimiter limits the rate of each user's changes at one master candidate. It is safe for
// concurrent use, and the zero value is ready to use.
type changeLimiter struct {
	mu     sync.Mutex
	byUser map[mesh.ID]*rate.Limiter
}

// allow reports whether the user may make a change now, and counts it if so.
func (l *changeLimiter) allow(user mesh.ID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byUser == nil {
		l.byUser = map[mesh.ID]*rate.Limiter{}
	}
	maps.DeleteFunc(l.byUser, func(_ mesh.ID, limiter *rate.Limiter) bool { return limiter.Tokens() >= changeBurst })
	if l.byUser[user] == nil {
		l.byUser[user] = rate.NewLimiter(rate.Every(changeInterval), changeBurst)
	}
	return l.byUser[user].Allow()
}

// isUnchanged reports whether the user already has the settings in a change that checkChange accepts.
func isUnchanged(u *domain.User, change map[string]string) bool {
	stored := maps.Collect(setting.EveryAttribute(u))
	for key, value := range change {
		current := stored[key]
		if key == choiceKey.Name && choiceOf(u) == parseChoice(value) {
			continue
		}
		if before, after := deviceOf(current), deviceOf(value); key != choiceKey.Name && before != nil && after != nil {
			if after.Since = before.Since; *after == *before { // the same subscription, sent again
				continue
			}
		}
		if value != current {
			return false
		}
	}
	return true
}

// onlyRemovesDevices reports whether a change does nothing but remove existing devices. Such a change
// is never limited: a lost phone must be removable, and each device was counted when it was added.
func onlyRemovesDevices(u *domain.User, change map[string]string) bool {
	for key, value := range change {
		id, isDevice := strings.CutPrefix(key, accounts.PushDevices.Name)
		if !isDevice || value != "" || accounts.PushDevices.For(id).Of(u) == "" {
			return false
		}
	}
	return len(change) > 0
}
