package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

var groups = resourceKind[apitypes.Group]{"group", "groups", api.Groups.Call, "ADDRESS NAME OWNER EXTERNAL-SENDERS AUTO-MEMBERS MEMBERS",
	func(g apitypes.Group) []any {
		members := list(g.Members)
		if len(members) == 0 {
			members = list{"none (mail to the group is rejected)"}
		}
		return []any{g.Address, dash(g.Name), dash(g.Owner), mark(g.AllowsExternal), dash(g.DynamicScope), members}
	}}

var aliases = resourceKind[apitypes.Alias]{"alias", "aliases", api.Aliases.Call, "ADDRESS TARGET",
	func(x apitypes.Alias) []any { return []any{x.Address, x.Target} }}

func (a *app) group() *cobra.Command {
	c := &cobra.Command{Use: "group", Short: "Manage groups (distribution lists)",
		Long: `A group is an address that delivers mail to several members. It accepts mail from
external senders only if --allow-external is set.`,
		Example: `  posthouse group list
  posthouse group add sales@company.com anna@company.com petr@company.com`}
	c.AddCommand(withHelp(groups.list(a),
		`Lists the groups with their members. The other columns include:

  OWNER             the address that receives the group's bounces
  EXTERNAL-SENDERS  whether the group accepts mail from external senders
  AUTO-MEMBERS      the users who are members automatically: everybody (all users in
                    the company) or an office name (all users at that office)`,
		`  posthouse group list
  posthouse group list --json`),
		withHelp(groups.show(a),
			`Shows a group and its members. You can omit the domain from the address. For the meaning
of the fields, see posthouse group list --help.`,
			`  posthouse group show sales
  posthouse group show sales --json`))
	c.AddCommand(a.addGroup(), a.setGroup(), a.groupMembers(),
		withHelp(groups.remove(a, api.DeleteGroup.Do),
			`Deletes a group after confirmation. Mail to its address is then rejected. The members
keep their mailboxes and their mail.`,
			`  posthouse group remove sales@company.com
  posthouse group remove sales --yes`))
	return c
}

func groupFlags(c *cobra.Command, g *apitypes.GroupChange) *cobra.Command {
	c.Flags().Bool("everybody", false, "automatically include everyone in the company")
	c.Flags().String("office", "", "automatically include everyone at this `office`")
	c.Flags().StringVar(&g.Name, "name", "", "display name")
	c.Flags().StringVar(&g.Owner, "owner", "", "address that receives the group's bounces")
	c.Flags().BoolVar(&g.AllowsExternal, "allow-external", false, "accept mail from external senders")
	return c
}

// fillWith reads the flags for automatic membership. It returns nil if none is given.
func fillWith(c *cobra.Command) *string {
	with := ""
	office := c.Flag("office").Value.String()
	for flag, v := range map[string]string{"everybody": apitypes.AllUsers, "office": office, "manual": ""} {
		if f := c.Flag(flag); f != nil && f.Changed && f.Value.String() != "false" {
			with = v
			return &with
		}
	}
	return nil
}

func (a *app) addGroup() *cobra.Command {
	g := apitypes.GroupChange{New: true}
	return groupFlags(&cobra.Command{Use: "add ADDRESS [MEMBER...]", Short: "Add a group with manual or automatic membership",
		Long: "Creates a group and prints it. Members can be users, other groups or external addresses.",
		Example: "  posthouse group add sales@company.com anna@company.com petr@company.com --owner anna@company.com\n" +
			"  posthouse group add everybody --everybody\n  posthouse group add plzen --office plzen",
		Args: usage(cobra.MinimumNArgs(1)), RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			g.NewDynamicScope = fillWith(c)
			if g.Address, g.Members = args[0], args[1:]; len(g.Members) == 0 && g.NewDynamicScope == nil {
				return &ExitError{exUsage, errors.New("specify the members, or use --everybody or --office OFFICE for automatic membership")}
			}
			got, err := api.PutGroup.Call(c.Context(), n, g)
			if err != nil {
				return err
			}
			a.showGroup(got)
			return nil
		})}, &g)
}

