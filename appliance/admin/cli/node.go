package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/identity"
)

// byName is an operation on one named thing, such as api.RejectJoin.Do.
type byName = func(context.Context, *api.Client, string) error

// remove is a command "remove NAME" and its like.
func (a *app) remove(arg, short, said string, f byName) *cobra.Command {
	return a.one("remove "+arg, short, said, f)
}

// one is a command on one named thing.
func (a *app) one(use, short, said string, f byName) *cobra.Command {
	return &cobra.Command{Use: use, Short: short, Args: usage(cobra.ExactArgs(1)),
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			if err := f(c.Context(), n, args[0]); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, said, args[0])
			return nil
		})}
}

const shownAs = "display name of this office, such as Plzeň (default: the first part of its host name)"

func (a *app) init() *cobra.Command {
	var (
		r        apitypes.InitRequest
		generate bool
	)
	c := &cobra.Command{Use: "init DOMAIN", Short: "Set up a new company with this machine as its first office",
		Long: `Sets up a new company with the mail domain DOMAIN. This office becomes the master and
sends the company's mail to the Internet. The administrator also becomes the first user.
To add more offices afterward, announce each with posthouse office expect.

Replicas start by themselves when there is a second office. So do backups, with the key that
the command shows on a terminal. Elsewhere it creates no key, which would reach a log, and
an alert remains until you turn on or decline backups with posthouse protect.`,
		Example: "  posthouse init company.com --admin anna", Args: usage(cobra.ExactArgs(1)),
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			r.Domain = args[0]
			name, at, _ := strings.Cut(r.AdminName, "@")
			if at != "" && !strings.EqualFold(at, r.Domain) {
				return &ExitError{exUsage, fmt.Errorf("the first administrator's address must be in %s; use --admin %s", r.Domain, name)}
			}
			r.AdminName = name
			if generate {
				r.AdminPassword = generated()
			}
			if r.AdminPassword == "" {
				var err error
				if r.AdminPassword, err = a.newPassword("Password for administrator " + r.AdminName + ": "); err != nil {
					return err
				}
			}
			r.CreatesBackupKey = isTerminal(a.In) && isTerminal(a.Out)
			got, err := api.Init.Call(c.Context(), n, r)
			if err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "%s is set up. Sign in to the admin console as %s at https://%s/\n", got.Domain, got.Admin, got.Host)
			if got.LocalURL != "" {
				fmt.Fprintf(a.Out, "Until that name is in the DNS, use %s\n", got.LocalURL)
			}
			if generate {
				fmt.Fprintf(a.Out, "Password: %s\n", r.AdminPassword)
			}
			fmt.Fprintf(a.Out,
				"Alerts and postmaster mail go to the mailbox %[1]s. To read these messages, set the mailbox password: posthouse user passwd %[1]s\n"+
					"Mail clients connect to %[2]s. To see the DNS records that your domain needs: posthouse domain dns\n"+
					"To add an office, announce it: posthouse office expect NAME --from ADDRESS\n", got.User, got.ClientName)
			if strings.EqualFold(got.Host, got.ClientName) {
				fmt.Fprintf(a.Out, "%s is both this office's host name and the name that all offices share. "+
					"Before you add an office, change the host name: posthouse office set %s --host HOST\n", got.Host, got.Node)
			}
			fmt.Fprintf(a.Out, "Next, open \"Connect to the Internet\" at https://%s/internet\n", got.Host)
			if got.BackupKey != "" {
				fmt.Fprintln(a.Out)
				a.printBackupKey(apitypes.Backup{Key: got.BackupKey, Fingerprint: got.Fingerprint})
				fmt.Fprintln(a.Out, "When you have stored the key, type it back: posthouse backup confirm-key")
			} else if !slices.Contains(r.Decline, apitypes.ProtectBackups) {
				fmt.Fprintln(a.Out, "Backups are off, because their key is shown only on a terminal. To turn them on: posthouse protect")
			}
			return awaitHostName(c.Context(), n)
		})}
	c.Flags().StringVar(&r.AdminName, "admin", "admin", "name of the first administrator and of the first mailbox")
	c.Flags().StringVar(&r.AdminFullName, "full-name", "", "the administrator's full name, such as \"Anna Nováková\" (optional)")
	c.Flags().StringVar(&r.AdminPassword, "password", "", "administrator password (default: prompt for it)")
	c.Flags().BoolVar(&generate, "generate", false, "generate a password and print it")
	c.Flags().StringVar(&r.Postmaster, "postmaster", "", "recipient of mail to postmaster@ and abuse@ (default: the administrator)")
	c.Flags().StringVar(&r.ClientName, "client-name", "", "shared host name that mail clients use at every office (default: mail.DOMAIN)")
	c.Flags().StringVar(&r.DisplayName, "display-name", "", shownAs)
	c.Flags().StringSliceVar(&r.Networks, "network", nil, "networks whose IP addresses may appear in the certificates served to clients")
	c.Flags().StringSliceVar(&r.Decline, "decline", nil, "leave these `protections` off without an alert: replicas, backups, filter, archive")
	return c
}

