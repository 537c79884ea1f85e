package outbound

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"posthouse/transport"
	"posthouse/transport/route"
)

// alertTimeout covers a few mail servers that do not respond. The alerts that follow wait meanwhile.
const alertTimeout = 2 * time.Minute

// SendAlert makes one attempt to send a message to an external address, past the queue and the gate. It is for alerts about
// the closed gate, of which a second copy does no harm.
func (s *Sender) SendAlert(ctx context.Context, id transport.MessageID, address string, text []byte) error {
	self, isMember := s.state.Node(s.h.Offices.Self())
	if !isMember || !s.Gateway(self) {
		return errors.New("this office sends no mail to the Internet")
	}
	dest := route.ToDomain(address)
	r, secret, err := s.routeFor(dest.Domain)
	if err != nil {
		return err
	}
	cfg, d := s.baseClient()
	d.Ready = nil
	client, err := s.routeClient(cfg, d, r, secret)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, alertTimeout)
	defer cancel()
	src := &alertSource{legs: make(chan *transport.Leg, 1), results: make(chan transport.Result, 1)}
	src.legs <- &transport.Leg{
		Dest:     dest,
		Envelope: transport.Envelope{ID: id, Origin: transport.OriginLocal, Body: transport.Body8Bit, EntryNode: self.ID, EntryTime: s.h.Now()},
		Rcpts:    []transport.Recipient{{Address: address, Notify: transport.NotifyNever}},
		Body:     alertBody(text),
		Accepted: s.h.Now(),
	}
	close(src.legs)
	err = client.Carry(ctx, dest, src)

	select {
	case result := <-src.results:
		if result.Outcome == transport.Relayed {
			return nil
		}
		return fmt.Errorf("%s: %s", result.Outcome, result.Text)
	default:
		return errors.Join(errors.New("the message was not sent"), err)
	}
}

// alertSource is a transport.Source with one leg, which has one recipient.
type alertSource struct {
	legs    chan *transport.Leg
	results chan transport.Result
}

func (a *alertSource) Next(context.Context) (*transport.Leg, error) {
	if leg, ok := <-a.legs; ok {
		return leg, nil
	}
	return nil, io.EOF
}

func (a *alertSource) Finish(_ *transport.Leg, results []transport.Result) { a.results <- results[0] }

// alertBody is a transport.Body in memory.
type alertBody []byte

func (b alertBody) Size() int64 { return int64(len(b)) }

func (b alertBody) Open() (transport.BodyReader, error) { return alertReader{bytes.NewReader(b)}, nil }

type alertReader struct{ *bytes.Reader }

func (alertReader) Close() error { return nil }
