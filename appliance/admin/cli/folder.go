package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// folder manages shared folders.
func (a *app) folder() *cobra.Command {
	c := &cobra.Command{Use: "folder", Short: "Manage mail folder sharing",
		Long: `Users can share their folders with colleagues in the webmail, on the page for renaming a
folder. These commands let an administrator do it for them. Sharing includes subfolders.

Colleagues at any office see the folder below their own folders in the webmail, and as
Shared/OWNER/FOLDER in mail clients. A folder stays shared when it is renamed or moved.
Deleting it ends the sharing.`,
		Example: `  posthouse folder list anna@company.com
  posthouse folder share anna@company.com Projects petr@company.com`}
	c.AddCommand(a.listing(&cobra.Command{Use: "list OWNER", Short: "List the folders that a user shares", Args: usage(cobra.ExactArgs(1)),
		Long: "Lists the folders that OWNER shares, with the users and groups that can edit or view each.",
		Example: `  posthouse folder list anna@company.com
  posthouse folder list anna@company.com --json`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			if err := a.complete(c, &args[0]); err != nil {
				return err
			}
			all, err := api.SharedFolders.Call(c.Context(), n, args[0])
			if err != nil {
				return err
			}
			return a.print(all, "FOLDER CAN-EDIT CAN-VIEW", func(add func(...any)) {
				for _, f := range all {
					add(f.Folder, brief(list(f.Writers)), brief(list(f.Readers)))
				}
			})
		})}))
	var write bool
	share := func(use, short string, access func() string, said string) *cobra.Command {
		return &cobra.Command{Use: use + " OWNER FOLDER COLLEAGUE", Short: short, Args: usage(cobra.ExactArgs(3)),
			RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
				if err := errors.Join(a.complete(c, &args[0]), a.complete(c, &args[2])); err != nil {
					return err
				}
				f, err := api.ShareFolder.Call(c.Context(), n,
					apitypes.FolderShare{Owner: args[0], Folder: args[1], With: args[2], Access: access()})
				if err != nil {
					return err
				}
				fmt.Fprintf(a.Out, said, args[2], f.Folder, args[0])
				return nil
			})}
	}
	add := withHelp(share("share", "Share a user's folder with a colleague or group", func() string {
		if write {
			return apitypes.AccessWrite
		}
		return apitypes.AccessRead
	}, "%s now has access to the folder “%s” owned by %s. The folder appears in the webmail, and under Shared in mail clients.\n"),
		`Shares a folder with a colleague or a group. Access is read-only unless --write is
specified. To change the access level, run the command again.`,
		`  posthouse folder share anna@company.com Projects petr@company.com
  posthouse folder share anna@company.com Projects/Bridge sales@company.com --write`)
	add.Flags().BoolVar(&write, "write", false, "allow the colleague to change the folder's contents")
	c.AddCommand(add,
		withHelp(share("unshare", "Stop sharing a folder with a colleague or group", func() string { return apitypes.AccessNone },
			"%s no longer has access to the folder “%s” owned by %s.\n"),
			`Stops sharing a folder with a colleague or a group. Access ends immediately, even in mail
clients that are already connected.`,
			`  posthouse folder unshare anna@company.com Projects petr@company.com`))
	return c
}
