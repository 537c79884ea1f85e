package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"posthouse/appliance/core/spelling"
)

// commandGroup is a heading in posthouse --help, with its commands.
type commandGroup struct {
	title    string
	commands []*cobra.Command
}

// commandGroups returns the top-level commands in the order of the admin console's sidebar.
func commandGroups(root *cobra.Command) (groups []commandGroup) {
	for _, g := range []struct{ title, names string }{
		{"Overview, offices and history", "status doctor whatif office token mesh merge connection disk unlock recover events log"},
		{"Directory", "user move directory group alias mailing-list shared folder calendar freebusy room device"},
		{"Mail", "trace message queue quarantine filter mail-rule collect domain local-dns route dkim reputation logo sendmail"},
		{"Data", "protect replica backup restore store archive hold retention import export"},
		{"Company", "admin access sso certificate sign-ins audit settings alert update restart"},
		{"Getting started", "serve init join demo manual version"},
	} {
		group := commandGroup{title: g.title}
		for name := range strings.FieldsSeq(g.names) {
			if i := slices.IndexFunc(root.Commands(), func(c *cobra.Command) bool { return c.Name() == name }); i >= 0 {
				group.commands = append(group.commands, root.Commands()[i])
			}
		}
		groups = append(groups, group)
	}
	return groups
}

// generalHelp follows the list of commands in the help, the command reference and the man page.
const generalHelp = `Set up an office:  posthouse serve, then posthouse init (first office) or posthouse join
Try a demo:        posthouse demo up --guide
Check for issues:  posthouse status
Get details:       posthouse COMMAND --help

Objects have the commands list, show, add, set and remove; features have on, off and
status. --office selects an office, and --since and --until select a period. Every command
that lists something prints JSON with --json.

Commands connect to Posthouse on this machine through its control socket. The socket
path is taken from --socket, POSTHOUSE_SOCKET or the configuration file, in that order.

Without a terminal, a command that cannot be undone requires --yes.

Exit codes follow sysexits.h:
   0  success                              70  internal error
  64  invalid command line                 73  cannot create a file
  65  already exists, or wrong state       74  cannot read or write a file
  66  no such file or directory            75  temporary failure; try again later
  67  no such user, office or message      77  permission denied
  69  Posthouse is not responding          78  invalid configuration

Some checks also use these exit codes:
   1  store verify or archive verify found damage, doctor or domain dns --check found
      an error, or status --check found a warning
   2  status --check found a problem, or Posthouse is not responding`

// setHelp groups the commands in the root's help.
func setHelp(root *cobra.Command) {
	standard := root.HelpFunc()
	root.SetHelpFunc(func(c *cobra.Command, args []string) {
		restore := hideSwitchValues(c)
		defer restore()

		if c != root {
			standard(c, args)
			return
		}
		out := c.OutOrStdout()
		fmt.Fprintf(out, "%s\n\nUsage:\n  posthouse COMMAND [flags]\n", root.Long)
		for _, g := range commandGroups(root) {
			fmt.Fprintf(out, "\n%s:\n", g.title)
			for _, sub := range g.commands {
				fmt.Fprintf(out, "  %-13s %s\n", sub.Name(), sub.Short)
			}
		}
		fmt.Fprintf(out, "\nFlags:\n%s\n%s\n", root.LocalFlags().FlagUsages(), generalHelp)
	})
}

// plainValue hides a value's optional methods.
type plainValue struct{ pflag.Value }

// hideSwitchValues keeps pflag from printing "[=true|false]" after each of a command's switches, until restore is called.
// pflag has no option for that, and recognizes a switch by the optional method IsBoolFlag.
func hideSwitchValues(c *cobra.Command) (restore func()) {
	originals := map[*pflag.Flag]pflag.Value{}
	for _, flags := range []*pflag.FlagSet{c.LocalFlags(), c.InheritedFlags()} {
		flags.VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() == "bool" {
				originals[f] = f.Value
				f.Value = plainValue{f.Value}
			}
		})
	}

	return func() {
		for f, value := range originals {
			f.Value = value
		}
	}
}

// synonyms maps other programs' words to commands, the likeliest first.
var synonyms = map[string][]string{
	"create": {"add"}, "new": {"add"}, "make": {"add"}, "change": {"set"}, "edit": {"set"},
	"rm": {"remove"}, "delete": {"remove"}, "revoke": {"remove"}, "node": {"office"},
	"ls": {"list"}, "password": {"passwd"}, "enable": {"on"}, "disable": {"off"}, "on": {"enable"}, "off": {"disable"},
	"show": {"status", "list"}, "status": {"show", "list"}, "list": {"status", "show"},
}

// unknownCommand returns a usage error that suggests a similar command.
func unknownCommand(c *cobra.Command, word string) error {
	text := fmt.Sprintf("%s has no command %q", c.CommandPath(), word)
	if name := suggestCommand(c, strings.ToLower(word)); name != "" {
		text += fmt.Sprintf("; did you mean %q?", name)
	}
	return &ExitError{exUsage, fmt.Errorf("%s\nFor a list of commands, see %s --help", text, c.CommandPath())}
}

// suggestCommand returns the name of the subcommand that word most likely means, or "".
func suggestCommand(c *cobra.Command, word string) (best string) {
	visible := slices.DeleteFunc(slices.Clone(c.Commands()), func(sub *cobra.Command) bool { return sub.Hidden })
	for _, name := range synonyms[word] {
		if slices.ContainsFunc(visible, func(sub *cobra.Command) bool { return sub.Name() == name }) {
			return name
		}
	}
	const maxTypos = 2
	fewest := maxTypos + 1
	for _, sub := range visible {
		name := sub.Name()
		typos := spelling.Distance(word, name, maxTypos)
		if strings.HasPrefix(name, word) {
			typos = min(typos, 1)
		}
		if typos < fewest {
			best, fewest = name, typos
		}
	}
	return best
}
