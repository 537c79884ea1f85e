package cli

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/mailstore/mime"
)

// trace finds out where a message is.
func (a *app) trace() *cobra.Command {
	r := apitypes.TraceRequest{Days: 3}
	c := a.listing(&cobra.Command{Use: "trace [WORD...]", Short: "Show the delivery history of a message",
		Long: `Shows the delivery history of matching messages: when they were accepted, where they
were sent, and how other servers replied. Searches the envelope sender, the From address
and name, the recipients, the subject and the message ID at all reachable offices. A flag
alone is also a search. The period is the last 3 days by default, and at most 30.

With --json, some events have different names: waits means queued, put off means
temporarily rejected, and sent on means forwarded.`,
		Example: `  posthouse trace anna@company.com
  posthouse trace invoice --sender bank --since 30d
  posthouse trace --status rejected --since 2h`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			r.Text = strings.Join(args, " ")
			t, err := api.Trace.Call(c.Context(), n, r)
			if err == nil {
				err = a.ifPlain(c.Context(), n, "mail that passed only through other offices")
			}
			if err != nil {
				return err
			}
			if err := a.printTrace(t); err != nil || a.json {
				return err
			}
			if len(t.Messages) == 0 && r.Since.IsZero() {
				fmt.Fprintf(a.Out, "No matching messages in the last %s.\n", apitypes.Pluralize(r.Days, "day", "days"))
			} else if len(t.Messages) == 0 {
				fmt.Fprintf(a.Out, "No matching messages since %s.\n", t.Since.Local().Format(time.DateTime))
			}
			if t.IsLimited {
				fmt.Fprintln(a.Err, "Only the newest matches are shown. Narrow the search to see the others.")
			}
			a.warnIncomplete(t.Unreachable)
			return nil
		})})
	addSince(c, &r.Since, "")
	f := c.Flags()
	f.StringVar(&r.Sender, "sender", "", "part of the sender's address or name")
	f.StringVar(&r.Recipient, "recipient", "", "part of a recipient's address or name")
	f.StringVar((*string)(&r.Status), "status", "", "delivered, waiting, rejected, failed, quarantined or junk")
	f.StringVar(&r.Office, "office", "", "only mail from or to the users of this office")
	return c
}

// printTrace prints one row per step. Scripts rely on the columns, so the senders and the folder are part of the details.
func (a *app) printTrace(t apitypes.Trace) error {
	return a.print(t, "TIME OFFICE EVENT RECIPIENTS DETAILS SUBJECT", func(add func(...any)) {
		for _, m := range t.Messages {
			for i, s := range m.Steps {
				details := s.By
				if s.Detail != "" {
					details = strings.TrimPrefix(details+": "+s.Detail, ": ")
				}
				if s.Folder != "" {
					details += " (folder " + s.Folder + ")"
				}
				if i == 0 && m.Author != "" && !strings.EqualFold(m.Author, m.From) {
					author := mime.SplitAddress(m.AuthorName, m.Author)
					from := author.Label()
					if author.Email() != "" {
						from = strings.TrimSpace(m.AuthorName + " <" + m.Author + ">")
					}
					details += fmt.Sprintf(" (from %s, envelope sender <%s>)", from, m.From)
				}
				add(s.At.Local().Format(time.DateTime), s.Office, i18n.All[0].Translate(s.Action), strings.Join(s.To, ","),
					dash(strings.TrimSpace(details)), dash(m.Subject))
			}
		}
	})
}
