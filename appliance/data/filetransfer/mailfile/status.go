package mailfile

import (
	"slices"
	"strconv"
	"strings"

	"posthouse/mailstore/labels"
)

// statusFields are the header fields in which programs keep their own data in an mbox file. They are not part of the message.
var statusFields = []string{"status", "x-status", "x-keywords", "x-uid", "x-imap", "x-imapbase",
	"x-mozilla-status", "x-mozilla-status2", "x-mozilla-keys", "x-gm-thrid", "x-gmail-labels"}

type flagLetter struct {
	letter rune
	flag   string
}

var xStatusLetters = []flagLetter{{'A', Answered}, {'F', Flagged}, {'T', Draft}, {'D', Deleted}}

const forwarded = "$Forwarded"

// The bits of X-Mozilla-Status and X-Mozilla-Status2.
const (
	mozillaRead        = 0x0001
	mozillaReplied     = 0x0002
	mozillaMarked      = 0x0004
	mozillaExpunged    = 0x0008
	mozillaForwarded   = 0x1000
	mozillaIMAPDeleted = 0x00200000
)

func (m *Message) setFlag(flag string, isSet bool) {
	const maxFlags = 200
	if isSet && len(m.Flags) < maxFlags && !slices.Contains(m.Flags, flag) {
		m.Flags = append(m.Flags, flag)
	}
}

func (m *Message) readStatus(h *header) {
	for _, keyword := range labels.Categories(h.all) {
		m.Categories = append(m.Categories, string(keyword))
	}

	keywords := h.fields["x-keywords"]
	if bits, err := strconv.ParseUint(h.fields["x-mozilla-status"], 16, 16); err == nil {
		moreBits, _ := strconv.ParseUint(h.fields["x-mozilla-status2"], 16, 32)
		m.HasStatus, m.IsExpunged, keywords = true, bits&mozillaExpunged != 0, h.fields["x-mozilla-keys"]
		m.setFlag(Seen, bits&mozillaRead != 0)
		m.setFlag(Answered, bits&mozillaReplied != 0)
		m.setFlag(Flagged, bits&mozillaMarked != 0)
		m.setFlag(Deleted, moreBits&mozillaIMAPDeleted != 0)
		m.setFlag(forwarded, bits&mozillaForwarded != 0)
	} else {
		_, m.HasStatus = h.fields["status"]
		m.setFlag(Seen, strings.Contains(h.fields["status"], "R"))
		for _, l := range xStatusLetters {
			m.setFlag(l.flag, strings.ContainsRune(h.fields["x-status"], l.letter))
		}
	}
	if !strings.Contains(strings.TrimSpace(keywords), " ") || strings.Contains(keywords, ", ") { // mutt separates them with commas
		keywords = strings.ReplaceAll(keywords, ",", " ")
	}
	for keyword := range strings.FieldsSeq(keywords) {
		m.setFlag(keyword, keyword[0] != '\\')
	}
}

func formatStatus(flags []string) string {
	text := "Status: O\n"
	if slices.Contains(flags, Seen) {
		text = "Status: RO\n"
	}
	if letters := lettersOf(flags, xStatusLetters); letters != "" {
		text += "X-Status: " + letters + "\n"
	}
	if keywords := slices.DeleteFunc(slices.Clone(flags), isSystemFlag); len(keywords) > 0 {
		text += "X-Keywords: " + strings.Join(keywords, " ") + "\n"
	}
	return text
}

func isSystemFlag(flag string) bool { return strings.HasPrefix(flag, `\`) }

func lettersOf(flags []string, table []flagLetter) (letters string) {
	for _, l := range table {
		if slices.Contains(flags, l.flag) {
			letters += string(l.letter)
		}
	}
	return letters
}