func (a *app) join() *cobra.Command {
	var (
		r       apitypes.JoinRequest
		bring   bringOptions
		encrypt bool
	)
	c := &cobra.Command{Use: "join NAME|TOKEN", Short: "Join this office to an existing company",
		Long: `Joins this office to an existing company and reports the progress. The office keeps trying
even if you interrupt the command. There are three ways to join:

  posthouse join mail.company.com            Show a code for an administrator to
                                             confirm. If the office was announced, the
                                             command then ends. Otherwise, it waits.
  posthouse join PH1-…                       Use a token from posthouse token add.
  posthouse join mail.company.com --admin a@company.com
                                             Use an administrator's password. First
                                             enter the code of the responding office,
                                             as shown in its admin console.

Without an argument, the command joins nothing. It names the master that the DNS of the
local network suggests, if there is one.

The office is branch-only unless its token or the confirmation of its code makes it a
master candidate.

If the name or host name is taken, choose another with --name or --host. Each also changes
the other, unless you give both. Without NAME or TOKEN, they continue the last join.

If other offices were replaced while this office was offline, run the command again with
the host name of a current office. This only updates the list of offices. This office
keeps its ID, key and mail.

If this office is the only office of another company, the command lists what is not carried
over and offers to bring its users along. In a script, add --bring-users. The office waits
for an administrator's approval, makes a backup and restarts. Until the restart, --cancel
leaves it as it was.`,
		Args: usage(bring.checkArgs),
		Example: `  posthouse join mail.company.com
  posthouse join PH1-… --at mail.company.com
  posthouse join mail.company.com --admin anna
  posthouse join mail.company.com --admin anna --code 2F0K-9XTB-41QM-ZC7R < password.txt
  posthouse join mail.company.com --branch-only
  posthouse join PH1-… --at mail.company.com --bring-users
  posthouse join --name brno
  posthouse join --cancel`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			if bring.cancel {
				return a.cancelJoin(c.Context(), n)
			}
			if len(args) == 0 && r.Name == "" && r.Host == "" {
				return missingJoinTarget(c.Context(), n)
			}
			r.Target = strings.Join(args, " ") // the whole line, perhaps
			r.Encrypt = ifSet(c, "encrypt", encrypt)
			if encrypt {
				a.line(apitypes.EncryptionPrice)
			}
			if r.Admin != "" && r.Code == "" {
				var err error
				if r.Code, err = a.askForCode(c.Context(), n, r.Target); err != nil {
					return err
				}
			}
			if applies, err := a.bringUsers(c, n, r, bring); applies {
				return err
			}
			asks := r.Admin != "" && r.Password == ""
			for {
				if asks {
					var err error
					if r.Password, err = a.secret("Password for " + r.Admin + ": "); err != nil {
						return err
					}
				}
				if err := api.Join.Do(c.Context(), n, r); err != nil {
					return err
				}
				err := a.followJoin(c.Context(), n)
				var wrong *apitypes.Error
				if !asks || !isTerminal(a.In) || !errors.As(err, &wrong) || wrong.Code != "join.password" {
					return err
				}
			}
		})}
	bring.addFlags(c)
	c.Flags().BoolVar(&encrypt, "encrypt", false,
		"encrypt the disk of a new branch-only office (default: as announced, or as the machine that it replaces). "+apitypes.EncryptionPrice)
	c.Flags().BoolVar(&r.BranchOnly, "branch-only", false,
		"join as a branch-only office, which never becomes master or stores other offices' secrets")
	c.Flags().StringVar(&r.DisplayName, "display-name", "", shownAs)
	c.Flags().StringVar(&r.Name, "name", "", "name of this office, such as brno (default: the first part of its host name)")
	c.Flags().StringVar(&r.Host, "host", "", "host name of this office; a single label is completed with the company's first domain")
	c.Flags().StringVar(&r.At, "at", "",
		"with a token, the host or host:port of an existing office; separate several with commas; \"incoming\" waits for an office to connect")
	c.Flags().StringVar(&r.Admin, "admin", "", "name of the administrator whose password authorizes the join")
	c.Flags().StringVar(&r.Password, "password", "", "administrator password (default: prompt for it)")
	c.Flags().StringVar(&r.Code, "code", "",
		"with --admin, the code of the responding office, as shown in its admin console (default: prompt for it)")
	return c
}

