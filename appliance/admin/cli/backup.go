package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

func (a *app) backup() *cobra.Command {
	c := &cobra.Command{Use: "backup", Short: "Back up each office's mail to another office, a folder or an S3 bucket",
		Long: `Every night, each office backs up its new mail and calendar data to another office, a folder
or an S3 bucket. An office without a replica also backs up its changes continuously.
A folder must be on a disk or share that is mounted at each office.
Backups are encrypted, so the office that stores them cannot read them. The backup key is
shown only once and is not stored at any office.`,
		Example: `  posthouse backup on praha
  posthouse backup on /mnt/backup
  posthouse backup status`}
	show := func(s apitypes.Backup) error {
		kept := s.LatestStored()
		switch {
		case s.On || a.json:
		case !slices.ContainsFunc(kept, func(o apitypes.OfficeBackup) bool { return !o.At.IsZero() }):
			fmt.Fprintln(a.Out, "There are no backups. To turn on backups: posthouse backup on OFFICE, or posthouse backup on /FOLDER")
			return nil
		default:
			fmt.Fprintln(a.Out, "Backups are turned off. The most recent backups:")
		}
		return a.print(s, "OFFICE STORED-AT LAST-BACKUP STATE", func(add func(...any)) {
			row := func(o apitypes.OfficeBackup, state string) {
				last := "-"
				if o.IsUnknown {
					last = "unknown"
				} else if !o.At.IsZero() {
					last = o.At.Local().Format(backupTimeLayout)
				}
				add(o.Office, dash(o.To), last, withMachine(state, o.Machine))
			}
			for _, o := range s.Offices {
				if s.On {
					row(o, backupState(s.Bucket, o))
				}
			}
			for _, o := range kept {
				if o.Error != "" || !s.On {
					row(o, storedState(s, o))
				}
			}
		})
	}
	var newKey, compress bool
	var keep, via string
	var budget size
	var lock lockDays
	var access apitypes.BucketAccess
	on := a.asks(&cobra.Command{Use: "on OFFICE|/FOLDER|s3://BUCKET/PREFIX", Short: "Turn on backups to an office, folder or bucket",
		Args: usage(cobra.RangeArgs(1, 2)),
		Long: `Turns on backups. OFFICE stores the backups of all other offices. The backup of
OFFICE itself is stored at another office. The command estimates how long a restore takes.
Alternatively, specify a folder as an absolute path. Each office must have a disk or share
mounted there that the posthouse user can write to.

Every office is backed up each night. One without a replica also backs up its changes
continuously, once all offices are updated. A bucket gets only the nightly backups.

For an S3 bucket, add --endpoint. The command prompts for the access key and the secret key
(in a script, pass them as two lines on standard input) and tests them. One master candidate
receives the backups of all offices, including its own, and copies them to the bucket.
To change other settings later, repeat the bucket's URL without --endpoint.

With --lock, the bucket's provider keeps every object that a backup needs for at least that
many days, and refuses to delete it. The bucket must have S3 Object Lock. A lock cannot be
shortened, and locked objects are billed. The setting stays until you pass --lock again.

The first run shows the backup key, unless the company's setup has shown it. Nothing can be
restored without this key. If the key is lost, use --new-key to create a new one; all mail
is then backed up again.

The first backup of each day, week and month is kept as a restore point: by default 7 daily,
4 weekly and 12 monthly ones. They share unchanged files. --keep sets other numbers, which
stay until you pass it again. Lower numbers and --keep=off take effect after 7 days.
The numbers count points, not days, so none expires while an office makes no backups.`,
		Example: `  posthouse backup on praha
  posthouse backup on /mnt/backup
  posthouse backup on s3://company-backup/mail --endpoint https://s3.example.com
  posthouse backup on s3://company-backup/mail --lock 30d
  posthouse backup on praha --keep=14,8,24`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			retention, err := keepFlag(c, keep, args)
			if err != nil {
				return err
			}
			change := apitypes.BackupChange{To: args[0], NewKey: newKey, Keep: retention, Via: via,
				VerifyBudgetBytes: ifSet(c, "verify-budget", int64(budget)), Compress: ifSet(c, "compress", compress),
				LockDays: ifSet(c, "lock", int(lock))}
			if change.Bucket, err = a.askBucketAccess(change.To, access); err != nil {
				return err
			}
			s, err := api.ChangeBackup.Call(c.Context(), n, change)
			if err != nil {
				return err
			}
			if s.Key != "" && !a.json {
				a.printBackupKey(s)
			}
			if a.json {
				return show(s)
			}
			when, office := "within minutes", s.To
			if s.Bucket != nil {
				office = s.Bucket.Office
				a.printBucket(s.Bucket)
				fmt.Fprintln(a.Out, "Keep the bucket's URL, endpoint and credentials with the backup key. A restore needs all of them.")
			}
			if slices.Contains(s.Unreachable, office) {
				fmt.Fprintf(a.Out, "%s is currently unreachable.\n", office)
				when = "when that office is reachable again"
			}
			fmt.Fprintf(a.Out, "The first backups will run %s, then every night. To check on them: posthouse backup status\n", when)
			a.printRetention(s)
			a.printRestoreTime(c.Context(), n, s)
			return nil
		})})
	bucketFlags(on, &access)
	on.Flags().Var(&budget, "verify-budget", "how much of the bucket the drills may read back in a month; 20G at first, 0 for nothing")
	on.Flags().BoolVar(&compress, "compress", false, "compress backups to a bucket")
	on.Flags().Var(&lock, "lock", "keep the backups in a bucket locked against deletion for this long, such as 30d, or off")
	on.Flags().StringVar(&via, "via", "", "master candidate that copies the backups to the bucket (default: the storing office, or this one)")
	on.Flags().BoolVar(&newKey, "new-key", false, "replace a lost backup key; all mail is backed up again with the new key")
	on.Flags().StringVar(&keep, "keep", "", "keep `DAILY,WEEKLY,MONTHLY` restore points, or off for only the latest backup")
	on.Flags().Lookup("keep").NoOptDefVal = apitypes.ProposedRetention().String()
	c.AddCommand(on, a.asks(&cobra.Command{Use: "off", Short: "Turn off backups and keep the existing ones", Args: usage(cobra.NoArgs),
		Long:    "Turns off backups. Existing backups are kept and can still be restored with the key.",
		Example: `  posthouse backup off`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			_, err := api.ChangeBackup.Call(c.Context(), n, apitypes.BackupChange{})
			if err == nil {
				fmt.Fprintln(a.Out, "Backups are turned off. Existing backups have been kept.")
			}
			return err
		})}), a.listing(&cobra.Command{Use: "status", Short: "Show the last successful backup of each office", Args: usage(cobra.NoArgs),
		Long: `Shows where each office's backup is stored and when it was made, including the backups
of lost offices. An office with a continuous backup is either current, or behind since a
given time. A backup that its location no longer has is missing, and is made again.`,
		Example: `  posthouse backup status
  posthouse backup status --json`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			s, err := api.Backup.Call(c.Context(), n)
			if err == nil {
				err = a.ifPlain(c.Context(), n, "the backups of other offices")
			}
			if err != nil {
				return err
			}
			if err = show(s); err == nil && !a.json {
				a.printBucket(s.Bucket)
				a.printRetention(s)
				if s.On && s.Fingerprint != "" {
					fmt.Fprintln(a.Out, "Fingerprint for the key sheet:", s.Fingerprint)
				}
			}
			return err
		})}), a.backupList(), a.backupNow(), a.backupPrune(), a.backupSend(), a.confirmBackupKey(), a.restoreReport())
	return c
}

