package membership

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/cluster/record"
	"posthouse/appliance/cluster/twins"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/identity"
	"posthouse/transport/link"
)

// A machine whose key a candidate refuses asks that candidate whether an administrator has chosen between it and a twin.
// The chosen machine then joins with a new key. The other one keeps the old key, and hands over its mail when asked to.

const (
	refusalInterval = time.Second      // between looks at the link while no office is connected
	offerInterval   = 10 * time.Second // between requests while the mail is offered
	revokedInterval = time.Minute      // between requests of any other revoked machine, and after a failed handover
)

// maxTwinTokens is how many administrators may choose the same machine at once.
const maxTwinTokens = 8

// unchosen is what a machine that was not chosen knows about its mail.
type unchosen struct {
	stage   twins.Stage
	failure error // of the last handover
}

// storeTwinToken implements link.Deps.TwinMessage.
func (ms *Members) storeTwinToken(_ mesh.NodeID, token []byte) error {
	cl := ms.cl
	if name := cl.state.NodeName(cl.id()); !strings.EqualFold(name, cl.Config.Name) {
		return fmt.Errorf("the token is for the office %s, but the configuration has the name %s", name, cl.Config.Name)
	}
	if _, err := identity.ParseToken(string(token)); err != nil {
		return err
	}
	return cl.Record.Update(func(r *record.Record) {
		all := slices.Concat([]string{string(token)}, r.TwinTokens)
		r.TwinTokens = all[:min(len(all), maxTwinTokens)]
	})
}

// findTwinToken returns the stored token with a public key, or "".
func (ms *Members) findTwinToken(public []byte) string {
	for _, text := range ms.cl.Record.Get().TwinTokens {
		if token, err := identity.ParseToken(text); err == nil && bytes.Equal(token.PublicKey(), public) {
			return text
		}
	}
	return ""
}

// continueAsChosen renews this machine's mailboxes, because both machines may have given out the same UIDs, and rejoins.
func (ms *Members) continueAsChosen(ctx context.Context, in join.Intent, incarnation uint64) error {
	store := ms.cl.Store
	// The first renewal may equal one that the other machine has made after a fork.
	if err := errors.Join(store.Mail().RenewAt(ctx, uint32(incarnation)+1), store.Mail().Renew(ctx), store.Rows().Renew(ctx)); err != nil {
		return fmt.Errorf("renew the mailboxes: %w", err)
	}
	if err := ms.SaveNames(ms.cl.Config.Name, ms.cl.Config.Host); err != nil { // the token is for this name, whatever was configured
		return err
	}
	return ms.rejoin(in)
}

// watchKey calls checkKey while no office is connected, because the link has no event for a refusal.
func (ms *Members) watchKey(ctx context.Context) error {
	cl := ms.cl
	if !cl.Elections.WaitUntilFounded(ctx) || cl.Company.WaitUntilReady(ctx) != nil {
		return nil
	}
	changed := new(task.Signal)
	defer cl.Link.Watch(func(link.Event) { changed.Notify() })()
	for ctx.Err() == nil {
		if cl.Link.Connected() || len(cl.state.Members()) < 2 {
			ms.unchosen.Store(nil)
			await(ctx, changed.C())
		} else {
			mesh.Sleep(ctx, ms.checkKey(ctx))
		}
	}
	return nil
}

// checkKey acts on the answer of a candidate that refuses this node's key. It returns the delay until the next check.
func (ms *Members) checkKey(ctx context.Context) time.Duration {
	cl, log := ms.cl, ms.cl.logger("join")
	addresses := ms.refusingAddresses()
	if addresses == "" {
		return refusalInterval
	}
	s, err := ms.askAboutTwin(ctx, addresses)
	if err != nil {
		log.Debug("could not ask why this office's key is refused", "err", err)
		return offerInterval
	}
	s.Conn.Close()
	stage := twins.Stage(s.Stage)
	token := ms.findTwinToken(s.Token)
	switch {
	case stage == "":
		ms.unchosen.Store(nil)
		return revokedInterval
	case token != "":
		log.Warn("this machine was chosen to continue the office")
		if err := ms.continueAsChosen(ctx, join.Intent{Target: token, JoinAddresses: s.Address + "," + addresses}, s.Incarnation); err != nil {
			log.Warn("could not join with a new key", "err", err)
		}
		return revokedInterval
	}
	if ms.unchosen.Load() == nil {
		log.Warn("another machine was chosen to continue this office")
		if err := cl.d.Queue.HoldOutbound(ctx); err != nil {
			log.Warn("could not put outgoing mail on hold; some may be sent twice", "err", err)
		}
	}
	ms.setUnchosen(unchosen{stage: stage})
	switch {
	case cl.Record.Get().HasHandedOver: // another request could end the handover of a third machine
		<-ctx.Done()
		return 0
	case stage == twins.Declined:
		return revokedInterval
	case stage != twins.Accepted:
		return offerInterval
	}
	if err := ms.handOverMail(ctx, addresses); err != nil {
		log.Warn("could not hand over all mail yet", "err", err)
		ms.setUnchosen(unchosen{stage: stage, failure: err})
		return revokedInterval
	}
	return refusalInterval // the next request reports it
}

