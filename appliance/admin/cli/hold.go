package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func (a *app) legalHold() *cobra.Command {
	c := &cobra.Command{Use: "hold", Short: "Put mailboxes on legal hold",
		Long: `A legal hold copies a mailbox into the archive, with its recoverable mail, drafts, calendars
and contacts, and adds what is new every night. It outlasts the user's deletion, and the
user is not told. Nothing in the archive expires while a hold exists. To hold a message in
the queue instead, see posthouse queue hold.`,
		Example: `  posthouse hold add anna@company.com --note case-2027-14
  posthouse archive export anna.zip --user anna@company.com`}
	c.AddCommand(a.addLegalHold(), a.listLegalHolds(), a.removeLegalHold())
	return c
}

func (a *app) addLegalHold() *cobra.Command {
	var r apitypes.HoldRequest
	c := a.asks(a.listing(&cobra.Command{Use: "add USER", Short: "Put a user or shared mailbox on legal hold", Args: usage(cobra.ExactArgs(1)),
		Long: `Puts a mailbox on legal hold, also that of a deleted user who can still be restored. Every
office must run version 1.6 or later, and the archive must include internal mail. The hold
is pending until the mailbox's home has copied it.`,
		Example: `  posthouse hold add anna@company.com --note case-2027-14
  posthouse hold add anna@company.com --turn-on-archive`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			r.User = args[0]
			if err := api.AddHold.Do(c.Context(), n, r); err != nil {
				return err
			}
			return a.printLegalHolds(c.Context(), n, apitypes.HoldQuery{CopyNow: true})
		})}))
	c.Flags().StringVar(&r.Note, "note", "", "a reference, such as the number of the case")
	c.Flags().BoolVar(&r.TurnsOnArchive, "turn-on-archive", false, "also turn on the archive for all mail, if necessary")
	return c
}

func (a *app) listLegalHolds() *cobra.Command {
	var q apitypes.HoldQuery
	c := a.listing(&cobra.Command{Use: "list", Short: "List the legal holds and their state", Args: usage(cobra.NoArgs),
		Long: `Lists the legal holds. The state of each is one of these:

  pending     the home is copying the mailbox, or has not responded
  active      the home has confirmed a complete copy
  incomplete  the last copy has failed, or has skipped damaged messages
  closed      the user is deleted, and the mailbox no longer exists`,
		Example: `  posthouse hold list
  posthouse hold list --copy-now --json`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error { return a.printLegalHolds(c.Context(), n, q) })})
	c.Flags().BoolVar(&q.CopyNow, "copy-now", false, "copy what is new in the held mailboxes now, instead of at night")
	return c
}

func (a *app) printLegalHolds(ctx context.Context, n *api.Client, q apitypes.HoldQuery) error {
	list, err := api.Holds.Call(ctx, n, q)
	if err != nil {
		return err
	}
	if len(list.Holds) == 0 && !a.json {
		fmt.Fprintln(a.Out, "No mailbox is on legal hold.")
		return nil
	}

	if err := a.print(list, "USER OFFICE SINCE STATE ITEMS LAST-COPY NOTE", func(add func(...any)) {
		for _, h := range list.Holds {
			name, copied := h.Address, "-"
			if h.User != h.Address {
				name += " (" + h.User + ")"
			}
			if !h.CopiedAt.IsZero() {
				copied = h.CopiedAt.Local().Format("2006-01-02 15:04")
			}
			add(name, dash(h.Home), h.Since.Local().Format("2006-01-02"), h.State, h.Items, copied, dash(h.Note))
		}
	}); err != nil || a.json {
		return err
	}

	for _, h := range list.Holds {
		if h.Problem != "" {
			fmt.Fprintln(a.Err, printable(h.Address+": "+h.Problem))
		}
	}
	if len(list.Unreachable) > 0 {
		fmt.Fprintf(a.Err, "No response from %s.\n", apitypes.FormatList(list.Unreachable))
	}
	fmt.Fprintln(a.Out, "Nothing in the archive expires while a legal hold exists.")
	return nil
}

func (a *app) removeLegalHold() *cobra.Command {
	return a.asks(a.listing(&cobra.Command{Use: "remove USER", Short: "End a legal hold", Args: usage(cobra.ExactArgs(1)),
		Long: `Ends a legal hold. What it has copied stays in the archive until it expires. After the last
hold, the archive's retention period applies again; the confirmation says how much that deletes.`,
		Example: `  posthouse hold remove anna@company.com`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			if err := api.EndHold.Do(c.Context(), n, args[0]); err != nil {
				return err
			}
			return a.printLegalHolds(c.Context(), n, apitypes.HoldQuery{})
		})}))
}
