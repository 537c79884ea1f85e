package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

// trace answers "where is my message?".
func (a *app) trace() *cobra.Command {
	days := 3
	c := a.listing(&cobra.Command{Use: "trace WORD...", Short: "Show the delivery history of a message", Args: usage(cobra.MinimumNArgs(1)),
		Long: `Shows the delivery history of matching messages: when they were accepted, where they
were sent, and how other servers replied. Searches the sender, recipients, subject and
message ID at all reachable offices.

With --json, some events have different names: waits means queued, put off means
temporarily rejected, and sent on means forwarded.`,
		Example: `  posthouse trace anna@company.com
  posthouse trace 'offer january' --days 30`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			t, err := api.Trace.Call(c.Context(), n, apitypes.TraceRequest{Text: strings.Join(args, " "), Days: days})
			if err == nil {
				err = a.ifPlain(c.Context(), n, "mail that passed only through other offices")
			}
			if err != nil {
				return err
			}
			if err := a.print(t, "TIME OFFICE EVENT RECIPIENTS DETAILS SUBJECT", func(add func(...any)) {
				for _, m := range t.Messages {
					for _, s := range m.Steps {
						said := s.By
						if s.Detail != "" {
							said = strings.TrimPrefix(said+": "+s.Detail, ": ")
						}
						add(s.At.Local().Format("2006-01-02 15:04:05"), s.Office, i18n.All[0].Translate(s.Action), strings.Join(s.To, ","), dash(said),
							dash(m.Subject))
					}
				}
			}); err != nil || a.json {
				return err
			}
			if len(t.Messages) == 0 {
				fmt.Fprintf(a.Out, "No matching messages in the last %s.\n", apitypes.Pluralize(days, "day", "days"))
			}
			if len(t.Unreachable) > 0 {
				fmt.Fprintf(a.Err, "No response from %s, so the results may be incomplete.\n", apitypes.FormatList(t.Unreachable))
			}
			return nil
		})})
	c.Flags().IntVar(&days, "days", 3, "number of days to search, at most 30")
	return c
}
