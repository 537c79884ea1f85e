package cli

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance/admin/ui"
	"posthouse/appliance/certs/ca"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/doctext"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/demo"
	"posthouse/appliance/demo/guide"
	"posthouse/appliance/demo/outside"
	"posthouse/transport/plainmail"
)

func (a *app) demo() *cobra.Command {
	c := &cobra.Command{Use: "demo", Short: "Run a demo company on this machine",
		Long: `Runs a demo company with several offices on this machine. Each office is a separate
process that listens on unprivileged ports in an unused 127.0.k.0/24 network. The demo
includes users, an alias, a group and a simulated Internet (a mail server and a DNS
server).

Without --dir, the subcommands use the running demo that was started without --dir.`,
		Example: `  posthouse demo up --guide
  posthouse demo cut hq plzen
  posthouse demo up --dir /tmp/d --detach
  posthouse demo kill --dir /tmp/d plzen`}
	var dir string
	in := func(c *cobra.Command) *cobra.Command {
		c.Flags().StringVar(&dir, "dir", "", "demo directory (default: that of the running demo that was started without --dir)")
		c.PreRunE = func(c *cobra.Command, _ []string) (err error) {
			if !c.Flags().Changed("dir") {
				dir, err = findDemo()
			}
			return err
		}
		return c
	}
	var from, to, via, subject string
	send := in(&cobra.Command{Use: "send", Short: "Send a test message", Args: usage(cobra.NoArgs),
		Long: `Sends a test message. Mail from a demo user is submitted with that user's password. Mail
from any other address arrives on the SMTP port as external mail. Reports whether the
message was delivered or is queued.`,
		Example: "  posthouse demo send --dir /tmp/d --from anna@company.test --to david@company.test",
		RunE: func(c *cobra.Command, _ []string) error {
			s, err := demo.Load(dir)
			if err != nil {
				return err
			}
			id, err := s.Submit(c.Context(), via, plainmail.Message{From: from, To: to, Subject: subject})
			if err != nil {
				return err
			}
			fmt.Fprintln(a.Out, "Sent.")
			for _, sentence := range s.Outcome(c.Context(), id) {
				fmt.Fprintln(a.Out, printable(sentence))
			}
			return nil
		}})
	send.Flags().StringVar(&from, "from", "", "sender address: a demo user or any external address")
	send.Flags().StringVar(&to, "to", "", "recipient address")
	send.Flags().StringVar(&via, "via", "", "office to submit the message to (default: the sender's home office)")
	send.Flags().StringVar(&subject, "subject", "", "message subject")
	send.Args = required(send.Args, "from", "to")
	var with []string
	var title, when string
	meet := in(&cobra.Command{Use: "meet", Short: "Schedule a test meeting", Args: usage(cobra.NoArgs),
		Long: `Adds a meeting to a user's calendar as a calendar app would, and prints the responses of
the guests. Rooms respond immediately.`,
		Example: "  posthouse demo meet --dir d --from david@company.test --with anna@company.test,big@company.test",
		RunE: func(c *cobra.Command, _ []string) error {
			if !c.Flags().Changed("at") {
				when = time.Now().AddDate(0, 0, 1).Format(time.DateOnly) + " 11:00"
			}
			at, err := time.ParseInLocation("2006-01-02 15:04", when, time.Local)
			if err != nil {
				return &ExitError{exUsage, fmt.Errorf("--at %q: expected a date and time, such as '2027-01-11 10:00'", when)}
			}
			answers, err := demo.ScheduleMeeting(c.Context(), dir, demo.Meeting{Organizer: from, Guests: with, Title: title, Start: at,
				Duration: time.Hour})
			for _, who := range slices.Sorted(maps.Keys(answers)) {
				fmt.Fprintf(a.Out, "%s: %s\n", who, answers[who])
			}
			return err
		}})
	meet.Flags().StringVar(&from, "from", "", "address of the organizer, a demo user")
	meet.Flags().StringSliceVar(&with, "with", nil, "users and rooms to invite")
	meet.Flags().StringVar(&title, "title", "Planning", "meeting title")
	meet.Flags().StringVar(&when, "at", "", `start of the one-hour meeting, such as "2027-01-11 10:00" (default: tomorrow at 11:00)`)
	meet.Args = required(meet.Args, "from", "with")
	var remove bool
	guard := &cobra.Command{Use: "guard DIR", Hidden: true, Args: usage(cobra.ExactArgs(1)),
		RunE: func(_ *cobra.Command, args []string) error {
			return demo.RunGuard(a.In, args[0], remove)
		}}
	guard.Flags().BoolVar(&remove, "remove", false, "also remove the demo directory")
	c.AddCommand(a.demoUp(), in(a.listing(a.demoInfo(&dir))), in(a.listing(a.demoAdd(&dir))), send, meet,
		in(&cobra.Command{Use: "down", Short: "Stop a demo and keep its data", Args: usage(cobra.NoArgs),
			Long: `Stops all processes of a demo and keeps its data. To restart the demo, run
posthouse demo up with the same directory.`,
			Example: `  posthouse demo down --dir /tmp/d`,
			RunE:    func(*cobra.Command, []string) error { return demo.Down(dir) }}),
		in(&cobra.Command{Use: "kill OFFICE", Short: "Kill an office to simulate a power failure", Args: usage(cobra.ExactArgs(1)),
			Long:    "Kills an office's process with SIGKILL. It stays down until you run posthouse demo start.",
			Example: `  posthouse demo kill --dir /tmp/d plzen`,
			RunE: func(_ *cobra.Command, args []string) error {
				return a.said(demo.Kill(dir, args[0]), "Killed "+args[0]+". The outage appears in posthouse status within a few seconds.")
			}}),
		in(&cobra.Command{Use: "start OFFICE", Short: "Restart a killed office", Args: usage(cobra.ExactArgs(1)),
			Long:    "Restarts a killed office and waits until it accepts connections.",
			Example: `  posthouse demo start --dir /tmp/d plzen`,
			RunE: func(c *cobra.Command, args []string) error {
				exe, err := os.Executable()
				if err != nil {
					return fmt.Errorf("locate executable: %w", err)
				}
				return a.said(demo.Start(c.Context(), dir, exe, args[0]), args[0]+" is running again.")
			}}),
		in(&cobra.Command{Use: "cut OFFICE [OFFICE]", Short: "Cut the line between two offices, or all lines of one office",
			Long: `With two offices, cuts the line between them, so that they reach each other only through a
third office. With one, cuts it off from all other offices and from the simulated Internet.
Its own users and its admin console keep working. The cut lasts until you run
posthouse demo heal or stop the demo.`,
			Example: "  posthouse demo cut hq plzen\n  posthouse demo cut --dir /tmp/d plzen",
			Args:    usage(cobra.RangeArgs(1, 2)),
			RunE:    func(_ *cobra.Command, args []string) error { return a.printCuts(demo.CutLine(dir, args...)) }}),
		in(&cobra.Command{Use: "heal [OFFICE...]", Short: "Restore cut lines",
			Long: `Restores all lines, all lines of one office, or the lines between several offices, and
lists the cuts that remain.`,
			Example: "  posthouse demo heal\n  posthouse demo heal --dir /tmp/d hq plzen",
			Args:    cobra.ArbitraryArgs,
			RunE:    func(_ *cobra.Command, args []string) error { return a.printCuts(demo.Heal(dir, args...)) }}),
		&cobra.Command{Use: "office", Hidden: true, Args: usage(cobra.NoArgs), RunE: a.serveDemoOffice},
		&cobra.Command{Use: "guide LINKFILE", Hidden: true, Args: usage(cobra.ExactArgs(1)), RunE: a.serveDemoGuide},
		guard,
		&cobra.Command{Use: "outside CONFIG", Hidden: true, Args: usage(cobra.ExactArgs(1)), RunE: func(c *cobra.Command, args []string) error {
			b, err := os.ReadFile(args[0])
			if err != nil {
				return fmt.Errorf("read simulated Internet configuration: %w", err)
			}
			var cfg outside.Config
			if err := json.Unmarshal(b, &cfg); err != nil {
				return fmt.Errorf("parse simulated Internet configuration %s: %w", args[0], err)
			}
			cert, err := ca.SelfSigned(cfg.Host, time.Now(), rand.Reader)
			if err != nil {
				return err
			}
			internet, err := outside.Listen(c.Context(), cfg)
			if err != nil {
				return err
			}
			return internet.Run(c.Context(), cert)
		}})
	for _, sub := range c.Commands() {
		run := sub.RunE
		sub.RunE = func(c *cobra.Command, args []string) error { return demoError(dir, run(c, args)) }
	}
	return c
}

