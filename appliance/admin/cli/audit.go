package cli

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/csvfile"
)

// audit searches and exports the audit log.
func (a *app) audit() *cobra.Command {
	var (
		search apitypes.AuditSearch
		limit  int
		isCSV  bool
	)
	c := a.listing(&cobra.Command{Use: "audit [WORDS]", Short: "Search or export the audit log", Args: cobra.ArbitraryArgs,
		Long: `Lists who changed what at all offices, newest first. Entries are kept for at least 400
days. All WORDS must occur in an entry's text, values, actor, client address or office.`,
		Example: `  posthouse audit administrator --since 2026-12-01
  posthouse audit --by anna --json
  posthouse audit --since 2026-01-01 --until 2026-12-31 --csv > audit-2026.csv`})
	f := c.Flags()
	f.StringVar(&search.By, "by", "", "administrator or user who acted")
	f.BoolVar(&search.ArchiveAccess, "archive-access", false, "list only who searched, opened and exported archived mail")
	addSince(c, &search.Since, "")
	addUntil(c, &search.Until)
	f.IntVar(&limit, "limit", 100, "maximum number of entries, or 0 for all; with --csv, the default is all")
	f.BoolVar(&isCSV, "csv", false, "print the output as CSV for spreadsheets")
	c.RunE = a.on(func(c *cobra.Command, n *api.Client, args []string) (err error) {
		switch {
		case limit < 0:
			return &ExitError{exUsage, fmt.Errorf("--limit %d: expected 0 or more", limit)}
		case isCSV && a.json:
			return &ExitError{exUsage, errors.New("use either --csv or --json")}
		case isCSV && !f.Changed("limit"):
			limit = 0
		}
		search.Words = strings.Join(args, " ")
		list := apitypes.AuditList{Entries: []apitypes.AuditEntry{}}
		var out *csvfile.Writer
		err = api.EachAuditPage(c.Context(), n, search, limit, func(page apitypes.AuditList) error {
			list.NextPage, list.Unreachable = page.NextPage, page.Unreachable
			if !isCSV {
				list.Entries = append(list.Entries, page.Entries...)
				return nil
			}
			if out == nil {
				out = csvfile.NewWriter(a.Out, "en")
				out.WriteAuditHeader()
			}
			return out.WriteAudit(page.Entries, time.Local)
		})
		if err == nil && !isCSV {
			err = a.printAudit(list)
		}
		if err != nil {
			return err
		}
		if !a.json {
			if list.NextPage != "" {
				fmt.Fprintln(a.Err, "There are older entries. To list them all, add --limit 0.")
			}
			a.warnIncomplete(list.Unreachable)
		}
		return a.ifPlain(c.Context(), n, "the entries of other offices")
	})
	return c
}

func (a *app) printAudit(list apitypes.AuditList) error {
	err := a.print(list, "TIME OFFICE BY FROM ACTION", func(add func(...any)) {
		for _, e := range list.Entries {
			action := strings.Join(append(strings.Split(e.Text, "\n"), e.Details...), "; ")
			if !e.Received.IsZero() {
				action = "(received " + e.Received.Local().Format(time.DateTime) + ") " + action
			}
			add(e.At.Local().Format(time.DateTime), e.Office, dash(e.By), dash(e.From), action)
		}
	})
	if len(list.Entries) == 0 && !a.json {
		fmt.Fprintln(a.Out, "No entries were found.")
	}
	return err
}
