package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// nodes are the members of the mesh.
var nodes = resourceKind[apitypes.Member]{"office", "the offices as seen from this office",
	func(ctx context.Context, n *api.Client) ([]apitypes.Member, error) {
		s, err := api.Status.Call(ctx, n)
		return s.Members, err
	},
	"OFFICE STATE ROLE MX OUTBOUND RTT PATH QUEUE OLDEST VERSION",
	func(m apitypes.Member) []any {
		rtt, oldest := "-", "-"
		if m.Path != "self" && m.Path != "none" {
			rtt = fmt.Sprintf("%.1fms", m.RTTMillis)
		}
		if m.QueuedRecipients > 0 {
			oldest = apitypes.FormatDuration(time.Duration(m.OldestSeconds) * time.Second)
		}
		if m.TunnelReason != "" {
			m.Path = "https"
		}
		return []any{m.Name, m.StateLabel(), m.RoleLabel(), mark(m.MX), m.Outbound, rtt, m.Path, m.QueuedRecipients, oldest, dash(m.Version)}
	}}

// waitingNodes are the nodes with a pending join request.
var waitingNodes = resourceKind[apitypes.PendingJoin]{"office", "pending join requests", api.PendingNodes.Call,
	"ID NAME HOST FROM CODE SINCE STATE NOTE",
	func(p apitypes.PendingJoin) []any {
		note := strings.TrimSpace(p.NameConflict + " " + p.AnnouncementNote)
		return []any{p.ID, p.Name, p.Host, p.From, codeAtOffice, apitypes.FormatTime(p.Since, time.Now()), p.State, dash(note)}
	}}

var tokens = resourceKind[apitypes.Token]{"token", "tokens", api.Tokens.Call,
	"ID STATE NAME ROLE REUSABLE EXPIRES USED-BY",
	func(t apitypes.Token) []any {
		role := apitypes.Member{Candidate: t.Candidate, Relay: t.Relay}.RoleLabel()
		return []any{t.ID, t.State, dash(t.Name), role, mark(t.Reusable), t.Expires.Local().Format("2006-01-02 15:04"), dash(t.UsedBy)}
	}}

func (a *app) node() *cobra.Command {
	c := &cobra.Command{Use: "office", Short: "Manage offices and join requests",
		Long: `Manages the company's offices, their roles, and join requests from new offices.`,
		Example: `  posthouse office list
  posthouse office set praha --mx
  posthouse office pending`}
	pending := withHelp(waitingNodes.list(a),
		`Lists pending join requests. HOST is the new office's host name, and FROM is the network
address that the request came from. Ask the new office for the code that it shows, and
approve the request with that code.`,
		`  posthouse office pending
  posthouse office approve Q3BF-2JKR-7YDK`)
	pending.Use, pending.Short = "pending", "List pending join requests"
	show := withHelp(nodes.show(a),
		`Shows the details of one office, one field per line, followed by its health: a diagnosis,
what to check, its links, queued mail, disk, traffic, services and operating system. For
the other fields, see posthouse office list --help, and posthouse office set --help
for the copy limit.`,
		`  posthouse office show plzen
  posthouse office show plzen --json`)
	show.Short, show.RunE = "Show office details", a.on(a.showOffice)
	var candidate bool
	approve := withHelp(a.one("approve ID|NAME|CODE", "Approve a join request after comparing its code",
		"Approved the join request from %s.\n",
		func(ctx context.Context, n *api.Client, id string) error {
			return api.ApproveJoin.Do(ctx, n, apitypes.JoinApproval{ID: id, Candidate: candidate})
		}),
		`Approves a join request, identified by the code that the new office shows. Its name or a
prefix of its ID also works, but does not prove that the machine is yours. An approved
office gains access to the whole domain. It is branch-only unless you add --candidate.`,
		`  posthouse office pending
  posthouse office approve Q3BF-2JKR-7YDK
  posthouse office approve 3f2a --candidate`)
	addRoleFlags(approve, &candidate, new(bool))
	c.AddCommand(a.drain(), a.resume(), a.expect(), a.setupFiles(), a.verifyOffice(), a.officeInternet(), a.officeSenders())
	c.AddCommand(a.showDiskKey(), a.confirmDiskKey(), a.approveUnlock())
	c.AddCommand(withHelp(nodes.list(a),
		`Lists the offices as seen from this office:

  STATE     not set up, joining, serving, draining (finishing its work before it
            stops), stopped, unreachable, or reverted (running on an older copy of
            its disk, and not yet readmitted)
  ROLE      master, master candidate, relay server or branch-only
  MX        whether the office has an MX record and accepts mail from the Internet
  OUTBOUND  how the office sends mail to the Internet: master (through the master),
            direct or none
  RTT       the round-trip time to the office
  PATH      the route to the office: self, direct, via another office, or none
  QUEUE     the number of recipients at the office whose mail is queued here
  OLDEST    the age of the oldest of those messages

With --json, the state "not set up" is called fresh, and "stopped" is called left.

If the network between offices is split, the offices on the other side are shown as
unreachable, even if they are running.`,
		`  posthouse office list
  posthouse office list --json`),
		show, a.setNode(), a.leave(), a.failover(), a.revoke(), a.acceptRisk(), a.stolen(), a.acknowledge(), pending, approve,
		a.chooseTwin(), a.declineTwin(),
		withHelp(a.one("reject ID|NAME|CODE", "Reject a join request", "Rejected the join request from %s.\n", api.RejectJoin.Do),
			`Rejects a join request. The office can send a new request after an hour, or join with a
token.`,
			`  posthouse office reject plzen`))
	return c
}

