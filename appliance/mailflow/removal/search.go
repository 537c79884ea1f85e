package removal

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/mailflow/tracking"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/mime/display"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/panics"
	"posthouse/transport"
	"posthouse/transport/queue"
)

const (
	defaultPeriod  = 7 * day
	maxQueryBytes  = 1000
	maxTextRunes   = 300
	maxAttachments = 5
	// forwardedFlag is set by the webmail and by mail clients (RFC 5788).
	forwardedFlag mailstore.Flag = "$Forwarded"
)

var errTooMany = errors.New("too many different messages match")

// searchCall searches one office. The timeout allows for reading the header of each message in the period.
var searchCall = peer.Call[apitypes.MessageSearch, apitypes.RemovalPreview]{Path: "/offices/removal/search", From: peer.Candidates,
	MaxBytes: 32 << 10, MaxResponseBytes: 32 << 20, Timeout: 2 * time.Minute, IsStrict: true,
	Errors: map[int]error{http.StatusUnprocessableEntity: errTooMany}}

// completeSearch checks a search, and fills in its period.
func completeSearch(q apitypes.MessageSearch, now time.Time) (apitypes.MessageSearch, error) {
	q.Sender = normalSender(mime.UnquoteName(strings.TrimSpace(q.Sender)))
	q.Subject = strings.TrimSpace(q.Subject)
	q.MessageID = strings.Trim(q.MessageID, "<> ")
	if end := now.Truncate(time.Second).Add(time.Second); q.Until.IsZero() || q.Until.After(end) {
		q.Until = end
	}
	if q.Since.IsZero() {
		q.Since = q.Until.Add(-defaultPeriod)
	}
	q.Since = q.Since.Truncate(time.Second)

	switch {
	case q.Sender != noSender && !strings.Contains(q.Sender, "@"):
		return q, apitypes.Errorf(apitypes.Usage, "removal.sender", "Enter the sender's whole address.").
			WithNext("The message trace finds it by a name or a subject.")
	case max(len(q.Subject), len(q.MessageID)) > maxQueryBytes:
		return q, apitypes.Errorf(apitypes.Usage, "removal.length", "The subject and the Message-ID can have at most %d bytes.", maxQueryBytes)
	case !q.Since.Before(q.Until):
		return q, apitypes.Errorf(apitypes.Usage, "removal.period", "The period ends before it starts.")
	}
	return q, nil
}

// search asks all offices. q has passed completeSearch.
func (s *Service) search(ctx context.Context, q apitypes.MessageSearch) (apitypes.RemovalPreview, error) {
	// A content is described by the first office that has it, which should not be one that may have been stolen.
	var candidates, branches []*domain.Node
	for _, office := range s.h.Company.State().Members() {
		if s.h.Offices.IsCandidate(office.ID) {
			candidates = append(candidates, office)
		} else {
			branches = append(branches, office)
		}
	}
	offices := append(candidates, branches...)

	results := make([]apitypes.RemovalPreview, len(offices))
	failures := make([]error, len(offices))
	var calls sync.WaitGroup
	for i, office := range offices {
		calls.Go(func() {
			failures[i] = panics.Catch(s.h.Log, "message search", func() (err error) {
				results[i], err = searchCall.Local(s.serveSearch).Do(ctx, s.h.Offices, office.ID, q)
				return err
			})
		})
	}
	calls.Wait()

	all := apitypes.RemovalPreview{Search: q, Messages: []apitypes.FoundMessage{}}
	for i, office := range offices {
		switch err := failures[i]; {
		case errors.Is(err, errTooMany) || len(results[i].Messages) > apitypes.MaxRemovalContents:
			return all, tooManyError()
		case err != nil:
			s.h.Log.Info("an office was not searched", "peer", office.Name, "err", err)
			all.Unreachable = append(all.Unreachable, office.Name)
		default:
			merge(&all, &results[i], office.Name)
		}
	}
	all.Messages = groupByOriginal(all.Messages)
	if len(all.Messages) > apitypes.MaxRemovalContents {
		return all, tooManyError()
	}

	slices.SortFunc(all.Messages, func(a, b apitypes.FoundMessage) int {
		return cmp.Or(cmp.Compare(len(b.Copies), len(a.Copies)), cmp.Compare(a.Content, b.Content))
	})
	obeyed := s.obeyedEverywhere()
	for i, m := range all.Messages {
		all.Messages[i].IsRemoved = obeyed.covering(m, q.Sender) != nil
		slices.SortStableFunc(m.Copies, func(a, b apitypes.FoundCopy) int { return cmp.Compare(a.Address, b.Address) })
	}
	return all, ctx.Err()
}

