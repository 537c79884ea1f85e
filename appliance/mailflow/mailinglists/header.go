package mailinglists

import (
	"bytes"
	"cmp"
	"fmt"
	stdmime "mime"
	"net/url"
	"slices"
	"strings"

	"posthouse/mailstore/mime"
	"posthouse/transport/plainmail"
)

// loopField names each list that has sent a message. Unlike List-Id, it survives a pass through another list.
const loopField = "X-Loop"

// These fields record what lists have changed. Each list writes its own after those that the post already has.
const (
	authorField        = "X-Original-From" // the From that the last list has replaced
	earlierAuthorField = "X-Earlier-From"  // the same of an earlier list; empty if the post had no author
	prefixField        = "X-List-Prefix"   // a prefix that was added to the subject
)

// agentFields name who has sent a message for its author, so they go when From is replaced.
var agentFields = []string{"Sender", "Resent-From", "Resent-Sender"}

// Changes is what a header reports about the lists that have sent the message, the latest first. A sender can forge all of it.
type Changes struct {
	Lists    int
	Authors  [][]mime.Address // the values of From that were replaced
	Prefixes []string         // of the subject; none is empty
}

// ReadChanges returns at most limit authors and prefixes. They are the latest, so a sender cannot displace those of a real list.
func ReadChanges(header []byte, limit int) (c Changes) {
	for _, f := range slices.Backward(slices.Collect(mime.Fields(header))) {
		switch {
		case f.Is(loopField):
			c.Lists++
		case (f.Is(authorField) || f.Is(earlierAuthorField)) && len(c.Authors) < limit:
			from, _ := mime.ParseAddresses(f.Value, mime.MaxAddresses)
			c.Authors = append(c.Authors, from)
		case f.Is(prefixField) && len(c.Prefixes) < limit:
			if prefix := strings.TrimSpace(mime.DecodeText(f.Value)); prefix != "" {
				c.Prefixes = append(c.Prefixes, prefix)
			}
		}
	}
	return c
}

// isRemoved reports whether a post loses a header field: another list's fields, requests for receipts and
// reports, the filter's verdict on a post that was approved, and this office's own stamps.
func isRemoved(f *mime.Field) bool {
	name := strings.ToLower(string(f.Name))
	switch name {
	case "return-path", "bcc", "precedence", "errors-to", "disposition-notification-to", "disposition-notification-options",
		"return-receipt-to", "read-receipt-to", "x-confirm-reading-to":
		return true
	}
	return strings.HasPrefix(name, "list-") || strings.HasPrefix(name, "x-spam") || strings.HasPrefix(name, "x-posthouse-")
}

// rewriteHeader returns the header with which l sends a post, including the empty line. Trace fields stay on
// top, where the gateway and the webmail expect the results of the entry office's checks.
func rewriteHeader(l List, m *message, subscribeURL string, rewritesFrom bool) []byte {
	var out bytes.Buffer
	var author []byte
	hasSubject, hasReplyTo, isPrefixed := false, false, false
	for f := range mime.Fields(m.header) {
		switch {
		case isRemoved(&f):
			continue
		case f.Is(authorField):
			fmt.Fprintf(&out, "%s:%s\r\n", earlierAuthorField, f.Value)
			continue
		case f.Is("From") && rewritesFrom:
			if author == nil {
				author = f.Value
			}
			continue
		case rewritesFrom && slices.ContainsFunc(agentFields, f.Is):
			continue
		case f.Is("Subject") && !hasSubject:
			hasSubject = true
			if l.SubjectPrefix != "" && !strings.Contains(strings.ToLower(mime.DecodeText(f.Value)), strings.ToLower(l.SubjectPrefix)) {
				fmt.Fprintf(&out, "Subject: %s\r\n", plainmail.PrefixSubject(l.SubjectPrefix, f.Value))
				isPrefixed = true
				continue
			}
		case f.Is("Reply-To"):
			hasReplyTo = true
		}
		out.Write(bytes.TrimRight(m.header[f.Start:f.End], "\r\n"))
		out.WriteString("\r\n")
	}
	if !hasSubject && l.SubjectPrefix != "" {
		fmt.Fprintf(&out, "Subject: %s\r\n", stdmime.QEncoding.Encode("utf-8", l.SubjectPrefix))
		isPrefixed = true
	}
	if isPrefixed {
		fmt.Fprintf(&out, "%s: %s\r\n", prefixField, stdmime.QEncoding.Encode("utf-8", l.SubjectPrefix))
	}
	if rewritesFrom {
		fmt.Fprintf(&out, "From: %s\r\n", plainmail.NameAddr(viaName(l, m.structure.Envelope.From), l.Address))
		if len(bytes.TrimSpace(author)) > 0 {
			fmt.Fprintf(&out, "%s:%s\r\n", authorField, author)
			if !hasReplyTo {
				fmt.Fprintf(&out, "Reply-To:%s\r\n", author)
			}
		} else {
			fmt.Fprintf(&out, "%s:\r\n", earlierAuthorField)
		}
	}
	// RFC 2919 section 3. The phrase is quoted or encoded like a display name.
	fmt.Fprintf(&out, "List-Id: %s\r\n", plainmail.NameAddr(oneLine(l.Name), l.ListID))
	// RFC 2369 section 3
	owner := mailto(l.tagged(ownerTag))
	fmt.Fprintf(&out, "List-Post: <%s>\r\nList-Help: <%s?subject=help>\r\nList-Owner: <%[2]s>\r\n", mailto(l.Address), owner)
	if l.Subscription != SubscriptionClosed {
		fmt.Fprintf(&out, "List-Subscribe: <%s>,\r\n <%s?subject=subscribe>\r\n", subscribeURL, mailto(l.tagged(subscribeTag)))
	}
	fmt.Fprintf(&out, "List-Unsubscribe: <%s?subject=unsubscribe>\r\n", mailto(l.tagged(unsubscribeTag)))
	// Exchange sends out-of-office replies despite Precedence.
	fmt.Fprintf(&out, "Precedence: list\r\nX-Auto-Response-Suppress: OOF, AutoReply\r\n%s: <%s>\r\n\r\n", loopField, l.ListID)
	return out.Bytes()
}

// viaName returns the display name of a post whose From is the list's address.
func viaName(l List, from []mime.Address) string {
	local, _ := splitAddress(l.Address)
	list := cmp.Or(oneLine(l.Name), local)
	from = mime.JoinNames(from)
	i := slices.IndexFunc(from, func(a mime.Address) bool { return a.Host != "" })
	if i < 0 {
		return list
	}
	// Filters take an address in a display name for phishing.
	return strings.ReplaceAll(oneLine(from[i].Label()), "@", " at ") + " via " + list
}

// mailto returns the URL of an address (RFC 6068).
func mailto(address string) string { return "mailto:" + url.PathEscape(address) }

// SubscribeURL returns the URL of the page on which visitors subscribe to l.
func (s *Service) SubscribeURL(l List) string {
	return s.d.BaseURL() + SubscribePath + url.PathEscape(l.Address)
}

func (s *Service) unsubscribeURL(l List, secret string) string {
	return s.d.BaseURL() + UnsubscribePath + l.token(secret)
}