func describeCopyLimit(l *apitypes.CopyLimit) string {
	if l == nil {
		return "none"
	}
	text := l.String()
	if !l.IsActive {
		text += " (not in effect now)"
	}
	return text
}

func (a *app) leave() *cobra.Command {
	var to string
	var givesUpBackups bool
	c := &cobra.Command{Use: "remove OFFICE", Short: "Move an office's users elsewhere and decommission the office",
		Args: usage(cobra.ExactArgs(1)),
		Long: `Permanently decommissions an office, even if it is the master. If the office hosts users
or rooms, the command first lists them and moves them to another office. Users can keep
working during the move. The backups and restore points that the office stores are copied
to another office; if the command is interrupted, run it again. The office then stops
accepting mail and empties its queue. If emptying the queue takes more than 20 seconds,
the office is not decommissioned.

For a lost or stolen machine, use posthouse office revoke.`,
		Example: `  posthouse office remove praha
  posthouse office remove praha --move-to plzen`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			ctx := c.Context()
			m, _, err := nodes.find(ctx, n, args[0])
			if err != nil {
				return err
			}
			who, err := livesAt(ctx, n, m.Name)
			if err != nil {
				return err
			}
			a.piped = len(who) == 0 // see asksAlways
			removal := api.RemovalOf(givesUpBackups)
			if err := removal.Confirm(ctx, n, m.Name); err != nil {
				return err
			}
			if len(who) > 0 && to == "" {
				question := fmt.Sprintf("%s hosted at %s: %s.\nMove to which office? ", apitypes.Pluralize(len(who), "mailbox is", "mailboxes are"),
					m.Name,
					apitypes.FormatList(who))
				if to, err = a.ask(question); err != nil || to == "" {
					return &ExitError{exUsage, errors.New("nothing was changed: use --move-to to specify where to move the mailboxes")}
				}
			}
			ctx = api.WithConfirmer(ctx, nil) // already confirmed above
			if len(who) > 0 {
				// Report any other obstacle before a mailbox is moved.
				if e, refused := errors.AsType[*apitypes.Error](removal.Do(ctx, n, m.Name)); refused && e.Code != "node.home" {
					return e
				}
				// An invalid destination changes no group; moveAll reports it.
				if dest, _, err := nodes.find(ctx, n, to); err == nil && dest.Name != m.Name {
					if err := api.KeepOfficeGroups(ctx, n, m.Name); err != nil {
						return err
					}
				}
				if err := a.moveAll(ctx, n, who, to); err != nil {
					return err
				}
			}
			if err := a.removeNode(ctx, n, removal, m.Name); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "%s has been decommissioned, and its machine can be turned off.\n"+
				"Remove its DNS records. To see which records to remove: posthouse domain dns --check\n",
				m.Name)
			return nil
		})}
	c.Flags().StringVar(&to, "move-to", "", "office to move the remaining mailboxes to")
	c.Flags().BoolVar(&givesUpBackups, "without-backups", false, "give up the backups and restore points that the office stores")
	return a.asks(c)
}

// removeNode removes an office, and waits while the mailboxes of its deleted users and its stored backups are copied.
func (a *app) removeNode(ctx context.Context, n *api.Client, removal api.Op[string, api.None], office string) error {
	for shown := ""; ; {
		err := removal.Do(ctx, n, office)
		e, ok := errors.AsType[*apitypes.Error](err)
		if !ok || e.Code != api.CodeCopyingDeleted {
			return err
		}
		if e.Text != shown {
			shown = e.Text
			fmt.Fprintln(a.Out, shown)
		}
	}
}

