package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// newPeople returns the command for an office's defaults for new users.
func (a *app) newPeople() *cobra.Command {
	var quota size
	var groups []string
	c := a.listing(&cobra.Command{Use: "defaults [OFFICE]", Short: "Show or set an office's default quota and groups for new users",
		Long: `Without flags, shows the defaults for new users at each office. With --quota or
--groups, changes the defaults of OFFICE. The defaults apply to every user created
afterward, whether on the command line, in the admin console, by import or from a
directory.`,
		Example: "  posthouse user defaults\n  posthouse user defaults plzen --quota 5G --groups warehouse,drivers",
		Args:    usage(cobra.MaximumNArgs(1))})
	c.Flags().Var(&quota, "quota", "mailbox quota for new users, such as 5G; 0 uses the company default")
	c.Flags().StringSliceVar(&groups, "groups", nil, "complete list of groups that new users join; \"\" for none")
	c.RunE = a.on(func(c *cobra.Command, n *api.Client, args []string) error {
		r := apitypes.UserDefaultsChange{Quota: ifSet(c, "quota", int64(quota)), Groups: ifSet(c, "groups", groups)}
		if changes := r.Quota != nil || r.Groups != nil; changes && len(args) == 0 {
			return apitypes.Errorf(apitypes.Usage, "newcomers.office", "Specify an office: posthouse user defaults OFFICE.")
		} else if changes {
			r.Office = args[0]
			x, err := api.ChangeUserDefaults.Call(c.Context(), n, r)
			if err != nil {
				return err
			}
			return a.printNewPeople([]apitypes.UserDefaults{x})
		}
		all, err := api.UserDefaults.Call(c.Context(), n)
		if err != nil {
			return err
		}
		if len(args) == 1 {
			all = slices.DeleteFunc(all, func(x apitypes.UserDefaults) bool { return !strings.EqualFold(x.Office, args[0]) })
			if len(all) == 0 {
				return apitypes.Errorf(apitypes.NotFound, "node.unknown", "There is no office named %s.", args[0])
			}
		}
		return a.printNewPeople(all)
	})
	return c
}

func (a *app) printNewPeople(all []apitypes.UserDefaults) error {
	return a.print(all, "OFFICE QUOTA GROUPS", func(add func(...any)) {
		for _, x := range all {
			quota := "company default"
			if x.Quota > 0 {
				quota = apitypes.FormatSize(x.Quota)
			}
			add(x.Office, quota, list(x.Groups))
		}
	})
}
