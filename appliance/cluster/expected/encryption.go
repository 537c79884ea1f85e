package expected

import (
	"context"
	"slices"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
)

// needsEncryption also holds for an expired announcement, because the machine's request can still be approved.
func (s *Service) needsEncryption(e entry) bool {
	if !e.IsEncrypted {
		return false
	}
	state := s.describe(e).State
	return state == apitypes.ExpectedWaiting || state == apitypes.ExpectedExpired
}

// NeedsEncryption reports whether an announcement demands that the machine that joins under a name is encrypted.
func (s *Service) NeedsEncryption(name string) bool {
	e, _ := s.find(name)
	return s.needsEncryption(e)
}

// ExpectsEncrypted reports whether NeedsEncryption is true for any name.
func (s *Service) ExpectsEncrypted() bool {
	return slices.ContainsFunc(announcements.Get(s.state), s.needsEncryption)
}

// NoteCannotEncrypt raises an alert if the refused caller has the token or the address of its announcement.
func (s *Service) NoteCannotEncrypt(ctx context.Context, c join.Caller) {
	e, _ := s.find(c.Request.Name)
	if !s.needsEncryption(e) || e.CannotEncrypt {
		return
	}
	if c.Token != e.tokenID() && !s.isFrom(ctx, e, c.From.Addr().Unmap()) {
		return
	}

	err := announcements.Update(ctx, s.h.Company, func(all *[]entry) error {
		if i := slices.Index(*all, e); i >= 0 {
			(*all)[i].CannotEncrypt = true
		}
		return nil
	})
	if err != nil {
		s.h.Log.Warn("could not record that an announced office cannot be encrypted", "name", e.Name, "err", err)
	}
}

func (s *Service) encryptionConditions(add func(alerts.Condition)) {
	for _, e := range announcements.Get(s.state) {
		if e.CannotEncrypt && s.needsEncryption(e) {
			add(alerts.Warningf(alerts.CannotEncrypt, e.Name, "%s cannot join, because its machine cannot encrypt its disk.", e.Name).
				WithNext("Use a new machine with the current VM image, or announce the office again without encryption."))
		}
	}
}