// askForCode returns the verification code of the node at an address, if the user enters the same one.
func (a *app) askForCode(ctx context.Context, n *api.Client, at string) (string, error) {
	d, err := api.ProbeJoinAddress.Call(ctx, n, at)
	if err != nil {
		return "", err
	}

	typed, err := a.ask(d.Address + " responded. Its Add office page and \"posthouse status\" there show its code.\nCode of that office: ")
	if err == nil && !identity.SameCode(typed, d.Code) {
		err = &ExitError{exDenied, errors.New("the password was not sent, because the office that responded has another code")}
	}
	return d.Code, err
}

// followJoin prints each step once, until the node is a member and has received the domain state, waits as an announced
// office, or has given up. A node that was revoked restarts meanwhile.
func (a *app) followJoin(ctx context.Context, n *api.Client) error {
	isAboutJoin := func(c alerts.Condition) bool { return c.Subject == "join" }
	hasFailed := false
	last, err := a.watchJoin(ctx, n, func(s apitypes.Status) bool {
		if awaitsConfirmation(s) {
			return false
		}
		if !hasFailed && s.State == "joining" && slices.ContainsFunc(s.Conditions, isAboutJoin) {
			hasFailed = true
			fmt.Fprintln(a.Out, "You can press Ctrl-C to exit. The office will keep trying to join.")
		}
		return s.State == "joining" || s.State == "draining" || s.State == "serving" && s.AppliedIndex == 0
	})
	for _, c := range last.Conditions {
		if last.State == "fresh" && isAboutJoin(c) {
			return &apitypes.Error{Kind: apitypes.Denied, Code: c.Name, Text: c.Text, NextStep: c.NextStep}
		}
	}
	if err != nil {
		return err
	}
	if awaitsConfirmation(last) {
		a.line("This office's code: "+last.JoinAnswer.Code, "The office joins by itself once an administrator has confirmed this code.")
		return nil
	}
	if err := awaitHostName(ctx, n); err != nil {
		return err
	}
	a.printOwnCode(ctx, n)
	return nil
}

// awaitHostName waits for the restart of a node whose host name the company has completed, so that the next command finds it.
func awaitHostName(ctx context.Context, n *api.Client) error {
	_, err := watchThroughRestarts(ctx, n, func(s apitypes.Status) bool {
		return !isStarted(s) || s.State == "draining" || isAdoptingHost(s)
	})
	return err
}

// isAdoptingHost reports whether a node is about to restart under the host name that the company has for it.
func isAdoptingHost(s apitypes.Status) bool {
	isOther := func(m apitypes.Member) bool { return m.Path == "self" && !strings.EqualFold(m.Host, s.Host) }
	isKept := func(c alerts.Condition) bool { return c.Name == alerts.HostNameDiffers }
	return slices.ContainsFunc(s.Members, isOther) && !slices.ContainsFunc(s.Conditions, isKept)
}

// Exit codes of status --check, as monitoring plugins have them.
const (
	checkWarning = 1
	checkProblem = 2
)

// checkTimeout is how long status --check waits for a process that is frozen.
const checkTimeout = 30 * time.Second

