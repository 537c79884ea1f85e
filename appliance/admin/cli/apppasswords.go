package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// appPassword returns the command "user app-password".
func (a *app) appPassword() *cobra.Command {
	c := &cobra.Command{Use: "app-password", Short: "Manage a user's passwords for mail and calendar clients",
		Long: `An app password opens IMAP, POP3, SMTP, CalDAV, CardDAV, ActiveSync and LDAP for one
device or program, but never the web pages. A user can have 20, and manages them under
Settings > Security.`,
		Example: "  posthouse user app-password list eva"}
	c.AddCommand(a.addAppPassword(), a.listAppPasswords(), a.revokeAppPassword())
	return c
}

// onUser is like on for a command whose first argument is an address, which may lack the domain.
func (a *app) onUser(f func(c *cobra.Command, n *api.Client, args []string) error) func(*cobra.Command, []string) error {
	return a.on(func(c *cobra.Command, n *api.Client, args []string) error {
		if err := a.complete(c, &args[0]); err != nil {
			return err
		}
		return f(c, n, args)
	})
}

func (a *app) addAppPassword() *cobra.Command {
	return a.listing(&cobra.Command{Use: "add ADDRESS NAME", Short: "Create an app password and print it once",
		Long: `Creates an app password for the device or program NAME and prints it. It cannot be shown
again. The user receives a message that names you as its creator.`,
		Example: "  posthouse user app-password add eva iPhone",
		Args:    usage(cobra.ExactArgs(2)), RunE: a.onUser(func(c *cobra.Command, n *api.Client, args []string) error {
			p, err := api.CreateAppPassword.Call(c.Context(), n, apitypes.AppPasswordRequest{Address: args[0], Name: args[1]})
			if err != nil {
				return err
			}
			if !p.IsUserNotified {
				fmt.Fprintf(a.Err, "The message to %s could not be sent. Tell the user about the new app password.\n", p.Address)
			}
			return a.report(p, "Created the app password \"%s\". It is shown only once.\nUser name: %s\nPassword:  %s\n",
				printable(p.Name), p.Address, p.Password)
		})})
}

func (a *app) listAppPasswords() *cobra.Command {
	const layout = "2006-01-02 15:04"
	return a.listing(&cobra.Command{Use: "list ADDRESS", Short: "List a user's app passwords and their last use",
		Long: `Lists a user's app passwords, oldest first. For each, it shows when and from which address
it was last used, and the protocols that it has been used for.`,
		Example: "  posthouse user app-password list eva",
		Args:    usage(cobra.ExactArgs(1)), RunE: a.onUser(func(c *cobra.Command, n *api.Client, args []string) error {
			all, err := api.AppPasswords.Call(c.Context(), n, args[0])
			if err != nil {
				return err
			}
			if len(all.Unreachable) > 0 {
				fmt.Fprintf(a.Err, "No response from %s, so the last use may be out of date.\n", apitypes.FormatList(all.Unreachable))
			}
			return a.print(all, "ID NAME CREATED LAST-USED FROM PROTOCOLS", func(add func(...any)) {
				for _, p := range all.AppPasswords {
					at, from, protocols := "-", "-", "-"
					if use := p.LastUsed; use != nil {
						at, from, protocols = use.At.Local().Format(layout), dash(use.From), strings.Join(use.Protocols, ",")
					}
					add(p.ID, p.Name, p.Created.Local().Format(layout), at, from, protocols)
				}
			})
		})})
}

func (a *app) revokeAppPassword() *cobra.Command {
	var q apitypes.AppPasswordRevocation
	c := a.asks(a.listing(&cobra.Command{Use: "remove ADDRESS [NAME|ID]", Short: "Revoke an app password and end its sessions",
		Long: `Revokes one app password, by name or ID, or all of them with --all. Clients that use it
are disconnected at once at every reachable office.`,
		Example: "  posthouse user app-password remove eva iPhone\n  posthouse user app-password remove eva --all",
		Args:    usage(cobra.RangeArgs(1, 2))}))
	c.Flags().BoolVar(&q.All, "all", false, "revoke all of the user's app passwords")
	c.RunE = a.onUser(func(c *cobra.Command, n *api.Client, args []string) error {
		if q.Address = args[0]; len(args) == 2 {
			q.AppPassword = args[1]
		}
		revoked, err := api.RevokeAppPassword.Call(c.Context(), n, q)
		if err != nil {
			return err
		}
		if a.json {
			return a.print(revoked, "", nil)
		}
		if len(revoked.AppPasswords) == 0 {
			fmt.Fprintf(a.Out, "%s has no app passwords.\n", revoked.Address)
		}
		for _, p := range revoked.AppPasswords {
			fmt.Fprintf(a.Out, "Revoked the app password \"%s\" of %s.\n", printable(p.Name), revoked.Address)
		}
		return nil
	})
	return c
}
