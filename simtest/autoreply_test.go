package simtest

import (
	"fmt"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func TestPhoneRepliesToAudiencesAndIsAConnection(t *testing.T) {
	runPhones(t, func(s phoneStory) {
		s.checkPhoneConnection()
		s.checkReplyAudiences()
	})
}

func (s phoneStory) checkPhoneConnection() {
	list := func() []apitypes.Connection {
		found, err := api.Connections.Call(Ctx(), s.hq.API(), apitypes.ConnectionFilter{Protocol: "activesync"})
		s.must(err)
		return found.Connections
	}

	p := s.newPhone("A1", "16.1")
	s.pingDuring(p, func() {
		open := list()
		if len(open) != 1 || open[0].From == "" {
			s.t.Fatalf("the connections are %+v", open)
		}
		s.want(fmt.Sprintf("%+v", open), "User:"+plzenUser, "Office:plzen")
		s.must(api.Disconnect.Do(Ctx(), s.hq.API(), apitypes.DisconnectRequest{ID: open[0].ID}))
	}, p.Open("Inbox"))
	s.want(list(), "[]")
}

func (s phoneStory) checkReplyAudiences() {
	const get = `<Settings:Settings><Oof><Get><BodyType>Text</></></></>`
	p := s.newPhone("A2", "14.1")
	p.Open("Inbox")
	s.want(p.Do(`<Settings:Settings><Oof><Set><OofState>1</>
		<OofMessage><AppliesToInternal/><Enabled>1</><ReplyMessage>In hospital</><BodyType>Text</></>
		<OofMessage><AppliesToExternalKnown/><Enabled>1</><ReplyMessage>Back soon</><BodyType>Text</></></></></>`), "<Oof><Status>1")
	s.want(p.Do(get), "<OofState>1", "<Enabled>1</><ReplyMessage>In hospital", "<Enabled>0</><ReplyMessage>Back soon")

	s.w.submitAt(s.praha, "praha", plzenUser, "lunch")
	s.want(s.wantMail("praha", "INBOX", "Automatic reply: lunch", 1), "In hospital")

	s.put("contacts/jitka", cardText("Jitka", "EMAIL:Jitka.Nova@example.net"))
	for _, from := range []string{"jitka.nova@example.net", "nova@example.net"} {
		s.w.deliverFromOutside(s.t, from, plzenUser, text(from, plzenUser, "offer"))
	}
	time.Sleep(time.Minute)
	s.want(s.w.Outside.recipientsOf("Automatic reply: offer"), "[jitka.nova@example.net]")
	s.want(s.w.Outside.acceptances(delivery{"Automatic reply: offer", "jitka.nova@example.net"}), "Back soon")

	s.want(p.Do(`<Settings:Settings><Oof><Set><OofState>0</></></></>`), "<Oof><Status>1")
	s.want(p.Do(get), "<OofState>0", "In hospital", "Back soon")
	s.want(p.Do(`<Settings:Settings><Oof><Set><OofState>1</></></></>`), "<Oof><Status>1")

	settings := func() apitypes.MailRules {
		r, err := api.MailRules.Call(Ctx(), s.hq.API(), plzenUser)
		s.must(err)
		return r
	}
	s.change(api.OffboardUser.Do(Ctx(), s.hq.API(), apitypes.Offboarding{Address: plzenUser, AutoReply: new("Has left")}))
	s.want(settings(), "Has left", "!hospital", "!contacts")
	s.change(api.UndoOffboarding.Do(Ctx(), s.hq.API(), plzenUser))
	s.want(settings(), "Back soon", "In hospital", "colleagues,contacts")
}
