package membership

import (
	"net"
	"slices"
	"strings"

	"posthouse/appliance/cluster/maintenance"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/appliance/core/knownhosts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// IsCandidate reports whether a node may become the master.
func (cl *Cluster) IsCandidate(id mesh.NodeID) bool {
	x, ok := cl.state.Node(id)
	return ok && x.Candidate()
}

func (cl *Cluster) candidates() []*domain.Node {
	return slices.DeleteFunc(cl.state.Members(), func(x *domain.Node) bool { return !x.Candidate() })
}

// OtherCandidates returns the reachable candidates besides this node.
func (cl *Cluster) OtherCandidates() []*domain.Node {
	return slices.DeleteFunc(cl.candidates(), func(x *domain.Node) bool { return x.ID == cl.id() || !cl.Peers.IsReachable(x.ID) })
}

// CheckCanAdminister returns an error that names the candidates if this is a branch-only office.
func (cl *Cluster) CheckCanAdminister() error {
	x, known := cl.state.Node(cl.id())
	if !known || !x.Member() || x.Candidate() {
		return nil
	}
	return cl.Members.branchOnlyError()
}

func (ms *Members) branchOnlyError() error {
	var names, urls []string
	for _, x := range ms.cl.candidates() {
		names = append(names, x.Name)
		if at := ms.ConsoleURL(x); at != "" {
			urls = append(urls, at)
		}
	}
	err := apitypes.Errorf(apitypes.Denied, "node.plain", "%s is a branch-only office: company-wide changes cannot be made here.",
		ms.cl.Config.Name)
	next := phrase.New("Make the change at %s: open %s, or run the same command there.",
		strings.Join(names, " or "), strings.Join(urls, " or "))
	if len(names) > 0 && len(ms.cl.OtherCandidates()) == 0 {
		next = phrase.New("%v If %s is permanently lost, run here as root: posthouse recover %s.", next, names[0], names[0])
	}
	return err.WithNext("%v", next)
}

// DisplayName returns the display name of the named office, or name itself if it has none.
func (ms *Members) DisplayName(name string) string { return ms.cl.state.OfficeDisplayName(name) }

// IsInMaintenance reports whether this office has been drained.
func (ms *Members) IsInMaintenance() bool { return maintenance.IsOn(ms.cl.state, ms.cl.id()) }

// CandidateURL returns the console URL of an online candidate whose host name resolves, preferably the master, or "".
func (ms *Members) CandidateURL() (at string) {
	for _, x := range ms.cl.candidates() {
		isUsable := ms.cl.Peers.IsOnline(x.ID) && knownhosts.Resolves(ms.cl.Host, x.Host)
		if isUsable && (at == "" || x.ID == ms.cl.Peers.View.Load().Master) {
			at = ms.ConsoleURL(x)
		}
	}
	return at
}

// BranchURL returns the console URL of the named office if it is branch-only, and "" otherwise.
func (ms *Members) BranchURL(name string) string {
	for _, x := range ms.cl.state.Members() {
		if x.Name == name && !x.Candidate() {
			return ms.ConsoleURL(x)
		}
	}
	return ""
}

// BranchOnlyName returns the name of an office if it is branch-only, and "" otherwise.
func (ms *Members) BranchOnlyName(id mesh.NodeID) string {
	if x, ok := ms.cl.state.Node(id); ok && !x.Candidate() {
		return x.Name
	}
	return ""
}

// ConsoleURL returns the URL of an office's admin console, or "" if it has no host name.
func (ms *Members) ConsoleURL(x *domain.Node) string {
	if x.Host == "" {
		return ""
	}
	if _, port, err := net.SplitHostPort(ms.cl.Config.Listen.HTTPS); err == nil && port != "443" {
		return "https://" + x.Host + ":" + port + "/" // a company's offices usually use the same port
	}
	return "https://" + x.Host + "/"
}
