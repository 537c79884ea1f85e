// Package sendercheck lets a branch-only office speak only for its own users. The office that receives a message from a
// branch compares the company addresses in it with the branch's rights, or with the statement of the office from which the
// branch has got the message. It records a failure in transport.Envelope.Unverified, and marks mail for mailboxes.
//
// The relay, the holder of queue copies and the calendar call it. The queue holds external mail that has failed.
package sendercheck

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore/log"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/filter"
	"posthouse/transport/intake"
)

// Deps holds what a Service needs from other features.
type Deps struct {
	// Sign signs data with this office's key; see identity.Key.Sign.
	Sign func(about string, data []byte) []byte
	// IsStolen reports whether a machine of an office has been reported stolen.
	IsStolen func(*domain.Machine, *domain.Node) bool
	// IsAllowed reports whether an administrator has allowed an address for an office.
	IsAllowed func(office mesh.NodeID, address string) bool
	// Marked is called for each message that is marked for mailboxes, unless it came as external mail. It must not block.
	Marked func(transport.UnverifiedSender)
	// Warning returns the prefix for the subject of such a message.
	Warning func() string
}

// Service checks the mail of branch-only offices, and vouches for the mail that goes to them. It is safe for concurrent use.
type Service struct {
	h       part.Host
	d       Deps
	state   *domain.Machine
	rights  *rights
	changed task.Signal
}

// New returns a Service.
func New(h part.Host, d Deps) *Service {
	return &Service{h: h, d: d, state: h.Company.State(), rights: &rights{h: h}}
}

// Part returns the task that notices the rights of branches before they end.
func (s *Service) Part() part.Part {
	return part.Part{
		Name:     "sender check",
		OnChange: func(domain.Change) { s.changed.Notify() },
		Tasks:    []task.Task{{Name: "sender rights", Wake: &s.changed, Step: s.rights.follow}},
	}
}

// Check checks a sealed message that an office has sent, and amends env. If the message fails and has a mailbox among its
// recipients, Check discards body and returns a marked copy. Otherwise it returns body.
//
// stateIndex is the last change of the domain state that the office has applied, or 0. If this office is behind, the sender may be
// a user whom it does not know yet, so a failure is only a temporary fault.
func (s *Service) Check(
	ctx context.Context, office mesh.NodeID, stateIndex uint64, env *transport.Envelope, rcpts []transport.Recipient, body *log.Draft,
) (*log.Draft, error) {
	if s.wasCandidate(office) || s.rights.coversAll(office, env.EntryTime) {
		return body, nil
	}

	applied, _ := s.state.Applied()
	unverified, err := s.judge(office, env, body)
	if err != nil {
		return nil, err
	}
	if !unverified.IsZero() && applied < stateIndex {
		return nil, transport.Faultf(451, "4.3.2", "%s cannot check the sender until it has the latest user list", s.h.Offices.Name())
	}

	env.Unverified = unverified
	namesTrustedEntry := env.EntryNode == s.h.Offices.Self() || s.h.Offices.IsCandidate(env.EntryNode)
	if namesTrustedEntry && env.Origin != transport.OriginSubmission { // a mailing list believes the devices of those offices
		env.EntryNode = office
	}

	isForMailbox := slices.ContainsFunc(rcpts, func(to transport.Recipient) bool { return !to.Mailbox.IsZero() })
	if unverified.Office != office || !isForMailbox { // another office's forgery has been marked before
		return body, nil
	}
	return s.mark(ctx, env, rcpts, body)
}

// mark turns a message that has failed into what mail from the Internet with an unproven company address is.
func (s *Service) mark(ctx context.Context, env *transport.Envelope, rcpts []transport.Recipient, body *log.Draft) (*log.Draft, error) {
	office := s.state.NodeName(env.Unverified.Office)
	prefix := s.d.Warning()
	if s.isOwnCopy(env, rcpts) { // only its author reads it, and she knows whether that is true
		prefix = "[" + s.h.Company.Language().T("Sent in your name at %s", office) + "]"
	} else if env.Origin != transport.OriginOutside { // a stranger's forgery says nothing about the office that has accepted it
		s.d.Marked(env.Unverified)
	}
	env.Origin = transport.OriginOutside
	env.Login = ""
	env.Proven = false
	env.List = ""

	// Readers stop at the first Received field that is not a relay's, so they never see those that the office has written.
	received := fmt.Sprintf("Received: from %s (unverified)\r\n\tby %s with ESMTP; %s",
		office, s.h.Config.Host, s.h.Now().UTC().Format(time.RFC1123Z))
	verdict := transport.Verdict{
		Header:        []string{"Authentication-Results: " + s.h.Config.Host + "; auth=fail", filter.UnverifiedLine, received},
		SubjectPrefix: prefix,
	}
	return intake.Annotate(ctx, s.h.Store.Journal().NewDraft, body, verdict, nil)
}

