package cli

import (
	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
)

func (a *app) updateFinalize() *cobra.Command {
	c := a.listing(&cobra.Command{Use: "finalize", Short: "Show the limits on settings",
		Args: usage(cobra.NoArgs),
		Long: `Shows the limits on the company's settings and on each account's attributes, and raises
them if that is still due. This happens automatically, so the command is never required.`,
		Example: `  posthouse update finalize
  posthouse update finalize --json`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			f, err := api.FinalizeUpdate.Call(c.Context(), n, api.None{})
			if err != nil {
				return err
			}
			return a.report(f, "The limits are %d values in the company's settings and %d attributes per account.\n", f.MaxValues, f.MaxAttributes)
		})})
	c.Flags().Bool("yes", false, "has no effect; accepted for existing scripts")
	return c
}
