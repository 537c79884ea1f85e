package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// localDNS shows whether each office's users connect locally, and the entries for the offices' DNS servers.
func (a *app) localDNS() *cobra.Command {
	var server string
	c := a.listing(&cobra.Command{Use: "local-dns [OFFICE]", Short: "Show whether users connect locally, and the DNS entry for it",
		Args: usage(cobra.MaximumNArgs(1)),
		Long: `Users keep their mail during an Internet outage only if they connect to their own office
within its network. For that, each office's local DNS server needs one entry.

The command judges by the sign-ins of the last 7 days. LOCAL counts the users who connect
directly. DETOUR counts those who are at the office, but connect through another office or
the router. REMOTE counts those who have signed in only from elsewhere.

It prints the entry for each office whose users are not known to connect locally, and for
an office that you name. Remove the entry after a failover of that office.`,
		Example: `  posthouse local-dns
  posthouse local-dns plzen
  posthouse local-dns plzen --server dnsmasq > posthouse.conf`})
	c.Flags().StringVar(&server, "server", "", "print only one office's configuration for a DNS `server`: dnsmasq, unbound or windows")
	c.RunE = a.on(func(c *cobra.Command, n *api.Client, args []string) error {
		isKnown := slices.Contains([]string{"dnsmasq", "unbound", "windows"}, server)
		if server != "" && (!isKnown || len(args) == 0) {
			return &ExitError{exUsage, fmt.Errorf("usage: %s OFFICE --server dnsmasq|unbound|windows", c.CommandPath())}
		}

		use, err := api.LocalUse.Call(c.Context(), n, apitypes.LocalUseRequest{Office: strings.Join(args, "")})
		if err == nil && len(args) == 0 {
			err = a.ifPlain(c.Context(), n, "the other offices")
		}
		switch {
		case err != nil:
			return err
		case server != "" && !a.json:
			return a.printDNSConfig(use.Offices[0], server)
		}
		return a.printLocalUse(use, len(args) > 0)
	})
	return c
}

// printDNSConfig prints only the configuration lines on standard output, so that they can be saved.
func (a *app) printDNSConfig(o apitypes.OfficeLocalUse, server string) error {
	if o.Record == nil {
		return apitypes.Errorf(apitypes.Unavailable, "local-dns.unknown", "%s", explainMissingEntry(o))
	}
	for _, line := range o.Entries[server] {
		fmt.Fprintln(a.Out, printable(line))
	}
	return nil
}

func (a *app) printLocalUse(use apitypes.LocalUse, showsAllEntries bool) error {
	err := a.print(use, "OFFICE GIVEN-NAME LOCAL DETOUR REMOTE STATE", func(add func(...any)) {
		for _, o := range use.Offices {
			if o.Reason == apitypes.UseUnreachable {
				add(o.Office, dash(o.GivenName), "-", "-", "-", describeLocalUse(o))
			} else {
				add(o.Office, dash(o.GivenName), o.LocalUsers, o.DetouredUsers, o.RemoteUsers, describeLocalUse(o))
			}
		}
	})
	if err != nil || a.json {
		return err
	}

	for _, o := range use.Offices {
		isNameWaiting := o.BranchName != "" && !o.IsBranchNameInUse
		if showsAllEntries || isNameWaiting || o.State != apitypes.UseLocal {
			fmt.Fprintln(a.Out)
			for _, line := range localDNSAdvice(o) {
				fmt.Fprintln(a.Out, printable(line))
			}
		}
	}
	return nil
}

func describeLocalUse(o apitypes.OfficeLocalUse) string {
	switch o.State {
	case apitypes.UseLocal:
		return "local"
	case apitypes.UseNotLocal:
		return "not local"
	}
	return "not known yet: " + map[apitypes.LocalUseReason]string{
		apitypes.UseNoUsers:     "no users",
		apitypes.UseNoSignIns:   "no sign-in from its network",
		apitypes.UseNoAddress:   "its public address is unknown",
		apitypes.UseUnreachable: "not responding",
	}[o.Reason]
}

// localDNSAdvice returns the lines that tell how to make an office's users connect locally.
func localDNSAdvice(o apitypes.OfficeLocalUse) (lines []string) {
	if len(o.Detoured) > 0 {
		lines = append(lines, fmt.Sprintf("Users who take a detour at %s include %s.", o.Office, apitypes.FormatList(o.Detoured)))
	}
	if o.IsBranchNameInUse {
		lines = append(lines, fmt.Sprintf("The name for clients of %s, %s, is in use.", o.Office, o.BranchName))
	} else if o.BranchName != "" {
		lines = append(lines, fmt.Sprintf("The name for clients of %s, %s, is not in use yet. "+
			"It needs its public alias (posthouse domain dns) and certificates.", o.Office, o.BranchName))
	}
	if o.Record == nil {
		return append(lines, explainMissingEntry(o))
	}

	lines = append(lines, fmt.Sprintf("In the local DNS server at %s, point %s to %s:", o.Office, o.Record.Name, o.Record.Address))
	for _, config := range o.Record.ServerConfigs() {
		lines = append(lines, "  "+config.Server+":")
		for _, line := range config.Lines {
			lines = append(lines, "    "+line)
		}
	}
	if o.State == apitypes.UseNotLocal {
		lines = append(lines, fmt.Sprintf("If the entry exists, check that their clients use the name %s and that DNS server.", o.Record.Name))
	}
	return append(lines, fmt.Sprintf("After a failover of %s, remove the entry.", o.Office))
}

func explainMissingEntry(o apitypes.OfficeLocalUse) string {
	if o.LocalName == "" {
		return fmt.Sprintf("%s has no name for clients yet.", o.Office)
	}
	return fmt.Sprintf("The local address of %s is not known. In its local DNS server, point %s to the address of its machine.",
		o.Office, o.LocalName)
}
