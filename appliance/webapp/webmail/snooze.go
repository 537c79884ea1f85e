package webmail

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/webapp/snooze"
	"posthouse/mailstore/access"
)

const (
	// snoozeField is the field of the snooze menu's timePicker. A form that has it snoozes.
	snoozeField = "snooze"
	// implicitSubmit is the value of snoozeField, or without a snooze menu of "do", when Enter is pressed in any field of the form.
	implicitSubmit = "enter"
)

func isSnoozeAction(action string) bool { return action == "snooze" || action == "unsnooze" }

// askSnoozeTime responds to a snooze action that has no usable time, and reports whether it did.
func (s *Webmail) askSnoozeTime(v *request, back string) (hasResponded bool, err error) {
	form := v.PostForm
	_, problem := pickedTime(v.Lang, v.Now, form, snoozeField)
	if problem == nil {
		return false, nil
	}
	date := form.Get(snoozeField + "-date")
	if form.Get(snoozeField) == implicitSubmit && date == "" { // Enter was pressed on a checkbox
		return true, s.redirect(v, back, "")
	}
	p := timePage{Picker: newTimePicker(v.Lang, v.Now, snoozeField, v.Lang.T("Snooze")), Fields: selectionFields(form),
		Back: mailPage(back).String()}
	p.Picker.Date, p.Picker.Time = date, cmp.Or(form.Get(snoozeField+"-time"), p.Picker.Time)
	code := http.StatusOK
	if form.Has(snoozeField) {
		code, p.Error = http.StatusUnprocessableEntity, problem.Error()
	}
	return true, s.render(v, code, "snooze.html", frame{Title: v.Lang.T("Snooze"), User: v.User, Body: p})
}

// applySnooze snoozes or unsnoozes a selection, and describes the action in result.
func (s *Webmail) applySnooze(v *request, result *actionResult, action string, sel *selection) error {
	if action == "unsnooze" {
		change, err := s.d.Snooze.Unsnooze(v.Context(), v.User.Mailbox, refsOf(sel.messages))
		if err == nil {
			s.describeSnooze(result, change, i18n.Text("%d message unsnoozed|%d messages unsnoozed"))
		}
		return err
	}
	until, err := pickedTime(v.Lang, v.Now, v.PostForm, snoozeField)
	if err != nil {
		return err
	}
	change, err := s.d.Snooze.Snooze(v.Context(), v.User.Mailbox, refsOf(sel.messages), until)
	if errors.Is(err, snooze.ErrTooMany) {
		return &userError{http.StatusUnprocessableEntity,
			v.Lang.T("No more than %d messages can be snoozed at a time. Select fewer, or unsnooze some.", snooze.MaxMessages)}
	} else if err != nil {
		return err
	}
	s.describeSnooze(result, change, i18n.Text("%d message snoozed|%d messages snoozed"))
	var sentences []string
	if change.Count > 0 {
		sentences = append(sentences, v.Lang.T("Snoozed until %s.", formatPickedTime(v.Lang, v.Now, until)))
	}
	if skipped := len(sel.messages) - change.Count; skipped > 0 {
		sentences = append(sentences, v.Lang.Count(skipped,
			"%d message is in a folder that does not allow snoozing.|%d messages are in folders that do not allow snoozing."))
	}
	result.Message = strings.Join(sentences, " ")
	return nil
}

func (s *Webmail) describeSnooze(result *actionResult, change *snooze.Change, text string) {
	if result.N, result.Text = change.Count, text; change.Count > 0 {
		result.undo = func(ctx context.Context, _ access.Mail) error { return s.d.Snooze.Undo(ctx, change) }
	}
}

// CanSnooze reports whether the toolbar offers Snooze.
func (t toolbar) CanSnooze() bool {
	return t.name == "" || !t.IsScheduled && snooze.CanSnooze(slices.Collect(maps.Values(t.page.folders)), t.name)
}

// IsSnoozed reports whether the toolbar is for snoozed messages.
func (t toolbar) IsSnoozed() bool { return t.name == snooze.Folder }

// SnoozePicker returns the times of the Snooze menu.
func (t toolbar) SnoozePicker() timePicker {
	return newTimePicker(t.page.lang, t.page.now, snoozeField, t.page.lang.T("Snooze"))
}

// raiseReturned loads the snooze status of the user's messages. In a folder that is listed newest
// first, it moves up to pageSize messages that have returned to the top of the first page.
func (s *Webmail) raiseReturned(v *request, p *readPage) (err error) {
	if s.d.Snooze == nil || v.Replica != nil {
		return nil
	}
	if p.snoozes, err = s.d.Snooze.Statuses(v.User.Mailbox); err != nil {
		return err
	}
	if p.IsSearch() || p.Sort != "" || p.Folder == snooze.Folder || p.folders[p.Folder].Shared != "" {
		return nil
	}
	messages, err := s.findReturned(v, p)
	if err != nil {
		return err
	}
	p.returned = map[access.ID]bool{}
	for _, m := range messages {
		p.returned[m.ID] = true
	}
	others := slices.DeleteFunc(slices.Clone(p.found), func(m access.Message) bool { return p.returned[m.ID] })
	if p.Offset == 0 {
		p.found = append(messages, others...)
	} else if len(others) > 0 {
		p.found = others
	}
	return nil
}

// findReturned returns the messages that have most recently returned to the listed folder.
func (s *Webmail) findReturned(v *request, p *readPage) ([]access.Message, error) {
	var ids []access.StableID
	for id, status := range p.snoozes {
		if !status.Returned.IsZero() {
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 {
		return nil, nil
	}
	slices.SortFunc(ids, func(a, b access.StableID) int { // a stable ID starts with the message's date
		return cmp.Or(p.snoozes[b].Returned.Compare(p.snoozes[a].Returned), slices.Compare(b[:], a[:]))
	})
	found, err := s.d.Snooze.Locate(v.Context(), v.User.Mailbox, ids)
	if err != nil {
		return nil, err
	}
	entries := slices.DeleteFunc(found, func(m access.Entry) bool { return m.Folder != p.Folder })
	return v.Mail.Messages(v.Context(), idsOf(entries[:min(len(entries), pageSize)]))
}

// labelSnoozed gives the returned rows their heading, and says when the snoozed ones return.
func labelSnoozed(v *request, p *readPage) {
	for _, m := range p.found {
		status, ok := p.snoozes[m.StableID]
		if !ok || m.Folder != snooze.Folder || !status.Returned.IsZero() {
			continue
		}
		if i := slices.IndexFunc(p.Rows, func(r row) bool { return r.ID == m.ID }); i >= 0 {
			until := v.Lang.T("Until %s", formatPickedTime(v.Lang, v.Now, status.Until))
			p.Rows[i].Folders = strings.TrimPrefix(p.Rows[i].Folders+", "+until, ", ")
		}
	}
	for i := 0; i < len(p.Rows) && p.Offset == 0; i++ {
		r := &p.Rows[i]
		if !p.returned[r.ID] {
			if i > 0 {
				r.Heading = v.Lang.DateGroup(r.received, v.Now)
			}
			return
		}
		if r.Heading, r.Time = "", v.Lang.ShortDate(r.received, v.Now); i == 0 {
			r.Heading = v.Lang.T("Back from snooze")
		}
	}
}
