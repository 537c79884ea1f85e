package cli

import (
	"context"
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

	"posthouse/appliance/certs/ca"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/demo"
	"posthouse/appliance/demo/outside"
	"posthouse/appliance/demo/sample"
)

func (a *app) demo() *cobra.Command {
	c := &cobra.Command{Use: "demo", Short: "Run a demo company on this machine",
		Long: `Runs a demo company with several offices on this machine. Each office is a separate
process that listens on unprivileged ports in an unused 127.0.k.0/24 network. The demo
includes users, an alias, a group and a simulated Internet (a mail server and a DNS
server).

Without --dir, the subcommands use the running demo that was started without --dir.`,
		Example: `  posthouse demo up
  posthouse demo cut hq plzen
  posthouse demo up --dir /tmp/d --detach
  posthouse demo kill --dir /tmp/d plzen`}
	var o demo.Options
	var detach, withSample bool
	up := &cobra.Command{Use: "up", Short: "Start a demo; press Ctrl-C to stop it",
		Long: `Starts the offices, waits until all are ready, and prints their addresses, the users and
their passwords, and some commands to try. If --dir contains an earlier demo, restarts it
with its data. Without --dir, all data is removed when the demo stops.

With --sample, also loads the mail, calendars and contacts of a fictional company, which
needs at least 9 users in all. The data is loaded only once per directory.`,
		Example: "  posthouse demo up\n  posthouse demo up --sample\n  posthouse demo up --dir /tmp/d --detach",
		Args:    usage(cobra.NoArgs), RunE: func(c *cobra.Command, _ []string) error {
			exe, err := os.Executable()
			if err != nil {
				return fmt.Errorf("locate executable: %w", err)
			}
			o.Exe, o.SkipEvents = exe, o.SkipEvents || withSample
			if withSample {
				if err := checkSampleUsers(o); err != nil {
					return &ExitError{exUsage, err}
				}
			}
			temporary := o.Dir == ""
			if temporary {
				if detach {
					return &ExitError{exUsage, fmt.Errorf("--detach requires --dir, so that you can find the demo later")}
				}
				if o.Dir, err = os.MkdirTemp("", demo.TempPattern); err != nil {
					return &ExitError{exCantCreate, fmt.Errorf("create demo directory: %w", err)}
				}
				defer os.RemoveAll(o.Dir)
			}
			ctx := c.Context()
			if !detach {
				release, err := demo.StartGuard(exe, o.Dir, temporary)
				if err != nil {
					return err
				}
				defer release()
				var stop context.CancelFunc
				ctx, stop = context.WithCancel(ctx)
				defer stop()
				if f, ok := a.Out.(*os.File); ok {
					go func() { demo.WaitForHangup(f); stop() }()
				}
			}
			began := time.Now()
			fmt.Fprintln(a.Err, "Starting the offices…")
			_, loadErr := demo.Load(o.Dir)
			s, err := demo.Up(ctx, o)
			if err != nil {
				if !detach {
					demo.Down(o.Dir)
				}
				return err
			}
			if withSample {
				err = sample.Load(ctx, o.Dir, time.Now(), a.Err)
			} else if loadErr != nil { // a new one
				err = demo.SendSampleMail(o.Dir)
			}
			if err != nil {
				if !detach || loadErr != nil {
					demo.Down(o.Dir)
				}
				return err
			}
			a.tour(s, o.Dir, temporary && len(demo.FindTemporary()) == 1, time.Since(began))
			if withSample {
				name, u := sample.MainUser(s)
				fmt.Fprintf(a.Out, "\n%s has the most sample data. Open https://%s:%d/webmail\nand sign in as %s with the password %s\n",
					name, s.Nodes[0].Address, s.Nodes[0].Ports.HTTPS, u.Address, u.Password)
			}
			if detach {
				return nil
			}
			fmt.Fprintln(a.Out, "\nPress Ctrl-C to stop the demo.")
			<-ctx.Done()
			fmt.Fprintln(a.Err, "\nStopping…")
			return demo.Down(o.Dir)
		}}
	up.Flags().StringVar(&o.Dir, "dir", "", "demo directory (default: a temporary directory that is removed on exit)")
	up.Flags().StringSliceVar(&o.Offices, "offices", []string{"hq", "plzen", "praha"}, "office names; the first office sets up the company")
	up.Flags().StringVar(&o.Domain, "domain", "company.test", "mail domain")
	up.Flags().IntVar(&o.UsersPerOffice, "users", 3, "number of users per office")
	up.Flags().StringVar(&o.Network, "net", "", "loopback network, such as 127.0.5.0/24 (default: the first unused one)")
	up.Flags().BoolVar(&o.RandomPorts, "random-ports", false, "listen on random free ports instead of 2525, 2143, 2443 and so on")
	up.Flags().BoolVar(&o.EnableFilter, "filter", false, "filter mail with rspamd and ClamAV (Debian packages rspamd and clamav-daemon)")
	up.Flags().BoolVar(&withSample, "sample", false, "load the mail, calendars and contacts of a fictional company")
	up.Flags().BoolVar(&o.SkipEvents, "no-meetings", false, "leave all calendars and rooms empty (ignored with --sample)")
	up.Flags().BoolVar(&detach, "detach", false, "leave the demo running in the background once all offices are ready")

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
from any other address arrives on the SMTP port as external mail.`,
		Example: "  posthouse demo send --dir /tmp/d --from anna@company.test --to david@company.test",
		RunE:    func(*cobra.Command, []string) error { return a.said(demo.Send(dir, from, to, via, subject), "Sent.") }})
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
	c.AddCommand(up, send, meet,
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

// checkSampleUsers returns an error if the demo, whether it exists or is yet to be created, is too small for --sample.
func checkSampleUsers(o demo.Options) error {
	if s, err := demo.Load(o.Dir); err == nil && o.Dir != "" {
		return sample.CheckUsers(len(s.Users))
	}
	return sample.CheckUsers(len(o.Offices) * o.UsersPerOffice)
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

// tour prints suggestions for trying the demo. The commands omit --dir if they find the demo without it.
func (a *app) tour(s *demo.State, dir string, isFound bool, took time.Duration) {
	program, dirFlag := os.Args[0], " --dir "+dir
	if isFound {
		dirFlag = ""
	}
	p := s.Nodes[0].Ports
	fmt.Fprintf(a.Out, "Started the offices of %s in %.1f s.\n\n", s.Domain, took.Seconds())
	if len(s.Users) > 0 {
		u := s.Users[0]
		fmt.Fprintf(a.Out, "Webmail: https://%s:%d/webmail\nSign in as %s with the password %s\n\n", s.Nodes[0].Address, p.HTTPS,
			u.Address, u.Password)
	}
	a.print(nil, "OFFICE ADDRESS ADMIN-CONSOLE LOG", func(add func(...any)) {
		for _, n := range s.Nodes {
			add(n.Name, n.Address, fmt.Sprintf("https://%s:%d/", n.Address, n.Ports.HTTPS), n.LogFile)
		}
	})
	if len(s.Cuts) > 0 {
		a.printCuts(s.Cuts, nil)
	}
	fmt.Fprintf(a.Out,
		"\nPorts at every office: SMTP %d, submission %d (STARTTLS) and %d (TLS), IMAP %d (STARTTLS) and %d (TLS), HTTPS %d, mesh %d/udp\n",
		p.SMTP, p.Submission, p.Submissions, p.IMAP, p.IMAPS, p.HTTPS, p.Mesh)
	if p.POP3S != 0 {
		fmt.Fprintf(a.Out, "Once they are turned on: POP3 %d (TLS), LDAP address book %d (TLS)\n", p.POP3S, p.LDAPS)
	}
	fmt.Fprintf(a.Out, "CA certificate to trust: %s\nSign in to any admin console as %s with the password %s\n\n",
		s.CAFile, s.Admin.Name, s.Admin.Password)
	a.print(nil, "USER PASSWORD HOME", func(add func(...any)) {
		for _, u := range s.Users {
			add(u.Address, u.Password, u.Home)
		}
	})
	if len(s.Users) == 0 {
		return
	}
	first, last, killed := s.Users[0], s.Users[len(s.Users)-1], s.Nodes[len(s.Nodes)-1]
	fmt.Fprintf(a.Out, `
The group %s has one member from each office; %s is an alias of %s.
Mail to %s goes to the simulated Internet and is saved in %s.

Try:
  %s status --socket %s
  %s demo send%s --from %s --to %s
  %s demo kill%s %s     # then send again, and restart the office:
  %s demo start%s %s
  curl -k --ssl-reqd -u %s:%s imap://%s:%d/INBOX -X 'FETCH 1:* ENVELOPE'
  %s demo meet%s --from %s --with %s,%s
  https://%s:%d/plan      # find a meeting time; sign in as any user above
`, s.Group, s.Alias, first.Address, "anybody@"+s.Outside.Domain, s.Outside.MailDir,
		program, s.Nodes[0].ControlSocket, program, dirFlag, first.Address, last.Address,
		program, dirFlag, killed.Name, program, dirFlag, killed.Name,
		last.Address, last.Password, killed.Address, killed.Ports.IMAP, program, dirFlag, last.Address, first.Address, s.Rooms[0].Address,
		s.Nodes[0].Address, p.HTTPS)
	if s.Filter != nil {
		fmt.Fprintf(a.Out, "  %s demo send%s --from boss@strict.example --to %s      # rejected: forged sender\n", program, dirFlag,
			first.Address)
	}
	fmt.Fprintf(a.Out, "\nCut a line, and watch the Overview at https://%s:%d/\n", s.Nodes[0].Address, p.HTTPS)
	if len(s.Nodes) > 2 {
		fmt.Fprintf(a.Out, "  %s demo cut%s %s %s     # another office relays between them\n",
			program, dirFlag, s.Nodes[0].Name, s.Nodes[1].Name)
	}
	fmt.Fprintf(a.Out, "  %s demo cut%s %s     # the office works alone, and its mail waits\n  %s demo heal%s\n",
		program, dirFlag, s.Nodes[min(1, len(s.Nodes)-1)].Name, program, dirFlag)
}
