package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/sys/unix"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/filetransfer/archive"
	"posthouse/appliance/data/filetransfer/handoff"
	"posthouse/appliance/data/filetransfer/pst"
	"posthouse/mesh"
)

// withFileImport adds the modes --file and --pst-folder to the import command.
func (a *app) withFileImport(c *cobra.Command) *cobra.Command {
	var path, directory string
	var request apitypes.FileImportRequest
	f := c.Flags()
	f.StringVar(&path, "file", "", "import a PST, mbox, .eml, .ics or .vcf file, or a directory or ZIP archive with mail or entries")
	f.StringVar(&directory, "pst-folder", "", "import each file USER.pst in this directory, and skip those that have finished")
	f.StringVar(&request.Folder, "folder", "", "with --file or --pst-folder: put all mail below this folder")
	f.BoolVar(&request.SkipsMail, "no-mail", false, "with --file or --pst-folder: import only events, tasks, notes and contacts")
	ownFlags := []string{"file", "pst-folder", "folder", "no-mail"}

	fromServer := c.RunE
	fromFile := a.on(func(c *cobra.Command, n *api.Client, args []string) (err error) {
		isForUser := len(args) == 1 && path != "" && directory == ""
		isForCompany := len(args) == 0 && path == "" && directory != ""
		isValid := isForUser || isForCompany
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			isValid = isValid && (!f.Changed || slices.Contains(ownFlags, f.Name) || f.Name == "json" || f.Name == "dry-run")
		})
		if !isValid {
			return &ExitError{exUsage,
				errors.New("usage: posthouse import {ADDRESS --file PATH | --pst-folder DIR} [--folder NAME] [--no-mail] [--dry-run] [--json]")}
		}
		request.IsPreview, err = c.Flags().GetBool("dry-run")
		if err != nil {
			return err
		}

		if isForCompany {
			return a.importPSTFolder(c, n, request, directory)
		}
		request.User = args[0]
		if err := a.complete(c, &request.User); err != nil {
			return err
		}
		return a.importFile(c.Context(), n, request, path)
	})
	c.RunE = func(c *cobra.Command, args []string) error {
		if slices.ContainsFunc(ownFlags, c.Flags().Changed) {
			return fromFile(c, args)
		}
		return fromServer(c, args)
	}
	return c
}

// progressPrinter returns a function that prints a line on standard error, at most every few seconds.
func (a *app) progressPrinter() func(format string, args ...any) {
	last := time.Now()
	return func(format string, args ...any) {
		if time.Since(last) > 3*time.Second {
			last = time.Now()
			fmt.Fprintf(a.Err, format+"\n", args...)
		}
	}
}

// openForImport opens a file, or a directory as a ZIP archive. The size is 0 if it is unknown.
func openForImport(path string) (_ io.ReadCloser, size int64, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, 0, err
	} else if !info.IsDir() {
		f, err := os.Open(path)
		return f, info.Size(), err
	}
	r, w := io.Pipe()
	go func() { w.CloseWithError(archive.Pack(w, path)) }()
	return r, 0, nil
}

// runFileImport returns the result of an import or a dry run, which may have its own Error.
func (a *app) runFileImport(ctx context.Context, n *api.Client, r apitypes.FileImportRequest, path string) (apitypes.FileImport, error) {
	file, size, err := openForImport(path)
	if err != nil {
		return apitypes.FileImport{}, &ExitError{exNoInput, err}
	}
	defer file.Close()
	r.Name = filepath.Base(path)
	r.Size = size
	if local, ok := file.(*os.File); ok && pst.HasSignature(local) {
		if ticket, stop, err := handoff.Offer(local); err == nil { // otherwise it is uploaded
			defer stop()
			r.Handoff = ticket
		}
	}

	progress := a.progressPrinter()
	state, err := api.ImportFile(ctx, n, r, file, func(sent int64) { progress("Uploaded %s", apitypes.FormatSize(sent)) })
	if err == nil {
		state, err = a.awaitFileImport(ctx, n, r, state)
	}
	if err == nil && state.State == apitypes.FileImportPreviewed {
		api.StopFileImport.Do(ctx, n, r.User) // if this fails, the upload expires
	}
	return state, err
}

