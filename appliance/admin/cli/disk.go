package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

// reclaimPoll is how often disk reclaim asks for the progress.
const reclaimPoll = time.Second

func (a *app) disk() *cobra.Command {
	c := a.diskSpace()
	c.AddCommand(a.showDisk(), a.reclaimDisk())
	return c
}

// diskSpace shows each office's free space and forecast.
func (a *app) diskSpace() *cobra.Command {
	return a.listing(&cobra.Command{Use: "disk", Short: "Show each office's free disk space and when it will be full",
		Args: usage(cobra.NoArgs),
		Long: `Shows the space left for new mail at each office. The forecast uses daily samples of up
to four weeks and needs at least five days. It ignores a single large import or deletion.
An office raises a warning when its disk will be full within 14 days.`,
		Example: "  posthouse disk\n  posthouse disk --json\n  posthouse disk show plzen",
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			space, err := api.DiskSpace.Call(c.Context(), n)
			if err == nil {
				err = a.ifPlain(c.Context(), n, "the disks of other offices")
			}
			if err != nil {
				return err
			}
			err = a.print(space, "OFFICE SIZE FREE GROWTH FORECAST", func(add func(...any)) {
				for _, d := range space.Disks {
					growth, forecast := describeDiskTrend(d)
					add(d.Office, apitypes.FormatSize(d.TotalBytes), apitypes.FormatSize(d.FreeBytes), dash(growth), forecast)
				}
			})
			a.warnMissing(space.MissingOffices)
			return err
		})})
}

func describeDiskTrend(d apitypes.Disk) (growth, forecast string) {
	switch d.Trend {
	case apitypes.DiskFull:
		return "", "full"
	case apitypes.DiskSteady:
		return "", "usage is not growing"
	case apitypes.DiskGrowing:
		if forecast = "full in " + apitypes.Pluralize(d.DaysUntilFull, "day", "days"); d.IsForecastDistant() {
			forecast = "full in more than two years"
		}
		return apitypes.FormatSize(d.GrowthBytesPerDay) + "/day", forecast
	}
	return "", fmt.Sprintf("too little data (%d of %d days)", d.MeasuredDays, apitypes.DiskMinimumDays)
}

func (a *app) showDisk() *cobra.Command {
	c := a.listing(&cobra.Command{Use: "show [OFFICE]", Short: "Show what fills an office's disk", Args: usage(cobra.MaximumNArgs(1)),
		Long: `Shows what fills the disk, what can be reclaimed, the largest mailboxes, and the mailboxes
of deleted or unknown users. The default is this office.`,
		Example: "  posthouse disk show\n  posthouse disk show plzen --json"})
	c.RunE = a.on(func(c *cobra.Command, n *api.Client, args []string) error {
		var r apitypes.DiskUsageRequest
		if len(args) > 0 {
			r.Office = args[0]
		}
		u, err := api.DiskUsage.Call(c.Context(), n, r)
		for err == nil && u.MeasuredAt.IsZero() { // each call waits for the measurement
			u, err = api.DiskUsage.Call(c.Context(), n, r)
		}
		if err != nil {
			return err
		}
		if a.json {
			return a.print(u, "", nil)
		}
		return a.printDiskUsage(u)
	})
	return c
}

func (a *app) printDiskUsage(u apitypes.DiskUsage) error {
	size := apitypes.FormatSize
	err := a.print(u, "CONTENTS SIZE", func(add func(...any)) {
		add("Mail, calendars and contacts", size(u.LogBytes))
		add("  Mailboxes", size(u.MailboxBytes))
		add("  Replicas", size(u.ReplicaBytes))
		add("  Recoverable messages", size(u.RecoverableBytes))
		add("  No longer needed", size(u.ReclaimableBytes))
		add("Indexes", size(u.IndexBytes))
		add("Archive", size(u.ArchiveBytes))
		add("Backups of other offices", size(u.BackupBytes))
		add("System, other files and reserve", size(u.OtherBytes))
	})

	if len(u.Largest) > 0 {
		fmt.Fprintln(a.Out, "\nThe largest mailboxes:")
		err = errors.Join(err, a.print(u, "ADDRESS MESSAGES SIZE", func(add func(...any)) {
			for _, m := range u.Largest {
				add(m.Address, m.Messages, size(m.Bytes))
			}
		}))
	}
	if len(u.Ownerless) > 0 {
		fmt.Fprintln(a.Out, "\nMailboxes of deleted or unknown users (posthouse disk reclaim --mailbox ID erases one):")
		err = errors.Join(err, a.print(u, "ID ADDRESS MESSAGES SIZE", func(add func(...any)) {
			for _, m := range u.Ownerless {
				add(m.ID, dash(m.Address), m.Messages, size(m.Bytes))
			}
		}))
	}

	if u.ShortfallBytes > 0 {
		fmt.Fprintf(a.Out, "\nThe disk is full. Mail is accepted again once %s have been freed.\n", size(u.ShortfallBytes))
	}
	if u.Reclaim != nil {
		fmt.Fprintf(a.Out, "\nLast reclaim: %s\n", describeReclaim(u.Reclaim))
	}
	return err
}

