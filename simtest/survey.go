package simtest

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/simtest/record"
)

// surveyWait is how long a survey waits for mail, responses and copies.
const surveyWait = 90 * time.Second

// survey is one round in which every running office tries each service that the company uses.
type survey struct {
	*player
	began    time.Time
	offices  []*Office // the members
	subjects sync.Map  // by office: the subject of its message to all offices, if it was accepted
	incoming string    // the subject of the message from the Internet, if an MX accepted it

	trialsMu sync.Mutex
	trials   []record.Trial
}

// survey records which services work at which office. A service that stops is no violation, unless a guarantee covers it.
func (x *player) survey() {
	w := x.w
	s := &survey{player: x, began: time.Now(), offices: w.members()}
	w.note("every office tries its services")
	var wg sync.WaitGroup
	wg.Go(s.sendFromInternet)
	for _, o := range s.offices {
		if p := o.process(); p != nil {
			wg.Go(func() { s.tryMail(o, p) })
			wg.Go(func() { s.tryCalendars(o, p) })
			wg.Go(func() { s.tryChange(o) })
			wg.Go(func() { s.tryCopies(o, p) })
		}
	}
	wg.Wait()
	for _, o := range s.offices {
		s.readMail(o)
	}
	w.keeper.Tried(s.began, s.trials)
}

func (s *survey) add(o *Office, service record.Service, peer string, works bool, detail string) {
	s.trialsMu.Lock()
	defer s.trialsMu.Unlock()
	s.trials = append(s.trials, record.Trial{Office: o.Name, Service: service, Peer: peer, Works: works, Detail: detail})
}

func (s *survey) wait() { time.Sleep(time.Until(s.began.Add(surveyWait))) }

// errorText returns the text of an error, or "".
func errorText(err error) string {
	if err != nil {
		return err.Error()
	}
	return ""
}

// send sends one message to the users of all offices and to further recipients. It returns the subject, or "" if the message was refused.
func (s *survey) send(m *Mail, more ...string) string {
	for _, o := range s.offices {
		more = append(more, o.Name)
	}
	if m.probe = true; m.To(more...) == 0 {
		return ""
	}
	return m.name + "-0"
}

// sendFromInternet tries the MX offices in turn, as an external server would.
func (s *survey) sendFromInternet() {
	for _, o := range candidates(s.offices) {
		s.w.mu.Lock()
		isCut := s.w.lines[[2]netip.Addr{outsideAddr, o.Addr}].cut || s.w.lines[[2]netip.Addr{o.Addr, outsideAddr}].cut
		s.w.mu.Unlock()
		if !isCut && s.incoming == "" {
			s.incoming = s.send(s.w.Send(1).From(o.Name))
		}
	}
}

func (s *survey) tryMail(o *Office, p *process) {
	external := "keep@" + outsideDomain
	subject := s.send(s.w.Send(1).By(o.Name), external)
	s.subjects.Store(o, subject)
	s.wait()
	s.add(o, record.InternetOut, "", len(s.w.Outside.acceptances(delivery{subject, external})) > 0, "")
	if s.w.company.Archive {
		found, err := api.SearchOfficeArchive.Call(Ctx(), p.api, apitypes.ArchiveSearch{Text: subject})
		s.add(o, record.Archive, "", slices.ContainsFunc(found, func(m apitypes.ArchivedMessage) bool { return m.Subject == subject }),
			errorText(err))
	}
}

// readMail records which of the survey's messages have reached an office's user.
func (s *survey) readMail(to *Office) {
	inbox, _ := s.w.Inbox(to.Name) // nothing reaches an office that is down
	if to.Up() {
		s.add(to, record.InternetIn, "", slices.Contains(inbox, s.incoming), "")
	}
	for _, from := range s.offices {
		if subject, ok := s.subjects.Load(from); ok && from == to {
			s.add(from, record.LocalMail, "", slices.Contains(inbox, subject.(string)), "")
		} else if ok {
			s.add(from, record.OfficeMail, to.Name, slices.Contains(inbox, subject.(string)), "")
		}
	}
}

func (s *survey) tryCalendars(o *Office, p *process) {
	w, requests := s.w, map[*Office]string{}
	for _, peer := range s.offices {
		if peer != o {
			s.checkFreeBusy(o, peer)
			answer, err := w.freeBusy(p.api, peer)
			detail := errorText(err)
			if err == nil && !answer.Reachable {
				detail = "as last known"
			}
			s.add(o, record.FreeBusy, peer.Name, err == nil, detail)
		}
		if w.company.Sites[peer.Name].Rooms > 0 {
			slot := contestedSlots + int(peer.surveyBookings.Add(1))*int(meetingLength/slotLength)
			requests[peer], _ = w.book(o, Room(peer.Name, 1), slot) // a failed request gets no response
		}
	}
	if len(requests) == 0 {
		return
	}
	s.wait()
	responses, err := w.roomResponses(o)
	for _, peer := range s.offices {
		if uid, ok := requests[peer]; ok {
			s.add(o, record.Bookings, peer.Name, responses[uid] == accepted, errorText(err))
		}
	}
}

// tryChange skips branch-only offices, which always refuse administration.
func (s *survey) tryChange(o *Office) {
	if !o.isBranchOnly {
		s.add(o, record.Changes, "", s.write(o, fmt.Sprintf("survey-%s-%d@%s", o.Name, s.began.UnixMilli(), Domain)), "")
	}
}

func (s *survey) tryCopies(o *Office, p *process) {
	w := s.w
	ctx, cancel := context.WithTimeout(Ctx(), surveyWait+20*time.Second)
	defer cancel()
	var backupErr error
	if w.company.Backups != "" {
		backupErr = api.BackUpNow.Do(ctx, p.api, apitypes.BackupRequest{})
	}
	s.wait()
	if w.company.Backups != "" {
		b, isDone := o.isBackedUp(s.began)
		isCopying := b.Running && b.Error == "" && slices.ContainsFunc(w.component(o), func(x *Office) bool { return x.Name == b.To })
		s.add(o, record.Backups, b.To, isDone || isCopying, errorText(backupErr))
	}
	if w.hasReplicas {
		list, err := api.Replicas.Call(ctx, p.api)
		for _, r := range list.Offices {
			if r.Office == o.Name {
				s.add(o, record.Replicas, r.At, r.State == apitypes.ReplicasReplicating && r.LagSeconds < int64(surveyWait.Seconds()/2), "")
			}
		}
		if err != nil {
			s.add(o, record.Replicas, "", false, err.Error())
		}
	}
}
