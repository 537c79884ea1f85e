package processes

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/demo"
	"posthouse/appliance/webapp/browsertest"
)

// outageVisitor is a user of plzen with a browser at another office. PICTURES=directory saves screenshots.
type outageVisitor struct {
	*browsertest.Browser
	user        demo.User
	base, width string
}

func (v outageVisitor) picture(name string) {
	if dir := os.Getenv("PICTURES"); dir != "" {
		v.Screenshot(filepath.Join(dir, name+"-"+v.width+".png"))
	}
}

// readAndReply signs in, sees today's meeting, finds a message, replies, and leaves a forward unsent.
func (v outageVisitor) readAndReply(subject, to string) {
	v.Open(v.base + "/me/login?next=/calendar")
	v.Fill("[name=name]", v.user.Address)
	v.Fill("[name=password]", v.user.Password+"\n")
	v.WaitText(".replica-agenda .agenda", "Planning today")
	v.Click(".agenda summary")
	v.WaitText(".agenda details", to)
	v.Audit()
	v.picture("agenda")

	v.Open(v.base + "/webmail")
	v.WaitText("#outage", "This is a read-only copy")
	v.Fill("[name=find]", subject+"\n")
	v.WaitText("#scope", "were not searched")
	v.picture("search")
	v.ClickText(".row > a", subject)
	v.WaitText("#messages", "The list is ready.")
	v.WaitVisible("#tools button:disabled")
	v.Audit()
	v.picture("message")
	v.Click(".reply-buttons a")
	v.Click(".compose-live .compose-editor")
	v.Type("Thank you")
	v.Click(".compose [value=send]")
	v.WaitText(".toast", "Message sent.")
	v.picture("sent")
	v.Click(".toast .dismiss")

	for _, isSent := range []bool{true, false} {
		v.Click(".reply-buttons a:last-child")
		v.WaitText(".compose-live .compose-attachments [data-state=saved]", "list.bin")
		v.Fill(".compose [name=to]", to+"\n")
		v.Fill(".compose [name=subject]", fmt.Sprintf("Forward %t %s", isSent, subject))
		if isSent {
			v.Click(".compose [value=send]")
			v.Click(".toast .dismiss")
		}
	}
	v.Type("\nUnsent words")
	v.picture("forward")
}

// finishForward waits for the page to leave the replica by itself, and sends the open form.
func (v outageVisitor) finishForward() {
	v.WaitVisible("#panes:not([data-replica]) .compose:not([data-away])")
	v.WaitText(".compose-editor", "Unsent words")
	v.picture("back")
	v.Click(".compose [value=send]")
	v.WaitText(".toast", "1 message sent")
}

// One browser is at the replica's office, and the other at a candidate that proxies to it.
func TestPartUsersReadAndReplyWhileTheirOfficeIsDown(t *testing.T) {
	t.Parallel()
	m := Up(t, "hq", "plzen", "praha")
	run := func(args ...string) {
		t.Helper()
		if out, err := m.Command(append(args, "--socket", m.Node("hq").ControlSocket)...); err != nil {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
	}
	await := func(office, what string, isDone func(apitypes.ReplicaStatus) bool) {
		m.WaitFor(what, time.Minute, func() bool {
			all, _ := api.Replicas.Call(t.Context(), m.API("hq"))
			return slices.ContainsFunc(all.Offices, func(s apitypes.ReplicaStatus) bool { return s.Office == office && isDone(s) })
		})
	}
	colleague := m.User("hq", 0)
	send := func(to demo.User, subject string) {
		sender, err := m.Submit(colleague, "hq")
		if err != nil {
			t.Fatal(err)
		}
		defer sender.Close()
		text := "From: " + colleague.Address + "\r\nTo: " + to.Address + "\r\nSubject: " + subject + "\r\nMIME-Version: 1.0\r\n" +
			"Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\nThe list is ready.\r\n--b\r\n" +
			"Content-Type: application/octet-stream; name=list.bin\r\n\r\nbolts 12\r\n--b--\r\n"
		if err := sender.SendText("", text, to.Address); err != nil {
			t.Fatal(err)
		}
	}
	awaitOnce := func(u demo.User, folder string, subjects ...string) {
		t.Helper()
		client := m.visitor(t, "hq")
		client.logIn(u)
		for _, subject := range subjects {
			m.WaitFor(folder+" of "+u.Address+" has "+subject+" once", time.Minute, func() bool {
				query := url.Values{"in": {folder}, "find": {`subject:"` + subject + `"`}}
				return strings.Contains(client.ask("GET", "/webmail?"+query.Encode(), "", nil), ">1 message found")
			})
		}
	}

	endings := []string{"restart", "failover"}
	var visitors []outageVisitor
	for i, front := range []string{"praha", "hq"} {
		node := m.Node(front)
		v := outageVisitor{Browser: browsertest.Start(t), user: m.User("plzen", i), width: "1280",
			base: fmt.Sprintf("https://%s:%d", node.Address, node.Ports.HTTPS)}
		if front == "hq" {
			v.width = "390"
			v.Phone()
		}
		event := meeting("today"+v.width, time.Now(), v.user.Address, colleague.Address)
		if code, text := m.dav(v.user, "plzen", "PUT", "calendar/today.ics", event); code != 201 {
			t.Fatal(code, text)
		}
		for _, ending := range endings {
			send(v.user, ending+v.width)
			awaitOnce(v.user, "INBOX", ending+v.width)
		}
		visitors = append(visitors, v)
	}
	run("replica", "on")
	run("replica", "set", "plzen", "--to", "hq")

	for _, ending := range endings {
		for _, office := range []string{"plzen", "hq", "praha"} { // the drill fails unless it can verify every office
			await(office, "the replicas are complete", func(s apitypes.ReplicaStatus) bool {
				isPlaced := office != "plzen" || s.At == "hq"
				return isPlaced && s.State == apitypes.ReplicasReplicating && len(s.Incomplete) == 0
			})
		}
		run("replica", "verify")
		m.Kill("plzen")
		await("plzen", "the office is down", func(s apitypes.ReplicaStatus) bool { return s.CanFailOver })
		for _, v := range visitors {
			send(v.user, "Queued before the "+ending)
			v.readAndReply(ending+v.width, colleague.Address)
		}
		if ending == "restart" {
			m.Start("plzen")
		} else {
			run("office", "failover", "plzen", "--yes")
		}
		for _, v := range visitors {
			v.finishForward()
		}
		for _, v := range visitors {
			subject := ending + v.width
			sent := []string{"Re: " + subject, "Forward true " + subject, "Forward false " + subject}
			awaitOnce(v.user, "INBOX", subject, "Queued before the "+ending)
			awaitOnce(v.user, "Sent", sent...)
			awaitOnce(colleague, "INBOX", sent...)
			v.Open("about:blank")
		}
	}
}
