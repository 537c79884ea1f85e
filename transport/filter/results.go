package filter

import (
	"encoding/json"
	"regexp"
	"strings"

	"posthouse/mailstore/mime"
)

// resultsField is defined in RFC 8601.
const resultsField = "Authentication-Results"

// maxResults limits the field's size, because a message may carry many signatures.
const maxResults = 4 << 10

// authResult matches SMTP AUTH results, including forged ones such as the envelope sender "; auth=pass"@example.net.
// Only intake, which saw the authentication, may write them, and those of rspamd would disclose the login address.
var authResult = regexp.MustCompile(`(?i)\bauth\s*([(/][^=]*)?=`)

// results returns rspamd's Authentication-Results field with host as the authserv-id. It returns "" if rspamd provides
// none, because it is not configured to or only scanned for viruses.
func (a *answer) results(host string) string {
	raw := a.Milter.Add[resultsField]
	var one struct {
		Value string `json:"value"`
	}
	if json.Unmarshal(raw, &one) != nil && json.Unmarshal(raw, &one.Value) != nil {
		return ""
	}
	_, list, ok := strings.Cut(one.Value, ";")
	if !ok {
		return ""
	}
	out := resultsField + ": " + host
	bare, cut := len(out), false
	for _, r := range strings.Split(list, "\n") {
		r = strings.TrimSpace(clean(strings.TrimRight(r, "; \t\r"), 900))
		if r == "" {
			continue
		}
		if authResult.MatchString(r) {
			cut = true
			continue
		}
		if len(out)+len(r) > maxResults {
			break
		}
		out += ";\r\n\t" + r
	}
	if cut && len(out) == bare {
		return ""
	}
	return out
}

// Removes implements intake.Filter. Results from a client that claim to be ours are forged (RFC 8601 section 5), and so
// is a spam status field.
func (f *Filter) Removes(h *mime.Field) bool {
	switch {
	case h.Is(resultsField):
		name := servID(h.Value)
		return name == "" || f.d.Ours(name)
	case h.Is(statusField):
		return f.d.Settings().On
	}
	return false
}

// servID returns the lowercase authserv-id of an Authentication-Results field, or "" if it has none. It is a token or
// quoted string after any comments and white space (RFC 8601 section 2.2).
func servID(value []byte) string {
	depth := 0
	for i := 0; i < len(value); i++ {
		switch c := value[i]; {
		case c == '\\' && depth > 0:
			i++
		case c == '(':
			depth++
		case c == ')' && depth > 0:
			depth--
		case depth > 0 || c == ' ' || c == '\t' || c == '\r' || c == '\n':
		case c == '"':
			var name []byte
			for i++; i < len(value) && value[i] != '"'; i++ {
				if value[i] == '\\' && i+1 < len(value) {
					i++
				}
				name = append(name, value[i])
			}
			return strings.ToLower(strings.TrimSpace(string(name)))
		default:
			end := i
			for end < len(value) && !strings.ContainsRune(" \t\r\n;(\"", rune(value[end])) {
				end++
			}
			return strings.ToLower(string(value[i:end]))
		}
	}
	return ""
}