// groupByOriginal moves each copy to the earliest of its originals that was found too. An order for that one covers the copy.
func groupByOriginal(found []apitypes.FoundMessage) []apitypes.FoundMessage {
	byContent := map[string]apitypes.FoundMessage{}
	for _, m := range found {
		byContent[m.Content] = m
	}

	grouped := apitypes.RemovalPreview{Messages: []apitypes.FoundMessage{}}
	for _, m := range found {
		for _, c := range m.Copies {
			earliest := m
			for _, content := range c.Originals {
				if original, ok := byContent[content]; ok {
					earliest = original
				}
			}
			addCopies(&grouped, earliest.Content, func() apitypes.FoundMessage { return earliest }, c)
		}
	}
	return grouped.Messages
}

func tooManyError() error {
	return apitypes.Errorf(apitypes.Usage, "removal.many", "More than %d different messages match, or more than %d in one mailbox.",
		apitypes.MaxRemovalContents, apitypes.MaxRemovalContentsPerMailbox).WithNext("Add the subject, or shorten the period.")
}

// merge adds the result of one office.
func merge(all, result *apitypes.RemovalPreview, office string) {
	all.Forwards = append(all.Forwards, result.Forwards...)
	for _, m := range result.Messages {
		if len(m.Content) != 2*contentBytes || strings.Trim(m.Content, "0123456789abcdef") != "" {
			continue
		}
		for i := range m.Copies {
			m.Copies[i].Office = office
		}
		addCopies(all, m.Content, func() apitypes.FoundMessage { return m }, m.Copies...)
	}
}

// addCopies adds copies to the message with a content, which describe supplies if it is new.
func addCopies(p *apitypes.RemovalPreview, content string, describe func() apitypes.FoundMessage, copies ...apitypes.FoundCopy) {
	i := slices.IndexFunc(p.Messages, func(known apitypes.FoundMessage) bool { return known.Content == content })
	if i >= 0 {
		p.Messages[i].Copies = append(p.Messages[i].Copies, copies...)
		return
	}
	m := describe()
	m.Copies = copies
	p.Messages = append(p.Messages, m)
}

// describe returns what tells a message from another one with the same header.
func (m *message) describe() apitypes.FoundMessage {
	found := apitypes.FoundMessage{Content: m.content, Subject: clip(m.structure.Envelope.Subject, maxTextRunes)}
	r, err := m.body.Open()
	if err != nil {
		return found // the message can be removed without its text
	}
	defer r.Close()
	shown, err := display.Read(display.Message{Structure: m.structure, Size: m.body.Size(), Open: display.ReaderSource(r)}, nil)
	if err != nil {
		return found
	}

	for _, p := range shown.Attachments[:min(len(shown.Attachments), maxAttachments)] {
		found.Attachments = append(found.Attachments, clip(p.Name, maxSubjectRunes))
	}
	if len(shown.Texts) > 0 {
		text, _, _ := shown.Texts[0].ReadText(64 << 10)
		if shown.Texts[0].IsHTML() {
			plain, _ := io.ReadAll(access.HTMLText(strings.NewReader(text)))
			text = string(plain)
		}
		found.Text = clip(strings.Join(strings.Fields(text), " "), maxTextRunes)
	}
	return found
}

