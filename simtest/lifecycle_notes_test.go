package simtest

import (
	"html"
	"net/url"
	"strings"
)

const mutedSearch = "/webmail?find=subject:old-" + listProbe

// writeNoteAndMute has Eva write a note, and mute the message that her list rule has flagged.
func (l *lifecycle) writeNoteAndMute() {
	l.submitForm(l.eva, "/calendar/task?view=notes", url.Values{"text": {"Door code"}})
	id := l.find(`name="id" value="([^"]+)"`, l.page(l.eva, mutedSearch))
	l.submitForm(l.eva, "/webmail/act", url.Values{"do": {"mute"}, "id": {html.UnescapeString(id)}})
}

func (l *lifecycle) checkNoteAndMute() {
	if !l.eva.canSignIn() {
		return
	}
	if strings.Count(l.page(l.eva, "/calendar?view=notes"), "Door code") != 1 {
		l.t.Error("Eva does not have her note exactly once")
	}

	id := l.find(`name="id" value="([^" ]+)`, l.page(l.eva, mutedSearch))
	if !strings.Contains(l.page(l.eva, "/webmail?refresh&open="+id), `value="unmute"`) { // a refresh leaves it unread
		l.t.Error("Eva's conversation is no longer muted")
	}
}
