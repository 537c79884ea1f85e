// Package heldmail follows up on mail whose sender a branch-only office may not use: it raises the alerts, limits what a
// gateway stores, and keeps the allowed senders. transport/queue quarantines the mail, and queueadmin releases or deletes it.
package heldmail

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/textfit"
	"posthouse/transport"
	"posthouse/transport/queue"
)

// allowedSenders holds the additional senders that an office may use, separated by spaces: a user's ID, or any other address.
var allowedSenders = setting.Key[[]string]{Name: "office.senders.", Codec: setting.List(" "), Owner: setting.Office,
	Label: setting.Label{Name: "allowed senders", IsSecondary: true}}

// Declared lists what the package stores.
var Declared = setting.Declare(allowedSenders)

const (
	// A gateway that holds this much for one office leaves further such mail at that office.
	maxMessages = 1000
	maxBytes    = 1 << 30

	maxListBytes = 4 << 10 // a settings value
)

// tally sums up the held mail of one office.
type tally struct {
	sizeBytes int64
	senders   []string // one for each message
}

// Service is safe for concurrent use.
type Service struct {
	h    part.Host
	held atomic.Value // map[string]tally by office name, as of the last review
}

// New returns a Service.
func New(h part.Host) *Service { return &Service{h: h} }

// Part returns the operations on the allowed senders, and the task that reviews the held mail.
func (s *Service) Part() part.Part {
	change := api.ChangeOfficeSender.HandleWithConfirmation(s.confirm, api.NoResult(s.change))
	return part.Part{
		Name:  "held mail",
		Ops:   []api.Route{api.OfficeSenders.Handle(s.list), change},
		Tasks: []task.Task{{Name: "review of held mail", Step: task.Every(10*time.Second, s.review)}},
	}
}

// IsFull implements queue.Deps.HoldsTooMuch.
func (s *Service) IsFull(office mesh.NodeID) bool {
	name := s.h.Company.State().NodeName(office)
	held, _ := s.held.Load().(map[string]tally) // nil before the first review
	return len(held[name].senders) >= maxMessages || held[name].sizeBytes >= maxBytes
}

// review releases the mail of allowed senders, and reports the rest.
func (s *Service) review(ctx context.Context) error {
	legs, err := s.h.Store.Queue().QuarantinedExternal()
	if err != nil {
		return err
	}

	var allowed []queue.ID
	held := map[string]tally{}
	isCounted := map[queue.ID]bool{}
	for _, leg := range legs {
		if leg.Unverified.IsZero() || isCounted[leg.Queue] {
			continue
		}
		isCounted[leg.Queue] = true

		if s.IsAllowed(leg.Unverified.Office, leg.Unverified.Address) {
			allowed = append(allowed, leg.Queue)
			continue
		}
		name := s.h.Company.State().NodeName(leg.Unverified.Office)
		held[name] = tally{held[name].sizeBytes + leg.Size, append(held[name].senders, textfit.PrintableLine(leg.Unverified.Address))}
	}

	s.held.Store(held)
	s.h.Alerts.ClearUnless(alerts.SenderHeld, func(name string) bool { return held[name].senders != nil })
	for name, t := range held {
		senders := apitypes.FormatList(slices.Compact(slices.Sorted(slices.Values(t.senders))))
		alert := alerts.Warningf(alerts.SenderHeld, name,
			"External mail from %s is held, because that office may not send as %s (messages: %d).", name, senders, len(t.senders))
		s.h.Alerts.Set(alert.WithNext("Release or delete it in the quarantine, or allow the sender. "+
			"If the office's machine was stolen, run: posthouse office report-stolen %s.", name))
	}

	_, err = s.h.Store.Queue().Release(ctx, "posthouse, for an allowed sender", allowed...)
	return err
}

