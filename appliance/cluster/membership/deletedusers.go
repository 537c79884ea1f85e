package membership

import (
	"slices"
	"time"

	"posthouse/appliance/core/clock"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// guardedState is the domain state as the election sees it. Creating or deleting a user purges the deleted users who have
// expired by the command's date, so the master's clock alone must not decide that date.
type guardedState struct {
	*domain.Machine
	trustedNow func() time.Time
}

// Prepare implements election.Machine. It dates a command by the trusted time if the wall clock would purge a user sooner.
// It also refuses a member's key under another name, which an office with an outdated state may have passed on.
func (s guardedState) Prepare(command []byte, from mesh.NodeID, now time.Time) ([]byte, error) {
	c, err := domain.Decode(command)
	if err != nil {
		return nil, err
	}
	if b, ok := c.Body.(*domain.AdmitNode); ok {
		if refusal := checkKeyOwner(s.Machine, b.Key, b.Name); refusal != nil {
			return nil, domain.Result{Code: domain.Conflict, Text: refusal.Text}.Err()
		}
	}
	trusted := s.trustedNow()
	if now.Sub(trusted) < time.Minute ||
		!slices.ContainsFunc(s.DeletedUsers(domain.TimeOf(trusted)), func(u *domain.User) bool { return !u.Restorable(domain.TimeOf(now)) }) {
		return s.Machine.Prepare(command, from, now)
	}
	switch c.Body.(type) {
	case *domain.CreateUser:
		now = trusted
	case *domain.DeleteUser:
		// If the wall clock is right, the earlier date shortens the time in which this user can be restored.
		if now.Sub(trusted) > clock.JumpSeconds*time.Second {
			return nil, domain.Result{Code: domain.Conflict, Text: "the master's clock has jumped, so a deletion could erase other deleted " +
				"users too soon; correct the clock, or disable the user instead"}.Err()
		}
		now = trusted
	}
	return s.Machine.Prepare(command, from, now)
}