func (a *app) printBackupKey(b apitypes.Backup) {
	fmt.Fprintf(a.Out, "You need this key to restore backups. No office stores it, and it will not be shown again.\n"+
		"Print it and keep it off-site.\n\n"+
		"  %s\n\n", b.Key)
	if b.Fingerprint != "" {
		fmt.Fprintf(a.Out, "  Fingerprint: %s\n", b.Fingerprint)
	}
	fmt.Fprintf(a.Out, "  %s\n", printable(b.DescribePlace().String()))
	fmt.Fprint(a.Out, "  If no master candidate is left, select Restore an office on a new server's setup page,\n"+
		"  or run posthouse recover at a branch.\n\n")
}

// withMachine adds to a backup's state the ID, if any, that tells machines with the same name apart.
func withMachine(state, machine string) string {
	if machine == "" {
		return state
	}
	return state + " (machine " + machine + ")"
}

func (a *app) restore() *cobra.Command {
	var r apitypes.RestoreRequest
	var access apitypes.BucketAccess
	var declines, isFromOffice bool
	c := &cobra.Command{Use: "restore [OFFICE]", Short: "Restore an office or its mail from a backup", Args: usage(cobra.MaximumNArgs(1)),
		Long: `To recover a lost office while a master candidate still runs, use posthouse recover.

If no master candidate is left, run this command on an empty machine, with --from set to the
backup folder. The machine becomes that office, with its users, passwords, settings,
mail, calendars and contacts. If the restore is interrupted, run the same command again
to resume. For an S3 bucket, set --from to its URL and add --endpoint; the command prompts
for the access key and the secret key before the backup key. A script passes them as three
lines on standard input. If another office stores the backup, use --from-office, and run
the command that it prints at that office.

The restore includes the continuous backup, except with --user, --as-of or --before. The
office that copies the backups to a bucket keeps its continuous backup at another office.
To restore it, add --from-office to the bucket's --from.

An office that stores a backup could forge it, so an empty machine checks the backup against
the fingerprint from the key sheet. Without a match, the command asks for confirmation;
a script needs --accept-unverified, and --yes is not enough. Even a genuine backup has no
match if the sheet is an older one without a fingerprint, if the office was branch-only,
or if the company's CA was replaced between the sheet and the backup.

With --cause stolen, the office gets a new key and reports the theft. The command then
prints what to run at each other office, so that it refuses the stolen machine.

If all offices were lost, the command names the office whose backup has the newest users
and settings. Restore that one first, and run posthouse mesh promote there.

Alternatively, reassign the lost office's users to another office (posthouse office set
--replaces) and restore there. Their old mail returns to its original folders, alongside
any new mail and without duplicates. Until then, mail for these users, lists and rooms is
queued. With --decline, it is delivered without a restore, and no key is needed.

An office that starts from an older disk image makes no backups until its newer backup is
restored, or given up with --decline.

Users who moved to the office after its backup get their mailboxes from the newest backup
of another office that contains them. If there is none, the command names those users and
fails. To try again, for example with another backup disk, add --missing.

With --user, restores only the items that are missing from that user's mailbox. They are
placed in a folder named Restored. Add --message to select messages by subject or sender.
Only the selected messages are downloaded from the backup.

With --as-of, uses the newest restore point on or before that day in the company's time
zone. With --user, the office can be omitted: the command finds the backup that held the
mailbox on that day, even if the user has since been renamed or moved. For a deleted user,
add --to with the user who receives the mail. Without --user, the mail that users have
deleted since that day returns to its original folders, so the command asks first. Events
and contacts that they have deleted come back only with --user.

With --before, reads a versioned bucket as it was before that time, even if its objects have
since been deleted or overwritten. Choose a time before an intruder got the access key.
--as-of then selects among the restore points of that time. Without --from, it reads the
company's bucket with the credentials that were last given to posthouse backup on.

The command prompts for the backup key, which decrypts the mail of all offices. Enter the
key at a master candidate. That office decrypts the backup and sends the mail to each
user's home office. A branch-only office never needs or asks for the key.`,
		Example: `  posthouse restore --from /mnt/backup
  posthouse restore --from /mnt/backup --fingerprint 7K2M-9QXD-4TBA-H6WN < backup-key.txt
  posthouse restore plzen --from /mnt/backup
  posthouse restore hq --from-office
  posthouse restore plzen --from s3://company-backup/mail --endpoint https://s3.example.com
  posthouse restore hq --from s3://company-backup --endpoint https://s3.example.com --from-office
  posthouse restore plzen --before 2026-12-18T14:30
  posthouse restore plzen
  posthouse restore plzen --missing --from /mnt/praha
  posthouse restore plzen --decline
  posthouse restore --user eva@company.com --as-of 2026-12-18 --message invoice
  posthouse restore --user jan@company.com --as-of 2026-12-18 --to eva@company.com
  posthouse restore plzen --user eva@company.com --folder INBOX
  posthouse restore plzen --user eva@company.com --message invoice`}
	c.Flags().StringVar(&r.From, "from", "", "local folder or S3 bucket to restore from (on an empty machine, the entire office is restored)")
	c.Flags().StringVar(&r.Fingerprint, "fingerprint", "", "on an empty machine, check the backup against this `CODE` from the key sheet")
	c.Flags().BoolVar(&r.AcceptsUnverified, "accept-unverified", false, "on an empty machine, restore a backup without a matching fingerprint")
	c.Flags().BoolVar(&r.AcceptsUnencrypted, "accept-unencrypted", false, "on an empty machine, restore an encrypted office unencrypted")
	c.Flags().StringVar((*string)(&r.Cause), "cause", "", "on an empty machine, what happened to the old one: dead (default) or stolen")
	c.Flags().BoolVar(&isFromOffice, "from-office", false,
		"on an empty machine, wait for another office to send the backup or, with a bucket, the newest changes")
	bucketFlags(c, &access)
	c.Flags().StringVar(&r.WebProxy, "web-proxy", "", "`URL` of the web proxy through which an empty machine reaches the bucket")
	c.Flags().StringVar(&r.User, "user", "",
		"restore only this user's missing items into a folder, a calendar and an address book, each named Restored")
	c.Flags().StringVar(&r.Folder, "folder", "", "with --user, restore only this folder and its subfolders")
	c.Flags().StringVar(&r.Message, "message", "", "with --user, restore only messages with these words in the subject or sender")
	c.Flags().BoolVar(&r.Missing, "missing", false,
		"restore the mailboxes that the office's backup lacked from the backups of other offices")
	c.Flags().BoolVar(&declines, "decline", false, "restore nothing: deliver the mail that waits for the restore, or give up a newer backup")
	earlierFlags(c, &r.AsOf, &r.Before)
	c.Flags().StringVar(&r.To, "to", "", "with --user, restore into this user's mailbox instead, for example after a deletion")
	c.RunE = a.on(func(c *cobra.Command, n *api.Client, args []string) (err error) {
		switch {
		case len(args) > 0:
			r.Office = args[0]
		case r.From == "" && r.User == "" && !isFromOffice:
			return &ExitError{exUsage, errors.New("specify the office to restore, or a backup folder such as --from /mnt/backup")}
		}
		if isFromOffice {
			if err := checkFromOffice(r, declines); err != nil {
				return err
			}
		}
		if declines {
			return a.declineRestore(c, n, r)
		}
		if r.Folder+r.Message != "" && r.User == "" {
			return &ExitError{exUsage, errors.New("--folder and --message require --user")}
		}
		if r.To != "" && r.User == "" {
			return &ExitError{exUsage, errors.New("--to requires --user")}
		}
		if err := checkEarlierFlags(c, r.AsOf, r.Before); err != nil {
			return err
		}
		if err := a.askProxyPassword(&r.WebProxy); err != nil {
			return err
		}
		if r.Bucket, err = a.askBucketAccess(r.From, access); err != nil {
			return err
		}
		if r.From != "" && !apitypes.IsBucketURL(r.From) {
			if r.From, err = filepath.Abs(r.From); err != nil {
				return err
			}
			if _, err := os.Stat(r.From); err != nil { // before the key is typed
				return &ExitError{exNoInput, fmt.Errorf("%w; if another office stores the backup, use --from-office on an empty machine", err)}
			}
		}
		if isFromOffice {
			r.ChangesFromOffice = r.From != ""
			r.From = cmp.Or(r.From, apitypes.FromOtherOffice)
			if err := a.awaitSender(c.Context(), n, r.ChangesFromOffice); err != nil {
				return err
			}
		}
		before, err := api.Status.Call(c.Context(), n)
		if err != nil {
			return err
		}
		if before.State == string(mesh.Fresh) && r.Cause == "" && isTerminal(a.In) {
			if err := a.askAboutTheft(&r); err != nil {
				return err
			}
		}
		// Report any other problem before the key is typed.
		withoutPrompt := api.WithConfirmer(c.Context(), nil)
		if _, err := api.Restore.Call(withoutPrompt, n, r); err != nil {
			e, ok := errors.AsType[*apitypes.Error](err)
			if !ok || e.Code != "backup.key" && (e.Code != apitypes.CodeBackupKeyAtBranch || isTerminal(a.In)) {
				return err
			}
		}
		if r.IsEarlier() { // nothing else needs confirmation
			if err := api.Restore.Confirm(c.Context(), n, r); err != nil {
				return err
			}
		}
		if r.Key, err = a.secret("Backup key: "); err != nil {
			return err
		}
		asksFingerprint := before.State == string(mesh.Fresh) && isTerminal(a.In) && !c.Flags().Changed("fingerprint")
		if asksFingerprint {
			if r.Fingerprint, err = a.ask("Fingerprint on the key sheet (leave empty if it has none): "); err != nil {
				return err
			}
		}
		begun, err := a.beginRestore(withoutPrompt, n, r)
		if begun.Warning != "" {
			fmt.Fprintln(a.Err, "Warning:", begun.Warning)
		}
		if e, ok := errors.AsType[*apitypes.Error](err); ok && e.Code == apitypes.CodeRestoreDeletedUser {
			e.NextStep = "Add --to with the user who receives the mail, or first run: posthouse user restore " + r.User
		}
		if err != nil {
			return err
		}
		withKey := r
		r.Key, r.User = "", cmp.Or(begun.User, r.User) // the current address of the user who receives the mail
		if (r.IsEarlier() || r.Office+r.From == "") && !r.Missing && !a.json {
			fmt.Fprintf(a.Out, "Using the restore point of %s from %s.\n", printable(begun.Office), begun.BackupTime.Format("2006-01-02 15:04"))
		}
		if begun.IsFormer && begun.Machine != "" && !a.json {
			fmt.Fprintf(a.Out, "Using the backup of the replaced machine %s. "+
				"For another backup, specify its machine ID from posthouse backup status instead of the office name.\n", printable(begun.Machine))
		}
		s, err := watch(c.Context(), a, func() (s apitypes.RestoreState, err error) {
			if begun.Running { // what was found is said first
				s, begun.Running = begun, false
				return s, nil
			}
			return api.RestoreStatus.Call(c.Context(), n, apitypes.RestoreRequest{User: r.User})
		}, func(s *apitypes.RestoreState) *apitypes.Progress { return &s.Progress })
		if before.State == string(mesh.Fresh) && s.Error == "" && c.Context().Err() == nil {
			return a.restoredOffice(c.Context(), n, withKey) // the node starts again, and may not have answered
		}
		if err != nil {
			return err
		}
		var report apitypes.RestoreReport
		hasReport := false
		if r.User == "" && (s.Error == "" || s.Users > 0) {
			if _, err := mesh.ParseNodeID(r.Office); err == nil {
				r.Office = begun.Office
			}
			if report, hasReport, err = findRestoreReport(c.Context(), n, r.Office, begun.BackupTime); err != nil {
				return err
			}
		}
		if a.json {
			if s.Error == "" && len(s.Skipped) > 0 {
				return cmp.Or(a.print(s, "", nil), error(&ExitError{apitypes.Unavailable.ExitCode(), nil}))
			}
			return cmp.Or(a.print(s, "", nil), s.AsError("restore"), exitIfMissing(report))
		}
		entries := apitypes.Pluralize(s.Entries, "item", "items") + " (events and contacts)"
		switch messages := apitypes.Pluralize(s.Messages, "message", "messages"); {
		case s.Error != "" && s.Messages+s.Existing+s.Entries == 0: // the error says it all
		case r.User != "" && s.Messages+s.Entries+len(s.Skipped) == 0:
			fmt.Fprintf(a.Out, "No messages were missing: %s already present.\n", apitypes.Pluralize(s.Existing, "message is", "messages are"))
		case r.User != "":
			fmt.Fprintf(a.Out, "Restored %s to the Restored folder for %s (%d already present).\n", messages, r.User, s.Existing)
			if s.Entries > 0 {
				fmt.Fprintf(a.Out, "Restored %s to a calendar and an address book named Restored.\n", entries)
			}
		default:
			fmt.Fprintf(a.Out, "Restored %s for %s (%d already present), and %s.\n", messages, apitypes.Pluralize(s.Users, "user", "users"),
				s.Existing, entries)
		}
		if r.User != "" && s.InTrash > 0 {
			fmt.Fprintf(a.Out, "Of the messages already present, %s in Trash. The user can move mail back from there.\n",
				apitypes.Pluralize(s.InTrash, "is", "are"))
		}
		if hasReport {
			a.printRestoreReport(report, s.Skipped)
		} else {
			for _, l := range s.Skipped {
				fmt.Fprintln(a.Out, "Not restored: "+l)
			}
		}
		if s.Error == "" && len(s.Skipped) > 0 {
			return apitypes.Errorf(cmp.Or(s.Kind, apitypes.Unavailable), "restore", "Some items could not be restored.").
				WithNext("If the backup is damaged, repeat the restore from another copy (--from) or an earlier day (--as-of).")
		}
		return s.AsError("restore")
	})
	return a.asks(a.listing(c))
}

