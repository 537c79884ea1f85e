package membership

import (
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// IsCandidate reports whether a node may become the master.
func (cl *Cluster) IsCandidate(id mesh.NodeID) bool {
	x, ok := cl.state.Node(id)
	return ok && x.Candidate()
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
	var names []string
	for _, x := range ms.cl.state.Members() {
		if x.Candidate() {
			names = append(names, x.Name)
		}
	}
	return apitypes.Errorf(apitypes.Denied, "node.plain", "%s is a branch-only office: company-wide changes cannot be made here.",
		ms.cl.Config.Name).
		WithNext("Make the change at %s: open %s, or run the same command there.", strings.Join(names, " or "),
			strings.Join(ms.consoleURLs(), " or "))
}

// consoleURLs returns the URLs of the candidates' admin consoles.
func (ms *Members) consoleURLs() (urls []string) {
	for _, x := range ms.cl.state.Members() {
		if at := ms.ConsoleURL(x); at != "" && x.Candidate() {
			urls = append(urls, at)
		}
	}
	return urls
}

// CandidateURL implements ui.Deps.CandidateURL. It returns the console URL of an online candidate, preferably the
// master, or "".
func (ms *Members) CandidateURL() (at string) {
	for _, x := range ms.cl.state.Members() {
		if p := ms.ConsoleURL(x); x.Candidate() && ms.cl.Peers.IsOnline(x.ID) && (at == "" || x.ID == ms.cl.Peers.View.Load().Master) {
			at = p
		}
	}
	return at
}

// BranchURL implements ui.Deps.BranchURL.
func (ms *Members) BranchURL(name string) string {
	for _, x := range ms.cl.state.Members() {
		if x.Name == name && !x.Candidate() {
			return ms.ConsoleURL(x)
		}
	}
	return ""
}

// BranchOnlyName implements ui.Deps.BranchOnlyName.
func (ms *Members) BranchOnlyName(id mesh.NodeID) string {
	if x, ok := ms.cl.state.Node(id); ok && !x.Candidate() {
		return x.Name
	}
	return ""
}

// ConsoleURL returns the URL of an office's admin console, or "" if it has no host name.
func (ms *Members) ConsoleURL(x *domain.Node) string {
	cl, port := ms.cl, ""
	if x.Host == "" {
		return ""
	}
	if _, p, ok := strings.Cut(cl.Config.Listen.HTTPS, ":"); ok && cl.Config.Listen.HTTPS != config.Off {
		if i := strings.LastIndexByte(p, ':'); i >= 0 { // an IPv6 address
			p = p[i+1:]
		}
		if p != "443" {
			port = ":" + p // a company's offices usually use the same port
		}
	}
	return "https://" + x.Host + port + "/"
}
