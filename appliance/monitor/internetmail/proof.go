package internetmail

import (
	"context"
	"fmt"
	"io"
	"net"
	"regexp"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/hostname"
	"posthouse/appliance/core/laststatus"
	"posthouse/appliance/mailflow/routing"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/queue"
)

// lookupTimeout leaves the rest of officeTimeout for queuing the message.
const lookupTimeout = 3 * time.Second

var (
	lastTest = laststatus.Key[*apitypes.InternetTest]("internet.test")
	// replyAddress matches the Reply-To of a test message. Bounces and automatic replies go to the envelope sender instead.
	replyAddress = regexp.MustCompile(`(?i)^postmaster\+test-([0-9a-f]{8})@`)
)

// replyCode returns the code of the test that a message for these recipients answers, or "".
func replyCode(recipients []string) string {
	for _, address := range recipients {
		if match := replyAddress.FindStringSubmatch(address); match != nil {
			return strings.ToLower(match[1])
		}
	}
	return ""
}

// sendTest implements api.TestInternet.
func (s *Service) sendTest(ctx context.Context, r apitypes.InternetTestRequest) (test apitypes.InternetTest, _ error) {
	x, err := s.office(r.Office)
	if err != nil {
		return test, err
	}
	if x.ID != s.h.Offices.Self() {
		return callOffice(ctx, s.h, x, api.TestInternet, apitypes.InternetTestRequest{To: r.To})
	}

	to, err := mesh.ParseAddress(strings.TrimSpace(r.To))
	if err != nil || !hostname.IsValid(mesh.DomainKey(to.Domain)) || !s.isExternal(to.String()) {
		return test, apitypes.Errorf(apitypes.Usage, "internet.recipient", "Enter an address outside the company, such as your private one.")
	}
	replyDomain, err := s.replyDomain(ctx, x)
	if err != nil {
		return test, err
	}

	var id transport.MessageID
	if _, err := io.ReadFull(s.h.Env.Random, id[:]); err != nil {
		return test, err
	}
	test = apitypes.InternetTest{
		ID:      id.String(),
		To:      to.String(),
		ReplyTo: fmt.Sprintf("postmaster+test-%x@%s", id[:4], replyDomain),
		State:   apitypes.DeliveryInProgress,
		At:      s.h.Now(),
	}
	s.setTest(&test) // first, because the delivery may end before the call returns

	l := s.h.Company.Language()
	subject := l.T("Test message from %s", s.h.Company.Name())
	text := l.T("Your mail server can send to the Internet. Reply to this message to show that it can also receive.")
	if err := s.d.Mailer.WriteForReply(ctx, id, test.To, test.ReplyTo, subject, text+"\n"); err != nil {
		s.setTest(nil)
		return test, apitypes.Errorf(apitypes.Unavailable, "internet.refused", "The test message was not sent: %v.", err)
	}

	s.requestChecks(mesh.DomainKey(to.Domain), true) // they explain a message that does not leave
	return test, s.h.Company.RecordAudit(ctx, fmt.Sprintf("Sent a test message to %s", test.To))
}

// replyDomain returns the company's domain if its MX record leads to an office. Before that, it returns an office's host name,
// which receives mail by its address record alone (RFC 5321 section 5.1).
func (s *Service) replyDomain(ctx context.Context, self *domain.Node) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	company := mesh.DomainKey(s.h.Company.Name())
	records, _ := s.h.Env.PublicResolver.LookupMX(ctx, company) // without an answer, the host name serves
	slices.SortStableFunc(records, func(a, b *net.MX) int { return int(a.Pref) - int(b.Pref) })
	if len(records) > 0 && routing.IsOfficeHost(s.state, strings.TrimSuffix(records[0].Host, ".")) {
		return company, nil
	}

	offices := s.state.Members()
	slices.SortStableFunc(offices, func(a, b *domain.Node) int { return b.Priority - a.Priority })
	offices = slices.Insert(offices, 0, self)
	offices = slices.DeleteFunc(offices, func(x *domain.Node) bool { return !x.MX || !hostname.IsValid(x.Host) })
	if len(offices) == 0 {
		return company, nil // the company may collect its mail from a provider
	}

	relay := slices.IndexFunc(offices, func(x *domain.Node) bool { return s.state.IsRelay(x.ID) })
	receiver := offices[max(relay, 0)]
	return mesh.DomainKey(receiver.Host), nil
}

func (s *Service) setTest(test *apitypes.InternetTest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	lastTest.Set(s.h.LastStatus, test)
}

// followTest stores the result of a delivery if it concerns the test message.
func (s *Service) followTest(e queue.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	test := lastTest.Get(s.h.LastStatus)
	if test == nil || test.ID != e.ID.String() {
		return
	}

	switch e.What {
	case transport.Relayed.String():
		test.State = apitypes.DeliveryDelivered
	case transport.Deferred.String():
		test.State = apitypes.DeliveryQueued
	case transport.Failed.String(), "undeliverable", "deleted":
		test.State = apitypes.DeliveryFailed
	default:
		return
	}
	test.At = s.h.Now()
	test.Server = e.Result.By
	test.Response = e.Result.Text
	lastTest.Set(s.h.LastStatus, test)
}

// currentTest returns this office's last test, with the reply if any office has received it, or nil.
func (s *Service) currentTest() *apitypes.InternetTest {
	all := s.officeEvidence()

	s.mu.Lock()
	defer s.mu.Unlock()
	test := lastTest.Get(s.h.LastStatus)
	if test == nil {
		return nil
	}

	code := replyCode([]string{test.ReplyTo})
	if i := slices.IndexFunc(all, func(e evidence) bool { return e.ReplyCode == code }); i >= 0 {
		test.RepliedAt = all[i].RepliedAt
		lastTest.Set(s.h.LastStatus, test)
	}
	return test
}
