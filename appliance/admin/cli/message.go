package cli

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func (a *app) message() *cobra.Command {
	c := &cobra.Command{Use: "message", Short: "Remove phishing or another message from all mailboxes",
		Long: `Finds a sender's messages in all mailboxes and queues, and removes them at every office.
Users cannot recover a removed message. An administrator can undo the removal for 14 days.`,
		Example: `  posthouse message search --sender it@example.net --subject password
  posthouse message remove --sender it@example.net --subject password`}
	c.AddCommand(a.messageSearch(), a.messageRemove(), a.messageStatus(), a.messageUndo())
	return c
}

func addMessageSearchFlags(c *cobra.Command, q *apitypes.MessageSearch) {
	c.Flags().StringVar(&q.Sender, "sender", "", "the whole `address` in the From header")
	c.Flags().StringVar(&q.Subject, "subject", "", "only messages whose subject contains this text")
	c.Flags().StringVar(&q.MessageID, "message-id", "", "only messages with this Message-ID")
	addSince(c, &q.Since, "7d")
	addUntil(c, &q.Until)
}

func (a *app) messageSearch() *cobra.Command {
	var q apitypes.MessageSearch
	c := a.listing(&cobra.Command{Use: "search", Short: "Show who has a message, and who has read it", Args: required(cobra.NoArgs, "sender"),
		Long: `Lists each different content that matches, and who has, has read, has answered or has
forwarded it, also for 14 days after a removal. The audit log records the search.`,
		Example: "  posthouse message search --sender it@example.net --since 30d",
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			preview, err := api.PreviewRemoval.Call(c.Context(), n, q)
			if err != nil || a.json {
				return a.printResult(preview, err)
			}
			return a.printPreview(preview)
		})})
	addMessageSearchFlags(c, &q)
	return c
}

func (a *app) printPreview(p apitypes.RemovalPreview) error {
	if len(p.Messages) == 0 {
		a.line("No messages found.")
	}
	for _, m := range p.Messages {
		a.line("Content: "+m.Content, printable("Subject: "+m.Subject), printable("Text:    "+m.Text))
		if m.IsRemoved {
			a.line("Status:  removed from all mailboxes")
		}
		err := a.print(nil, "RECIPIENT OFFICE PLACE RECEIVED READ ANSWERED FORWARDED", func(add func(...any)) {
			mark := map[bool]string{true: "yes", false: "-"}
			for _, c := range m.Copies {
				add(c.Address, c.Office, strings.TrimSpace(string(c.Place)+" "+c.Folder), apitypes.FormatTime(c.Received, time.Now()),
					mark[c.IsRead], mark[c.IsAnswered], mark[c.IsForwarded])
			}
		})
		if err != nil {
			return err
		}
		a.line("")
	}

	for _, f := range p.Forwards {
		a.line(printable(fmt.Sprintf("%s has forwarded it out of the company, to %s.", f.User, f.To)))
	}
	a.warnIncomplete(p.Unreachable)
	return nil
}

func (a *app) messageRemove() *cobra.Command {
	var q apitypes.MessageSearch
	var all bool
	c := &cobra.Command{Use: "remove [CONTENT...]", Short: "Remove a message from all mailboxes",
		Args: required(cobra.ArbitraryArgs, "sender"),
		Long: `Removes the message that the search finds, also at offices that are unreachable now. If
several different messages match, name their contents from posthouse message search, or
add --all.`,
		Example: `  posthouse message remove --sender it@example.net --subject password
  posthouse message remove --sender it@example.net 5d41402abc4b2a76b9719d91`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, contents []string) error {
			a.piped = true // a script must pass --yes
			request := apitypes.MessageRemovalRequest{Search: q, Contents: contents}
			if len(contents) == 0 {
				preview, err := api.PreviewRemoval.Call(c.Context(), n, q)
				if err != nil {
					return err
				}
				a.warnIncomplete(preview.Unreachable)
				if request, err = selectFound(preview, all); err != nil {
					return err
				}
			}

			return a.reportRemoval(api.RemoveMessages.Call(c.Context(), n, request))
		})}
	addMessageSearchFlags(c, &q)
	c.Flags().BoolVar(&all, "all", false, "remove all matching messages, even if their contents differ")
	return a.asks(a.listing(c))
}

