package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// phone returns the command "user phone".
func (a *app) phone() *cobra.Command {
	c := &cobra.Command{Use: "phone", Short: "Manage a user's ActiveSync devices",
		Long:    "Lists the devices that use Exchange ActiveSync, and blocks or wipes a lost one.",
		Example: "  posthouse user phone list eva"}
	c.AddCommand(a.listPhones(),
		a.asks(a.changePhone(apitypes.BlockPhone, "Stop a phone from synchronizing",
			"Refuses a phone at all offices. The phone keeps its data and its password.")),
		a.asks(a.changePhone(apitypes.WipePhone, "Wipe the account from a phone",
			"Blocks a phone and orders it to delete the account, also after a password change.\n"+apitypes.WipeCaveat)),
		a.asks(a.changePhone(apitypes.AllowPhone, "Withdraw a block or a wipe",
			"Lets a phone synchronize again. After a wipe, the user must add the account again.")),
		a.asks(a.changePhone(apitypes.RemovePhone, "Remove an unused phone from the list",
			"Removes a phone from the list. It returns if it synchronizes again.")))
	return c
}

func (a *app) listPhones() *cobra.Command {
	return a.listing(&cobra.Command{Use: "list ADDRESS", Short: "List a user's phones and their last sync",
		Long:    "Lists a user's ActiveSync devices, with their last sync and the progress of a wipe.",
		Example: "  posthouse user phone list eva",
		Args:    usage(cobra.ExactArgs(1)), RunE: a.onUser(func(c *cobra.Command, n *api.Client, args []string) error {
			all, err := api.Phones.Call(c.Context(), n, args[0])
			if err != nil {
				return err
			}
			return a.printPhones(all)
		})})
}

func (a *app) changePhone(action apitypes.PhoneAction, short, long string) *cobra.Command {
	return a.listing(&cobra.Command{Use: string(action) + " ADDRESS NAME|ID", Short: short, Long: long,
		Example: "  posthouse user phone " + string(action) + " eva iPhone",
		Args:    usage(cobra.ExactArgs(2)), RunE: a.onUser(func(c *cobra.Command, n *api.Client, args []string) error {
			all, err := api.ChangePhone.Call(c.Context(), n, apitypes.PhoneChange{Address: args[0], Phone: args[1], Action: action})
			if err != nil {
				return err
			}
			return a.printPhones(all)
		})})
}

func (a *app) printPhones(all apitypes.PhoneList) error {
	if all.IsUnknown {
		return apitypes.Errorf(apitypes.Unavailable, "phone.home", "The user's office is not responding. Try again later.")
	}
	if !all.IsOn {
		fmt.Fprintln(a.Err, "ActiveSync is off. To turn it on: posthouse settings set --activesync on")
	}
	return a.print(all, "ID NAME LAST-SYNC STATE", func(add func(...any)) {
		for _, p := range all.Phones {
			add(p.ID, p.Name, p.LastSync.Local().Format("2006-01-02 15:04"), string(p.State))
		}
	})
}
