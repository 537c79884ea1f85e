package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func (a *app) recoverOffice() *cobra.Command {
	var r apitypes.RecoveryRequest
	var isDryRun bool
	c := a.listing(&cobra.Command{Use: "recover OFFICE", Short: "Recover an office whose line is cut or whose machine is dead or stolen",
		Args: usage(cobra.ExactArgs(1)),
		Long: `Run this at a master candidate. The command asks what happened and whether there is a new
machine. It finds the best copy of each mailbox, shows the plan, and carries it out once
you confirm. It asks for the backup key if it needs one. If it is interrupted, or when the
office has its line back or gets a new machine, run it again.

In a script, pass --cause and --yes, and the backup key on standard input. At a branch
that recovers from a bucket, add the access key and the secret key as two more lines.
With --dry-run, the command only shows the plan, also for an office that is running.

The exit code is 75 if the recovery is incomplete or some mail could not be restored.

If no master candidate is left, run it as root at a branch. That office becomes the master,
and takes the company's passwords and keys from the backup. Alternatively, start with
posthouse restore on an empty machine.`,
		Example: `  posthouse recover plzen
  posthouse recover plzen --dry-run
  posthouse recover plzen --cause dead --new-machine plzen --yes < backup-key.txt`})
	c.Flags().StringVar((*string)(&r.Cause), "cause", "", "what happened: line, dead or stolen")
	c.Flags().StringVar(&r.NewMachine, "new-machine", "", "`NAME` under which a new machine joins to continue the office")
	c.Flags().StringVar(&r.To, "to", "", "master candidate that hosts the mailboxes without a replica (default: this office)")
	c.Flags().StringVar(&r.From, "from", "", "folder with the lost office's backup, at the master candidate that restores it")
	c.Flags().BoolVar(&r.NewKeys, "new-keys", false, "replace the company's keys that only the lost office had, if it has no backup")
	earlierFlags(c, &r.AsOf, &r.Before)
	c.Flags().BoolVar(&isDryRun, "dry-run", false, "show the plan and change nothing (assumes --cause dead)")
	c.RunE = a.on(func(c *cobra.Command, n *api.Client, args []string) (err error) {
		ctx := c.Context()
		if r.Office = args[0]; r.From != "" && !filepath.IsAbs(r.From) {
			if r.From, err = filepath.Abs(r.From); err == nil {
				_, err = os.Stat(r.From)
			}
		}
		if isDryRun {
			r.Cause = cmp.Or(r.Cause, apitypes.MachineDead)
		}
		err = cmp.Or(err, checkEarlierFlags(c, r.AsOf, r.Before))
		if err == nil && r.Cause == "" {
			err = a.askAboutLoss(ctx, n, &r)
			if err == nil && r.Cause == apitypes.MachineStolen && !r.IsEarlier() && isTerminal(a.In) {
				r.AsOf, err = a.askRestorePoint()
			}
		}
		if err != nil {
			return err
		}
		if isDryRun {
			plan, err := api.PlanRecovery.Call(ctx, n, r)
			if err != nil {
				return err
			}
			return a.printRecoveryPlan(plan)
		}

		result, err := a.runRecovery(ctx, n, r)
		if err == nil && result.IsTakeover && result.Error == "" {
			result, err = a.runRecovery(ctx, n, r)
		}
		if err != nil {
			return err
		}
		return a.printRecovery(result)
	})
	return a.asksAlways(c)
}

// runRecovery shows the plan, has it confirmed, and only then asks for the secrets that it needs.
func (a *app) runRecovery(ctx context.Context, n *api.Client, r apitypes.RecoveryRequest) (none apitypes.Recovery, _ error) {
	plan, err := api.PlanRecovery.Call(ctx, n, r)
	if err == nil && plan.IsRehearsal {
		plan, err = replanRecovery(ctx, n, r)
	}
	if err != nil {
		return none, err
	}
	if !a.json {
		if err := a.printRecoveryPlan(plan); err != nil {
			return none, err
		}
		a.line("")
	}

	r.Promote = plan.NeedsPromotion
	if err := api.Recover.Confirm(ctx, n, r); err != nil {
		return none, err
	}
	if plan.NeedsKey {
		key, _ := a.secret("Backup key (leave empty to restore later): ") // a script may have none either
		r.Key = strings.TrimSpace(key)
	}
	if plan.NeedsBucketAccess && r.Key != "" {
		r.Bucket = a.askBucketCredentials()
	}
	if err := api.Recover.Do(api.WithConfirmer(ctx, nil), n, r); err != nil {
		return none, err
	}
	return a.followRecovery(ctx, n)
}

