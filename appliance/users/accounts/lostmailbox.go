package accounts

import (
	"context"
	"fmt"
	"slices"

	"posthouse/mesh/domain"
)

// mailboxWarning returns "" if restoring a deleted user also restores the mailbox. Otherwise it
// returns sentences that describe the problem and how to recover the mail.
func (acc *Accounts) mailboxWarning(ctx context.Context, u *domain.User) string {
	state := acc.state
	home := state.NodeName(u.Home)
	backupOf := u.Home // the office whose backup is most likely to have the mail
	for _, id := range slices.Backward(append(slices.Clone(u.Before), u.Home)) {
		if isRemoved(state, id) {
			backupOf = id
			break
		}
	}
	var text string
	if isRemoved(state, u.Home) {
		text = fmt.Sprintf("The mailbox is hosted at %s and is unavailable until that office rejoins or is replaced.", home)
	} else if has, err := acc.d.HasMailbox(ctx, u); err == nil && !has {
		text = fmt.Sprintf("The mailbox was not restored, because it was not found at the office %s.", home)
	} else if err != nil && backupOf != u.Home { // a mailbox that was never at a removed office is still at its home
		text = fmt.Sprintf("The mailbox may be empty: %s did not confirm that it has the mail.", home)
	} else {
		return ""
	}
	if at, isPending := acc.d.RestoreOf(state, backupOf); isPending || !at.IsZero() { // the new mailbox will await that backup
		return text + " " + fmt.Sprintf("To recover the mail from a backup, run: posthouse recover %s.", state.NodeName(backupOf))
	}
	return text + " " + fmt.Sprintf("To recover the mail from a backup, run: posthouse restore %s --user %s", state.NodeName(backupOf),
		u.Address)
}
