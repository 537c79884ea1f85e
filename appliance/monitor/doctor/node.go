package doctor

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"strconv"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/cryptdir"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// packagedRspamd is the address of the rspamd that /etc/rspamd configures. The DNS servers of any other are unknown.
const packagedRspamd = "127.0.0.1:11333"

// nodeState is what the running node reports.
type nodeState struct {
	isRunning bool
	isMember  bool
	self      string // the name of this office
	diskLock  error  // why the office is locked, or nil
	// isBranch reports whether this office is branch-only.
	isBranch bool
	// internet is empty unless the node belongs to a company.
	internet apitypes.Internet
	// isGateway reports whether the node sends mail to the Internet itself. One that is not running is assumed to.
	isGateway bool
	// reachability is the result of the last test from the Internet, or nil if no other office has run that test.
	reachability    *apitypes.Reachability
	hasOtherOffices bool
	// hasOtherMX reports whether another office accepts mail from the Internet.
	hasOtherMX bool
	// unreachable lists, as host:port, the offices that should respond to this one but do not.
	unreachable []string
	conditions  []alerts.Condition

	// needsClamAV reports whether the mail filter is on and scans for viruses on this machine.
	needsClamAV bool
	// usesPackagedRspamd reports whether the filter is on and uses the rspamd that is configured under Deps.Root.
	usesPackagedRspamd bool
	// gateways holds this office's current results, if reputation monitoring is on.
	gateways []apitypes.GatewayReputation

	// smarthost is the smart host (host:port) for outgoing mail, if any.
	smarthost string
	// internalRecord is the record that this office's local DNS server should have, or nil if it is unknown.
	internalRecord *apitypes.LocalDNSRecord
	// servers holds the ports for mail clients.
	servers apitypes.MailServers
	// optionalAddresses lists the listen addresses of the optional protocols that the company has turned on.
	optionalAddresses []string
}

// readNode asks the node for its state. A request that fails leaves its fields empty.
func readNode(ctx context.Context, node *api.Client, cfg *config.Config) nodeState {
	s := nodeState{isGateway: true}
	status, err := api.Status.Call(ctx, node)
	if err != nil {
		s.diskLock = cryptdir.AsLocked(err)
		return s
	}
	s.isRunning = true
	s.isMember = status.AppliedIndex > 0
	s.conditions = status.Conditions
	s.self = s.readMembers(status.Members)
	if internet, err := api.Internet.Call(ctx, node, apitypes.InternetRequest{}); err == nil {
		s.internet = internet
		s.isGateway = internet.IsGateway
	}
	if settings, err := api.Settings.Call(ctx, node); err == nil {
		s.readSettings(settings, cfg)
	}
	return s
}

// readFilter asks the node about the spam filter, and has it query the blocklists.
func (s *nodeState) readFilter(ctx context.Context, node *api.Client) {
	if !s.isRunning {
		return
	}

	if filter, err := api.Filter.Call(ctx, node); err == nil {
		rspamd, err := netip.ParseAddrPort(filter.Rspamd)
		isOnHere := filter.State != "off" && (err != nil || rspamd.Addr().IsLoopback())
		isSpamOnly := filter.Scanners != nil && filter.Scanners.State == apitypes.ScannersSpamOnly
		s.needsClamAV = isOnHere && !isSpamOnly
		s.usesPackagedRspamd = isOnHere && filter.Rspamd == packagedRspamd
	}
	if r, err := api.CheckReputation.Call(ctx, node, apitypes.ReputationCheck{Office: s.self}); err == nil { // it may be off
		s.gateways = r.Gateways
	}
}

// readMembers returns the name of this office.
func (s *nodeState) readMembers(members []apitypes.Member) (self string) {
	s.hasOtherOffices = len(members) > 1
	for _, m := range members {
		if m.Path == "self" {
			self = m.Name
			s.isBranch = !m.Candidate
			s.isGateway = m.MX
			s.reachability = m.Reachability
		} else if m.Reachability != nil && m.Reachability.Mail == "yes" {
			s.hasOtherMX = true
		}
		// An office behind a NAT router responds only to hosts that it has contacted.
		isBehindNAT := m.Reachability != nil && m.Reachability.Join == "no"
		if m.State == string(mesh.Unreachable) && m.Path == "none" && !isBehindNAT {
			s.unreachable = append(s.unreachable, net.JoinHostPort(m.Host, cmp.Or(m.MeshPort, join.DefaultPort)))
		}
	}
	return self
}

func (s *nodeState) readSettings(settings apitypes.Settings, cfg *config.Config) {
	s.internalRecord = settings.LocalDNS
	s.servers = settings.MailServers
	if settings.POP3 {
		s.optionalAddresses = append(s.optionalAddresses, cfg.Listen.POP3S)
	}
	if settings.LDAPAddressBook {
		s.optionalAddresses = append(s.optionalAddresses, cfg.Listen.LDAPS)
	}
	if host, port, err := domain.ParseSmarthost(settings.Smarthost); err == nil && settings.Smarthost != "" {
		s.smarthost = net.JoinHostPort(host, strconv.Itoa(cmp.Or(int(port), cfg.SMTPOutPort)))
	}
}

// ownAlerts returns the alerts with the given name that this office has detected itself.
func (s *nodeState) ownAlerts(name string) (out []alerts.Condition) {
	for _, c := range s.conditions {
		if c.Name == name && c.Office == "" {
			out = append(out, c)
		}
	}
	return out
}
