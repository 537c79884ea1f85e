package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// queued returns the queued messages that match which, at all offices unless it names one. It reports the offices that did not
// respond and the number of unlisted messages.
func (a *app) queued(ctx context.Context, n *api.Client, which apitypes.QueueSelector) ([]apitypes.QueueEntry, error) {
	q, err := api.FindQueued.Call(ctx, n, which)
	for _, m := range q.More {
		more := apitypes.Pluralize(m.Messages, "more message is queued", "more messages are queued")
		fmt.Fprintf(a.Err, "%s for %s at %s (not listed).\n", more, m.Destination, m.Office)
	}
	if len(q.Unreachable) > 0 {
		fmt.Fprintf(a.Err, "No response from %s, so the list of queued messages may be incomplete.\n", apitypes.FormatList(q.Unreachable))
	}
	if q.LocalOnly {
		a.onlyHere("mail queued at other offices")
	}
	return q.Entries, err
}

func (a *app) onlyHere(hidden string) {
	fmt.Fprintf(a.Err, "This is a branch-only office, so it cannot show %s.\n", hidden)
}

// ifPlain explains what is not shown at a branch-only office.
func (a *app) ifPlain(ctx context.Context, n *api.Client, hidden string) error {
	s, err := api.Status.Call(ctx, n)
	if slices.ContainsFunc(s.Members, func(m apitypes.Member) bool { return m.Name == s.Node && !m.Candidate }) {
		a.onlyHere(hidden)
	}
	return err
}

// where finds a message by its number: at an office, or at the only one that has it.
func (a *app) where(ctx context.Context, n *api.Client, id, at string) (apitypes.QueueEntry, error) {
	es, err := a.queued(ctx, n, apitypes.QueueSelector{ID: id, Office: at})
	if err != nil {
		return apitypes.QueueEntry{}, err
	}
	switch {
	case len(es) == 0:
		return apitypes.QueueEntry{}, apitypes.Errorf(apitypes.NotFound, "queue.unknown", "There is no message %s in the queue.", id)
	case slices.ContainsFunc(es, func(e apitypes.QueueEntry) bool { return e.Office != es[0].Office }):
		return apitypes.QueueEntry{}, apitypes.Errorf(apitypes.Usage, "queue.several",
			"Several offices have a message with the ID %s. Add --office OFFICE to choose one.", id)
	}
	return es[0], nil
}

func (a *app) queue() *cobra.Command {
	c := &cobra.Command{Use: "queue", Short: "Manage the mail queues of all offices",
		Long: `Mail that cannot be delivered yet is queued at the office that accepted it. It may be
waiting for an unreachable office, for an external mail server that is not responding,
or for an administrator. Queued mail is sent automatically as soon as possible. These
commands show and manage the queue. An action covers the selected recipients at every
office that has the message, and fails if one of them does not confirm it.`,
		Example: `  posthouse queue list
  posthouse queue retry --to example.net`}
	var which apitypes.QueueSelector
	list := a.listing(&cobra.Command{Use: "list", Short: "List queued messages", Args: usage(cobra.NoArgs),
		Long: `Lists the queued messages at all reachable offices. For each message, shows the
recipients, when it was accepted, when the next attempt is due, and why it is delayed.
At a branch-only office, the list has only that office's messages.

DESTINATION is an office, an external domain, local (mailboxes at the same office) or
gateway (the office that sends mail to the Internet). A message has one line for each
destination. Mail that a gateway has taken is listed at that gateway. If the gateway
does not list it, it appears at its origin. --to OFFICE also selects the external mail
that the office has taken as a gateway.`,
		Example: `  posthouse queue list
  posthouse queue list --json`})
	list.Flags().StringVar(&which.Destination, "to", "", "list only messages for this destination, as shown in the DESTINATION column")
	list.Flags().StringVar(&which.Office, "office", "", "list only messages queued at this office")
	list.RunE = a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
		which.All = which.Destination == ""
		es, err := a.queued(c.Context(), n, which)
		if err != nil {
			return err
		}
		return a.print(es, "OFFICE ID DESTINATION FROM RECIPIENTS ACCEPTED NEXT-ATTEMPT REASON", func(add func(...any)) {
			now := time.Now()
			for _, e := range es {
				next := e.RetryCondition
				if e.NextAttempt != nil {
					next = apitypes.FormatTime(*e.NextAttempt, now)
				}
				var to []string
				for _, r := range e.Recipients {
					if r.State != "done" {
						to = append(to, r.Address)
					}
				}
				accepted := e.Accepted.Local().Format("2006-01-02 15:04")
				add(e.Office, e.ID, e.Destination, "<"+e.From+">", apitypes.FormatList(to), accepted, next, e.Reason)
			}
		})
	})
	c.AddCommand(list)
	var at string
	show := a.listing(&cobra.Command{Use: "show ID", Short: "Show a queued message and its recipients", Args: usage(cobra.ExactArgs(1)),
		Long: `Shows a queued message with its recipients, the delivery state of each, and the last
reply from the remote server.`,
		Example: `  posthouse queue show 19
  posthouse queue show 19 --json`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			e, err := a.where(c.Context(), n, args[0], at)
			if err != nil {
				return err
			}
			if !a.json {
				fmt.Fprintf(a.Out, "message %s at %s, from <%s>, %d bytes, accepted %s, %s, for %s\n", e.ID, e.Office, e.From, e.Size,
					apitypes.FormatTime(e.Accepted, time.Now()), apitypes.Pluralize(e.Attempts, "attempt", "attempts"), e.Destination)
			}
			return a.print(e, "RECIPIENT STATE LAST-REPLY", func(add func(...any)) {
				for _, r := range e.Recipients {
					add(r.Address, r.State, dash(r.LastReply))
				}
			})
		})})
	show.Flags().StringVar(&at, "office", "", "office that holds the message, if the ID exists at several offices")
	c.AddCommand(show)
	c.AddCommand(withHelp(a.queueAction("retry", "Retry delivery of queued messages now",
		"%s scheduled for immediate retry.\n", false, api.QueueRetry),
		"Retries delivery now instead of waiting for the next scheduled attempt.",
		`  posthouse queue retry 19
  posthouse queue retry --to example.net
  posthouse queue retry --all`))
	c.AddCommand(withHelp(a.queueAction("hold", "Put queued messages on hold", "%s put on hold.\n", false, api.QueueHold),
		"Puts messages on hold until they are released. Messages on hold do not expire.",
		`  posthouse queue hold 19
  posthouse queue hold 19 --recipient eva@example.net
  posthouse queue hold --to example.net`))
	c.AddCommand(withHelp(a.queueAction("release", "Release messages that are on hold", "%s released.\n", false, api.QueueRelease),
		"Resumes delivery of messages that are on hold or could not be delivered.",
		`  posthouse queue release 19
  posthouse queue release --all`))
	c.AddCommand(withHelp(a.queueAction("remove", "Permanently delete queued messages without notifying the senders",
		"%s deleted.\n", true, api.QueueDelete),
		`Permanently deletes queued messages without notifying their senders. In a script,
this requires --yes.`,
		`  posthouse queue remove 19
  posthouse queue remove --to example.net --yes`))
	return c
}