func (a *app) demoInfo(dir *string) *cobra.Command {
	return &cobra.Command{
		Use:     "info",
		Short:   "Show a demo's addresses and passwords",
		Long:    "Prints the link to the guide, the offices' addresses and ports, and all passwords.",
		Example: "  posthouse demo info\n  posthouse demo info --dir /tmp/d --json",
		Args:    usage(cobra.NoArgs),
		RunE: func(*cobra.Command, []string) error {
			s, err := demo.Load(*dir)
			if err != nil {
				return err
			}
			if a.json {
				return a.print(s, "", nil)
			}
			demoPrinter{app: a, s: s}.printAccess()
			return nil
		},
	}
}

func (a *app) demoAdd(dir *string) *cobra.Command {
	return &cobra.Command{
		Use:   "add NAME",
		Short: "Add an office to a demo",
		Long: `Adds a branch as an administrator would: starts an empty server that joins by the
master's name, and approves its code. Then creates one user there.`,
		Example: "  posthouse demo add brno",
		Args:    usage(cobra.ExactArgs(1)),
		RunE: func(c *cobra.Command, args []string) error {
			exe, err := os.Executable()
			if err != nil {
				return fmt.Errorf("locate executable: %w", err)
			}
			user, err := demo.Add(c.Context(), *dir, exe, args[0], func(sentence string) { fmt.Fprintln(a.Err, sentence) })
			if err != nil {
				return err
			}
			return a.report(user, "%s is online. Its first user is %s, with the password %s\n", user.Home, user.Address, user.Password)
		},
	}
}

