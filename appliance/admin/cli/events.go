package cli

import (
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// events lists the incidents of a period.
func (a *app) events() *cobra.Command {
	var request apitypes.HistoryRequest
	c := a.listing(&cobra.Command{Use: "events", Short: "List outages, elections, maintenance and updates", Args: cobra.NoArgs,
		Long: `Prints the incidents of a period, oldest first, as the History page shows them. Every master
candidate has the history of all offices for 13 months. The cause of an outage is known
once the office is back. With --json, the result includes each office's availability.`,
		Example: `  posthouse events --since 12h
  posthouse events --office plzen --since 30d --json`})
	c.Flags().StringVar(&request.Office, "office", "", "list only this office's incidents")
	addSince(c, &request.Since, "24h")
	c.RunE = a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
		timeline, err := api.Events.Call(c.Context(), n, request)
		if err == nil {
			err = a.ifPlain(c.Context(), n, "what other offices have recorded")
		}
		if err != nil {
			return err
		}
		return a.printEvents(timeline)
	})
	return c
}

func (a *app) printEvents(t apitypes.Timeline) error {
	local := func(t time.Time) string { return t.Local().Format(time.DateTime) }
	if !a.json {
		t.DropFolded()
	}
	if len(t.Incidents) == 0 && !a.json {
		fmt.Fprintf(a.Out, "No incidents were recorded since %s.\n", local(t.Since))
	} else if err := a.print(t, "START DURATION INCIDENT", func(add func(...any)) {
		slices.SortStableFunc(t.Incidents, func(x, y apitypes.Incident) int { return x.Start.Compare(y.Start) })
		for _, x := range t.Incidents {
			duration := "-"
			if x.End.IsZero() {
				duration = apitypes.FormatDuration(t.Until.Sub(x.Start)) + " so far"
			} else if x.End.After(x.Start) {
				duration = apitypes.FormatDuration(x.End.Sub(x.Start))
			}
			add(local(x.Start), duration, x.Text)
		}
	}); err != nil || a.json {
		return err
	}
	if t.Omitted > 0 {
		fmt.Fprintf(a.Err, "%d older incidents are not shown. To narrow the list, use --office.\n", t.Omitted)
	}
	began := t.Until
	for _, office := range t.Offices {
		var unknown time.Duration
		for i, s := range office.Spans {
			switch {
			case s.State != apitypes.AvailabilityUnknown && s.Start.Before(began):
				began = s.Start
			case s.State == apitypes.AvailabilityUnknown && i > 0:
				unknown += s.End.Sub(s.Start)
			}
		}
		if unknown >= time.Minute {
			fmt.Fprintf(a.Err, "%s: unknown for %s, because no office observed it.\n", office.Name, apitypes.FormatDuration(unknown))
		}
	}
	if began.After(t.Since) {
		fmt.Fprintf(a.Err, "Nothing is known about this period before %s.\n", local(began))
	}
	return nil
}