// livesAt returns the users and rooms whose mailboxes are at a node.
func livesAt(ctx context.Context, n *api.Client, node string) (who []string, err error) {
	us, err := api.Users.Call(ctx, n)
	if err != nil {
		return nil, err
	}
	rs, err := api.Rooms.Call(ctx, n)
	for _, u := range us {
		if strings.EqualFold(u.Home, node) {
			who = append(who, u.Address)
		}
	}
	for _, r := range rs {
		if strings.EqualFold(r.Home, node) {
			who = append(who, r.Address)
		}
	}
	return who, err
}

func (a *app) revoke() *cobra.Command {
	c := &cobra.Command{Use: "revoke OFFICE", Short: "Revoke an office's access immediately, for example after a theft",
		Args: usage(cobra.ExactArgs(1)), RunE: a.on(a.runRevoke)}
	return a.asksAlways(withHelp(c,
		`Revokes an office's access immediately: all other offices disconnect from it. Use this
command if a machine is stolen or destroyed. A revoked office keeps its mail but accepts
no new mail.

The office can rejoin under the same name with a token. It then gets back its users and
the mail queued for them. Some of those users may have a new mailbox at another office by
then. Their old mail appears in the new mailbox, in a folder such as "From plzen".

If the machine was stolen, the thief can try to crack the password hashes stored on it.
The office's users need new passwords, and if it was a master candidate, all users do.`,
		`  posthouse office revoke plzen
  posthouse office revoke plzen --yes`))
}

