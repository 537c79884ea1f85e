package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/signin"
)

// accessFlag is a condition of an access rule. Each has a second flag with the prefix "except-".
type accessFlag struct {
	name, help string
	list       func(*apitypes.AccessConditions) *[]string
}

var accessFlags = []accessFlag{
	{"protocol", "one of " + strings.Join(signin.ProtocolNames(), ", "),
		func(c *apitypes.AccessConditions) *[]string { return &c.Protocols }},
	{"network", "named networks, IP addresses, prefixes or ranges", func(c *apitypes.AccessConditions) *[]string { return &c.Networks }},
	{"user", "users, patterns such as 'temp-*', or admin:NAME", func(c *apitypes.AccessConditions) *[]string { return &c.Users }},
	{"group", "groups, including their nested groups", func(c *apitypes.AccessConditions) *[]string { return &c.Groups }},
	{"office", "offices that the user belongs to", func(c *apitypes.AccessConditions) *[]string { return &c.Offices }},
	{"connected-to", "offices that the client connects to", func(c *apitypes.AccessConditions) *[]string { return &c.ConnectedTo }},
	{"credential", "password, app-password, two-factor or sso", func(c *apitypes.AccessConditions) *[]string { return &c.Credentials }},
	{"time", "days, hours or both, such as 'mon-fri 08:00-18:00'; can be repeated",
		func(c *apitypes.AccessConditions) *[]string { return &c.Times }},
}

func (a *app) access() *cobra.Command {
	c := &cobra.Command{Use: "access", Short: "Control who may sign in, with which protocol, from where and when",
		Long: `Access rules are checked in order at every sign-in and for open sessions. The first rule
that applies decides; if none does, the sign-in is allowed. The rules never affect this
command, so you can always use it to undo a mistake.`,
		Example: `  posthouse access add --deny --protocol imap,submission --except-network offices --group temps
  posthouse access test --as petr --from 203.0.113.7 --protocol imap`}
	c.AddCommand(a.accessAdd(), a.accessList(), a.accessSet(), a.accessMove(), a.accessSwitch(true), a.accessSwitch(false), a.accessRemove(),
		a.accessTest(), a.accessNetwork())
	return c
}

func addRuleFlags(c *cobra.Command) *cobra.Command {
	c.Flags().Bool("allow", false, "allow the sign-ins that the rule applies to")
	c.Flags().Bool("deny", false, "deny the sign-ins that the rule applies to")
	c.Flags().String("name", "", "name of the rule")
	for _, f := range accessFlags {
		c.Flags().StringArray(f.name, nil, f.help)
		c.Flags().StringArray("except-"+f.name, nil, "like --"+f.name+", but exempts from the rule")
	}
	return c
}

// readRuleFlags applies the given flags to r. An empty value removes a condition if mayClear is set. Otherwise it is an
// error, because an unset shell variable would silently widen the rule.
func readRuleFlags(c *cobra.Command, r *apitypes.NewAccessRule, mayClear bool) (hasConditions bool, err error) {
	allow, _ := c.Flags().GetBool("allow")
	deny, _ := c.Flags().GetBool("deny")
	switch {
	case allow && deny, !allow && !deny && r.Action == "":
		return false, &ExitError{exUsage, errors.New("specify either --allow or --deny")}
	case allow:
		r.Action = apitypes.AccessAllow
	case deny:
		r.Action = apitypes.AccessDeny
	}
	if c.Flags().Changed("name") {
		r.Name, _ = c.Flags().GetString("name")
	}
	for _, f := range accessFlags {
		for name, list := range map[string]*[]string{f.name: f.list(&r.When), "except-" + f.name: f.list(&r.Except)} {
			if !c.Flags().Changed(name) {
				continue
			}
			values, _ := c.Flags().GetStringArray(name)
			separator := ","
			if f.name == "time" { // commas separate its days
				separator = ";"
			}
			*list, hasConditions = splitEntries(values, separator), true
			if len(*list) == 0 && !mayClear {
				return false, &ExitError{exUsage, fmt.Errorf("--%s needs a value", name)}
			}
		}
	}
	return hasConditions, nil
}

