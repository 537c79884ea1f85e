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
to stop the move and leave the mailbox where it was. A move continues by itself after an
office has restarted.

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
	watcher := moveWatcher{}
	for said := ""; len(mine) > 0; {
		if !mesh.Sleep(ctx, 200*time.Millisecond) {
			return errors.New("the move continues in the background; to see its progress: posthouse move")
		}
		all, err := api.Moves.Call(ctx, n)
		if err != nil && !errors.Is(err, api.ErrNoResponse) {
			return err
		}
		mine, err = watcher.update(mine, all, time.Now())
		bad = errors.Join(bad, err)

		over, now, why := 0, "", ""
		for i := range mine {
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

// unlistedLimit is how long a move may be missing from the list, as it is while its office restarts.
const unlistedLimit = 5 * time.Minute

// moveWatcher holds since when the move of each user has been missing from the list.
type moveWatcher map[string]time.Time

// update returns the current state of the moves in mine. It drops those that all has lacked for too long, and names them in the error.
func (w moveWatcher) update(mine, all []apitypes.Move, now time.Time) (current []apitypes.Move, err error) {
	for _, m := range mine {
		i := slices.IndexFunc(all, func(x apitypes.Move) bool { return x.User == m.User && x.StartedAt.Equal(m.StartedAt) })
		switch {
		case i >= 0:
			m = all[i]
			delete(w, m.User)
		case m.IsFinished():
		case w[m.User].IsZero():
			w[m.User] = now
			m = apitypes.Move{User: m.User, From: m.From, To: m.To, StartedAt: m.StartedAt, State: apitypes.MoveQueued}
			m.Error = fmt.Sprintf("The office %s does not report the move.", m.From)
		case now.Sub(w[m.User]) > unlistedLimit:
			err = errors.Join(err, apitypes.Errorf(apitypes.Unavailable, "move.unlisted",
				"The office %s no longer reports the move of %s. When it is online, run posthouse move, and repeat the move if it is not listed.",
				m.From, m.User))
			continue
		}
		current = append(current, m)
	}
	return current, err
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