func (a *app) awaitFileImport(ctx context.Context, n *api.Client, r apitypes.FileImportRequest,
	started apitypes.FileImport) (state apitypes.FileImport, err error) {
	progress := a.progressPrinter()
	state = started
	for pause := 20 * time.Millisecond; state.IsActive(); pause = min(2*pause, time.Second) {
		if !mesh.Sleep(ctx, pause) {
			if r.IsPreview {
				return state, errors.New("the dry run was interrupted; nothing was imported")
			}
			return state, errors.New("the import continues in the background; the user's page in the admin console shows it and can stop it")
		}
		if state, err = api.FileImportStatus.Call(ctx, n, r.User); err != nil {
			return state, err
		} else if state.ID != started.ID || state.State == "" {
			return state, apitypes.Errorf(apitypes.Unavailable, "files.interrupted", "The import was interrupted. Run the same command to continue.")
		}
		progress("%d%%: %s", state.Percent, describeItems(state.Messages, state.Events, state.Contacts))
	}
	return state, nil
}

func (a *app) importFile(ctx context.Context, n *api.Client, request apitypes.FileImportRequest, path string) error {
	state, err := a.runFileImport(ctx, n, request, path)
	if err != nil {
		return err
	}
	if a.json {
		err = a.print(state, "", nil)
	} else {
		a.printFileImport(state)
	}
	if state.Error != "" {
		return apitypes.Errorf(apitypes.Conflict, "files.failed", "%s", state.Error)
	}
	return err
}

func describeItems(messages, events, contacts int) string {
	return apitypes.Pluralize(messages, "message", "messages") + ", " + apitypes.Pluralize(events, "event or task", "events and tasks") +
		", " + apitypes.Pluralize(contacts, "contact", "contacts")
}

func (a *app) printFileImport(state apitypes.FileImport) {
	if state.IsPreview {
		fmt.Fprintln(a.Out, "Dry run: nothing was imported.")
	} else {
		fmt.Fprintf(a.Out, "Imported %s. Already present: %d.\n", describeItems(state.Messages, state.Events, state.Contacts), state.Existing)
	}
	if state.NeededBytes > 0 {
		fmt.Fprintf(a.Out, "Disk space needed: about %s.\n", apitypes.FormatSize(state.NeededBytes))
	}
	if state.ExceedsDisk {
		fmt.Fprintln(a.Out, "The server does not have that much free space.")
	}
	if state.ExceedsQuota {
		fmt.Fprintln(a.Out, "The mail does not fit in the mailbox quota. The import will stop when the mailbox is full.")
	}
	if len(state.Folders) > 0 {
		fmt.Fprintf(a.Out, "Folders (%d):\n", len(state.Folders))
	}
	for _, f := range state.Folders {
		kind := "existing folder"
		if f.IsNew {
			kind = "new folder"
		}
		line := fmt.Sprintf("  %s (%s): %d new, %d already present", f.Name, kind, f.Messages, f.Existing)
		if f.Elsewhere > 0 {
			line += fmt.Sprintf(", %d already in another folder", f.Elsewhere)
		}
		if f.Repeated > 0 {
			line += fmt.Sprintf(", %d repeated in the file", f.Repeated)
		}
		fmt.Fprintln(a.Out, printable(line))
	}
	if state.FileCount > 0 {
		fmt.Fprintf(a.Out, "Calendar and contact files (%d):\n", state.FileCount)
	}
	for _, f := range state.Files {
		fmt.Fprintln(a.Out, printable("  "+f.Path+": "+apitypes.Pluralize(f.Entries, "entry", "entries")))
	}
	a.printExceptions(state)
}