func splitEntries(values []string, separator string) []string {
	entries := strings.Split(strings.Join(values, separator), separator)
	return slices.DeleteFunc(entries, func(v string) bool { return strings.TrimSpace(v) == "" })
}

// printRule prints the result of a change. The format takes the rule's label.
func (a *app) printRule(format string, r apitypes.AccessRule, err error) error {
	if err != nil || a.json {
		return a.printResult(r, err)
	}
	a.line(fmt.Sprintf(format, r.Label()) + ": " + r.Description)
	return nil
}

func (a *app) accessAdd() *cobra.Command {
	var r apitypes.NewAccessRule
	c := addRuleFlags(a.asks(a.listing(&cobra.Command{Use: "add", Short: "Add an access rule", Args: usage(cobra.NoArgs),
		Long: `A rule applies if all of its conditions match and none of its exceptions does. A condition
takes several values, separated by commas, of which one must match; --user and --group
form one condition. Without --protocol, a rule covers everything except the admin console.
Times are in the company's time zone. Open sessions that the rule denies end immediately.`,
		Example: `  posthouse access add --deny --protocol imap,submission --except-network offices --group temps
  posthouse access add --deny --name Nights --user 'temp-*' --time 22:00-06:00
  posthouse access add --allow --position 1 --user petr --network 2001:db8::/32`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			if _, err := readRuleFlags(c, &r, false); err != nil {
				return err
			}
			added, err := api.AddAccessRule.Call(c.Context(), n, r)
			if r.Disabled {
				return a.printRule("Added disabled rule %s", added, err)
			}
			return a.printRule("Added rule %s", added, err)
		})})))
	c.Flags().IntVar(&r.Position, "position", 0, "place in the list, starting at 1 (default: last)")
	c.Flags().BoolVar(&r.Disabled, "disabled", false, "add the rule without putting it into effect")
	return c
}

func (a *app) accessList() *cobra.Command {
	return a.listing(&cobra.Command{Use: "list", Short: "List the access rules with their hit counts", Args: usage(cobra.NoArgs),
		Long:    `HITS counts the sign-ins that a rule has decided, summed over all offices.`,
		Example: `  posthouse access list`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			list, err := api.AccessRules.Call(c.Context(), n)
			if err != nil || a.json {
				return a.printResult(list, err)
			}
			if len(list.Rules) == 0 {
				a.line("There are no access rules, so every sign-in is allowed. To add one: posthouse access add")
				return nil
			}
			err = a.print(list, "# NAME STATE HITS LAST-HIT RULE", func(add func(...any)) {
				for _, r := range list.Rules {
					state, last := "on", "-"
					if r.Disabled {
						state = "off"
					}
					if !r.LastHit.IsZero() {
						last = r.LastHit.Format("2006-01-02 15:04")
					}
					add(r.Position, dash(r.Name), state, r.Hits, last, r.Description)
				}
			})
			if len(list.Unreachable) > 0 {
				a.line("The hits at these offices are missing because they did not respond: " + strings.Join(list.Unreachable, ", "))
			}
			return err
		})})
}

func findAccessRule(ctx context.Context, n *api.Client, key string) (apitypes.AccessRule, error) {
	list, err := api.AccessRules.Call(ctx, n)
	if err != nil {
		return apitypes.AccessRule{}, err
	}
	for _, r := range list.Rules {
		if key == r.ID || key == strconv.Itoa(r.Position) || key != "" && strings.EqualFold(key, r.Name) {
			return r, nil
		}
	}
	return apitypes.AccessRule{}, apitypes.Errorf(apitypes.NotFound, "access.unknown", "There is no access rule %q.", key)
}

