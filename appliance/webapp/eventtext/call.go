package eventtext

import (
	"net/url"
	"regexp"
	"slices"
	"strings"

	"posthouse/freebusy/ical"
)

// Call is the link for joining an event's video call. The event's sender chooses the link, so pages
// show its Host next to it.
type Call struct {
	// URL is the link, which always uses HTTPS.
	URL string
	// Host is the link's host name, in its ASCII (Punycode) form.
	Host string
	// Service is the name of the video call provider, or "" if the host does not belong to a known one.
	Service string
}

// services lists the providers. A host that starts with a dot stands for all its subdomains. The
// path distinguishes a meeting from the help and settings pages that invitations also link to.
var services = []struct {
	name  string
	hosts []string
	path  *regexp.Regexp
}{
	{"Microsoft Teams", []string{"teams.microsoft.com", "teams.live.com", "teams.cloud.microsoft", "teams.microsoft.us",
		".teams.microsoft.us"}, regexp.MustCompile(`^/(l/meetup-join|meet)/.`)},
	{"Google Meet", []string{"meet.google.com"}, regexp.MustCompile(`^/([a-z]+-[a-z]+-[a-z]+|lookup/.+)/?$`)},
	{"Zoom", []string{"zoom.us", ".zoom.us", "zoom.com", ".zoom.com", "zoomgov.com", ".zoomgov.com"},
		regexp.MustCompile(`^/(j|w|my|wc)/.`)},
	{"Webex", []string{".webex.com"}, regexp.MustCompile(`^/(meet|join|wbxmjs/joinservice)/.|/j\.php$`)},
	{"Jitsi Meet", []string{"meet.jit.si", "8x8.vc"}, regexp.MustCompile(`^/[^/]+(/[^/.]+)?/?$`)},
	{"Whereby", []string{"whereby.com", ".whereby.com"}, regexp.MustCompile(`^/[^/]+/?$`)},
	{"GoTo Meeting", []string{"meet.goto.com", "gotomeet.me", "www.gotomeet.me"}, regexp.MustCompile(`^/[^/]+/?$`)},
	{"GoTo Meeting", []string{".gotomeeting.com"}, regexp.MustCompile(`^/join/.`)},
	{"FaceTime", []string{"facetime.apple.com"}, regexp.MustCompile(`^/join`)},
}

// selfHosted matches the host names that companies commonly give to their own conference servers.
var selfHosted = regexp.MustCompile(`^(meet|jitsi|bbb)\.[^.]+\.`)

// FindCall returns an event's video call link, or nil. It looks for these, in order:
//
//  1. a link in an iCalendar property that is meant for calls
//  2. a known provider's meeting link in the location, URL or description
//  3. a link in the location with a host name such as meet.example.com
func FindCall(event *ical.Component) *Call {
	if call := ParseCall(CallLink(event)); call != nil {
		return call
	}
	location := ParsePlain(event.Text("LOCATION")).spans
	for _, s := range slices.Concat(location, []span{{ref: strings.TrimSpace(event.Text("URL"))}}, Description(event).spans) {
		if call := ParseCall(s.ref); call != nil && call.Service != "" {
			return call
		}
	}
	for _, s := range location {
		if call := ParseCall(s.ref); call != nil && selfHosted.MatchString(call.Host) {
			return call
		}
	}
	return nil
}

// CallLink returns the link in a property that is meant for calls, as it is written there, or "".
func CallLink(event *ical.Component) string {
	for _, p := range event.Calls() {
		link := strings.TrimSpace(p.Text())
		if ParseCall(link) != nil && isForParticipants(p) {
			return link
		}
	}
	return ""
}

// withoutCallLink returns an event's DESCRIPTION without a last paragraph that only repeats its CallLink for other clients.
func withoutCallLink(event *ical.Component) string {
	text := event.Text("DESCRIPTION")
	link := CallLink(event)
	if link == "" {
		return text
	}
	if text == link {
		return ""
	}
	return strings.TrimSuffix(text, "\n\n"+link)
}

// isForParticipants rejects a CONFERENCE that is only a chat, a feed or the moderator's access (RFC 7986 section 6.3).
func isForParticipants(p *ical.Property) bool {
	for _, param := range p.Params {
		if param.Name == "FEATURE" {
			features := strings.ToUpper(strings.Join(param.Values, ","))
			return !strings.Contains(features, "MODERATOR") && (strings.Contains(features, "VIDEO") || strings.Contains(features, "AUDIO"))
		}
	}
	return true
}

// ParseCall returns nil unless ref is an HTTPS URL without a user name, which could pose as the host.
func ParseCall(ref string) *Call {
	target, host := linkTarget(ref)
	if !strings.HasPrefix(target, "https://") {
		return nil
	}
	u, err := url.Parse(target)
	if err != nil || u.User != nil || strings.ContainsFunc(host, func(r rune) bool { return r > '~' || r == '%' }) {
		return nil
	}
	call := &Call{URL: target, Host: host}
	if strings.HasSuffix(host, ".safelinks.protection.outlook.com") {
		// Microsoft 365 wraps the links in mail. Only a known provider's meeting is unwrapped.
		if inner := u.Query().Get("url"); !strings.Contains(strings.ToLower(inner), ".safelinks.") {
			if wrapped := ParseCall(inner); wrapped != nil && wrapped.Service != "" {
				return wrapped
			}
		}
	}
	for _, s := range services {
		matches := func(h string) bool { return host == h || h[0] == '.' && strings.HasSuffix(host, h) }
		if slices.ContainsFunc(s.hosts, matches) && s.path.MatchString(u.Path) {
			call.Service = s.name
		}
	}
	return call
}
