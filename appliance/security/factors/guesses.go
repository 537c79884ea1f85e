package factors

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/security/credentials"
)

const (
	// freeGuesses is the number of incorrect codes that cause no wait. The next one costs firstWait, and each further one twice as much.
	freeGuesses = 5
	firstWait   = time.Minute
	// forgetAfter is the time in which one incorrect code is forgotten, and also the longest wait.
	forgetAfter = 12 * time.Hour
)

// guesses limits the incorrect codes for one authenticator. A correct code does not clear the count, or
// each of the owner's sign-ins would give a guesser new attempts. Times are in seconds since 1970.
type guesses struct {
	Nonce []byte `json:"nonce"`
	// Count is the number of incorrect codes that were not yet forgotten at Since.
	Count int   `json:"count"`
	Since int64 `json:"since"`
	// Last is the time of the last incorrect code, and Wait the seconds that it costs.
	Last int64 `json:"last"`
	Wait int64 `json:"wait,omitempty"`
	// HasWarned reports that the owner has been told since Count was last 0.
	HasWarned bool `json:"warned,omitempty"`
}

// advance forgets old guesses, and those for another authenticator.
func (g *guesses) advance(nonce []byte, now time.Time) {
	const period = int64(forgetAfter / time.Second)
	g.Since, g.Last = min(g.Since, now.Unix()), min(g.Last, now.Unix()) // the clock may have been set back
	periods := (now.Unix() - g.Since) / period
	if !bytes.Equal(g.Nonce, nonce) || periods >= int64(g.Count) {
		*g = guesses{}
	} else {
		g.Count, g.Since = g.Count-int(periods), g.Since+periods*period
	}
	g.Nonce = nonce
}

// wait returns how long no code is checked.
func (g *guesses) wait(now time.Time) time.Duration {
	return max(0, time.Duration(g.Last+g.Wait-now.Unix())*time.Second)
}

// fail counts an incorrect code, and reports whether the owner should be warned.
func (g *guesses) fail(now time.Time) (shouldWarn bool) {
	if g.Count == 0 {
		g.Since = now.Unix()
	}
	g.Count, g.Last, g.Wait = g.Count+1, now.Unix(), 0
	if g.Count <= freeGuesses {
		return false
	}
	g.Wait = int64(min(firstWait<<min(g.Count-freeGuesses-1, 16), forgetAfter) / time.Second)
	shouldWarn, g.HasWarned = !g.HasWarned, true
	return shouldWarn
}

// guess is one attempt with the authenticator that has the given nonce.
type guess struct {
	Account credentials.Account `json:"account"`
	Nonce   []byte              `json:"nonce"`
	IsWrong bool                `json:"wrong,omitempty"`
}

// verdict is what the limit says about a guess.
type verdict struct {
	// IsTooEarly reports that the guess came during a wait, so that it was not counted and must not be accepted.
	IsTooEarly bool `json:"too_early,omitempty"`
	// Wait is how long no further code is checked.
	Wait       time.Duration `json:"wait,omitempty"`
	ShouldWarn bool          `json:"warn,omitempty"`
}

func (v *verdict) merge(other verdict) {
	*v = verdict{v.IsTooEarly || other.IsTooEarly, max(v.Wait, other.Wait), v.ShouldWarn || other.ShouldWarn}
}

// count applies the limit to a guess.
func (g *guesses) count(x guess, now time.Time) (v verdict) {
	g.advance(x.Nonce, now)
	if v.IsTooEarly = g.wait(now) > 0; !v.IsTooEarly && x.IsWrong {
		v.ShouldWarn = g.fail(now)
	}
	v.Wait = g.wait(now)
	return v
}

// countElsewhere applies the other checkers' limits to a guess, so that trying at several offices gains nothing.
// An office that does not respond is skipped.
func (s *Service) countElsewhere(ctx context.Context, g guess) (all verdict) {
	offices := s.otherCheckers(g.Account)
	verdicts := make([]verdict, len(offices))
	var wg sync.WaitGroup
	for i, office := range offices {
		wg.Go(func() { verdicts[i], _ = guessCall.Do(context.WithoutCancel(ctx), s.h.Offices, office, g) })
	}
	wg.Wait()
	for _, v := range verdicts {
		all.merge(v)
	}
	return all
}

// serveGuess counts a guess that a candidate has received.
func (s *Service) serveGuess(ctx context.Context, _ peer.Caller, g guess) (v verdict, err error) {
	if !s.isEnrolled(seedRef{g.Account, forAuthenticator, g.Nonce}) {
		return v, errors.New("this guess is not accepted")
	}
	err = s.update(ctx, g.Account, func(u *usage) { v = u.Guesses.count(g, s.h.Now()) })
	return v, err
}

func errWait(wait time.Duration) error {
	const kind, code = apitypes.Denied, "factors.wait"
	switch minutes := int((wait + time.Minute - 1) / time.Minute); {
	case minutes == 1:
		return apitypes.Errorf(kind, code, "Too many incorrect codes. Try again in a minute, or use a passkey or a recovery code.")
	case minutes <= 120:
		return apitypes.Errorf(kind, code, "Too many incorrect codes. Try again in %d minutes, or use a passkey or a recovery code.", minutes)
	default:
		return apitypes.Errorf(kind, code, "Too many incorrect codes. Try again in %d hours, or use a passkey or a recovery code.",
			(minutes+59)/60)
	}
}