func (a *app) accessSet() *cobra.Command {
	return addRuleFlags(a.asks(a.listing(&cobra.Command{Use: "set RULE", Short: "Change an access rule", Args: usage(cobra.ExactArgs(1)),
		Long: `RULE is a position, a name or an ID. Each flag replaces one condition or exception, and
an empty value removes it. The others stay as they are.`,
		Example: `  posthouse access set 2 --except-network offices,vpn
  posthouse access set Nights --time=`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			r, err := findAccessRule(c.Context(), n, args[0])
			if err != nil {
				return err
			}
			base := r
			hasConditions, err := readRuleFlags(c, &r.NewAccessRule, true)
			if err != nil {
				return err
			}
			change := apitypes.AccessRuleChange{Rule: r.ID, Name: ifSet(c, "name", r.Name),
				Action: cmp.Or(ifSet(c, "allow", r.Action), ifSet(c, "deny", r.Action))}
			if hasConditions {
				change.When, change.Except, change.BaseWhen, change.BaseExcept = &r.When, &r.Except, &base.When, &base.Except
			}
			r, err = api.ChangeAccessRule.Call(c.Context(), n, change)
			return a.printRule("Updated rule %s", r, err)
		})})))
}

func (a *app) accessMove() *cobra.Command {
	return a.asks(a.listing(&cobra.Command{Use: "move RULE POSITION", Short: "Change the order of the access rules",
		Args:    usage(cobra.ExactArgs(2)),
		Long:    `RULE is a position, a name or an ID. The rule at position 1 is checked first.`,
		Example: `  posthouse access move Nights 1`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			position, err := strconv.Atoi(args[1])
			if err != nil {
				return &ExitError{exUsage, fmt.Errorf("%q is not a position; expected a whole number", args[1])}
			}
			r, err := api.ChangeAccessRule.Call(c.Context(), n, apitypes.AccessRuleChange{Rule: args[0], Position: &position})
			return a.printRule("The rule is now number %s", r, err)
		})}))
}

// accessSwitch returns the command "disable" or "enable".
func (a *app) accessSwitch(disable bool) *cobra.Command {
	verb, short, result := "enable", "Put a disabled access rule into effect", "Enabled rule %s"
	if disable {
		verb, short, result = "disable", "Suspend an access rule without removing it", "Disabled rule %s"
	}
	return a.asks(a.listing(&cobra.Command{Use: verb + " RULE", Short: short, Args: usage(cobra.ExactArgs(1)),
		Long:    `RULE is a position, a name or an ID. A disabled rule keeps its position and its hit count.`,
		Example: "  posthouse access " + verb + " 2",
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			r, err := api.ChangeAccessRule.Call(c.Context(), n, apitypes.AccessRuleChange{Rule: args[0], Disabled: &disable})
			return a.printRule(result, r, err)
		})}))
}

func (a *app) accessRemove() *cobra.Command {
	return a.asks(a.listing(&cobra.Command{Use: "remove RULE", Short: "Remove an access rule",
		Args:    usage(cobra.ExactArgs(1)),
		Long:    `RULE is a position, a name or an ID. The rules after it move up by one position.`,
		Example: `  posthouse access remove 2`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			r, err := api.RemoveAccessRule.Call(c.Context(), n, args[0])
			return a.printRule("Removed rule %s", r, err)
		})}))
}