// serveDemoGuide is the body of the guide's process.
func (a *app) serveDemoGuide(c *cobra.Command, args []string) error {
	exe, err := os.Executable()
	if err != nil {
		return fmt.Errorf("locate executable: %w", err)
	}
	console, err := ui.NewParts()
	if err != nil {
		return err
	}
	return guide.Run(c.Context(), guide.Config{LinkFile: args[0], Exe: exe, Console: console, Log: slog.New(slog.NewTextHandler(a.Err, nil))})
}

// serveDemoOffice is the serve command behind a line that the demo can cut.
func (a *app) serveDemoOffice(c *cobra.Command, _ []string) error {
	cfg, err := a.load()
	if err != nil {
		return err
	}
	line, stop, err := demo.OpenLine(a.config, cfg.Rspamd)
	if err != nil {
		return err
	}
	defer stop()

	machine := func(dnsServer string, logger *slog.Logger) environment.Environment {
		env := line.Environment(dnsServer, logger)
		env.ViewOptions.Statfs = demo.Statfs
		env.DialExtractor = doctext.Unconfined(logger)
		return env
	}
	return a.serveOn(machine).RunE(c, nil)
}

// findDemo returns the directory for a subcommand without --dir.
func findDemo() (string, error) {
	switch dirs := demo.FindTemporary(); len(dirs) {
	case 0:
		return "", usageErrorf("no demo is running in a temporary directory, so --dir is required; to start one: posthouse demo up")
	case 1:
		return dirs[0], nil
	default:
		return "", usageErrorf("several demos are running, so --dir is required: %s", strings.Join(dirs, ", "))
	}
}

// printCuts lists the demo's cuts unless the action failed.
func (a *app) printCuts(cuts []demo.Cut, err error) error {
	if err != nil || len(cuts) == 0 {
		return a.said(err, "All lines are connected.")
	}
	for _, cut := range cuts {
		fmt.Fprintln(a.Out, cut)
	}
	return nil
}

// said prints a success message unless the action failed.
func (a *app) said(err error, sentence string) error {
	if err == nil {
		fmt.Fprintln(a.Out, sentence)
	}
	return err
}

// demoError gives an error of a demo its exit code.
func demoError(dir string, err error) error {
	var exit *ExitError
	var answered *apitypes.Error
	switch {
	case err == nil || errors.As(err, &exit) || errors.As(err, &answered):
		return err
	case dir != "":
		if _, e := demo.Load(dir); e != nil {
			return &ExitError{exNoInput, err}
		}
	}
	return &ExitError{exUnavailable, err}
}
