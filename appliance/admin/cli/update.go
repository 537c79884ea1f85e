package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/mesh"
)

func (a *app) update() *cobra.Command {
	c := &cobra.Command{Use: "update", Short: "Update Posthouse at the offices",
		Long: `Updates Posthouse at the offices. New versions come from a signed update file that you
upload, or from a package repository. "make release" builds both. During an update, an
office is offline for a few seconds while it restarts, and the other offices queue its mail.`,
		Example: `  posthouse update status
  posthouse update upload posthouse_1.6.update
  posthouse update now plzen
  posthouse update schedule 3`}
	show := func(s apitypes.Updates) error {
		if !a.json {
			if x := s.Stopped; x != nil {
				fmt.Fprintf(a.Out, "Not all offices were updated. The update stopped at %s (%s). %s %s\n", x.Office,
					apitypes.FormatTime(x.At, time.Now()),
					printable(x.Text), printable(i18n.CLIEnglish.Translate(x.NextStep))) // 1.6 has stored a former command name
			}
			if s.File != nil {
				fmt.Fprintf(a.Out, "The uploaded update file has version %s.\n", printable(s.File.Version))
			}
			if s.IsRollingOut {
				fmt.Fprintln(a.Out, "All offices are being updated, one at a time in this order. Each can wait a minute for its turn.")
				a.printRolloutObstacles(s)
			}
			if s.Hour != nil {
				fmt.Fprintf(a.Out, "Offices are updated one at a time every night, starting at %d:00.\n", *s.Hour)
			}
		}
		return a.print(s, "OFFICE INSTALLED AVAILABLE STATE", func(add func(...any)) {
			for _, o := range s.Offices {
				state := o.State
				if o.Text != "" {
					state = strings.TrimSpace(o.Text + " " + o.NextStep)
				}
				add(o.Office, o.Version, dash(o.Newest), state)
			}
			for _, name := range s.Unreachable {
				state := "not responding"
				if s.IsRestarting(name) {
					state = "restarting"
				}
				add(name, "-", "-", state)
			}
		})
	}
	status := a.listing(&cobra.Command{Use: "status", Short: "Show the installed and available versions at each office",
		Args: usage(cobra.NoArgs),
		Long: `Shows the version that each office runs, whether a newer version is available, and the
result of the last update. Offices check the repository once a day.`,
		Example: `  posthouse update status
  posthouse update status --json`,
		RunE: onRead(a, api.Updates, show)})
	check := &cobra.Command{Use: "check", Short: "Check for updates at all offices now", Args: usage(cobra.NoArgs),
		Long: `Checks for updates. Every office checks the package repository now instead of waiting for
its daily check. Nothing is installed.`,
		Example: `  posthouse update check`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			return a.said(api.CheckForUpdates.Do(c.Context(), n, false),
				"The offices are checking for updates. In a few seconds, run posthouse update status.")
		})}
	updateAll := func(c *cobra.Command, n *api.Client, _ []string) error {
		s, err := api.ChangeUpdates.Call(c.Context(), n, apitypes.UpdatesChange{Now: true})
		if err == nil && a.printRolloutObstacles(s) {
			return a.said(nil, "It stops if that lasts 10 minutes. To see the progress: posthouse update status")
		}
		return a.said(err, "The first office will start updating within a minute. To see the progress: posthouse update status")
	}
	var isAll bool
	now := &cobra.Command{Use: "now [OFFICE]", Short: "Update one office, or all offices, now",
		Args: usage(cobra.MaximumNArgs(1)),
		Long: `Installs the newest version at OFFICE (default: this office) and reports the progress.
If the new version fails to start, the previous version is reinstalled. If an office is
too old to be updated this way, the command prints what to run at that office instead.

With --all, updates all offices one at a time, the master last. Before each update, all
offices must be running and report no problems, and no mail may be queued for any office.
The process stops at the first failure and reports the office and the reason.`,
		Example: `  posthouse update now
  posthouse update now plzen
  posthouse update now --all`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			if isAll && len(args) > 0 {
				return usageErrorf("specify either an office or --all")
			} else if isAll {
				return updateAll(c, n, nil)
			}
			s, err := api.Status.Call(c.Context(), n)
			if err != nil {
				return err
			}
			return a.updateOffice(c.Context(), n, append(args, s.Node)[0])
		})}
	now.Flags().BoolVar(&isAll, "all", false, "update every office, one at a time")
	schedule := &cobra.Command{Use: "schedule HOUR|off", Short: "Schedule or turn off nightly updates",
		Args: usage(cobra.ExactArgs(1)),
		Long: `Runs posthouse update now --all every night, starting at HOUR in the company's time zone.
Specify off to turn off nightly updates.`,
		Example: `  posthouse update schedule 3
  posthouse update schedule off`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			hour, err := parseNightlyHour(args[0])
			if err != nil {
				return err
			}
			said := "Nightly updates are turned off."
			if hour >= 0 {
				said = fmt.Sprintf("Updates will be installed every night, one office at a time, starting at %d:00.", hour)
			}
			return a.said(api.ChangeUpdates.Do(c.Context(), n, apitypes.UpdatesChange{Hour: &hour}), said)
		})}
	c.AddCommand(status, check, a.updateUpload(), a.updateWithdraw(), now, schedule, a.updateFinalize(), a.updateKey(), a.updateSource())
	return c
}

