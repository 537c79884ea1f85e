// Package cli implements the posthouse command. It parses the command line, calls the operations of
// package api on the local node through its control socket, and prints the results; the operations
// themselves are implemented by the node. Every command that lists something supports --json, and
// exit codes follow sysexits.h. The main package in cmd/posthouse calls Main.
//
// A command is built, with its help and examples, in the file of its topic. One AddCommand line attaches it to
// its parent, or to the root in newRoot; a top-level command also needs a place in commandGroups. conventions_test.go
// has the naming rules. make docs regenerates the command reference.
package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
)

// Exit codes of sysexits.h that do not come from an apitypes.Error.
const (
	exOK          = 0
	exUsage       = 64
	exConflict    = 65
	exNoInput     = 66 // a folder or file that was named is not there
	exUnavailable = 69 // the node did not answer
	exSoftware    = 70
	exCantCreate  = 73
	exDenied      = 77
	exIOErr       = 74
	exConfig      = 78
)

// ExitError is an error that carries the program's exit code.
type ExitError struct {
	// Code is the exit code of the process.
	Code int
	Err  error // nil if the command has already reported the problem
}

// Error returns the message of Err, or "" if Err is nil.
func (e *ExitError) Error() string {
	if e.Err == nil {
		return ""
	}
	return e.Err.Error()
}

// Unwrap returns Err.
func (e *ExitError) Unwrap() error { return e.Err }

// Streams holds a command's standard input, output and error.
type Streams struct {
	// In is standard input.
	In io.Reader
	// Out and Err are standard output and standard error.
	Out, Err io.Writer
}

// Main runs the command given by args and returns its exit code. If version is empty, it is derived
// from the commit that the program was built from.
func Main(ctx context.Context, version string, args []string, s Streams) int {
	if build, ok := debug.ReadBuildInfo(); ok && version == "" {
		version = buildVersion(build)
	}
	root := newRoot(version, s)
	preferImportAddress(root, args)
	root.SetArgs(args)
	root.SetIn(s.In)
	root.SetOut(s.Out)
	root.SetErr(s.Err)
	err := root.ExecuteContext(ctx)
	if err == nil {
		return exOK
	}
	if text := err.Error(); text != "" {
		fmt.Fprintf(s.Err, "posthouse: %s\n", multiline(text))
	}
	return exitCode(err)
}

// multiline is like printable, but keeps line breaks.
func multiline(s string) string {
	lines := strings.Split(strings.TrimRight(s, "\n"), "\n")
	for i := range lines {
		lines[i] = printable(lines[i])
	}
	return strings.Join(lines, "\n")
}

func exitCode(err error) int {
	var (
		exit     *ExitError
		answered *apitypes.Error
		problems *config.Problems
	)
	switch {
	case errors.As(err, &exit):
		return exit.Code
	case errors.As(err, &answered):
		return answered.Kind.ExitCode()
	case errors.As(err, &problems):
		return exConfig
	case errors.Is(err, api.ErrNoResponse):
		return exUnavailable
	case errors.Is(err, os.ErrNotExist), errors.Is(err, os.ErrPermission):
		return exIOErr
	}
	return exSoftware
}

// app is what all commands share.
type app struct {
	Streams
	version string
	socket  string
	config  string
	json    bool
	sure    bool // --yes was given
	piped   bool // the command asks for confirmation even if its input is not a terminal

	handover apitypes.Handover // From is the user that the command removes; To is the value of --hand-over-to
}

