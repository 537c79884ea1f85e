package simtest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// damageStory is a company whose user plzen has numbered messages. They have the same size, and most the same date.
type damageStory struct {
	*pointStory
	subjects []string
}

const damagedUser = "plzen@" + Domain

// runDamage gives plzen 20 messages, and replicas at an office unless that is "".
func runDamage(t *testing.T, replicasAt string, f func(s *damageStory, w *World)) {
	runMesh(t, three, func(t *testing.T, w *World) {
		s := &damageStory{pointStory: &pointStory{lifecycle: &lifecycle{t: t, w: w}}}
		for i := range 20 {
			s.subjects = append(s.subjects, fmt.Sprint("old ", 10+i))
			s.must(w.Submit("hq", "somebody@example.net", damagedUser, s.subjects[i]))
			if i == 9 {
				time.Sleep(time.Second)
				s.writeContact("plzen", damagedUser, "c1", "Petr")
			}
			time.Sleep(20 * time.Millisecond) // each gets its own sectors
		}
		if s.awaitMail("plzen"); replicasAt != "" {
			w.replicate(t, "plzen", replicasAt)
		}
		time.Sleep(10 * time.Second)
		f(s, w)
	})
}

func (s *damageStory) damage(office, subject string) { s.w.Damage(office, "The body of "+subject, 4) }

// hasMail reports whether the INBOX at an office has each message once and intact.
func (s *damageStory) hasMail(office string) bool {
	box, err := s.w.open(viewKey{"plzen", office}, true, nil)
	if err != nil {
		return false
	}
	var subjects []string
	for _, m := range box.Messages {
		if m.Whole && strings.HasPrefix(m.Subject, "old ") {
			subjects = append(subjects, m.Subject)
		}
	}
	slices.Sort(subjects)
	return slices.Equal(subjects, s.subjects)
}

func (s *damageStory) awaitMail(office string) {
	s.t.Helper()
	s.w.Until("all mail is intact at "+office, 90*time.Second, func() bool { time.Sleep(time.Second); return s.hasMail(office) })
}

// fetchFails reads all mail at the home, which must report an error.
func (s *damageStory) fetchFails() {
	s.t.Helper()
	if s.hasMail("plzen") {
		s.t.Fatal("the damaged message is readable")
	}
}

func (s *damageStory) awaitAlert(office, name, text string) {
	s.t.Helper()
	s.w.Until(name+" names "+text, 90*time.Second, func() bool { return strings.Contains(s.w.Office(office).condition(name), text) })
}

func (s *damageStory) place(at string) {
	s.must(api.PlaceReplicas.Do(Ctx(), s.w.Office("hq").API(), apitypes.ReplicaPlacement{Office: "plzen", At: at}))
}

func (s *damageStory) status() apitypes.ReplicaStatus {
	list, err := api.Replicas.Call(Ctx(), s.w.Office("hq").API())
	s.must(err)
	return list.Offices[slices.IndexFunc(list.Offices, func(x apitypes.ReplicaStatus) bool { return x.Office == "plzen" })]
}

func (s *damageStory) drill() string {
	s.must(api.VerifyOfficeReplicas.Do(Ctx(), s.w.Office("plzen").API(), api.None{}))
	time.Sleep(20 * time.Second)
	return strings.Join(s.status().Drill.Describe(), " ")
}

func (s *damageStory) move(to string) apitypes.Move {
	s.must(api.MoveMailbox.Do(Ctx(), s.w.Office("hq").API(), apitypes.MoveRequest{User: damagedUser, To: to}))
	s.w.Until("the move ends", time.Minute, func() bool { m := s.w.lastMove(s.t, "plzen"); return m.IsFinished() })
	return s.w.lastMove(s.t, "plzen")
}

func (s *damageStory) failOver() {
	s.w.Until("plzen is failed over", 2*time.Minute, func() bool {
		time.Sleep(5 * time.Second)
		return api.FailOver.Do(Ctx(), s.w.Office("hq").API(), apitypes.FailoverRequest{Office: "plzen"}) == nil
	})
}

func TestDamageSurvivesAChangeOfPlace(t *testing.T) {
	runDamage(t, "praha", func(s *damageStory, w *World) {
		// The only intact copy is out of reach at first, and the home restarts meanwhile.
		w.Stop("praha")
		s.damage("plzen", "old 13")
		s.place("hq")
		s.awaitAlert("plzen", alerts.MailDamaged, damagedUser+" (INBOX, ")
		if st := s.status(); !slices.Contains(st.Incomplete, damagedUser) {
			t.Errorf("the replica counts as complete: %s", st.Summary)
		}
		w.Stop("plzen")
		w.Start("plzen")
		s.awaitAlert("plzen", alerts.MailDamaged, damagedUser)
		w.Start("praha")
		s.awaitAlert("plzen", alerts.MailRepaired, damagedUser)
		w.Until("praha drops its replica", 2*time.Minute, func() bool { return !w.holdsReplica(t, "praha", 4000) })
		w.waitForCurrentReplicas(t, "plzen")
		w.Burn("plzen")
		s.failOver()
		s.awaitMail("hq")
	})
}

