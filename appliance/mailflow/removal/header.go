package removal

import (
	"io"
	"regexp"
	"slices"
	"strings"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/mailflow/mailinglists"
	"posthouse/mailstore/mime"
)

// maxChanges bounds the authors and the subject tags that are read from one header.
const maxChanges = 5

// bracketedTag matches the usual subject prefix of a list. Posts from before 1.7 do not name theirs.
var bracketedTag = regexp.MustCompile(`^\[[^\]]+\]`)

// header is a message's header, with the authors and subjects that it may have had before a mailing list or the filter changed it.
// A sender can forge those, so they only add to the orders that match this message, and never replace its own From and Subject.
type header struct {
	*mime.Envelope
	authors  [][]mime.Address // From, and then the earlier ones, latest first
	subjects []string         // likewise
}

func readHeader(envelope *mime.Envelope, text io.ReaderAt, size int64) (*header, error) {
	block, _, err := mime.ReadHeader(text, size)
	if err != nil {
		return nil, err
	}
	changes := mailinglists.ReadChanges(block, maxChanges)

	h := &header{Envelope: envelope, authors: [][]mime.Address{envelope.From}, subjects: []string{envelope.Subject}}
	h.authors = append(h.authors, changes.Authors...)

	tags := changes.Prefixes
	for _, language := range i18n.All {
		tags = append(tags, "["+language.T("Unverified sender")+"]")
	}
	subject := envelope.Subject
	for count := range maxChanges {
		tag := ""
		if i := slices.IndexFunc(tags, func(tag string) bool { return strings.HasPrefix(subject, tag) }); i >= 0 {
			tag = tags[i]
		} else if count < changes.Lists-len(changes.Prefixes) {
			tag = bracketedTag.FindString(subject)
		}
		if tag == "" {
			break
		}
		subject = strings.TrimLeft(subject[len(tag):], " ")
		h.subjects = append(h.subjects, subject)
	}
	return h, nil
}

// hasAuthor reports whether the message is or was from a sender who has passed normalSender.
func (h *header) hasAuthor(sender string) bool {
	return slices.ContainsFunc(h.authors, func(from []mime.Address) bool { return isFrom(from, sender) })
}
