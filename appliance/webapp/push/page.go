package push

import (
	"embed"
	"encoding/json"
	"errors"
	"io/fs"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
	"posthouse/mesh/domain"
	"posthouse/mesh/panics"
)

//go:embed pages
var pages embed.FS

//go:embed static
var static embed.FS

// Path is the URL path of the notification settings page.
const Path = "/me/notifications"

const maxForm = 16 << 10 // bytes

// files serves scripts and images, which are the same for all users.
func files() http.Handler {
	sub, err := fs.Sub(static, "static")
	if err != nil {
		panic(err) // the folder is embedded
	}
	all := http.StripPrefix("/push/", http.FileServerFS(sub))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-cache")
		w.Header().Set("Service-Worker-Allowed", "/")
		all.ServeHTTP(w, r)
	})
}

// deviceRow is a device on the page.
type deviceRow struct {
	*device
	ID     string
	Added  time.Time
	Active bool
}

type body struct {
	PublicKey     string // VAPID key that browsers subscribe with; "" until one exists
	Devices       []deviceRow
	Preferences   choice
	Notice, Error string
}

// done holds the confirmations after a change, by the value of the URL's parameter.
var done = map[string]i18n.Text{
	"on": i18n.Text("Notifications are turned on for this device."), "removed": i18n.Text("Device removed."),
	"chosen": i18n.Text("Notification settings saved."),
}

func (p *Push) show(w http.ResponseWriter, r *http.Request, who portal.User) {
	wrong := ""
	if r.URL.Query().Has(portal.NotSavedParam) {
		wrong = i18n.FromRequest(r).T("The action was not completed. Try again.")
	}
	p.render(w, r, who, http.StatusOK, wrong)
}

func (p *Push) render(w http.ResponseWriter, r *http.Request, who portal.User, code int, wrong string) {
	l := i18n.FromRequest(r)
	u, ok := p.state.User(who.ID)
	if !ok {
		http.NotFound(w, r)
		return
	}
	b := body{PublicKey: p.publicKey(), Preferences: choiceOf(u), Error: wrong}
	for _, d := range devicesOf(u) {
		b.Devices = append(b.Devices, deviceRow{d, d.id(), time.Unix(d.Since, 0).In(p.h.Notify.TimeZone(u.Mailbox)), d.isActive(u)})
	}
	q := r.URL.Query()
	if text := done[q.Get("done")]; text != "" {
		b.Notice = l.T(text)
	}
	if n, err := strconv.Atoi(q.Get("sent")); err == nil {
		b.Notice = l.Count(n,
			"Test notification sent to %d device. It should arrive shortly.|Test notification sent to %d devices. It should arrive shortly.")
	}
	page := layout.Page{Title: l.T("Notifications"), Section: "settings", User: who, Body: b}
	p.pages.Respond(p.h.Log, w, r, code, "notifications.html", page)
}

// Devices is the layout.DeviceSource of browsers that get notifications.
func (p *Push) Devices(r *http.Request, who portal.User) (devices []layout.Device, isIncomplete bool) {
	u, ok := p.state.User(who.ID)
	if !ok {
		return nil, false
	}
	l, zone := i18n.FromRequest(r), layout.TimeZone(r, p.h.Company.TimeZone())
	for _, d := range devicesOf(u) {
		details := []string{l.T("added %s§device", l.Date(time.Unix(d.Since, 0).In(zone), "2 January 2006"))}
		if !d.isActive(u) {
			details = append(details, l.T("stopped§notifications"))
		}
		devices = append(devices, layout.Device{Kind: l.T("Notifications"), Name: l.T(d.Name), Details: details,
			RemovePath: Path + "/remove", IDField: "device", ID: d.id()})
	}
	return devices, false
}