func newRoot(version string, s Streams) *cobra.Command {
	a := &app{Streams: s, version: version}
	root := &cobra.Command{
		Use:   "posthouse",
		Short: "Mail and calendar server for companies with several offices",
		Long: `Posthouse is a mail appliance for companies with several offices. Each office runs it
on one machine, and together the offices serve one mail domain.`,
		Example:      "  posthouse status\n  posthouse help user add",
		SilenceUsage: true, SilenceErrors: true, Version: version,
		CompletionOptions: cobra.CompletionOptions{HiddenDefaultCmd: true},
	}
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		text := strings.NewReplacer("must be an integer", "expected a whole number", "must be true or false", "expected true or false").
			Replace(err.Error())
		return &ExitError{exUsage, fmt.Errorf("%s; see %s --help", text, c.CommandPath())}
	})
	root.PersistentFlags().StringVar(&a.socket, "socket", "", "path of the control socket (default: from the configuration file)")
	root.PersistentFlags().StringVarP(&a.config, "config", "c", defaultConfigPath, "path of the configuration file")
	root.AddCommand(a.serve(), a.init(), a.join(), a.status(), a.admin(), a.people(), a.ours(a.group()), a.ours(a.alias()), a.device(),
		a.ours(a.shared()), a.folder(), a.ours(a.room()), a.mailingList(),
		a.ours(a.calendar()), a.ours(a.freebusy()), a.directory(), a.queue(), a.trace(), a.message(), a.filter(), a.quarantine(),
		a.protect(), a.archive(), a.backup(), a.restore(), a.recoverOffice(), a.move(), a.withFileImport(a.imports()), a.export(),
		a.node(), a.token(), a.mesh(), a.settings(), a.store(), a.doctor(), a.whatIf(),
		a.replica(), a.update(), a.sendmail(), a.demo(), documents(), a.installer(), a.printVersion())
	root.AddCommand(a.audit(), a.signIns(), a.domain(), a.merge(), a.certificate(), a.dkim(), a.access(), a.sso(), a.retention())
	root.AddCommand(a.legalHold())
	root.AddCommand(a.events(), a.searchLog(), a.connection(), a.disk(), a.logo(), a.readManual(), a.alert(), a.reputation(), a.route())
	root.AddCommand(a.restart(), reportMachine(), a.mailRule(), a.collect(), a.localDNS(), a.unlock())
	setHelp(root)
	walk(root, rejectUnknownCommands)
	return root
}

// withHelp sets the long description and the examples of a command that a shared constructor has built.
func withHelp(c *cobra.Command, long, example string) *cobra.Command {
	c.Long, c.Example = long, example
	return c
}

// walk calls visit for c and for every command below it.
func walk(c *cobra.Command, visit func(*cobra.Command)) {
	visit(c)
	for _, sub := range c.Commands() {
		walk(sub, visit)
	}
}

// rejectUnknownCommands makes a command that only groups subcommands fail on an unknown one, instead of printing its help.
func rejectUnknownCommands(c *cobra.Command) {
	if c.HasSubCommands() && !c.Runnable() {
		c.DisableFlagsInUseLine = true
		c.Args = cobra.ArbitraryArgs
		c.RunE = func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return c.Help()
			}
			return unknownCommand(c, args[0])
		}
	}
}

// usage wraps cobra's argument checks so that their errors say what is wanted
// and exit with 64.
func usage(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if err := check(c, args); err != nil {
			return &ExitError{exUsage, fmt.Errorf("usage: %s\nFor details, see %s --help", strings.TrimSuffix(c.UseLine(), " [flags]"),
				c.CommandPath())}
		}
		if err := c.ValidateFlagGroups(); err != nil {
			return &ExitError{exUsage, err}
		}
		return nil
	}
}

// required is usage for a command that cannot do without these flags.
func required(check cobra.PositionalArgs, flags ...string) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		for _, f := range flags {
			if !c.Flags().Changed(f) {
				return &ExitError{exUsage, fmt.Errorf("--%s is required: %s\nFor details, see %s --help", f, c.Flags().Lookup(f).Usage,
					c.CommandPath())}
			}
		}
		return check(c, args)
	}
}

const defaultConfigPath = "/etc/posthouse/posthouse.toml"

// load reads the configuration.
func (a *app) load() (*config.Config, error) {
	cfg, err := config.Load(a.config)
	isMissing := errors.Is(err, os.ErrNotExist)
	isOtherOffice := err == nil && a.socket != "" && !isSamePath(a.socket, cfg.ControlSocket)
	hasOnlySocket := a.config == defaultConfigPath && (a.socket != "" || os.Getenv("POSTHOUSE_SOCKET") != "")
	switch {
	case isOtherOffice:
		return nil, &ExitError{exUsage, fmt.Errorf("%s configures another control socket than %s; "+
			"specify that office's configuration file with --config", a.config, a.socket)}
	case isMissing && hasOnlySocket:
		return nil, &ExitError{exConfig, errors.New("this command needs the office's configuration file, " +
			"not only its control socket; specify the file with --config")}
	case isMissing:
		return nil, a.errNoConfig()
	}
	return cfg, err
}

