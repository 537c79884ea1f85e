package legalhold

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/mesh/domain"
)

const maxNoteRunes = 100

// List implements api.Holds.
func (s *Service) List(ctx context.Context, q apitypes.HoldQuery) (list apitypes.HoldList, _ error) {
	if err := s.h.Company.CheckCanAdminister(); err != nil {
		return list, err
	}
	list.Holds = []apitypes.Hold{}
	holds := s.all()
	if len(holds) == 0 {
		return list, nil
	}

	reports := map[string][]apitypes.HoldProgress{}
	missing, err := api.Collect(ctx, s.h.Offices, "",
		func(ctx context.Context, c *api.Client) ([]apitypes.HoldProgress, error) {
			return api.OfficeHolds.Call(ctx, c, q)
		},
		func(ctx context.Context) ([]apitypes.HoldProgress, error) { return s.listHere(ctx, q) },
		func(office string, report []apitypes.HoldProgress) { reports[office] = report })
	list.Unreachable = missing.Unreachable
	list.Outdated = missing.Outdated

	for _, h := range holds {
		list.Holds = append(list.Holds, s.describe(h, reports))
	}
	slices.SortFunc(list.Holds, func(a, b apitypes.Hold) int {
		return cmp.Or(strings.Compare(a.Address, b.Address), a.Since.Compare(b.Since))
	})
	return list, err
}

// describe combines a hold with the offices' reports. Only the home is believed, as long as the company knows it.
func (s *Service) describe(h hold, reports map[string][]apitypes.HoldProgress) apitypes.Hold {
	out := apitypes.Hold{Address: s.addressOf(h), IsDeleted: true, Since: time.Unix(h.Since, 0).UTC(), Note: h.Note,
		HoldProgress: apitypes.HoldProgress{Mailbox: h.Mailbox.String(), State: apitypes.HoldClosed}}
	out.User = out.Address
	if u, ok := s.d.Archive.FindUser(out.Address); !ok || u.Mailbox != h.Mailbox {
		out.User = out.Mailbox
	}
	if u, ok := s.state.UserByMailbox(h.Mailbox); ok {
		out.IsDeleted = u.Deleted != 0
		out.Home = s.state.NodeName(u.Home)
		out.State = apitypes.HoldPending
	}

	for _, office := range s.state.Members() {
		for _, p := range reports[office.Name] {
			if p.Mailbox == out.Mailbox && (out.Home == office.Name || out.Home == "" && out.State == apitypes.HoldClosed) {
				out.HoldProgress = p
			}
		}
	}
	return out
}

// checkAdd returns the user whom a request puts on hold.
func (s *Service) checkAdd(r apitypes.HoldRequest) (*domain.User, error) {
	if err := s.h.Company.CheckCanAdminister(); err != nil {
		return nil, err
	}

	u, ok := s.d.Archive.FindUser(r.User)
	switch {
	case !ok:
		return nil, apitypes.Errorf(apitypes.NotFound, "user.unknown", "User %s does not exist.", r.User)
	case s.IsHeld(u.Mailbox):
		return nil, apitypes.Errorf(apitypes.Conflict, "hold.exists", "%s is already on legal hold.", u.Address)
	case utf8.RuneCountInString(r.Note) > maxNoteRunes:
		return nil, apitypes.Errorf(apitypes.Usage, "hold.note", "The note can have at most %d characters.", maxNoteRunes)
	case !s.d.Archive.HasAllMail() && !r.TurnsOnArchive:
		return nil, apitypes.Errorf(apitypes.Conflict, "hold.archive", "A legal hold needs an archive that includes internal mail.").
			WithNext("Turn on the archive for all mail first.")
	}
	return u, nil
}

func (s *Service) confirmAdd(_ context.Context, r apitypes.HoldRequest) (c apitypes.Confirmation, _ error) {
	u, err := s.checkAdd(r)
	if err != nil {
		return c, err
	}

	c = apitypes.Confirmf("The mail, calendars and contacts of %s will be copied into the archive now and every night, "+
		"with deleted items that are still recoverable. The user is not told.", u.Address)
	if !s.d.Archive.HasAllMail() {
		c = c.WithLine("The archive will be turned on for all mail, including internal mail.")
	}
	c = c.WithLine("Nothing in the archive expires while a legal hold exists, not even the mail of other users.")
	c = c.WithLine("The copy needs about as much disk space as the mailbox, at %s and at the offices that keep copies of its archive.",
		s.state.NodeName(u.Home))
	return c.WithAction("Put on legal hold").WithSuccess("The legal hold was added."), nil
}