// changed applies a form's change and redirects to the page.
func (p *Push) changed(w http.ResponseWriter, r *http.Request, who portal.User, said string,
	change func(u *domain.User) (map[string]string, error)) {
	l := i18n.FromRequest(r)
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	u, ok := p.state.User(who.ID)
	if !ok || r.ParseForm() != nil {
		http.Error(w, "The form data is invalid.", http.StatusBadRequest)
		return
	}
	c, err := change(u)
	if err != nil {
		p.render(w, r, who, http.StatusUnprocessableEntity, l.T("Notifications cannot be delivered to this browser. Try a different browser."))
		return
	}
	switch err = p.change(r.Context(), u, c); {
	case errors.Is(err, errDevices):
		p.render(w, r, who, http.StatusUnprocessableEntity, l.T("You have reached the maximum number of devices. Remove one first."))
	case errors.Is(err, errTooManyChanges):
		p.render(w, r, who, http.StatusTooManyRequests, l.T("You have changed your notification settings too often. Try again in a few minutes."))
	case err != nil:
		p.h.Log.Warn("cannot change notification settings", "user", who.Address, "err", err)
		p.render(w, r, who, http.StatusServiceUnavailable, l.T("Something went wrong. Try again in a moment."))
	default:
		http.Redirect(w, r, layout.AfterRemoval(r, Path+"?done="+url.QueryEscape(said)), http.StatusSeeOther)
	}
}

// switchOn stores a browser's subscription.
func (p *Push) switchOn(w http.ResponseWriter, r *http.Request, who portal.User) {
	p.changed(w, r, who, "on", func(u *domain.User) (map[string]string, error) {
		d := device{Version: version, Name: portal.BrowserName(r.UserAgent()), Since: p.h.Now().Unix(), Language: i18n.FromRequest(r).Code,
			PasswordVersion: u.CredVersion, NotBefore: who.NotBefore,
			Endpoint: r.PostForm.Get("endpoint"), Key: r.PostForm.Get("key"), Auth: r.PostForm.Get("auth")}
		if err := d.check(); err != nil {
			p.h.Log.Info("push subscription rejected", "user", u.Address, "device", d.Name, "err", err)
			return nil, err
		}
		text, err := json.Marshal(d)
		return map[string]string{accounts.PushDevices.Name + d.id(): string(text)}, err
	})
}

func (p *Push) remove(w http.ResponseWriter, r *http.Request, who portal.User) {
	p.changed(w, r, who, "removed", func(*domain.User) (map[string]string, error) {
		return map[string]string{accounts.PushDevices.Name + r.PostForm.Get("device"): ""}, nil
	})
}

func (p *Push) choose(w http.ResponseWriter, r *http.Request, who portal.User) {
	p.changed(w, r, who, "chosen", func(*domain.User) (map[string]string, error) {
		text, err := json.Marshal(choice{version, r.PostForm.Get("mail"), r.PostForm.Has("meetings"), r.PostForm.Has("show")})
		return map[string]string{choiceKey.Name: string(text)}, err
	})
}

func testNote(l *i18n.Language, _ bool) note {
	return note{Title: l.T("Test notification"), Text: l.T("Notifications about new messages and meetings will look like this."), Open: Path}
}

// test sends a test notification to all devices of a user, and shows the result.
func (p *Push) test(w http.ResponseWriter, r *http.Request, who portal.User) {
	l := i18n.FromRequest(r)
	u, ok := p.state.User(who.ID)
	if !ok {
		http.NotFound(w, r)
		return
	}
	var asked sync.WaitGroup
	var mu sync.Mutex
	verdicts := map[verdict]int{}
	for _, d := range devicesOf(u) {
		if !d.isActive(u) {
			continue
		}
		asked.Go(func() {
			got := outcome{verdict: later}
			panics.Catch(p.h.Log, "push notification", func() error {
				got = p.notify(r.Context(), u, d, "test", minLife, testNote)
				return nil
			})
			if got.verdict != sent {
				p.h.Log.Info("cannot notify device", "user", u.Address, "device", d.Name, "verdict", string(got.verdict), "err", got.err)
			}
			mu.Lock()
			verdicts[got.verdict]++
			mu.Unlock()
		})
	}
	asked.Wait()
	switch {
	case verdicts[later] > 0:
		p.render(w, r, who, http.StatusServiceUnavailable, l.T("The push notification service is unavailable. Try again in a few minutes."))
	case verdicts[gone]+verdicts[refused] > 0:
		p.render(w, r, who, http.StatusUnprocessableEntity,
			l.T("One of your browsers no longer accepts notifications. Open this page in that browser and turn them on again."))
	default:
		http.Redirect(w, r, Path+"?sent="+strconv.Itoa(verdicts[sent]), http.StatusSeeOther)
	}
}
