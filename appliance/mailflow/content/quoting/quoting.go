// Package quoting recognizes the quoted history at the end of a reply, which the webmail folds. It
// errs toward not folding: a quote stays visible if it is the whole message, if the author's text
// follows it or refers to it, or if it is forwarded. Package sanitize applies the same rules to HTML.
package quoting

import (
	"regexp"
	"strings"
)

// Policy says which kinds of quotes may be folded.
type Policy int

const (
	// FoldNothing is for forwards, and for texts that are not a message's body.
	FoldNothing Policy = iota
	// FoldMarked folds quotes that are marked as such, by ">" or by a blockquote element.
	FoldMarked
	// FoldAll also folds everything below an Outlook-style header. Replies and forwards have the same
	// header, so this needs the subject of a reply.
	FoldAll
)

var (
	// The subject prefixes may follow tags such as [EXTERNAL].
	replyPrefix   = regexp.MustCompile(`(?i)^\s*(?:\[[^\]]*\]\s*)*(?:re|aw|odp|sv|antw|res|r|vá|回复|答复)\s*(?:\[\d+\])?\s*[:：]`)
	forwardPrefix = regexp.MustCompile(`(?i)^\s*(?:\[[^\]]*\]\s*)*\[?(?:fwd?|wg|přep|tr|rv|enc|vs|vb|pd|i|doorst|转发)\s*[:：]`)

	forwardNotice = regexp.MustCompile(`(?i)forwarded message|weitergeleitete[n]? nachricht|přeposlan\S+ (?:zpráv|e-mail)|message transféré`)
	pointsBelow   = regexp.MustCompile(`(?i)\b(?:below|inline|in-line|in red|unten|in rot|im text)\b|níže|v textu|červeně`)

	attribution = regexp.MustCompile(`(?i)(?:wrote|writes|schrieb|napsal|napísal|napisał|pisze|écrit|escribió|scritto|schreef|skrev).*:$`)
	separator   = regexp.MustCompile(`(?i)^(?:_{20,}|-{3,} ?(?:original message|ursprüngliche nachricht|původní (?:zpráva|e-mail)) ?-{3,})$`)
	fromLine    = regexp.MustCompile(`^\*?(?:From|Von|Od|De|Da|Van) ?:\*? \S`)
	headerLine  = regexp.MustCompile(`^\*?(?:Sent|Date|To|Gesendet|Datum|An|Odesláno|Komu|Envoyé|Enviado|Inviato|Verzonden) ?:\*? \S`)
)

// PolicyFor returns the policy for a message with the given subject.
func PolicyFor(subject string) Policy {
	switch {
	case forwardPrefix.MatchString(subject):
		return FoldNothing
	case replyPrefix.MatchString(subject):
		return FoldAll
	}
	return FoldMarked
}

// AnnouncesForward reports whether text has the line that mail clients put above a forwarded message.
func AnnouncesForward(text string) bool { return forwardNotice.MatchString(text) }

// PointsBelow reports whether the author's text suggests answers within the quote, such as "see my
// comments below". Under an Outlook-style header, nothing else distinguishes them from the quote.
func PointsBelow(text string) bool { return pointsBelow.MatchString(text) }

// Find returns the range of lines to fold in a plain text, or an empty range. The lines have no
// line endings.
func Find(lines []string, policy Policy) (start, end int) {
	if policy == FoldNothing {
		return 0, 0
	}
	start, end = findTrailingQuote(lines)
	if policy == FoldAll {
		if i := findHeader(lines); i >= 0 && (start == end || i < start) {
			if start, end = i, len(lines); PointsBelow(strings.Join(lines[:i], "\n")) {
				return 0, 0
			}
		}
	}
	hasOwnText := false
	for _, line := range lines[:start] {
		hasOwnText = hasOwnText || !isBlank(line) && !isQuoted(line)
	}
	if start == end || !hasOwnText || AnnouncesForward(strings.Join(lines[:min(start+3, end)], "\n")) {
		return 0, 0
	}
	return start, end
}

func isBlank(line string) bool  { return strings.TrimSpace(line) == "" }
func isQuoted(line string) bool { return strings.HasPrefix(line, ">") }

// findTrailingQuote returns the last run of quoted lines, with its attribution, if at most a
// signature follows it.
func findTrailingQuote(lines []string) (start, end int) {
	end = len(lines)
	for end > 0 && !isQuoted(lines[end-1]) {
		end--
	}
	for _, line := range lines[end:] {
		if line == "-- " || line == "--" { // RFC 3676 section 4.3; some clients trim it
			break
		} else if !isBlank(line) {
			return 0, 0
		}
	}
	start = end
	i := end - 1
	for ; i >= 0 && (isQuoted(lines[i]) || isBlank(lines[i])); i-- {
		if isQuoted(lines[i]) {
			start = i
		}
	}
	if i < 0 || !attribution.MatchString(strings.TrimSpace(lines[i])) {
		return start, end
	}
	// Gmail wraps a long attribution within or after the address.
	if i > 0 && strings.HasPrefix(lines[i-1], "On ") && strings.Contains(lines[i-1], "<") && !strings.HasPrefix(lines[i], "On ") {
		i--
	}
	return i, end
}

// findHeader returns the first line of the first Outlook-style header, or -1.
func findHeader(lines []string) int {
	for i := 0; i+1 < len(lines); i++ {
		if !fromLine.MatchString(lines[i]) || !headerLine.MatchString(lines[i+1]) {
			continue
		}
		if i > 0 && separator.MatchString(strings.TrimSpace(lines[i-1])) {
			return i - 1
		}
		return i
	}
	return -1
}
