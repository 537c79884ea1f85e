package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance/cluster/updates"
	"posthouse/appliance/cluster/updates/updatefile"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/cryptdir"
	"posthouse/appliance/core/environment"
	"posthouse/mesh"
)

func (a *app) updateUpload() *cobra.Command {
	return a.listing(&cobra.Command{Use: "upload FILE", Short: "Upload an update file for all offices", Args: usage(cobra.ExactArgs(1)),
		Long: `Uploads a release's update file, which replaces an earlier one, checks its signature and
prints its release notes. The other offices copy it within their copy limits, and each
verifies it with its own signing key. Nothing is installed until you run posthouse update
now, or until the nightly update.`,
		Example: `  posthouse update upload posthouse_1.6.update`,
		RunE:    a.on(a.uploadUpdate)})
}

func (a *app) uploadUpdate(c *cobra.Command, n *api.Client, args []string) error {
	file, err := os.Open(args[0])
	if err != nil {
		return &ExitError{exNoInput, err}
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return &ExitError{exNoInput, err}
	}
	if info.IsDir() {
		return updatefile.ErrWrongFile
	}

	progress := a.progressPrinter()
	uploaded, err := api.SendUpdateFile(c.Context(), n, file, info.Size(), func(sent int64) {
		progress("Uploaded %s", apitypes.FormatSize(sent))
	})
	if err != nil {
		return err
	}
	if a.json {
		return a.print(uploaded, "", nil)
	}

	if notes := awaitReleaseNotes(c.Context(), n, uploaded.Version); len(notes) > 0 {
		fmt.Fprintln(a.Out, "Release notes:")
		for _, note := range notes {
			fmt.Fprintln(a.Out, "- "+printable(note))
		}
		fmt.Fprintln(a.Out)
	}
	fmt.Fprintf(a.Out, "Version %s is uploaded, and its signature is valid.\n", printable(uploaded.Version))
	return a.said(nil, "The offices are copying it. To install it: posthouse update now --all")
}

// awaitReleaseNotes returns the notes of an uploaded version once this office's update service has verified the file. It
// returns nil if there are none, or if the service is busy for long, because the upload has succeeded either way.
func awaitReleaseNotes(ctx context.Context, n *api.Client, version string) []string {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		office, err := api.OfficeUpdate.Call(ctx, n)
		if err != nil || office.Newest != version {
			return nil
		}
		if office.File != apitypes.UpdateFileArriving || !mesh.Sleep(ctx, time.Second) {
			return office.ReleaseNotes
		}
	}
}

func (a *app) updateWithdraw() *cobra.Command {
	return &cobra.Command{Use: "withdraw", Short: "Remove the uploaded update file from all offices", Args: usage(cobra.NoArgs),
		Long: `Removes the uploaded update file, so that no further office installs it. Offices that
already run its version keep that version.`,
		Example: `  posthouse update withdraw`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			return a.said(api.RemoveUpdateFile.Do(c.Context(), n, api.None{}), "The update file was removed.")
		})}
}

// unpackUpdate runs as root for packaging/debian/update. It prints a refusal and its next step as two lines, which the node shows.
func (a *app) unpackUpdate(_ *cobra.Command, args []string) error {
	cfg, err := a.loadForInstaller()
	if err != nil {
		return err
	}
	cfg, _ = cryptdir.OnMachine(cfg).Resolve() // a locked directory shows no file, so the repository is used
	err = updatefile.Unpack(cfg.DataDir, updates.TrustedKey(environment.DiskFiles()), args[0], args[1])
	if refusal, ok := errors.AsType[*apitypes.Error](err); ok {
		_, err = fmt.Fprintf(a.Out, "%s\n%s\n", refusal.Text, refusal.NextStep)
	}
	return err
}
