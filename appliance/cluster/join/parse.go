package join

import (
	"cmp"
	"net"
	"net/url"
	"strconv"
	"strings"
)

// DefaultHTTPSPort is where an office is assumed to accept tunnels until it has announced a port.
const DefaultHTTPSPort = 443

// HTTPS describes how to reach a server if UDP is blocked: on another port at the same IP address.
type HTTPS struct {
	Host string // the name to ask for, or ""
	Port uint16
}

// URL returns the entry of an address list that ParseAddresses turns into h.
func (h HTTPS) URL() string { return "https://" + net.JoinHostPort(h.Host, strconv.Itoa(int(h.Port))) }

// ParseAddresses splits a comma-separated list of names and addresses. An entry such as https://hq.company.com:8443
// gives the HTTPS port of all the others. It counts as a name only if there is no other.
func ParseAddresses(text string) (names []string, https HTTPS) {
	https.Port = DefaultHTTPSPort
	for entry := range strings.SplitSeq(text, ",") {
		if u, err := url.Parse(entry); err == nil && u.Scheme == "https" && u.Hostname() != "" {
			if port, err := strconv.ParseUint(cmp.Or(u.Port(), "443"), 10, 16); err == nil {
				https = HTTPS{Host: u.Hostname(), Port: uint16(port)}
				continue
			}
		}
		names = append(names, entry)
	}
	if len(names) == 0 {
		names = []string{https.Host}
	}
	if https.Host == "" {
		host, _, _ := net.SplitHostPort(names[0])
		https.Host = cmp.Or(host, names[0])
	}
	return names, https
}

// tokenLikeBytes is below the length of any join token, and above that of a usual host name.
const tokenLikeBytes = 60

// IsToken reports whether a join target is meant as a token, even a mistyped or incomplete one, rather than as a host name
// such as ph1.company.com. A mistyped token must not be sent to a DNS server.
func IsToken(target string) bool {
	text := strings.ToUpper(strings.TrimSpace(target))
	name, _, hasPort := strings.Cut(text, ":")
	if len(name) >= tokenLikeBytes {
		return strings.HasPrefix(name, "PH1")
	}
	isQualified := strings.Contains(strings.TrimSuffix(name, "."), ".")
	return strings.HasPrefix(name, "PH1-") && !isQualified && !hasPort
}

// ParseCommand extracts the join target and join address from pasted text. It accepts the whole
// join command that "posthouse token add" prints, including sudo, quotes and line breaks, as well
// as a bare token or an office's host name. joinAddress is "" if the text has no --at flag.
func ParseCommand(text string) (target, joinAddress string) {
	words := strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(" \t\r\n\u00a0\\'\"`“”„‘’", r) })
	var rest []string
	next := &target // the result that receives the next word
	for _, w := range words {
		switch value, given := strings.CutPrefix(w, "--at="); {
		case given:
			joinAddress, next = value, nil
		case w == "--at":
			next = &joinAddress
		case strings.HasPrefix(w, "-"):
			next = nil
		case IsToken(w):
			target, next = w, &target
		case next == &joinAddress:
			joinAddress, next = w, nil
		case next == &target && target != "": // a token that was broken over two lines
			target += w
		case w != "sudo" && w != "posthouse" && w != "join":
			rest = append(rest, w)
		}
	}
	if target == "" {
		target = strings.Join(rest, " ")
	}
	return target, joinAddress
}