func (a *app) status() *cobra.Command {
	check := false
	c := a.listing(&cobra.Command{Use: "status", Short: "Show whether mail is flowing and what needs attention", Args: usage(cobra.NoArgs),
		Long: `Prints the health of this office and of the company, as seen from this office. If there
are alerts, each is printed with its next step; otherwise, the command prints a one-line
summary. A list of the offices follows. The exit code is 0 whenever Posthouse responds,
even if there are alerts.

With --check, intended for monitoring, prints only the summary and exits with:

  0  all mail is flowing
  1  warning: something needs attention soon
  2  problem: users are affected now, or Posthouse is not responding`,
		Example: `  posthouse status
  posthouse status --check
  posthouse status --json | jq .health
  posthouse status --socket /run/posthouse/control.sock`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			if check {
				return a.check(c.Context(), n)
			}
			s, err := api.Status.Call(c.Context(), n)
			if err != nil {
				return err
			}
			if a.json {
				return a.print(s, "", nil)
			}
			a.printStatus(s)
			a.suggestIfFresh(c.Context(), n, s)
			if err := nodes.print(a, s.Members); err != nil {
				return err
			}
			return a.printReplicaStatus(c.Context(), n, s)
		})})
	c.Flags().BoolVar(&check, "check", false, "for monitoring: print only the summary, and exit with 1 for a warning or 2 for a problem")
	return c
}

// check prints the summary and returns the exit code for its severity.
func (a *app) check(ctx context.Context, n *api.Client) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	s, err := api.Status.Call(ctx, n)
	if ctx.Err() == context.DeadlineExceeded {
		err = fmt.Errorf("no response from Posthouse within %v", checkTimeout)
	}
	if err != nil { // on standard output too, where monitoring reads
		fmt.Fprintln(a.Out, "Problem:", printable(err.Error()))
		return &ExitError{checkProblem, nil}
	}
	text := printable(s.Health.Summary)
	switch s.Health.Level {
	case alerts.SeverityWarning.String():
		fmt.Fprintln(a.Out, "Warning:", text)
		return &ExitError{checkWarning, nil}
	case alerts.SeverityCritical.String():
		fmt.Fprintln(a.Out, "Problem:", text)
		return &ExitError{checkProblem, nil}
	}
	fmt.Fprintln(a.Out, text)
	return nil
}

// printStatus prints the conditions with their next steps, or that all is well.
func (a *app) printStatus(s apitypes.Status) {
	line := func(format string, args ...any) {
		fmt.Fprintln(a.Out, printable(strings.TrimSpace(fmt.Sprintf(format, args...))))
	}
	problems := s.Group(s.Problems())
	if len(problems) == 0 {
		line("%s", s.Health.Summary)
	}
	for i, g := range problems {
		line("%s", describeCondition(g.Combined()))
		if i == 0 && s.Health.Impact != nil {
			line("%s", describeImpact(s.Health.Impact))
		}
	}
	for _, g := range s.Group(s.Notices()) {
		line("%s", describeCondition(g.Combined()))
	}
	if s.Health.OutboundSummary != "" {
		line("%s", s.Health.OutboundSummary)
	}
	if s.QuarantinedMessages > 0 {
		line("Messages in quarantine: %d. To review them, run: posthouse quarantine list.", s.QuarantinedMessages)
	}
	fmt.Fprintln(a.Out)
	store := ""
	if s.StoreBytes > 0 {
		store = "; mail store: " + mebibytes(s.StoreBytes)
	}
	state := apitypes.DescribeNodeState(s.State)
	for _, m := range s.Members {
		if m.Name == s.Node && m.IsInMaintenance {
			state = m.StateLabel()
		}
	}
	line("office %s (%s), master %s%s", s.Node, state, dash(s.Master), store)
	// Only a master candidate accepts that password, and an unverified office must show no code but the one in its alert.
	isOwnCandidate := func(m apitypes.Member) bool { return m.Name == s.Node && m.Candidate }
	if s.State == "serving" && slices.ContainsFunc(s.Members, isOwnCandidate) {
		line("code %s (to verify this office when joining with an administrator's password)", s.Code)
	}
	if s.State == "joining" {
		for _, l := range s.JoinProgress {
			line("%s", l)
		}
	}
	fmt.Fprintln(a.Out)
}

// describeCondition returns an alert with its severity and its next step.
func describeCondition(c alerts.Condition) string {
	return strings.TrimSpace(fmt.Sprintf("%s: %s %s", strings.ToUpper(c.SeverityName[:1])+c.SeverityName[1:], c.Text, c.NextStep))
}

func describeImpact(impact *apitypes.Impact) string {
	if impact.IsMajor {
		return "Major outage: " + impact.Text
	}
	return impact.Text
}

func mebibytes(n int64) string { return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20)) }