// askBucketCredentials returns nil if there is no answer, as in a script that passes only the backup key.
func (a *app) askBucketCredentials() *apitypes.BucketAccess {
	accessKey, _ := a.secret("Access key of the backup bucket: ")
	secretKey, _ := a.secret("Secret key: ")
	if strings.TrimSpace(secretKey) == "" {
		return nil
	}
	return &apitypes.BucketAccess{AccessKey: strings.TrimSpace(accessKey), SecretKey: strings.TrimSpace(secretKey)}
}

// replanRecovery follows a rehearsal. It returns the reason why a running office is not recovered, or the real plan if the
// office has become unreachable meanwhile.
func replanRecovery(ctx context.Context, n *api.Client, r apitypes.RecoveryRequest) (apitypes.Recovery, error) {
	r.Promote = true // the real plan decides
	if _, err := api.Recover.FetchConfirmation(ctx, n, r); err != nil {
		return apitypes.Recovery{}, err
	}
	return api.PlanRecovery.Call(ctx, n, r)
}

// askAboutLoss asks for the cause and, unless a flag says so, where the office continues.
func (a *app) askAboutLoss(ctx context.Context, n *api.Client, r *apitypes.RecoveryRequest) error {
	probe, err := api.PlanRecovery.Call(ctx, n, apitypes.RecoveryRequest{Office: r.Office, Cause: apitypes.MachineDead})
	if e, ok := errors.AsType[*apitypes.Error](err); ok && (e.Kind == apitypes.NotFound || e.Kind == apitypes.Denied) {
		return err // no answer would help
	} else if probe.IsBack {
		r.Cause = apitypes.LineCut
		return nil
	}
	causes := map[string]apitypes.LossCause{"1": apitypes.LineCut, "2": apitypes.MachineDead, "3": apitypes.MachineStolen}
	answer, err := a.ask(fmt.Sprintf("What happened to %s?\n"+
		"  1  line    Its connection is down, and the machine may still be running\n"+
		"  2  dead    Its machine or disk is destroyed\n"+
		"  3  stolen  Its machine is stolen or missing\nAnswer: ", printable(r.Office)))
	if err != nil {
		return &ExitError{exUsage, errors.New("specify what happened: --cause line, dead or stolen")}
	}
	answer = strings.ToLower(strings.TrimSpace(answer))
	r.Cause = cmp.Or(causes[answer], apitypes.LossCause(answer))
	if r.Cause != apitypes.MachineDead && r.Cause != apitypes.MachineStolen || r.NewMachine+r.To != "" {
		return nil
	}
	answer, _ = a.ask("Is a new machine ready for this office? If not, its users continue at other offices until there is one. (yes/no) ")
	switch strings.ToLower(strings.TrimSpace(answer)) {
	case "no", "n":
		return nil
	case "yes", "y":
		answer, err = a.ask(fmt.Sprintf("The new machine's name, which is the first part of its host name [%s]: ", printable(r.Office)))
		r.NewMachine = cmp.Or(strings.TrimSpace(answer), r.Office)
		return err
	}
	return &ExitError{exUsage, errors.New("nothing was changed: answer yes or no")}
}

func (a *app) printRecoveryPlan(p apitypes.Recovery) error {
	if a.json {
		return a.print(p, "", nil)
	}
	if p.IsRehearsal {
		a.line(fmt.Sprintf("%s is running. If it were lost now, this would be the plan.", p.Office))
	} else if p.IsBack {
		a.line(fmt.Sprintf("%s is running again.", p.Office))
	}
	a.line("")
	type group struct{ to, source string }
	var order []group
	addresses := map[group]list{}
	for _, m := range p.Mailboxes {
		g := group{m.To, describeSource(m)}
		if addresses[g] = append(addresses[g], m.Address); !slices.Contains(order, g) {
			order = append(order, g)
		}
	}
	var err error
	if len(order) > 0 {
		err = a.print(nil, "CONTINUE-AT FROM MAILBOXES", func(add func(...any)) {
			for _, g := range order {
				add(g.to, g.source, brief(addresses[g]))
			}
		})
	}
	a.printSection("Steps:", p.Steps, true)
	if len(p.Steps) == 0 {
		a.line("", "There is nothing to do now.")
	}
	a.printSection("Note:", p.Warnings, false)
	return err
}