func (a *app) setNode() *cobra.Command {
	var (
		candidate, mx, metered  bool
		priority                int
		replaces, outbound      string
		client, shown           string
		limit, limitHours, host string
		autoFailover            string
	)
	c := a.asks(&cobra.Command{Use: "set OFFICE", Short: "Change an office's settings, or have it replace a lost office",
		Args: usage(cobra.ExactArgs(1)),
		Long: `Changes the specified settings of an office and leaves the others unchanged.

The master candidate with the highest --priority becomes the master. A master candidate
stores the password hashes of all users, so if its machine is stolen, every user needs a
new password. With --candidate=false, the office stops receiving those hashes but may keep
the hashes that it already has. If that is a concern, change the passwords. With
--candidate, the command ends with the output of posthouse office internet.

With --host, the office restarts under another host name and keeps its name. An office that
is off does so when it returns. The confirmation lists the DNS records to publish.

With --mx, the office has an MX record and accepts external mail. This applies even if a
test found that the office is not reachable from the Internet.

Mail to the Internet is normally sent through the master. With --outbound direct, a master
candidate sends its own users' mail itself. With --outbound none, the office sends no mail
to the Internet, and its users cannot write to external addresses.

Mail clients are normally given the shared host name, which points to the master
candidates. With --client-name, the users of an office are given that office's own host
name instead. Their clients then connect directly, but cannot connect at all while the
office is unreachable. Clients that are already set up keep their current host name. Use
--client-name "" to return to the shared host name.

With --copy-limit, the office sends replicas, backups, archive copies and moved mailboxes
at no more than that rate in total, and each other office sends them to it at no more than
that rate. Mail, users' sessions and restores are not limited. With --copy-limit-hours,
the limit applies only during those hours of each day. They are in the company's time
zone, unless you add another, as in "7-18 Europe/London".

With --auto-failover, the master fails the office over to its replicas once it has been
unreachable for that long. A cut line looks the same, so read the advice that it prints.

With --metered, a branch-only office has less idle traffic, for a line that is billed by
volume. An outage or a new IP address then takes up to two minutes to be noticed.

If an office's disk is lost, revoke the office, add a new one, and use --replaces to
reassign the users to the new office. They get empty mailboxes and receive the mail that
other offices have queued for them. Users who were failed over keep their mailboxes.
If the new office has the same name or no users of its own, it also inherits the lost
office's automatic groups, access rules, administrators and settings.`,
		Example: `  posthouse office set praha --mx
  posthouse office set plzen --candidate=false
  posthouse office set plzen --host pilsen.company.com
  posthouse office set plzen --outbound direct
  posthouse office set plzen --client-name plzen.company.com
  posthouse office set plzen --copy-limit 1Mbit --copy-limit-hours 7-18
  posthouse office set plzen --copy-limit none
  posthouse office set hq --auto-failover 10m
  posthouse office set hq --priority 100
  posthouse office set plzen --replaces plzen`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			r := apitypes.NodeChange{Name: args[0], Replaces: replaces, Candidate: ifSet(c, "candidate", candidate), MX: ifSet(c, "mx", mx),
				Priority: ifSet(c, "priority", priority), Outbound: ifSet(c, "outbound", outbound),
				ClientName: ifSet(c, "client-name", client), DisplayName: ifSet(c, "display-name", shown),
				CopyLimit: ifSet(c, "copy-limit", limit), CopyLimitHours: ifSet(c, "copy-limit-hours", limitHours), Host: ifSet(c, "host", host),
				Metered: ifSet(c, "metered", metered)}
			hasOtherChanges := r != apitypes.NodeChange{Name: args[0]}
			if c.Flags().Changed("auto-failover") {
				if err := a.setAutoFailover(c.Context(), n, args[0], autoFailover); err != nil || !hasOtherChanges {
					return err
				}
			}
			if !hasOtherChanges {
				return &ExitError{exUsage,
					errors.New("no settings specified; use --auto-failover, --candidate, --client-name, --copy-limit, --host, --metered, --mx, " +
						"--outbound, --priority, --replaces or --display-name\nFor details, see posthouse office set --help")}
			}
			var moved []string
			var replicated int
			if replaces != "" {
				var err error
				if moved, err = livesAt(c.Context(), n, replaces); err != nil {
					return err
				}
				if plan, err := api.PlanFailover.Call(c.Context(), n, replaces); err == nil { // it fails if there are no replicas
					replicated = len(plan.Moved)
				}
			}
			if err := api.ChangeNode.Do(c.Context(), n, r); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "Updated %s.\n", args[0])
			if r.CopyLimit != nil || r.CopyLimitHours != nil {
				m, _, err := nodes.find(c.Context(), n, args[0])
				if err != nil {
					return err
				}
				a.line("Copy limit: " + describeCopyLimit(m.CopyLimit))
			}
			if r.Candidate != nil && *r.Candidate {
				a.guideCandidate(c.Context(), n, args[0])
			}
			if replaces == "" {
				return nil
			}
			if err := a.adviseMoveBack(c.Context(), n, args[0]); err != nil || len(moved) == 0 {
				return err
			}
			if replicated > 0 {
				fmt.Fprintf(a.Out, "%s from the replicas at %s.\n", apitypes.Pluralize(replicated, "mailbox continues", "mailboxes continue"), args[0])
				if replicated >= len(moved) {
					return nil
				}
			}
			fmt.Fprintf(a.Out, "%s now hosted at %s, without the old mail.\n",
				apitypes.Pluralize(len(moved)-replicated, "mailbox from "+replaces+" is", "mailboxes from "+replaces+" are"), args[0])
			return a.adviseRestore(c.Context(), n, replaces, args[0])
		})})
	c.Flags().BoolVar(&candidate, "candidate", true,
		"make the office a master candidate; if its machine is stolen, every user needs a new password")
	c.Flags().StringVar(&host, "host", "", "host name of the office; a single label is completed with the company's first domain")
	c.Flags().BoolVar(&mx, "mx", false, "give the office an MX record and accept external mail there (default for master candidates)")
	c.Flags().StringVar(&outbound, "outbound", "master",
		"how the office sends mail to the Internet: master (through the master), direct or none")
	c.Flags().StringVar(&client, "client-name", "", "host name for the mail clients of the office's users (default: the shared host name)")
	c.Flags().StringVar(&shown, "display-name", "", "display name in web pages and messages, such as Plzeň (default: the office name)")
	c.Flags().BoolVar(&metered, "metered", false, "reduce the idle traffic of a branch-only office; its outages are noticed later")
	c.Flags().StringVar(&limit, "copy-limit", "", "highest rate of replicas, backups and other copies, such as 1Mbit or 500kbit, or none")
	c.Flags().StringVar(&limitHours, "copy-limit-hours", "", "hours in which the copy limit applies, such as 7-18 or 22:30-6, or always")
	c.Flags().StringVar(&autoFailover, "auto-failover", "", "time after which an unreachable office is failed over, such as 10m, or off")
	c.Flags().IntVar(&priority, "priority", 0, "election priority; the available master candidate with the highest priority becomes master")
	c.Flags().StringVar(&replaces, "replaces", "",
		"revoked office to replace (may have the same name as OFFICE); its users get empty mailboxes at OFFICE")
	return c
}

