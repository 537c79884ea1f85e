package mailinglists

import (
	"bytes"
	"cmp"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"posthouse/mailstore/mime"
	"posthouse/mailstore/rows"
)

const (
	// SuspendAfterDays is the bounce limit: a member is suspended once delivery to the member has failed
	// permanently on this many different days.
	SuspendAfterDays = 3
	// bounceMemory is the time without a bounce after which the count starts again. It outlasts a monthly newsletter's pause.
	bounceMemory = 45 * day
	// maxReportBytes bounds how much of a delivery status is read.
	maxReportBytes = 16 << 10
)

var (
	statusCode = regexp.MustCompile(`^[245]\.\d{1,3}\.\d{1,3}`)
	// aboutMessage matches the errors of servers that use a generic status for rejecting the message or its sender.
	aboutMessage = regexp.MustCompile(`(?i)spam|virus|polic|block|blacklist|reputation|dmarc|dkim|spf|content|too (large|big)|quota|\bfull\b`)
)

// report is what a delivery status notification (RFC 3464) says about one recipient.
type report struct {
	action     string // such as "failed" or "delayed"
	status     string // such as "5.1.1" (RFC 3463)
	diagnostic string
}

// parseReport reads the body of a message/delivery-status part. If the member's address is forwarded to
// several recipients, it returns the first that did not fail, since the member can then be reached.
func parseReport(text []byte) (result report) {
	text = bytes.ReplaceAll(bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")), []byte("\n"), []byte("\r\n"))
	for block := range bytes.SplitSeq(text, []byte("\r\n\r\n")) {
		var r report
		for f := range mime.Fields(bytes.TrimLeft(block, "\r\n")) {
			switch value := oneLine(string(f.Value)); {
			case f.Is("Action"):
				r.action, _, _ = strings.Cut(strings.ToLower(value), " ")
			case f.Is("Status"):
				r.status = statusCode.FindString(value)
			case f.Is("Diagnostic-Code"):
				_, diagnostic, _ := strings.Cut(value, ";")
				r.diagnostic = strings.TrimSpace(diagnostic)
			}
		}
		if r.action != "" && (result.action == "" || result.action == "failed" && r.action != "failed") {
			result = r
		}
	}
	return result
}

// isPermanent reports whether the address itself has failed, rather than one message or one attempt.
func (r report) isPermanent() bool {
	switch r.status {
	case "5.1.1", "5.1.2", "5.1.3", "5.1.6", "5.1.10", "5.2.1", "5.4.4": // no such mailbox or domain, or disabled
		return true
	case "5.0.0", "5.1.0", "5.2.0", "5.4.1", "5.5.0": // generic codes that large providers use for unknown users
		return !aboutMessage.MatchString(r.diagnostic)
	}
	return false
}

// report returns the delivery status in m. Its action is "" if m has none.
func (m *message) report() (report, error) {
	root := m.structure.Root
	if root == nil {
		return report{}, nil
	}
	i := slices.IndexFunc(root.Children, func(p *mime.Part) bool {
		return p.Type == "message" && (p.Subtype == "delivery-status" || p.Subtype == "global-delivery-status")
	})
	if i < 0 {
		return report{}, nil
	}
	r, err := m.body.Open()
	if err != nil {
		return report{}, err
	}
	defer r.Close()
	text, err := io.ReadAll(io.LimitReader(root.Children[i].Open(r), maxReportBytes))
	return parseReport(text), err
}

// handleBounce handles a message to a member's bounce address. Only the member's mail system knows the secret in
// it, so the addresses that the report names are ignored.
func (s *Service) handleBounce(t *rows.Tx, l List, m *message, secret string) (folder string, err error) {
	key, row, err := memberBySecret(t, l, secret)
	if row == nil {
		return NotSentFolder, err
	}
	r, err := m.report()
	if err != nil || r.action == "" {
		return NotSentFolder, err
	}
	if r.action != "failed" {
		return "", nil
	}
	if row.recordFailure(r, s.h.Company.Now()) {
		s.h.Log.Info("a member of a mailing list is suspended after bounces", "mailbox", l.Address, "to", row.Address)
	}
	return "", put(t, l.key(memberRows, key), row)
}

// recordFailure notes a failed delivery and reports whether it suspends the member.
func (row *memberRow) recordFailure(r report, now time.Time) bool {
	row.LastError = cmp.Or(r.diagnostic, r.status)
	if !r.isPermanent() || row.IsSuspended {
		return false
	}
	last := time.Unix(row.LastBounce, 0).In(now.Location())
	if now.Sub(last) > bounceMemory {
		row.BounceDays = 0
	}
	if last.Format(time.DateOnly) != now.Format(time.DateOnly) {
		row.BounceDays++
	}
	row.LastBounce, row.IsSuspended = now.Unix(), row.BounceDays >= SuspendAfterDays
	return row.IsSuspended
}
