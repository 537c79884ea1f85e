package queue

import (
	"context"
	"fmt"

	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/transport"
)

// External mail goes from the node that accepted it, its origin, through a gateway:
//
//	origin                                     gateway
//	waits for "gateway"      ── message ──>    Take: ACCEPT, synced; tries it
//	waits for "gateway:ID"   <── taken ───
//	asks again at its time   ── ask ──────>    Outcomes: taken, until it has ended
//	ends, makes the reports  <── result ──
//
// Repeats are harmless, because the gateway deduplicates by message ID, recipient and origin. The origin keeps the
// message until the final outcome, and offers it again if the gateway is lost or does not know it.

// Take accepts an external message that another node offers to this gateway. Once it is synced, Take returns one result
// per recipient: Taken, or the outcome if the recipient was offered before. It consumes or discards body.
func (q *Queue) Take(ctx context.Context, by mesh.NodeID, env transport.Envelope, rcpts []transport.Recipient, body *log.Draft,
	structure *mime.Structure) ([]transport.Result, error) {
	keys := make([]string, len(rcpts))
	for i := range rcpts {
		keys[i] = rcpts[i].Key()
	}
	results, err := q.Outcomes(by, env.ID, keys)
	if err != nil {
		body.Discard()
		return nil, err
	}
	var legs []transport.Bundle
	at := map[transport.Destination]int{}
	for i := range rcpts {
		if results[i].Outcome != transport.Moved {
			continue
		}
		results[i] = transport.Result{Outcome: transport.Taken}
		d := q.d.Domain(rcpts[i].Address)
		n, ok := at[d]
		if !ok {
			n = len(legs)
			at[d] = n
			legs = append(legs, transport.Bundle{Dest: d})
		}
		legs[n].Rcpts = append(legs[n].Rcpts, rcpts[i])
	}
	if len(legs) == 0 {
		body.Discard()
		return results, nil
	}

	m := &Message{Envelope: env, Body: body, Structure: structure}
	if !env.Unverified.IsZero() {
		if q.d.HoldsTooMuch != nil && q.d.HoldsTooMuch(env.Unverified.Office) {
			body.Discard()
			return nil, transport.Faultf(450, StatusWithheld, "Too much mail from this office is waiting for review by an administrator")
		}
		m.Quarantine = ReasonUnverified // in the record, so that it holds whichever release replays the log
	}

	t, err := q.accept(ctx, m, legs, acceptMeta{Once: true, OfferedBy: by})
	if err != nil {
		body.Discard()
		return nil, err
	}
	if err := q.waitOrWithdraw(ctx, t.Applied, t, legs); err != nil {
		return nil, fmt.Errorf("take message: %w", err)
	}
	return results, nil
}

// Outcomes returns the status of recipients that a node offered to this gateway: the final result, Taken with the last
// remote reply while delivery is in progress, or Moved if the recipient is unknown.
func (q *Queue) Outcomes(by mesh.NodeID, id transport.MessageID, keys []string) ([]transport.Result, error) {
	out := make([]transport.Result, len(keys))
	for i, k := range keys {
		s, err := q.seenRow(offeredKey(by, id, k))
		switch {
		case err != nil:
			return nil, err
		case s == nil:
			out[i] = transport.Result{Outcome: transport.Moved, Text: "not known here"}
		case s.State == Done:
			out[i] = s.Last
		case s.State == Quarantined:
			out[i] = transport.Result{Outcome: transport.Taken, Text: TextAwaitsRelease}
		default:
			out[i] = s.Last
			out[i].Outcome = transport.Taken
		}
	}
	return out, nil
}
