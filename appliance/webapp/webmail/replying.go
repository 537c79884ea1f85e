package webmail

import (
	"context"
	"slices"
	"time"

	"posthouse/appliance/core/peer"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore/access"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// A manager and her assistants each keep their own drafts, so her home remembers who is answering which of her messages.

// replyNote reports the reply that a user is writing.
type replyNote struct {
	Manager mesh.ID `json:"manager"`
	// MessageID is that of the message that is being answered. If it is "", the note only asks for those of the others.
	MessageID string `json:"messageId,omitempty"`
	HasEnded  bool   `json:"ended,omitempty"`
}

// replyingCall returns the Message-IDs that the caller's colleagues are answering, by their user IDs.
var replyingCall = peer.Call[replyNote, map[mesh.ID]string]{
	Path:             "/offices/webmail/replying",
	From:             peer.ForUser,
	MaxBytes:         4 << 10,
	MaxResponseBytes: 256 << 10,
	Timeout:          time.Second, // a page is waiting
}

type replier struct{ manager, user mesh.ID }

// openReply is the latest reply of a replier. A restart forgets it until the next autosave.
type openReply struct {
	messageID string
	savedAt   time.Time
}

func (s *Webmail) serveReplying(_ context.Context, from peer.Caller, note replyNote) (map[mesh.ID]string, error) {
	user, isUser := s.h.Company.State().Login(from.User)
	manager, isManager := s.h.Company.State().User(note.Manager)
	if !isUser || !isManager || !slices.Contains(repliersOf(manager), user.ID) {
		return nil, peer.ErrForbidden
	}

	own := replier{manager.ID, user.ID}
	if note.HasEnded {
		s.openReplies.Delete(own)
	} else if note.MessageID != "" {
		s.openReplies.Store(own, openReply{note.MessageID, s.h.Now()})
	}

	others := map[mesh.ID]string{}
	for _, id := range repliersOf(manager) {
		stored, _ := s.openReplies.Load(replier{manager.ID, id})
		if r, isOpen := stored.(openReply); isOpen && id != user.ID && s.h.Now().Sub(r.savedAt) < replyingPeriod {
			others[id] = r.messageID
		}
	}
	return others, nil
}

func repliersOf(manager *domain.User) []mesh.ID {
	return append(sharing.AssistantsOf(manager), manager.ID)
}

// exchangeReplies makes a replyingCall if address is that of the user's manager, or the user's own and she has assistants.
func (s *Webmail) exchangeReplies(v *request, address string, note replyNote) map[mesh.ID]string {
	manager := s.managerAt(v.User, address)
	if manager == nil && containsAddress(s.personalAddresses(v.User), address) {
		manager, _ = s.h.Company.State().User(v.User.ID)
	}
	if manager == nil || v.Replica != nil || len(sharing.AssistantsOf(manager)) == 0 {
		return nil
	}

	note.Manager = manager.ID
	others, err := replyingCall.As(v.User.Address).Local(s.serveReplying).Do(v.Context(), s.h.Offices, manager.Home, note)
	if err != nil {
		s.h.Log.Debug("cannot exchange the replies in progress", "user", v.User.Address, "err", err)
	}
	return others
}

// replyingColleagues returns the names of the others who are answering a conversation in box, which is nil for the user's own.
func (s *Webmail) replyingColleagues(v *request, box *SharedMailbox, conversation []access.Message) []string {
	names, address := box.replyingMembers(v, conversation), v.User.Address
	if box != nil {
		address = box.Address
	}
	for id, messageID := range s.exchangeReplies(v, address, replyNote{}) {
		isAnswered := func(m access.Message) bool { return m.Envelope.MessageID == messageID }
		if u, exists := s.h.Company.State().User(id); exists && slices.ContainsFunc(conversation, isAnswered) {
			names = append(names, s.colleagueName(u.Address))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
