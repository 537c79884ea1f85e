package internetmail

import (
	"context"
	"encoding/json"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/publicsuffix"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/laststatus"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/mailflow/routing"
	"posthouse/appliance/mailflow/tracking"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/queue"
)

const (
	// PublicationKind is the kind and the name of the publication that holds an office's evidence.
	PublicationKind = "internet"
	// publishInterval is how far the times that other offices show may lag. A first success is published at once.
	publishInterval = 10 * time.Minute
)

// publishedEvidence is an office's evidence that Internet mail works.
var publishedEvidence = setting.Publication{Name: PublicationKind}

// evidence holds when Internet mail last worked, to the minute. Its JSON encoding is stored and published.
type evidence struct {
	SentAt     time.Time `json:"sent,omitzero"`
	ReceivedAt time.Time `json:"received,omitzero"` // for one of the company's addresses, by SMTP or from a collected mailbox
	ReachedAt  time.Time `json:"reached,omitzero"`  // for any address, from a public one
	// ConnectedAt is when this office itself last reached an external server or the smart host. SentAt includes gateways.
	ConnectedAt time.Time `json:"connected,omitzero"`
	RepliedAt   time.Time `json:"replied,omitzero"`
	ReplyCode   string    `json:"code,omitempty"` // of the test that was answered at RepliedAt
}

var (
	ownEvidence = laststatus.Key[evidence]("internet.own")
	// knownEvidence outlasts the office that has observed it.
	knownEvidence  = laststatus.Key[evidence]("internet.known")
	hasReadHistory = laststatus.Key[bool]("internet.history")
)

// State returns what has not worked yet, and whether the company wants to leave it at that.
func (s *Service) State() (_ apitypes.InternetState, isDeclined bool) {
	known := knownEvidence.Get(s.h.LastStatus)
	if known.SentAt.IsZero() || known.ReceivedAt.IsZero() {
		known = s.companyEvidence()
	}

	hasSent := !known.SentAt.IsZero()
	hasReceived := !known.ReceivedAt.IsZero()
	isDeclined = isUnwanted.Get(s.state)
	switch {
	case hasSent && hasReceived:
		return apitypes.InternetWorks, false
	case hasSent && !known.RepliedAt.IsZero():
		return apitypes.InternetTested, isDeclined
	case hasSent:
		return apitypes.InternetSendOnly, isDeclined
	case hasReceived:
		return apitypes.InternetReceiveOnly, isDeclined
	}
	return apitypes.InternetUnproven, isDeclined
}

func (s *Service) hasOtherVersion(x *domain.Node) bool {
	return x.ID != s.h.Offices.Self() && x.Version != "" && x.Version != s.d.Version
}

// officeEvidence returns the evidence of each verified office.
func (s *Service) officeEvidence() []evidence {
	all := []evidence{ownEvidence.Get(s.h.LastStatus)}
	for _, x := range s.state.Members() {
		if x.ID == s.h.Offices.Self() || s.state.IsUnverified(x.ID) {
			continue
		}

		all = append(all, s.evidenceOf(x.ID))
	}
	return all
}

// evidenceOf returns the zero value if the office has published none.
func (s *Service) evidenceOf(office mesh.NodeID) (e evidence) {
	if office == s.h.Offices.Self() {
		return ownEvidence.Get(s.h.LastStatus)
	}
	piece, ok := s.h.Store.Publisher().Get(office, PublicationKind)
	if !ok || json.Unmarshal(piece.Data, &e) != nil {
		return evidence{}
	}
	return e
}

// Proof reports whether an external server has ever reached an office, and whether the office itself has reached one.
func (s *Service) Proof(office mesh.NodeID) (wasReached, hasConnected bool) {
	e := s.evidenceOf(office)
	return !e.ReachedAt.IsZero(), !e.ConnectedAt.IsZero()
}

// LastMail returns when an office itself last accepted mail from the Internet, and when it last reached an external server.
// The times are rounded down to the minute, and zero for never. Those of another office lag by up to publishInterval.
func (s *Service) LastMail(office mesh.NodeID) (received, connected time.Time) {
	e := s.evidenceOf(office)
	return e.ReceivedAt, e.ConnectedAt
}

// RecordConnection records whether this office has reached an external server or the smart host.
func (s *Service) RecordConnection(isReached bool) {
	s.record(func(own *evidence, now time.Time) {
		own.ConnectedAt = time.Time{}
		if isReached {
			own.ConnectedAt = now
		}
	})
}

