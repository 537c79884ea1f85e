package webmail

// storageUsage is the data of the meter below the folders. The zero value shows no meter.
type storageUsage struct{ UsedBytes, QuotaBytes int64 }

// WarningBytes returns the usage above which the meter changes its color, as on the storage page.
func (u storageUsage) WarningBytes() int64 { return u.QuotaBytes * 4 / 5 }

// storageUsage returns the usage of the user's own mailbox. The page can do without it.
func (s *Webmail) storageUsage(v *request) storageUsage {
	used, quota, err := s.d.Mail.Usage(v.User)
	if err != nil {
		s.h.Log.Warn("cannot read the mailbox usage", "mailbox", v.User.Mailbox, "err", err)
		return storageUsage{}
	}
	return storageUsage{used, quota}
}
