package appliance

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"time"

	"posthouse/appliance/admin/setup"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/monitor/status"
)

// ApplySavedHost returns cfg with the host name that was entered during initial setup. It returns
// cfg unchanged if the configuration file sets a host name or none was saved.
func ApplySavedHost(cfg *config.Config, env environment.Environment) *config.Config {
	k := newKeeper(env.Files, cfg.DataDir)
	if cfg.HasExplicitHost() || k.Open(env.Random) != nil || k.Get().Host == "" {
		return cfg // what is wrong with the record, Run says
	}
	return cfg.WithHost(k.Get().Host)
}

// firstSetup is what a node shows in a browser while it belongs to no mesh.
type firstSetup struct {
	n      *Node
	Access *setup.Access
	pages  *setup.Wizard
}

func newFirstSetup(n *Node) (f *firstSetup, err error) {
	f = &firstSetup{n: n}
	if f.Access, err = setup.NewAccess(n.env.Random); err != nil {
		return nil, err
	}
	d := setup.Deps{Node: struct {
		*status.Monitor
		*members
	}{n.status, n.members}, Access: f.Access, IsMember: func() bool { return n.record.Get().Member }, CheckReady: n.life.CheckReady,
		Host:       n.cfg.Host,
		CancelJoin: n.members.CancelJoin, Log: n.logger("setup"),
		DNSRecords: n.sending.FirstRecords, DisplayName: n.state.OfficeCalled}
	if !n.cfg.HasExplicitHost() {
		d.SetHost = f.renameHost
	}
	f.pages, err = setup.New(d)
	return f, err
}

// setupPart is the first set-up in a browser.
func setupPart(n *Node) Part {
	h := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { n.setup.pages.Handler().ServeHTTP(w, r) })
	return Part{
		Name:           "setup",
		PublicHandlers: map[string]http.Handler{setup.Path: h, setup.Path + "/": h},
		Run: []func(context.Context) error{func(context.Context) error {
			if page := n.setup.page(); page != "" {
				n.logger("setup").Info("this node is not set up yet: open the setup page in a browser", "page", page, "code", n.setup.Access.Code)
			}
			return nil
		}},
	}
}

// page is where the first set-up is done, "" if it is done or has no page.
func (f *firstSetup) page() string {
	n := f.n
	if n.record.Get().Member || n.cfg.Listen.HTTPS == config.Off {
		return ""
	}
	host := n.cfg.Host // which the DNS may not know yet
	if at, err := netip.ParseAddrPort(n.cfg.Listen.HTTPS); err == nil && !at.Addr().IsUnspecified() {
		host = at.Addr().String()
	} else if at, err := n.env.SourceAddr(documented[0]); err == nil && at.IsGlobalUnicast() {
		host = at.String()
	}
	if port := portOf(n.cfg.Listen.HTTPS, 443); port != 443 {
		host = fmt.Sprintf("%s:%d", host, port)
	}
	return "https://" + host + "/"
}

// answerFirst is how long a browser has to fetch the page that says that the node starts again, with
// its styles.
const answerFirst = time.Second

// renameHost gives this machine another name, under which the node starts again.
func (f *firstSetup) renameHost(host string) error {
	n := f.n
	if err := n.life.CheckStarted(); err != nil {
		return err
	}
	for _, p := range n.cfg.WithHost(host).Validate() {
		if p.Key == "host" || p.Key == "name" {
			return apitypes.Errorf(apitypes.Usage, "node.host", "%q is not a valid host name. Enter a fully qualified name such as hq.company.com.",
				host)
		}
	}
	if err := n.record.Update(func(r *record) { r.Host = host }); err != nil {
		return err
	}
	n.life.Running.Go("rename", func(ctx context.Context) error {
		select {
		case <-time.After(answerFirst):
			n.life.Running.Fail(&RestartError{access: f.Access})
		case <-ctx.Done():
		}
		return nil
	})
	return nil
}
