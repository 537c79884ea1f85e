package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func (a *app) confirmBackupKey() *cobra.Command {
	return &cobra.Command{Use: "confirm-key", Short: "Check that your backup key opens new backups", Args: usage(cobra.NoArgs),
		Long: `Prompts for the backup key and compares it with the one for which backups are encrypted.
The key is not stored. Run the command at a master candidate. An alert remains until each
new key has been confirmed.

The thief of a master candidate can replace the key. After a theft report, an alert lasts
until you confirm the key, or create a new one with posthouse backup on --new-key.`,
		Example: `  posthouse backup confirm-key`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			// Report any other problem before the key is typed, above all at a branch-only office.
			var r apitypes.BackupKeyConfirmation
			err := api.ConfirmBackupKey.Do(c.Context(), n, r)
			if e, ok := errors.AsType[*apitypes.Error](err); !ok || e.Code != "backup.key" {
				return err
			}

			if r.Key, err = a.secret("Backup key: "); err != nil {
				return err
			}
			if err := api.ConfirmBackupKey.Do(c.Context(), n, r); err != nil {
				return err
			}
			fmt.Fprintln(a.Out, "The key is confirmed: it opens new backups.")
			return nil
		})}
}
