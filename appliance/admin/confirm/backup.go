package confirm

import (
	"fmt"
	"strings"

	"posthouse/appliance/core/apitypes"
)

// withBucket adds to the confirmation of a backup change that the current bucket is given up.
func withBucket(c apitypes.Confirmation, now apitypes.Backup, r apitypes.BackupChange) apitypes.Confirmation {
	if now.Bucket == nil || strings.TrimSuffix(r.To, "/") == now.Bucket.URL {
		return c
	}
	if c.Text == "" {
		c = apitypes.Confirmf("Backups will no longer be copied to %s.", now.Bucket.URL).WithAction("Change the backup location")
	}
	return c.WithLine("The backups in %s will be kept until you delete them. To restore them, you will need the bucket's credentials.",
		now.Bucket.URL)
}

// withCompression adds to the confirmation of a backup change that compression ends.
func withCompression(c apitypes.Confirmation, now apitypes.Backup, r apitypes.BackupChange) apitypes.Confirmation {
	isOn := now.Bucket != nil && now.Bucket.IsCompressed
	staysOn := apitypes.IsBucketURL(r.To) && (r.Compress == nil || *r.Compress)
	if r.To == "" || !isOn || staysOn {
		return c
	}

	if c.Text == "" {
		c = apitypes.Confirmf("The backups will no longer be compressed.").WithAction("Stop compressing")
	}
	return c.WithLine("The offices will send their compressed files again at full size.")
}

// withLock adds to the confirmation of a backup change that locks are set, or are no longer extended as before.
func withLock(c apitypes.Confirmation, now apitypes.Backup, r apitypes.BackupChange) (apitypes.Confirmation, error) {
	var current apitypes.BucketStatus
	if now.Bucket != nil {
		current = *now.Bucket
	}
	url := strings.TrimSuffix(r.To, "/")
	days := current.LockDays
	if r.LockDays != nil {
		days = *r.LockDays
	}
	if err := apitypes.CheckLockDays(days); err != nil {
		return c, err
	}
	if !apitypes.IsBucketURL(url) {
		days = 0
	}

	isRaised := days > current.LockDays || days > 0 && url != current.URL
	switch {
	case isRaised:
		if c.Text == "" {
			c = apitypes.Confirmf("The backups in %s will be locked against deletion.", url).WithAction("Lock the backups")
		}
		c.IsIrreversible = true
		longest := days + apitypes.LockReserveDays
		c = c.WithLine("A lock cannot be shortened or removed, not even by you. Each object stays for up to %d days after it was last needed.",
			longest)
		c = c.WithLine("The provider bills for that storage, even if you turn off backups, and for two requests per object about every 8 days.")
		if current.Health.TotalBytes > 0 && url == current.URL {
			c = c.WithLine("The backups in the bucket now take %s.", apitypes.FormatSize(current.Health.TotalBytes))
		}
	case days < current.LockDays:
		if c.Text == "" {
			c = apitypes.Confirmf("The backups will be protected from deletion for a shorter time, or not at all.").WithAction("Change the lock")
		}
		c = c.WithLine("Existing locks cannot be shortened. They end within %d days, and the provider bills for the objects until then.",
			current.LockDays+apitypes.LockReserveDays)
	}
	return c, nil
}

// withRestorePoints adds the effect of a backup change on existing restore points to its confirmation.
func withRestorePoints(c apitypes.Confirmation, now apitypes.Backup, r apitypes.BackupChange) apitypes.Confirmation {
	add := func(text string) {
		if c.Text != "" {
			c.Text += " "
		}
		c.Text += text
	}
	if r.NewKey && now.On && !now.Keep.IsOff() {
		add("Existing restore points can be restored only with the old key.")
	}
	if r.Keep == nil || r.Keep.Covers(now.Keep) || r.Keep.Check() != nil {
		return c
	}
	c.IsIrreversible = true
	if r.Keep.IsOff() {
		add("All restore points will be permanently deleted after 7 days. Only the latest backup will be kept.")
	} else {
		add(fmt.Sprintf("Only %d daily, %d weekly and %d monthly restore points will be kept; "+
			"the others will be permanently deleted after 7 days.",
			r.Keep.Daily, r.Keep.Weekly, r.Keep.Monthly))
	}
	if c.ActionLabel == "" {
		c.ActionLabel = "Keep fewer restore points"
	}
	return c
}
