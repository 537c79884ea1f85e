package escrow

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/cryptdir"
	"posthouse/appliance/core/diskstate"
	"posthouse/mesh/domain"
)

// officeKeys returns an encrypted member and its keys, or an error for users.
func (s *Service) officeKeys(name string) (*domain.Node, enrollment, error) {
	if err := s.h.Company.CheckCanAdminister(); err != nil {
		return nil, enrollment{}, err
	}
	office, err := s.h.Company.NodeByName(name)
	if err != nil {
		return nil, enrollment{}, err
	}

	stored, ok := s.openKeys(office.ID)
	if !ok {
		return nil, enrollment{}, apitypes.Errorf(apitypes.NotFound, "disk.no-key", "The candidates have no disk key for %s.", office.Name).
			WithNext("If the office is encrypted and locked, enter the recovery key from its key sheet there.")
	}
	return office, stored, nil
}

// show implements api.ShowDiskKey.
func (s *Service) show(ctx context.Context, r apitypes.DiskKey) (apitypes.DiskKey, error) {
	office, stored, err := s.officeKeys(r.Office)
	if err != nil {
		return apitypes.DiskKey{}, err
	}

	if err := s.h.Company.RecordAudit(ctx, fmt.Sprintf("Viewed the recovery key of %s", office.Name)); err != nil {
		return apitypes.DiskKey{}, err
	}
	return apitypes.DiskKey{Office: office.Name, Key: stored.Recovery.Format()}, nil
}

// confirm implements api.ConfirmDiskKey.
func (s *Service) confirm(ctx context.Context, r apitypes.DiskKey) error {
	office, stored, err := s.officeKeys(r.Office)
	if err != nil {
		return err
	}

	typed, err := cryptdir.ParseKey(r.Key)
	if err != nil {
		return err
	}
	if typed != stored.Recovery {
		return apitypes.Errorf(apitypes.Conflict, "disk.other-key", "This key belongs to another machine than that of %s.", office.Name).
			WithNext("Print the current key: posthouse office recovery-key %s", office.Name)
	}

	err = s.update(ctx, office.ID, func(record *diskstate.Record, _ *domain.SetSettings) error {
		record.IsKeyStored = true
		return nil
	})
	if err != nil {
		return err
	}
	return s.h.Company.RecordAudit(ctx, fmt.Sprintf("Confirmed the recovery key of %s", office.Name))
}

func confirmApproval(_ context.Context, r apitypes.UnlockApproval) (apitypes.Confirmation, error) {
	return apitypes.Confirmf("The machine at %s will get the key to all mail on the disk of %s.", r.Address, r.Office).
		WithLine("A stolen machine makes the same request. Approve it only if someone at the office confirms that the machine is there.").
		WithAction("Unlock %s", r.Office), nil
}

// approve implements api.ApproveUnlock.
func (s *Service) approve(ctx context.Context, r apitypes.UnlockApproval) error {
	office, _, err := s.officeKeys(r.Office)
	if err != nil {
		return err
	}

	err = s.update(ctx, office.ID, func(record *diskstate.Record, _ *domain.SetSettings) error {
		if from, err := netip.ParseAddr(r.Address); err != nil || from != record.Request.From {
			return apitypes.Errorf(apitypes.Conflict, "disk.not-waiting", "%s is not waiting for an approval at %s.", office.Name, r.Address).
				WithNext("Take the address from the alert: posthouse status")
		}
		record.Request.IsApproved = true
		record.Request.At = s.h.Now() // for requestHold
		return nil
	})
	if err != nil {
		return err
	}
	return s.h.Company.RecordAudit(ctx, fmt.Sprintf("Approved unlocking the disk of %s at %s", office.Name, r.Address))
}

func (s *Service) conditions(_ time.Time, add func(alerts.Condition)) {
	for _, office := range diskstate.Encrypted(s.state) {
		name := office.Name
		record := diskstate.Of(s.state, office.ID)
		if !record.IsKeyStored && !record.IsKeyOnDisk && s.h.Offices.IsCandidate(s.h.Offices.Self()) {
			add(alerts.Warningf(alerts.DiskKeyUnstored, name,
				"Nobody has confirmed that the recovery key of %s is stored. The office needs it to start without the master.", name).
				WithNext("Print it with posthouse office recovery-key %s, and then type it back: posthouse office confirm-key %s", name, name))
		}

		if !diskstate.IsLocked(s.h, office.ID) {
			continue
		}
		c := alerts.Warningf(alerts.UnlockRequested, name, "%s is locked and its mail waits, because the master no longer has its key.", name).
			WithNext("At that office, enter the recovery key from its key sheet.")
		if address := record.WaitingAt(); address != "" {
			c = c.WithText("%s is locked and its mail waits. It asks for its key from the unknown address %s, so it may be stolen.", name, address).
				WithNext("If the machine is at the office, run: posthouse office approve-unlock %s %s", name, address)
		}
		add(c)
	}
}
