package outage

import (
	"context"
	"io"
	"net/mail"
	"slices"
	"strings"
	"time"

	"posthouse/mailstore/calendars"
	"posthouse/mesh"
	"posthouse/transport"
	"posthouse/transport/queue"
)

const (
	// scanTimeout is how long a page waits for the queue to be read.
	scanTimeout = time.Second
	// scanRestFactor is how many times as long as it took a scan is reused. A short queue is thus always current, and a
	// long one costs a twentieth of a core.
	scanRestFactor = 20
	scanBatch      = 1000
	// delayedAfter is the age at which a message for a reachable destination counts as delayed.
	delayedAfter = 10 * time.Second
	// maxDelayed is how many of an address's latest delayed messages are identified.
	maxDelayed     = 200
	maxHeaderBytes = 256 << 10
)

// backlog summarizes this office's queue. Its maps are not modified once it is stored.
type backlog struct {
	counts     map[mesh.MailboxID]int // messages for each mailbox
	delayed    map[string][]queue.ID  // by the sender's address, in lowercase
	isComplete bool
	expires    time.Time
}

func (s *Service) readBacklog(ctx context.Context) backlog {
	s.mu.Lock()
	b := s.backlog
	s.mu.Unlock()
	began := time.Now()
	if began.Before(b.expires) {
		return b
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), scanTimeout)
	defer cancel()
	b = backlog{counts: map[mesh.MailboxID]int{}, delayed: map[string][]queue.ID{}}
	err := s.scanQueue(ctx, &b)
	if err != nil {
		s.h.Log.Info("cannot read the whole queue", "err", err)
	}
	b.isComplete = err == nil
	b.expires = began.Add(scanRestFactor * time.Since(began))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.backlog = b
	return b
}

func (s *Service) scanQueue(ctx context.Context, b *backlog) error {
	q := s.h.Store.Queue()
	destinations, err := q.List()
	if err != nil {
		return err
	}
	for _, destination := range destinations {
		isUnreachable := destination.Key.Scope == transport.ScopeNode && !s.h.Offices.IsOnline(destination.Key.Node)
		for after := queue.ID(0); destination.Queued > 0; {
			legs, err := q.Legs(ctx, destination.Key, after, scanBatch)
			if err != nil {
				return err
			}
			if len(legs) == 0 {
				break
			}
			for _, leg := range legs {
				b.add(leg, isUnreachable)
				after = leg.Queue
			}
		}
	}
	return nil
}

func (b *backlog) add(leg queue.LegRow, isUnreachable bool) {
	if calendars.Copy(leg.Message) { // it only updates a calendar
		return
	}
	isPending := false
	for _, to := range leg.Recipients {
		isOwnCopy := strings.EqualFold(to.Address, leg.From)
		if isOwnCopy || to.State == queue.Done || to.State == queue.Quarantined {
			continue
		}
		isPending = isPending || !to.IsHidden
		b.counts[to.Mailbox]++
	}
	if isPending && (isUnreachable || leg.Age >= delayedAfter) {
		from := strings.ToLower(leg.From)
		b.delayed[from] = append(b.delayed[from], leg.Queue)
	}
}

// DelayedMessages returns the Message-IDs, without angle brackets, of the messages from the given addresses that are
// delayed in this office's queue.
func (s *Service) DelayedMessages(ctx context.Context, senders []string) map[string]bool {
	b := s.readBacklog(ctx)
	found := map[string]bool{}
	for _, sender := range senders {
		ids := slices.Compact(slices.Sorted(slices.Values(b.delayed[strings.ToLower(sender)])))
		for _, id := range ids[max(0, len(ids)-maxDelayed):] {
			if messageID := s.readMessageID(id); messageID != "" {
				found[messageID] = true
			}
		}
	}
	return found
}

// readMessageID returns "" if the message has left the queue or cannot be read.
func (s *Service) readMessageID(id queue.ID) string {
	body, err := s.h.Store.Queue().Body(id)
	if body == nil || err != nil {
		return ""
	}
	content, err := body.Open()
	if err != nil {
		return ""
	}
	defer content.Close()
	message, err := mail.ReadMessage(io.NewSectionReader(content, 0, min(body.Size(), maxHeaderBytes)))
	if err != nil {
		return ""
	}
	return strings.Trim(message.Header.Get("Message-ID"), "<> ")
}
