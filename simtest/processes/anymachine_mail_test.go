package processes

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/demo"
)

const (
	// excusedAge is the age up to which a message may be lost with a machine.
	excusedAge = time.Minute
	// sendingPause is the time between two messages of one sender.
	sendingPause = 400 * time.Millisecond
)

// acceptedMessage is a message that an office has answered with 250.
type acceptedMessage struct {
	id       string
	office   string // where it was submitted
	to       demo.User
	began    time.Time
	accepted time.Time
	seen     time.Time // when it was last found in its mailbox; zero if it never was
}

// machineLoss is the destruction of an office's machine.
type machineLoss struct {
	office string
	at     time.Time
}

// excuses reports whether the message may have been lost with the machine.
func (l machineLoss) excuses(m *acceptedMessage) bool {
	isInvolved := m.office == l.office || m.to.Home == l.office
	isRecent := m.began.Before(l.at) && l.at.Sub(m.accepted) <= excusedAge
	return isInvolved && isRecent && m.seen.Before(l.at)
}

// mailStream sends messages without a break, and records when each was accepted.
type mailStream struct {
	stop func()

	mu       sync.Mutex
	accepted []*acceptedMessage
}

// startMailStream has each sender write to the recipients in turn, at the sender's own office, whenever that office accepts mail.
func (m *Mesh) startMailStream(senders, recipients []demo.User) *mailStream {
	ctx, cancel := context.WithCancel(m.tb.Context())
	var running sync.WaitGroup
	s := &mailStream{stop: func() {
		cancel()
		running.Wait()
	}}
	m.tb.Cleanup(s.stop)
	for _, from := range senders {
		running.Go(func() {
			for pauseSending(ctx) {
				if session, err := m.Submit(from, from.Home); err == nil {
					s.sendUntilFailure(ctx, session, from.Home, recipients)
					session.Close()
				}
			}
		})
	}
	return s
}

// pauseSending returns false if the stream has been stopped.
func pauseSending(ctx context.Context) bool {
	select {
	case <-time.After(sendingPause):
		return true
	case <-ctx.Done():
		return false
	}
}

func (s *mailStream) sendUntilFailure(ctx context.Context, session *Sender, office string, recipients []demo.User) {
	for i := 0; pauseSending(ctx); i++ {
		message := &acceptedMessage{id: NewID(), office: office, to: recipients[i%len(recipients)], began: time.Now()}
		if session.Send(message.id, message.to.Address) != nil {
			return
		}
		message.accepted = time.Now()
		s.mu.Lock()
		s.accepted = append(s.accepted, message)
		s.mu.Unlock()
	}
}

// messages returns the accepted messages that match.
func (s *mailStream) messages(matches func(*acceptedMessage) bool) []*acceptedMessage {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.accepted), func(m *acceptedMessage) bool { return !matches(m) })
}

func (s *mailStream) messagesTo(u demo.User) []*acceptedMessage {
	return s.messages(func(m *acceptedMessage) bool { return m.to.Address == u.Address })
}

// countCopies returns how often each message of a test is in a user's Inbox.
func (m *Mesh) countCopies(u demo.User) (map[string]int, error) {
	subjects, err := m.Inbox(u)
	if err != nil {
		return nil, fmt.Errorf("read the Inbox of %s: %w", u.Address, err)
	}
	copies := map[string]int{}
	for _, subject := range subjects {
		if isID(subject) {
			copies[subject]++
		}
	}
	return copies, nil
}
