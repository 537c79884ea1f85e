package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

func (a *app) restoreReport() *cobra.Command {
	return a.listing(&cobra.Command{Use: "report", Short: "Show what a restore or a revert brought back and what is missing",
		Args: usage(cobra.NoArgs),
		Long: `Shows the outcome of each restore of an office: mailboxes that were taken from other
backups or are still missing, and the external forwarding, shares, public links and mailing
list members of the restored mailboxes. An office that was reverted to a snapshot has such
a report too. A report is kept until you run posthouse office acknowledge.`,
		Example: `  posthouse backup report`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			list, err := api.RestoreReports.Call(c.Context(), n)
			if err == nil {
				err = a.ifPlain(c.Context(), n, "the reports of other offices")
			}
			if err != nil {
				return err
			}
			if a.json {
				return a.print(list, "", nil)
			}
			for _, r := range list.Reports {
				a.printRestoreReport(r, nil)
			}
			if len(list.Reports) == 0 {
				fmt.Fprintln(a.Out, "There are no unacknowledged restores.")
			}
			if len(list.Unreachable) > 0 {
				fmt.Fprintf(a.Out, "No response from %s.\n", apitypes.FormatList(list.Unreachable))
			}
			return nil
		})})
}

func (a *app) acknowledge() *cobra.Command {
	return a.asks(&cobra.Command{Use: "acknowledge [OFFICE] [ALERT]", Short: "End an office's alerts about past events, such as a restore",
		Args: usage(cobra.MaximumNArgs(2)),
		Long: `Ends the alerts that report a past event at an office: a restore, a start from an older
disk image, a repaired file, or a read error in the archive. Alerts about ongoing problems
are not affected. The default is this office.

The command lists the alerts with their names and what will be deleted with them, and asks
for confirmation. To end only some of them, add a name as ALERT.`,
		Example: `  posthouse office acknowledge plzen
  posthouse office acknowledge plzen office.restored
  posthouse office acknowledge mail.lost --yes`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			r, err := parseAcknowledgment(args)
			if err != nil {
				return err
			}
			count, err := api.AcknowledgeAlerts.Call(c.Context(), n, r)
			switch {
			case err != nil:
			case count == 0:
				fmt.Fprintln(a.Out, "There are no alerts to acknowledge.")
			default:
				fmt.Fprintf(a.Out, "Acknowledged %s.\n", apitypes.Pluralize(count, "alert", "alerts"))
			}
			return err
		})})
}

// parseAcknowledgment reads the arguments [OFFICE] [ALERT].
func parseAcknowledgment(args []string) (r apitypes.AlertAcknowledgment, _ error) {
	if last := len(args) - 1; last >= 0 && (alerts.Condition{Name: args[last]}).CanAcknowledge() {
		r.Name = args[last]
		args = args[:last]
	}
	if len(args) > 1 {
		return r, usageErrorf("%q is not the name of an alert that can be acknowledged", args[1])
	}
	r.Office = strings.Join(args, "")
	return r, nil
}

