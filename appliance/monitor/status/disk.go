package status

import (
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/mesh/domain"
)

// hungDiskCondition returns the alert about an office whose disk hangs.
func (o *Monitor) hungDiskCondition(office *domain.Node, now time.Time) alerts.Condition {
	c := alerts.Criticalf(alerts.DiskHung, office.Name, "The disk at the office %s is not responding: mail for its users is queued.",
		office.Name)
	if office.ID == o.h.Offices.Self() {
		c = c.WithText("The disk that holds %s at the office %s is not responding: the office cannot accept or send mail.",
			o.h.Config.DataDir, office.Name)
	}
	return c.WithSince(now).WithNext("Check that office's disk or storage system; the office resumes automatically. " +
		"If the disk is lost, switch the server off and recover the office.")
}
