package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

func (a *app) move() *cobra.Command {
	c := a.listing(&cobra.Command{Use: "move [USER...]", Short: "Move mailboxes to another office while they are in use",
		Long: `Moves mailboxes to another office, including folders, flags, calendars, contacts and
rules. Mail clients do not need to download anything again. Users can keep working; the
mailbox is locked only briefly at the end. Before that final step, you can use --cancel
to stop the move and leave the mailbox where it was.

Without arguments, shows the progress of all moves. With --json, the state of a move is
one of these values:

  waits      the move is queued and has not started
  copying    the mailbox is being copied
  switching  the user's home office is being changed
  done       the move is complete
  cancelled  the move was canceled
  failed     the move failed; the field error gives the reason`,
		Example: `  posthouse move petr@company.com --to praha
  posthouse move
  posthouse move petr@company.com --cancel`})
	to := c.Flags().String("to", "", "destination office")
	cancel := c.Flags().Bool("cancel", false, "cancel the move and leave the mailbox where it is")
	c.RunE = a.on(func(c *cobra.Command, n *api.Client, args []string) error {
		ctx := c.Context()
		switch {
		case len(args) == 0 && (*to != "" || *cancel):
			return &ExitError{exUsage, errors.New("specify the user whose mailbox is being moved")}
		case len(args) == 0:
			ms, err := api.Moves.Call(ctx, n)
			if err != nil {
				return err
			}
			return a.printMoves(ms)
		case *cancel == (*to != ""):
			return &ExitError{exUsage, errors.New("specify either --cancel or a destination: posthouse move " + strings.Join(args, " ") +
				" --to OFFICE")}
		}
		if *cancel {
			for _, who := range args {
				if err := api.CancelMove.Do(ctx, n, who); err != nil {
					return err
				}
				fmt.Fprintf(a.Out, "Canceled the mailbox move for %s.\n", who)
			}
			return nil
		}
		return a.moveAll(ctx, n, args, *to)
	})
	return c
}

// moveAll moves mailboxes and waits until the moves have ended.
func (a *app) moveAll(ctx context.Context, n *api.Client, people []string, to string) error {
	var mine []apitypes.Move
	var bad error
	for _, who := range people {
		if m, err := api.MoveMailbox.Call(ctx, n, apitypes.MoveRequest{User: who, To: to}); err != nil {
			bad = errors.Join(bad, err)
		} else {
			mine = append(mine, m)
		}
	}
	for said := ""; len(mine) > 0; {
		if !mesh.Sleep(ctx, 200*time.Millisecond) {
			return errors.New("the move continues in the background; to see its progress: posthouse move")
		}
		all, err := api.Moves.Call(ctx, n)
		if err != nil {
			return err
		}
		over, now, why := 0, "", ""
		for i := range mine {
			if k := slices.IndexFunc(all, func(m apitypes.Move) bool {
				return m.User == mine[i].User &&
					m.StartedAt.Equal(mine[i].StartedAt)
			}); k >= 0 {
				mine[i] = all[k]
			}
			if now = mine[i].DescribeProgress(); mine[i].IsFinished() {
				over++
			} else if mine[i].Error != "" {
				why = ": " + mine[i].Error
			}
		}
		if len(mine) > 1 {
			now = fmt.Sprintf("%d of %d moves finished%s", over, len(mine), why)
		}
		if over < len(mine) {
			if now != said {
				said = now
				fmt.Fprintln(a.Err, now)
			}
			continue
		}
		if a.json {
			return errors.Join(bad, a.printMoves(mine))
		}
		for i := range mine {
			m := &mine[i]
			if m.State != apitypes.MoveDone {
				bad = errors.Join(bad, errors.New(m.DescribeResult()))
				continue
			}
			fmt.Fprintln(a.Out, m.DescribeResult())
		}
		break
	}
	return bad
}

func (a *app) printMoves(ms []apitypes.Move) error {
	if len(ms) == 0 && !a.json {
		fmt.Fprintln(a.Out, "There are no mailbox moves. To start one: posthouse move USER --to OFFICE")
		return nil
	}
	return a.print(ms, "USER FROM TO STATE", func(add func(...any)) {
		for i := range ms {
			m := &ms[i]
			add(m.User, m.From, m.To, m.DescribeProgress())
		}
	})
}