// isSamePath reports whether two paths name one file, which need not exist.
func isSamePath(a, b string) bool {
	resolve := func(path string) string {
		path, _ = filepath.Abs(path) // it fails only without a working directory
		if dir, err := filepath.EvalSymlinks(filepath.Dir(path)); err == nil {
			return filepath.Join(dir, filepath.Base(path))
		}
		return path
	}
	return resolve(a) == resolve(b)
}

func (a *app) errNoConfig() error {
	return &ExitError{exConfig, fmt.Errorf("configuration file %s not found; specify another with --config, "+
		"or create the file with at least the office name, for example: name = \"plzen\"", a.config)}
}

// client returns the API of the local node.
func (a *app) client() (*api.Client, error) {
	socket := a.socket
	if socket == "" {
		socket = os.Getenv("POSTHOUSE_SOCKET")
	}
	if socket == "" {
		cfg, err := config.Load(a.config)
		switch {
		case errors.Is(err, os.ErrNotExist) && a.config != defaultConfigPath: // the default socket may be another office's
			return nil, a.errNoConfig()
		case errors.Is(err, os.ErrNotExist):
			cfg, _ = config.Parse("")
		case err != nil:
			return nil, err
		}
		socket = cfg.ControlSocket
	}
	return api.NewSocketClient(socket), nil
}

// on returns a command function that calls the local node. Destructive operations ask for confirmation.
func (a *app) on(f func(c *cobra.Command, n *api.Client, args []string) error) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, args []string) error {
		n, err := a.client()
		if err != nil {
			return err
		}
		ctx, withdrawals := api.TrackWithdrawals(apitypes.WithNewRequest(c.Context()))
		defer func() {
			if warning := withdrawals.Warning(ctx, n); warning != "" {
				fmt.Fprintln(a.Err, warning)
			}
		}()

		c.SetContext(api.WithConfirmer(ctx, func(q apitypes.Confirmation) error {
			if err := a.confirmed(q); err != nil {
				return err
			}
			return a.offerHandover(c, n, q)
		}))
		return f(c, n, args)
	}
}

// onRead is like on for a command that only prints the result of one read operation.
func onRead[R any](a *app, op api.Read[R], print func(R) error) func(*cobra.Command, []string) error {
	return a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
		result, err := op.Call(c.Context(), n)
		if err != nil {
			return err
		}
		return print(result)
	})
}

// listing adds --json to a command that lists.
func (a *app) listing(c *cobra.Command) *cobra.Command {
	c.Flags().BoolVar(&a.json, "json", false, "print the output as JSON")
	return c
}

// print writes v as JSON, or rows as a table.
func (a *app) print(v any, head string, rows func(add func(cells ...any))) error {
	if a.json {
		e := json.NewEncoder(a.Out)
		e.SetIndent("", "  ")
		return e.Encode(v)
	}
	var table [][]string
	table = append(table, strings.Fields(head))
	rows(func(cells ...any) {
		row := make([]string, len(cells))
		for i, c := range cells {
			row[i] = printable(fmt.Sprint(c))
		}
		table = append(table, row)
	})
	width := make([]int, len(table[0]))
	for _, r := range table {
		for i, c := range r {
			width[i] = max(width[i], len([]rune(c)))
		}
	}
	for _, r := range table {
		var b strings.Builder
		for i, c := range r {
			b.WriteString(c)
			if i < len(r)-1 {
				b.WriteString(strings.Repeat(" ", width[i]-len([]rune(c))+2))
			}
		}
		fmt.Fprintln(a.Out, strings.TrimRight(b.String(), " "))
	}
	return nil
}

// printResult returns err if it is not nil, and otherwise prints v as JSON.
func (a *app) printResult(v any, err error) error {
	if err != nil {
		return err
	}
	return a.print(v, "", nil)
}

// report prints v as JSON if --json is set, and the formatted text otherwise.
func (a *app) report(v any, format string, args ...any) error {
	if a.json {
		return a.print(v, "", nil)
	}
	_, err := fmt.Fprintf(a.Out, format, args...)
	return err
}

// line prints each text on a line of its own.
func (a *app) line(texts ...string) {
	for _, text := range texts {
		fmt.Fprintln(a.Out, printable(text))
	}
}

// printable keeps foreign text from moving the cursor or hiding what follows.
func printable(s string) string {
	return strings.Map(func(r rune) rune {
		if r < 32 || r >= 127 && r < 160 || r >= 0x202A && r <= 0x202E || r >= 0x2066 && r <= 0x2069 || r == 0x2028 || r == 0x2029 {
			return '?'
		}
		return r
	}, s)
}
