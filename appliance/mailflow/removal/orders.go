package removal

import (
	"cmp"
	"context"
	"slices"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/mailstore/mime"
	"posthouse/transport"
)

const (
	undoPeriod = apitypes.RemovalUndoDays * day
	// settleAge is the age from which an order that all offices have confirmed is settled.
	settleAge = 30 * day
	// lifetime exceeds the 12 months for which restore points are kept by default.
	lifetime = 400 * day
)

// order names the messages to remove. Times are Unix seconds.
type order struct {
	ID       string   `json:"id"`
	At       int64    `json:"at"`
	By       string   `json:"by"`
	Sender   string   `json:"sender"`
	Subject  string   `json:"subject"`
	Contents []string `json:"contents"`
	// Since and Until are the period of the search. FirstDate and LastDate are that period, extended to the previewed Date headers.
	Since     int64 `json:"since"`
	Until     int64 `json:"until"`
	FirstDate int64 `json:"first_date"`
	LastDate  int64 `json:"last_date"`
	IsUndone  bool  `json:"undone,omitempty"`
	// IsSettled means that only newly stored messages are still compared with the order.
	IsSettled bool `json:"settled,omitempty"`
	// Number sorts the orders of one second. It is 0 for those in sharedKey.
	Number int `json:"number,omitempty"`
}

func (o *order) isShared() bool { return o.Number == 0 }

// key changes when the offices have to act again.
func (o *order) key() string {
	if o.IsUndone {
		return o.ID + " undone"
	}
	return o.ID
}

// include adds a previewed message.
func (o *order) include(m apitypes.FoundMessage) {
	o.Subject = cmp.Or(o.Subject, clip(m.Subject, maxSubjectRunes))
	o.Contents = append(o.Contents, m.Content)
	for _, c := range m.Copies {
		if date := c.Date.Unix(); date > 0 {
			o.FirstDate = min(o.FirstDate, date)
			o.LastDate = max(o.LastDate, date)
		}
	}
}

// coversTime decides by the Date header about a copy from outside the period. It may have been delayed, or received by a wrong clock,
// but the same text that was sent at another time must not match.
func (o *order) coversTime(received, date time.Time) bool {
	if received.Unix() < o.Since {
		return o.FirstDate <= date.Unix() && date.Unix() <= o.LastDate
	}
	return received.Unix() < o.Until || date.Unix() <= o.LastDate
}

// mayMatch checks everything but the content.
func (o *order) mayMatch(h *header, received time.Time) bool {
	return o.coversTime(received, dateOf(h.Envelope)) && h.hasAuthor(o.Sender)
}

func (o *order) matches(m *message, received time.Time) bool {
	return o.mayMatch(m.header, received) && o.names(m.content, m.originals)
}

// names reports whether the order has the content of a message or of one of its originals.
func (o *order) names(content string, originals []string) bool {
	has := func(content string) bool { return slices.Contains(o.Contents, content) }
	return has(content) || slices.ContainsFunc(originals, has)
}

// orders is a list whose elements are not modified.
type orders []order

func (all orders) where(keep func(order) bool) orders {
	return slices.DeleteFunc(slices.Clone(all), func(o order) bool { return !keep(o) })
}

// index returns the position of the order with an ID, or -1.
func (all orders) index(id string) int {
	return slices.IndexFunc(all, func(o order) bool { return o.ID == id })
}

// open returns the orders that are not settled.
func (all orders) open() orders { return all.where(func(o order) bool { return !o.IsSettled }) }

// covering returns an order that is not undone and covers all copies of a message in the preview for a sender, or nil.
func (all orders) covering(m apitypes.FoundMessage, sender string) *order {
	for i := range all {
		o := &all[i]
		isMissed := func(c apitypes.FoundCopy) bool {
			// Equal posts of different authors have the same content once a list has replaced From.
			mayBeAnothersPost := len(c.Originals) > 0 && !isSameAddress(o.Sender, sender)
			return mayBeAnothersPost || !o.coversTime(c.Received, c.Date) || !o.names(m.Content, c.Originals)
		}
		isNamed := len(m.Copies) > 0 || slices.Contains(o.Contents, m.Content)
		if !o.IsUndone && isNamed && !slices.ContainsFunc(m.Copies, isMissed) {
			return o
		}
	}
	return nil
}

// scanner returns a scanner for the messages of the orders. There must be at least one.
func (all orders) scanner() *scanner {
	earliest := slices.MinFunc(all, func(a, b order) int { return cmp.Compare(a.FirstDate, b.FirstDate) })
	return newScanner(time.Unix(earliest.FirstDate, 0), all.mayMatch)
}

func (all orders) mayMatch(h *header, received time.Time) bool {
	return slices.ContainsFunc(all, func(o order) bool { return o.mayMatch(h, received) })
}

// matching returns the orders that cover a message. It reads the body only if the header matches.
func (all orders) matching(structure *mime.Structure, body transport.Body, received time.Time) (orders, *message, error) {
	if !slices.ContainsFunc(all, func(o order) bool { return o.coversTime(received, dateOf(&structure.Envelope)) }) {
		return nil, nil, nil
	}
	m, err := identify(structure, body, func(h *header) bool { return all.mayMatch(h, received) })
	if m == nil {
		return nil, nil, err
	}
	return all.where(func(o order) bool { return o.matches(m, received) }), m, nil
}

// aged returns an order as it should be stored now, and whether it has expired. Only one that every office has confirmed ages.
func (s *Service) aged(o order) (_ order, isExpired bool) {
	age := s.h.TrustedNow().Sub(time.Unix(o.At, 0))
	o.IsSettled = o.IsSettled || age > settleAge && s.describe(&o).IsComplete()
	return o, o.IsSettled && (o.IsUndone || age > lifetime)
}

// expireOrders settles and drops the old orders. Each has its own command, because together they may exceed domain.MaxCommand.
func (s *Service) expireOrders(ctx context.Context) error {
	for _, o := range s.orders().all {
		if next, isExpired := s.aged(o); !isExpired && next.IsSettled == o.IsSettled {
			continue
		}

		err := setting.Edit(ctx, s.h.Company, func(changes map[string]string) error {
			all := s.orders().all
			i := all.index(o.ID)
			if i < 0 {
				return nil
			}
			next, isExpired := s.aged(all[i])
			if isExpired {
				return s.drop(changes, &next)
			}
			return s.put(changes, &next)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