func TestDamageIsFoundBeforeAReplicaIsDropped(t *testing.T) {
	runDamage(t, "hq", func(s *damageStory, w *World) {
		s.damage("plzen", "old 13")
		s.must(api.ChangeReplicas.Do(Ctx(), w.Office("hq").API(), apitypes.ReplicasChange{}))
		w.Until("hq drops its replicas", 2*time.Minute, func() bool { return len(w.replicaReport(t, "hq").Stored) == 0 })
		s.awaitMail("plzen")
	})
}

func TestDamagedRecordsReturnAfterARebuild(t *testing.T) {
	for name, first := range map[string]string{"middle": "old 17", "newest": "old 27"} {
		t.Run(name, func(t *testing.T) {
			runDamage(t, "hq", func(s *damageStory, w *World) {
				before, err := w.Open("plzen", false)
				s.must(err)
				for range 20 { // append later records to the log
					w.mail("plzen", "praha", "other", 1)
				}
				time.Sleep(5 * time.Second)
				w.Stop("plzen")
				w.Damage("plzen", "FN:Petr", 4)
				w.Damage("plzen", "The body of "+first, 12<<10)
				w.DropIndex("plzen")
				w.Start("plzen")
				s.awaitAlert("plzen", alerts.MailLost, "index")
				if report := s.drill(); !strings.Contains(report, "restored: "+damagedUser) || !strings.Contains(report, "passed") {
					t.Errorf("the drill reports: %s", report)
				}
				after, err := w.Open("plzen", false)
				s.must(err)
				for _, m := range after.Messages {
					isSame := func(x Message) bool { return x.UID == m.UID && x.Subject == m.Subject }
					if m.UID < before.UIDNext && !slices.ContainsFunc(before.Messages, isSame) {
						t.Errorf("UID %d was used again for %q", m.UID, m.Subject)
					}
				}
				w.Stop("plzen") // a second rebuild adds nothing twice
				w.DropIndex("plzen")
				w.Start("plzen")
				s.awaitMail("plzen")
				w.waitForCurrentReplicas(t, "plzen")
				w.Burn("plzen")
				s.failOver()
				s.awaitMail("hq")
				s.wantContacts("hq", damagedUser, "default: Petr")
			})
		})
	}
}

func TestDamageIsRepairedWhereverItIsFound(t *testing.T) {
	runDamage(t, "hq", func(s *damageStory, w *World) {
		s.damage("plzen", "old 11")
		s.fetchFails()
		if time.Sleep(time.Second); !s.hasMail("plzen") || !strings.Contains(w.Office("plzen").condition(alerts.MailRepaired), damagedUser) {
			t.Fatal("a second after the FETCH, the message is not repaired and reported")
		}
		s.drill()

		s.damage("plzen", "old 12")
		if report := s.drill(); !strings.Contains(report, "restored: "+damagedUser+" (INBOX, ") || !s.hasMail("plzen") {
			t.Errorf("the drill reports: %s", report)
		}

		// The replica must move the right one of the messages with that date and size.
		s.damage("plzen", "old 15")
		c, err := w.LogInAs("plzen", "plzen", testPassword)
		s.must(err)
		for _, folders := range [][2]string{{"INBOX", "Archive"}, {"Archive", "INBOX"}} {
			_, err = c.Select(folders[0], nil).Wait()
			s.must(err)
			_, err = c.Move(imap.SeqSet{{Start: 1}}, folders[1]).Wait()
			s.must(err)
			time.Sleep(5 * time.Second)
		}
		c.Close()
		s.awaitMail("plzen")

		s.damage("plzen", "old 16")
		if m := s.move("praha"); m.State != apitypes.MoveDone {
			t.Errorf("the move ended with %+v", m)
		}
		s.awaitMail("praha")
	})
}

func TestDamagedSharedBodyIsRepairedForEveryHolder(t *testing.T) {
	runDamage(t, "hq", func(s *damageStory, w *World) {
		s.must(w.addUser("hq", "anna", "plzen"))
		w.Until("all offices know anna", time.Minute, w.Equal)
		c, err := w.smtp("plzen", 25, "", "")
		s.must(err)
		from := "somebody@example.net"
		_, err = c.send(from, []string{damagedUser, "anna@" + Domain}, attachmentText(from, damagedUser, "large", 400<<10))
		c.close()
		s.must(err)
		time.Sleep(10 * time.Second)
		s.damage("plzen", "large")
		w.Open("plzen", true) // it fails
		s.awaitAlert("plzen", alerts.MailRepaired, "anna@"+Domain+" and "+damagedUser)
		if _, err := w.open(viewKey{"anna", "plzen"}, true, nil); err != nil {
			t.Error(err)
		}
	})
}