// printExceptions lists what an import has replaced or left out.
func (a *app) printExceptions(state apitypes.FileImport) {
	if state.ReplacedCount > 0 {
		fmt.Fprintf(a.Out, "Replaced (%d):\n", state.ReplacedCount)
		for _, title := range state.Replaced {
			fmt.Fprintln(a.Out, printable("  "+title))
		}
		fmt.Fprintln(a.Out, `The previous versions can be restored for 30 days from "Deleted events and tasks" or "Deleted contacts".`)
	}
	if state.LeftOutCount > 0 {
		fmt.Fprintf(a.Out, "Left out (%d):\n", state.LeftOutCount)
	}
	for _, item := range state.LeftOut {
		if item.Item != "" {
			item.File += " " + item.Item
		}
		fmt.Fprintln(a.Out, printable("  "+item.File+": "+item.Reason))
	}
	if more := state.LeftOutCount - len(state.LeftOut); more > 0 {
		fmt.Fprintf(a.Out, "  and %d more\n", more)
	}
}

func (a *app) export() *cobra.Command {
	var directory, format string
	c := a.listing(&cobra.Command{Use: "export ADDRESS --to DIR", Short: "Export a user's mail, calendars and contacts to files",
		Args: required(usage(cobra.ExactArgs(1)), "to"),
		Long: `Writes all of a user's mail, calendars, tasks, contacts, rules and signatures to a new or
empty directory on this machine, wherever the mailbox is hosted. Only you can read the files.
The export is recorded in the audit log.

Mail is written as Maildir, with exact messages, flags and dates. --format mbox writes one file
per folder instead. Calendars are .ics files and address books are .vcf files. The file
EXPORT-INCOMPLETE.txt is in the directory until the export has finished.

To read an export into an account, run posthouse import ADDRESS --file DIR.`,
		Example: `  posthouse export anna --to anna-export
  posthouse export anna --to anna-mbox --format mbox`})
	c.Flags().StringVar(&directory, "to", "", "new or empty directory for the files")
	c.Flags().StringVar(&format, "format", apitypes.ExportMaildir, "format of the mail: maildir, which is exact, or mbox")
	c.RunE = a.on(func(c *cobra.Command, n *api.Client, args []string) error {
		if err := a.complete(c, &args[0]); err != nil {
			return err
		} else if entries, _ := os.ReadDir(directory); len(entries) > 0 {
			return &ExitError{exCantCreate, fmt.Errorf("%s is not empty; specify a new or empty directory", directory)}
		}
		at, err := api.StartExport.Call(c.Context(), n, apitypes.ExportRequest{User: args[0], Format: format})
		if err != nil {
			return err
		}
		defer api.StopExport.Do(context.WithoutCancel(c.Context()), n, at)
		return a.writeExport(c.Context(), n, at, directory)
	})
	return c
}

func (a *app) writeExport(ctx context.Context, n *api.Client, at apitypes.ExportPosition, directory string) error {
	out, err := archive.NewDirectoryWriter(directory)
	if err != nil {
		return &ExitError{exCantCreate, err}
	}
	defer out.Close()
	progress := a.progressPrinter()
	summary, err := api.CopyExport(ctx, n, at, out, func(s apitypes.ExportSummary) {
		progress("Exported %d of %d messages", s.Messages, s.TotalMessages)
	})
	if err == nil {
		err = out.Finish(func(directory *os.File) error { return unix.Syncfs(int(directory.Fd())) })
	}
	if err != nil {
		return fmt.Errorf("%w\nThe export in %s is incomplete. Delete it and export again", err, directory)
	}
	if a.json {
		err = a.print(summary, "", nil)
	} else {
		fmt.Fprintf(a.Out, "Exported %s to %s.\n", describeItems(summary.Messages, summary.Events, summary.Contacts), directory)
		for _, line := range summary.LeftOut {
			fmt.Fprintln(a.Out, printable("Left out: "+line))
		}
	}
	if len(summary.LeftOut) > 0 {
		return apitypes.Errorf(apitypes.Unavailable, "files.partial", "Some items could not be exported. Export again to include them.")
	}
	return err
}
