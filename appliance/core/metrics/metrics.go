// Package metrics exposes a node's metrics to Prometheus. It measures nothing itself: every value
// is read from the node's status and counters at scrape time.
package metrics

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

// Metric is an unlabeled counter or gauge that one of the node's components maintains.
type Metric struct {
	// Name is the metric's name without the prefix "posthouse_". A counter's name ends in "_total".
	Name string
	// Help is the description that Prometheus shows for the metric.
	Help string
	// IsGauge is true for a gauge and false for a counter.
	IsGauge bool
	// Value is the current value, in the unit that Name indicates.
	Value float64
}

// Source is a component that maintains metrics.
type Source interface {
	Metrics() []Metric
}

// New returns a gatherer for a node's metrics. The gatherer calls its arguments on every scrape.
func New(status func(context.Context) (apitypes.Status, error), mail MailSource, sources ...Source) prometheus.Gatherer {
	r := prometheus.NewRegistry()
	r.MustRegister(counted(sources), mail)
	r.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	r.MustRegister(&collector{status: status,
		waiting: prometheus.NewDesc("posthouse_queue_recipients", "Recipients queued on this node, by destination.",
			[]string{"destination"}, nil),
		up: prometheus.NewDesc("posthouse_member_up", "Whether a node of the mesh is reachable from this node.", []string{"member"}, nil),
		maintenance: prometheus.NewDesc("posthouse_member_maintenance", "Whether a node of the mesh is in maintenance.",
			[]string{"member"}, nil),
		rtt:    prometheus.NewDesc("posthouse_member_rtt_seconds", "Smoothed round-trip time to a node.", []string{"member"}, nil),
		term:   prometheus.NewDesc("posthouse_term", "Current election term.", nil, nil),
		master: prometheus.NewDesc("posthouse_master", "Whether this node is the master.", nil, nil),
		ok:     prometheus.NewDesc("posthouse_healthy", "Whether the node's overall health status is OK.", nil, nil),
		alerts: prometheus.NewDesc("posthouse_alerts", "Active alerts that this node has detected itself.", []string{"name", "severity"}, nil),
	})
	return r
}

// counted is a collector for the metrics that the node's components maintain.
type counted []Source

// Describe implements prometheus.Collector. It sends no descriptors, because a metric may be
// missing until the store is open.
func (counted) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector: it sends the current value of each metric of the sources.
func (sources counted) Collect(ch chan<- prometheus.Metric) {
	var all []Metric
	for _, s := range sources {
		all = append(all, s.Metrics()...)
	}
	for _, x := range all {
		kind := prometheus.CounterValue
		if x.IsGauge {
			kind = prometheus.GaugeValue
		}
		ch <- prometheus.MustNewConstMetric(prometheus.NewDesc("posthouse_"+x.Name, x.Help, nil, nil), kind, x.Value)
	}
}

type collector struct {
	status                                                  func(context.Context) (apitypes.Status, error)
	waiting, up, maintenance, rtt, term, master, ok, alerts *prometheus.Desc
}

// Describe implements prometheus.Collector: it sends the descriptors of the metrics that are
// derived from the node's status.
func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{c.waiting, c.up, c.maintenance, c.rtt, c.term, c.master, c.ok, c.alerts} {
		ch <- d
	}
}

// Collect implements prometheus.Collector: it sends the metrics that are derived from the node's
// status, or none if the status is unavailable.
func (c *collector) Collect(ch chan<- prometheus.Metric) {
	s, err := c.status(context.Background())
	if err != nil {
		return
	}
	num := func(b bool) float64 {
		if b {
			return 1
		}
		return 0
	}
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	for _, m := range s.Members {
		gauge(c.waiting, float64(m.QueuedRecipients), m.Name)
		gauge(c.up, num(m.State == string(mesh.Serving)), m.Name)
		gauge(c.maintenance, num(m.IsInMaintenance), m.Name)
		gauge(c.rtt, m.RTTMillis/1000, m.Name)
	}
	gauge(c.waiting, float64(s.QueuedExternal), "outside")
	gauge(c.term, float64(s.Term))
	gauge(c.master, num(s.Master == s.Node && s.Master != ""))
	gauge(c.ok, num(s.Health.OK))
	active := map[[2]string]float64{}
	for _, a := range s.Conditions {
		if a.Office == "" { // other offices export their own, and a stolen one must not choose labels
			active[[2]string{a.Name, a.Severity.String()}]++
		}
	}
	for labels, count := range active {
		gauge(c.alerts, count, labels[:]...)
	}
}
