package cli

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/mailflow/ruleform"
)

var companyRules = resourceKind[apitypes.CompanyRule]{"mail-rule", "mail rules", api.CompanyRules.Call, "NAME STATE IF THEN",
	func(r apitypes.CompanyRule) []any {
		when, then := ruleform.DescribeCompanyRule(i18n.All[0], r)
		for _, problem := range ruleform.SyntaxErrors(r) {
			when += " (Warning: " + problem.Text + ")"
		}
		return []any{r.Name, new(onOff(!r.Disabled)), when, then}
	}}

const conditionsHelp = `
Conditions for --if and --unless (TEXT is one literal text, not a pattern or a list):
  from=TEXT, to=TEXT                 an address, @domain, or part of an address or sender's name
  from-group=GROUP, to-group=GROUP   a member of a group
  subject=TEXT, body=TEXT            a text, also as part of a word
  header='NAME: TEXT'                a header field that contains the text
  attachment=docm,xlsm               an attachment with one of these extensions
  files                              any attachment
  larger=MB                          the size of the message`

func (a *app) mailRule() *cobra.Command {
	c := &cobra.Command{Use: "mail-rule", Short: "Manage mail rules for the whole company",
		Long: `Mail rules reject, quarantine, mark or copy messages at the office where they enter. All rules
that match apply, and the strictest action wins. Every office can read the rules.`,
		Example: "  posthouse mail-rule list\n  posthouse mail-rule test mail.eml"}
	add := a.saveCompanyRule(api.AddCompanyRule, &cobra.Command{Use: "add NAME", Short: "Add a mail rule",
		Long: "Adds a rule. Rejection and quarantine affect all recipients of a message.\n" + conditionsHelp,
		Example: `  posthouse mail-rule add Director --direction incoming --if from=Novak --action quarantine
  posthouse mail-rule add Orders --if to=orders@company.com --action copy --copy-to erp
  posthouse mail-rule add Trainees --direction outgoing --if from-group=trainees --action reject`})
	set := a.saveCompanyRule(api.ChangeCompanyRule, &cobra.Command{Use: "set NAME", Short: "Change a mail rule",
		Long:    "Changes the specified fields. Either --if or --unless replaces all conditions.\n" + conditionsHelp,
		Example: "  posthouse mail-rule set Trainees --state off"})
	remove := a.remove("NAME", "Remove a mail rule", "Removed the rule %s.\n", func(ctx context.Context, n *api.Client, name string) error {
		return api.RemoveCompanyRule.Do(ctx, n, apitypes.CompanyRuleRef{Name: name})
	})
	c.AddCommand(add, set, a.testCompanyRules(),
		withHelp(companyRules.list(a), "Lists the company's mail rules with their conditions and actions.", "  posthouse mail-rule list"),
		withHelp(companyRules.show(a), "Shows the conditions and the action of a mail rule.", "  posthouse mail-rule show Trainees"),
		a.asks(withHelp(remove, "Removes a rule. What it has quarantined stays in the quarantine.", "  posthouse mail-rule remove Trainees")))
	return c
}

