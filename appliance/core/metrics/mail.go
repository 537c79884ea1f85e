package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"posthouse/appliance/core/apitypes"
)

// MailSource returns the counts since startup, and the cumulative buckets of the delivery time by their bound in seconds.
type MailSource func() (apitypes.MailCounts, map[float64]uint64)

// Describe implements prometheus.Collector. Like counted, it leaves the descriptors to Collect.
func (MailSource) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (f MailSource) Collect(ch chan<- prometheus.Metric) {
	c, buckets := f()
	describe := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("posthouse_"+name, help, labels, nil)
	}
	count := func(d *prometheus.Desc, n int64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(n), labels...)
	}
	accepted := describe("messages_accepted_total", "Messages accepted here, except filtered ones from the Internet.", "direction")
	count(accepted, c.Internal, "internal")
	count(accepted, c.Inbound, "inbound")
	count(accepted, c.Outbound, "outbound")
	filtered := describe("messages_filtered_total", "Messages that the filter rejected, quarantined or marked.", "reason")
	count(filtered, c.Spam, "spam")
	count(filtered, c.Viruses, "virus")
	count(filtered, c.Attachments, "attachment")
	count(describe("recipients_delivered_total", "Recipients whose mailbox or external server received a message."), c.Delivered)
	count(describe("recipients_rejected_total", "Recipients rejected permanently over SMTP."), c.Rejected)
	count(describe("recipients_bounced_total", "Recipients whose delivery failed permanently."), c.Bounced)
	signIns := describe("sign_ins_total", "Sign-ins that this node decided, over all protocols.", "result")
	count(signIns, c.SignIns, "success")
	count(signIns, c.FailedSignIns, "failure")
	ch <- prometheus.MustNewConstHistogram(describe("delivery_duration_seconds", "Time from acceptance to delivery, per recipient."),
		uint64(c.Delivered), float64(c.DeliveryMillis)/1000, buckets)
}
