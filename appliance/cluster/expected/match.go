package expected

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/appliance/users/passwords"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

const (
	// lookupLimit bounds the lookup of an announced DNS name. The machine repeats its request after a failure.
	lookupLimit = 5 * time.Second
	// waivedActor admits an office by its address if the comparison was waived.
	waivedActor = "announcement without code check"
	// confirmedActor admits an office whose code was confirmed while its request was not stored.
	confirmedActor = "announcement with confirmed code"
)

// CheckJoin returns a refusal if an announcement's token prevents a node from joining. bringsUsers is set
// for a merge.
func (s *Service) CheckJoin(c join.Caller, bringsUsers bool) *join.Verdict {
	if _, isRetry := s.state.NodeByKey(c.Key); isRetry {
		return nil
	}
	e, ok := s.find(c.Request.Name)
	if bringsUsers && s.needsEncryption(e) {
		return &join.Verdict{Code: "join.refused",
			Text: "This office was announced with an encrypted disk, so it must be a new machine without users."}
	}
	if !ok || c.Token.IsZero() || c.Token != e.tokenID() {
		return nil
	}
	_, isFormerNode := s.state.Node(c.Request.Node)
	if bringsUsers || isFormerNode || s.officeNamed(e.Name) != nil {
		return &join.Verdict{Code: "join.token", Text: "This token works once, and only for a machine that has never been an office."}
	}
	return nil
}

// Names returns the host name and the display name that a request joins with: the announced ones, if any, or else its own.
func (s *Service) Names(c join.Caller) (host, displayName string) {
	q := c.Request
	e, ok := s.find(q.Name)
	if !ok {
		return q.Host, q.DisplayName
	}
	if x, isRetry := s.state.NodeByKey(c.Key); isRetry && x.Host == e.Host || s.describe(e).State == apitypes.ExpectedWaiting {
		return e.Host, cmp.Or(e.DisplayName, q.DisplayName)
	}
	return q.Host, q.DisplayName
}

// Match reports whether a request without credentials has the name and the address of an announced office. It also returns the
// token and the actor that admit the office, or an empty actor if its code has yet to be confirmed.
//
// The QUIC handshake has validated c.From (RFC 9000 section 8.1), and no office forwards joins. The address of a tunnel, whose port
// is 0, may be that of a proxy or come from its header.
func (s *Service) Match(ctx context.Context, c join.Caller) (token mesh.ID, actor string, ok bool) {
	q := c.Request
	e, ok := s.find(q.Name)
	if !ok || c.From.Port() == 0 || s.obstacle(e, c.Key, q.Node) != nil {
		return mesh.ID{}, "", false
	}
	if !s.isFrom(ctx, e, c.From.Addr().Unmap()) {
		return mesh.ID{}, "", false
	}
	switch {
	case e.IsWaived:
		return e.tokenID(), waivedActor, true
	case e.Code != "" && s.members.HasCode(c.Key, e.Code):
		return e.tokenID(), confirmedActor, true
	}
	return mesh.ID{}, "", true
}

// obstacle returns why an announcement does not admit a node, whatever its address, or nil.
func (s *Service) obstacle(e entry, key mesh.KeyHash, node mesh.NodeID) *phrase.Message {
	_, isFormerNode := s.state.Node(node)
	wasRejected := slices.ContainsFunc(s.state.JoinRequests(), func(p *domain.Pending) bool {
		isReplaced := domain.IsSystemActor(p.By) // by the node's own request under other names
		return p.Key == key && p.State == domain.PendingRefused && !isReplaced
	})
	switch state := s.describe(e).State; {
	case state == apitypes.ExpectedExpired:
		return phrase.New("The announcement of this office has expired.")
	case state != apitypes.ExpectedWaiting:
		return phrase.New("The announcement of this office has been used or withdrawn.")
	case isFormerNode:
		return phrase.New("This machine has been an office before, so the announcement does not admit it.")
	case wasRejected:
		return phrase.New("An earlier request from this machine was rejected, so the announcement does not admit it.")
	case e.From == "":
		return phrase.New("This office was announced without an address.")
	case s.isHostTaken(e.Host):
		return phrase.New("The host name %s is already in use.", e.Host)
	}
	return nil
}

// isFrom reports whether address is the announced one. Only a name that an administrator has entered is looked up.
func (s *Service) isFrom(ctx context.Context, e entry, address netip.Addr) bool {
	if !s.canProve(address) {
		return false
	}
	if announced, err := netip.ParseAddr(e.From); err == nil {
		return announced == address
	}
	ctx, cancel := context.WithTimeout(ctx, lookupLimit)
	defer cancel()
	found, err := s.h.Env.Resolver.LookupNetIP(ctx, "ip", e.From)
	if err != nil {
		s.h.Log.Info("could not look up the address of an announced office", "name", e.Name, "err", err)
	}
	return slices.ContainsFunc(found, func(a netip.Addr) bool { return a.Unmap() == address })
}

// Explain returns why an announcement has not admitted a waiting request, or "" if its name was not announced. A stored request
// does not name the transport, and the list of requests must not wait for DNS.
func (s *Service) Explain(p *domain.Pending) string {
	e, ok := s.find(p.Name)
	if !ok {
		return ""
	}
	if obstacle := s.obstacle(e, p.Key, p.Node); obstacle != nil {
		return obstacle.String()
	}
	if announced, err := netip.ParseAddr(e.From); err == nil && passwords.ClientNetwork(announced).String() != p.From {
		return phrase.New("This office was announced from %s, but the request came from %s.", e.From, p.From).String()
	}
	if !e.IsWaived {
		return phrase.New("This office was announced, and joins once its code is confirmed.").String()
	}
	return phrase.New("This office was announced from %s. A request waits if that is not exactly its address, "+
		"or if it came through HTTPS because UDP is blocked.", e.From).String()
}