// add implements api.AddHold.
func (s *Service) add(ctx context.Context, r apitypes.HoldRequest) error {
	var address string
	err := setting.Edit(ctx, s.h.Company, func(changes map[string]string) error {
		holds, err := holdsKey.Read(s.state)
		if err != nil {
			return err
		}
		u, err := s.checkAdd(r)
		if err != nil {
			return err
		}

		address = u.Address
		holds = append(holds, hold{Mailbox: u.Mailbox, Address: u.Address, Since: s.h.Now().Unix(), Note: oneLine(r.Note)})
		return errors.Join(holdsKey.Put(changes, holds), s.d.Archive.PauseExpiry(changes))
	})
	if errors.Is(err, setting.ErrTooLarge) {
		return apitypes.Errorf(apitypes.Conflict, "hold.limit", "There is no room for more than %d legal holds.", len(s.all())).
			WithNext("End a hold that is no longer needed.")
	}
	if err != nil {
		return err
	}
	return s.d.RecordAudit(ctx, fmt.Sprintf("Put %s on legal hold", address))
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

// find returns the hold that an address or the ID of a mailbox names. The address may have a new owner, who is not on hold.
func (s *Service) find(name string) (hold, error) {
	if err := s.h.Company.CheckCanAdminister(); err != nil {
		return hold{}, err
	}

	u, isUser := s.d.Archive.FindUser(name)
	matches := slices.DeleteFunc(slices.Clone(s.all()), func(h hold) bool {
		return !(isUser && u.Mailbox == h.Mailbox) && !strings.EqualFold(s.addressOf(h), name)
	})
	switch len(matches) {
	case 0:
		return hold{}, apitypes.Errorf(apitypes.NotFound, "hold.unknown", "%s is not on legal hold.", name)
	case 1:
		return matches[0], nil
	}
	return hold{}, apitypes.Errorf(apitypes.Conflict, "hold.ambiguous", "Several held mailboxes have had the address %s.", name).
		WithNext("Name the mailbox by its ID.")
}

func (s *Service) confirmEnd(ctx context.Context, name string) (c apitypes.Confirmation, _ error) {
	h, err := s.find(name)
	if err != nil {
		return c, err
	}

	address, days := s.addressOf(h), s.d.Archive.RetentionDays()
	c = apitypes.Confirmf("The mailbox of %s will no longer be copied into the archive.", address).
		WithAction("End the hold").WithSuccess("The legal hold has ended.")
	switch {
	case len(s.all()) > 1:
		return c.WithLine("Nothing in the archive expires until the other holds have ended too."), nil
	case days == 0:
		return c.WithLine("This is the last hold. The archive has no retention period, so nothing will be deleted."), nil
	}

	expiring, missing, err := s.d.Archive.PreviewExpiry(ctx)
	c.RequiredInput = address
	c = c.WithLine("This is the last hold, so the archive's retention period of %v applies again, also to the held items.",
		apitypes.FormatRetention(days))
	c = c.WithLine("%v (%s) will be permanently deleted now. Export what you still need first.",
		apitypes.Pluralize(expiring.Records, "record", "records"), apitypes.FormatSize(expiring.Bytes))
	if len(missing) > 0 {
		c = c.WithLine("That does not include the records of %s, which did not respond.", strings.Join(missing, ", "))
	}
	return c, err
}

// end implements api.EndHold.
func (s *Service) end(ctx context.Context, name string) error {
	var address string
	err := setting.Edit(ctx, s.h.Company, func(changes map[string]string) error {
		h, err := s.find(name)
		if err != nil {
			return err
		}

		address = s.addressOf(h)
		rest := slices.DeleteFunc(slices.Clone(s.all()), func(other hold) bool { return other.Mailbox == h.Mailbox })
		if len(rest) > 0 {
			return holdsKey.Put(changes, rest)
		}
		holdsKey.Remove(changes)
		s.d.Archive.ResumeExpiry(changes)
		return nil
	})
	if err != nil {
		return err
	}
	return s.d.RecordAudit(ctx, fmt.Sprintf("Ended the legal hold of %s", address))
}
