package reclaim

import (
	"cmp"
	"context"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
)

// This file measures what fills the disk.

const (
	// measureWait is how long a request waits for a new measurement before it returns the last one.
	measureWait = 2 * time.Second
	// A measurement reads all rows and lists all files, so it stays valid for restFactor times as long as it took.
	restFactor = 20

	maxLargest   = 10
	maxOwnerless = 100
)

// meter holds the last measurement.
type meter struct {
	wake task.Signal

	mu         sync.Mutex
	last       apitypes.DiskUsage
	validUntil time.Time
	waiting    chan struct{} // closed after the next measurement; nil if nobody has asked for one
}

func (m *meter) expire() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.validUntil = time.Time{}
}

func (m *meter) read(ctx context.Context) apitypes.DiskUsage {
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Now().Before(m.validUntil) {
		return m.last
	}
	if m.waiting == nil {
		m.waiting = make(chan struct{})
		m.wake.Notify()
	}
	measured := m.waiting

	m.mu.Unlock()
	select {
	case <-measured:
	case <-time.After(measureWait):
	case <-ctx.Done():
	}
	m.mu.Lock()
	return m.last
}

func (s *Service) measureStep(ctx context.Context) (time.Duration, error) {
	begun := time.Now()
	usage, err := s.measure(ctx)
	if err != nil {
		return task.UntilWoken, err
	}

	m := &s.meter
	m.mu.Lock()
	defer m.mu.Unlock()
	m.last = usage
	m.validUntil = time.Now().Add(restFactor * time.Since(begun))
	if m.waiting != nil {
		close(m.waiting)
		m.waiting = nil
	}
	return task.UntilWoken, nil
}

// usage implements api.DiskUsage.
func (s *Service) usage(ctx context.Context, r apitypes.DiskUsageRequest) (out apitypes.DiskUsage, err error) {
	office, err := s.officeName(r.Office)
	if err != nil {
		return out, err
	}
	office = cmp.Or(office, s.h.Offices.Name())

	_, err = api.Collect(ctx, s.h.Offices, office, api.OfficeDiskUsage.Call, s.localUsage, func(_ string, u apitypes.DiskUsage) {
		out = u
		out.Office = office
	})
	if err != nil || out.Office != "" {
		return out, err
	}
	return out, apitypes.Errorf(apitypes.Unavailable, "reclaim.unreachable", "The disk of %s cannot be measured from here now.", office)
}

// localUsage implements api.OfficeDiskUsage.
func (s *Service) localUsage(ctx context.Context) (apitypes.DiskUsage, error) {
	if err := s.h.Lifecycle.CheckReady(); err != nil {
		return apitypes.DiskUsage{}, err
	}

	job := s.Last() // first, so that the sizes are not older than a finished job
	usage := s.meter.read(ctx)
	usage.Office = s.h.Offices.Name()
	usage.Reclaim = job
	usage.ShortfallBytes = s.h.Store.Journal().View().Shortfall()
	return usage, nil
}

func (s *Service) measure(ctx context.Context) (u apitypes.DiskUsage, err error) {
	j := s.h.Store.Journal()
	if err := s.addMailboxes(&u); err != nil {
		return u, err
	}
	recoverable, err := s.h.Store.Mail().Recoverable()
	if err != nil {
		return u, err
	}
	if u.LogBytes, err = j.LogBytes(); err != nil {
		return u, err
	}
	total, free, err := j.View().Capacity()
	if err != nil {
		return u, err
	}

	disk := j.Disk()
	dataDir := s.h.Config.DataDir
	u.RecoverableBytes = recoverable.Bytes
	u.ReclaimableBytes = disk.Bytes - disk.Live
	u.IndexBytes = folderBytes(ctx, dataDir, "view")
	u.ArchiveBytes = folderBytes(ctx, dataDir, "archive") + folderBytes(ctx, dataDir, "archive-copies")
	u.BackupBytes = folderBytes(ctx, s.h.Config.ContainerDir(), "backups")
	u.OtherBytes = max(total-free-u.LogBytes-u.IndexBytes-u.ArchiveBytes-u.BackupBytes, 0)
	u.MeasuredAt = s.h.Now()
	return u, nil
}

func (s *Service) addMailboxes(u *apitypes.DiskUsage) error {
	mail := s.h.Store.Mail()
	var ids []mesh.MailboxID
	if err := mail.Mailboxes(func(m mesh.MailboxID) bool { ids = append(ids, m); return true }); err != nil {
		return err
	}

	for _, id := range ids {
		box, err := mail.Mailbox(id)
		if err != nil {
			continue // it was removed meanwhile
		}
		messages, bytes := box.Usage()
		stored := apitypes.StoredMailbox{ID: id.String(), Messages: int(messages), Bytes: bytes}
		user, isKnown := s.h.Company.State().UserByMailbox(id)
		if isKnown {
			stored.Address = user.Address
		}

		switch {
		case isKnown && user.Deleted != 0 && stored.Messages == 0: // it was erased, or will be removed in time
		case s.d.IsOwnerless(id):
			u.Ownerless = append(u.Ownerless, stored)
		case isKnown && user.Home == s.h.Offices.Self():
			u.MailboxBytes += stored.Bytes
			u.Largest = append(u.Largest, stored)
		default:
			u.ReplicaBytes += stored.Bytes
		}
	}
	u.Largest = largest(u.Largest, maxLargest)
	u.Ownerless = largest(u.Ownerless, maxOwnerless)
	return nil
}

func largest(all []apitypes.StoredMailbox, count int) []apitypes.StoredMailbox {
	slices.SortStableFunc(all, func(a, b apitypes.StoredMailbox) int { return cmp.Compare(b.Bytes, a.Bytes) })
	return append([]apitypes.StoredMailbox{}, all[:min(count, len(all))]...)
}

// folderBytes returns the size of a folder in dir. It skips what disappears meanwhile, and the view's reserve.
func folderBytes(ctx context.Context, dir, name string) (bytes int64) {
	filepath.WalkDir(filepath.Join(dir, name), func(_ string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || entry.Name() == "ballast" {
			return ctx.Err()
		}
		if info, err := entry.Info(); err == nil {
			bytes += info.Size()
		}
		return ctx.Err()
	})
	return bytes
}
