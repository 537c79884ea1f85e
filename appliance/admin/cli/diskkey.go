package cli

import (
	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func (a *app) showDiskKey() *cobra.Command {
	return a.listing(&cobra.Command{Use: "recovery-key OFFICE", Short: "Print the recovery key of an encrypted office",
		Args:    usage(cobra.ExactArgs(1)),
		Long:    `The key unlocks the office when the master cannot. The audit log records who has seen it.`,
		Example: `  posthouse office recovery-key plzen`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			k, err := api.ShowDiskKey.Call(c.Context(), n, apitypes.DiskKey{Office: args[0]})
			if err != nil {
				return err
			}
			return a.report(k, "Recovery key of %[1]s:\n\n  %[2]s\n\nKeep it with the backup key, away from that office.\n"+
				"Then type it back: posthouse office confirm-key %[1]s\n", k.Office, k.Key)
		})})
}

func (a *app) confirmDiskKey() *cobra.Command {
	return a.listing(&cobra.Command{Use: "confirm-key OFFICE", Short: "Check that you have an encrypted office's recovery key",
		Args:    usage(cobra.ExactArgs(1)),
		Long:    `Prompts for the key. An alert remains until it has been confirmed.`,
		Example: `  posthouse office confirm-key plzen`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			typed, err := a.secret("Recovery key: ")
			if err != nil {
				return err
			}
			if err := api.ConfirmDiskKey.Do(c.Context(), n, apitypes.DiskKey{Office: args[0], Key: typed}); err != nil {
				return err
			}
			return a.report(apitypes.DiskKey{Office: args[0]}, "The key is confirmed: it unlocks the office.\n")
		})})
}

func (a *app) approveUnlock() *cobra.Command {
	return a.asks(a.listing(&cobra.Command{Use: "approve-unlock OFFICE ADDRESS", Short: "Unlock an encrypted office at a new address",
		Args:    usage(cobra.ExactArgs(2)),
		Long:    `ADDRESS is the IP address that the alert names. First make sure that the machine is not stolen.`,
		Example: `  posthouse office approve-unlock plzen 203.0.113.7`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			r := apitypes.UnlockApproval{Office: args[0], Address: args[1]}
			if err := api.ApproveUnlock.Do(c.Context(), n, r); err != nil {
				return err
			}
			return a.report(r, "The request was approved. The office now starts by itself.\n")
		})}))
}