// exitIfMissing returns a failure without a message, for JSON output, if mailboxes or files are missing.
func exitIfMissing(r apitypes.RestoreReport) error {
	if len(r.Missing)+len(r.DamagedFiles) > 0 {
		return &ExitError{apitypes.Unavailable.ExitCode(), nil}
	}
	return nil
}

// masterLimit is how long a restored office may search for the others before the command reports that there is no master.
const masterLimit = 15 * time.Second

// restoredOffice waits until a node has become the office of a backup, restores the mailboxes that
// the backup lacks, and prints the next steps.
func (a *app) restoredOffice(ctx context.Context, n *api.Client, request apitypes.RestoreRequest) error {
	fmt.Fprintln(a.Err, "Posthouse is restarting")
	var s apitypes.Status
	var serving time.Time
	for s.Master == "" && (serving.IsZero() || time.Since(serving) < masterLimit) {
		if !mesh.Sleep(ctx, 300*time.Millisecond) {
			return errors.New("the restore continues in the background")
		}
		r, unknown := api.RestoreStatus.Call(ctx, n, apitypes.RestoreRequest{})
		now, err := api.Status.Call(ctx, n)
		if err != nil {
			continue // it is not up yet
		}
		s = now
		if i := slices.IndexFunc(s.Conditions, func(c alerts.Condition) bool { return c.Name == alerts.CannotStart }); i >= 0 {
			return &apitypes.Error{Kind: apitypes.Unavailable, Code: s.Conditions[i].Name, Text: s.Conditions[i].Text,
				NextStep: s.Conditions[i].NextStep}
		}
		if started := s.Code != ""; started && s.State == string(mesh.Fresh) && unknown == nil && !r.Running && !r.RestartsAsOffice {
			return &apitypes.Error{Kind: apitypes.Unavailable, Code: "restore.cut",
				Text: "Posthouse was restarted before the backup was fully restored.", NextStep: "Run the same command again to resume."}
		}
		if s.State == string(mesh.Serving) && len(s.Members) > 0 && serving.IsZero() {
			serving = time.Now()
		}
	}
	report, skipped, err := a.completeOfficeRestore(ctx, n, request, s)
	if err == nil {
		s, err = api.Status.Call(ctx, n)
	}
	if err != nil {
		return err
	}
	if a.json {
		return cmp.Or(a.print(s, "", nil), exitIfMissing(report))
	}
	fmt.Fprintf(a.Out, "This machine has been restored as office %s of %s. ", s.Node, s.Domain)
	fmt.Fprintln(a.Out, "Users can sign in with their existing passwords. Their mail clients will download all mail again.")
	if s.QueuedOnHold > 0 {
		held := apitypes.Pluralize(s.QueuedOnHold, "outgoing message is", "outgoing messages are")
		fmt.Fprintln(a.Out, held, "on hold to prevent duplicate delivery. Review them with posthouse queue list, then release or delete them.")
	}
	fmt.Fprintln(a.Out, "If the public IP address has changed, update the DNS records: posthouse domain dns --check")
	fmt.Fprintln(a.Out, "Certificates are issued automatically. To check ports, DNS and outgoing mail: posthouse doctor")
	for _, c := range s.Alerts() {
		isExpected := c.Name == alerts.OfficeIsolated && request.Cause == apitypes.MachineStolen // no office knows the new key yet
		if c.Name != alerts.OfficeRestored && !isExpected {
			fmt.Fprintln(a.Out, c.Text, c.NextStep)
		}
	}
	for _, c := range s.Conditions {
		if c.Name == alerts.PasswordsExposed {
			fmt.Fprintln(a.Out, c.Text, c.NextStep)
		}
	}
	if report.Office != "" {
		a.printRestoreReport(report, skipped)
	}
	if len(report.Missing)+len(skipped) > 0 {
		return apitypes.Errorf(apitypes.Unavailable, "restore", "Some mailboxes could not be restored.")
	}
	if len(report.DamagedFiles) > 0 {
		return apitypes.Errorf(apitypes.Unavailable, "restore", "Some items could not be restored.")
	}
	return nil
}
