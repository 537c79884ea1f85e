package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance/demo"
	"posthouse/appliance/demo/sample"
)

// demoOptions holds the flags of demo up.
type demoOptions struct {
	demo.Options
	detach, withSample, withGuide bool
}

func (a *app) demoUp() *cobra.Command {
	var o demoOptions
	up := &cobra.Command{
		Use:   "up",
		Short: "Start a demo; press Ctrl-C to stop it",
		Long: `Starts the offices, waits until all are ready, and prints their addresses, the users and
their passwords, and some commands to try. If --dir contains an earlier demo, restarts it
with its data. Without --dir, all data is removed when the demo stops.

With --sample, also loads the mail, calendars and contacts of a fictional company, which
needs at least 9 users in all. The data is loaded only once per directory.

With --guide, loads that data, turns on replicas, backups and the archive, and prints one
link. It opens a page on which you cut lines and switch offices off while mail flows.
It needs at least three offices.`,
		Example: "  posthouse demo up --guide\n  posthouse demo up --sample\n  posthouse demo up --dir /tmp/d --detach",
		Args:    usage(cobra.NoArgs),
		RunE:    func(c *cobra.Command, _ []string) error { return a.runDemo(c.Context(), o) },
	}
	up.Flags().StringVar(&o.Dir, "dir", "", "demo directory (default: a temporary directory that is removed on exit)")
	up.Flags().StringSliceVar(&o.Offices, "offices", []string{"hq", "plzen", "praha"}, "office names; the first office sets up the company")
	up.Flags().StringVar(&o.Domain, "domain", "company.test", "mail domain")
	up.Flags().IntVar(&o.UsersPerOffice, "users", 3, "number of users per office")
	up.Flags().StringVar(&o.Network, "net", "", "loopback network, such as 127.0.5.0/24 (default: the first unused one)")
	up.Flags().BoolVar(&o.RandomPorts, "random-ports", false, "listen on random free ports instead of 2525, 2143, 2443 and so on")
	up.Flags().BoolVar(&o.EnableFilter, "filter", false, "filter mail with rspamd and ClamAV (Debian packages rspamd and clamav-daemon)")
	up.Flags().BoolVar(&o.withSample, "sample", false, "load the mail, calendars and contacts of a fictional company")
	up.Flags().BoolVar(&o.SkipEvents, "no-meetings", false, "leave all calendars and rooms empty (ignored with --sample)")
	up.Flags().BoolVar(&o.detach, "detach", false, "leave the demo running in the background once all offices are ready")
	up.Flags().BoolVar(&o.withGuide, "guide", false, "serve a guided tour for a browser; implies --sample")
	return up
}

func (a *app) runDemo(ctx context.Context, o demoOptions) (err error) {
	o.withSample = o.withSample || o.withGuide
	o.SkipEvents = o.SkipEvents || o.withSample
	if err := o.check(); err != nil {
		return &ExitError{exUsage, err}
	}
	o.Exe, err = os.Executable()
	if err != nil {
		return fmt.Errorf("locate executable: %w", err)
	}
	if o.detach {
		return a.startDemo(ctx, o)
	}

	isTemporary := o.Dir == ""
	if isTemporary {
		o.Dir, err = os.MkdirTemp("", demo.TempPattern)
		if err != nil {
			return &ExitError{exCantCreate, fmt.Errorf("create demo directory: %w", err)}
		}
		defer os.RemoveAll(o.Dir)
	}
	release, err := demo.StartGuard(o.Exe, o.Dir, isTemporary)
	if err != nil {
		return err
	}
	defer release()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	if f, ok := a.Out.(*os.File); ok {
		go func() {
			demo.WaitForHangup(f)
			stop()
		}()
	}

	if err := a.startDemo(ctx, o); err != nil {
		demo.Down(o.Dir)
		return err
	}
	switch {
	case !o.withGuide:
		fmt.Fprintln(a.Out, "\nPress Ctrl-C to stop the demo.")
	case isTemporary:
		fmt.Fprintln(a.Out, "Press Ctrl-C to stop the demo and delete its data.")
	default:
		fmt.Fprintln(a.Out, "Press Ctrl-C to stop the demo.")
	}
	<-ctx.Done()
	fmt.Fprintln(a.Err, "\nStopping…")
	return demo.Down(o.Dir)
}

// check returns an error if the flags do not suit the demo, whether it exists or is yet to be created.
func (o demoOptions) check() error {
	offices := len(o.Offices)
	users := offices * o.UsersPerOffice
	if s, err := demo.Load(o.Dir); err == nil && o.Dir != "" {
		offices = len(s.Nodes)
		users = len(s.Users)
	}

	switch {
	case o.detach && o.Dir == "":
		return fmt.Errorf("--detach requires --dir, so that you can find the demo later")
	case o.withGuide && offices < demo.GuideOffices:
		return fmt.Errorf("--guide needs a demo with at least %d offices, not %d", demo.GuideOffices, offices)
	case o.withSample:
		return sample.CheckUsers(users)
	}
	return nil
}

// startDemo starts the offices, fills them, and prints how to use them.
func (a *app) startDemo(ctx context.Context, o demoOptions) error {
	began := time.Now()
	fmt.Fprintln(a.Err, "Starting the offices…")
	_, err := demo.Load(o.Dir)
	isNew := err != nil
	s, err := demo.Up(ctx, o.Options)
	if err != nil {
		return err
	}

	var link string
	switch {
	case o.withGuide:
		fmt.Fprintln(a.Err, "Preparing the sample mail, replicas and backups…")
		err = sample.Load(ctx, o.Dir, time.Now(), io.Discard)
		if err == nil {
			link, err = demo.StartGuide(ctx, o.Options)
		}
	case o.withSample:
		err = sample.Load(ctx, o.Dir, time.Now(), a.Err)
	case isNew:
		err = demo.SendSampleMail(o.Dir)
	}
	if err != nil {
		if isNew {
			demo.Down(o.Dir)
		}
		return err
	}

	p := demoPrinter{app: a, s: s}
	if !slices.Equal(demo.FindTemporary(), []string{o.Dir}) {
		p.dirFlag = " --dir " + o.Dir
	}
	if o.withGuide {
		p.printGuide(link)
		return nil
	}
	fmt.Fprintf(a.Out, "Started the offices of %s in %.1f s.\n\n", s.Domain, time.Since(began).Seconds())
	p.printAccess()
	p.printSuggestions()
	if o.withSample {
		name, u := sample.MainUser(s)
		fmt.Fprintf(a.Out, "\n%s has the most sample data. Open https://%s:%d/webmail\nand sign in as %s with the password %s\n",
			name, s.Nodes[0].Address, s.Nodes[0].Ports.HTTPS, u.Address, u.Password)
	}
	return nil
}
