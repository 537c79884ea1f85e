package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
)

// alert manages how administrators are notified of problems.
func (a *app) alert() *cobra.Command {
	c := &cobra.Command{Use: "alert", Short: "Manage how administrators are alerted",
		Long: `Posthouse sends an alert when a warning or problem lasts for 5 minutes, and another when
it is resolved. For the current alerts, use posthouse status.`,
		Example: "  posthouse alert test"}
	c.AddCommand(a.testAlert(), a.webhook(), a.heartbeat())
	return c
}

func (a *app) testAlert() *cobra.Command {
	return &cobra.Command{Use: "test", Short: "Send a test alert and report whether it was delivered", Args: usage(cobra.NoArgs),
		Long: `Sends a test alert in the same way as a real one, and reports whether it was delivered.
To change who receives alerts, use posthouse settings set --postmaster.`,
		Example: "  posthouse alert test",
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			sent, err := api.SendTestAlert.Call(c.Context(), n, api.None{})
			if err == nil {
				fmt.Fprintln(a.Out, sent)
			}
			return err
		})}
}