// serveSearch searches the mailboxes that this office hosts, its queue and its quarantine.
func (s *Service) serveSearch(ctx context.Context, _ peer.Caller, q apitypes.MessageSearch) (result apitypes.RemovalPreview, err error) {
	if err := s.h.Lifecycle.CheckStarted(); err != nil {
		return result, err
	}
	subject := access.Fold(q.Subject)
	hasSubject := func(text string) bool { return strings.Contains(access.Fold(text), subject) }
	isInPeriod := func(t time.Time) bool { return !t.Before(q.Since) && t.Before(q.Until) }
	wants := func(h *header, received time.Time) bool {
		hasID := q.MessageID == "" || q.MessageID == h.MessageID
		return (isInPeriod(received) || isInPeriod(dateOf(h.Envelope))) && hasID && h.hasAuthor(q.Sender) && hasSubject(h.Subject)
	}

	sc := newScanner(q.Since, wants)
	for _, u := range s.hostedUsers() {
		if err := s.searchMailbox(ctx, u, sc, &result); err != nil {
			return result, err
		}
		if len(result.Messages) > apitypes.MaxRemovalContents {
			return result, errTooMany
		}
	}

	err = s.eachQueued(ctx, wants, func(_ transport.Destination, leg *queue.LegRow, m *message) {
		for _, r := range leg.Recipients {
			c := apitypes.FoundCopy{Address: r.Address, Place: apitypes.InQueue, Received: leg.Accepted, Date: dateOf(&m.structure.Envelope)}
			c.Originals = m.originals
			if r.State == queue.Quarantined {
				c.Place = apitypes.InQuarantine
			}
			if r.State != queue.Done && len(result.Messages) <= apitypes.MaxRemovalContents {
				addCopies(&result, m.content, m.describe, c)
			}
		}
	})
	if err != nil {
		return result, err
	}

	forwards, err := s.d.History.Forwards(q.Sender, q.Since)
	for _, step := range forwards {
		markForwarded(result.Messages, &step)
		to, invalid := mesh.ParseAddress(step.By)
		forward := apitypes.ForwardedCopy{User: strings.Join(step.To, ", "), To: step.By}
		isExternal := invalid == nil && !s.h.Company.State().IsLocalDomain(to.Domain)
		if isExternal && hasSubject(step.Subject) && !slices.Contains(result.Forwards, forward) {
			result.Forwards = append(result.Forwards, forward)
		}
	}
	return result, err
}

// markForwarded marks the copies that a mailbox has forwarded automatically. The history knows their subject, but not their content.
func markForwarded(all []apitypes.FoundMessage, step *tracking.Step) {
	for _, m := range all {
		for i, c := range m.Copies {
			if slices.Contains(step.To, c.Address) && clip(m.Subject, maxSubjectRunes) == clip(step.Subject, maxSubjectRunes) {
				m.Copies[i].IsForwarded = true
			}
		}
	}
}

func (s *Service) searchMailbox(ctx context.Context, u *domain.User, sc *scanner, result *apitypes.RemovalPreview) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	box, err := s.h.Store.Mail().Mailbox(u.Mailbox)
	if errors.Is(err, mailstore.ErrNoMailbox) {
		return nil
	} else if err != nil {
		return err
	}
	copies, err := sc.everywhere(box)
	if err != nil {
		return err
	}

	removed, err := s.receiptOfAll(u.Mailbox)
	if err != nil {
		return err
	}

	contents := map[string]bool{}
	for _, c := range copies {
		if c.deleted == nil { // otherwise removing some would not make room for the rest
			contents[c.content] = true
		}
		if len(contents) > apitypes.MaxRemovalContentsPerMailbox {
			return errTooMany
		}

		place, flags := apitypes.InFolder, c.info.Flags
		if c.deleted != nil { // it has lost its keywords
			place, flags = apitypes.InDeleted, append(removed.flagsOf(c.stamp()), flags...)
		}
		addCopies(result, c.content, c.describe, apitypes.FoundCopy{
			Address:     u.Address,
			Place:       place,
			Folder:      c.folderName,
			Received:    c.info.Received,
			Date:        dateOf(&c.structure.Envelope),
			Originals:   c.originals,
			IsRead:      access.HasFlag(flags, mailstore.Seen),
			IsAnswered:  access.HasFlag(flags, mailstore.Answered),
			IsForwarded: access.HasFlag(flags, forwardedFlag),
		})
	}
	return nil
}
