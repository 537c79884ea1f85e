package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

func (a *app) replica() *cobra.Command {
	c := &cobra.Command{Use: "replica", Short: "Keep a current copy of every mailbox at another office",
		Long: `A replica is a copy of a mailbox at another master candidate, normally a few seconds old.
If an office is lost, posthouse office failover lets its users continue from the replicas.
Replicas do not replace backups, because they also repeat mistakes.`,
		Example: `  posthouse replica on
  posthouse replica status`}
	c.AddCommand(a.replicaOn(), a.replicaOff(), a.replicaStatus(), a.replicaSet(), a.replicaVerify(), a.replicaReset())
	return c
}

func (a *app) replicaOn() *cobra.Command {
	return a.listing(&cobra.Command{Use: "on", Short: "Turn on replicas", Args: usage(cobra.NoArgs),
		Long: `Gives every user, shared mailbox and room a replica at another master candidate that has
room. The first copy runs in the background. All offices must be updated first. If there
is only one master candidate, its own users get no replica.`,
		Example: `  posthouse replica on`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			list, err := api.ChangeReplicas.Call(c.Context(), n, apitypes.ReplicasChange{On: true})
			if err != nil || a.json {
				return a.printResult(list, err)
			}
			a.line("Replicas are on. To follow the first copy: posthouse replica status")
			for _, o := range list.Offices {
				a.printPlace(o)
			}
			return nil
		})})
}

func (a *app) replicaOff() *cobra.Command {
	return a.asksAlways(&cobra.Command{Use: "off", Short: "Turn off replicas and delete them", Args: usage(cobra.NoArgs),
		Long: `Stops replication and deletes all replicas. The mailboxes themselves and the backups are
not affected.`,
		Example: `  posthouse replica off`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			if err := api.ChangeReplicas.Do(c.Context(), n, apitypes.ReplicasChange{}); err != nil {
				return err
			}
			a.line("Replicas are off.")
			return nil
		})})
}

func (a *app) replicaStatus() *cobra.Command {
	return a.listing(&cobra.Command{Use: "status", Short: "Show the place, state and lag of each office's replicas", Args: usage(cobra.NoArgs),
		Long: `Shows where each office's replicas are stored, how far they are behind, and what would
happen if the office were lost now. While an office is down, LAG is the age of its
replicas. COMPLETE counts the mailboxes whose replica a failover can use.`,
		Example: `  posthouse replica status
  posthouse replica status --json`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			list, err := api.Replicas.Call(c.Context(), n)
			if err != nil || a.json {
				return a.printResult(list, err)
			}
			if !list.On {
				a.line("Replicas are off. To turn them on: posthouse replica on")
				return nil
			}
			if err := a.printReplicas(list); err != nil {
				return err
			}
			a.line("")
			for _, o := range list.Offices {
				a.printReplicaDetails(o)
			}
			return nil
		})})
}

func (a *app) replicaSet() *cobra.Command {
	var at string
	c := a.listing(&cobra.Command{Use: "set OFFICE", Short: "Choose where an office's replicas are stored",
		Args: required(usage(cobra.ExactArgs(1)), "to"),
		Long: `Stores the replicas of the office's mailboxes at the given master candidate. The previous
replicas are kept until the new ones are complete. With --to auto, Posthouse chooses the
place again, and changes it when that office runs out of room.`,
		Example: `  posthouse replica set plzen --to hq
  posthouse replica set plzen --to auto`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			home, _, err := nodes.find(c.Context(), n, args[0])
			if err != nil {
				return err
			}
			r := apitypes.ReplicaPlacement{Office: home.Name, At: at}
			if at == "auto" {
				r.At = ""
			}
			list, err := api.PlaceReplicas.Call(c.Context(), n, r)
			if err != nil || a.json {
				return a.printResult(list, err)
			}
			for _, o := range list.Offices {
				if o.Office == home.Name {
					a.printPlace(o)
				}
			}
			return nil
		})})
	c.Flags().StringVar(&at, "to", "", "master candidate that stores the replicas, or auto")
	return c
}

