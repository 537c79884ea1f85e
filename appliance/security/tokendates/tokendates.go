// Package tokendates limits the API tokens and join tokens that were dated by a clock that was ahead. Their lifetime counts
// from when other clocks confirm the earlier date, so a master whose own clock is behind changes nothing.
package tokendates

import (
	"context"
	"slices"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/appliance/security/credentials"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// tolerance is how far ahead a token may be dated. Witnesses confirm the date only to within a day.
const tolerance = 24 * time.Hour

// Witnesses are the clocks other than this office's own; see renewal.Witnesses.
type Witnesses interface {
	Confirm(ctx context.Context, now time.Time) bool
}

type corrector struct {
	h         part.Host
	witnesses Witnesses
	noticed   map[mesh.ID]time.Time // by join token; a restart begins the count again
}

// Part returns the master's task that corrects the tokens.
func Part(h part.Host, witnesses Witnesses) part.Part {
	c := &corrector{h, witnesses, map[mesh.ID]time.Time{}}
	check := task.Task{Name: "token date check", AtMaster: true, Delay: time.Hour, Step: task.Every(time.Hour, c.correct)}
	return part.Part{Name: "tokendates", Tasks: []task.Task{check}}
}

func (c *corrector) correct(ctx context.Context) error {
	ctx = apitypes.WithActor(ctx, apitypes.Actor{Name: domain.SystemActor(c.h.Config.Name)})
	now := c.h.Now()
	if err := c.redateAPITokens(ctx, now); err != nil {
		return err
	}
	return c.revokeJoinTokens(ctx, now)
}

func (c *corrector) redateAPITokens(ctx context.Context, now time.Time) error {
	isAhead := func(t credentials.Token) bool { return t.Created > now.Add(tolerance).Unix() }
	if !slices.ContainsFunc(credentials.Tokens(c.h.Company.State()), isAhead) || !c.witnesses.Confirm(ctx, now) {
		return nil
	}

	return credentials.EditTokens(ctx, c.h.Company, func(all []credentials.Token) ([]credentials.Token, error) {
		for i, t := range all {
			if isAhead(t) {
				all[i].Created = now.Unix()
				all[i].Expires = now.Unix() + t.Expires - t.Created
			}
		}
		return all, nil
	})
}

// revokeJoinTokens counts the lifetimes itself, because no command changes a join token's dates.
func (c *corrector) revokeJoinTokens(ctx context.Context, now time.Time) error {
	for _, t := range c.h.Company.State().Tokens() {
		isOpen := t.Revoked == 0 && (t.Reusable || len(t.UsedBy) == 0)
		since, isNoticed := c.noticed[t.ID]
		lifetime := t.Expires.Std().Sub(t.Created.Std())

		switch {
		case !isOpen:
			delete(c.noticed, t.ID)
		case !isNoticed && t.Created.Std().Sub(now) > tolerance && c.witnesses.Confirm(ctx, now):
			c.noticed[t.ID] = now
		case isNoticed && now.Sub(since) >= lifetime:
			if _, err := c.h.Company.Propose(ctx, &domain.RevokeToken{ID: t.ID}); err != nil {
				return err
			}
		}
	}
	return nil
}
