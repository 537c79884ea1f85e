package webmail

import (
	"context"
	"errors"
	"slices"

	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/rules"
)

const (
	muteAction   = "mute"
	unmuteAction = "unmute"
)

// topicOf returns false for a shared message, because one member must not mute mail for all of them.
func topicOf(m *access.Message) (rules.Topic, bool) {
	topic, ok := rules.TopicOf(&m.Envelope, []byte(m.Field("References")))
	return topic, ok && m.ID.SharedNumber == 0
}

func (s *Webmail) isMuted(v *request, m *access.Message) bool {
	topic, ok := topicOf(m)
	if !ok {
		return false
	}
	isMuted, _ := rules.IsMuted(s.h.Store.Rows(), v.User.Mailbox, topic) // the conversation can be read without the mark
	return isMuted
}

// CanMute reports whether the toolbar offers muting.
func (t toolbar) CanMute() bool { return !t.isShared && !t.IsScheduled }

// applyMute mutes or unmutes the selected conversations. Muting also archives those in the inbox.
func (s *Webmail) applyMute(v *request, result *actionResult, isMuted bool, sel *selection) error {
	if len(sel.messages) > rules.MaxMuted {
		return errTooManySelected(v)
	}

	var topics []rules.Topic
	for _, e := range sel.messages {
		m, err := v.Mail.Message(v.Context(), e.ID)
		if errors.Is(err, mailstore.ErrExpunged) {
			continue
		} else if err != nil {
			return err
		}
		if topic, ok := topicOf(m); ok {
			topics = append(topics, topic)
		}
	}
	if len(topics) == 0 {
		result.Message = v.Lang.T("These messages cannot be muted.")
		return nil
	}

	result.Message = v.Lang.T("Unmuted. Replies arrive in the inbox again.")
	var archived []access.Entry
	if isMuted {
		result.Message = v.Lang.T("Muted. Replies are archived, unless they are addressed to you alone.")
		archived = slices.DeleteFunc(slices.Clone(sel.messages), func(m access.Entry) bool { return m.Folder != inbox })
	}
	toArchive := func(*access.Entry) string { return string(mailstore.Archive) }
	if err := moveMessages(v.Context(), v.Mail, result, sel.folders, archived, toArchive); err != nil {
		return err
	}

	undoMove := result.undo
	changed, err := rules.SetMuted(v.Context(), s.h.Store.Rows(), result.mailbox, topics, isMuted)
	result.undo = func(ctx context.Context, mail access.Mail) error {
		if _, err := rules.SetMuted(ctx, s.h.Store.Rows(), result.mailbox, changed, !isMuted); err != nil {
			return err
		}
		return undoMove(ctx, mail)
	}
	return err
}