func describeSource(m apitypes.MailboxRecovery) string {
	text := map[apitypes.MailSource]string{apitypes.FromBoth: "replica and backup", apitypes.FromNothing: "no copy (starts empty)",
		apitypes.FromOriginal: "stays (mail is queued)", apitypes.FromLive: "current mailbox"}[m.Source]
	if text = cmp.Or(text, string(m.Source)); !m.AsOf.IsZero() {
		text += " of " + m.AsOf.Local().Format("2006-01-02 15:04")
	}
	return text
}

func (a *app) printSection(heading string, lines []string, isNumbered bool) {
	for i, line := range lines {
		if i == 0 {
			fmt.Fprintf(a.Out, "\n%s\n", heading)
		}
		mark := "-"
		if isNumbered {
			mark = fmt.Sprintf("%d.", i+1)
		}
		fmt.Fprintf(a.Out, "  %s %s\n", mark, printable(line))
	}
}

// followRecovery prints each step and the join command until the recovery has ended.
func (a *app) followRecovery(ctx context.Context, n *api.Client) (apitypes.Recovery, error) {
	shown, hasShownJoin := 0, false
	return watch(ctx, a, func() (apitypes.Recovery, error) {
		s, err := api.RecoveryStatus.Call(ctx, n)
		if err != nil || s.Office == "" {
			return s, apitypes.Errorf(apitypes.Unavailable, "recovery.cut", "The recovery was interrupted.").
				WithNext("When Posthouse is running, run the same command again to continue.")
		}
		for ; shown < min(s.StepsDone+1, len(s.Steps)); shown++ {
			fmt.Fprintf(a.Err, "Step %d of %d: %s\n", shown+1, len(s.Steps), printable(s.Steps[shown]))
		}
		if s.JoinCommand != "" && !hasShownJoin {
			hasShownJoin = true
			fmt.Fprintf(a.Err, "Install Posthouse on the new machine, and run this there within 24 hours:\n\n  %s\n\n"+
				"The recovery continues by itself, also if you press Ctrl-C.\n", printable(s.JoinCommand))
		}
		if slices.Contains(s.Steps, s.Step) {
			s.Step = "" // already shown
		}
		return s, nil
	}, func(s *apitypes.Recovery) *apitypes.Progress { return &s.Progress })
}

func (a *app) printRecovery(r apitypes.Recovery) error {
	if !a.json {
		a.line("")
	}
	if len(r.Mailboxes) == 0 && !a.json {
		a.line("No mailboxes were recovered.")
	} else if err := a.print(r, "MAILBOX OFFICE MESSAGES FROM", func(add func(...any)) {
		for _, m := range r.Mailboxes {
			messages := "-"
			if m.Messages != nil {
				messages = fmt.Sprint(*m.Messages)
			}
			add(m.Address, m.To, messages, describeSource(m))
		}
	}); err != nil {
		return err
	}
	if !a.json {
		a.printSection("Not restored:", r.Skipped, false)
		a.printChecks(r.Checks)
		if len(r.Records) > 0 {
			a.line("", "Publish these DNS records:")
			a.zoneFile(apitypes.GroupDNSRecords(r.Records))
		}
		a.printSection("What to do now:", r.NextSteps, true)
	}
	switch {
	case r.Error != "":
		return apitypes.Errorf(apitypes.Unavailable, "recovery", "The recovery stopped at step %d of %d. %s\n"+
			"To continue, run the same command again.", r.StepsDone+1, len(r.Steps), r.Error)
	case len(r.Skipped) > 0:
		return apitypes.Errorf(apitypes.Unavailable, "recovery", "The recovery has finished, but some mail could not be restored.")
	}
	fmt.Fprintln(a.Err, "\nThe recovery has finished.")
	if r.HasFailedChecks() {
		fmt.Fprintln(a.Err, "Some checks have failed.")
	}
	return nil
}

func (a *app) printChecks(checks []apitypes.Finding) {
	if len(checks) > 0 {
		a.line("", "Checks:")
	}
	for _, f := range checks {
		result := map[bool]string{true: "ok", false: "failed"}[f.OK]
		a.line(strings.TrimRight(fmt.Sprintf("  %-6s  %-12s  %s %s", result, f.Check, f.Text, f.NextStep), " "))
	}
}