// Marked reports that this office has delivered a message with a warning about its sender. It does not block.
func (s *Service) Marked(sender transport.UnverifiedSender) {
	name := s.h.Company.State().NodeName(sender.Office)
	alert := alerts.Warningf(alerts.SenderMarked, name,
		"Mail from %s was delivered with a warning, because that office may not send as %s.", name, textfit.PrintableLine(sender.Address))
	s.h.Alerts.Set(alert.WithNext("Find it in the message trace. If it is genuine, allow the sender with posthouse office senders. "+
		"If the office's machine was stolen, run: posthouse office report-stolen %s.", name))
}

// IsAllowed reports whether an administrator has allowed an office to use an address. A removed office may use none.
func (s *Service) IsAllowed(office mesh.NodeID, address string) bool {
	x, isKnown := s.h.Company.State().Node(office)
	return isKnown && x.Member() && slices.Contains(allowedSenders.For(office.String()).Get(s.h.Company.State()), s.entryFor(address))
}

// entryFor returns the stored form of an address, or "" if it has none. A user is stored by ID, so that the entry follows a
// rename and does not pass to the next owner of the address.
func (s *Service) entryFor(address string) string {
	if _, err := mesh.ParseAddress(address); err != nil || !strings.Contains(address, "@") || strings.Contains(address, " ") {
		return ""
	}
	if user, isUser := s.h.Company.State().Login(address); isUser {
		return user.ID.String()
	}
	return strings.ToLower(address)
}

// addressOf is the inverse of entryFor. It returns "" for an entry that no longer applies.
func (s *Service) addressOf(entry string) string {
	id, _ := mesh.ParseID(entry) // no user has the zero ID
	if user, exists := s.h.Company.State().User(id); exists {
		return user.Address
	}
	if s.entryFor(entry) != entry {
		return ""
	}
	return entry
}

func (s *Service) list(context.Context) ([]apitypes.OfficeSender, error) {
	all := []apitypes.OfficeSender{}
	for _, office := range s.h.Company.State().Members() {
		for _, entry := range allowedSenders.For(office.ID.String()).Get(s.h.Company.State()) {
			if address := s.addressOf(entry); address != "" {
				all = append(all, apitypes.OfficeSender{Office: office.Name, Sender: address})
			}
		}
	}
	return all, nil
}

func (s *Service) confirm(_ context.Context, r apitypes.OfficeSender) (c apitypes.Confirmation, _ error) {
	if r.Remove {
		return c, nil
	}
	c = c.WithText("Anyone with access to the machine at %s can then send as %s. Such mail that is held will be sent.", r.Office, r.Sender)
	return c.WithAction("Allow %s for %s", r.Sender, r.Office), nil
}

func (s *Service) change(ctx context.Context, r apitypes.OfficeSender) error {
	if err := s.h.Company.CheckCanAdminister(); err != nil {
		return err
	}
	office, err := s.h.Company.NodeByName(r.Office)
	if err != nil {
		return err
	}
	entry := s.entryFor(r.Sender)
	if entry == "" {
		return apitypes.Errorf(apitypes.Usage, "office.sender-invalid", "Enter the sender as one email address, without a name.")
	}

	err = allowedSenders.For(office.ID.String()).Update(ctx, s.h.Company, func(entries *[]string) error {
		if r.Remove && !slices.Contains(*entries, entry) {
			return apitypes.Errorf(apitypes.NotFound, "office.sender-unknown", "%s is not an allowed sender of %s.", r.Sender, r.Office)
		}
		*entries = slices.DeleteFunc(*entries, func(e string) bool { return e == entry || s.addressOf(e) == "" })
		if !r.Remove {
			*entries = append(*entries, entry)
		}
		if len(strings.Join(*entries, " ")) > maxListBytes {
			return apitypes.Errorf(apitypes.Conflict, "office.senders-full", "%s has too many allowed senders. Remove one first.", r.Office)
		}
		return nil
	})
	if err != nil {
		return err
	}

	if r.Remove {
		return s.h.Company.RecordAudit(ctx, fmt.Sprintf("Stopped allowing %s to send as %s", office.Name, r.Sender))
	}
	return s.h.Company.RecordAudit(ctx, fmt.Sprintf("Allowed %s to send as %s", office.Name, r.Sender))
}
