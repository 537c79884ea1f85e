package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

// officeNeeds is what an office needs for Internet mail, and the JSON output of "office internet".
type officeNeeds struct {
	Office       string               `json:"office"`
	LocalAddress string               `json:"local_address,omitempty"`
	TCPPorts     []string             `json:"tcp_ports,omitempty"`
	UDPPort      string               `json:"udp_port,omitempty"`
	PortsError   string               `json:"ports_error,omitempty"` // why the office did not report its ports
	Records      []apitypes.DNSRecord `json:"records,omitempty"`
	Smarthost    string               `json:"smarthost,omitempty"`

	member apitypes.Member
	status apitypes.Status
}

// isExposed reports whether servers and clients on the Internet connect to the office.
func (o officeNeeds) isExposed() bool { return o.member.Candidate || o.member.MX }

func (a *app) officeInternet() *cobra.Command {
	return a.listing(&cobra.Command{Use: "internet OFFICE", Short: "Print the ports and DNS records that an office needs for Internet mail",
		Args: usage(cobra.ExactArgs(1)),
		Long: `Prints what an office needs to handle Internet mail, also while the master is down: the ports
to forward on its router, its DNS records, and a way to send. The records assume that the
ports are open. For the records that all offices share, see posthouse domain dns.`,
		Example: `  posthouse office internet plzen
  posthouse office internet hq --json`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			needs, err := loadOfficeNeeds(c.Context(), n, args[0])
			if err != nil {
				return err
			}
			if a.json {
				return a.print(needs, "", nil)
			}
			a.printOfficeNeeds(needs)
			return nil
		})})
}

func loadOfficeNeeds(ctx context.Context, n *api.Client, office string) (o officeNeeds, err error) {
	if o.status, err = api.Status.Call(ctx, n); err != nil {
		return o, err
	}
	i := slices.IndexFunc(o.status.Members, func(m apitypes.Member) bool { return strings.EqualFold(m.Name, office) })
	if i < 0 {
		return o, apitypes.Errorf(apitypes.NotFound, "node.unknown", "There is no office named %s.", office)
	}
	o.member = o.status.Members[i]
	o.Office = o.member.Name
	if !o.isExposed() {
		return o, nil
	}

	internet, err := api.Internet.Call(ctx, n, apitypes.InternetRequest{Office: o.Office})
	if err != nil { // the records of an unreachable office are still known
		o.PortsError = err.Error()
	}
	o.LocalAddress, o.TCPPorts, o.UDPPort = internet.LocalAddress, internet.TCPPorts, internet.UDPPort

	settings, err := api.Settings.Call(ctx, n)
	if err != nil {
		return o, err
	}
	o.Smarthost = settings.Smarthost

	o.Records, err = api.DomainDNS.Call(ctx, n, apitypes.DNSRequest{Office: o.Office, Check: true})
	return o, err
}

func (a *app) printOfficeNeeds(o officeNeeds) {
	if !o.isExposed() {
		a.line(o.Office + " is branch-only and needs no open port. The master candidates handle its Internet mail.")
		return
	}

	hasRelay := slices.ContainsFunc(o.status.Members, func(m apitypes.Member) bool { return m.Relay })
	if hasRelay && !o.member.Relay {
		a.line("A relay server handles the Internet mail. " + o.Office + " needs the following only to stand in for it.")
	} else {
		a.line(o.Office + " needs the following to handle Internet mail.")
	}

	a.line("")
	a.line(o.describePorts()...)
	a.line("", "2. Publish these DNS records. Each TXT record replaces the published one; add the others.")
	a.zoneFile(apitypes.GroupDNSRecords(o.Records))
	a.line("")
	a.line(o.describeWayOut()...)
	a.line("", "4. To check, run posthouse doctor at "+o.Office+", or open \"Connect to the Internet\":",
		"   https://"+o.status.Host+"/internet?office="+o.Office)
}

func (o officeNeeds) describePorts() []string {
	if o.PortsError != "" {
		return []string{"1. The ports of " + o.Office + " are unknown. " + o.PortsError,
			"   Later, run: posthouse office internet " + o.Office}
	}

	heading := fmt.Sprintf("1. On the router of %s, forward these ports to %s:", o.Office, cmp.Or(o.LocalAddress, "its machine"))
	isPublic := func(r apitypes.DNSRecord) bool { return r.Value != "" && r.Value == o.LocalAddress }
	if slices.ContainsFunc(o.Records, isPublic) {
		heading = fmt.Sprintf("1. In the firewall of %s, open these ports:", o.Office)
	}
	lines := []string{heading, fmt.Sprintf("   TCP %s and UDP %s", strings.Join(o.TCPPorts, ", "), o.UDPPort)}

	if r := o.member.Reachability; r != nil && r.Mail == "no" {
		lines = append(lines, "   Port 25 was closed at the last test. Until a test finds it open, posthouse domain dns may omit this office.")
	}
	return lines
}

func (o officeNeeds) describeWayOut() []string {
	switch {
	case !o.member.Candidate:
		return []string{"3. " + o.Office + " is branch-only, so the master candidates send its mail."}
	case o.member.Outbound == string(mesh.OutboundNone):
		return []string{"3. " + o.Office + " may not send mail to the Internet. To allow it, run:",
			"   posthouse office set " + o.Office + " --outbound master"}
	case o.Smarthost != "":
		return []string{"3. Make sure that the smart host " + o.Smarthost + " accepts mail from " + o.Office + "."}
	}
	return []string{"3. Ask the Internet provider of " + o.Office + " for a fixed address, outgoing TCP port 25 and a PTR record.",
		"   If it refuses, send through a smart host: posthouse settings set --smarthost HOST"}
}
