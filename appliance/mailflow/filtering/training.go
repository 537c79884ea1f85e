package filtering

import (
	"context"
	"errors"
	"io"

	"posthouse/mesh"
	"posthouse/transport"
)

// Messages that users move into or out of Junk train rspamd at every reachable master candidate, because external mail may
// enter at any of them.

const (
	// maxLesson bounds the part of a message that is used for training. The text comes before the attachments.
	maxLesson = 64 << 10
	// maxLessons bounds the training queue. Further messages are skipped.
	maxLessons = 256
)

type lesson struct {
	spam bool
	text transport.Body
}

// QueueTraining queues a message for training rspamd after a user has moved it into Junk (spam is
// true) or out of Junk. It never blocks: if the queue is full, the message is skipped.
func (f *Filter) QueueTraining(spam bool, text transport.Body) {
	select {
	case f.lessons <- lesson{spam, text}:
	default:
	}
}

// teach sends the queued messages to rspamd until ctx is done.
func (f *Filter) teach(ctx context.Context) error {
	for {
		var l lesson
		select {
		case l = <-f.lessons:
		case <-ctx.Done():
			return nil
		}
		if !f.settings().On {
			continue
		}
		body, err := l.body()
		if err != nil {
			f.Log.Warn("failed to read message for spam training", "err", err)
			continue
		}
		for _, x := range f.state.Members() {
			switch {
			case x.ID == f.Offices.Self():
				err = f.learn(ctx, body)
			case x.Candidate() && f.Offices.IsOnline(x.ID):
				err = f.TrainRemote(ctx, x.ID, body)
			default:
				continue
			}
			if err != nil && ctx.Err() == nil {
				f.Log.Info("spam training failed", "peer", x.Name, "err", err)
			}
		}
	}
}

func (l *lesson) body() ([]byte, error) {
	r, err := l.text.Open()
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(io.LimitReader(r, maxLesson))
	kind := byte(0)
	if l.spam {
		kind = 1
	}
	return append([]byte{kind}, text...), errors.Join(err, r.Close())
}

// learn trains this office's rspamd with a message.
func (f *Filter) learn(ctx context.Context, body []byte) error {
	if len(body) < 2 || len(body) > maxLesson+1 {
		return errors.New("invalid training message")
	}
	if !f.settings().On {
		return nil
	}
	return f.Learn(ctx, body[0] == 1, body[1:])
}

// HandleTraining trains the local rspamd at the request of another office, peer. The body is one byte
// (1 for spam, 0 for legitimate mail) followed by the message. Requests are accepted from every verified
// office, because this office may filter mail for the users of any of them.
func (f *Filter) HandleTraining(ctx context.Context, peer mesh.NodeID, body []byte) error {
	if x, ok := f.state.Node(peer); !ok || !x.Member() || f.state.IsUnverified(peer) {
		return errors.New("only member offices may train the filter")
	}
	return f.learn(ctx, body)
}
