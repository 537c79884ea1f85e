package recall

import (
	"context"
	"slices"
	"time"

	"posthouse/appliance/core/peer"
	"posthouse/appliance/users/sharing"
	"posthouse/mesh"
)

// statusCall asks a sender's home for a recall, on behalf of a colleague. The response is empty if she may see none.
var statusCall = peer.Call[*request, *recall]{
	Path:             "/offices/recall/status",
	From:             peer.ForUser,
	MaxBytes:         maxRequestBytes,
	MaxResponseBytes: maxResponseBytes,
	Timeout:          time.Second, // a page is waiting
}

// StatusFor is Status for a message that a colleague, the writer, sent on the reader's behalf or from a shared mailbox that the
// reader can open. For any other message, wasRequested is false. It asks the writer's home. reader and writer are addresses.
func (s *Service) StatusFor(ctx context.Context, reader, writer, messageID string) (_ Result, wasRequested bool, _ error) {
	sender, exists := s.h.Company.State().Login(writer)
	if !exists {
		return Result{}, false, nil
	}

	q := &request{Sender: sender.Mailbox, Key: messageKey(sender.Mailbox, messageID)}
	r, err := statusCall.As(reader).Local(s.serveStatus).Do(ctx, s.h.Offices, sender.Home, q)
	if err != nil || r.RequestedAt == 0 || slices.Contains(r.Submissions, nil) {
		return Result{}, false, err
	}
	return s.resultOf(r), true, nil
}

// serveStatus requires more than the Message-ID, which every recipient knows, because a recall names the Bcc recipients.
func (s *Service) serveStatus(_ context.Context, from peer.Caller, q *request) (*recall, error) {
	state := s.h.Company.State()
	reader, exists := state.Login(from.User)
	if !exists {
		return nil, peer.ErrForbidden
	}
	r, err := s.loadRecall(q.Sender, q.Key)
	if r == nil {
		return &recall{}, err
	}

	canRead := func(m mesh.MailboxID) bool {
		author, exists := s.user(m)
		return exists && sharing.PermissionOf(state, reader, author) != sharing.NoAccess
	}
	// Any office can report a submission with authors of its choice, which must not reveal the others.
	r.Submissions = slices.DeleteFunc(r.Submissions, func(x *submission) bool { return !slices.ContainsFunc(x.Authors, canRead) })
	if len(r.Submissions) == 0 {
		return &recall{}, nil
	}
	return r, nil
}
