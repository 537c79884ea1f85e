package appliance

import (
	"context"
	"net/netip"
	"path/filepath"

	"posthouse/appliance/mailflow/archiving"
	"posthouse/appliance/mailflow/callout"
	"posthouse/appliance/mailflow/filtering"
	"posthouse/appliance/mailflow/queueadmin"
	"posthouse/appliance/mailflow/tracking"
	"posthouse/mesh"
	"posthouse/transport"
)

// historyPart remembers what happened lately, at this office and as all offices know it.
func historyPart(n *Node) Part {
	return n.history.Part(historyDeps(n))
}

func historyDeps(n *Node) tracking.Deps {
	return tracking.Deps{Company: n.company(), Offices: offices{n}, Store: store{n},
		ListQueued: n.queueAdmin.ListAll, ListQuarantined: n.queueAdmin.ListQuarantined}
}

// newFilter has mail from outside, and to there, checked.
func newFilter(n *Node) *filtering.Filter {
	return filtering.New(filtering.Deps{Company: n.company(), Offices: offices{n}, Store: store{n},
		RspamdAddr: n.cfg.Rspamd, FileExists: n.env.IsInstalled, Host: n.cfg.Host, Dial: n.env.Dial, IsOwnHost: n.ourHost,
		Alerts: n.alerts,
		Log:    n.logger("filter"),
		ReportState: func(state string) error {
			if n.env.IsInstalled == nil || !n.env.IsInstalled("/usr/lib/posthouse/control-clamav") {
				return nil // not installed from the package
			}
			return n.env.Files.Write(filepath.Join(filepath.Dir(n.cfg.ControlSocket), "filter-state"), []byte(state+"\n"), 0o600)
		},
		CountExternal: func(env *transport.Envelope, rcpts []transport.Recipient) int {
			l := n.lookup
			return l.outside(l.Routing().Decide(env, rcpts))
		},
		OnReject: func(env *transport.Envelope, rcpts []transport.Recipient, body transport.Body, why *transport.Fault) {
			n.history.Add(tracking.RejectedMessageStep(env, rcpts, body, why))
		},
		TrainRemote: func(ctx context.Context, office mesh.NodeID, body []byte) error {
			_, err := n.ask(ctx, office, call{Method: callLearn, Body: body})
			return err
		}})
}

func newQueueAdmin(n *Node) *queueadmin.Manager {
	return queueadmin.New(n.company(), offices{n}, store{n}, n.now, n.logger("filter"))
}

func newCallout(n *Node) *callout.Callout {
	return &callout.Callout{Host: n.cfg.Host, Dial: n.env.DialSearch,
		LookupHost: func(ctx context.Context, host string) ([]netip.Addr, error) {
			return n.env.SearchResolver.LookupNetIP(ctx, "ip", host)
		}}
}

func newHistory(n *Node) *tracking.History { return tracking.New(n.now) }

func archivePart(n *Node) Part {
	return archiving.New(archiving.Deps{Company: n.company(), Offices: offices{n}, Store: store{n},
		Disk: n.env.Disk, DataDir: n.cfg.DataDir, Alerts: n.alerts, Now: n.now,
		Log: n.logger("archive")}).Part(n.confirmations.ChangeArchive)
}

func newLookup(n *Node) lookup { return lookup{n} }

func newCarriers(n *Node) carriers { return carriers{n} }

func newDomains(n *Node) domains { return domains{n} }
