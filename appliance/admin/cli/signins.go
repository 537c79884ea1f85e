package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/security/signin"
)

// signIns searches the sign-in history.
func (a *app) signIns() *cobra.Command {
	var (
		search apitypes.SignInSearch
		limit  int
	)
	c := a.listing(&cobra.Command{Use: "sign-ins [ACCOUNT]", Short: "Search the sign-in history", Args: usage(cobra.MaximumNArgs(1)),
		Long: `Lists successful and failed sign-ins of the last 90 days at all offices, newest first.
ACCOUNT is a user's address or an administrator's name. Equal attempts on one day share
a line: TIME is the first of them, and LAST is the last. An address that starts with "~"
is the last of many, because the account had reached its limit of entries for the day.`,
		Example: `  posthouse sign-ins petr
  posthouse sign-ins --outcome failed --since 2026-12-01
  posthouse sign-ins --from 203.0.113.0/24 --protocol imap --json`})
	f := c.Flags()
	f.StringVar(&search.From, "from", "", "IP address or network of the client")
	f.StringVar(&search.Protocol, "protocol", "", "one of "+strings.Join(signin.ProtocolNames(), ", "))
	f.StringVar((*string)(&search.Outcome), "outcome", "", "success, failed (any failure), wrong-password, wrong-code or refused")
	addSince(c, &search.Since, "")
	addUntil(c, &search.Until)
	f.IntVar(&limit, "limit", 100, "maximum number of entries, or 0 for all")
	c.RunE = a.on(func(c *cobra.Command, n *api.Client, args []string) error {
		if len(args) > 0 {
			search.Account = args[0]
		}
		if limit < 0 {
			return &ExitError{exUsage, fmt.Errorf("--limit %d: expected 0 or more", limit)}
		}
		list, err := api.CollectSignIns(c.Context(), n, search, limit)
		if err == nil {
			err = a.ifPlain(c.Context(), n, "sign-ins that other offices recorded")
		}
		if err != nil {
			return err
		}
		return a.printSignIns(list)
	})
	return c
}

func (a *app) printSignIns(list apitypes.SignInList) error {
	err := a.print(list, "TIME LAST COUNT ACCOUNT OUTCOME PROTOCOL CREDENTIAL FROM OFFICE BROWSER", func(add func(...any)) {
		for _, x := range signin.Label(i18n.All[0], list.SignIns) {
			if x.IsAdmin {
				x.Account += " (administrator)"
			}
			if x.IsSummary {
				x.From = "~" + x.From
			}
			if x.Via != "" {
				x.Office += " via " + x.Via
			}
			add(x.At.Local().Format(time.DateTime), x.LastAt.Local().Format(time.TimeOnly), x.Count, x.Account, x.OutcomeLabel, x.Protocol,
				x.ProofLabel, dash(x.From), x.Office, dash(x.Browser))
		}
	})
	if err != nil || a.json {
		return err
	}
	if len(list.SignIns) == 0 {
		fmt.Fprintln(a.Out, "No sign-ins were found.")
	}
	if list.NextPage != "" {
		fmt.Fprintln(a.Err, "There are older entries. To list them all, add --limit 0.")
	}
	a.warnIncomplete(list.Unreachable)
	return nil
}

func (a *app) warnIncomplete(unreachable []string) {
	if len(unreachable) > 0 {
		fmt.Fprintf(a.Err, "No response from %s, so the results may be incomplete.\n", apitypes.FormatList(unreachable))
	}
}

// userSessions lists a user's browser sessions.
func (a *app) userSessions() *cobra.Command {
	return a.ours(a.listing(&cobra.Command{Use: "sessions ADDRESS", Short: "List the browsers in which a user is signed in",
		Args: usage(cobra.ExactArgs(1)),
		Long: `Lists the user's browser sessions that have not ended, newest first. A session lasts
7 days. To end one or all of them, use posthouse user sign-out.`,
		Example: `  posthouse user sessions petr`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			all, err := api.UserSessions.Call(c.Context(), n, args[0])
			if err != nil {
				return err
			}
			err = a.print(all, "SESSION SINCE BROWSER FROM CREDENTIAL", func(add func(...any)) {
				for _, x := range signin.Label(i18n.All[0], all.Sessions) {
					add(x.Session, x.At.Local().Format(time.DateTime), dash(x.Browser), dash(x.From), x.ProofLabel)
				}
			})
			if !a.json {
				a.warnIncomplete(all.Unreachable)
			}
			return err
		})}))
}

// signOut ends one or all of a user's sessions.
func (a *app) signOut() *cobra.Command {
	var session string
	c := a.asks(&cobra.Command{Use: "sign-out ADDRESS", Short: "Sign a user out everywhere, or in one browser",
		Args: usage(cobra.ExactArgs(1)),
		Long: `Ends all of the user's browser sessions and disconnects mail clients, at all offices.
The browsers stop receiving notifications and are no longer trusted computers.

The password and app passwords keep working, so mail clients reconnect by themselves. If
a device was lost, also revoke its app password or reset the password.`,
		Example: `  posthouse user sign-out petr
  posthouse user sign-out petr --session 5f0c1d7e9a3b4c6d8e2f1a0b3c4d5e6f`})
	c.Flags().StringVar(&session, "session", "", "end only this browser session; see posthouse user sessions")
	c.RunE = a.on(func(c *cobra.Command, n *api.Client, args []string) error {
		where, run := "everywhere", func(ctx context.Context) error { return api.SignOutEverywhere.Do(ctx, n, args[0]) }
		if c.Flags().Changed("session") {
			where, run = "in one browser", func(ctx context.Context) error {
				return api.EndSession.Do(ctx, n, apitypes.SessionRef{Address: args[0], Session: session})
			}
		}
		if err := run(c.Context()); err != nil {
			return err
		}
		fmt.Fprintf(a.Out, "%s was signed out %s.\n", args[0], where)
		return nil
	})
	return a.ours(c)
}
