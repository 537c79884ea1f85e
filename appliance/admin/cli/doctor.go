package cli

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/core/resolver"
	"posthouse/appliance/mailflow/reputation/dnsbl"
	"posthouse/appliance/monitor/doctor"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// packagedRspamd is the address of the rspamd that /etc/rspamd configures. The DNS servers of any other are unknown.
const packagedRspamd = "127.0.0.1:11333"

func (a *app) doctor() *cobra.Command {
	outside, at := "", ""
	c := a.listing(&cobra.Command{Use: "doctor", Short: "Check ports, DNS, the clock, outgoing mail, memory and the disk",
		Long: `Checks the environment that this office depends on. Prints one line per check, with the
next step for each failure, and exits with 1 if any check fails. The command also works
before the office has joined a company. A note names the offices whose mail has no copy
on another machine; it does not change the exit code.

To test outgoing mail, the command connects to an external mail server, waits for the
greeting and disconnects. Incoming connections are tested every night by another office.
If an office does not respond, the command distinguishes a blocked UDP port from a wrong
address. Before this office has joined, use --at to specify the office to test.

While the spam filter or reputation monitoring is on, the command also checks that DNS
blocklists answer this office's queries.`,
		Example: "  posthouse doctor\n  posthouse doctor --at hq.company.com", Args: usage(cobra.NoArgs),
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := a.load()
			if err != nil {
				return err
			}
			names := resolver.Client{Servers: []string{cfg.Resolver}}
			if cfg.Resolver == "" {
				if names, err = resolver.NewSystemClient(); err != nil {
					return &ExitError{exConfig, err}
				}
			}
			machine := environment.System(cfg.Resolver, nil)
			d := doctor.Deps{Config: cfg, Resolver: names, Dial: machine.Dial, IsGateway: true, TestDomain: outside,
				SystemResolver: machine.Resolver, Root: os.DirFS("/")}
			if at != "" {
				offices, https := join.ParseAddresses(at)
				d.Offices, d.HTTPSPort = offices, https.Port
			}
			if addrs, err := net.InterfaceAddrs(); err == nil {
				for _, x := range addrs {
					if p, err := netip.ParsePrefix(x.String()); err == nil {
						d.LocalAddrs = append(d.LocalAddrs, p.Addr())
					}
				}
			}
			d.SourceAddr = machine.SourceAddr
			node := api.NewSocketClient(cfg.ControlSocket)
			s, err := api.Status.Call(c.Context(), node)
			if d.IsRunning = err == nil; d.IsRunning {
				self := ""
				for _, m := range s.Members {
					if m.Path == "self" {
						self, d.IsGateway, d.Reachability = m.Name, m.MX, m.Reachability
					} else if m.Reachability != nil && m.Reachability.Mail == "yes" {
						d.HasOtherMX = true
					}
					// An office behind a NAT router responds only to hosts that it has contacted.
					if at == "" && m.State == string(mesh.Unreachable) && m.Path == "none" && (m.Reachability == nil || m.Reachability.Join != "no") {
						d.Offices = append(d.Offices, net.JoinHostPort(m.Host, cmp.Or(m.MeshPort, join.DefaultPort)))
					}
				}
				d.HasOtherOffices, d.Alerts = len(s.Members) > 1, s.Conditions
				for _, alert := range s.Conditions {
					if alert.Name == alerts.ListenerPortUnavailable && alert.Office == "" {
						d.PortAlerts = append(d.PortAlerts, doctor.Finding{Text: alert.Text, NextStep: alert.NextStep})
					}
					if alert.Name == alerts.Tunneled && alert.Office == "" {
						d.Tunnels = append(d.Tunnels, alert.Text+" "+alert.NextStep)
					}
					if alert.Name == alerts.ClockDiffers {
						d.ClockAlert = doctor.Finding{Text: alert.Text, NextStep: alert.NextStep}
					}
				}
				if filter, err := api.Filter.Call(c.Context(), node); err == nil {
					rspamd, err := netip.ParseAddrPort(filter.Rspamd)
					d.NeedsClamAV = filter.State != "off" && (err != nil || rspamd.Addr().IsLoopback())
					if d.NeedsClamAV && filter.Rspamd == packagedRspamd {
						d.FilterResolver = func(server string) dnsbl.Resolver { return environment.System(server, nil).Resolver }
					}
				}
				if r, err := api.CheckReputation.Call(c.Context(), node, apitypes.ReputationCheck{Office: self}); err == nil { // it may be off
					d.Reputation = r.Gateways
				}
				if settings, err := api.Settings.Call(c.Context(), node); err == nil {
					d.InternalRecord, d.OptionalAddresses = settings.LocalDNS, optionalPorts(cfg, settings)
					if host, port, err := domain.ParseSmarthost(settings.Smarthost); err == nil && settings.Smarthost != "" {
						d.Smarthost = net.JoinHostPort(host, fmt.Sprint(cmp.Or(int(port), cfg.SMTPOutPort)))
					}
				}
			}
			found := doctor.Run(c.Context(), d)
			wrong := false
			for _, f := range found {
				wrong = wrong || !f.OK
				if !a.json {
					word := "error"
					if f.IsNotice {
						word = "note"
					} else if f.OK {
						word = "ok"
					}
					fmt.Fprintln(a.Out, printable(strings.TrimSpace(fmt.Sprintf("%-5s  %-12s  %s %s", word, f.Check, f.Text, f.NextStep))))
				}
			}
			if a.json {
				if err := a.print(found, "", nil); err != nil {
					return err
				}
			}
			if wrong {
				return &ExitError{1, errors.New("one or more checks failed")}
			}
			return nil
		}})
	c.Flags().StringVar(&at, "at", "", "office to test the connection to, as host or host:port (as for posthouse join)")
	c.Flags().StringVar(&outside, "test-domain", "gmail.com", "domain whose mail server is used to test outgoing mail")
	return c
}

// optionalPorts returns the listen addresses of the optional protocols that are turned on.
func optionalPorts(cfg *config.Config, s apitypes.Settings) (addresses []string) {
	if s.POP3 {
		addresses = append(addresses, cfg.Listen.POP3S)
	}
	if s.LDAPAddressBook {
		addresses = append(addresses, cfg.Listen.LDAPS)
	}
	return addresses
}
