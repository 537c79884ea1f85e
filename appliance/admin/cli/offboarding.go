package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// offboard returns the command that offboards a user.
func (a *app) offboard() *cobra.Command {
	var r apitypes.Offboarding
	var answer string
	c := a.asks(a.listing(&cobra.Command{Use: "offboard ADDRESS", Short: "Offboard a user who is leaving the company",
		Long: `Offboards a user who is leaving the company. Sign-in is disabled immediately or, with
--last-day, at the end of the user's last day. The mailbox is kept, and senders receive an
automatic reply. You can forward new mail to a colleague, give colleagues access to the
mailbox and its existing mail, or both.

To undo the offboarding, or to cancel it before the last day, run posthouse user reinstate.`,
		Example: "  posthouse user offboard karel --forward-to anna --share-with anna\n" +
			"  posthouse user offboard jana --last-day 2027-01-31 --forward-to anna\n" +
			"  posthouse user offboard karel --forward-to anna --forward-only --delete-on 2027-01-31",
		Args: usage(cobra.ExactArgs(1))}))
	a.addHandoverFlag(c)
	f := c.Flags()
	f.StringVar(&r.LastDay, "last-day", "",
		"last working day, such as 2027-01-31; changes apply at the end of that day (default: immediately)")
	f.StringVar(&r.ForwardTo, "forward-to", "",
		"forward new mail to this address; the mailbox keeps a copy unless everyone listed in --share-with receives the forwarded mail")
	f.BoolVar(&r.ForwardOnly, "forward-only", false, "do not keep a copy of forwarded mail in the mailbox")
	f.StringSliceVar(&r.Members, "share-with", nil, "users and groups that get access to the mailbox, including its existing mail")
	f.StringVar(&answer, "auto-reply", "",
		"automatic reply, sent to each sender once a week; \"\" for none (default: a text that names the new contact)")
	f.BoolVar(&r.WipePhones, "wipe-phones", false, "wipe the account from the user's ActiveSync devices")
	f.StringVar(&r.DeleteOn, "delete-on", "", "date on which to delete the account, such as 2027-01-31 (default: never)")
	c.RunE = a.on(func(c *cobra.Command, n *api.Client, args []string) error {
		r.Address, a.handover.From = args[0], args[0]
		r.AutoReply = ifSet(c, "auto-reply", answer)
		if err := a.complete(c, &r.ForwardTo); err != nil {
			return err
		}
		for i := range r.Members {
			if err := a.complete(c, &r.Members[i]); err != nil {
				return err
			}
		}
		l, err := api.OffboardUser.Call(c.Context(), n, r)
		if err != nil {
			return err
		}
		if a.json {
			return a.print(l, "", nil)
		}
		if l.LastDay != "" {
			fmt.Fprintf(a.Out, "Nothing changes for %s until the end of %s. Then sign-in is disabled and the following applies:\n", l.Address,
				apitypes.FormatDate(l.LastDay))
		} else {
			fmt.Fprintf(a.Out, "%s can no longer sign in.\n", l.Address)
		}
		a.line(l.Describe()...)
		if l.Warning != "" {
			fmt.Fprintln(a.Err, printable(l.Warning))
		}
		fmt.Fprintf(a.Out, "To undo this: posthouse user reinstate %s\n", l.Address)
		return nil
	})
	return c
}

// reinstate returns the command that undoes offboard.
func (a *app) reinstate() *cobra.Command {
	return a.listing(&cobra.Command{Use: "reinstate ADDRESS", Short: "Undo or cancel a user's offboarding",
		Args: usage(cobra.ExactArgs(1)),
		Long: `Reverses posthouse user offboard. Use this command when a user returns to the company, or to
cancel an offboarding that is scheduled for a later date.

Sign-in, forwarding and the automatic reply go back to their previous settings. Colleagues
lose access to the mailbox.`,
		Example: `  posthouse user reinstate karel`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			u, err := api.UndoOffboarding.Call(c.Context(), n, args[0])
			if err != nil {
				return err
			}
			return a.report(u, "%s is an active user, with the same sign-in, forwarding and automatic reply settings as before.\n", u.Address)
		})})
}