// printRestoreReport prints a report, including the items that the restore skipped.
func (a *app) printRestoreReport(r apitypes.RestoreReport, skipped []string) {
	line := func(format string, args ...any) { fmt.Fprintln(a.Out, printable(fmt.Sprintf(format, args...))) }
	now := time.Now()
	line("%s", r.Describe(now))
	for _, warning := range r.Warnings {
		line("%s", warning)
	}
	for _, m := range r.Recovered {
		line("%s", m.Describe(now))
	}
	for _, m := range r.Missing {
		if !slices.Contains(skipped, m.Describe()) {
			skipped = append(slices.Clip(skipped), m.Describe())
		}
	}
	for _, text := range skipped {
		line("Not restored: %s", text)
	}
	if len(r.DamagedFiles) > 0 {
		line("%s For the affected messages, see posthouse status.", apitypes.DescribeDamagedFiles(r.DamagedFiles))
	}
	if r.CanRetry() {
		line("Before the next nightly backup replaces those backups, run: posthouse restore %s --missing [--from FOLDER]", r.Office)
	}
	if r.IsPending {
		line("Users who moved to %s after the backup can be identified only when there is a master. Then run: posthouse backup report", r.Office)
	}
	for _, advice := range r.Order.Advise(r.Office) {
		line("%s", advice)
	}
	if len(r.Review)+len(r.Lists) > 0 {
		source := "backup"
		if r.IsRevert {
			source = "copy"
		}
		line("Review these entries. Any that were removed after the %s may be in effect again:", source)
		for _, ref := range r.Review {
			line("  %s", ref.Describe())
		}
		for _, list := range r.Lists {
			line("  %s", list.Describe())
		}
	} else if len(r.Unreachable) == 0 {
		line("The restored mailboxes have no external forwarding, shares or public links.")
	}
	if len(r.Unreachable) > 0 {
		line("Forwarding and shares at %s could not be listed.", apitypes.FormatList(r.Unreachable))
	}
	a.printChecks(r.Checks)
	if !r.IsPending {
		name := alerts.OfficeRestored
		if r.IsRevert {
			name = alerts.RolledBack
		}
		line("When you have finished reviewing: posthouse office acknowledge %s %s", r.ReportedBy, name)
	}
}

// findRestoreReport returns the latest report about the named office, or about any if office is "".
// A report about the backup made at backupTime is preferred, because two machines can have the same name.
func findRestoreReport(ctx context.Context, n *api.Client, office string, backupTime time.Time) (
	report apitypes.RestoreReport, ok bool, err error) {
	list, err := api.RestoreReports.Call(ctx, n)
	list.Reports = slices.DeleteFunc(list.Reports, func(r apitypes.RestoreReport) bool { return r.IsRevert })
	isOther := func(r apitypes.RestoreReport) bool { return !r.BackupTime.Equal(backupTime) }
	if same := slices.DeleteFunc(slices.Clone(list.Reports), isOther); len(same) > 0 {
		list.Reports = same
	}
	for _, r := range list.Reports {
		if (office == "" || strings.EqualFold(r.Office, office)) && (!ok || r.LostAt.After(report.LostAt)) {
			report, ok = r, true
		}
	}
	return report, ok, err
}

// pendingLimit is how long the command waits for a restored office to catch up with its master.
const pendingLimit = time.Minute

// completeOfficeRestore restores the mailboxes that moved to a restored office after its backup. It
// returns the office's report and the items that were skipped. r holds the key, the folder and the date.
func (a *app) completeOfficeRestore(ctx context.Context, n *api.Client, r apitypes.RestoreRequest, s apitypes.Status) (
	report apitypes.RestoreReport, skipped []string, err error) {
	for started := time.Now(); ; {
		if report, _, err = findRestoreReport(ctx, n, s.Node, time.Time{}); err != nil {
			return report, nil, err
		}
		if !report.IsPending || s.Master == "" || time.Since(started) > pendingLimit {
			break
		}
		if !mesh.Sleep(ctx, 300*time.Millisecond) {
			return report, nil, errors.New("interrupted; to see what is still missing, run: posthouse backup report")
		}
	}
	if !report.CanRetry() && len(report.Outdated) == 0 {
		return report, nil, nil
	}
	if r.From == apitypes.FromOtherOffice { // as a member, this office can ask the others itself
		r.From = ""
	}
	r = apitypes.RestoreRequest{Office: s.Node, Key: r.Key, From: r.From, Bucket: r.Bucket, WebProxy: r.WebProxy, AsOf: r.AsOf,
		Before: r.Before, Missing: true}
	if err := api.Restore.Do(ctx, n, r); err != nil {
		return report, []string{err.Error()}, nil
	}
	state, err := watch(ctx, a, func() (apitypes.RestoreState, error) {
		return api.RestoreStatus.Call(ctx, n, apitypes.RestoreRequest{})
	},
		func(s *apitypes.RestoreState) *apitypes.Progress { return &s.Progress })
	if err != nil {
		return report, nil, err
	}
	if state.Error != "" {
		state.Skipped = append(state.Skipped, state.Error)
	}
	report, _, err = findRestoreReport(ctx, n, s.Node, time.Time{})
	return report, state.Skipped, err
}
