package importreport

import (
	"context"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/csvfile"
	"posthouse/appliance/core/i18n"
)

// maxRequests is the number of reports that are requested at once. Each can take a round trip to another office.
const maxRequests = 8

// Collect fetches the import report of each user, given by address, and returns the reports in the
// same order. It fails if any report is unavailable.
func Collect(ctx context.Context, c *api.Client, users []string) ([]apitypes.ImportReport, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	reports := make([]apitypes.ImportReport, len(users))
	var workers sync.WaitGroup
	for first := range min(maxRequests, len(users)) {
		workers.Go(func() {
			for i := first; i < len(users) && ctx.Err() == nil; i += maxRequests {
				var err error
				if reports[i], err = api.ImportReport.Call(ctx, c, apitypes.ImportRequest{User: users[i]}); err != nil {
					cancel(err)
				}
			}
		})
	}
	workers.Wait()
	if err := context.Cause(ctx); err != nil {
		return nil, err
	}
	return reports, nil
}

// FormatPair formats an item count in Posthouse and the count on the old server, joined by
// separator. Two zeros become a dash, because they can also mean that the old server was not read.
func FormatPair(here, atSource int, separator string) string {
	if here == 0 && atSource == 0 {
		return "-"
	}
	return strconv.Itoa(here) + separator + strconv.Itoa(atSource)
}

// Company is the company-wide report on a migration from another mail server.
type Company struct {
	// Users holds one report for each user for whom an import was started.
	Users []apitypes.ImportReport `json:"users"`
	// NotImported lists the addresses of the users for whom no import was started.
	NotImported []string `json:"not_imported,omitempty"`
	// Unreachable lists the offices that did not respond. Their users are missing from the report.
	Unreachable []string `json:"unreachable,omitempty"`
}

// CollectAll fetches the import reports of all users in the company.
func CollectAll(ctx context.Context, c *api.Client) (Company, error) {
	imports, err := api.Imports.Call(ctx, c)
	if err != nil {
		return Company{}, err
	}
	users, err := api.Users.Call(ctx, c)
	if err != nil {
		return Company{}, err
	}
	report := Company{Unreachable: imports.Unreachable}
	var addresses []string
	isStarted := map[string]bool{}
	for _, s := range imports.Users {
		addresses, isStarted[strings.ToLower(s.User)] = append(addresses, s.User), true
	}
	for _, u := range users {
		if !isStarted[strings.ToLower(u.Address)] && !slices.Contains(imports.Unreachable, u.Home) {
			report.NotImported = append(report.NotImported, u.Address)
		}
	}
	report.Users, err = Collect(ctx, c, addresses)
	return report, err
}

// WriteCSV writes the report as one CSV table. The column named "row" gives the type of each row,
// such as a total, a folder, an omitted item or a note. Sentences are translated into l, but column
// names and keywords are not.
func (c Company) WriteCSV(w io.Writer, l *i18n.Language, zone *time.Location) error {
	out := csvfile.NewWriter(w, l.Code)
	out.Write(strings.Fields("user row kind status folder at_source imported local title from date bytes reason")...)
	write := func(r row) {
		date := ""
		if !r.date.IsZero() {
			date = r.date.In(zone).Format(time.RFC3339)
		}
		out.Write(r.user, r.row, r.kind, r.status, r.folder, r.atSource, r.imported, r.local, r.title, r.from, date, r.bytes,
			l.Translate(r.reason))
	}
	for _, office := range c.Unreachable {
		write(row{row: "office", status: "unreachable", title: office})
	}
	for _, report := range c.Users {
		for _, r := range rowsOf(report) {
			r.user = report.State.User
			write(r)
		}
	}
	for _, user := range c.NotImported {
		write(row{user: user, row: "user", status: "not_imported"})
	}
	return out.Flush()
}

type row struct {
	user, row, kind, status, folder string
	atSource, imported, local       string
	title, from, bytes, reason      string
	date                            time.Time
}

func rowsOf(r apitypes.ImportReport) []row {
	// A count is empty rather than 0 unless the report shows that this part of the old server was read.
	messages := row{row: "total", kind: "message"}
	if len(r.Folders)+r.AtSource.Messages+r.Imported.Messages > 0 {
		messages.atSource, messages.imported = strconv.Itoa(r.AtSource.Messages), strconv.Itoa(r.Imported.Messages)
	}
	hasItems := func(c apitypes.ImportCounts) bool { return c.Events+c.Tasks+c.Contacts > 0 }
	total := func(kind string, atSource, local int) row { // includes what the user has added here
		if !hasItems(r.AtSource) && !hasItems(r.Imported) {
			return row{row: "total", kind: kind}
		}
		return row{row: "total", kind: kind, atSource: strconv.Itoa(atSource), local: strconv.Itoa(local)}
	}
	rows := []row{
		{row: "user", status: string(StatusOf(r.State)), date: r.State.At, reason: r.State.Error},
		messages, total("event", r.AtSource.Events, r.Imported.Events),
		total("task", r.AtSource.Tasks, r.Imported.Tasks), total("contact", r.AtSource.Contacts, r.Imported.Contacts),
	}
	if r.AtSource.Notes > 0 {
		rows = append(rows, row{row: "total", kind: "note", atSource: strconv.Itoa(r.AtSource.Notes), local: strconv.Itoa(r.Imported.Notes)})
	}
	for _, f := range r.Folders {
		rows = append(rows, row{row: "folder", kind: f.Kind, folder: f.Source, title: f.Name,
			atSource: strconv.Itoa(f.AtSource), imported: strconv.Itoa(f.Imported), local: strconv.Itoa(f.Local)})
	}
	for _, item := range r.LeftOut {
		x := row{row: "left_out", kind: item.Kind, status: "pending", folder: item.Folder, title: item.Title, from: item.From,
			date: item.Date, reason: item.Reason}
		if item.IsPermanent {
			x.status = "permanent"
		}
		if item.Bytes > 0 {
			x.bytes = strconv.FormatInt(item.Bytes, 10)
		}
		rows = append(rows, x)
	}
	if r.Omitted > 0 {
		rows = append(rows, row{row: "left_out", status: "not_listed", atSource: strconv.Itoa(r.Omitted)})
	}
	for _, note := range r.Notes {
		rows = append(rows, row{row: "note", reason: note})
	}
	return rows
}