func (a *app) accessTest() *cobra.Command {
	var q apitypes.AccessTest
	c := a.listing(&cobra.Command{Use: "test", Short: "Show whether a sign-in would be allowed, and by which rule",
		Args: required(usage(cobra.NoArgs), "as", "from", "protocol"),
		Long: `Evaluates the access rules and the two-factor policy for a sign-in without performing it.
No hit is counted. The exit code is 0 whether the sign-in would be allowed or refused.`,
		Example: `  posthouse access test --as petr --from 203.0.113.7 --protocol imap
  posthouse access test --as petr --from 2001:db8::7 --protocol web --credential sso --at 22:30`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			v, err := api.TestAccess.Call(c.Context(), n, q)
			if err != nil || a.json {
				return a.printResult(v, err)
			}
			outcome := "Refused."
			if v.Allowed {
				outcome = "Allowed."
			}
			a.line(outcome)
			if v.Rule == nil {
				a.line("No access rule applies.")
			} else {
				a.line("Rule " + v.Rule.Label() + " decides: " + v.Rule.Description)
			}
			for _, reason := range v.Refusals {
				a.line(reason)
			}
			return nil
		})})
	c.Flags().StringVar(&q.User, "as", "", "user who signs in, or administrator with --protocol admin")
	c.Flags().StringVar(&q.From, "from", "", "IP address of the client")
	c.Flags().StringVar(&q.Protocol, "protocol", "", "one of "+strings.Join(signin.ProtocolNames(), ", "))
	c.Flags().StringVar(&q.Credential, "credential", "password", "password, app-password, two-factor or sso")
	c.Flags().StringVar(&q.At, "at", "", `time of the sign-in, such as 22:30, "sat 22:30" or "2027-01-31 22:30" (default: now)`)
	c.Flags().StringVar(&q.Office, "office", "", "office that the client connects to (default: the user's home)")
	return c
}

func (a *app) accessNetwork() *cobra.Command {
	c := &cobra.Command{Use: "network", Short: "Manage the named networks that access rules can use",
		Long: `The network "offices" always exists. It is where the two-factor mode "external" asks for no
second factor. Until you define it, it consists of all private and loopback addresses.
It also limits who can read free/busy times and metrics without signing in.`,
		Example: `  posthouse access network set offices 10.0.0.0/8 203.0.113.0/24
  posthouse access network list`}
	list := a.listing(&cobra.Command{Use: "list", Short: "List the named networks", Args: usage(cobra.NoArgs),
		Long:    `Shows each network's addresses and the rules that use it.`,
		Example: `  posthouse access network list`,
		RunE: onRead(a, api.NamedNetworks, func(networks []apitypes.NamedNetwork) error {
			return a.print(networks, "NAME RULES ADDRESSES", func(add func(...any)) {
				for _, x := range networks {
					addresses := strings.Join(x.Addresses, ",")
					if x.IsDefault {
						addresses += " (default)"
					}
					add(x.Name, dash(strings.Join(x.UsedBy, ", ")), addresses)
				}
			})
		})})
	set := a.asks(a.listing(&cobra.Command{Use: "set NAME ADDRESS...", Short: "Create a named network or replace its addresses",
		Args:    usage(cobra.MinimumNArgs(2)),
		Long:    `Each ADDRESS is an IPv4 or IPv6 address, a prefix or a range. Open sessions are affected too.`,
		Example: `  posthouse access network set vpn 198.51.100.10-198.51.100.50 2001:db8:7::/48`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			x, err := api.SetNamedNetwork.Call(c.Context(), n, apitypes.NetworkDefinition{Name: args[0], Addresses: splitEntries(args[1:], ",")})
			if err != nil || a.json {
				return a.printResult(x, err)
			}
			a.line("The network " + x.Name + " is now " + strings.Join(x.Addresses, ", ") + ".")
			return nil
		})}))
	remove := a.asks(a.listing(&cobra.Command{Use: "remove NAME", Short: "Remove a named network",
		Args:    usage(cobra.ExactArgs(1)),
		Long:    `A network that a rule uses cannot be removed. Removing "offices" restores its default.`,
		Example: `  posthouse access network remove vpn`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			x, err := api.RemoveNamedNetwork.Call(c.Context(), n, args[0])
			switch {
			case err != nil || a.json:
				return a.printResult(x, err)
			case x.Name == apitypes.OfficesNetwork:
				a.line("The network offices now consists of all private and loopback addresses.")
			default:
				a.line("Removed the network " + x.Name + ".")
			}
			return nil
		})}))
	c.AddCommand(list, set, remove)
	return c
}
