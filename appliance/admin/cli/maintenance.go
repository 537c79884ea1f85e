package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

func (a *app) drain() *cobra.Command {
	var noWait bool
	c := &cobra.Command{Use: "drain OFFICE", Short: "Prepare an office for being switched off for maintenance",
		Long: `Puts the office in maintenance. It hands over the master role and its outgoing mail, defers
new mail from the Internet so that senders use another MX, and its alerts are silenced. Its
users can keep working until it is switched off.

The command shows the progress and exits with 0 when it is safe to switch the office off, or
with 69 if waiting cannot make it safe. Run it again to check again. The maintenance lasts
across restarts, and after Ctrl-C, until you run posthouse office resume.`,
		Example: "  posthouse office drain plzen\n  posthouse office drain hq --yes", Args: usage(cobra.ExactArgs(1)),
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			m, err := api.DrainNode.Call(c.Context(), n, args[0])
			if err == nil && !noWait {
				m, err = a.followHandover(c.Context(), n, m)
			}
			if err == nil {
				err = a.printMaintenance(m)
			}
			if err == nil && !noWait && !m.IsSafe {
				return &ExitError{exUnavailable, nil}
			}
			return err
		})}
	c.Flags().BoolVar(&noWait, "no-wait", false, "show the progress once and exit with 0, without waiting for the handover")
	return a.asks(a.listing(c))
}

// followHandover waits until no step of a handover is pending, and prints each step when it changes.
func (a *app) followHandover(ctx context.Context, n *api.Client, m apitypes.Maintenance) (_ apitypes.Maintenance, err error) {
	for shown := []string(nil); len(m.Pending) > 0 && err == nil; {
		for _, line := range m.Pending {
			if !a.json && !slices.Contains(shown, line) {
				fmt.Fprintln(a.Out, printable(line))
			}
		}
		shown = m.Pending
		if !mesh.Sleep(ctx, 500*time.Millisecond) {
			return m, context.Cause(ctx)
		}
		m, err = api.MaintenanceStatus.Call(ctx, n, m.Office)
	}
	return m, err
}

func (a *app) printMaintenance(m apitypes.Maintenance) error {
	if a.json {
		return a.print(m, "", nil)
	}
	for _, line := range slices.Concat(m.Pending, m.Notes, m.Obstacles, []string{m.Summary}) {
		fmt.Fprintln(a.Out, printable(line))
	}
	if m.IsOn {
		fmt.Fprintf(a.Out, "To end the maintenance: posthouse office resume %s\n", m.Office)
	}
	return nil
}

func (a *app) resume() *cobra.Command {
	return a.listing(&cobra.Command{Use: "resume OFFICE", Short: "End an office's maintenance",
		Long: `Returns the office to service after posthouse office drain: it accepts mail from the Internet,
sends mail and can become the master again, and its alerts are active. If the office is off,
this takes effect when it starts.`,
		Example: "  posthouse office resume plzen", Args: usage(cobra.ExactArgs(1)),
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			m, err := api.ResumeNode.Call(c.Context(), n, args[0])
			if err != nil {
				return err
			}
			return a.printMaintenance(m)
		})})
}