// printRolloutObstacles prints what keeps the next office from being updated, and reports whether anything does.
func (a *app) printRolloutObstacles(s apitypes.Updates) bool {
	var lines []string
	for _, name := range s.Unreachable {
		if !s.IsRestarting(name) {
			lines = append(lines, name+": The office is not responding.")
		}
	}
	for _, o := range s.Offices {
		if o.Problem != "" && o.State != apitypes.UpdateRunning {
			lines = append(lines, o.Office+": "+o.Problem)
		}
	}

	for _, line := range lines {
		fmt.Fprintln(a.Out, printable("The update is waiting for "+line))
	}
	return len(lines) > 0
}

// parseNightlyHour parses the argument HOUR|off. It returns -1 for off.
func parseNightlyHour(arg string) (int, error) {
	if arg == "off" {
		return -1, nil
	}
	hour, err := strconv.Atoi(strings.TrimSuffix(arg, ":00"))
	if err != nil || hour < 0 {
		return 0, &ExitError{exUsage, fmt.Errorf("%s: expected an hour from 0 to 23, or off", arg)}
	}
	return hour, nil
}

// startUpdate waits for an update file that is still arriving at the office.
func (a *app) startUpdate(ctx context.Context, n *api.Client, office string) error {
	progress := a.progressPrinter()
	for {
		err := api.StartUpdate.Do(ctx, n, office)
		refusal, ok := errors.AsType[*apitypes.Error](err)
		if !ok || refusal.Code != apitypes.CodeUpdateArriving {
			return err
		}
		progress("%s", printable(refusal.Text))
		if !mesh.Sleep(ctx, 2*time.Second) {
			return ctx.Err()
		}
	}
}

// updateOffice starts an update and prints its progress, through the office's restart.
func (a *app) updateOffice(ctx context.Context, n *api.Client, office string) error {
	if err := a.startUpdate(ctx, n, office); err != nil {
		return err
	}
	for last, end := "", time.Now().Add(2*time.Hour); time.Now().Before(end); {
		if !mesh.Sleep(ctx, time.Second) {
			return ctx.Err()
		}
		s, err := api.Updates.Call(ctx, n)
		if err != nil {
			continue // this office restarts
		}
		i := slices.IndexFunc(s.Offices, func(o apitypes.OfficeUpdate) bool { return strings.EqualFold(o.Office, office) })
		if i < 0 {
			continue // that one does
		}
		switch o := s.Offices[i]; {
		case o.State == apitypes.UpdateRunning, o.File == apitypes.UpdateFileArriving:
			if o.Text != last {
				last = o.Text
				fmt.Fprintln(a.Out, o.Text)
			}
		case o.State == apitypes.UpdateFailed, o.File == apitypes.UpdateFileRefused:
			return &apitypes.Error{Kind: apitypes.Unavailable, Code: "update.failed", Text: o.Text, NextStep: o.NextStep}
		case o.Newest != "":
			return &ExitError{exUnavailable, fmt.Errorf("%s is running version %s, but %s is available; run the command again",
				printable(o.Office), printable(o.Version), printable(o.Newest))}
		default:
			return a.said(nil, o.Office+" is running version "+o.Version+".")
		}
	}
	return &ExitError{exUnavailable, errors.New("timed out waiting for " + office + " to finish updating")}
}