// selectFound returns the request that removes the only message of a preview, or all of them.
func selectFound(p apitypes.RemovalPreview, all bool) (apitypes.MessageRemovalRequest, error) {
	request := apitypes.MessageRemovalRequest{Search: p.Search}
	for _, m := range p.Messages {
		request.Contents = append(request.Contents, m.Content)
	}

	switch {
	case len(p.Messages) == 0:
		return request, apitypes.Errorf(apitypes.NotFound, "removal.content", "No messages found.")
	case len(p.Messages) > 1 && !all:
		return request, apitypes.Errorf(apitypes.Usage, "removal.several",
			"%d different messages match. Name their contents from posthouse message search, or add --all.", len(p.Messages))
	}
	return request, nil
}

func (a *app) reportRemoval(r apitypes.MessageRemoval, err error) error {
	if err != nil || a.json {
		return a.printResult(r, err)
	}
	a.printRemoval(r)
	return nil
}

func (a *app) printRemoval(r apitypes.MessageRemoval) {
	lineIf := func(isShown bool, format string, args ...any) {
		if isShown {
			a.line("  " + printable(fmt.Sprintf(format, args...)))
		}
	}
	now := time.Now()
	sender := strings.ReplaceAll(r.Sender, "'", `'\''`)

	a.line(printable(fmt.Sprintf("Removal %s: %q from %s, by %s at %s", r.ID, r.Subject, r.Sender, r.By, apitypes.FormatTime(r.At, now))))
	lineIf(true, "Copies removed: %d", r.Removed)
	lineIf(r.IsUndone, "Undone; copies put back: %d", r.Restored)
	lineIf(len(r.Reclaimed) > 0, "Erased before the undo: %s", strings.Join(r.Reclaimed, ", "))
	lineIf(len(r.Confirmed) > 0, "Confirmed by: %s", strings.Join(r.Confirmed, ", "))
	lineIf(len(r.Pending) > 0, "Not confirmed yet: %s", strings.Join(r.Pending, ", "))
	lineIf(r.Held > 0, "Put on hold for external recipients: %d; see posthouse queue list", r.Held)
	lineIf(!r.UndoUntil.IsZero(), "To undo until %s: posthouse message undo %s", apitypes.FormatTime(r.UndoUntil, now), r.ID)
	lineIf(!r.UndoUntil.IsZero(), "To see who has read it: posthouse message search --sender '%s' --since %dd", sender,
		now.Sub(r.Since)/(24*time.Hour)+1)
	lineIf(r.CanBlock && !r.IsUndone, "To block the sender: posthouse filter set --block-sender '%s'", sender)
}

func (a *app) messageStatus() *cobra.Command {
	return a.listing(&cobra.Command{Use: "status", Short: "Show the removals, and the users' reports of phishing", Args: usage(cobra.NoArgs),
		Long: `Shows which offices have confirmed each recent removal, and which messages users have
reported in the last 14 days.`,
		Example: "  posthouse message status",
		RunE: onRead(a, api.MessageRemovals, func(all apitypes.MessageRemovals) error {
			if a.json {
				return a.printResult(all, nil)
			}
			for _, r := range all.Removals {
				a.printRemoval(r)
			}
			if len(all.Reports) == 0 {
				a.line("No user has reported a message in the last 14 days.")
				return nil
			}

			return a.print(nil, "REPORTED BY SENDER REMOVED SUBJECT", func(add func(...any)) {
				for _, r := range all.Reports {
					add(apitypes.FormatTime(r.At, time.Now()), r.By, r.Sender, map[bool]string{true: "yes", false: "no"}[r.IsRemoved], r.Subject)
				}
			})
		})})
}

func (a *app) messageUndo() *cobra.Command {
	return a.asks(a.listing(&cobra.Command{Use: "undo ID", Short: "Put a removed message back", Args: usage(cobra.ExactArgs(1)),
		Long: `Puts each copy back into its folder, with its flags, and names the mailboxes whose copy
has been erased since.`,
		Example: "  posthouse message undo 3fa85f64",
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			return a.reportRemoval(api.UndoRemoval.Call(c.Context(), n, apitypes.MessageRemovalRef{ID: args[0]}))
		})}))
}
