package queueadmin

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/sharing"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/filter"
	"posthouse/transport/queue"
)

// Users see the quarantined mail for their own mailbox and for the shared mailboxes in which they can
// edit, wherever it entered, and release it to one mailbox at a time. The office that holds a message
// checks the membership. Viruses are for administrators.

// ownPath serves other offices on behalf of a user: GET lists the user's messages, and POST with an id releases one.
const ownPath = "/offices/quarantine"

// ListUserQuarantine returns the quarantined messages for a user and the user's shared mailboxes at
// all offices, newest first, and the names of the offices that did not respond. box and address are the user's own.
func (m *Manager) ListUserQuarantine(ctx context.Context, box mesh.MailboxID, address string) (
	all []apitypes.QuarantinedMessage, unreachable []string, err error) {
	if all, err = m.own(ctx, box); err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, api.OfficeTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, x := range m.h.Company.State().Members() {
		if x.ID == m.h.Offices.Self() {
			continue
		}
		wg.Go(func() {
			var some []apitypes.QuarantinedMessage
			err := fmt.Errorf("%s is unreachable", x.Name)
			if m.h.Offices.IsOnline(x.ID) {
				err = askOwn(ctx, http.MethodGet, "", m.h.Offices.Transport(x.ID, address), &some)
			}
			mu.Lock()
			defer mu.Unlock()
			if all = append(all, some...); err != nil {
				unreachable = append(unreachable, x.Name)
			}
		})
	}
	wg.Wait()
	slices.Sort(unreachable)
	slices.SortFunc(all, func(a, b apitypes.QuarantinedMessage) int { return b.Accepted.Compare(a.Accepted) })
	return all, unreachable, nil
}

// ReleaseForUser releases a message from quarantine at a user's request. The message is delivered only
// to the mailbox for which ListUserQuarantine listed it. box is the user's own mailbox, and address
// identifies the user in the audit log. office names the office that holds the message, and id is the
// message's ID there.
func (m *Manager) ReleaseForUser(ctx context.Context, box mesh.MailboxID, address, office, id string) error {
	x, err := m.h.Company.NodeByName(office)
	if err != nil {
		return err
	}
	if x.ID == m.h.Offices.Self() {
		return m.releaseOwn(ctx, box, address, id)
	}
	ctx, cancel := context.WithTimeout(ctx, api.OfficeTimeout)
	defer cancel()
	return askOwn(ctx, http.MethodPost, id, m.h.Offices.Transport(x.ID, address), nil)
}

func askOwn(ctx context.Context, method, id string, by http.RoundTripper, to any) error {
	r, err := http.NewRequestWithContext(ctx, method, "http://node"+ownPath+"?"+url.Values{"id": {id}}.Encode(), nil)
	if err != nil {
		return err
	}
	resp, err := by.RoundTrip(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	switch {
	case resp.StatusCode == http.StatusNotFound:
		return errGone
	case resp.StatusCode != http.StatusOK:
		return fmt.Errorf("office returned %s", resp.Status)
	case to == nil:
		return nil
	}
	return json.NewDecoder(http.MaxBytesReader(nil, resp.Body, 4<<20)).Decode(to)
}

// answerOwn serves ownPath.
func (m *Manager) answerOwn(w http.ResponseWriter, r *http.Request) {
	u, ok := m.h.Company.State().Login(apitypes.ActorFromContext(r.Context()).Name)
	if !ok {
		http.Error(w, "This office is not authorized to act for that user.", http.StatusForbidden)
		return
	}
	var err error
	var all []apitypes.QuarantinedMessage
	if r.Method == http.MethodPost {
		err = m.releaseOwn(r.Context(), u.Mailbox, u.Address, r.URL.Query().Get("id"))
	} else {
		all, err = m.own(r.Context(), u.Mailbox)
	}
	switch {
	case err == errGone:
		http.Error(w, errGone.Text, http.StatusNotFound)
	case err != nil:
		m.h.Log.Warn("failed to handle quarantine request for user", "user", u.Address, "err", err)
		http.Error(w, "The request failed.", http.StatusInternalServerError)
	case r.Method != http.MethodPost:
		json.NewEncoder(w).Encode(all) // if this fails, the caller sees an incomplete response
	}
}

// own lists the messages quarantined at this office for the user with the given mailbox. A message
// appears once for each of the user's mailboxes that it is addressed to.
func (m *Manager) own(ctx context.Context, box mesh.MailboxID) ([]apitypes.QuarantinedMessage, error) {
	all, err := m.listForMailbox(ctx, box)
	if err != nil {
		return nil, err
	}
	shared := m.sharedMailboxes(box)
	if len(shared) == 0 {
		return all, nil
	}
	hasMail := map[mesh.MailboxID]bool{} // saves a pass over the queue for each empty mailbox
	if err := (quarantine{m}).each(ctx, func(l queue.LegRow) {
		for _, r := range l.Recipients {
			hasMail[r.Mailbox] = true
		}
	}); err != nil {
		return nil, err
	}
	for _, mailbox := range shared {
		if !hasMail[mailbox.Mailbox] {
			continue
		}
		messages, err := m.listForMailbox(ctx, mailbox.Mailbox)
		if err != nil {
			return nil, err
		}
		for _, message := range messages {
			message.ID += apitypes.SharedQuarantineSeparator + mailbox.ID.String()
			message.Recipients = []string{mailbox.Address}
			all = append(all, message)
		}
	}
	return all, nil
}

// sharedMailboxes returns the shared mailboxes in which the user with the given mailbox can edit.
func (m *Manager) sharedMailboxes(box mesh.MailboxID) (shared []*domain.User) {
	state := m.h.Company.State()
	user, ok := state.UserByMailbox(box)
	if !ok {
		return nil
	}
	for _, mailbox := range sharing.AccessibleMailboxes(state, user.ID) {
		if mailbox.Permission == sharing.ReadWrite {
			shared = append(shared, mailbox.User)
		}
	}
	return shared
}

// listForMailbox lists the spam that is quarantined at this office for one mailbox.
func (m *Manager) listForMailbox(ctx context.Context, box mesh.MailboxID) ([]apitypes.QuarantinedMessage, error) {
	all, err := quarantine{m}.listed(ctx, func(r *queue.RcptRow) bool { return r.Mailbox == box && !filter.IsVirus(r.Error) })
	for i := range all {
		all[i].Reason = "" // it names rules that only administrators know
	}
	return all, err
}

// releaseOwn releases a message that own lists, on behalf of the user with the given mailbox and address.
func (m *Manager) releaseOwn(ctx context.Context, box mesh.MailboxID, address, id string) error {
	recipient := address
	id, sharedID, isShared := strings.Cut(id, apitypes.SharedQuarantineSeparator)
	if isShared {
		shared := m.sharedMailboxes(box)
		i := slices.IndexFunc(shared, func(u *domain.User) bool { return u.ID.String() == sharedID })
		if i < 0 {
			return errGone
		}
		box, recipient = shared[i].Mailbox, shared[i].Address
	}
	all, err := m.listForMailbox(ctx, box)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(all, func(q apitypes.QuarantinedMessage) bool { return q.ID == id }) {
		return errGone
	}
	found, err := quarantine{m}.find(ctx, id)
	if err != nil {
		return err
	}
	if err := m.note(apitypes.WithActor(ctx, apitypes.Actor{Name: address}), "released from quarantine for "+recipient, found); err != nil {
		return err
	}
	_, err = m.h.Store.Queue().ReleaseTo(ctx, address, box, found)
	return err
}