func (a *app) setGroup() *cobra.Command {
	var g apitypes.GroupChange
	c := groupFlags(&cobra.Command{Use: "set ADDRESS [MEMBER...]", Short: "Change a group's settings or replace its members",
		Args: usage(cobra.MinimumNArgs(1)),
		Long: `Changes the specified settings of a group and prints the result. If members are
specified, they replace the current members.`,
		Example: `  posthouse group set sales@company.com anna@company.com petr@company.com
  posthouse group set sales --allow-external`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			old, _, err := groups.find(c.Context(), n, args[0])
			if err != nil {
				return err
			}
			g.Address, g.Members, g.NewDynamicScope = old.Address, args[1:], fillWith(c)
			if len(g.Members) == 0 && old.DynamicScope == "" && (g.NewDynamicScope == nil || *g.NewDynamicScope == "") {
				g.Members, g.BaseMembers = old.Members, append([]string{}, old.Members...) // an empty base differs from none
			}
			g.KeepName, g.KeepOwner = !c.Flag("name").Changed, !c.Flag("owner").Changed
			g.KeepAllowsExternal = !c.Flag("allow-external").Changed
			got, err := api.PutGroup.Call(c.Context(), n, g)
			if err != nil {
				return err
			}
			a.showGroup(got)
			for _, m := range old.Members {
				if !slices.Contains(got.Members, m) {
					fmt.Fprintf(a.Out, "No longer a member: %s\n", m)
				}
			}
			return nil
		})}, &g)
	c.Flags().Bool("manual", false, "turn off automatic membership and keep the current members")
	return c
}

// showGroup prints the whole of a group after a change.
func (a *app) showGroup(g apitypes.Group) {
	who := strings.Join(g.Members, ", ")
	if who == "" {
		who = "none (mail to the group is rejected)"
	}
	open := "no"
	if g.AllowsExternal {
		open = "yes"
	}
	fmt.Fprintf(a.Out, "%s\nMembers: %s\nAccepts external mail: %s\n", g.Address, who, open)
	switch g.DynamicScope {
	case "":
	case apitypes.AllUsers:
		fmt.Fprintln(a.Out, "The group automatically includes everyone in the company.")
	default:
		fmt.Fprintf(a.Out, "The group automatically includes everyone at %s.\n", g.DynamicScope)
	}
}

func dash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

func (a *app) alias() *cobra.Command {
	c := &cobra.Command{Use: "alias", Short: "Manage aliases (additional addresses for users and groups)",
		Long: `An alias is an additional address that delivers mail to its target. If the target is a
single user, that user can also send from the alias.`,
		Example: `  posthouse alias list
  posthouse alias add info@company.com anna@company.com`}
	c.AddCommand(withHelp(aliases.list(a),
		"Lists the aliases with their target addresses.",
		`  posthouse alias list
  posthouse alias list --json`),
		withHelp(aliases.show(a),
			"Shows the target address that an alias delivers mail to.",
			`  posthouse alias show info`))
	with := func(use, short string, op api.Op[apitypes.Alias, apitypes.Alias]) *cobra.Command {
		return &cobra.Command{Use: use + " ADDRESS TARGET", Short: short, Args: usage(cobra.ExactArgs(2)),
			RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
				x, err := op.Call(c.Context(), n, apitypes.Alias{Address: args[0], Target: args[1]})
				if err != nil {
					return err
				}
				fmt.Fprintf(a.Out, "Mail to %s goes to %s.\n", x.Address, x.Target)
				return nil
			})}
	}
	c.AddCommand(withHelp(with("add", "Add an alias", api.CreateAlias),
		"Creates an alias for a user, a group or an external address.",
		`  posthouse alias add info@company.com anna@company.com`),
		withHelp(with("set", "Change the target of an alias", api.ChangeAlias),
			"Changes the target of an alias. No mail is rejected during the change.",
			`  posthouse alias set info@company.com petr@company.com`),
		withHelp(aliases.remove(a, api.DeleteAlias.Do),
			"Deletes an alias after confirmation. Mail to its address is then rejected.",
			`  posthouse alias remove info@company.com
  posthouse alias remove info --yes`))
	return c
}
