package cli

import (
	"errors"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/cryptdir"
)

func (a *app) unlock() *cobra.Command {
	return a.listing(&cobra.Command{Use: "unlock", Short: "Unlock this office's encrypted disk with its recovery key",
		Long: `Asks for the recovery key, or reads it as one line from standard input. The disk stays
unlocked until the machine restarts. If Posthouse is waiting for the key, it starts.`,
		Example: "  posthouse unlock",
		Args:    usage(cobra.ArbitraryArgs), // cobra.NoArgs would repeat a key in its error
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				return &ExitError{exUsage, errors.New("run posthouse unlock without arguments; it asks for the key")}
			}
			cfg, err := a.load()
			if err != nil {
				return err
			}

			key, err := a.secret("Recovery key: ")
			if err != nil {
				return err
			}
			if err := cryptdir.OnMachine(cfg).UnlockWithText(key); err != nil {
				return err
			}
			return a.report(map[string]bool{"unlocked": true}, "The disk is unlocked.\n")
		}})
}
