package cli

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// apiToken returns the command "admin token".
func (a *app) apiToken() *cobra.Command {
	c := &cobra.Command{Use: "token", Short: "Manage API tokens for scripts",
		Long: `A script sends an API token as "Authorization: Bearer TOKEN" to a master candidate. The
token has its administrator's current role, needs no second factor and opens no pages.
A new password or a two-factor reset revokes all tokens of the account.`,
		Example: "  posthouse admin token add provisioning hr-sync"}
	c.AddCommand(a.addAPIToken(), a.listAPITokens(), a.asks(&cobra.Command{Use: "remove ADMIN NAME", Short: "Revoke an API token",
		Long:    "Revokes an API token. It stops working at once at every reachable office.",
		Example: "  posthouse admin token remove provisioning hr-sync",
		Args:    usage(cobra.ExactArgs(2)), RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			if err := api.RevokeAPIToken.Do(c.Context(), n, apitypes.APITokenRef{Administrator: args[0], Name: args[1]}); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "Revoked the API token \"%s\" of %s.\n", printable(args[1]), args[0])
			return nil
		})}))
	return c
}

func (a *app) addAPIToken() *cobra.Command {
	days := apitypes.DefaultAPITokenDays
	c := a.listing(&cobra.Command{Use: "add ADMIN NAME", Short: "Create an API token and print it once",
		Long: `Creates an API token for the administrator ADMIN and prints it. It cannot be shown again.
The administrator, or else the postmaster, receives a message about it.`,
		Example: "  posthouse admin token add provisioning hr-sync --valid-for 90d\n" +
			"  posthouse admin token add anna report --json | jq -r .token",
		Args: usage(cobra.ExactArgs(2)), RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			ref := apitypes.APITokenRef{Administrator: args[0], Name: args[1]}
			t, err := api.CreateAPIToken.Call(c.Context(), n, apitypes.APITokenRequest{APITokenRef: ref, Days: &days})
			if err != nil {
				return err
			}
			return a.report(t, "Created the API token \"%s\", valid until %s. It is shown only once.\n%s\n", printable(t.Name),
				t.Expires.Local().Format(time.DateOnly), t.Token)
		})})
	c.Flags().Var(validity{&days, 24}, "valid-for", "time until the token expires, such as 90d; at most 730d")
	return c
}

func (a *app) listAPITokens() *cobra.Command {
	return a.listing(&cobra.Command{Use: "list [ADMIN]", Short: "List API tokens and their last use",
		Long:    "Lists the API tokens of one administrator or of all, with their last use in the past 90 days.",
		Example: "  posthouse admin token list\n  posthouse admin token list provisioning",
		Args:    usage(cobra.MaximumNArgs(1)), RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			var q apitypes.APITokenQuery
			if len(args) == 1 {
				q.Administrator = args[0]
			}
			all, err := api.APITokens.Call(c.Context(), n, q)
			if err != nil {
				return err
			}
			if len(all.Unreachable) > 0 {
				fmt.Fprintf(a.Err, "No response from %s, so the last use may be out of date.\n", apitypes.FormatList(all.Unreachable))
			}
			return a.print(all, "ID ADMIN NAME CREATED EXPIRES LAST-USED FROM", func(add func(...any)) {
				for _, t := range all.Tokens {
					expires, at, from := t.Expires.Local().Format(time.DateOnly), "-", "-"
					if t.IsExpired {
						expires = "expired"
					}
					if t.LastUsed != nil {
						at, from = t.LastUsed.At.Local().Format("2006-01-02 15:04"), dash(t.LastUsed.From)
					}
					add(t.ID, t.Administrator, t.Name, t.Created.Local().Format(time.DateOnly), expires, at, from)
				}
			})
		})})
}