func TestDamageWithoutACopyIsReportedAndCanBeEnded(t *testing.T) {
	runDamage(t, "", func(s *damageStory, w *World) {
		plzen := w.Office("plzen")
		s.damage("plzen", "old 13")
		s.must(api.ChangeBackup.Do(Ctx(), w.Office("hq").API(), apitypes.BackupChange{To: "hq"}))
		w.Until("all offices have the settings", time.Minute, w.Equal)
		s.backUp()
		s.awaitAlert("plzen", alerts.MailLost, damagedUser)
		if next := plzen.says(alerts.MailLost).NextStep; !strings.Contains(next, "posthouse restore plzen --user") {
			t.Errorf("the next step is %q", next)
		}
		if m := s.move("hq"); m.State != apitypes.MoveFailed || !strings.Contains(m.Error, damagedUser+" (INBOX, ") {
			t.Errorf("the move ended with %+v", m)
		}
		s.must(api.AcknowledgeAlerts.Do(Ctx(), plzen.API(), apitypes.AlertAcknowledgment{}))
		w.Stop("plzen")
		w.Start("plzen")
		time.Sleep(30 * time.Second)
		s.fetchFails()
		if time.Sleep(time.Second); plzen.has(alerts.MailLost) {
			t.Error("the acknowledged alert is back")
		}
	})
}

func TestDamagedMessageGivesWayToItsRestoredCopy(t *testing.T) {
	runDamage(t, "", func(s *damageStory, w *World) {
		b, err := api.ChangeBackup.Call(Ctx(), w.Office("hq").API(), apitypes.BackupChange{To: "hq"})
		s.must(err)
		w.Until("all offices have the settings", time.Minute, w.Equal)
		s.backUp()
		s.damage("plzen", "old 13")
		s.fetchFails()
		s.awaitAlert("plzen", alerts.MailLost, damagedUser)
		s.must(api.Restore.Do(Ctx(), w.Office("plzen").API(), apitypes.RestoreRequest{Office: "plzen", Key: b.Key, User: damagedUser}))
		w.Until("the alert ends", 3*time.Minute, func() bool { return !w.Office("plzen").has(alerts.MailLost) })
		s.awaitMail("plzen")
	})
}

func TestDamagedReplicaDoesNotReplaceAnIntactMailbox(t *testing.T) {
	runDamage(t, "hq", func(s *damageStory, w *World) {
		s.damage("hq", "old 13")
		if m := s.move("hq"); m.State != apitypes.MoveFailed || !strings.Contains(m.Error, "replica of this mailbox is damaged") {
			t.Errorf("the move ended with %+v", m)
		}
		s.awaitAlert("hq", alerts.ReplicaDamaged, damagedUser)
		s.drill()
		w.Until("the drill has repaired it", 2*time.Minute, func() bool { return !w.Office("hq").has(alerts.ReplicaDamaged) })

		// After a failover, the former home has the only intact copy.
		w.Stop("plzen")
		s.damage("hq", "old 14")
		s.failOver()
		w.Start("plzen")
		s.awaitAlert("hq", alerts.MailRepaired, damagedUser)
		s.awaitMail("hq")
	})
}

func (s *damageStory) setCandidate(office string, isCandidate bool) {
	s.must(api.ChangeNode.Do(Ctx(), s.w.Office("hq").API(), apitypes.NodeChange{Name: office, Candidate: &isCandidate}))
}

func (s *damageStory) awaitNoReplicas(office string) {
	s.t.Helper()
	s.w.Until(office+" drops its replicas", 3*time.Minute, func() bool {
		return len(s.w.replicaReport(s.t, office).Stored) == 0 && !s.w.Office(office).has(alerts.ReplicaKept)
	})
}

func TestBranchOnlyOfficeKeepsAReplicaUntilTheMailboxIsIntact(t *testing.T) {
	runDamage(t, "praha", func(s *damageStory, w *World) {
		w.Stop("plzen")
		s.damage("plzen", "old 13")
		s.setCandidate("praha", false)
		s.awaitAlert("praha", alerts.ReplicaKept, damagedUser)
		if c := w.Office("praha").says(alerts.ReplicaKept); c.SeverityName != "warning" {
			t.Errorf("the alert is %+v", c)
		}
		w.Start("plzen")
		s.awaitNoReplicas("praha")
		s.awaitMail("plzen")
	})
}

