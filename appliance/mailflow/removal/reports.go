package removal

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"slices"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/mesh/publish"
)

// reportPieces hold the messages that an office's users have reported as phishing, by mailbox and content, as JSON.
var reportPieces = setting.Publication{Name: "phishing-reports", IsForCandidates: true}

const (
	reportLifetime = 14 * day
	// maxReportsPerDay keeps one user from flooding the administrators with alerts.
	maxReportsPerDay = 20
)

type report struct {
	At       time.Time      `json:"at"`
	Mailbox  mesh.MailboxID `json:"mailbox"`
	Sender   string         `json:"sender"`
	Subject  string         `json:"subject"`
	Received time.Time      `json:"received"`
	Content  string         `json:"content"`
	// Originals are the contents of the messages that it may be a copy of.
	Originals []string `json:"originals,omitempty"`
	// Authors are the senders that it may have had before a list replaced From.
	Authors []string `json:"authors,omitempty"`
}

func (r *report) isCoveredBy(active orders) bool {
	return slices.ContainsFunc(active, func(o order) bool {
		isOrdersSender := func(sender string) bool { return isSameAddress(sender, o.Sender) }
		isAnothersPost := len(r.Authors) > 0 && !isOrdersSender(r.Sender) && !slices.ContainsFunc(r.Authors, isOrdersSender)
		return !isAnothersPost && r.Received.Unix() >= o.Since && o.names(r.Content, r.Originals)
	})
}

// Report tells the administrators that the user of a mailbox takes a message for phishing. text is the whole message. If the user
// has reached the daily limit, the error is an *apitypes.Error.
func (s *Service) Report(ctx context.Context, by mesh.MailboxID, received time.Time, text io.Reader) error {
	earlier, err := s.reportsAt(s.h.Offices.Self())
	if err != nil {
		return err
	}
	today := slices.DeleteFunc(earlier, func(r report) bool { return r.Mailbox != by || s.h.Now().Sub(r.At) >= day })
	if len(today) >= maxReportsPerDay {
		return apitypes.Errorf(apitypes.Conflict, "phishing.limit", "You can report at most %d messages a day.", maxReportsPerDay)
	}

	data, err := io.ReadAll(text)
	if err != nil {
		return err
	}
	structure, err := mime.Parse(bytes.NewReader(data), int64(len(data)))
	if err != nil {
		return err
	}
	h, err := readHeader(&structure.Envelope, bytes.NewReader(data), int64(len(data)))
	if err != nil {
		return err
	}
	contents, err := contentsOf(h, structure, bytes.NewReader(data), int64(len(data)))
	if err != nil {
		return err
	}

	r := report{
		At:        s.h.Now(),
		Mailbox:   by,
		Sender:    senderOf(mime.JoinNames(structure.Envelope.From)),
		Subject:   clip(structure.Envelope.Subject, maxSubjectRunes),
		Received:  received,
		Content:   contents[0],
		Originals: contents[1:],
	}
	for _, from := range h.authors[1:] {
		r.Authors = append(r.Authors, senderOf(mime.JoinNames(from)))
	}
	if err := s.publish(ctx, reportPieces.Name+"/"+by.String()+"/"+r.Content, r); err != nil {
		return err
	}
	sender := mime.QuoteName(r.Sender)
	s.h.Alerts.Set(alerts.Warningf(alerts.PhishingReported, r.Sender, "A user has reported mail from %s as phishing.", sender).
		WithNext("Review the report in the admin console. Then remove the message, or acknowledge this alert."))
	return nil
}

// reportsAt returns the reports that an office has published, except for expired ones.
func (s *Service) reportsAt(office mesh.NodeID) (all []report, err error) {
	err = s.h.Store.Publisher().Scan(office, reportPieces.Name+"/", func(_ string, x publish.Piece) error {
		var r report
		if json.Unmarshal(x.Data, &r) == nil && !s.isExpired(x) {
			r.Sender = normalSender(r.Sender)
			r.Subject = clip(r.Subject, maxSubjectRunes)
			all = append(all, r)
		}
		return nil
	})
	return all, err
}

func (s *Service) isExpired(x publish.Piece) bool { return s.h.TrustedNow().Sub(x.At) > reportLifetime }

// clearHandledAlerts ends the alert about each sender whose reported messages are all removed, or whose reports have expired.
func (s *Service) clearHandledAlerts(active orders) error {
	raised := s.h.Alerts.Conditions() // first, because a report is published before its alert is raised
	reports, err := s.reportsAt(s.h.Offices.Self())
	if err != nil {
		return err
	}
	for _, c := range raised {
		isOpen := func(r report) bool { return r.Sender == c.Subject && !r.isCoveredBy(active) }
		if c.Name == alerts.PhishingReported && !slices.ContainsFunc(reports, isOpen) {
			s.h.Alerts.Clear(c.Name, c.Subject)
		}
	}
	return nil
}

func (s *Service) expireReports(ctx context.Context) error {
	if err := s.unpublish(ctx, reportPieces, func(_ string, x publish.Piece) bool { return s.isExpired(x) }); err != nil {
		return err
	}
	return s.clearHandledAlerts(s.orders().active)
}
