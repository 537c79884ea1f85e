package simtest

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/simtest/phonetest"
)

func (s phoneStory) phones() (states []string) {
	s.t.Helper()
	list, err := api.Phones.Call(Ctx(), s.hq.API(), plzenUser)
	s.must(err)
	for _, p := range list.Phones {
		states = append(states, p.ID+" "+string(p.State))
	}

	company, err := api.CompanyPhones.Call(Ctx(), s.hq.API())
	s.must(err)
	var listed []string
	for _, p := range company.Phones {
		if p.Address == plzenUser {
			listed = append(listed, p.ID+" "+string(p.State))
		}
	}
	if !slices.Equal(listed, states) {
		s.t.Errorf("the company's list has %q, but the user's has %q", listed, states)
	}
	return states
}

func (s phoneStory) order(id string, action apitypes.PhoneAction) {
	s.t.Helper()
	s.change(api.ChangePhone.Do(Ctx(), s.hq.API(), apitypes.PhoneChange{Address: plzenUser, Phone: id, Action: action}))
}

// wipe fetches and acknowledges the order.
func (s phoneStory) wipe(p *phonetest.Phone) {
	s.t.Helper()
	s.wantError(p.SyncFolders(), "status 140")
	s.want(p.Do("<Provision:Provision/>"), "<AccountOnlyRemoteWipe>", "!<RemoteWipe>")
	p.Do("<Provision:Provision><AccountOnlyRemoteWipe><Status>1</></></>")
	time.Sleep(10 * time.Second)
}

func TestLostPhonesAreBlockedAndWiped(t *testing.T) {
	runPhones(t, func(s phoneStory) {
		lost := s.newPhone("lost", "16.1")
		old := s.newPhone("old", "14.1")
		kept := s.newPhone("kept", "16.1")
		s.must(lost.Provision()) // these two keep their keys for a wipe, so they need no password
		s.must(kept.Provision())
		old.Open("Inbox")
		kept.Open("Inbox")
		s.pingDuring(lost, func() { s.order("lost", apitypes.BlockPhone) }, lost.Open("Inbox"))
		s.wantError(lost.SyncFolders(), "status 129")
		owner, _ := s.hq.state().Login(plzenUser)
		for _, o := range s.w.Offices { // as after a restore of the whole company
			o.publishes("phone-order/lost/"+owner.ID.String(), "gone")
		}
		time.Sleep(10 * time.Second)
		s.wantError(lost.SyncFolders(), "status 129")
		user := s.praha.openWebmail(s.t, "plzen")
		user.submit("/me/phones", url.Values{"id": {"lost"}, "do": {"allow"}})
		s.hq.openWebmail(s.t, "hq").submit("/me/phones", url.Values{"id": {"kept"}, "do": {"wipe"}})
		s.want(s.phones(), "lost blocked", "kept active")
		s.order("lost", apitypes.AllowPhone)
		lost.Open("Inbox")

		// The order outlives the password, a move and the office that made it.
		user.submit("/me/phones", url.Values{"id": {"lost"}, "do": {"wipe"}})
		s.order("old", apitypes.WipePhone)
		s.want(s.phones(), "lost wipe-requested", "old wipe-unsupported")
		s.change(api.MoveMailbox.Do(Ctx(), s.hq.API(), apitypes.MoveRequest{User: plzenUser, To: "hq"}))
		s.plzen.Kill()
		lost.Password = "no longer valid"
		lost.Transport = s.praha.webTransport()
		impostor := *lost
		impostor.PolicyKey = "4711"
		s.wipe(&impostor)
		s.want(s.phones(), "lost wipe-unverified")
		s.wipe(lost)
		s.want(s.phones(), "lost wipe-confirmed")
		s.must(old.SyncFolders())
		s.want(old.Folders, "map[]")
		s.wantError(old.SendMail("1", phoneMessage("hq@"+Domain, "no", "")), "status 129")

		s.change(api.OffboardUser.Do(Ctx(), s.hq.API(), apitypes.Offboarding{Address: plzenUser, WipePhones: true}))
		s.wipe(kept)
		s.want(s.phones(), "kept wipe-confirmed")
		s.change(api.UndoOffboarding.Do(Ctx(), s.hq.API(), plzenUser))
		s.want(s.phones(), "kept active", "lost wipe-confirmed")
		s.change(api.OffboardUser.Do(Ctx(), s.hq.API(), apitypes.Offboarding{Address: plzenUser, WipePhones: true}))
		s.change(api.DeleteUser.Do(Ctx(), s.hq.API(), plzenUser))
		s.wipe(kept)
		s.wipe(lost)
	})
}