func TestIncompleteReplicaIsKeptUntilTheMailboxIsIntact(t *testing.T) {
	runDamage(t, "", func(s *damageStory, w *World) {
		hq := w.Office("hq").API()
		c, err := w.smtp("plzen", 25, "", "")
		s.must(err)
		for i := range 12 {
			const from = "somebody@example.net"
			_, err = c.send(from, []string{damagedUser}, attachmentText(from, damagedUser, fmt.Sprint("large ", i), (400+i)<<10))
			s.must(err)
		}
		c.close()
		s.must(api.ChangeNode.Do(Ctx(), hq, apitypes.NodeChange{Name: "plzen", CopyLimit: new("100kbit")}))
		w.Until("all offices have the limit", time.Minute, w.Equal)
		s.must(api.ChangeReplicas.Do(Ctx(), hq, apitypes.ReplicasChange{On: true}))
		s.place("praha")
		w.Until("praha has a part of the mailbox", 5*time.Minute, func() bool {
			time.Sleep(time.Second)
			return slices.ContainsFunc(w.replicaReport(t, "praha").Stored, func(x apitypes.StoredReplica) bool {
				return !x.IsComplete && x.Bytes > 4000
			})
		})
		w.Stop("plzen")
		s.damage("plzen", "old 13")
		s.must(api.ChangeReplicas.Do(Ctx(), hq, apitypes.ReplicasChange{}))
		s.awaitAlert("praha", alerts.ReplicaKept, damagedUser)
		w.Start("plzen")
		s.awaitNoReplicas("praha")
		s.awaitMail("plzen")
	})
}

// endOldMailbox checks that plzen names the damaged message of its old mailbox, and deletes that only when told to.
func (s *damageStory) endOldMailbox() {
	s.t.Helper()
	plzen := s.w.Office("plzen")
	s.awaitAlert("plzen", alerts.MailLost, "damaged messages: "+damagedUser+" (INBOX, ")
	if time.Sleep(2 * time.Minute); plzen.has(alerts.MoveIncomplete) || !plzen.has(alerts.MailLost) {
		s.t.Errorf("the alerts are %+v", plzen.Status().Conditions)
	}
	s.w.Stop("plzen") // the alert returns only if the mailbox was kept
	s.w.Start("plzen")
	s.awaitAlert("plzen", alerts.MailLost, damagedUser)
	s.must(api.AcknowledgeAlerts.Do(Ctx(), s.w.Office("hq").API(), apitypes.AlertAcknowledgment{Office: "plzen"}))
	time.Sleep(10 * time.Second)
	if plzen.has(alerts.MailLost) || plzen.has(alerts.MoveIncomplete) {
		s.t.Errorf("after the acknowledgment, the alerts are %+v", plzen.Status().Conditions)
	}
	s.must(api.MoveMailbox.Do(Ctx(), s.w.Office("hq").API(), apitypes.MoveRequest{User: damagedUser, To: "plzen"}))
	s.w.Until("the move back, which an old mailbox prevents", time.Minute, func() bool {
		return s.w.lastMove(s.t, "hq").State == apitypes.MoveDone
	})
}

func TestHandoverWithADamagedMessageCanBeEnded(t *testing.T) {
	runDamage(t, "hq", func(s *damageStory, w *World) {
		w.Cut("plzen").FromAll()
		s.failOver()
		for _, subject := range []string{"old 30", "old 31", "old 32"} {
			s.must(w.Submit("plzen", "somebody@example.net", damagedUser, subject))
			time.Sleep(time.Second)
		}
		s.damage("plzen", "old 31")
		w.HealAll()
		s.endOldMailbox()
		s.subjects = append(s.subjects, "old 30", "old 32")
		s.awaitMail("plzen")
	})
}

func TestOldMailboxWithADamagedMessageCanBeEnded(t *testing.T) {
	runDamage(t, "", func(s *damageStory, w *World) {
		hq := w.Office("hq").API()
		w.Stop("plzen")
		s.damage("plzen", "old 13")
		s.must(api.RevokeNode.Do(Ctx(), hq, "plzen"))
		s.must(api.ChangeUser.Do(Ctx(), hq, apitypes.UserChange{Address: damagedUser, Home: new("hq")}))
		w.Start("plzen")
		time.Sleep(time.Minute) // plzen learns that it was revoked
		w.join(t, "plzen", apitypes.JoinRequest{Target: w.token, At: w.joinAddress("hq")})
		s.endOldMailbox()
		if n := w.messageCount("plzen", "plzen", "From plzen"); n != len(s.subjects)-1 {
			t.Errorf("%d messages were transferred", n)
		}
	})
}
