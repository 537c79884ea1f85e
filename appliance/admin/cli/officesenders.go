package cli

import (
	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func (a *app) officeSenders() *cobra.Command {
	var change apitypes.OfficeSender
	c := &cobra.Command{Use: "senders [OFFICE ADDRESS]", Short: "List or change the additional senders that branches may use",
		Long: `A branch-only office may send only as its own users, and as the senders listed here. With an
office and an address, the command first allows that sender, which releases its held mail.`,
		Example: `  posthouse office senders
  posthouse office senders plzen billing@company.test`,
		Args: usage(func(c *cobra.Command, args []string) error {
			if len(args) == 0 && !change.Remove {
				return nil
			}
			return cobra.ExactArgs(2)(c, args)
		}),
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			if len(args) > 0 {
				change.Office, change.Sender = args[0], args[1]
				if err := api.ChangeOfficeSender.Do(c.Context(), n, change); err != nil {
					return err
				}
			}

			senders, err := api.OfficeSenders.Call(c.Context(), n)
			if err != nil {
				return err
			}
			return a.print(senders, "OFFICE SENDER", func(add func(...any)) {
				for _, s := range senders {
					add(s.Office, s.Sender)
				}
			})
		})}
	c.Flags().BoolVar(&change.Remove, "remove", false, "stop allowing the sender")
	return a.asks(a.listing(c))
}
