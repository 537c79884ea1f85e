package removal

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/publish"
)

// progressPieces hold, by the ID of an order, what an office has done about it, as JSON.
var progressPieces = setting.Publication{Name: "removals"}

// maxErased keeps a progress within publish.MaxData.
const maxErased = 5000

// progress exists from the moment that an office intercepts the messages of an order.
type progress struct {
	IsDone   bool `json:"done,omitempty"`
	IsUndone bool `json:"undone,omitempty"` // IsDone refers to the undo
	Removed  int  `json:"removed,omitempty"`
	Restored int  `json:"restored,omitempty"`
	Held     int  `json:"held,omitempty"`
	// Erased lists the mailboxes with a copy that the undo could not put back.
	Erased []mesh.MailboxID `json:"erased,omitempty"`
}

func (o *order) pieceName() string { return progressPieces.Name + "/" + o.ID }

// progressAt returns what an office has last published, and false if it does not know the order.
func (s *Service) progressAt(office mesh.NodeID, o *order) (p progress, isKnown bool) {
	if x, ok := s.h.Company.State().Node(office); ok && x.Level < ownKeyLevel && !o.isShared() {
		return progress{}, false // what it published before its rollback no longer holds
	}
	piece, ok := s.h.Store.Publisher().Get(office, o.pieceName())
	if !ok || json.Unmarshal(piece.Data, &p) != nil {
		return progress{}, false
	}
	return p, true
}

func (s *Service) publish(ctx context.Context, name string, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return s.h.Store.Publisher().Set(ctx, name, data)
}

// announceOrders tells the other offices that they can relay the messages of new orders.
func (s *Service) announceOrders(ctx context.Context, all orders) error {
	for _, o := range all {
		if _, isKnown := s.progressAt(s.h.Offices.Self(), &o); isKnown {
			continue
		}
		if err := s.publish(ctx, o.pieceName(), progress{}); err != nil {
			return err
		}
	}
	return nil
}

// publishProgress replaces this office's pieces. It counts from the receipts, which follow their mailboxes.
func (s *Service) publishProgress(ctx context.Context, all orders, hosted []*domain.User, unfinished map[string]bool) error {
	for _, o := range all {
		p := progress{IsDone: !unfinished[o.ID], IsUndone: o.IsUndone, Held: s.held[o.ID]}
		if !o.IsSettled {
			if err := s.countCopies(&p, &o, hosted); err != nil {
				return err
			}
		}
		if err := s.publish(ctx, o.pieceName(), p); err != nil {
			return err
		}
	}

	return s.unpublish(ctx, progressPieces, func(name string, _ publish.Piece) bool {
		return !slices.ContainsFunc(all, func(o order) bool { return o.pieceName() == name })
	})
}

// unpublish removes this office's obsolete pieces of a kind.
func (s *Service) unpublish(ctx context.Context, kind setting.Publication, isObsolete func(string, publish.Piece) bool) error {
	var names []string
	err := s.h.Store.Publisher().Scan(s.h.Offices.Self(), kind.Name+"/", func(name string, x publish.Piece) error {
		if isObsolete(name, x) {
			names = append(names, name)
		}
		return nil
	})
	for i := 0; i < len(names) && err == nil; i++ {
		err = s.h.Store.Publisher().Remove(ctx, names[i])
	}
	return err
}

func (s *Service) countCopies(p *progress, o *order, hosted []*domain.User) error {
	for _, u := range hosted {
		r, err := readReceipt(s.h.Store.Rows(), u.Mailbox, o)
		if err != nil {
			return err
		}

		p.Removed += len(r.Copies)
		for _, c := range r.Copies {
			if c.IsRestored {
				p.Restored++
			}
		}
		if len(p.Erased) < maxErased && slices.ContainsFunc(r.Copies, func(c removedCopy) bool { return c.IsErased }) {
			p.Erased = append(p.Erased, u.Mailbox)
		}
	}
	return nil
}

// describe adds up the offices' progress. An unreachable office counts with what it has published before.
func (s *Service) describe(o *order) apitypes.MessageRemoval {
	r := apitypes.MessageRemoval{
		ID:        o.ID,
		At:        time.Unix(o.At, 0).UTC(),
		By:        o.By,
		Sender:    mime.QuoteName(o.Sender),
		Subject:   o.Subject,
		Contents:  o.Contents,
		Since:     time.Unix(o.Since, 0).UTC(),
		IsUndone:  o.IsUndone,
		Confirmed: []string{},
		Pending:   []string{},
		Older:     []string{},
	}
	if end := r.At.Add(undoPeriod); !o.IsUndone && s.h.Now().Before(end) {
		r.UndoUntil = end
	}
	address, err := mesh.ParseAddress(r.Sender) // a name alone cannot be blocked
	r.CanBlock = err == nil && !s.h.Company.State().IsLocalDomain(address.Domain)

	for _, office := range s.h.Company.State().Members() {
		p, _ := s.progressAt(office.ID, o)
		if p.IsDone && p.IsUndone == o.IsUndone {
			r.Confirmed = append(r.Confirmed, office.Name)
		} else {
			r.Pending = append(r.Pending, office.Name)
		}

		r.Removed += p.Removed
		r.Restored += p.Restored
		r.Held += p.Held
		for _, m := range p.Erased {
			r.Reclaimed = append(r.Reclaimed, s.addressOf(m))
		}
	}
	for _, names := range [][]string{r.Confirmed, r.Pending, r.Reclaimed} {
		slices.Sort(names)
	}
	return r
}
