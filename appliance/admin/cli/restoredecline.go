package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// declineRestore implements restore --decline.
func (a *app) declineRestore(c *cobra.Command, n *api.Client, r apitypes.RestoreRequest) error {
	if r != (apitypes.RestoreRequest{Office: r.Office, User: r.User}) {
		return &ExitError{exUsage, errors.New("--decline takes only an office and --user")}
	}
	list, err := api.DeclineRestore.Call(c.Context(), n, apitypes.RestoreRefusal{Office: r.Office, User: r.User})
	switch {
	case err != nil:
	case a.json:
		err = a.print(list, "", nil)
	case !list.NewerBackup.IsZero():
		fmt.Fprintf(a.Out, "Backups of %s resume. The next one replaces the newer backup.\n", printable(r.Office))
	case len(list.Mailboxes) == 0:
		fmt.Fprintln(a.Out, "No such mailbox is waiting for a restore.")
	default:
		fmt.Fprintf(a.Out, "The queued mail for %s is being delivered. You can still restore the backup.\n", printable(list.DescribeUsers()))
	}
	if err == nil && len(list.Unreachable) > 0 {
		return apitypes.Errorf(apitypes.Unavailable, "office.away", "No response from %s.", apitypes.FormatList(list.Unreachable)).
			WithNext("Mailboxes there may still be waiting. Run the command again later.")
	}
	return err
}
