package userdata

import (
	"context"
	"fmt"

	"posthouse/appliance/core/apitypes"
)

// shareFolderAsAdmin handles api.ShareFolder at the owner's home, and notifies the owner.
func (p *Service) shareFolderAsAdmin(ctx context.Context, r apitypes.FolderShare) (apitypes.SharedFolder, error) {
	folder, err := p.ShareFolder(ctx, r)
	if err == nil && r.Access != apitypes.AccessNone {
		p.Company.NotifyOfAccess(ctx, r.Owner, "One of your folders was shared",
			fmt.Sprintf("Your folder “%s” is now shared with %s.", r.Folder, r.With))
	}
	return folder, err
}

// shareCalendarAsAdmin handles api.ShareCalendar at the owner's home, and notifies the owner.
func (p *Service) shareCalendarAsAdmin(ctx context.Context, r apitypes.CalendarShare) error {
	if err := p.share(ctx, r); err != nil || r.Access == apitypes.AccessNone {
		return err
	}
	sentence := fmt.Sprintf("Your calendar is now shared with %s.", r.With)
	if r.Calendar != "" {
		sentence = fmt.Sprintf("Your calendar or address book “%s” is now shared with %s.", r.Calendar, r.With)
	}
	p.Company.NotifyOfAccess(ctx, r.Owner, "One of your calendars or address books was shared", sentence)
	return nil
}
