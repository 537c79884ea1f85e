package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance/admin/protect"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

func (a *app) archive() *cobra.Command {
	c := &cobra.Command{Use: "archive", Short: "Manage the tamper-evident mail archive",
		Long: `The archive stores every message that the company sends or receives. Each record is
numbered and includes the hash of the previous record, so changed or missing records can
be detected. A message is stored at the office that first received it, and two master
candidates hold copies. The audit log records every search, opened message and export.`,
		Example: `  posthouse archive on --keep 10y
  posthouse archive search --user anna@company.com contract`}
	show := func(s apitypes.Archive) error {
		if !s.On && !a.json {
			fmt.Fprintln(a.Out, s.DescribePolicy()+" To turn on archiving: posthouse archive on")
			return nil
		}
		if err := a.print(s, "OFFICE RECORDS COMPLETE-UNTIL PENDING HOLDS-COPIES-OF", func(add func(...any)) {
			for _, o := range s.Offices {
				until := "-"
				if !o.Until.IsZero() {
					until = o.Until.Local().Format("2006-01-02 15:04")
				}
				add(o.Office, o.Records, until, o.Waiting, dash(strings.Join(o.CopyOf, ",")))
			}
		}); err != nil || a.json {
			return err
		}
		if len(s.Unreachable) > 0 {
			fmt.Fprintf(a.Err, "No response from %s.\n", apitypes.FormatList(s.Unreachable))
		}
		fmt.Fprintln(a.Out, s.DescribePolicy())
		if !s.Since.IsZero() {
			fmt.Fprintf(a.Out, "The archive begins on %s.\n", s.Since.Local().Format(time.DateOnly))
		}
		if warning := s.DescribeMissingCopies(); warning != "" {
			fmt.Fprintln(a.Out, warning)
		}
		for _, o := range s.Offices {
			if o.IsRetrieving {
				fmt.Fprintf(a.Out, "%s is retrieving its earlier records from the copies. Searches include them meanwhile.\n", o.Office)
			}
		}
		return nil
	}
	var r apitypes.ArchiveChange
	var keep string
	on := a.asks(&cobra.Command{Use: "on", Short: "Turn on archiving for new mail", Args: usage(cobra.NoArgs),
		Long: `Turns on archiving, starting with the next message. To change the retention period or
whether internal mail is archived, run the command again.`,
		Example: `  posthouse archive on --keep 10y
  posthouse archive on --external-only`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			r.On = true
			if keep != "" {
				var ok bool
				if r.Days, ok = protect.ParseArchivePeriod(keep); !ok {
					return &ExitError{exUsage, fmt.Errorf("--keep %q: expected years or days, such as 10y or 90d", keep)}
				}
			}
			s, err := api.ChangeArchive.Call(c.Context(), n, r)
			if err != nil {
				return err
			}
			return show(s)
		})})
	on.Flags().StringVar(&keep, "keep", "", "retention period, such as 10y or 90d (default: forever)")
	on.Flags().BoolVar(&r.ExternalOnly, "external-only", false, "archive only external mail, not mail between colleagues")
	c.AddCommand(on, a.asks(&cobra.Command{Use: "off", Short: "Turn off archiving and keep the existing archive", Args: usage(cobra.NoArgs),
		Long:    "Turns off archiving. Messages already archived are kept and remain searchable.",
		Example: `  posthouse archive off`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			if _, err := api.ChangeArchive.Call(c.Context(), n, apitypes.ArchiveChange{}); err != nil {
				return err
			}
			fmt.Fprintln(a.Out, "New mail is no longer archived. The existing archive is kept.")
			return nil
		})}), a.listing(&cobra.Command{Use: "status", Short: "Show the archive status of each office", Args: usage(cobra.NoArgs),
		Long: `Shows how up to date each office's archive is, and which offices hold copies:

  RECORDS          the number of records ever archived, including expired ones
  COMPLETE-UNTIL   the time of the latest record
  PENDING          the number of messages that are not archived yet
  HOLDS-COPIES-OF  the offices whose archives are copied to this office`,
		Example: `  posthouse archive status
  posthouse archive status --json`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			s, err := api.Archive.Call(c.Context(), n)
			if err == nil {
				err = a.ifPlain(c.Context(), n, "the archives of other offices")
			}
			if err != nil {
				return err
			}
			return show(s)
		})}), a.searchArchive(), a.exportArchive(), a.verifyArchive())
	return c
}

// archiveShown is the number of messages that a search shows by default.
const archiveShown = 1000