// isOwnCopy reports whether a message that has failed is a visitor's copy of what she has sent, and names no one else.
func (s *Service) isOwnCopy(env *transport.Envelope, rcpts []transport.Recipient) bool {
	author, isUser := s.state.Login(env.Unverified.Address)
	return env.EnvID == sharing.OwnCopyEnvID && isUser && len(rcpts) == 1 && rcpts[0].Mailbox == author.Mailbox
}

// judge returns the sender that an office must not use in a message, or zero. It amends env if it relies on a statement.
func (s *Service) judge(office mesh.NodeID, env *transport.Envelope, body transport.Body) (transport.UnverifiedSender, error) {
	claims, err := s.readClaims(env, body)
	if err != nil {
		return transport.UnverifiedSender{}, err
	}
	denied := s.denied(office, env, claims)
	if len(denied) == 0 && env.Unverified.IsZero() {
		return transport.UnverifiedSender{}, nil
	}

	st, err := s.verify(env.Statement, body)
	if err != nil {
		return transport.UnverifiedSender{}, err
	}
	if st != nil && s.covers(st, env, denied) {
		st.restrict(env)
		return st.Unverified, nil
	}

	if len(denied) == 0 { // the office has marked the original, and is believed only to its own disadvantage
		denied = []string{env.Unverified.Address}
	}
	return transport.UnverifiedSender{Address: describe(denied), Office: office}, nil
}

// covers reports whether a verified statement justifies the addresses that the forwarding office may not use.
func (s *Service) covers(st *statement, env *transport.Envelope, denied []string) bool {
	changesFrom := env.From != st.From && slices.Contains(denied, strings.ToLower(env.From))
	changesList := env.List != st.List && slices.Contains(denied, strings.ToLower(env.List))
	if changesFrom || changesList {
		return false
	}

	isMarked := !st.Unverified.IsZero() || !env.Unverified.IsZero()
	return s.wasCandidate(st.Signer) || !isMarked && len(s.denied(st.Signer, env, denied)) == 0
}

// denied returns the claims that an office may not make.
func (s *Service) denied(office mesh.NodeID, env *transport.Envelope, claims []string) []string {
	if s.rights.coversAll(office, env.EntryTime) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(claims), func(address string) bool { return s.mayUse(office, address) })
}

func (s *Service) mayUse(office mesh.NodeID, address string) bool {
	a, err := mesh.ParseAddress(address)
	if err != nil {
		return false
	}

	// Some mail clients decode a local part, although RFC 2047 section 5 forbids that, and then show another address.
	isEncoded := strings.Contains(a.Local, "=?")
	hasRight := s.isSystemAddress(office, a) || s.rights.covers(office, address)
	return hasRight && !isEncoded || s.d.IsAllowed(office, address)
}

// isSystemAddress reports whether an address is one from which an office's notices and programs send.
func (s *Service) isSystemAddress(office mesh.NodeID, a mesh.Address) bool {
	switch strings.ToLower(a.Local) {
	case "postmaster":
		return true
	case "root", "mailer-daemon":
		_, isUser := s.state.Login(a.String())
		return !isUser
	}

	x, isKnown := s.state.Node(office)
	if !isKnown || a.DomainKey() != mesh.DomainKey(x.Host) || s.state.IsLocalDomain(a.Domain) {
		return false
	}

	// Such an address passes DMARC, so it must not have the name of another office's user.
	name, _, _ := strings.Cut(a.Local, "+")
	namesake, isUser := s.state.Login(name)
	return !isUser || s.rights.covers(office, namesake.Address)
}

// wasCandidate reports whether an office is a candidate, or a machine that a candidate has replaced and that was not stolen.
func (s *Service) wasCandidate(office mesh.NodeID) bool {
	x, isKnown := s.state.Node(office)
	return isKnown && s.h.Offices.IsCandidate(s.state.CurrentOffice(office)) && (x.Member() || !s.d.IsStolen(s.state, x))
}

func (s *Service) isCandidate() bool { return s.h.Offices.IsCandidate(s.h.Offices.Self()) }

// MayUse reports whether other offices accept an address in the mail that this office writes.
func (s *Service) MayUse(address string) bool {
	return s.isCandidate() || !s.isCompanyAddress(address) || s.mayUse(s.h.Offices.Self(), strings.ToLower(address))
}

// describe returns addresses as transport.UnverifiedSender.Address. It names all of them, so that allowing one does not release
// a message that has another.
func describe(addresses []string) string {
	text := strings.ToLower(strings.Join(addresses, ", "))
	if len(text) > mesh.MaxPathLen {
		const ellipsis = " ..."
		text = text[:mesh.MaxPathLen-len(ellipsis)] + ellipsis
	}
	return strings.ToValidUTF8(text, "?")
}
