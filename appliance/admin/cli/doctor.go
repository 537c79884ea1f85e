package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/cryptdir"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/core/resolver"
	"posthouse/appliance/mailflow/reputation/dnsbl"
	"posthouse/appliance/monitor/doctor"
	"posthouse/appliance/monitor/logs"
	"posthouse/appliance/monitor/machine"
	"posthouse/appliance/monitor/supportreport"
)

func (a *app) doctor() *cobra.Command {
	var outside, at, reportName string
	c := a.listing(&cobra.Command{Use: "doctor", Short: "Check ports, DNS, the clock, outgoing mail, memory and the disk",
		Long: `Checks the environment that this office depends on. Prints one line per check, with the
next step for each failure, and exits with 1 if any check fails. The command also works
before the office has joined a company. A note names the offices whose mail has no copy
on another machine; it does not change the exit code.

To test outgoing mail, the command connects to an external mail server, waits for the
greeting and disconnects. With a smart host, it tests the default route instead.
Incoming connections are tested every night by another office.
If an office does not respond, the command distinguishes a blocked UDP port from a wrong
address. Before this office has joined, use --at to specify the office to test.

The command also connects as a mail client does, by the name that this office's users are
given. It verifies the certificate, signs in to no account, and reports problems as notes.

While the spam filter or reputation monitoring is on, the command also checks that DNS
blocklists answer this office's queries.

With --report, the command also writes a file for the person who helps you: versions,
status, checks and recent log entries. The file contains IP addresses, host names and
users' addresses, but no mail, subjects or secrets. At a master candidate, it covers all
offices, which is audited. While Posthouse is stopped, it has the checks and the stored
warnings and errors. The file must not exist yet.`,
		Example: "  posthouse doctor\n  posthouse doctor --at hq.company.com\n  posthouse doctor --report report.json",
		Args:    usage(cobra.NoArgs),
		RunE: func(c *cobra.Command, _ []string) error {
			if c.Flags().Changed("report") && (reportName == "" || reportName == "-") {
				return &ExitError{exUsage, errors.New("--report needs the name of a file")}
			}
			cfg, err := a.load()
			if err != nil {
				return err
			}
			cfg, _ = cryptdir.OnMachine(cfg).Resolve()
			cfg = appliance.ApplySavedNames(cfg, environment.System(cfg.Resolver, nil))
			names := resolver.Client{Servers: []string{cfg.Resolver}}
			if cfg.Resolver == "" {
				if names, err = resolver.NewSystemClient(); err != nil {
					return &ExitError{exConfig, err}
				}
			}
			env := environment.System(cfg.Resolver, nil)
			d := doctor.Deps{Config: cfg, Node: api.NewSocketClient(cfg.ControlSocket), Env: env,
				Resolver: resolver.Absolute{R: env.PublicResolver}, LocalResolver: names,
				Root: os.DirFS("/"), TestDomain: outside, At: at, Now: time.Now, IsClockSynchronized: machine.IsClockSynchronized,
				ResolverAt: func(server string) dnsbl.Resolver { return environment.System(server, nil).Resolver }}
			d.LocalAddrs, d.LeasedAddrs = doctor.MachineAddrs()
			found := doctor.Run(c.Context(), d)
			wrong := false
			for _, f := range found {
				wrong = wrong || !f.OK
				if !a.json {
					word := "error"
					if f.IsNotice {
						word = "note"
					} else if f.OK {
						word = "ok"
					}
					fmt.Fprintln(a.Out, printable(strings.TrimSpace(fmt.Sprintf("%-5s  %-12s  %s %s", word, f.Check, f.Text, f.NextStep))))
				}
			}
			if a.json {
				if err := a.print(found, "", nil); err != nil {
					return err
				}
			}
			if reportName != "" {
				if err := a.writeSupportReport(c.Context(), d, found, reportName); err != nil {
					return err
				}
			}
			if wrong {
				return &ExitError{1, errors.New("one or more checks failed")}
			}
			return nil
		}})
	c.Flags().StringVar(&at, "at", "", "office to test the connection to, as host or host:port (as for posthouse join)")
	c.Flags().StringVar(&reportName, "report", "", "also write a support report to this new `file`")
	c.Flags().StringVar(&outside, "test-domain", "gmail.com", "domain whose mail server is used to test outgoing mail")
	return c
}

// writeSupportReport creates the file first, so that no report is collected and audited in vain.
func (a *app) writeSupportReport(ctx context.Context, d doctor.Deps, found []doctor.Finding, name string) error {
	out, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return &ExitError{exCantCreate, err}
	}

	ctx, cancel := context.WithTimeout(ctx, supportreport.Timeout)
	defer cancel()
	report, err := api.SupportReport.Call(ctx, d.Node, api.None{})
	if err != nil {
		stored, readErr := logs.ReadStored(d.Config.DataDir, regularFiles{}.Read)
		report = supportreport.WithoutNode(d.Config, a.version, stored)
		if readErr != nil {
			report.Notes = append(report.Notes, fmt.Sprintf("The stored warnings and errors cannot be read: %v.", readErr))
		}
	}
	supportreport.SetChecks(&report, d.Config, found)

	file := json.NewEncoder(out)
	file.SetIndent("", "  ")
	if err := errors.Join(file.Encode(report), out.Close()); err != nil {
		os.Remove(name) // it is incomplete
		return &ExitError{exCantCreate, err}
	}

	fmt.Fprintf(a.Err, "Wrote %s. It contains IP addresses, host names and users' addresses, but no mail, subjects or secrets.\n", name)
	for _, note := range report.Notes {
		fmt.Fprintln(a.Err, printable(note))
	}
	return nil
}