func TestPhonesPassTheGateAndTheLimits(t *testing.T) {
	runPhones(t, func(s phoneStory) {
		p := s.newPhone("A1", "16.1")
		inbox := p.Open("Inbox")
		s.checkBadPhoneRequests(p)

		s.must(p.Provision())
		s.set(apitypes.SettingsChange{PhoneScreenLock: new(true)})
		offer := p.Do(phonetest.Policy, "")
		s.want(offer, "<DevicePasswordEnabled>1")
		s.want(p.Do(phonetest.Policy, "<PolicyKey>"+offer.Text("Policies", "Policy", "PolicyKey")+"</><Status>3</>"), "<Status>139")
		refusal, err := p.Send(phonetest.Parse(s.t, "<Search:Search/>"))
		s.must(err)
		s.want(refusal, "<Status>143")

		for i := range 19 {
			s.must(s.newPhone(fmt.Sprint("B", i), "14.0").Provision())
		}
		s.wantError(s.newPhone("C", "14.0").Provision(), "177")
		s.set(apitypes.SettingsChange{PhoneScreenLock: new(false)})
		s.wantError(s.newPhone("C", "14.0").SyncFolders(), "status 177")
		s.order("B0", apitypes.RemovePhone)
		s.must(s.newPhone("C", "14.0").Provision())

		app, err := api.CreateAppPassword.Call(Ctx(), s.hq.API(), apitypes.AppPasswordRequest{Address: plzenUser, Name: "phone"})
		s.change(err)
		p.Password = app.Password
		revocation := apitypes.AppPasswordRevocation{Address: plzenUser, All: true}
		s.pingDuring(p, func() { s.change(api.RevokeAppPassword.Do(Ctx(), s.hq.API(), revocation)) }, p.Open("Inbox"))
		s.wantError(p.Sync(inbox), "HTTP status 401")
		p.Password = testPassword
		history, err := api.SearchSignIns.Call(Ctx(), s.hq.API(), apitypes.SignInSearch{Protocol: "activesync"})
		s.must(err)
		s.want(history, "app-password", "192.0.2.1")

		s.plzen.Kill()
		s.wantError(p.SyncFolders(), "HTTP status 503")
		s.plzen.Start()
		s.w.Until("the home is back", 2*time.Minute, func() bool { return s.w.isHealthy() && p.SyncAll() == nil })
		forgotten, err := p.Post("Ping", nil)
		s.must(err)
		s.want(string(forgotten), "\x033\x00")

		for protocol, user := range map[string]string{"imap": "hq", "dav": "praha", "activesync": "plzen"} {
			denied := s.hq.newPhone(user+"@"+Domain, "A1", "16.1")
			rule := apitypes.NewAccessRule{Action: apitypes.AccessDeny,
				When: apitypes.AccessConditions{Protocols: []string{protocol}, Users: []string{denied.User}}}
			s.pingDuring(denied, func() { s.change(api.AddAccessRule.Do(Ctx(), s.hq.API(), rule)) }, denied.Open("Trash"))
			s.wantError(denied.SyncFolders(), "HTTP status 403")
		}
	})
}

func (s phoneStory) checkBadPhoneRequests(p *phonetest.Phone) {
	response, err := p.Post("Sync", []byte("\x03\x01\x6a\x00"+strings.Repeat("\x45", 1000)))
	s.must(err)
	s.want(string(response), "102")
	_, err = p.Post("ValidateCert", nil)
	s.wantError(err, "HTTP status 501")
	s.wantError(s.newPhone("a/b", "16.1").SyncFolders(), "HTTP status 400")
	s.wantError(s.newPhone("A1", "12.1").SyncFolders(), "HTTP status 400")
	tooLong, err := p.Ping(3540, p.Folder("Inbox"))
	s.must(err)
	s.want(tooLong, "<Status>5</><HeartbeatInterval>1800")
	for request, status := range map[string]string{
		"<AirSync:Sync/>": "13", "<FolderHierarchy:FolderCreate/>": "9", "<ComposeMail:SmartReply/>": "103", "<Search:Search/>": "2",
		"<Find:Find/>": "2", "<Move:MoveItems><Move/></>": "103", "<MeetingResponse:MeetingResponse><Request/></>": "2",
		fmt.Sprintf(fetch, "<Search:LongId>x</>"): "6", fmt.Sprintf(fetch, "<AirSyncBase:FileReference>1-1-7:1</>"): "15",
		"<ComposeMail:SendMail><ClientId>1</><Mime>x</></>": "120",
	} {
		s.want(p.Do("%s", request), "<Status>"+status+"<")
	}
	p.Add(p.Open("Calendar"), "<Subject>no start</>")
	s.want(p.Open("Calendar").Last, "<Status>6")
}

// All clients have one address, from which hq accepts 50 connections that it has not authenticated.
func TestPhonesThatWaitThroughAnOfficeLeaveRoomForBrowsers(t *testing.T) {
	runPhones(t, func(s phoneStory) {
		s.change(s.w.addUser("hq", "olga", "plzen"))
		var waiting sync.WaitGroup
		for i := range 54 {
			p := s.hq.newPhone([]string{"plzen", "praha", "olga"}[i%3]+"@"+Domain, fmt.Sprint("P", i), "16.1")
			trash := p.Open("Trash")
			waiting.Go(func() {
				began := time.Now()
				if _, err := p.Ping(120, trash); err != nil || time.Since(began) < 2*time.Minute {
					s.t.Errorf("Ping ended after %v: %v", time.Since(began), err)
				}
			})
		}
		s.hq.openWebmail(s.t, "hq").expect("/webmail", "Inbox")
		waiting.Wait()
	})
}
