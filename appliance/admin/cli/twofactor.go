package cli

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// userTwoFactor returns the command "user two-factor".
func (a *app) userTwoFactor() *cobra.Command {
	c := &cobra.Command{Use: "two-factor", Short: "List and reset second factors",
		Long: `Users set up their second factors under Settings. To choose who needs one, use
posthouse settings set --two-factor.`,
		Example: "  posthouse user two-factor list --missing"}
	c.AddCommand(a.listTwoFactor(), a.asks(&cobra.Command{Use: "reset ADDRESS", Short: "Remove a user's second factors",
		Long: `Removes the user's authenticator app, passkeys and recovery codes, ends all sessions and
notifies the user. The password and the app passwords keep working. A reset also lets a
user who missed the grace period enroll from outside the offices for 7 days.`,
		Example: "  posthouse user two-factor reset eva", Args: usage(cobra.ExactArgs(1)),
		RunE: a.onUser(func(c *cobra.Command, n *api.Client, args []string) error {
			return a.resetTwoFactor(c, n, apitypes.TwoFactorReset{User: args[0]})
		})}))
	return c
}

// adminTwoFactor returns the command "admin two-factor".
func (a *app) adminTwoFactor() *cobra.Command {
	c := &cobra.Command{Use: "two-factor", Short: "Reset an administrator's second factors",
		Long: `Administrators set up their second factors in the admin console. To see who has, use
posthouse user two-factor list.`,
		Example: "  posthouse admin two-factor reset karla"}
	c.AddCommand(a.asks(&cobra.Command{Use: "reset NAME", Short: "Remove an administrator's second factors",
		Long: `Removes the administrator's authenticator app, passkeys and recovery codes, and ends all
sessions. As root at a master candidate, you can always do this, even for the last administrator.`,
		Example: "  posthouse admin two-factor reset karla", Args: usage(cobra.ExactArgs(1)),
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			return a.resetTwoFactor(c, n, apitypes.TwoFactorReset{Administrator: args[0]})
		})}))
	return c
}

func (a *app) resetTwoFactor(c *cobra.Command, n *api.Client, r apitypes.TwoFactorReset) error {
	if err := api.ResetTwoFactor.Do(c.Context(), n, r); err != nil {
		return err
	}
	fmt.Fprintf(a.Out, "Two-factor authentication was reset for %s.\n", r.User+r.Administrator)
	if r.User != "" {
		fmt.Fprintf(a.Out, "App passwords keep working. If a device was lost, revoke its password: posthouse user app-password list %s\n", r.User)
	}
	return nil
}

func (a *app) listTwoFactor() *cobra.Command {
	var onlyMissing bool
	c := a.listing(&cobra.Command{Use: "list", Short: "List who has set up two-factor authentication",
		Long:    "Lists administrators and enabled users with their second factors and number of app passwords.",
		Example: "  posthouse user two-factor list --missing", Args: usage(cobra.NoArgs),
		RunE: onRead(a, api.TwoFactorStatus, func(status apitypes.TwoFactorStatus) error {
			status.Accounts = slices.DeleteFunc(status.Accounts, func(x apitypes.TwoFactorAccount) bool { return onlyMissing && x.IsEnrolled })
			yesNo := map[bool]string{true: "yes", false: "no"}
			return a.print(status, "ACCOUNT KIND OFFICE ENROLLED AUTHENTICATOR PASSKEYS APP-PASSWORDS", func(add func(...any)) {
				for _, x := range status.Accounts {
					kind, enrolled := "user", yesNo[x.IsEnrolled]
					if x.IsAdministrator {
						kind = "administrator"
					}
					if x.NeedsReset {
						enrolled = "needs reset"
					}
					add(x.Account, kind, dash(x.Office), enrolled, yesNo[x.HasAuthenticator], x.Passkeys, x.AppPasswords)
				}
			})
		})})
	c.Flags().BoolVar(&onlyMissing, "missing", false, "list only the accounts that have not enrolled")
	return c
}
