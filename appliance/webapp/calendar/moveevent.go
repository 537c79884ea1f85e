package calendar

import (
	"errors"
	"net/http"
	"slices"

	"posthouse/appliance/core/i18n"
)

const cannotMoveEvent = i18n.Text("The event cannot be moved to that calendar. Choose another one.")

// moveTargets returns the calendars that can hold the page's stored event, including its own. They have the same owner, because
// a meeting in another user's calendar would need another organizer.
func (s *Pages) moveTargets(v *visit, p *eventPage) ([]Calendar, error) {
	if p.Name == "" || !p.Calendar.canChange(p.object.Component) {
		return nil, nil
	}
	all, err := s.d.Calendars(v.Who)
	return slices.DeleteFunc(all, func(c Calendar) bool { return !c.Write || c.Owner.Address != p.Calendar.Owner.Address }), err
}

// inChosenCalendar moves the page's event to the calendar that the form names, and then calls write. The move comes first
// because it notifies nobody, so it can be taken back unnoticed if write fails.
func (s *Pages) inChosenCalendar(v *visit, p *eventPage, write func() (*done, error)) (*done, error) {
	source, target := p.Calendar, v.Form.Get("into")
	if p.Name == "" || target == "" || target == source.ID {
		return write()
	}
	targets, err := s.moveTargets(v, p)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(targets, func(c Calendar) bool { return c.ID == target })
	if i < 0 {
		return nil, &refusal{http.StatusUnprocessableEntity, cannotMoveEvent}
	}

	moved := s.begin(v, v.Lang.T("Moved to “%s”.", label(v.Lang, targets[i])))
	if err := s.moveParts(v, p, moved, target); err != nil {
		return nil, errors.Join(err, moved.back(v.Context()))
	}

	p.Calendar = targets[i]
	d, err := write()
	if err != nil {
		p.Calendar = source
		return nil, errors.Join(err, moved.back(v.Context()))
	}
	if d == nil {
		return moved, nil
	}
	d.Text = v.Lang.T(d.Text) + " " + moved.Text
	d.before = append(moved.before, d.before...)
	return d, nil
}

// moveParts moves every part of the page's series. The opened part is last, so that saving the form again completes an
// interrupted move.
func (s *Pages) moveParts(v *visit, p *eventPage, d *done, target string) error {
	others, err := s.otherParts(v, p, all)
	if err != nil {
		return err
	}
	var names []string
	for _, part := range others {
		names = append(names, part.Name)
	}

	for _, name := range append(names, p.Name) {
		err := d.move(v.Context(), p.Calendar.ID, name, target)
		if x, ok := errors.AsType[*refusal](err); ok && x.code == http.StatusPreconditionFailed { // its name is taken there
			return &refusal{http.StatusUnprocessableEntity, cannotMoveEvent}
		} else if err != nil {
			return err
		}
	}
	return nil
}