// companyEvidence returns the latest times of all offices, including former ones.
func (s *Service) companyEvidence() evidence {
	all := s.officeEvidence()
	soon := s.h.Now().Add(time.Hour)
	advance := func(latest *time.Time, t time.Time) {
		isBetter := t.After(*latest) && t.Before(soon)
		isUnusable := latest.IsZero() || latest.After(soon) // a clock was ahead
		if isBetter || isUnusable && !t.IsZero() {
			*latest = t
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	known := knownEvidence.Get(s.h.LastStatus)
	for _, e := range all {
		advance(&known.SentAt, e.SentAt)
		advance(&known.ReceivedAt, e.ReceivedAt)
		advance(&known.RepliedAt, e.RepliedAt)
	}
	if known != (evidence{}) {
		knownEvidence.Set(s.h.LastStatus, known)
	}
	return known
}

// record updates this office's evidence.
func (s *Service) record(update func(e *evidence, now time.Time)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := ownEvidence.Get(s.h.LastStatus)
	after := before
	update(&after, s.h.Now().Truncate(time.Minute))
	if after == before {
		return
	}
	ownEvidence.Set(s.h.LastStatus, after)

	isFirst := after.SentAt.IsZero() != before.SentAt.IsZero() || after.ReceivedAt.IsZero() != before.ReceivedAt.IsZero()
	isProofChanged := after.ConnectedAt.IsZero() != before.ConnectedAt.IsZero() || after.ReachedAt.IsZero() != before.ReachedAt.IsZero()
	if isFirst || isProofChanged || after.ReplyCode != before.ReplyCode {
		s.hasNews.Notify()
	}
}

// QueueEvent observes the result of a delivery.
func (s *Service) QueueEvent(e queue.Event) {
	if e.Dest.Scope != transport.ScopeOutside && e.Dest.Scope != transport.ScopeGateway {
		return
	}

	if e.Result.Outcome == transport.Relayed && s.isExternal(e.Recipient) {
		s.record(func(own *evidence, now time.Time) {
			own.SentAt = now
			if e.Dest.Scope == transport.ScopeOutside {
				own.ConnectedAt = now
			}
		})
	}
	s.followTest(e)
}

// Passed observes a message that this office has accepted.
func (s *Service) Passed(m transport.Passed) {
	env := &m.Envelope
	if env.Origin != transport.OriginOutside || !s.isFromInternet(env.ClientAddr, env.From) {
		return
	}

	isForCompany := slices.ContainsFunc(m.Recipients, s.isInCompanyDomain)
	code := replyCode(m.Recipients)
	s.record(func(own *evidence, now time.Time) {
		if isForCompany {
			own.ReceivedAt = now
		}
		if isPublicClient(env.ClientAddr) { // a local gateway proves no port forward
			own.ReachedAt = now
		}
		if code != "" {
			own.RepliedAt = now
			own.ReplyCode = code
		}
	})
}

// isFromInternet tells Internet mail from that of a printer or a server on the local network. A gateway or a router that hides
// the client's address is local too, but passes on mail from other companies' domains.
func (s *Service) isFromInternet(client, sender string) bool {
	if isPublicClient(client) {
		return true
	}

	from, err := mesh.ParseAddress(sender)
	if err != nil || routing.IsCompanyHost(s.state, from.Domain) {
		return false
	}
	name := mesh.DomainKey(from.Domain)
	suffix, isPublic := publicsuffix.PublicSuffix(name)
	return isPublic && suffix != name
}

func isPublicClient(client string) bool {
	addr, err := netip.ParseAddr(client)
	return err == nil && !apitypes.IsLocalAddr(addr)
}

func (s *Service) isInCompanyDomain(address string) bool {
	a, err := mesh.ParseAddress(address)
	return err == nil && s.state.IsLocalDomain(a.Domain)
}

func (s *Service) isExternal(address string) bool {
	a, err := mesh.ParseAddress(address)
	return err == nil && a.Domain != "" && !routing.IsCompanyHost(s.state, a.Domain)
}

// publish shares this office's evidence with the others.
func (s *Service) publish(ctx context.Context) error {
	if !s.state.Founded() {
		return nil
	}
	s.readHistory()
	s.companyEvidence()

	own := ownEvidence.Get(s.h.LastStatus)
	members := s.state.Members()
	// 1.6 takes an office with another version and no publication for an old one.
	isNeeded := own != (evidence{}) || slices.ContainsFunc(members, s.hasOtherVersion)
	if !isNeeded || len(members) < 2 {
		return nil
	}

	data, err := json.Marshal(own)
	if err == nil {
		err = s.h.Store.Publisher().Set(ctx, PublicationKind, data)
	}
	if err != nil {
		s.h.Log.Info("cannot publish when Internet mail last worked", "err", err) // a full or failing disk has its own alert
	}
	return nil
}

// readHistory takes the first evidence from the message trace, so that an update does not ask a working company again.
func (s *Service) readHistory() {
	if hasReadHistory.Get(s.h.LastStatus) {
		return
	}

	var found evidence
	inspect := func(step *tracking.Step) bool {
		at := time.Unix(step.At, 0).UTC().Truncate(time.Minute)
		isUnauthenticated := step.Action == "accepted" && !strings.Contains(step.By, "@")
		switch {
		case step.Action == transport.Relayed.String() && slices.ContainsFunc(step.To, s.isExternal):
			found.SentAt = at
		case isUnauthenticated && slices.ContainsFunc(step.To, s.isInCompanyDomain) && s.isFromInternet("", step.From):
			found.ReceivedAt = at
		}
		return false
	}
	for _, days := range []int{1, 30} { // a busy office need not read it all
		query := tracking.Query{Since: s.h.Now().AddDate(0, 0, -days), Conditions: []func(*tracking.Step) bool{inspect}}
		if _, err := s.d.History.Find(query); err != nil {
			s.h.Log.Warn("cannot read all of the message trace", "err", err)
		}
		if !found.SentAt.IsZero() && !found.ReceivedAt.IsZero() {
			break
		}
	}

	s.record(func(own *evidence, _ time.Time) {
		if own.SentAt.IsZero() {
			own.SentAt = found.SentAt
		}
		if own.ReceivedAt.IsZero() {
			own.ReceivedAt = found.ReceivedAt
		}
	})
	hasReadHistory.Set(s.h.LastStatus, true)
}
