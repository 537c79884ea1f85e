package cli

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// every calls f with each command that people see.
func every(c *cobra.Command, f func(*cobra.Command)) {
	f(c)
	for _, sub := range c.Commands() {
		if !sub.Hidden && sub.Name() != "help" && sub.Name() != "completion" {
			every(sub, f)
		}
	}
}

func TestEveryCommandExplainsItself(t *testing.T) {
	every(newRoot("v", Streams{}), func(c *cobra.Command) {
		path := c.CommandPath()
		if c.Short == "" || strings.HasSuffix(c.Short, ".") || len(c.Short) > 70 {
			t.Errorf("%s: its one line is %q; want one without a full stop, of at most 70 letters", path, c.Short)
		}
		if len(c.Long) < 40 {
			t.Errorf("%s: the long description is missing", path)
		}
		if c.Example == "" {
			t.Errorf("%s: an example is missing", path)
		}
		for line := range strings.Lines(c.Long + "\n" + c.Example) {
			if len([]rune(line)) > 100 {
				t.Errorf("%s: a line of %d letters: %q", path, len([]rune(line)), line)
			}
		}
		for line := range strings.Lines(c.Example) {
			if !strings.HasPrefix(line, "  posthouse ") && !strings.HasPrefix(line, "  systemctl ") {
				t.Errorf("%s: the example %q is not a command", path, line)
			}
		}
		if n := c.Name(); (n == "list" || n == "show" || n == "pending" || n == "discarded" || n == "status") && c.Flags().Lookup("json") == nil {
			t.Errorf("%s: no --json", path)
		}
	})
}

// TestEveryExampleIsACommand runs the words of every example as far as the
// check of its arguments and flags.
func TestEveryExampleIsACommand(t *testing.T) {
	every(newRoot("v", Streams{}), func(c *cobra.Command) {
		for line := range strings.Lines(c.Example) {
			line = strings.TrimSpace(line)
			if strings.HasPrefix(line, "systemctl ") || strings.HasPrefix(line, "posthouse help ") {
				continue
			}
			line, _, _ = strings.Cut(line, " | ")
			line, _, _ = strings.Cut(line, " < ")
			line, _, _ = strings.Cut(line, " > ")
			line = strings.NewReplacer("'Anna Nováková'", "Anna", "'Anna Dvořáková'", "Anna", "'Big room'", "Big").Replace(line)
			words := strings.Fields(line)[1:]
			root := newRoot("v", Streams{Out: &bytes.Buffer{}, Err: &bytes.Buffer{}})
			got, rest, err := root.Find(words)
			if err == nil {
				err = got.ParseFlags(rest)
			}
			if err == nil && got.Args != nil {
				err = got.Args(got, got.Flags().Args())
			}
			if err != nil || got == root {
				t.Errorf("%s: the example %q: %v", c.CommandPath(), line, err)
			}
		}
	})
}

func TestAMessageIsPrintedInItsOwnCharacterSet(t *testing.T) {
	for source, want := range map[string]string{
		"Content-Type: text/plain; charset=iso-8859-2\n\nP\xf8\xedli\xb9": "Content-Type: text/plain; charset=iso-8859-2\n\nPříliš",
		"Subject: Příliš\n\n=C5=99":                                       "Subject: Příliš\n\n=C5=99",
	} {
		if got := readable([]byte(source)); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestOnlyListsAreShortened(t *testing.T) {
	var out bytes.Buffer
	a := &app{Streams: Streams{Out: &out}}
	base := "OU=People,OU=Plzen,OU=CZ,DC=eu,DC=company,DC=com"
	if err := directories.print(a,
		[]apitypes.Directory{{Name: "company", BaseDN: base, HomeRules: []string{"a", "b", "c", "d", "e", "f"}}}); err != nil {
		t.Fatal(err)
	}
	if got := out.String(); !strings.Contains(got, base) || !strings.Contains(got, "a,b,c and 3 more") {
		t.Error(got)
	}
}

// Without a base, the members that the command has read would undo a concurrent removal.
func TestGroupSetSendsUnchangedMembersAsTheBase(t *testing.T) {
	var sent apitypes.GroupChange
	team := apitypes.Group{Address: "team@company.test", Members: []string{"anna@company.test"}}
	h := api.Handler([]api.Route{
		api.Groups.Handle(func(context.Context) ([]apitypes.Group, error) { return []apitypes.Group{team}, nil }),
		api.PutGroup.Handle(func(_ context.Context, r apitypes.GroupChange) (apitypes.Group, error) { sent = r; return team, nil }),
	}, nil)
	socket := serveAPI(t, h)
	for change, want := range map[string][]string{"--allow-external": team.Members, "ida@company.test": nil} {
		var out bytes.Buffer
		args := []string{"--socket", socket, "group", "set", team.Address, change}
		if Main(t.Context(), "v", args, Streams{Out: &out, Err: &out}) != exOK || !slices.Equal(sent.BaseMembers, want) {
			t.Errorf("%s: the base is %q, want %q\n%s", change, sent.BaseMembers, want, &out)
		}
	}
}
