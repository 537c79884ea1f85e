package cli

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// keepFlag returns the retention that "backup on" was given, or nil without --keep. Because the flag's
// value is optional, "--keep 7,4,12" leaves it as a second argument.
func keepFlag(c *cobra.Command, value string, args []string) (*apitypes.BackupRetention, error) {
	isSet := c.Flags().Changed("keep")
	if len(args) > 1 {
		if !isSet {
			return nil, &ExitError{exUsage, errors.New("specify one office, folder or bucket")}
		}
		value = args[1]
	}
	if !isSet {
		return nil, nil
	}
	r, err := apitypes.ParseRetention(value)
	return &r, err
}

// printRetention describes the restore points that are kept and their disk space.
func (a *app) printRetention(s apitypes.Backup) {
	if !s.Keep.IsOff() {
		fmt.Fprintf(a.Out, "Keeping %d daily, %d weekly and %d monthly restore points. To list them: posthouse backup list\n",
			s.Keep.Daily, s.Keep.Weekly, s.Keep.Monthly)
		if s.Space.UsedBytes > 0 {
			fmt.Fprintf(a.Out, "Space in use: %s.\n", apitypes.FormatSize(s.Space.UsedBytes))
		}
		if s.Space.EstimatedBytes > 0 {
			fmt.Fprintf(a.Out, "Space needed for all restore points: about %s, at the current amount of mail and rate of change.\n",
				apitypes.FormatSize(s.Space.EstimatedBytes))
		} else {
			fmt.Fprintf(a.Out, "Space needed: at least %s, plus the mail that is deleted or rewritten meanwhile. "+
				"An estimate follows after two nights of backups.\n", apitypes.FormatSize(s.Space.LatestBytes))
		}
	}
	if at := s.PrunableAt(); !at.IsZero() {
		fmt.Fprintf(a.Out, "Restore points beyond the setting will be deleted on or after %s. "+
			"To delete them now, run at the office that stores them: posthouse backup prune\n", at.Local().Format(time.DateOnly))
	}
}

// listedPoint is a row of "backup list".
type listedPoint struct {
	Office   string `json:"office"`
	StoredAt string `json:"stored_at"`
	apitypes.RestorePoint
	NeedsEarlierKey bool   `json:"earlier_key,omitempty"`
	Machine         string `json:"machine,omitempty"`
}

func (p listedPoint) kinds() string {
	var kinds []string
	for i, isKind := range []bool{p.IsDaily, p.IsWeekly, p.IsMonthly} {
		if isKind {
			kinds = append(kinds, []string{"daily", "weekly", "monthly"}[i])
		}
	}
	return cmp.Or(strings.Join(kinds, ","), "latest")
}

func (p listedPoint) state() string {
	switch {
	case p.IsDamaged:
		return "damaged"
	case p.NeedsEarlierKey:
		return "needs an earlier key"
	}
	return "ok"
}

func listPoints(s apitypes.Backup, office string) []listedPoint {
	rows := []listedPoint{}
	for _, keeper := range s.Offices {
		for _, x := range keeper.Stored {
			if office != "" && !strings.EqualFold(office, x.Office) && !strings.EqualFold(office, x.Node.String()) {
				continue
			}
			for _, p := range x.Points {
				rows = append(rows, listedPoint{x.Office, cmp.Or(x.Folder, keeper.Office), p, p.KeyMark != s.KeyMark, x.Machine})
			}
		}
	}
	return rows
}

func (a *app) backupList() *cobra.Command {
	return a.listing(&cobra.Command{Use: "list [OFFICE]", Short: "List the restore points", Args: usage(cobra.MaximumNArgs(1)),
		Long: `Lists the restore points of all offices, or of OFFICE. SIZE is the size of a restore from
that point; points share files, so together they take less. A point kept as "latest" is
replaced by the next backup.`,
		Example: `  posthouse backup list
  posthouse backup list plzen --json`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			s, err := api.Backup.Call(c.Context(), n)
			if err == nil {
				err = a.ifPlain(c.Context(), n, "the backups of other offices")
			}
			if err != nil {
				return err
			}
			if len(s.Unreachable) > 0 {
				fmt.Fprintf(a.Err, "No response from %s. Restore points stored there are not listed.\n", apitypes.FormatList(s.Unreachable))
			}
			rows := listPoints(s, strings.Join(args, ""))
			switch {
			case len(rows) > 0 || a.json:
			case len(args) > 0:
				return apitypes.Errorf(apitypes.NotFound, "backup.none", "No reachable office has a restore point of %s.", args[0])
			case s.On && !s.Keep.IsOff():
				fmt.Fprintln(a.Out, "There are no restore points yet. The next backup makes the first one.")
				return nil
			default:
				fmt.Fprintln(a.Out, "There are no restore points. To keep them: posthouse backup on OFFICE --keep")
				return nil
			}
			return a.print(rows, "OFFICE STORED-AT TIME KEPT-AS SIZE STATE", func(add func(...any)) {
				for _, p := range rows {
					add(p.Office, p.StoredAt, p.At.Local().Format("2006-01-02 15:04"), p.kinds(), apitypes.FormatSize(p.Bytes),
						withMachine(p.state(), p.Machine))
				}
			})
		})})
}

func (a *app) backupPrune() *cobra.Command {
	var r apitypes.BackupPruning
	c := a.asks(&cobra.Command{Use: "prune", Short: "Delete the restore points stored here that are no longer wanted",
		Args: usage(cobra.NoArgs),
		Long: `Deletes the restore points stored at this office that exceed the --keep setting, without
waiting for 7 days after it was lowered. Use it when the backup disk is full. It works only
on the server that stores the backups; other offices cannot delete restore points.`,
		Example: `  posthouse backup prune
  posthouse backup prune --damaged`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			pruned, err := api.PruneBackups.Call(c.Context(), n, r)
			switch {
			case err != nil:
				return err
			case pruned.Points == 0:
				fmt.Fprintln(a.Out, "This office stores no restore points to delete. To keep fewer: posthouse backup on OFFICE --keep=3,2,6")
			default:
				fmt.Fprintf(a.Out, "Deleted %s and freed %s.\n", apitypes.Pluralize(pruned.Points, "restore point", "restore points"),
					apitypes.FormatSize(pruned.FreedBytes))
			}
			return nil
		})})
	c.Flags().BoolVar(&r.Damaged, "damaged", false, "also delete damaged restore points, except the latest backup")
	return c
}
