package portal

import (
	"context"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
)

// browsers and systems map a word in a User-Agent field to a name. The first match counts, because each product also
// mentions those after it.
var (
	browsers = [][2]string{{"Edg", "Edge"}, {"OPR/", "Opera"}, {"SamsungBrowser/", "Samsung Internet"}, {"Firefox/", "Firefox"},
		{"FxiOS/", "Firefox"}, {"Chrome/", "Chrome"}, {"CriOS/", "Chrome"}, {"Safari/", "Safari"}}
	systems = [][2]string{{"iPhone", "iPhone"}, {"iPad", "iPad"}, {"Android", "Android"}, {"Windows", "Windows"}, {"Macintosh", "Mac"},
		{"CrOS", "Chromebook"}, {"Linux", "Linux"}}
)

// BrowserName returns a short description of a browser, such as "Chrome, Android". It never contains text from userAgent.
// Pages translate the name of an unknown browser.
func BrowserName(userAgent string) string {
	var words []string
	for _, table := range [][][2]string{browsers, systems} {
		for _, x := range table {
			if strings.Contains(userAgent, x[0]) {
				words = append(words, x[1])
				break
			}
		}
	}
	if len(words) == 0 {
		return i18n.Text("Browser")
	}
	return strings.Join(words, ", ")
}

// SessionName returns the name that identifies a request's browser session, as passed to EndSession.
// It takes the request's context, and returns "" if the request has no session.
func SessionName(ctx context.Context) string {
	g, _ := ctx.Value(grantKey{}).(grant)
	return g.sessionName
}

// IsSessionOver reports whether the named browser session, which started at the given time, has
// expired or was signed out individually.
func (p *Portal) IsSessionOver(name string, began time.Time) bool {
	return !p.d.Now().Before(began.Add(sessionLength)) || p.d.Sessions.HasEnded(name)
}

// EndSession signs out the named session at all offices.
func (p *Portal) EndSession(ctx context.Context, name string) error {
	if err := p.d.Sessions.End(ctx, name, p.d.Now().Add(sessionLength)); err != nil {
		return err
	}
	p.NotifyChanged()
	return nil
}
