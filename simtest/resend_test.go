package simtest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/calendars"
)

// TestARelayResendsWhatTheReplicaLacked has the branch-only office praha relay mail to plzen, first
// while the replicas at hq are current and then while hq is cut off. Then plzen loses its disk, and
// praha is off during the failover.
func TestARelayResendsWhatTheReplicaLacked(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		at := func(local string) string { return local + "@" + Domain }
		hq, plzen, praha := w.Office("hq"), w.Office("plzen"), w.Office("praha")
		private := "private@" + outsideDomain
		must(w.addUser("hq", "forwarder", "plzen"))
		w.Until("all offices agree", time.Minute, w.Equal)
		must(api.ChangeMailRules.Do(Ctx(), hq.API(),
			apitypes.MailRulesChange{Address: at("forwarder"), ForwardTo: &private, KeepCopy: new(false)}))
		must(api.ChangeReplicas.Do(Ctx(), hq.API(), apitypes.ReplicasChange{On: true}))
		w.Until("all offices agree", time.Minute, w.Equal)
		submit := func(to, subject string) {
			t.Helper()
			c, err := w.smtp("praha", 587, at("praha"), testPassword)
			must(err)
			defer c.close()
			if codes, err := c.send(at("praha"), []string{at(to)}, text(at("praha"), at(to), subject)); err != nil || slices.Max(codes) != 250 {
				t.Fatal(codes, err)
			}
		}
		count := func(office, user, part string) (n int) {
			for subject, copies := range bySubject(t, w, office, user, "INBOX") {
				if strings.Contains(subject, part) {
					n += len(copies)
				}
			}
			return n
		}
		guest, sender, start := hq.mailbox(at("plzen")), hq.mailbox(at("praha")), hq.now().AddDate(0, 0, 3)
		hasMeeting := func(o *Office, uid string) (found bool) {
			must(o.process().node.Calendars().Objects(guest, calendars.DefaultCalendar, func(x *calendars.Object) bool {
				found = x.UID == uid && !strings.Contains(string(x.Data), "STATUS:CANCELLED")
				return !found
			}))
			return found
		}
		cancel := func(uid string) {
			_, err := praha.process().node.Calendars().Write(Ctx(),
				calendars.Write{Mailbox: sender, Collection: calendars.DefaultCalendar, Name: uid})
			must(err)
		}

		submit("plzen", "replicated")
		submit("forwarder", "forwarded")
		w.Until("the forward has left", time.Minute, func() bool { return len(w.Outside.acceptances(delivery{"forwarded", private})) == 1 })
		// A repeated delivery would now leave a copy.
		must(api.ChangeMailRules.Do(Ctx(), hq.API(), apitypes.MailRulesChange{Address: at("forwarder"), KeepCopy: new(true)}))
		w.Until("the replicas are current", 5*time.Minute, func() bool {
			r, err := api.Replicas.Call(Ctx(), hq.API())
			return err == nil && slices.ContainsFunc(r.Offices, func(s apitypes.ReplicaStatus) bool {
				return s.Office == "plzen" && s.State == apitypes.ReplicasReplicating && s.LagSeconds == 0
			})
		})
		time.Sleep(10 * time.Second)

		w.Cut("hq").FromAll()
		submit("plzen", "missing")
		submit("plzen", "salaries")
		praha.books("kept", at("plzen"), start)
		praha.books("dropped", at("plzen"), start.Add(2*time.Hour))
		w.Until("plzen has the mail", time.Minute, func() bool {
			return count("plzen", "plzen", "salaries") == 1 && hasMeeting(plzen, "kept") && hasMeeting(plzen, "dropped")
		})
		_, err := praha.recalls().Recall(Ctx(), sender, "salaries@client")
		must(err)
		w.Until("the message is recalled", time.Minute, func() bool { return count("plzen", "plzen", "recalled") == 1 })
		time.Sleep(time.Second)
		w.Burn("plzen")
		cancel("dropped")
		submit("plzen", "queued")
		time.Sleep(10 * time.Second)
		praha.Kill()
		w.HealAll()
		w.Until("plzen is failed over", 5*time.Minute, func() bool {
			return api.FailOver.Do(Ctx(), hq.API(), apitypes.FailoverRequest{Office: "plzen", Promote: true}) == nil
		})
		if n := count("hq", "plzen", "missing"); n != 0 {
			t.Fatal("the replica has the message that it should lack")
		}

		praha.Start()
		w.Until("the queued message has arrived", 5*time.Minute, func() bool { return count("hq", "plzen", "queued") == 1 })
		time.Sleep(time.Minute)
		for subject, want := range map[string]int{"replicated": 1, "missing": 1, "queued": 1, "salaries": 0, "recalled": 1} {
			if got := count("hq", "plzen", subject); got != want {
				t.Errorf("the new home has %d messages about %q, want %d", got, subject, want)
			}
		}
		if kept, dropped := hasMeeting(hq, "kept"), hasMeeting(hq, "dropped"); !kept || dropped {
			t.Errorf("the new home has the meeting: %v, and the canceled meeting: %v", kept, dropped)
		}
		left, sent := len(bySubject(t, w, "hq", "forwarder", "INBOX")["forwarded"]), len(w.Outside.acceptances(delivery{"forwarded", private}))
		if left != 0 || sent != 1 {
			t.Errorf("the forwarded message left %d copies and was sent %d times, want 0 and 1", left, sent)
		}
	})
}

func TestMailAtAFailedOverGatewayLeavesThroughTheSurvivor(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		hq, plzen, customer := w.Office("hq"), w.Office("plzen"), "customer@"+outsideDomain
		if err := api.ChangeReplicas.Do(Ctx(), hq.API(), apitypes.ReplicasChange{On: true}); err != nil {
			t.Fatal(err)
		}
		w.Outside.Shut()
		w.submitOutside("plzen", customer, "offer")
		time.Sleep(time.Minute) // hq takes the message, and its replicas are copied
		w.Burn("hq")
		w.Outside.Open()
		time.Sleep(6 * time.Minute) // the queue looks for lost gateways every 5 minutes
		if len(w.Outside.acceptances(delivery{"offer", customer})) != 0 {
			t.Fatal("the message has left before the failover")
		}
		if err := api.FailOver.Do(Ctx(), plzen.API(), apitypes.FailoverRequest{Office: "hq", Promote: true}); err != nil {
			t.Fatal(err)
		}
		w.Until("the message has left", time.Minute, func() bool { return len(w.Outside.acceptances(delivery{"offer", customer})) == 1 })
	})
}