func (a *app) queueAction(use, short, said string, ask bool, op api.Op[apitypes.QueueSelector, int]) *cobra.Command {
	var act apitypes.QueueSelector
	c := &cobra.Command{Use: use + " [ID]", Short: short, Args: usage(cobra.MaximumNArgs(1)),
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			if len(args) == 1 {
				act.ID = args[0]
			}
			if act.ID == "" && act.Destination == "" && !act.All {
				return &ExitError{exUsage, fmt.Errorf("specify an ID, --to DESTINATION or --all")}
			}
			if ask && act.ID == "" && !a.sure && !isTerminal(a.In) {
				return &ExitError{exUsage, fmt.Errorf("this can permanently delete several messages; add --yes to confirm")}
			}
			to := act.Destination
			if act.ID != "" && act.Office == "" {
				e, err := a.where(c.Context(), n, act.ID, "")
				if err != nil {
					return err
				}
				act.Office, to = e.Office, cmp.Or(to, e.Gateway, e.Destination)
			}
			k, err := op.Call(c.Context(), n, act)
			if err != nil {
				return err
			}
			if act.ID != "" { // the operation counts recipients
				k = min(k, 1)
			}
			var away []string
			if use == "retry" && k > 0 {
				if away, err = unreachable(c.Context(), n, to); err != nil {
					return err
				}
			}
			if to == "" || len(away) == 0 {
				fmt.Fprintf(a.Out, said, apitypes.Pluralize(k, "message", "messages"))
			}
			for _, office := range away {
				fmt.Fprintf(a.Out, "%s is unreachable. Its mail will be sent automatically when it reconnects.\n", office)
			}
			return nil
		})}
	c.Flags().StringVar(&act.Destination, "to", "", "select all messages for this destination, as shown by posthouse queue list")
	c.Flags().StringArrayVar(&act.Recipients, "recipient", nil, "select only this recipient of the message ID; can be repeated")
	c.Flags().BoolVar(&act.All, "all", false, "select all messages queued at the office")
	c.Flags().StringVar(&act.Office, "office", "", "office whose queue to use (default: the office that holds ID, or else this office)")
	if ask {
		a.asks(c)
	}
	return c
}

// unreachable returns the destination if it is an office that cannot be reached; "" asks
// for all such offices for which mail waits here.
func unreachable(ctx context.Context, n *api.Client, destination string) (names []string, err error) {
	s, err := api.Status.Call(ctx, n)
	for _, m := range s.Members {
		if (m.State == "unreachable" || m.State == "left") && (m.Name == destination || destination == "" && m.QueuedRecipients > 0) {
			names = append(names, m.Name)
		}
	}
	return names, err
}