func (a *app) replicaReset() *cobra.Command {
	return a.asksAlways(&cobra.Command{Use: "reset OFFICE", Short: "Delete an office's diverged replicas and copy the mailboxes again",
		Args: usage(cobra.ExactArgs(1)),
		Long: `Replication stops when a mailbox no longer continues its replica, for example after the
office was restored from a backup, because the replica may have newer mail. This command
deletes such replicas and that mail. To keep the mail, use posthouse recover.`,
		Example: `  posthouse replica reset plzen`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			count, err := api.ResetReplicas.Call(c.Context(), n, args[0])
			if err == nil {
				a.line("Deleted " + apitypes.Pluralize(count, "diverged replica", "diverged replicas") + ". The mailboxes are being copied again.")
			}
			return err
		})})
}

func (a *app) replicaVerify() *cobra.Command {
	return a.listing(&cobra.Command{Use: "verify", Short: "Compare the replicas with the mailboxes, and check the backups",
		Args: usage(cobra.NoArgs),
		Long: `Runs the monthly drill now, at every office. Each office compares its mailboxes with their
replicas by checksums, repairs differences, and checks the backup files that it stores.
The drill continues if you interrupt the command or restart an office. The exit code is 1
if it found a problem or an office could not be verified.`,
		Example: `  posthouse replica verify`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			before, err := api.Replicas.Call(c.Context(), n)
			if err != nil {
				return err
			}
			start, err := api.VerifyReplicas.Call(c.Context(), n, api.None{})
			if err != nil {
				return err
			}
			after, err := a.awaitDrills(c.Context(), n)
			if err != nil {
				return err
			}
			return a.printDrills(before, after, start)
		})})
}

// awaitDrills shows the progress of the running drills, and returns when none is left.
func (a *app) awaitDrills(ctx context.Context, n *api.Client) (apitypes.Replicas, error) {
	shown := map[string]apitypes.DrillProgress{}
	for wait := 100 * time.Millisecond; ; wait = min(2*wait, 5*time.Second) {
		if !mesh.Sleep(ctx, wait) {
			return apitypes.Replicas{}, ctx.Err()
		}
		list, err := api.Replicas.Call(ctx, n)
		if err != nil || !slices.ContainsFunc(list.Offices, func(o apitypes.ReplicaStatus) bool { return o.DrillProgress != nil }) {
			return list, err
		}
		for _, o := range list.Offices {
			if p := o.DrillProgress; p != nil && *p != shown[o.Office] {
				shown[o.Office] = *p
				fmt.Fprintf(a.Err, "%s: checking %s, %d%%\n", printable(o.Office), printable(p.Step), p.Percent)
			}
		}
	}
}

// printDrills prints the result of each office's drill, and fails unless all of them passed.
func (a *app) printDrills(before, after apitypes.Replicas, start apitypes.DrillStart) error {
	previous := map[string]time.Time{}
	for _, o := range before.Offices {
		if o.Drill != nil {
			previous[o.Office] = o.Drill.At
		}
	}
	hasPassed := true
	var lines []string
	for _, o := range after.Offices {
		switch {
		case slices.Contains(start.Unreachable, o.Office):
			hasPassed, lines = false, append(lines, o.Office+": Not verified, because the office is not responding.")
		case !slices.Contains(start.Started, o.Office): // revoked
		case o.Drill == nil || o.Drill.At.Equal(previous[o.Office]):
			hasPassed, lines = false, append(lines, o.Office+": The drill did not finish, or the office stopped responding.")
		default:
			hasPassed = hasPassed && len(o.Drill.Problems) == 0
			lines = append(lines, o.Office+": "+strings.Join(o.Drill.Describe(), " "), "  "+o.Summary)
		}
	}
	if a.json {
		if err := a.print(after, "", nil); err != nil {
			return err
		}
	} else {
		a.line(lines...)
	}
	if !hasPassed {
		return &ExitError{Code: 1}
	}
	return nil
}

func (a *app) failover() *cobra.Command {
	return a.asksAlways(a.listing(&cobra.Command{Use: "failover OFFICE", Short: "Let a lost office's users continue from their replicas",
		Args: usage(cobra.ExactArgs(1)),
		Long: `Makes the replicas of the office's mailboxes the live mailboxes. Run it at a master
candidate when the office is lost. If only its connection may be down, wait instead.

Mail that the office accepted itself in its last seconds may be missing. Its waiting mail
continues from the copies at other offices, with external recipients on hold. Users without
a complete replica stay at the office, and so do rooms until it is revoked. If no master
can be elected, the command also promotes this office, as posthouse mesh promote does.
After an interruption, run it again.

At an office that is running, only mailboxes with diverged replicas are failed over.`,
		Example: `  posthouse office failover plzen`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			plan, err := api.PlanFailover.Call(c.Context(), n, args[0])
			if err != nil {
				return err
			}
			f, err := api.FailOver.Call(c.Context(), n, apitypes.FailoverRequest{Office: args[0], Promote: plan.NeedsPromotion})
			if err != nil || a.json {
				err = a.printResult(f, err)
			} else {
				a.line(slices.Concat([]string{f.Summary}, f.Failed, f.NextSteps)...)
			}
			if err == nil && len(f.Failed) > 0 {
				return &ExitError{Code: apitypes.Unavailable.ExitCode()}
			}
			return err
		})}))
}

