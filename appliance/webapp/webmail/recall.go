package webmail

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/mailflow/recall"
	"posthouse/appliance/users/sharing"
	"posthouse/appliance/webapp/outbox"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
)

// maxUnfoldedRecipients is the number of recipients with the same result that are named without a click.
const maxUnfoldedRecipients = 10

// maxClockSkew is how far in the future a mail client may date its copy of a sent message.
const maxClockSkew = 10 * time.Minute

// Recaller withdraws sent messages from colleagues. See recall.Service for the contract.
type Recaller interface {
	IsEnabled() bool
	Recall(ctx context.Context, sender mesh.MailboxID, messageID string) (recall.Result, error)
	Status(sender mesh.MailboxID, messageID string) (_ recall.Result, wasRequested bool, _ error)
	StatusFor(ctx context.Context, reader, writer, messageID string) (_ recall.Result, wasRequested bool, _ error)
}

// recallReport is the result of a recall, as the sent message shows it.
type recallReport struct {
	Title     string
	Requested string // the time
	Note      string // why no recipients are named
	Groups    []recallGroup
	// StatusURL is set while the result can change. recall.js polls it.
	StatusURL string
}

// recallGroup lists the recipients with the same result.
type recallGroup struct {
	Label, Reason string
	IsRecalled    bool
	Recipients    []Person
}

// IsFolded reports whether the names appear only on request.
func (g recallGroup) IsFolded() bool { return len(g.Recipients) > maxUnfoldedRecipients }

// recallPage is the data of recall.html: the confirmation, the reason for a refusal, or the result.
type recallPage struct {
	Ref                 access.Ref
	Subject, Recipients string
	Back                string
	Error               string
	CanRecall           bool
	Report              *recallReport
}

func recallURL(ref access.Ref, back string) string {
	return "/webmail?" + url.Values{panelParam: {"recall"}, "id": {ref.String()}, "back": {back}}.Encode()
}

// recallStatus returns the result of a message's recall by the user, or by the colleague who wrote it.
func (s *Webmail) recallStatus(v *request, user identity, m *access.Message) (_ recall.Result, wasRequested bool, _ error) {
	writer := sharing.WrittenBy.Address(m.Flags)
	if writer == "" || user.owns(writer) {
		return s.d.Recall.Status(v.User.Mailbox, m.Envelope.MessageID)
	}
	isShown := !isRefresh(v) || v.URL.Query().Has("delivery") // the delivery status depends on it
	if !isShown || v.Now.Sub(m.Received) > deliveryRetention || !s.hasInternalRecipient(m) {
		return recall.Result{}, false, nil
	}
	return s.d.Recall.StatusFor(v.Context(), v.User.Address, writer, m.Envelope.MessageID)
}

// addRecall gives a sent message the result of its recall, or else the offer to recall it.
func (s *Webmail) addRecall(v *request, p *readPage, m *message) {
	if v.Replica != nil {
		return
	}
	isSent := m.IsOutgoing || m.WrittenBy != ""
	if s.d.Recall == nil || !isSent || m.Envelope.MessageID == "" || m.HasFlag(mailstore.Draft) {
		return
	}
	result, wasRequested, err := s.recallStatus(v, p.user, &m.Message)
	switch {
	case err != nil: // the message stays readable
		s.h.Log.Warn("cannot read recall status", "user", v.User.Address, "err", err)
		m.Recall = &recallReport{Title: v.Lang.T("Recall status is not available")}
	case wasRequested:
		m.Recall = newRecallReport(v, &m.Message, result, p.URL())
	case s.d.Recall.IsEnabled() && s.seemsRecallable(v, p.user, &m.Message):
		m.RecallURL = recallURL(m.Ref(), p.URL())
	}
}

