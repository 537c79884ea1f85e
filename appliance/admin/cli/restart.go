package cli

import (
	"cmp"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/monitor/machine"
)

func (a *app) restart() *cobra.Command {
	c := &cobra.Command{Use: "restart", Short: "Restart the offices' servers after system updates",
		Long: `Restarts the whole server at an office, for example to start a new kernel. The other
offices queue its mail meanwhile. The server's owner must allow this once, as root:

  touch /etc/posthouse/allow-restart

The VM image has this file from version 1.4 on, but an update does not add it.`,
		Example: `  posthouse restart status
  posthouse restart now plzen
  posthouse restart schedule 4`}
	status := a.listing(&cobra.Command{Use: "status", Short: "Show which servers need a restart", Args: usage(cobra.NoArgs),
		Long: `Shows whether each office's server needs a restart, and what prevents one.`,
		Example: `  posthouse restart status
  posthouse restart status --json`,
		RunE: onRead(a, api.Restarts, a.printRestarts)})
	var isAll bool
	now := &cobra.Command{Use: "now [OFFICE]", Short: "Restart one server, or all that need it", Args: usage(cobra.MaximumNArgs(1)),
		Long: `Restarts the server at OFFICE, whether or not it needs a restart.

With --all, restarts the servers that need it one at a time, the master last. The next one
restarts only when all offices are healthy. If an office does not return within 15 minutes,
the process stops and raises an alert.`,
		Example: `  posthouse restart now plzen
  posthouse restart now --all --yes`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			const progress = " To see the progress: posthouse restart status"
			switch {
			case isAll == (len(args) > 0):
				return usageErrorf("specify either an office or --all")
			case isAll:
				return a.said(api.RestartAll.Do(c.Context(), n, api.None{}), "The servers that need it will restart one at a time."+progress)
			}
			return a.said(api.RestartOffice.Do(c.Context(), n, apitypes.RestartRequest{Office: args[0]}),
				"The server at the office "+args[0]+" is restarting."+progress)
		})}
	now.Flags().BoolVar(&isAll, "all", false, "restart every server that needs it, one at a time")
	schedule := &cobra.Command{Use: "schedule HOUR|off", Short: "Schedule or turn off nightly restarts", Args: usage(cobra.ExactArgs(1)),
		Long: `Runs posthouse restart now --all every night, starting at HOUR in the company's time zone.
If updates are due at the same time, they come first. Specify off to turn off nightly restarts.`,
		Example: `  posthouse restart schedule 4
  posthouse restart schedule off`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			hour, err := parseNightlyHour(args[0])
			if err != nil {
				return err
			}
			said := "Nightly restarts are turned off."
			if hour >= 0 {
				said = describeRestartSchedule(hour)
			}
			return a.said(api.ScheduleRestarts.Do(c.Context(), n, apitypes.RestartSchedule{Hour: &hour}), said)
		})}
	c.AddCommand(status, a.asksAlways(now), schedule)
	return c
}

func describeRestartSchedule(hour int) string {
	return fmt.Sprintf("Servers that need it are restarted one at a time every night, starting at %d:00.", hour)
}

func (a *app) printRestarts(all apitypes.Restarts) error {
	if x := all.Stopped; x != nil && !a.json {
		fmt.Fprintf(a.Out, "The restart stopped at %s (%s). %s %s\n", x.Office, apitypes.FormatTime(x.At, time.Now()),
			printable(x.Text), printable(x.NextStep))
	}
	if all.Hour != nil && !a.json {
		fmt.Fprintln(a.Out, describeRestartSchedule(*all.Hour))
	}
	return a.print(all, "OFFICE RESTART NOTE", func(add func(...any)) {
		for _, o := range all.Offices {
			if o.IsRestarting {
				add(o.Office, "restarting", "-")
			} else {
				add(o.Office, describeRestartNeed(o.Machine), dash(strings.TrimSpace(o.Obstacle+" "+o.NextStep)))
			}
		}
		for _, name := range all.Unreachable {
			if all.IsRestarting(name) {
				add(name, "restarting", "-")
			} else {
				add(name, unknownFact, "not responding")
			}
		}
	})
}

const unknownFact = "unknown"

func describeRestartNeed(m apitypes.Machine) string {
	switch m.Restart {
	case apitypes.RestartNotNeeded:
		return "not needed"
	case apitypes.RestartNeeded:
		return "needed since " + apitypes.FormatTime(m.RestartNeededSince, time.Now())
	case apitypes.RestartStillNeeded:
		return "still needed after a restart"
	}
	return unknownFact
}

// addMachineRows adds the operating system to the output of posthouse office show.
func addMachineRows(m apitypes.Machine, add func(...any)) {
	system, memory, updates := cmp.Or(m.System, unknownFact), unknownFact, unknownFact
	switch {
	case m.WhyUnknown != "":
		system += ". " + m.WhyUnknown
	case m.IsContainer:
		system += ", in a container"
	case m.Kernel != "":
		system += ", kernel " + m.Kernel
	}
	if m.MemoryBytes > 0 {
		memory = apitypes.FormatSize(m.MemoryBytes)
	}
	if m.SecurityUpdates != nil {
		updates = fmt.Sprintf("%d pending, by the package lists of %s", *m.SecurityUpdates, m.PackageListsAt.Format(time.DateOnly))
	} else if !m.AsOf.IsZero() {
		updates += ". Run as root at that office: apt-get update"
	}
	add("system", system)
	add("memory", memory)
	add("clock", cmp.Or(m.Clock, unknownFact))
	add("security-updates", updates)
	add("restart", describeRestartNeed(m))
}

// reportMachine returns the command that posthouse-machine.service runs as root.
func reportMachine() *cobra.Command {
	return &cobra.Command{Use: "report-machine FILE", Hidden: true, Short: "Write the facts about this machine to a file",
		Args: usage(cobra.ExactArgs(1)),
		RunE: func(c *cobra.Command, args []string) error {
			probe := machine.SystemProbe(slog.New(slog.NewTextHandler(c.ErrOrStderr(), nil)))
			return probe.Report(c.Context(), environment.DiskFiles(), args[0])
		}}
}
