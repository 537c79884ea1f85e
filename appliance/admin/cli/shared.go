package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

var sharedMailboxes = resourceKind[apitypes.SharedMailbox]{"shared", "shared mailboxes", api.SharedMailboxes.Call,
	"ADDRESS NAME HOME MEMBERS READERS", func(x apitypes.SharedMailbox) []any {
		readers := list(x.Readers)
		if x.ReadableByAll {
			readers = list{"everyone"}
		}
		return []any{x.Address, dash(x.Name), x.Home, list(x.Members), readers}
	}}

// shared manages shared mailboxes.
func (a *app) shared() *cobra.Command {
	c := &cobra.Command{Use: "shared", Short: "Manage shared mailboxes, such as info@",
		Long: `A shared mailbox lets several users handle the mail for one address. The users can be at
any office, and they sign in to their own accounts. The mailbox appears automatically
below their own folders in the webmail, and as Shared/NAME in mail clients. All members
see which messages have been read or replied to. Members can send from the shared address,
and copies are saved in the shared mailbox's Sent folder.`,
		Example: `  posthouse shared list
  posthouse shared add info@company.com --member anna,petr,sales`}
	show := withHelp(sharedMailboxes.show(a),
		"Shows a shared mailbox's details. You can omit the domain from the address.",
		`  posthouse shared show info`)
	show.Short = "Show shared mailbox details"
	c.AddCommand(withHelp(sharedMailboxes.list(a),
		`Lists the shared mailboxes with their members and readers. Members can manage the mail and
send from the shared address. Readers can only read the mail.`,
		`  posthouse shared list --json`),
		show)
	var (
		r               apitypes.SharedMailboxChange
		name, home      string
		members, reader []string
		everybody       bool
	)
	flags := func(c *cobra.Command) *cobra.Command {
		c.Flags().StringVar(&name, "name", "", "display name, such as \"Information\"")
		c.Flags().StringSliceVar(&members, "member", nil, "complete list of users and groups that can read, edit and send from the mailbox")
		c.Flags().StringSliceVar(&reader, "reader", nil, "complete list of users and groups with read-only access; \"\" for none")
		c.Flags().BoolVar(&everybody, "readable-by-all", false, "give everyone in the company read access, like a public folder")
		return c
	}
	// change reads the flags.
	change := func(c *cobra.Command, address string) error {
		r.Address = address
		for _, all := range [][]string{members, reader} {
			for i := range all {
				if err := a.complete(c, &all[i]); err != nil {
					return err
				}
			}
		}
		r.Name, r.Home, r.ReadableByAll = ifSet(c, "name", name), ifSet(c, "office", home), ifSet(c, "readable-by-all", everybody)
		r.Members, r.Readers = ifSet(c, "member", members), ifSet(c, "reader", reader)
		return nil
	}
	add := flags(&cobra.Command{Use: "add ADDRESS", Short: "Add a shared mailbox, or make one from a group or a former user",
		Long: `Creates a shared mailbox. The address can be new or already in use.

If the address is a group or an alias, the shared mailbox replaces it, and its recipients
become members.

If the address belongs to a user who has left the company, that user's mailbox becomes the
shared mailbox. Sign-in to the user's account is disabled.`,
		Example: "  posthouse shared add info@company.com --member anna,petr,sales",
		Args:    usage(cobra.ExactArgs(1)), RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			if err := change(c, args[0]); err != nil {
				return err
			}
			x, err := api.CreateSharedMailbox.Call(c.Context(), n, r)
			if err == nil {
				a.showShared(x)
			}
			return err
		})})
	add.Flags().StringVar(&home, "office", "", "home office, which hosts the mailbox (default: this office)")
	set := flags(&cobra.Command{Use: "set ADDRESS", Short: "Change a shared mailbox's name, members or readers",
		Long: `Changes the specified settings of a shared mailbox and leaves the others unchanged.
Removed members lose access immediately, even in mail clients that are already connected.`,
		Example: "  posthouse shared set info --name Information --reader sales",
		Args:    usage(cobra.ExactArgs(1)), RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			if err := change(c, args[0]); err != nil {
				return err
			}
			x, err := api.ChangeSharedMailbox.Call(c.Context(), n, r)
			if err == nil {
				a.showShared(x)
			}
			return err
		})})
	c.AddCommand(a.asks(add), set, a.sharedMembers())
	c.AddCommand(a.asks(withHelp(a.remove("ADDRESS", "Delete a shared mailbox (can be undone for 30 days)",
		"Deleted %[1]s.\nTo undo this within 30 days: posthouse user restore %[1]s\n", api.DeleteUser.Do),
		`Deletes a shared mailbox and its mail. To undo this within 30 days, run
posthouse user restore.`,
		`  posthouse shared remove info@company.com`)))
	return c
}

// showShared prints a shared mailbox after a change.
func (a *app) showShared(x apitypes.SharedMailbox) {
	members, readers := list(x.Members).String(), list(x.Readers).String()
	if x.ReadableByAll {
		readers = "everyone"
	}
	fmt.Fprintf(a.Out, "%s is a shared mailbox at %s.\nMembers: %s\nReaders: %s\n", x.Address, x.Home, members, readers)
	if len(x.Members) == 0 {
		fmt.Fprintf(a.Out, "The mailbox has no members yet, so no one can reply. To add a member: posthouse shared member add %s ADDRESS\n",
			x.Address)
		return
	}
	fmt.Fprint(a.Out, "The mailbox appears in these users' webmail, and under Shared in mail clients.\n")
}
