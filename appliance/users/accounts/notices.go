package accounts

import (
	"context"
	"fmt"
)

// NotifyOfAccess tells the user who owns an address that the calling administrator gave someone access in her name.
// The subject and the sentence are in English. A failure is only logged, because the change has been made.
func (acc *Accounts) NotifyOfAccess(ctx context.Context, address, subject, sentence string) {
	u, ok := acc.ownerOf(address)
	if !ok || u.Disabled || !IsPerson(u) {
		return
	}
	text := fmt.Sprintf("This was set up by %s.\n\nIf you did not expect this, contact your administrator at once.\n",
		acc.h.Company.ActorName(ctx))
	// Closing the connection must not suppress the message.
	if err := acc.h.Notify.Send(context.WithoutCancel(ctx), u.Address, subject, sentence+"\n"+text); err != nil {
		acc.h.Log.Warn("cannot notify user of new access", "user", u.Address, "err", err)
	}
}

// notifyOfSender tells the owner of an address that a user or device may now send from it.
func (acc *Accounts) notifyOfSender(ctx context.Context, address, sender string) {
	acc.NotifyOfAccess(ctx, address, fmt.Sprintf("%s can now send email as you", sender), fmt.Sprintf("%s may send as %s.", sender, address))
}
