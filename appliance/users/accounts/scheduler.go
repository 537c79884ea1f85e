package accounts

import (
	"context"
	"slices"
	"strings"
	"time"

	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// What becomes due by itself: groups that fill themselves, people who leave on a day, accounts that are
// deleted on one, and what follows from a theft.
// The office that leads does it at once. If it runs a version that does not know how, another one
// that can lead steps in.

const (
	// stepIn is how long an office waits for the one that leads, and for each other before it.
	stepIn = 5 * time.Second
	// restAfter is the pause after a change, in which the changes that follow gather, and retryAfter
	// that after a failure.
	restAfter  = time.Second
	retryAfter = 30 * time.Second
	// lookAgain is how often days are compared with the clock while one is awaited: it may be set.
	lookAgain = time.Hour
)

// hear lets keep look again; it does not wait.
func (acc *Accounts) hear(c domain.Change) {
	if c.Parts&(domain.Users|domain.Groups|domain.Values|domain.Nodes) == 0 {
		return
	}
	select {
	case acc.changed <- struct{}{}:
	default:
	}
}

// keep does what is due until ctx ends.
func (acc *Accounts) keep(ctx context.Context) error {
	var since, rested time.Time // since when something is due, and until when nothing is done
	for {
		todo, next := acc.due()
		wait := time.Duration(-1)
		switch now := time.Now(); {
		case len(todo) > 0:
			if since.IsZero() {
				since = now
			}
			wait = max(acc.patience()-now.Sub(since), rested.Sub(now))
		case !next.IsZero():
			since, wait = time.Time{}, min(max(next.Sub(acc.d.Now()), time.Second), lookAgain)
		default:
			since = time.Time{}
		}
		if len(todo) > 0 && wait <= 0 && acc.d.Master() == 0 {
			wait = stepIn
		}
		if len(todo) > 0 && wait <= 0 {
			rest := restAfter
			for _, do := range todo {
				if err := do(ctx); err != nil && ctx.Err() == nil {
					acc.d.Log.Warn("scheduled user or group task failed", "err", err)
					rest = retryAfter
				}
			}
			since, rested = time.Time{}, time.Now().Add(rest)
			wait = rest
		}
		var timer <-chan time.Time
		if wait >= 0 {
			timer = time.After(wait)
		}
		select {
		case <-acc.changed:
		case <-timer:
		case <-ctx.Done():
			return nil
		}
	}
}

// patience is how long this office lets others do what is due.
func (acc *Accounts) patience() time.Duration {
	master := acc.d.Master()
	if master == acc.d.Self() {
		return 0
	}
	before := 1
	for _, x := range acc.d.State.Members() {
		if x.Candidate() && x.ID < acc.d.Self() && x.ID != master {
			before++
		}
	}
	return time.Duration(before) * stepIn
}

// due returns what has to be done now, and the time at which something will be, if that is known.
func (acc *Accounts) due() (todo []func(context.Context) error, next time.Time) {
	if acc.d.CheckCanAdminister() != nil { // others can
		return nil, next
	}
	propose := func(b domain.Body) {
		todo = append(todo, func(ctx context.Context) error { _, err := acc.d.Propose(ctx, b); return err })
	}
	people := acc.d.State.Users()
	inForce := func(id mesh.ID) bool {
		_, user := acc.d.State.User(id)
		_, group := acc.d.State.Group(id)
		return user || group
	}
	gone := map[string]string{}
	for key, value := range acc.d.State.Settings().Values {
		of, ok := strings.CutPrefix(key, fillsValue)
		f := fillingOf(value)
		if id, err := mesh.ParseID(of); !ok || err != nil || !f.on {
			continue
		} else if g, there := acc.d.State.Group(id); !there || f.isObsolete(acc.d.State, g) {
			gone[key] = ""
		} else if c := f.change(g, people, inForce); c != nil {
			propose(c)
		}
	}
	if len(gone) > 0 {
		propose(&domain.SetSettings{Values: gone})
	}
	for _, c := range acc.leftoverCredentials(people) {
		propose(c)
	}
	for _, x := range acc.d.State.Nodes() {
		_, isUnrecorded := acc.thefts.unrecorded.Load(x.ID)
		if t := acc.theftOf(x); t.IsPending || isUnrecorded && !x.Member() {
			todo = append(todo, func(ctx context.Context) error { return acc.closeTheft(ctx, x, t) })
		}
	}
	on := func(at time.Time, do func(context.Context) error) {
		if !at.After(acc.d.Now()) {
			todo = append(todo, do)
		} else if next.IsZero() || at.Before(next) {
			next = at
		}
	}
	for key, at := range deletedOfficesExpiry(acc.d.State) {
		on(at, func(ctx context.Context) error {
			_, err := acc.d.Propose(ctx, &domain.SetSettings{Values: map[string]string{key: ""}})
			return err
		})
	}
	for _, u := range people {
		if at, do := acc.departure(u); do != nil {
			on(at, do)
		}
		if day, ok := acc.deletedOn(u); ok && (day.After(acc.d.Now()) || acc.mayDelete(u) == nil) { // else its directory still has it
			on(day, func(ctx context.Context) error { return acc.deleteOnDay(ctx, u) })
		}
	}
	return slices.Clip(todo), next
}
