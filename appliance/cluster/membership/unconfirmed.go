package membership

import (
	"context"
	"slices"

	"posthouse/mesh/domain"
	"posthouse/transport/link"
)

// If all offices were reverted, no peer recognizes the one with the newest copy, which would assign its lost UIDs again.
// All that it sees is that its peers have forked. It then skips the numbers that it may have assigned. Unlike a new
// UIDVALIDITY, that does no harm if the office was in fact never reverted.

// SkipNumbersIfUnconfirmed does that once for each period in which a peer is forked, unless an intact peer is connected.
func (r *Recovery) SkipNumbersIfUnconfirmed(ctx context.Context) {
	cl := r.cl
	r.skipping.Lock()
	defer r.skipping.Unlock()
	isForked := func(x *domain.Node) bool { return r.IsRolledBack(x.ID) }
	if !r.AnyRolledBack() || !slices.ContainsFunc(cl.state.Members(), isForked) {
		r.hasSkipped = false
		return
	}
	canConfirm := func(p link.PeerInfo) bool { return p.Connected && !r.IsRolledBack(p.ID) }
	if r.hasSkipped || r.awaitsReadmission() || slices.ContainsFunc(cl.Link.Peers(), canConfirm) {
		return
	}
	r.hasSkipped = true
	if err := cl.d.Repairs.SkipLostNumbers(ctx); err != nil {
		cl.logger("mesh").Warn("could not skip the UIDs that a revert of this office may have lost", "err", err)
	}
}

// watchUnconfirmed calls SkipNumbersIfUnconfirmed after every change, for peers that connect after startup.
func (r *Recovery) watchUnconfirmed(ctx context.Context) error {
	waitFor(ctx, &r.cl.Lifecycle.Changes, func() bool {
		r.SkipNumbersIfUnconfirmed(ctx)
		return false
	})
	return nil
}

// awaitsReadmission reports whether this node knows that it was rolled back, and its peers do not trust it yet.
func (r *Recovery) awaitsReadmission() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.isRecovering
}
