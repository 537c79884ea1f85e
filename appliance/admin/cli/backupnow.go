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

func (a *app) backupNow() *cobra.Command {
	var all bool
	c := &cobra.Command{Use: "now", Short: "Back up this office, or all offices, now", Args: usage(cobra.NoArgs),
		Long: `Backs up this office and waits for the backup to finish. Only changes since the last
backup are transferred. With --all, backs up every office and fails if any of them could
not be backed up. If backups go to a bucket, it also waits until they have been copied there.`,
		Example: `  posthouse backup now
  posthouse backup now --all`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			s, err := api.Status.Call(c.Context(), n)
			if err != nil {
				return err
			}
			var self, others []string // self is empty at a relay server
			for _, m := range s.HomeOffices() {
				if m.Name != s.Node {
					others = append(others, m.Name)
				} else if all && !m.Candidate {
					return apitypes.Errorf(apitypes.Denied, "backup.branch",
						"%s is a branch-only office and can back up only itself. Run the command at a master candidate.", s.Node)
				} else {
					self = []string{m.Name}
				}
			}
			if all {
				return a.backUpAll(c.Context(), n, append(self, others...))
			}
			if err := a.backUpHere(c.Context(), n); err != nil {
				return err
			}
			if err := a.awaitBucket(c.Context(), n); err != nil {
				return err
			}
			if len(others) > 0 {
				fmt.Fprintf(a.Out, "Not backed up: %s. To back up all offices: posthouse backup now --all\n", apitypes.FormatList(others))
			}
			return nil
		})}
	c.Flags().BoolVar(&all, "all", false, "back up every office")
	return c
}

func (a *app) backUpHere(ctx context.Context, n *api.Client) error {
	before, err := api.OfficeBackup.Call(ctx, n)
	if err != nil {
		return err
	}
	if _, err := api.BackUpNow.Call(ctx, n, apitypes.BackupRequest{}); err != nil {
		return err
	}
	for {
		if !mesh.Sleep(ctx, 200*time.Millisecond) {
			return ctx.Err()
		}
		s, err := api.OfficeBackup.Call(ctx, n)
		switch {
		case err != nil:
			return err
		case s.At.After(before.At):
			fmt.Fprintf(a.Out, "Backed up %s to %s.\n", s.Office, s.To)
			return nil
		case !s.Running && s.Error != "":
			return &apitypes.Error{Kind: apitypes.Unavailable, Code: "backup.failed", Text: s.Error,
				NextStep: "Posthouse will retry automatically."}
		}
	}
}

// backUpAll starts a backup at every office and waits until each has finished or failed, and then for the bucket.
func (a *app) backUpAll(ctx context.Context, n *api.Client, offices []string) error {
	const startLimit = 10 * time.Second // an office that is idle for this long has missed the request
	statusOf := func(b apitypes.Backup, office string) (apitypes.OfficeBackup, bool) {
		i := slices.IndexFunc(b.Offices, func(o apitypes.OfficeBackup) bool { return o.Office == office })
		if i < 0 {
			return apitypes.OfficeBackup{}, false
		}
		return b.Offices[i], true
	}
	before, err := api.Backup.Call(ctx, n)
	if err != nil {
		return err
	}
	if _, err := api.BackUpNow.Call(ctx, n, apitypes.BackupRequest{AllOffices: true}); err != nil {
		return err
	}
	var failed []string
	total := len(offices)
	for started := time.Now(); len(offices) > 0; {
		if !mesh.Sleep(ctx, 300*time.Millisecond) {
			return ctx.Err()
		}
		now, err := api.Backup.Call(ctx, n)
		if err != nil {
			return err
		}
		offices = slices.DeleteFunc(offices, func(office string) bool {
			was, didRespond := statusOf(before, office)
			s, responds := statusOf(now, office)
			reason := s.Error
			switch {
			case !didRespond || !responds:
				reason = "The office is not responding."
			case s.At.After(was.At):
				fmt.Fprintf(a.Out, "Backed up %s to %s.\n", office, printable(s.To))
				return true
			case s.Running || s.Error == "" && time.Since(started) < startLimit:
				return false
			case s.Error == "":
				reason = "The backup did not start."
			}
			fmt.Fprintf(a.Out, "Not backed up: %s. %s\n", office, printable(reason))
			failed = append(failed, office)
			return true
		})
	}

	// A bucket that is down fails only the storing office's own backup, but it lacks the others too.
	if len(failed) == 0 || len(failed) < total {
		if err := a.awaitBucket(ctx, n); err != nil {
			return err
		}
	}
	if len(failed) > 0 {
		return apitypes.Errorf(apitypes.Unavailable, "backup.failed", "Could not back up %s.", apitypes.FormatList(failed))
	}
	return nil
}