// seemsRecallable judges an outgoing message by the sender's copy, which may have left Sent. The office
// that accepted the message has the last word.
func (s *Webmail) seemsRecallable(v *request, user identity, m *access.Message) bool {
	age, writer := v.Now.Sub(m.Received), sharing.WrittenBy.Address(m.Flags)
	return -maxClockSkew < age && age < recall.Window && m.Folder != outbox.ScheduledFolder && (writer == "" || user.owns(writer)) &&
		s.hasInternalRecipient(m)
}

func (s *Webmail) hasInternalRecipient(m *access.Message) bool {
	isInternal := func(a mime.Address) bool { return isMailbox(a) && s.d.Directory.IsOwnAddress(email(a)) }
	return slices.ContainsFunc(slices.Concat(m.Envelope.To, m.Envelope.Cc, m.Envelope.Bcc), isInternal)
}

func newRecallReport(v *request, m *access.Message, result recall.Result, back string) *recallReport {
	r := &recallReport{Requested: formatDateTime(v, result.RequestedAt), Groups: groupRecallResults(v.Lang, m, result.Recipients)}
	switch {
	case result.IsPending():
		r.Title, r.StatusURL = v.Lang.T("Recall in progress"), recallURL(m.Ref(), back)
	case len(r.Groups) == 0 || !r.Groups[0].IsRecalled:
		r.Title = v.Lang.T("Message not recalled")
	case len(r.Groups) == 1:
		r.Title = v.Lang.T("Message recalled")
	default:
		r.Title = v.Lang.T("Message partly recalled")
	}
	if result.Err != nil {
		r.Note = cmp.Or(explainRecallError(v.Lang, result.Err), v.Lang.T("The recall failed, so the recipients still have the message."))
	} else if len(result.WaitingFor) > 0 {
		r.Note = v.Lang.T("These offices did not respond: %s. The recall continues automatically.", strings.Join(result.WaitingFor, ", "))
	}
	return r
}

// groupRecallResults returns one group for each result, with the recalled recipients first.
func groupRecallResults(l *i18n.Language, m *access.Message, recipients []recall.Recipient) (groups []recallGroup) {
	rank := func(r recall.Recipient) int {
		return slices.Index([]recall.State{recall.External, recall.AlreadyRead, recall.Pending, recall.Recalled}, r.State)
	}
	recipients = slices.Clone(recipients)
	slices.SortStableFunc(recipients, func(a, b recall.Recipient) int { return rank(b) - rank(a) })
	for _, r := range recipients {
		label, reason := describeRecallResult(l, r)
		i := slices.IndexFunc(groups, func(g recallGroup) bool { return g.Label == label && g.Reason == reason })
		if i < 0 {
			i, groups = len(groups), append(groups, recallGroup{Label: label, Reason: reason, IsRecalled: r.State == recall.Recalled})
		}
		person := Person{Name: cmp.Or(r.Name, headerAddress(m, r.Address).Name), Address: r.Address}
		if person == (Person{}) {
			person.Name = l.T("(deleted user)")
		}
		groups[i].Recipients = append(groups[i].Recipients, person)
	}
	return groups
}

func describeRecallResult(l *i18n.Language, r recall.Recipient) (label, reason string) {
	switch r.State {
	case recall.Recalled:
		return l.T("Recalled§message"), ""
	case recall.AlreadyRead:
		return l.T("Already read"), ""
	case recall.External:
		return l.T("External§address"), l.T("Mail that has left the company cannot be recalled.")
	case recall.Pending:
		return l.T("Pending§recall"), l.T("The office %s is unreachable. The recall continues automatically.", r.Office)
	case recall.OlderOffice:
		reason = l.T("The office %s runs an older version of Posthouse that cannot recall messages.", r.Office)
	case recall.NoCopy:
		reason = l.T("The message is not in the recipient’s mailbox. It may have been forwarded or deleted.")
	case recall.Disabled:
		reason = l.T("Your administrator has turned off message recall.")
	default:
		reason = l.T("The recipient’s office could not be reached in time.")
	}
	return l.T("Not recalled§message"), reason
}

