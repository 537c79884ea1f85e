package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func (a *app) mesh() *cobra.Command {
	c := &cobra.Command{Use: "mesh", Short: "Manage the master role, and export the mesh for the simulator",
		Long: `Manages the master role. One office is elected as the master, and only the master changes
shared data, such as users and settings. The other offices forward their changes to the
master.`,
		Example: `  posthouse mesh transfer praha
  posthouse mesh promote`}
	c.AddCommand(a.promote(), a.forked(), a.scenario(),
		a.asksAlways(withHelp(a.one("keep-users OFFICE", "Restore a branch's new users after a manual promotion",
			"The new users of %s were restored with their mail.\n", api.KeepUsers.Do),
			`Creates the users of a branch-only office again that a manual promotion has discarded, for
example because they were added after the master's backup. They keep their passwords and
their mail, and get no administrator rights. Until then, their mail is deferred.`,
			`  posthouse mesh keep-users plzen`)),
		withHelp(a.one("transfer OFFICE", "Transfer the master role to another office", "%s is now the master office.\n", api.TransferMaster.Do),
			`Transfers the master role to another office, for example before maintenance. An office
with a higher priority takes the role back after it has been reachable for a while.`,
			`  posthouse mesh transfer praha`),
		withHelp(a.one("follow OFFICE", "Accept a manually promoted branch-only office as the master",
			"This office will accept %s as the master as soon as that office is reachable.\n",
			api.Follow.Do),
			`Makes this office accept a manually promoted branch-only office as the master. Offices do
not accept such a master automatically, because its machine might have been stolen.

You need this command if all master candidates are lost. First run
posthouse recover at one branch-only office. Then run this command at every other
office. It also lets a copy of the only master candidate hand over its mail to an office
that became a candidate while the copy was switched off.`,
			`  posthouse mesh follow plzen`))
	return c
}

func (a *app) scenario() *cobra.Command {
	return &cobra.Command{Use: "scenario", Short: "Print the company as a scenario file for the simulator", Args: usage(cobra.NoArgs),
		Long: `Prints a scenario file that describes the company: its offices and their roles, the numbers
of users and rooms, the measured latencies, the mail volume and the sizes of the largest
groups. Comments mark what is assumed instead of measured.

The file names the offices, but no users, groups, rooms, domains or addresses. Run this
command at a master candidate. The simulator is in the package posthouse-sim, and can run
on any other machine.`,
		Example: `  posthouse mesh scenario > ours.toml
  posthouse mesh scenario | less`,
		RunE: onRead(a, api.Scenario, func(f apitypes.ScenarioFile) error {
			_, err := fmt.Fprint(a.Out, f.TOML)
			return err
		})}
}

func (a *app) forked() *cobra.Command {
	var done bool
	c := a.listing(&cobra.Command{Use: "discarded", Short: "List the changes discarded by a manual promotion",
		Args: usage(cobra.NoArgs),
		Long: `Lists the changes that were discarded by a manual promotion (posthouse mesh promote), so
that you can redo the ones you still need. These changes were made at other offices while
the promoted office had no connection to them.

Users created at master candidates are not listed, because they were recovered with their
mail. At a master candidate, the command also shows what the branch-only offices report:
their new users, the users who were locked out again, and which have not reported yet.

At the promoted office, it also shows the revoked credentials and rights that are valid again.
Their users are blocked, and can be enabled once the credentials are changed or dismissed.`,
		Example: `  posthouse mesh discarded
  posthouse mesh discarded --dismiss`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			if done {
				return a.said(api.DismissDiscardedChanges.Do(c.Context(), n, api.None{}),
					"Dismissed the reminder about discarded changes at this office.")
			}
			fs, err := api.DiscardedChanges.Call(c.Context(), n)
			if err != nil {
				return err
			}
			err = a.print(fs, "INDEX TIME ACTOR CHANGE REPORTED-BY", func(add func(...any)) {
				for _, f := range fs {
					add(f.Index, f.Time.Local().Format("2006-01-02 15:04"), f.Actor, f.Description, f.ReportedBy)
				}
			})
			if err != nil || a.json {
				return err
			}
			return a.printBranchReports(c.Context(), n)
		})})
	c.Flags().BoolVar(&done, "dismiss", false, "dismiss this office's reminder, after you have redone the changes that you need")
	return a.asks(c)
}

func (a *app) printBranchReports(ctx context.Context, n *api.Client) error {
	reports, err := api.BranchReports.Call(ctx, n)
	var lines, revived []string
	for _, r := range reports {
		revived = append(revived, r.Revived...)
		if r.IsAwaited {
			lines = append(lines, r.Office+" has not reported yet.")
		}
		if len(r.NewUsers) > 0 {
			lines = append(lines, fmt.Sprintf("%s has new users: %s. To restore them, run: posthouse mesh keep-users %s",
				r.Office, apitypes.FormatList(r.NewUsers), r.Office))
		}
		if len(r.Blocked) > 0 {
			lines = append(lines, fmt.Sprintf("Disabled because of the report of %s: %s. To undo that, run: posthouse user enable USER",
				r.Office, apitypes.FormatList(r.Blocked)))
		}
	}
	a.printSection("Branch-only offices:", lines, false)
	a.printSection("Valid again, until you revoke or change it:", revived, false)
	return err
}

func (a *app) promote() *cobra.Command {
	var r apitypes.PromoteRequest
	c := &cobra.Command{Use: "promote", Short: "Make this office the master after most offices are permanently lost",
		Long: `Manually promotes this office to master, using its own copy of the users, groups and
settings. Use this command only if the other offices are permanently lost, never because
this office's Internet connection is down. In that case, the other offices may be working
normally. Any changes that they made after the connection was lost would be discarded.

If the other offices do reconnect, they accept the new master, and users created there are
recovered with their mail. posthouse mesh discarded lists the discarded changes.

After a restore from a backup or a revert to a snapshot, the promotion is refused if another
master candidate has newer users and settings. Promote that office instead.

To confirm, you must enter the names of the lost offices. In a script, the command only
reports what could be lost, unless --yes is specified.`,
		Args: usage(cobra.NoArgs),
		Example: `  posthouse mesh promote
  posthouse mesh promote --yes
  posthouse mesh promote --yes --revoke hq`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			if a.sure = r.Confirm; !r.Confirm {
				r.Confirm = isTerminal(a.In) // who is asked
			}
			got, err := api.Promote.Call(c.Context(), n, r)
			if err != nil {
				return err
			}
			if got.Done {
				fmt.Fprintf(a.Out, "This office is now the master.\n")
				return nil
			}
			next := "posthouse mesh promote --yes"
			if r.DiscardsNewer {
				next += " --discard-newer"
			}
			fmt.Fprintf(a.Out, "%s\nTo proceed: %s\n", strings.Join(got.PossibleLosses, "\n"), next)
			return nil
		})}
	c.Flags().BoolVar(&r.Confirm, "yes", false, "promote without asking for confirmation")
	c.Flags().StringSliceVar(&r.Revoke, "revoke", nil, "offices to revoke, for example because they were stolen")
	c.Flags().StringSliceVar(&r.Forget, "forget", nil, "offices that will not return, for example because they were destroyed")
	c.Flags().BoolVar(&r.DiscardsNewer, "discard-newer", false, "promote a restored or reverted office although another has newer settings")
	return c
}
