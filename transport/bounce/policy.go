package bounce

import (
	"regexp"
	"strings"
)

// Policy is the kind of policy by which a server rejected a message.
type Policy int

// The kinds of policy, from the least specific.
const (
	NoPolicy             Policy = iota // another cause, such as an unknown user, a full mailbox, a size or greylisting
	MessagePolicy                      // the cause is not named, or may be one message or one sender
	ServerPolicy                       // the sending server's address, name or reputation
	AuthenticationPolicy               // SPF, DKIM or DMARC
)

var (
	// notPolicyStatus matches a mailbox's state, a size, a conversion, a missing sign-in or TLS (RFC 3463, RFC 5248), and
	// the restrictions of a single recipient at Exchange.
	notPolicyStatus = regexp.MustCompile(`^.\.(2\.[1-4]|3\.[14]|6\.\d+|7\.([89]|1[0-4]|30|57|1[23]\d))$`)
	greylisting     = anyOf(`gr[ae]y.?list`)
	notPolicy       = anyOf(`gr[ae]y.?list`, `too (large|big|long)`, `size`, `quota`, `\bfull\b`, `storage`, `virus`, `malware`, `attachment`,
		`too many (\w+ )?(connections|recipients)`, `relay(ing| access)? (denied|not)`, `authentication (is )?required`, `starttls`)

	authenticationStatus = regexp.MustCompile(`^.\.7\.(2[0-467]|32|40|509|515)$`) // RFC 7372, Gmail and Microsoft
	aboutAuthentication  = anyOf(`\bspf\b`, `dkim`, `dmarc`)
	serverStatus         = regexp.MustCompile(`^.\.7\.(2[58]|50[0-8]|511|[678]\d\d)$`) // RFC 7372, Gmail and Microsoft
	aboutServer          = anyOf(`(block|black|deny) ?list`, `\b(dns|r)bl\b`, `spamhaus`, `reputation`, `complaints`, `blocked using`,
		`\b(your|client|sending|banned|dynamic) (ip|host|server|network)`, `\bip( address|=)`, `\[tss?\d+\]`) // the last is Yahoo's
	aboutReverseName = anyOf(`reverse (dns|lookup|host)`, `\bptr\b`, `\brdns`)
	aboutPolicy      = anyOf(`spam`, `unsolicited`, `polic(y|ies)`, `blocked`, `banned`, `rate.?limit`)
)

// PolicyOf classifies an SMTP reply. status is its enhanced status or "", and text is the rest.
func PolicyOf(code int, status, text string) Policy {
	if code < 400 || code >= 500 && blamesAddress(status, text) {
		return NoPolicy
	}
	text = normalize(text)
	isRateLimit := strings.HasSuffix(status, ".7.28") // Gmail names the SPF or DKIM domain that it limits
	switch {
	case aboutReverseName.MatchString(text): // providers reuse the statuses, so a named cause comes first
		return ServerPolicy
	case aboutAuthentication.MatchString(text) && !isRateLimit && !greylisting.MatchString(text):
		return AuthenticationPolicy
	case status == "5.7.9" && code != 534: // Yahoo; with 534 it is about a sign-in (RFC 4954)
		return AuthenticationPolicy
	case notPolicyStatus.MatchString(status):
		return NoPolicy
	case serverStatus.MatchString(status):
		return ServerPolicy
	case authenticationStatus.MatchString(status):
		return AuthenticationPolicy
	case notPolicy.MatchString(text):
		return NoPolicy
	case strings.Contains(text, "unauthenticated"):
		return AuthenticationPolicy
	case aboutServer.MatchString(text):
		return ServerPolicy
	case aboutPolicy.MatchString(text), status == "5.7.0", status == "5.7.1": // greylisting uses 4.7.0 and 4.7.1
		return MessagePolicy
	}
	return NoPolicy
}