func (ms *Members) setUnchosen(u unchosen) {
	if old := ms.unchosen.Swap(&u); old == nil || old.stage != u.stage || u.failure != nil {
		ms.cl.Lifecycle.Changes.Send()
	}
}

// refusingAddresses returns the comma-separated addresses of the candidates that refuse this node's key.
func (ms *Members) refusingAddresses() string {
	cl := ms.cl
	var all []string
	for _, p := range cl.Link.Peers() {
		x, ok := cl.state.Node(p.ID)
		if !ok || !p.Refused || !cl.Elections.isTrusted(x.ID) {
			continue
		}
		if at, ok := cl.Record.Get().LearnedAddresses[x.ID]; ok {
			all = append(all, at.String())
		}
		all = append(all, dialAddresses(x)...)
	}
	return strings.Join(slices.Compact(all), ",")
}

func (ms *Members) askAboutTwin(ctx context.Context, addresses string) (*join.TwinSession, error) {
	cl := ms.cl
	q := join.Request{Node: cl.id(), HasHandedOver: cl.Record.Get().HasHandedOver}
	j := ms.NewJoiner(join.Intent{})
	j.NewRequest = func() join.Request { return q }
	j.SaveAddresses = func(string, []string) {}
	j.IsKnownKey = func(key mesh.KeyHash) bool {
		x, ok := cl.state.NodeByKey(key)
		return ok && x.Member() && cl.Elections.isTrusted(x.ID)
	}
	return j.AskAboutTwin(ctx, addresses)
}

func (ms *Members) handOverMail(ctx context.Context, addresses string) error {
	err := ms.cl.d.Moves.HandOverAsTwin(ctx, func() (io.ReadWriteCloser, error) {
		if !mesh.Sleep(ctx, 300*time.Millisecond) { // the join endpoint admits four sessions per second
			return nil, context.Cause(ctx)
		}
		s, err := ms.askAboutTwin(ctx, addresses)
		if err != nil {
			return nil, err
		}
		if twins.Stage(s.Stage) != twins.Accepted {
			s.Conn.Close()
			return nil, errors.New("the recovery has ended")
		}
		s.KeepOpen()
		return s.Conn, nil
	})
	if err != nil {
		return err
	}
	return ms.cl.Record.Update(func(r *record.Record) { r.HasHandedOver = true })
}

// RejectedCondition returns the alert of a node for which Peers.IsRejected is true.
func (ms *Members) RejectedCondition() alerts.Condition {
	cl, u := ms.cl, ms.unchosen.Load()
	if u == nil {
		return revokedCondition
	}
	name := cl.state.NodeName(cl.id())
	c := alerts.Criticalf(alerts.TwinNotChosen, "",
		"Another machine was chosen to continue the office %s. This one accepts no new mail.", name)
	switch {
	case cl.Record.Get().HasHandedOver:
		return c.WithNext("Its mail has been recovered. Switch it off and delete it.")
	case u.stage == twins.Declined:
		return c.WithNext("An administrator has declined its mail. Switch it off and delete it.")
	case u.failure != nil:
		return c.WithNext("Keep it running. It keeps trying to hand over the rest of its mail. The last attempt failed: %s",
			apitypes.FormatSentence(u.failure.Error()))
	case u.stage == twins.Accepted:
		return c.WithNext("Keep it running until it has handed over its mail.")
	}
	return c.WithNext("Keep it running, because it may have mail that exists nowhere else. At a master candidate, run: posthouse recover %s.",
		name)
}