func (a *app) searchArchive() *cobra.Command {
	c := a.listing(&cobra.Command{Use: "search [WORD...]", Short: "Search the archive by user, text or date",
		Long: `Searches the archives of all offices for messages that contain all of the words in their
addresses, names, subject or body. Attachments are not searched. If an office is unreachable
or has been decommissioned, a copy of its archive is searched. Results are listed newest
first and limited to 1000 unless --all is specified.`,
		Example: `  posthouse archive search contract
  posthouse archive search --user anna@company.com --since 2026-12-01 --until 2026-12-31`})
	selection := addArchiveSelection(c)
	all := c.Flags().Bool("all", false, fmt.Sprintf("show all results, not only the newest %d", archiveShown))
	c.RunE = a.on(func(c *cobra.Command, n *api.Client, args []string) (err error) {
		r := a.archiveSearch(selection, args)
		r.NewestFirst = true
		var f apitypes.ArchiveSearchResult
		if *all {
			f, err = api.CollectArchived(c.Context(), n, r)
		} else {
			r.Limit = archiveShown
			f, err = api.SearchArchive.Call(c.Context(), n, r)
		}
		if err == nil {
			err = a.ifPlain(c.Context(), n, "the archives of other offices")
		}
		if err != nil {
			return err
		}
		// Held items come in the order in which they were copied.
		slices.SortStableFunc(f.Messages, func(x, y apitypes.ArchivedMessage) int { return y.At.Compare(x.At) })
		if err := a.print(f, "OFFICE NUMBER TIME FROM TO SUBJECT", func(add func(...any)) {
			for _, m := range f.Messages {
				add(m.Office, m.Number, m.At.Local().Format("2006-01-02 15:04"), dash(m.From), strings.Join(m.To, ","), dash(m.Subject))
			}
		}); err != nil {
			return err
		}
		if len(f.Unreachable) > 0 {
			fmt.Fprintf(a.Err, "No response from %s, and this office has no copy of the missing archive records.\n",
				apitypes.FormatList(f.Unreachable))
		}
		if len(f.FromCopies) > 0 {
			fmt.Fprintf(a.Err, "Only a copy of the archive of %s was searched. It may lack the latest mail.\n", apitypes.FormatList(f.FromCopies))
		}
		if warning := f.DescribeOutdated(); warning != "" {
			fmt.Fprintln(a.Err, warning)
		}
		if f.NextPage != "" {
			fmt.Fprintf(a.Err, "Only the newest %d results are shown. Add --all, or narrow the period with --since and --until.\n",
				len(f.Messages))
		}
		return nil
	})
	return c
}

func (a *app) verifyArchive() *cobra.Command {
	c := a.listing(&cobra.Command{Use: "verify", Short: "Verify that no archived message was changed or removed", Args: usage(cobra.NoArgs),
		Long: `Reads all archives and their copies, and reports each record that was changed or is
missing. Exits with 1 if it finds any such records. The verification continues if you
interrupt the command or restart an office, and repeating the command waits for it.`,
		Example: `  posthouse archive verify
  posthouse archive verify --status --json`})
	isStatus := c.Flags().Bool("status", false, "only show the progress, or the result of the last verification")
	c.RunE = a.on(func(c *cobra.Command, n *api.Client, _ []string) (err error) {
		var v apitypes.ArchiveCheck
		if *isStatus {
			v, err = api.ArchiveVerification.Call(c.Context(), n, apitypes.ArchiveCheckRequest{})
		} else {
			v, err = a.awaitArchiveCheck(c.Context(), n)
		}
		if err == nil {
			err = a.ifPlain(c.Context(), n, "the archives of other offices")
		}
		if err != nil {
			return err
		}
		if *isStatus {
			defer a.printArchiveCheckTime(v)
		}
		return a.printArchiveCheck(v)
	})
	return c
}

// awaitArchiveCheck verifies the archives, and shows the progress meanwhile.
func (a *app) awaitArchiveCheck(ctx context.Context, n *api.Client) (apitypes.ArchiveCheck, error) {
	watching, stop := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer stop()

	watcher.Go(func() {
		shown := map[apitypes.ArchiveProgress]bool{}
		for wait := 2 * time.Second; mesh.Sleep(watching, wait); wait = min(2*wait, 30*time.Second) {
			v, _ := api.ArchiveVerification.Call(watching, n, apitypes.ArchiveCheckRequest{}) // the verification reports failures
			for _, p := range v.Running {
				if !shown[p] {
					shown[p] = true
					a.printArchiveProgress(p)
				}
			}
		}
	})
	return api.VerifyArchive.Call(ctx, n)
}

func (a *app) printArchiveProgress(p apitypes.ArchiveProgress) {
	fmt.Fprintf(a.Err, "%s: verifying, %d%%\n", printable(p.Office), p.Percent)
}

// printArchiveCheck prints the results, and fails if there is a problem.
func (a *app) printArchiveCheck(v apitypes.ArchiveCheck) error {
	if err := a.print(v, "OFFICE STORED-AT RECORDS RESULT", func(add func(...any)) {
		for _, x := range v.Archives {
			at := x.StoredAt
			if x.Copy {
				at += " (copy)"
			}
			add(x.Office, at, x.Records, cmp.Or(strings.Join(x.Problems, "; "), "intact"))
		}
	}); err != nil {
		return err
	}

	for _, p := range v.Running {
		a.printArchiveProgress(p)
	}
	if len(v.Unreachable) > 0 {
		fmt.Fprintf(a.Err, "No response from %s.\n", apitypes.FormatList(v.Unreachable))
	}
	if slices.ContainsFunc(v.Archives, func(x apitypes.VerifiedArchive) bool { return len(x.Problems) > 0 }) {
		return &ExitError{Code: 1}
	}
	return nil
}

// printArchiveCheckTime says how old the results of an earlier verification are.
func (a *app) printArchiveCheckTime(v apitypes.ArchiveCheck) {
	if len(v.Archives) > 0 {
		oldest := slices.MinFunc(v.Archives, func(x, y apitypes.VerifiedArchive) int { return x.VerifiedAt.Compare(y.VerifiedAt) })
		fmt.Fprintf(a.Err, "The oldest of these results is from %s.\n", oldest.VerifiedAt.Local().Format("2006-01-02 15:04"))
	} else if len(v.Running) == 0 {
		fmt.Fprintln(a.Err, "No verification is known. To start one, run: posthouse archive verify")
	}
}
