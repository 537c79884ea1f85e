package webmail

import (
	"cmp"
	"net/url"
	"time"
)

// A compose form asks for scheduling with one of these fields.
const (
	// laterField is the field of the timePicker for the sending time.
	laterField = "later"
	// laterConfirmedField has the sending time, in pickedLayout, once the user has answered the questions of checkDraft.
	laterConfirmedField = "later-anyway"
)

// laterMenu is the data of the menu beside the Send button.
type laterMenu struct {
	timePicker
	Zone   string
	IsOpen bool
}

// newSendingTimePicker returns a picker whose fields have the values of a posted form, which may be nil.
func newSendingTimePicker(v *request, form url.Values) timePicker {
	p := newTimePicker(v.Lang, v.Now, laterField, v.Lang.T("Schedule send"))
	p.Date, p.Time = form.Get(laterField+"-date"), cmp.Or(form.Get(laterField+"-time"), p.Time)
	return p
}

func newLaterMenu(v *request, form url.Values) laterMenu {
	p := newSendingTimePicker(v, form)
	return laterMenu{timePicker: p, Zone: v.Now.Location().String(), IsOpen: p.Date != ""}
}

// isScheduling reports whether the form asks to send the message later.
func (f *postedForm) isScheduling() bool { return f.Has(laterField) || f.Has(laterConfirmedField) }

// isConfirmed reports whether the user has answered the questions of checkDraft.
func (f *postedForm) isConfirmed() bool { return f.Get("do") == "sure" || f.Has(laterConfirmedField) }

// sendingTime returns the time at which the message is to be sent, or zero for now. The outbox limits
// how far ahead it may be. The errors are of type *userError.
func (f *postedForm) sendingTime(v *request) (time.Time, error) {
	switch {
	case f.Has(laterConfirmedField):
		return futureTime(v.Lang, v.Now, f.Values, laterConfirmedField)
	case f.Has(laterField):
		return futureTime(v.Lang, v.Now, f.Values, laterField)
	}
	return time.Time{}, nil
}

// refuseSchedulingAway returns why an office does not schedule a message for an unreachable home office.
func refuseSchedulingAway(v *request, office string, mayHaveArrived bool) string {
	if mayHaveArrived {
		return v.Lang.T("The connection to the office %s was just lost. This message may already be scheduled. "+
			"Keep this page open and schedule it again when that office is back online. It will be sent only once.", office)
	}
	return v.Lang.T("The message was not scheduled because the office %s is unreachable. "+
		"Keep this page open and schedule it when that office is back online, or send it now.", office)
}