// adviseRestore explains how to restore a lost office's mail at its replacement.
func (a *app) adviseRestore(ctx context.Context, n *api.Client, lost, by string) error {
	now, err := api.Status.Call(ctx, n)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(now.Members, func(m apitypes.Member) bool { return strings.EqualFold(m.Name, by) && !m.Candidate }) {
		by = now.Node // a branch-only office never gets the key
	}
	s, err := api.Backup.Call(ctx, n)
	if err != nil {
		return err
	}
	for _, o := range s.Offices {
		if slices.ContainsFunc(o.Stored, func(k apitypes.StoredBackup) bool { return strings.EqualFold(k.Office, lost) }) {
			fmt.Fprintf(a.Out, "To restore the old mail, run this at %s: posthouse restore %s\n", by, lost)
			fmt.Fprintf(a.Out, "New mail is queued until then. To deliver it without a restore: posthouse restore %s --decline\n", lost)
			return nil
		}
	}
	fmt.Fprintf(a.Out, "No reachable office has a backup of %s.\n", lost)
	return nil
}

func (a *app) token() *cobra.Command {
	c := &cobra.Command{Use: "token", Short: "Manage join tokens for new offices",
		Long: `A join token allows a new office to join the company. By default, a token is valid for
one office and one day. It is shown only once.`,
		Example: `  posthouse token add
  posthouse token list`}
	r := apitypes.TokenRequest{Hours: 24}
	add := a.listing(&cobra.Command{Use: "add", Short: "Create a join token for a new office", Args: usage(cobra.NoArgs),
		Long: `Creates a token and prints the join command to run at the new office.
The token will not be shown again.

The office is branch-only unless you add --candidate. A master candidate stores the
password hashes of all users, so if its machine is stolen, every user needs a new
password. A branch-only office stores only the hashes of its own users.

With --relay, a small rented server joins as a relay server: a master candidate that is
normally the master, receives mail from the Internet and sends mail to it. It has the
secrets of a master candidate, and mail passes through its disk, but it stores no
mailboxes, replicas, archive copies or backups. All offices must be updated first.`,
		Example: `  posthouse token add
  posthouse token add --candidate
  posthouse token add --relay
  posthouse token add --name plzen --valid-for 2h
  posthouse token add --reusable --valid-for 7d`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			t, err := api.CreateToken.Call(c.Context(), n, r)
			if err != nil {
				return err
			}
			if a.json {
				return a.print(t, "", nil)
			}
			fmt.Fprintf(a.Out, "posthouse join %s --at %s\n\n", t.Secret, t.At)
			which := "one office"
			if t.Name != "" {
				which = "the office named " + t.Name
			} else if t.Reusable {
				which = "several offices"
			}
			fmt.Fprintf(a.Out, "Run this command at the new office. The command is valid until %s and can be used by %s.\n",
				t.Expires.Local().Format("2006-01-02 15:04 MST"), which)
			if t.Relay {
				fmt.Fprintln(a.Out, strings.Join(apitypes.RelayServerEffects(), "\n"))
				fmt.Fprintln(a.Out, "Add the server to your SPF record first, because mail leaves through it as soon as it has joined.")
				fmt.Fprintln(a.Out, "For the remaining steps, run: posthouse manual relay-server")
			} else if t.Candidate {
				fmt.Fprintln(a.Out, "The office will be a master candidate: if its machine is stolen, every user needs a new password.")
			} else {
				fmt.Fprintln(a.Out, "The office will be branch-only: if its machine is stolen, only its own users need a new password.")
			}
			return nil
		})})
	add.Flags().StringVar(&r.ConnectTo, "connect-to", "",
		"host name or IP address of the new server; this office connects to it, so no office needs an open port")
	add.Flags().BoolVar(&r.Reusable, "reusable", false, "allow several offices to use the token")
	add.Flags().Var(validity{&r.Hours, 1}, "valid-for", "time until the token expires, such as 2h or 7d; at most 30d")
	add.Flags().StringVar(&r.Name, "name", "", "allow only the office with this name to use the token")
	addRoleFlags(add, &r.Candidate, &r.BranchOnly)
	add.Flags().BoolVar(&r.Relay, "relay", false, "add a relay server, which is normally the master, MX and gateway and stores no mailboxes")
	c.AddCommand(withHelp(tokens.list(a),
		`Lists the join tokens with their state: open (still usable), used, expired or revoked.
NAME is the office that the token is for, and ROLE is the role that the office gets.`,
		`  posthouse token list
  posthouse token list --json`),
		withHelp(tokens.show(a),
			"Shows a join token's details, including its state and the office that used it.",
			`  posthouse token show 3f2a61c09d`),
		add,
		withHelp(a.remove("ID", "Revoke a join token", "Revoked the token %s.\n",
			api.RevokeToken.Do),
			"Revokes a join token. Offices that have already joined with it are not affected.",
			`  posthouse token remove 3f2a`))
	return c
}
