package hosted

import (
	"context"
	"fmt"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/domain"
)

// sizesTimeout is how long a list of users waits for the sizes from other offices. The list is useful without them.
const sizesTimeout = 2 * time.Second

// Sizes returns the size in bytes of each mailbox at this office and at the offices that respond. A branch-only office
// reports only its own.
func (ms *Mailboxes) Sizes(ctx context.Context) map[string]int64 {
	byOffice := map[string]map[string]int64{}
	api.CallAll(ctx, ms.h.Offices, sizesTimeout, api.MailboxSizes.Call, ms.localSizes, // only localSizes could fail, and it does not
		func(office string, sizes map[string]int64) { byOffice[office] = sizes })

	all := map[string]int64{}
	for _, u := range ms.state.Users() {
		mailbox := u.Mailbox.String()
		if size, ok := byOffice[ms.state.NodeName(u.Home)][mailbox]; ok { // an office is trusted only about its own users
			all[mailbox] = size
		}
	}
	return all
}

// DiskUsage returns the total size of this office's mailboxes and the free disk space, which is 0 while the disk is full.
func (ms *Mailboxes) DiskUsage(ctx context.Context) (mailBytes, freeBytes int64, err error) {
	sizes, err := ms.localSizes(ctx)
	for _, size := range sizes {
		mailBytes += size
	}
	if j := ms.h.Store.Journal(); err == nil && !j.Full() {
		freeBytes, err = j.View().Free()
	}
	return mailBytes, freeBytes, err
}

// localSizes implements api.MailboxSizes.
func (ms *Mailboxes) localSizes(context.Context) (map[string]int64, error) {
	all := map[string]int64{}
	if ms.h.Lifecycle.CheckReady() != nil {
		return all, nil
	}
	for _, u := range ms.state.Users() {
		if u.Home != ms.h.Offices.Self() {
			continue
		}
		if box, err := ms.h.Store.Mail().Mailbox(u.Mailbox); err == nil { // it is created by its first delivery
			_, all[u.Mailbox.String()] = box.Usage()
		}
	}
	return all, nil
}

// Usage returns the size of one mailbox, or false if its home office does not respond in time.
func (ms *Mailboxes) Usage(ctx context.Context, u *domain.User) (usage apitypes.MailboxUsage, ok bool) {
	if u.Home != ms.h.Offices.Self() && !ms.h.Offices.IsOnline(u.Home) {
		return usage, false
	}
	ctx, cancel := context.WithTimeout(ctx, sizesTimeout)
	defer cancel()
	isLocal, err := ms.h.Offices.CallHome(ctx, u.Address, func(ctx context.Context, home *api.Client) (err error) {
		usage, err = api.MailboxUsage.Call(ctx, home, u.Address)
		return err
	})
	if isLocal {
		usage, err = ms.localUsage(ctx, u.Address)
	}
	return usage, err == nil
}

// localUsage implements api.MailboxUsage.
func (ms *Mailboxes) localUsage(_ context.Context, address string) (apitypes.MailboxUsage, error) {
	if err := ms.h.Lifecycle.CheckReady(); err != nil {
		return apitypes.MailboxUsage{}, err
	}
	u, ok := ms.state.Login(address)
	if !ok || u.Home != ms.h.Offices.Self() {
		return apitypes.MailboxUsage{}, apitypes.Errorf(apitypes.NotFound, "user.unknown", "User %s does not exist.", address)
	}
	box, err := ms.h.Store.Mail().Mailbox(u.Mailbox)
	if err != nil {
		return apitypes.MailboxUsage{}, fmt.Errorf("open the mailbox of %s: %w", address, err)
	}
	messages, bytes := box.Usage()
	return apitypes.MailboxUsage{Bytes: bytes, Messages: &messages, Epoch: new(box.Epoch())}, nil
}
