package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// heartbeat manages the URL through which an outside monitor notices that all offices are down.
func (a *app) heartbeat() *cobra.Command {
	c := &cobra.Command{Use: "heartbeat", Short: "Manage the heartbeat for an outside monitor",
		Long: `Each master candidate calls a URL every minute while it can accept mail. A monitoring
service can then notify you when the calls stop and no office is left to send an alert.`,
		Example: "  posthouse alert heartbeat set"}
	show := a.listing(&cobra.Command{Use: "show", Short: "Show the host that receives the heartbeat", Args: usage(cobra.NoArgs),
		Long: "Shows the host of the heartbeat URL. The rest of the URL is secret.", Example: "  posthouse alert heartbeat show",
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			return a.printHeartbeat(api.Heartbeat.Call(c.Context(), n))
		})})
	set := a.listing(&cobra.Command{Use: "set", Short: "Test and set the heartbeat URL", Args: usage(cobra.NoArgs),
		Long:    "Reads the URL from a prompt or standard input, calls it, and stores it if that succeeds.",
		Example: "  posthouse alert heartbeat set < url.txt",
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			url, err := a.askSecretURL("Heartbeat URL: ")
			if err != nil {
				return err
			}
			return a.printHeartbeat(api.SetHeartbeat.Call(c.Context(), n, apitypes.HeartbeatChange{URL: url}))
		})})
	remove := a.asks(a.listing(&cobra.Command{Use: "remove", Short: "Stop the heartbeat", Args: usage(cobra.NoArgs),
		Long:    "Stops the calls and deletes the URL. Pause the check at your monitoring service first.",
		Example: "  posthouse alert heartbeat remove",
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			return a.printHeartbeat(apitypes.Heartbeat{}, api.RemoveHeartbeat.Do(c.Context(), n, api.None{}))
		})}))
	c.AddCommand(show, set, remove)
	return c
}

func (a *app) printHeartbeat(h apitypes.Heartbeat, err error) error {
	switch {
	case err != nil || a.json:
		return a.printResult(h, err)
	case h.Host == "":
		fmt.Fprintln(a.Out, "No heartbeat URL is set.")
	default:
		fmt.Fprintf(a.Out, "The master candidates call %s every minute while they can accept mail.\n", printable(h.Host))
	}
	return nil
}
