package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func (a *app) chooseTwin() *cobra.Command {
	c := a.listing(&cobra.Command{Use: "choose OFFICE ADDRESS", Short: "Choose one of two machines that run as the same office",
		Args: usage(cobra.ExactArgs(2)),
		Long: `While an office and a copy of it are both running, the other offices queue its mail, and
posthouse status names both addresses. Run this at another master candidate. The machine at
ADDRESS restarts with a new key and continues. The other one is locked out, and keeps its
mail for posthouse recover. If the command is interrupted, run it again.

If nobody has used the copy, you can switch it off instead.`,
		Example: "  posthouse office choose plzen 203.0.113.7"})
	c.RunE = a.on(func(c *cobra.Command, n *api.Client, args []string) error {
		chosen, err := api.ChooseTwin.Call(c.Context(), n, apitypes.TwinChoice{Office: args[0], Address: args[1]})
		if err != nil {
			return err
		}
		if a.json {
			return a.print(chosen, "", nil)
		}
		fmt.Fprintf(a.Out, "The office %[1]s continues on the machine at %[2]s, with a new key.\n"+
			"The machine at %[3]s is locked out. Keep it running, and recover its mail: posthouse recover %[1]s\n",
			chosen.Office, chosen.Address, apitypes.FormatList(chosen.Others))
		return nil
	})
	return a.asksAlways(c)
}

func (a *app) declineTwin() *cobra.Command {
	return a.asksAlways(withHelp(a.one("decline-twin OFFICE", "Give up the mail on the machine that was not chosen for an office",
		"Declined the mail. You can delete the machine that was not chosen for %s.\n", api.DeclineTwin.Do),
		`After posthouse office choose, the status offers to recover the mail on the other machine.
This command ends that offer, for example if you have already deleted that machine.`,
		"  posthouse office decline-twin plzen"))
}
