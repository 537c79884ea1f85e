package eventtext

import (
	"posthouse/appliance/core/i18n"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/mime/display"
)

// OmittedFiles returns a sentence for each file that an event lacks because of its size.
func OmittedFiles(l *i18n.Language, event *ical.Component) (sentences []string) {
	for _, file := range event.OmittedFiles() {
		if name := file.FileName(); name == "" {
			sentences = append(sentences, l.T("An attachment is too large for the calendar and was left out."))
		} else {
			sentences = append(sentences, l.T("The attachment %s is too large for the calendar and was left out.", display.SafeName(name)))
		}
	}
	return sentences
}
