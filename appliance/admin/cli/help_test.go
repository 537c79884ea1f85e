package cli

import (
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// printedHelp returns what a command line prints for --help.
func printedHelp(t *testing.T, words ...string) string {
	t.Helper()
	var out strings.Builder
	if code := Main(t.Context(), "v", append(words, "--help"), Streams{Out: &out, Err: &out}); code != exOK {
		t.Fatalf("%s --help: exit code %d\n%s", words, code, &out)
	}
	return out.String()
}

// The libraries format the help, so an update of theirs can change it.
func TestHelpKeepsItsLayout(t *testing.T) {
	const want = `Prints the version of this program. To see which version each office runs, use
posthouse office list.

Usage:
  posthouse version [flags]

Examples:
  posthouse version

Flags:
  -h, --help   help for version

Global Flags:
  -c, --config string   path of the configuration file (default "/etc/posthouse/posthouse.toml")
      --socket string   path of the control socket (default: from the configuration file)
`
	if diff := cmp.Diff(want, printedHelp(t, "version")); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestHelpShowsFlagsAsTheReferenceDoes(t *testing.T) {
	// An optional value, as of backup on --keep, is followed by its default in brackets.
	flagColumn := regexp.MustCompile(`(?m)^  (?:-\w, |    )(--\S+)(?:( \S+?)(?:\[=\S+\])?)?   `)
	walk(newRoot("v", Streams{}), func(c *cobra.Command) {
		if !c.IsAvailableCommand() || c.DisableFlagParsing {
			return
		}

		help := printedHelp(t, strings.Fields(c.CommandPath())[1:]...)
		isShown := map[string]bool{}
		for _, match := range flagColumn.FindAllStringSubmatch(help, -1) {
			isShown[match[1]+match[2]] = true
		}

		c.InitDefaultHelpFlag()
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if !f.Hidden && !isShown[flagSynopsis(f)] {
				t.Errorf("the help of %s lacks %q:\n%s", c.CommandPath(), flagSynopsis(f), help)
			}
		})
	})
}
