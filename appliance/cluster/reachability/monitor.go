package reachability

import (
	"context"
	"log/slog"
	"time"

	"posthouse/appliance/core/task"
	"posthouse/mesh"
)

const (
	// firstCheck is the delay after the start, by which the peers are usually connected. The next checks follow soon, in
	// case they were not.
	firstCheck = time.Minute
	// checkInterval bounds how long a new address goes unnoticed. Such a check is one short request.
	checkInterval = 10 * time.Minute
	// maxAsked is the number of offices that one check may ask. Some are in the same building.
	maxAsked = 5
	// retestPeriod is how long a closed port is retested every minute, while an administrator sets up the router.
	retestPeriod = time.Hour
)

// Monitor tracks whether this office is reachable from the Internet. It periodically asks other
// offices to probe this office's ports, and saves the result.
type Monitor struct {
	Port uint16 // this office's UDP port
	// JoinAddress is the address that new offices enter to join. It is copied to each Result.
	JoinAddress string
	// Peers returns the offices that can be asked to probe this office, in order of preference.
	Peers func() []mesh.NodeID
	// RequestProbe asks a peer to probe this office and returns the result.
	RequestProbe func(ctx context.Context, peer mesh.NodeID, q Request) (Result, error)
	// IndirectPeers returns the offices that this office can reach only through another office. It
	// includes only those that can become the master. last is the previous Result.IndirectPeers.
	IndirectPeers func(last []mesh.NodeID) []mesh.NodeID
	// LastResult returns the most recently saved result, if there is one.
	LastResult func() (Result, bool)
	// SaveResult stores a result, replacing the previous one.
	SaveResult func(ctx context.Context, r Result) error
	Now        func() time.Time // wall-clock time in the company's time zone
	Log        *slog.Logger
	// Retest, if set, starts a retestPeriod.
	Retest *task.Signal
	// IsMX makes an office that has never been probed start with a retestPeriod.
	IsMX bool
}

// Run periodically asks other offices to probe this one, until ctx is canceled.
func (k *Monitor) Run(ctx context.Context) error {
	started := true
	var retestUntil time.Time
	_, wasProbed := k.LastResult()
	if k.IsMX && !wasProbed {
		retestUntil = time.Now().Add(retestPeriod)
	}

	for wait := firstCheck; ; wait = min(2*wait, checkInterval) {
		select {
		case <-time.After(wait):
		case <-k.Retest.C():
			retestUntil = time.Now().Add(retestPeriod)
		case <-ctx.Done():
			return nil
		}

		last, _ := k.LastResult()
		isRetest := time.Now().Before(retestUntil) && (last.Join == Unreachable || last.Mail == Unreachable)
		if k.check(ctx, started || isRetest) {
			started = false
		}
		if isRetest {
			wait = firstCheck / 2 // it is doubled
		}
	}
}

// check has this office probed if that is due, if its address has changed, or if anyway is set. It reports whether
// another office responded.
func (k *Monitor) check(ctx context.Context, anyway bool) bool {
	last, had := k.LastResult()
	due := anyway || !had || last.due(k.Now())
	var got Result
	for i, peer := range k.Peers() {
		if i == maxAsked || got.Join != Unknown && got.Mail != Unknown {
			break
		}
		q := Request{Port: k.Port}
		if !due {
			q.KnownAddress = last.Address
		}
		r, err := k.RequestProbe(ctx, peer, q)
		switch {
		case err != nil:
			k.Log.Debug("a peer could not test this office's external reachability", "peer", peer.String(), "err", err)
		case r.ProbedAt.IsZero():
			return true // the address is unchanged
		case got.ProbedAt.IsZero():
			got = r
		default:
			got = got.with(r)
		}
	}
	if got.ProbedAt.IsZero() {
		return false
	}
	got = got.with(last)
	got.JoinAddress, got.IndirectPeers = k.JoinAddress, k.IndirectPeers(last.IndirectPeers)
	if err := k.SaveResult(ctx, got); err != nil && ctx.Err() == nil {
		k.Log.Warn("could not publish this office's external reachability", "err", err)
		return false
	}
	k.Log.Info("external reachability tested", "by", got.ProbedBy, "address", got.Address.String(), "join", string(got.Join), "mail",
		string(got.Mail))
	return true
}
