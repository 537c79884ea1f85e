package webmail

import (
	"context"
	"crypto/sha256"
	"slices"
	"time"

	"posthouse/appliance/core/peer"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore/access"
	"posthouse/mesh"
)

// A manager and her assistants each keep their own drafts, so her home remembers who is answering which of her messages.

// replyNote reports the reply that a user is writing.
type replyNote struct {
	Manager mesh.ID `json:"manager"`
	// Message is the replyKey of the message that is being answered. If it is zero, the note only asks for those of the others.
	Message  mesh.ID `json:"message,omitzero"`
	HasEnded bool    `json:"ended,omitempty"`
}

// replyKey names a message only to those who have it. An assistant need not be allowed to read her manager's mail.
func replyKey(messageID string) mesh.ID {
	sum := sha256.Sum256([]byte(messageID))
	return mesh.ID(sum[:])
}

// replyingCall returns the keys of the messages that the caller's colleagues are answering, by their user IDs.
var replyingCall = peer.Call[replyNote, map[mesh.ID]mesh.ID]{
	Path:             "/offices/webmail/replying",
	From:             peer.ForUser,
	MaxBytes:         4 << 10,
	MaxResponseBytes: 256 << 10,
	Timeout:          time.Second, // a page is waiting
}

type replier struct{ manager, user mesh.ID }

// openReply is the latest reply of a replier. A restart forgets it until the next autosave.
type openReply struct {
	message mesh.ID
	savedAt time.Time
}

func (s *Webmail) serveReplying(_ context.Context, from peer.Caller, note replyNote) (map[mesh.ID]mesh.ID, error) {
	state := s.h.Company.State()
	user, isUser := state.Login(from.User)
	manager, isManager := state.User(note.Manager)
	if !isUser || !isManager || user.ID != manager.ID && !sharing.CanSendOnBehalf(state, user, manager) {
		return nil, peer.ErrForbidden
	}

	own := replier{manager.ID, user.ID}
	if note.HasEnded {
		s.openReplies.Delete(own)
	} else if note.Message != (mesh.ID{}) {
		s.openReplies.Store(own, openReply{note.Message, s.h.Now()})
	}

	others := map[mesh.ID]mesh.ID{}
	for _, id := range append(sharing.AssistantsOf(manager), manager.ID) {
		stored, _ := s.openReplies.Load(replier{manager.ID, id})
		if r, isOpen := stored.(openReply); isOpen && id != user.ID && s.h.Now().Sub(r.savedAt) < replyingPeriod {
			others[id] = r.message
		}
	}
	return others, nil
}

// exchangeReplies makes a replyingCall if address is that of the user's manager, or the user's own and she has assistants.
func (s *Webmail) exchangeReplies(v *request, address string, note replyNote) map[mesh.ID]mesh.ID {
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
	for id, key := range s.exchangeReplies(v, address, replyNote{}) {
		isAnswered := func(m access.Message) bool { return replyKey(m.Envelope.MessageID) == key }
		if u, exists := s.h.Company.State().User(id); exists && slices.ContainsFunc(conversation, isAnswered) {
			names = append(names, s.colleagueName(u.Address))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