// saveCompanyRule completes a command that adds or changes a rule.
func (a *app) saveCompanyRule(op api.Op[apitypes.CompanyRule, apitypes.CompanyRule], c *cobra.Command) *cobra.Command {
	var given apitypes.CompanyRule
	var conditions, exceptions []string
	isOn := onOff(true)
	f := c.Flags()
	f.StringVar(&given.Direction, "direction", "", "incoming, outgoing or internal; \"\" for all mail")
	f.StringArrayVar(&conditions, "if", nil, "`condition` that must hold; can be repeated")
	f.StringArrayVar(&exceptions, "unless", nil, "`condition` that must not hold; can be repeated")
	f.BoolVar(&given.Any, "any", false, "match if any --if holds, instead of all; not with --unless")
	f.StringVar(&given.Action, "action", "", "reject, quarantine, spam, not-spam or copy")
	f.StringVar(&given.Reply, "reply", "", "for reject: the text for the sender, in ASCII")
	f.StringVar(&given.CopyTo, "copy-to", "", "for copy: the address of the hidden recipient")
	f.Var(&isOn, "state", "on or off; a rule that is off can still be tested")
	c.Args = usage(cobra.ExactArgs(1))
	c.RunE = a.on(func(c *cobra.Command, n *api.Client, args []string) (err error) {
		r := apitypes.CompanyRule{Name: args[0]}
		if op == api.ChangeCompanyRule {
			if r, _, err = companyRules.find(c.Context(), n, args[0]); err != nil {
				return err
			}
		}
		assignIfSet(c, "direction", &r.Direction, given.Direction)
		assignIfSet(c, "any", &r.Any, given.Any)
		assignIfSet(c, "action", &r.Action, given.Action)
		assignIfSet(c, "reply", &r.Reply, given.Reply)
		assignIfSet(c, "copy-to", &r.CopyTo, given.CopyTo)
		assignIfSet(c, "state", &r.Disabled, !bool(isOn))
		switch {
		case r.Any && len(exceptions) > 0:
			return usageErrorf("--unless cannot be combined with --any; add a rule for each --if instead")
		case given.Reply != "" && r.Action != apitypes.RuleReject, given.CopyTo != "" && r.Action != apitypes.RuleCopy:
			return usageErrorf("--reply requires --action reject, and --copy-to requires --action copy")
		case len(conditions)+len(exceptions) > 0:
			if r.Conditions, err = parseRuleConditions(conditions, exceptions); err != nil {
				return err
			}
		}
		saved, err := op.Call(c.Context(), n, r)
		if err != nil {
			return err
		}

		if warning := ruleform.SaveWarning(saved); warning != nil && len(conditions)+len(exceptions) > 0 {
			fmt.Fprintln(a.Err, "Warning:", warning)
		}
		when, then := ruleform.DescribeCompanyRule(i18n.All[0], saved)
		return a.report(saved, "Saved the rule %s.\n%s\n%s\n", saved.Name, when, then)
	})
	return a.asksAlways(a.listing(c))
}

func assignIfSet[T any](c *cobra.Command, flag string, field *T, value T) {
	if c.Flags().Changed(flag) {
		*field = value
	}
}

func parseRuleConditions(conditions, exceptions []string) ([]apitypes.RuleCondition, error) {
	var choices []ruleform.Choice
	for i, argument := range slices.Concat(conditions, exceptions) {
		word, text, _ := strings.Cut(argument, "=")
		if ruleform.CompanyConditions.Label("!"+word) == "" {
			return nil, usageErrorf("unknown condition %q; see posthouse mail-rule add --help", word)
		}
		if i >= len(conditions) {
			word = "!" + word
		}
		choices = append(choices, ruleform.Choice{Word: word, Text: text})
	}
	parsed, problem := ruleform.CompanyConditions.Parse(choices)
	if problem != "" {
		return nil, usageErrorf("%s", problem)
	}
	return ruleform.ToAPI(parsed), nil
}

// maxTestMessageBytes fits into a request after base64.
const maxTestMessageBytes = 3_000_000

func (a *app) testCompanyRules() *cobra.Command {
	var t apitypes.CompanyRuleTest
	c := &cobra.Command{Use: "test FILE", Short: "Show which mail rules match a message", Args: usage(cobra.ExactArgs(1)),
		Long:    "Lists the rules that match the message in FILE, including those that are off. Nothing is sent.",
		Example: "  posthouse mail-rule test mail.eml\n  posthouse mail-rule test mail.eml --from eva --to joe@partner.com"}
	c.Flags().StringVar(&t.From, "from", "", "sender (default: the From field)")
	c.Flags().StringSliceVar(&t.To, "to", nil, "recipients (default: the To and Cc fields)")
	c.Flags().BoolVar(&t.IsExternal, "external", false, "treat the message as incoming even if the sender has a company address")
	c.RunE = a.on(func(c *cobra.Command, n *api.Client, args []string) (err error) {
		if t.Text, err = os.ReadFile(args[0]); err != nil {
			return &ExitError{exNoInput, fmt.Errorf("read message: %w", err)}
		}
		if len(t.Text) > maxTestMessageBytes {
			return usageErrorf("a test message can have at most 3 MB")
		}
		verdict, err := api.TestCompanyRules.Call(c.Context(), n, t)
		if err != nil {
			return err
		}
		if a.json || len(verdict.Matches) == 0 {
			return a.report(verdict, "No rule matches.\n")
		}
		return companyRules.print(a, verdict.Matches)
	})
	return a.listing(c)
}