// explainRecallError returns the sentence for an error of package recall, or "" for any other error.
func explainRecallError(l *i18n.Language, err error) string {
	switch {
	case errors.Is(err, recall.ErrDisabled):
		return l.T("Your administrator has turned off message recall.")
	case errors.Is(err, recall.ErrTooLate):
		return l.T("A message can be recalled only within an hour of sending. Send a correction instead.")
	case errors.Is(err, recall.ErrNotFound):
		return l.T("This message cannot be recalled, because no office has a record that you sent it. Send a correction instead.")
	case errors.Is(err, recall.ErrTooMany):
		return l.T("No more than %d recalls can be in progress at a time. Try again when some have finished.", recall.MaxPending)
	case errors.Is(err, recall.ErrUnreachable):
		return l.T("The office that handled the sending of this message could not be reached, so the recipients still have the message.")
	case errors.Is(err, recall.ErrBusy):
		return l.T("Your mailbox is being moved to another office. Try again in a few minutes.")
	}
	return ""
}

// loadRecallPage returns the message that the request names, and its page with only the description filled in.
func (s *Webmail) loadRecallPage(v *request) (*access.Message, recallPage, error) {
	m, err := requestedMessage(v)
	if err != nil {
		return nil, recallPage{}, err
	}
	e := &m.Envelope
	if s.d.Recall == nil || e.MessageID == "" {
		return nil, recallPage{}, &userError{http.StatusUnprocessableEntity, explainRecallError(v.Lang, recall.ErrNotFound)}
	}
	return m, recallPage{Ref: m.Ref(), Subject: cmp.Or(e.Subject, v.Lang.T("(no subject)")),
		Recipients: s.recipientNames(v, s.identity(v), slices.Concat(e.To, e.Cc, e.Bcc)),
		Back:       mailPage(v.URL.Query().Get("back")).String()}, nil
}

// confirmRecall serves the confirmation or, once the recall was requested, its result.
func (s *Webmail) confirmRecall(v *request) error {
	m, page, err := s.loadRecallPage(v)
	if err != nil {
		return err
	}
	result, wasRequested, err := s.recallStatus(v, s.identity(v), m)
	switch {
	case err != nil:
		return err
	case wasRequested:
		page.Report = newRecallReport(v, m, result, page.Back)
	case !s.d.Recall.IsEnabled():
		page.Error = explainRecallError(v.Lang, recall.ErrDisabled)
	case v.Now.Sub(m.Received) >= recall.Window:
		page.Error = explainRecallError(v.Lang, recall.ErrTooLate)
	default:
		page.CanRecall = true
	}
	return s.renderRecall(v, http.StatusOK, page)
}

// recallMessage recalls a message and redirects back to it.
func (s *Webmail) recallMessage(v *request) error {
	m, page, err := s.loadRecallPage(v)
	if err != nil {
		return err
	}
	result, err := s.d.Recall.Recall(v.Context(), v.User.Mailbox, m.Envelope.MessageID)
	if err != nil {
		if page.Error = explainRecallError(v.Lang, err); page.Error == "" {
			return err
		}
		page.CanRecall = errors.Is(err, recall.ErrBusy) || errors.Is(err, recall.ErrTooMany) || errors.Is(err, recall.ErrUnreachable)
		return s.renderRecall(v, http.StatusUnprocessableEntity, page)
	}
	notice := &actionResult{mailbox: v.User.Mailbox, Message: newRecallReport(v, m, result, page.Back).Title}
	if result.IsPending() { // the notice is not updated when the result arrives
		notice.Message = v.Lang.T("Recall requested")
	}
	s.remember(notice)
	return s.redirect(v, page.Back, notice.Token)
}

func (s *Webmail) renderRecall(v *request, code int, page recallPage) error {
	return s.render(v, code, "recall.html", frame{Title: v.Lang.T("Recall message"), User: v.User, Body: page})
}
