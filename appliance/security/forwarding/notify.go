package forwarding

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/task"
	"posthouse/mesh/domain"
)

// retryInterval is the wait after a notice could not be sent or recorded.
const retryInterval = time.Minute

// notifyUsers sends each local user one message when the user's forwarding becomes blocked. Each home
// does this for itself, so an office that was unreachable catches up when it learns of the ban.
func (s *Service) notifyUsers(ctx context.Context) (time.Duration, error) {
	next := task.UntilWoken
	if s.d.Policy.IsForbidden() { // any address or list member may have begun to lead outside
		s.seen = 0
	}
	changes := s.state.UserChanges(s.seen, domain.Values)
	for _, u := range changes.Users {
		if err := s.updateNotice(ctx, u); err != nil && ctx.Err() == nil { // the mailbox may be moving
			s.h.Log.Warn("cannot notify user of blocked forwarding; retrying", "user", u.Address, "err", err)
			next = retryInterval
		}
	}
	if next == task.UntilWoken {
		s.seen = changes.Revision
	}
	return next, nil
}

// updateNotice notifies a user whose forwarding is newly blocked, and forgets the notice once nothing is blocked.
func (s *Service) updateNotice(ctx context.Context, u *domain.User) error {
	if u.Disabled || u.Home != s.h.Offices.Self() {
		return nil
	}
	isNotified, err := s.d.Rules().HasBlockNotice(u.Mailbox)
	var blocked []apitypes.ExternalForward
	if err == nil && s.d.Policy.IsForbidden() {
		blocked, err = s.forwardsOf(u)
	}
	if err != nil {
		return err
	}
	isBlocked := len(blocked) > 0
	if isBlocked && !isNotified && !s.unrecorded[u.Mailbox] {
		if err := s.h.Notify.Send(ctx, u.Address, "Your email is no longer forwarded outside the company", noticeText(blocked)); err != nil {
			return err
		}
		s.unrecorded[u.Mailbox] = true
	}
	if isBlocked != isNotified {
		if err := s.d.Rules().SetBlockNotice(ctx, u.Mailbox, isBlocked); err != nil {
			return err
		}
	}
	delete(s.unrecorded, u.Mailbox)
	return nil
}

func noticeText(blocked []apitypes.ExternalForward) string {
	var lines []string
	for _, f := range blocked {
		if line := fmt.Sprintf("Forwarding to %s is blocked.", f.To); !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	return "Your company does not allow automatic forwarding to external addresses.\n\n" + strings.Join(lines, "\n") + "\n\n" +
		"These messages now stay in your mailbox, even if a rule would have deleted them after forwarding. " +
		"You can still forward individual messages, and change your forwarding and rules in Settings.\n"
}
