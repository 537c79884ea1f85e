package cli

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// runLine runs a command line in this process, and returns its exit code and its two outputs.
func runLine(t *testing.T, socket, line string) (code int, stdout, stderr string) {
	var out, errOut bytes.Buffer
	args := strings.Fields(line)
	if socket != "" {
		args = append(args, "--socket", socket)
	}
	code = Main(t.Context(), "v", args, Streams{In: strings.NewReader(""), Out: &out, Err: &errOut})
	return code, out.String(), errOut.String()
}

func visibleNames(c *cobra.Command) (names []string) {
	for _, sub := range c.Commands() {
		if !sub.Hidden {
			names = append(names, sub.Name())
		}
	}
	return names
}

func TestEveryCommandIsInOneGroup(t *testing.T) {
	root := newRoot("v", Streams{})
	count := map[string]int{}
	for _, g := range commandGroups(root) {
		for _, c := range g.commands {
			count[c.Name()]++
		}
	}
	for _, name := range visibleNames(root) {
		if count[name] != 1 {
			t.Errorf("%s is listed %d times in commandGroups", name, count[name])
		}
	}
}

func TestHelpListsCommandsFirstAndExitCodesLast(t *testing.T) {
	_, help, _ := runLine(t, "", "--help")
	order := `(?s)\n  status .*\n  office .*\nDirectory:\n  user .*\nMail:\n  trace .*\nData:.*\nCompany:.*--socket.*\nExit codes`
	if !regexp.MustCompile(order).MatchString(help) {
		t.Error(help)
	}
	if page := string(manualPage("posthouse", newRoot("v", Streams{}))); !regexp.MustCompile(`(?s)\.SS Mail\n.*Exit codes`).MatchString(page) {
		t.Error(page)
	}
}

func TestCommandsUseTheStandardVerbs(t *testing.T) {
	instead := map[string]string{
		"create": "add", "new": "add", "delete": "remove", "del": "remove", "rm": "remove", "clear": "remove", "unset": "remove",
		"edit": "set", "change": "set", "modify": "set", "ls": "list", "get": "show", "info": "show", "refuse": "reject", "node": "office",
		"members": "member",
	}
	siblings := map[string]string{"add": "list remove", "on": "off status", "off": "on status"}
	compound := regexp.MustCompile(`^(add|remove|delete|list|show|set|test)-`)
	every(newRoot("v", Streams{}), func(c *cobra.Command) {
		if slices.Contains([]string{"posthouse demo info", "posthouse demo add"}, c.CommandPath()) {
			return // the demo is not a list of objects
		}
		if verb, ok := instead[c.Name()]; ok {
			t.Errorf("%s: call it %s", c.CommandPath(), verb)
		}
		if compound.MatchString(c.Name()) {
			t.Errorf("%s: the noun comes first, as in member add", c.CommandPath())
		}
		for verb := range strings.FieldsSeq(siblings[c.Name()]) {
			if !slices.Contains(visibleNames(c.Parent()), verb) {
				t.Errorf("%s needs a %s beside it", c.CommandPath(), verb)
			}
		}
		// A top-level object that can be changed can also be shown. Access rules are shown in full by their list.
		if names := visibleNames(c); c.Parent() == c.Root() && c.Name() != "access" &&
			slices.Contains(names, "add") && slices.Contains(names, "set") && !slices.Contains(names, "show") {
			t.Errorf("%s has no show", c.CommandPath())
		}
	})
}

func TestMembersAreManagedAlike(t *testing.T) {
	root := newRoot("v", Streams{})
	for _, noun := range []string{"group", "shared", "mailing-list"} {
		for verb, args := range map[string][]string{"list": {"team"}, "add": {"team", "eva", "petr"}, "remove": {"team", "eva", "petr"}} {
			c, rest, _ := root.Find([]string{noun, "member", verb})
			if len(rest) > 0 || c.Args(c, args) != nil || c.Flags().Lookup("json") == nil {
				t.Errorf("%s does not accept %v --json", c.CommandPath(), args)
			}
		}
	}
}

func TestFlagsUseTheStandardNames(t *testing.T) {
	instead := map[string]string{
		"node": "--office", "home": "--office", "at": "--office", "site": "--office", "find": "--search", "person": "--user",
		"days": "--since or --valid-for", "hours": "--since or --valid-for", "after": "--since", "before": "--until",
	}
	// These are a network address, a point in time or a list of rules, not an office.
	exceptions := []string{"posthouse join --at", "posthouse doctor --at", "posthouse access test --at", "posthouse demo meet --at",
		"posthouse directory add --home-rule", "posthouse directory set --home-rule",
		"posthouse recover --before", "posthouse restore --before"}
	namesOffice := regexp.MustCompile("^(home office|office (that|whose))|(at|of|to) this `?office`?( only)?$")
	boundsPeriod := regexp.MustCompile("^(first|last) `?(day|date)|^(start|end) of the period")
	every(newRoot("v", Streams{}), func(c *cobra.Command) {
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			name := c.CommandPath() + " --" + f.Name
			isPeriod := f.Name == "since" || f.Name == "until"
			_, isShared := f.Value.(*timeFlag)
			switch {
			case slices.Contains(exceptions, name):
			case instead[f.Name] != "":
				t.Errorf("%s: call it %s", name, instead[f.Name])
			case namesOffice.MatchString(f.Usage) && f.Name != "office":
				t.Errorf("%s: call it --office", name)
			case boundsPeriod.MatchString(f.Usage) && !isPeriod:
				t.Errorf("%s: call it --since or --until", name)
			case isPeriod && !isShared && c.CommandPath() != "posthouse user set": // an automatic reply lasts whole days in the future
				t.Errorf("%s: use addSince or addUntil", name)
			case f.Name == "until" && c.Flags().Lookup("since") == nil:
				t.Errorf("%s: there is no --since", name)
			}
		})
	})
}
