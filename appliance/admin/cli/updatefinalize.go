package cli

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func (a *app) updateFinalize() *cobra.Command {
	return a.asksAlways(a.listing(&cobra.Command{Use: "finalize", Short: "Raise the limits on settings, and end rollbacks to 1.3",
		Args: usage(cobra.NoArgs),
		Long: `Raises the limits to 4,096 values in the company's settings and 256 attributes per
account, and changes nothing else. Every office must run Posthouse 1.4 or later.

Afterward, no office can be rolled back to 1.3 or earlier, and servers with those versions
cannot join. This cannot be undone. No feature requires it, and it never happens
automatically.`,
		Example: `  posthouse update finalize
  posthouse update finalize --yes --json`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			f, err := api.FinalizeUpdate.Call(c.Context(), n, api.None{})
			if err != nil {
				return err
			}
			if a.json {
				return a.print(f, "", nil)
			}
			a.printFinalization(f)
			fmt.Fprintf(a.Out, "The limits are %d values in the company's settings and %d attributes per account.\n", f.MaxValues, f.MaxAttributes)
			return nil
		})}))
}

func (a *app) printFinalization(f apitypes.Finalization) {
	fmt.Fprintf(a.Out, "The update was finalized (%s). No office can be rolled back to 1.3 or earlier.\n",
		apitypes.FormatTime(f.At, time.Now()))
}
