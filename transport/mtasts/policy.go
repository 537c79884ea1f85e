package mtasts

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"posthouse/mesh"
)

// Mode is the enforcement level of a policy.
type Mode string

// The modes: RFC 8461 section 5.
const (
	Enforce Mode = "enforce" // no mail to hosts that fail the policy
	Testing Mode = "testing" // as without a policy
	None    Mode = "none"    // the policy has been withdrawn
)

// Policy is a domain's MTA-STS policy.
type Policy struct {
	Mode   Mode
	MX     []string // host names; in "*.example.net", * matches one label
	MaxAge time.Duration
}

// Bounds of a policy.
const (
	maxPolicy = 64 << 10 // bytes: RFC 8461 section 3.3
	maxMX     = 200
	// maxAge is what RFC 8461 section 3.2 allows.
	maxAge = 31557600 * time.Second
)

// Parse parses a policy (RFC 8461 section 3.2). It ignores unknown fields.
func Parse(text string) (*Policy, error) {
	p, seen := &Policy{}, map[string]bool{}
	for line := range strings.Lines(text) {
		key, value, ok := strings.Cut(strings.TrimRight(line, "\r\n"), ":")
		key, value = strings.TrimSpace(key), strings.TrimSpace(value)
		switch {
		case !ok && key == "":
			continue
		case !ok:
			return nil, fmt.Errorf("policy line %.80q has no colon", line)
		case key == "mx":
			if len(p.MX) == maxMX {
				return nil, fmt.Errorf("more than %d hosts", maxMX)
			}
			p.MX = append(p.MX, mesh.DomainKey(value))
			continue
		case seen[key]: // the first one counts
			continue
		}
		seen[key] = true
		switch key {
		case "version":
			if value != "STSv1" {
				return nil, fmt.Errorf("policy version %.80q is not known", value)
			}
		case "mode":
			if p.Mode = Mode(value); p.Mode != Enforce && p.Mode != Testing && p.Mode != None {
				return nil, fmt.Errorf("policy mode %.80q is not known", value)
			}
		case "max_age":
			n, err := strconv.ParseUint(value, 10, 32)
			if err != nil {
				return nil, fmt.Errorf("policy age %.80q is not a number", value)
			}
			p.MaxAge = min(time.Duration(n)*time.Second, maxAge)
		}
	}
	if !seen["version"] || !seen["mode"] || !seen["max_age"] || p.Mode != None && len(p.MX) == 0 {
		return nil, errors.New("the policy is incomplete")
	}
	return p, nil
}

// Text returns the policy in its published format.
func (p *Policy) Text() string {
	var b strings.Builder
	fmt.Fprintf(&b, "version: STSv1\r\nmode: %s\r\n", p.Mode)
	for _, mx := range p.MX {
		fmt.Fprintf(&b, "mx: %s\r\n", mx)
	}
	fmt.Fprintf(&b, "max_age: %d\r\n", int64(p.MaxAge.Seconds()))
	return b.String()
}

// ID returns the policy's ID for DNS (RFC 8461 section 3.1), which changes whenever its text does.
func (p *Policy) ID() string {
	sum := sha256.Sum256([]byte(p.Text()))
	return hex.EncodeToString(sum[:10])
}

// Matches reports whether a host matches the policy (RFC 8461 section 4.1).
func (p *Policy) Matches(host string) bool {
	host = mesh.DomainKey(host)
	for _, mx := range p.MX {
		if mx == host {
			return true
		}
		if rest, ok := strings.CutPrefix(mx, "*."); ok {
			if _, parent, ok := strings.Cut(host, "."); ok && parent == rest {
				return true
			}
		}
	}
	return false
}