func (a *app) printPlace(o apitypes.ReplicaStatus) {
	if o.At != "" {
		a.line(fmt.Sprintf("The replicas of %s are stored at %s.", o.Office, o.At))
	} else {
		a.line(o.Summary)
	}
}

func (a *app) printReplicas(list apitypes.Replicas) error {
	return a.print(list, "OFFICE REPLICAS-AT STATE COMPLETE LAG SIZE", func(add func(...any)) {
		for _, o := range list.Offices {
			at, state, lag := dash(o.At), string(o.State), "-"
			if o.IsChosen {
				at += " (chosen)"
			}
			if o.FirstCopy != nil {
				state += " " + describeCopyProgress(o.FirstCopy)
			}
			complete := o.Mailboxes - len(o.Incomplete)
			if complete > 0 {
				lag = apitypes.FormatDuration(time.Duration(o.LagSeconds) * time.Second)
			}
			add(o.Office, at, state, fmt.Sprintf("%d of %d", complete, o.Mailboxes), lag, apitypes.FormatSize(o.StoredBytes))
		}
	})
}

// describeCopyProgress returns a text such as "12 MB of 80 MB, 150 KB/s, about 7 min left".
func describeCopyProgress(p *apitypes.CopyProgress) string {
	text := apitypes.FormatSize(p.CopiedBytes) + " of " + apitypes.FormatSize(p.TotalBytes)
	if left := time.Duration(p.SecondsLeft) * time.Second; left > 0 {
		text += fmt.Sprintf(", %s/s, about %s left", apitypes.FormatSize(p.BytesPerSecond), apitypes.FormatDuration(left))
	}
	if p.LimitBitsPerSecond > 0 {
		text += ", limited to " + apitypes.FormatBitRate(p.LimitBitsPerSecond)
	}
	return text
}

func (a *app) printReplicaDetails(o apitypes.ReplicaStatus) {
	a.line(o.Summary)
	if o.AutoFailoverSeconds > 0 {
		a.line("  " + describeAutoFailover(o.AutoFailoverSeconds))
	}
	if o.Error != "" {
		a.line("  Last error: " + o.Error)
	}
	if len(o.Diverged) > 0 {
		a.line("  Diverged: " + strings.Join(o.Diverged, ", "))
	}
	if len(o.FailedOver) > 0 {
		a.line("  Hosted elsewhere since a failover: " + strings.Join(o.FailedOver, ", "))
	}
	if o.Drill != nil {
		for _, problem := range o.Drill.Problems {
			a.line("  Last drill: " + problem)
		}
	}
	if o.CanFailOver {
		a.line("  To fail over: posthouse office failover " + o.Office)
	}
}

// printReplicaStatus adds the table of replicas to the status, if there are any. The status must stay
// quick, so the table is left out while an office is slow to respond.
func (a *app) printReplicaStatus(ctx context.Context, n *api.Client, s apitypes.Status) error {
	if !slices.ContainsFunc(s.Members, func(m apitypes.Member) bool { return m.ReplicasAt != "" }) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	a.line("")
	list, err := api.Replicas.Call(ctx, n)
	if err != nil {
		a.line("For the state of the replicas: posthouse replica status")
		return nil
	}
	return a.printReplicas(list)
}

func describeAutoFailover(delaySeconds int64) string {
	if delaySeconds == 0 {
		return "Automatic failover: off"
	}
	return fmt.Sprintf("Automatic failover: after %d min", delaySeconds/60)
}

func (a *app) setAutoFailover(ctx context.Context, n *api.Client, office, delay string) error {
	choice, err := api.SetAutoFailover.Call(ctx, n, apitypes.AutoFailoverChange{Office: office, Delay: delay})
	if err != nil {
		return err
	}
	a.line(describeAutoFailover(choice.DelaySeconds))
	if choice.DelaySeconds > 0 {
		a.line(choice.Advice)
	}
	return nil
}
