// Package sizelimit implements the size limit for outgoing mail, which is mail with a recipient outside the company.
// It defines the stored limits of domains and users, and decides whether a message may be submitted. The operations on
// domains and users change the limits; the intake, the SMTP server and the webmail's outbox enforce them.
package sizelimit

import (
	"fmt"
	"strconv"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

// minBytes catches a size that was entered without its unit.
const minBytes = 1 << 20

var (
	// Attribute holds a user's own size limit for external mail in bytes, or -1 for none.
	Attribute = setting.Attribute{Name: "outgoing-limit", Merge: setting.Carry,
		Label: setting.Label{Name: "size limit for external mail", Show: show, Sentences: map[string]string{
			"*": "The size limit for external mail from %s is now %s", "-1": "Removed the size limit for external mail from %s",
			"none": "%s now has the domain's size limit for external mail"}}}
	// domainLimit holds a domain's size limit for external mail, in bytes.
	domainLimit = setting.Key[int64]{Name: "domain.outgoing-limit.", Codec: setting.Format(parse, Text), Owner: setting.Domain,
		Merge: setting.Convert,
		Label: setting.Label{Name: "size limit for external mail", Show: show, Sentences: map[string]string{
			"*": "The size limit for external mail from %s is now %s", "none": "Removed the size limit for external mail from %s"}}}
)

// Declared lists what the package stores in the domain state.
var Declared = setting.Declare(Attribute, domainLimit)

// DomainKey returns the setting with a domain's limit, in bytes.
func DomainKey(id mesh.ID) setting.Key[int64] {
	return domainLimit.For(id.String())
}

// Text returns the stored form of a limit, which is "" for 0.
func Text(limit int64) string {
	if limit == 0 {
		return ""
	}
	return strconv.FormatInt(limit, 10)
}

func parse(text string) int64 {
	limit, _ := strconv.ParseInt(text, 10, 64) // 0 if it is absent or malformed
	return limit
}

// show is the setting.Label.Show of a limit.
func show(text string) string {
	if parse(text) == apitypes.NoOutgoingLimit {
		return "unlimited"
	}
	return apitypes.FormatSize(parse(text))
}

// OfUser returns a user's own limit in bytes, apitypes.NoOutgoingLimit, or 0 if the domain's applies.
func OfUser(u *domain.User) int64 { return parse(Attribute.Of(u)) }

// Effective returns the limit in bytes for mail from a user's primary address, or 0 if there is none.
func Effective(state *domain.Machine, u *domain.User) int64 {
	return limitFor(state, u.Address, nil).bytes
}

// Validate returns an error if a limit may not be set. It accepts nil.
func Validate(limit *int64) error {
	switch {
	case limit == nil || *limit == 0 || *limit == apitypes.NoOutgoingLimit:
		return nil
	case *limit < minBytes:
		return apitypes.Errorf(apitypes.Usage, "outgoing-limit.size", "The size limit for external mail must be at least 1 MB.")
	}
	return nil
}

// limit is the limit that applies to a message. The zero value means none.
type limit struct {
	bytes  int64
	owner  string // the address or domain that it is set for
	isUser bool
}

// limitFor returns the smallest limit of the signed-in user, if any, and of the sender addresses. An address has the own
// limit of its account, or else that of its domain. The signed-in user's own limit overrides every domain's.
func limitFor(state *domain.Machine, login string, senders []string) (smallest limit) {
	add := func(l limit) {
		if l.bytes > 0 && (smallest.bytes == 0 || l.bytes < smallest.bytes) {
			smallest = l
		}
	}
	addDomain := func(d *domain.Domain) { add(limit{bytes: DomainKey(d.ID).Get(state), owner: d.Name}) }
	user, isSignedIn := state.Login(login)
	hasOwn, isKnown := isSignedIn && OfUser(user) != 0, false
	for _, sender := range append([]string{login}, senders...) {
		a, err := mesh.ParseAddress(sender)
		d, isLocal := state.LocalDomain(a.Domain)
		if err != nil || !isLocal {
			continue
		}
		isKnown = true
		if u, ok := accountOf(state, a); ok && OfUser(u) != 0 {
			add(limit{OfUser(u), u.Address, true})
		} else if !hasOwn {
			addDomain(d)
		}
	}
	if !isKnown { // a device or program without an address of the company
		if all := state.LocalDomains(); len(all) > 0 {
			addDomain(all[0])
		}
	}
	return smallest
}

// accountOf returns the user or shared mailbox that has an address, including as an alias or with a tag.
func accountOf(state *domain.Machine, a mesh.Address) (*domain.User, bool) {
	if r := state.Resolve(a); r.Kind == domain.Inside && !r.Expanded {
		return state.User(r.Recipients[0].User)
	}
	return nil, false
}

// Checker applies the limits to submitted messages. It reads only this office's copy of the domain state.
type Checker struct {
	State *domain.Machine
	// CountExternal returns how many addresses outside the company would receive a message.
	CountExternal func(*transport.Envelope, []transport.Recipient) int
}

// Check returns the fault that refuses a whole message of sizeBytes, or nil. authors holds the addresses of its From
// field, if they are known yet. Only mail from users, devices and local programs is limited.
func (c Checker) Check(env *transport.Envelope, rcpts []transport.Recipient, sizeBytes int64, authors ...string) *transport.Fault {
	if !isLimited(env, sizeBytes) {
		return nil
	}
	l := limitFor(c.State, env.Login, append([]string{env.From}, authors...))
	if l.bytes == 0 || sizeBytes <= l.bytes || c.CountExternal(env, rcpts) == 0 {
		return nil
	}
	// The size is rounded up and the limit down, so that they never look equal.
	size, allowed := megabytes(sizeBytes, 1<<20-1), megabytes(l.bytes, 0)
	if l.isUser {
		return transport.Faultf(552, "5.3.4", "The message is %s, but the size limit for external mail from the user %s is %s. "+
			"Remove attachments or send a link to them, or ask your administrator to raise the limit.", size, l.owner, allowed)
	}
	return transport.Faultf(552, "5.3.4", "The message is %s, but the size limit for external mail from the domain %s is %s. "+
		"Remove attachments or send a link to them, or ask your administrator to raise the limit.", size, l.owner, allowed)
}

// CheckMessage is like Check, and reads the authors from the message.
func (c Checker) CheckMessage(env *transport.Envelope, rcpts []transport.Recipient, body transport.Body, sizeBytes int64) *transport.Fault {
	if !isLimited(env, sizeBytes) {
		return nil
	}
	r, err := body.Open()
	if err != nil {
		return transport.AsFault(fmt.Errorf("open message: %w", err))
	}
	defer r.Close()
	header, err := mime.ReadEnvelope(r, body.Size())
	if err != nil {
		return transport.AsFault(fmt.Errorf("read header: %w", err))
	}
	var authors []string
	for _, a := range header.From {
		authors = append(authors, a.Mailbox+"@"+a.Host)
	}
	return c.Check(env, rcpts, sizeBytes, authors...)
}

func isLimited(env *transport.Envelope, sizeBytes int64) bool {
	return sizeBytes > minBytes && (env.Origin == transport.OriginSubmission || env.Origin == transport.OriginDevice)
}

// megabytes formats a size with at most one decimal place. rounding is added before the rest is cut off.
func megabytes(bytes, rounding int64) string {
	return strconv.FormatFloat(float64((bytes*10+rounding)>>20)/10, 'f', -1, 64) + " MB"
}
