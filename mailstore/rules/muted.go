package rules

import (
	"bytes"
	"context"
	"crypto/sha256"
	"slices"
	"strings"

	"posthouse/mailstore/mime"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/transport"
)

// MaxMuted is the number of topics that a user can have muted. Muting another one unmutes the oldest.
const MaxMuted = 2000

// Topic identifies the messages of a conversation that have the same subject. Senders start new matters by replying to old mail
// with another subject, and those must not be muted.
type Topic [8]byte

// TopicOf returns the topic of a message, given its References field. ok is false if no reply can refer to the message.
func TopicOf(e *mime.Envelope, references []byte) (t Topic, ok bool) {
	root := slices.Concat(mime.MessageIDs(references, 1), e.InReplyTo, []string{e.MessageID})[0]

	// Programs put markers such as "Re:" and "[External]" in front, in any language.
	subject := strings.TrimRight(strings.ReplaceAll(e.Subject, "：", ":"), ":] ")
	words := strings.Fields(subject[strings.LastIndexAny(subject, ":]")+1:])
	sum := sha256.Sum256([]byte(root + " " + strings.ToLower(strings.Join(words, ""))))
	return Topic(sum[:]), root != ""
}

// mutedKey is the row with the muted topics, one after the other and the oldest first.
func mutedKey(m mesh.MailboxID) string { return prefix(m) + "muted" + setSuffix }

// IsMuted reports whether a user has muted a topic.
func IsMuted(r rows.Reader, m mesh.MailboxID, t Topic) (bool, error) {
	row, err := r.Get(mutedKey(m))
	return bytes.Contains(row, t[:]), err
}

// SetMuted mutes or unmutes topics, and returns those that this has changed.
func SetMuted(ctx context.Context, store *rows.Store, m mesh.MailboxID, topics []Topic, isMuted bool) (changed []Topic, err error) {
	err = store.Update(ctx, prefix(m), func(tx *rows.Tx) error {
		row, err := tx.Get(mutedKey(m))
		if err != nil {
			return err
		}

		row = append([]byte{}, row...) // even an empty row stays, so that a restore does not bring back an outdated one
		for _, t := range topics {
			at := bytes.Index(row, t[:])
			switch {
			case isMuted && at < 0:
				row = append(row, t[:]...)
			case !isMuted && at >= 0:
				row = slices.Delete(row, at, at+len(t))
			default:
				continue
			}
			changed = append(changed, t)
		}
		tx.Put(mutedKey(m), row[max(0, len(row)-MaxMuted*len(Topic{})):])
		return nil
	})
	return changed, err
}

// isMutedReply reports whether an arriving message continues a muted topic, and is not addressed to the user alone.
func (s *Store) isMutedReply(m mesh.MailboxID, p Person, e *mime.Envelope, body transport.Body) (bool, error) {
	row, err := s.row(mutedKey(m))
	if err != nil || len(row) == 0 || p.RulesPaused {
		return false, err
	}
	if len(e.To) == 1 && len(e.Cc) == 0 && s.d.CanonicalAddress(e.To[0].Mailbox+"@"+e.To[0].Host) == s.d.CanonicalAddress(p.Address) {
		return false, nil
	}

	header, err := Header(body)
	var references []byte
	for f := range mime.Fields(header) {
		if f.Is("References") {
			references = f.Value
			break
		}
	}
	t, ok := TopicOf(e, references)
	return ok && bytes.Contains(row, t[:]), err
}
