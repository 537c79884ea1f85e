package simtest

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/config"
	"posthouse/simtest/phonetest"
)

// A browser, a phone or sendmail that gets no response repeats its request, and the office must recognize that.
const (
	clientAttempts = 3
	clientPause    = 12 * time.Second // longer than the undo period
)

// repeatUntilAccepted returns the best of a client's attempts. It ignores the first response to every third message.
func repeatUntilAccepted(m *markedMail, attempt func() answer) answer {
	best := attempt()
	isLost := m.number%3 == 0
	for i := 1; i < clientAttempts && (isLost || best != wasAccepted); i++ {
		isLost = false
		m.wasRequestedAgain = true
		time.Sleep(clientPause)
		best = max(best, attempt())
	}
	return best
}

func (w *World) sendFromOutside(at *Office, to, message string) answer {
	c, err := w.smtp(at.Name, 25, "", "")
	if err != nil {
		return wasRefused
	}
	defer c.close()

	codes, err := c.send(externalAuthor, []string{to}, message)
	switch {
	case err != nil:
		return wasUnanswered
	case codes[0] != 250:
		return wasRefused
	}
	return wasAccepted
}

func (w *World) sendByProgram(m *markedMail, at *Office) answer {
	return w.sendmail(at, url.Values{"from": {m.author}, "to": m.recipients, "id": {m.name()}}, m.message(""))
}

// sendmail makes the request of posthouse sendmail, as root.
func (w *World) sendmail(at *Office, query url.Values, message string) answer {
	w.mu.Lock()
	socket := w.tcp[config.MailSocket(at.cfg.ControlSocket)]
	w.mu.Unlock()
	if socket == nil {
		return wasRefused
	}
	dial := func(context.Context, string, string) (net.Conn, error) { return socket.Dial(socket.Addr()) }
	client := http.Client{Timeout: clientLimit, Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}

	response, err := client.Post("http://node/?"+query.Encode(), "", strings.NewReader(message))
	if err != nil {
		return wasUnanswered
	}
	response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return wasUnanswered
	}
	return wasAccepted
}

// signIn returns a user's browser at an office. If she cannot sign in now, it has her earlier session, if any.
func (f *featureLoad) signIn(user, front *Office) *webmailUser {
	u := &webmailUser{office: front, session: new(webSession)}
	response := u.submit("/me/login", url.Values{"name": {userAddress(user.Name, 1)}, "password": {testPassword}})

	f.mu.Lock()
	defer f.mu.Unlock()
	key := [2]*Office{user, front}
	if response.status == http.StatusSeeOther || f.sessions[key] == nil {
		f.sessions[key] = &webSession{response.cookies}
	}
	u.session = f.sessions[key]
	return u
}

func (f *featureLoad) sendByWebmail(m *markedMail, user, front *Office) answer {
	draft := newWebDraft(m.name(), m.author, strings.Join(m.recipients, ", "))
	draft.Set("subject", m.subject())
	draft.Set("text", m.text())
	draft.attachment = m.attachment()
	action := "send"
	if m.feature == Scheduled {
		action = "schedule"
		draft.Set("later", m.due.UTC().Format(pickedTimeLayout))
	}

	return repeatUntilAccepted(m, func() answer {
		browser := f.signIn(user, front)
		f.noteVisit(m, user, front)
		response := browser.post(draft, action)
		f.noteVisit(m, user, front)
		draft.Set("repeat", "yes") // the author declines if she is asked whether to send it anyway
		if response.location == nil || response.location.Path != "/webmail" {
			return wasUnanswered // an error page does not promise that nothing was sent
		}
		if front.isBranchOnly && response.location.Query().Has("sent") { // the home was lost only during the request
			f.excuseVisit(m, front)
		}
		home := f.w.Home(user.Name)
		m.wasSentAway = m.wasSentAway || front != home && !front.reaches(home)
		return wasAccepted
	})
}

// reaches reports whether an office sees another one as serving.
func (o *Office) reaches(other *Office) bool {
	for _, m := range o.Status().Members {
		if m.Name == other.Name {
			return m.State == "serving"
		}
	}
	return false
}

// participants returns the content lines of a meeting of an office's user.
func participants(organizer *Office, guests ...string) string {
	lines := fmt.Sprintf("ORGANIZER:mailto:%s\r\nATTENDEE;PARTSTAT=ACCEPTED:mailto:%[1]s\r\n", userAddress(organizer.Name, 1))
	for _, guest := range guests {
		lines += "ATTENDEE:mailto:" + guest + "\r\n"
	}
	return lines
}

func (w *World) invite(m *markedMail, organizer *Office) answer {
	isPast := func() bool { return w.Home(organizer.Name).now().After(w.slotTime(0)) } // such a meeting sends nothing
	wasPast := isPast()
	err := w.putMeeting(organizer, m.name(), 0, "DESCRIPTION:"+m.text()+"\r\n"+participants(organizer, m.recipients...))
	if err != nil || wasPast || isPast() {
		return wasUnanswered
	}
	return wasAccepted
}

// reviewUID names the meeting to which the external author responds.
func reviewUID(organizer *Office) string { return "review-" + organizer.Name }

// declinedReview returns the calendar part of a response (RFC 6047 section 2.4).
func (w *World) declinedReview(organizer *Office) string {
	const layout = "20060102T150405Z"
	return strings.Join([]string{
		"Content-Type: text/calendar; charset=utf-8; method=REPLY", "",
		"BEGIN:VCALENDAR", "VERSION:2.0", "PRODID:simtest", "METHOD:REPLY", "BEGIN:VEVENT",
		"UID:" + reviewUID(organizer),
		"DTSTAMP:" + time.Now().UTC().Format(layout),
		"DTSTART:" + w.slotTime(0).Format(layout),
		"ORGANIZER:mailto:" + userAddress(organizer.Name, 1),
		"ATTENDEE;PARTSTAT=DECLINED:mailto:" + externalAuthor,
		"END:VEVENT", "END:VCALENDAR", "",
	}, "\r\n")
}

// userPhone is the phone of an office's user, which connects to that office.
type userPhone struct {
	*phonetest.Phone
	inUse chan struct{}
}

func newUserPhone(o *Office) *userPhone {
	p := &userPhone{o.newPhone(userAddress(o.Name, 1), "Phone", "16.1"), make(chan struct{}, 1)}
	p.SkipsLibWBXML = true
	return p
}

func (p *userPhone) send(m *markedMail) answer {
	return repeatUntilAccepted(m, func() answer {
		p.inUse <- struct{}{}
		defer func() { <-p.inUse }()
		if p.SendMail(m.name(), m.message("")) != nil {
			return wasUnanswered
		}
		p.syncInbox() // the next one continues after a failure
		return wasAccepted
	})
}

// syncInbox returns the sorted subjects that the phone then shows.
func (p *userPhone) syncInbox() (subjects []string, _ error) {
	if err := p.SyncFolders(); err != nil {
		return nil, err
	}
	inbox := p.Folder("Inbox")
	if err := p.Sync(inbox); err != nil {
		return nil, err
	}
	for _, item := range inbox.Items {
		subjects = append(subjects, item.Text("Subject"))
	}
	slices.Sort(subjects)
	return subjects, nil
}
