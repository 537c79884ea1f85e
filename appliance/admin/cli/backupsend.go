package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

// listingBytes is more than the lists of backups take, which the machine reads before it has the backup key.
const listingBytes = 1 << 20

func (a *app) backupSend() *cobra.Command {
	var r apitypes.BackupSending
	c := &cobra.Command{Use: "send CODE", Short: "Send the backups stored at this office to a new machine", Args: usage(cobra.ExactArgs(1)),
		Long: `Sends the backups that this office stores to an empty machine that restores a lost office.
That machine shows this command, on its setup page under Restore an office, or after
posthouse restore --from-office.

This office connects to the machine, and sends nothing unless the machine has the code.
It tries the address in --to, and then the addresses of the unreachable offices whose
backups it stores. The files stay encrypted, and the backup key is entered only at the
new machine.

The transfer continues in the background, and after an interruption of up to a day.
If Posthouse restarts at this office, run the command again.`,
		Example: `  posthouse backup send 7K2M-9QXD-4TBA-H6WN-R3CE-58VF --to 203.0.113.10`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, args []string) error {
			r.Code = args[0]
			if err := api.SendBackups.Do(c.Context(), n, r); err != nil {
				return err
			}
			s, err := watch(c.Context(), a, func() (apitypes.SentBackups, error) { return api.SentBackups.Call(c.Context(), n) }, describeSending)
			if err != nil {
				return err
			}
			if a.json {
				return cmp.Or(a.print(s, "", nil), s.AsError("backup.send"))
			}
			if s.Error == "" {
				fmt.Fprintf(a.Out, "Sent %s. The new machine has the backup, and is restarting as that office.\n", apitypes.FormatSize(s.SentBytes))
			}
			return s.AsError("backup.send")
		})}
	c.Flags().StringVar(&r.To, "to", "", "host name or IP `ADDRESS` of the new machine, with an optional port")
	return a.listing(c)
}

// describeSending adds the amount sent to the step, once files are flowing.
func describeSending(s *apitypes.SentBackups) *apitypes.Progress {
	if s.Running && s.SentBytes > listingBytes {
		s.Step += " (" + apitypes.FormatSize(s.SentBytes) + " sent)"
	}
	return &s.Progress
}

// awaitSender prints the command for the office that stores the backups, and waits until that office has connected.
func (a *app) awaitSender(ctx context.Context, n *api.Client, isForChanges bool) error {
	wanted := "backup"
	if isForChanges {
		wanted = "continuous backup"
	}
	for isFirst := true; ; isFirst = false {
		state, err := api.AwaitBackups.Call(ctx, n, apitypes.BackupWait{})
		if err != nil {
			return err
		}
		if state.Sender != "" {
			fmt.Fprintf(a.Err, "The office %s is connected.\n", printable(state.Sender))
			return nil
		}
		if isFirst {
			fmt.Fprintf(a.Err, "Run this command as root at the office that stores the %s:\n\n  %s\n\n", wanted, state.Command)
			fmt.Fprintln(a.Err, "That office must be able to reach this machine's UDP port 44337. Waiting for it to connect.")
		}
		if !mesh.Sleep(ctx, 300*time.Millisecond) {
			return errors.New("this machine keeps waiting; run the command again to continue")
		}
	}
}
