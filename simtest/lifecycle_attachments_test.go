package simtest

import (
	"html"
	"net/url"
	"path"
	"strings"
)

const (
	weeklyCall        = "https://meet.example.net/weekly"
	weeklyCallAndFile = "CONFERENCE:" + weeklyCall + "\nATTACH;ENCODING=BASE64;VALUE=BINARY;FILENAME=agenda.txt:QWdlbmRh\n"
)

// checkCallAndFile checks that a participant of Eva's meeting can join its call and download its file.
func (l *lifecycle) checkCallAndFile(user *account, eventPath string) {
	page := l.page(user, "/calendar/event?popover&in=calendar&name="+url.QueryEscape(path.Base(eventPath)))
	file := l.page(user, html.UnescapeString(l.find(`href="([^"]+)" download`, page)))
	if file != "Agenda" || !strings.Contains(page, weeklyCall) {
		l.t.Errorf("%s gets the file %q from:\n%s", user.role, file, page)
	}
}
