package archiving

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"posthouse/appliance/core/apitypes"
)

// describeCoverage says what an export selects, and what it does not cover. The sentences go into the export's README.
func (a *Archives) describeCoverage(ctx context.Context, r apitypes.ArchiveSearch, person *apitypes.ArchivePerson) (
	out apitypes.ArchiveExport, _ error) {
	var all apitypes.Archive
	if err := a.addOffices(ctx, &all); err != nil {
		return out, err
	}
	out.Selection = a.describeSelection(r, person)
	out.Limits = a.describeLimits(r, all.Since)
	if person != nil {
		out.Limits = append(out.Limits, "Recipients that were hidden from this person, such as other people in Bcc, "+
			"were removed from the envelopes and the headers.")
	}

	if a.Company.CheckCanAdminister() != nil {
		out.Gaps = append(out.Gaps, "This office is branch-only, so the archives of all other offices are missing.")
		return out, nil
	}
	if person == nil {
		return out, nil
	}
	out.Limits = append(out.Limits, "Mail to a shared mailbox belongs to that mailbox, not to its members.")

	holds, err := a.listHolds(ctx, person)
	for _, h := range holds {
		out.Selection = append(out.Selection, fmt.Sprintf("The mailbox has been on legal hold since %s.", a.day(h.Since)))
		out.Limits = append(out.Limits, "The hold lacks mail that was no longer recoverable when it began, and versions of drafts, "+
			"calendar entries and contacts that existed only between two nightly copies.")
		if h.State != apitypes.HoldActive && h.State != apitypes.HoldClosed {
			out.Gaps = append(out.Gaps, "The hold's copy of the mailbox is not up to date. "+cmp.Or(h.Problem, "Its home has not confirmed it."))
		}
	}
	if len(holds) == 0 {
		out.Limits = append(out.Limits, "The mailbox is not on legal hold, so its folders, drafts, calendars, contacts and imported mail "+
			"are included only as far as an earlier hold has copied them.")
	}
	return out, err
}

// listHolds returns the person's hold, if there is one, after asking its home to copy what is new.
func (a *Archives) listHolds(ctx context.Context, person *apitypes.ArchivePerson) ([]apitypes.Hold, error) {
	if !a.isPaused() {
		return nil, nil
	}

	list, err := a.d.Holds(ctx, apitypes.HoldQuery{CopyNow: true})
	for _, h := range list.Holds {
		if h.Mailbox == person.Mailbox {
			return []apitypes.Hold{h}, err
		}
	}
	return nil, err
}

func (a *Archives) describeSelection(r apitypes.ArchiveSearch, person *apitypes.ArchivePerson) (lines []string) {
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	if person != nil {
		add("Mail that %s sent or received.", person.Address)
		records := "Records from before version 1.6"
		if person.Mailbox == "" {
			records = "All records"
		}
		for _, x := range person.Addresses {
			add("%s match by the address %s, from %s to %s.", records, x.Address, cmp.Or(x.FirstDay, "the start"), cmp.Or(x.LastDay, "the end"))
		}
	}
	if r.Text != "" {
		add("Items with all of the words %q.", r.Text)
	}
	if !r.From.IsZero() {
		add("Items dated %s or later.", formatBound(r.From))
	}
	if !r.To.IsZero() {
		add("Items dated before %s.", formatBound(r.To))
	}
	return lines
}

func (a *Archives) describeLimits(r apitypes.ArchiveSearch, since time.Time) (lines []string) {
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	if !since.IsZero() {
		add("The archive begins on %s. It has earlier mail only from mailboxes that were put on legal hold.", a.day(since))
	}
	add("Mail is missing from any period in which the archive was off or excluded internal mail, and if it was rejected or was " +
		"archived as unreadable.")

	switch s := a.settings(); {
	case !s.On:
		add("The archive is off at present.")
	case s.OutsideOnly:
		add("The archive excludes internal mail at present.")
	case s.Keep > 0:
		add("Mail expires after %s.", apitypes.FormatRetention(a.RetentionDays()))
	}
	if r.Text != "" {
		add("The words were not searched for in attachments, such as PDF and Office files.")
	}
	if !r.From.IsZero() || !r.To.IsZero() {
		add("Calendar entries are selected by when they take place. Contacts, and tasks without a date, are dated by their last change.")
	}
	return lines
}

func describeGaps(page apitypes.ArchiveSearchResult) (lines []string) {
	for _, office := range page.Unreachable {
		lines = append(lines, fmt.Sprintf("The office %s is unreachable, so archived mail is missing.", office))
	}
	for _, office := range page.FromCopies {
		lines = append(lines, fmt.Sprintf("The office %s is unreachable. "+
			"A copy of its archive was used, which may lack its latest mail.", office))
	}
	if warning := page.DescribeOutdated(); warning != "" {
		lines = append(lines, warning)
	}
	return lines
}