func describeReclaim(r *apitypes.DiskReclaim) string {
	switch {
	case r.IsRunning():
		return fmt.Sprintf("%d%% done.", r.Percent)
	case r.Error != "":
		return fmt.Sprintf("freed %s, and failed. %s", apitypes.FormatSize(r.FreedBytes), printable(r.Error))
	}
	return fmt.Sprintf("freed %s.", apitypes.FormatSize(r.FreedBytes))
}

func (a *app) reclaimDisk() *cobra.Command {
	var r apitypes.ReclaimRequest
	c := a.asks(a.listing(&cobra.Command{Use: "reclaim [OFFICE]", Short: "Erase deleted data now, and free its space",
		Args: usage(cobra.MaximumNArgs(1)),
		Long: `Erases permanently deleted data from the message log and the indexes of one office, or
of all. An office does this by itself, but takes up to 90 days. Mail keeps flowing, and
the work continues if you interrupt the command. Backups and the archive do not change.`,
		Example: "  posthouse disk reclaim plzen\n  posthouse disk reclaim plzen --deleted-mail\n  posthouse disk reclaim --user petr"}))
	c.Flags().BoolVar(&r.DeletedMail, "deleted-mail", false, "also erase the messages that users can still recover")
	c.Flags().StringVar(&r.User, "user", "", "also erase this user's recoverable messages, or a deleted user's whole mailbox")
	c.Flags().StringVar(&r.Mailbox, "mailbox", "", "also erase the mailbox with this ID, whose user is deleted or unknown")
	c.RunE = a.on(func(c *cobra.Command, n *api.Client, args []string) error {
		if len(args) > 0 {
			r.Office = args[0]
		}
		if r.User+r.Mailbox == "" && (c.Flags().Changed("user") || c.Flags().Changed("mailbox")) {
			return &ExitError{exUsage, errors.New("--user and --mailbox must not be empty")}
		}
		a.piped = true // see asksAlways
		result, err := api.ReclaimDisk.Call(c.Context(), n, r)
		if err != nil {
			return err
		}
		if result.Warning != nil {
			fmt.Fprintln(a.Err, printable(result.Warning.String()))
		}
		a.warnMissing(result.MissingOffices)
		return a.awaitReclaims(c.Context(), n, result)
	})
	return c
}

// awaitReclaims fails unless every office has erased everything.
func (a *app) awaitReclaims(ctx context.Context, n *api.Client, started apitypes.ReclaimResult) error {
	out := struct {
		Reclaims map[string]*apitypes.DiskReclaim `json:"reclaims"`
		apitypes.MissingOffices
	}{map[string]*apitypes.DiskReclaim{}, started.MissingOffices}
	isComplete := len(started.Unreachable)+len(started.Outdated) == 0
	for _, office := range started.Offices {
		job, err := a.awaitReclaim(ctx, n, office)
		if err != nil {
			return err
		}
		out.Reclaims[office] = job
		isComplete = isComplete && job.Error == ""
	}

	if a.json {
		if err := a.print(out, "", nil); err != nil {
			return err
		}
	}
	if !isComplete {
		return apitypes.Errorf(apitypes.Unavailable, "reclaim.incomplete", "Some offices have not erased everything. Repeat the command later.")
	}
	return nil
}

func (a *app) awaitReclaim(ctx context.Context, n *api.Client, office string) (*apitypes.DiskReclaim, error) {
	for shown := "0% done."; ; {
		u, err := api.DiskUsage.Call(ctx, n, apitypes.DiskUsageRequest{Office: office})
		if err != nil {
			return nil, err
		}
		if u.Reclaim == nil {
			return nil, fmt.Errorf("%s has restarted before it began; repeat the command", office)
		}

		if text := describeReclaim(u.Reclaim); text != shown && !a.json {
			shown = text
			fmt.Fprintf(a.Out, "%s: %s\n", office, text)
		}
		if !u.Reclaim.IsRunning() {
			return u.Reclaim, nil
		}
		if !mesh.Sleep(ctx, reclaimPoll) {
			return nil, context.Cause(ctx)
		}
	}
}
