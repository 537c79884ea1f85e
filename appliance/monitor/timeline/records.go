package timeline

import (
	"maps"
	"slices"
	"sort"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// reach is how one office sees another. The values are stored.
type reach uint8

const (
	direct   reach = iota
	indirect       // through a third office
	unreachable
	departed // it announced its shutdown
	unsure   // there has not been enough time to connect
)

func (r reach) isUp() bool   { return r <= indirect }
func (r reach) isDown() bool { return r == unreachable || r == departed }

// period is a time in which an office was running and its view of the mesh did not change. It is stored and sent as CBOR.
type period struct {
	// Start and End are Unix times. The End of the current period advances once a minute.
	Start int64 `cbor:"1,keyasint"`
	End   int64 `cbor:"2,keyasint"`
	// Boot is one higher after each start of the node. It differs by more after a restore, and after runs that recorded nothing.
	Boot    uint64 `cbor:"3,keyasint"`
	Version string `cbor:"4,keyasint,omitempty"`
	// IsStopped is true if the period ended with a clean shutdown.
	IsStopped bool `cbor:"5,keyasint,omitempty"`
	// Peers holds the offices that were not connected directly, and LastAdmitted is when the newest known office joined.
	Peers        map[mesh.NodeID]reach `cbor:"6,keyasint,omitempty"`
	LastAdmitted domain.Time           `cbor:"7,keyasint,omitempty"`
	// Master is 0 if none was known. Election increases with each new master.
	Master   mesh.NodeID `cbor:"8,keyasint,omitempty"`
	Election uint64      `cbor:"9,keyasint,omitempty"`
	// Drained lists the offices that were in maintenance.
	Drained []mesh.NodeID `cbor:"10,keyasint,omitempty"`
	// Users is the number of users hosted at the office.
	Users int `cbor:"11,keyasint,omitempty"`
	// Queued is the peak number of messages that waited for each office that was down. The key 0 stands for the Internet.
	Queued map[mesh.NodeID]int `cbor:"12,keyasint,omitempty"`
	// Failovers holds the offices whose mailboxes this one took over.
	Failovers map[mesh.NodeID]failover `cbor:"13,keyasint,omitempty"`
	// Restarts holds the planned restarts of the offices that were down, and of this one if the period ended with its stop.
	Restarts map[mesh.NodeID]restart `cbor:"14,keyasint,omitempty"`
}

// hasSameView reports whether q continues p.
func (p *period) hasSameView(q *period) bool {
	return p.Boot == q.Boot && p.Version == q.Version && p.LastAdmitted == q.LastAdmitted && p.Master == q.Master &&
		p.Election == q.Election && maps.Equal(p.Peers, q.Peers) && slices.Equal(p.Drained, q.Drained) && maps.Equal(p.Restarts, q.Restarts)
}

// countBefore returns the number of periods that start before the Unix time t.
func countBefore(periods []period, t int64) int {
	return sort.Search(len(periods), func(i int) bool { return periods[i].Start >= t })
}

// sample holds one office's figures for a minute or an hour. It is stored and sent as a CBOR array, so figures can only be appended.
type sample []int64

// The indexes of a sample. The fields of countFields follow.
const (
	peakQueued  = iota // the maximum
	leastFreeMB        // the minimum; 0 if unknown
	rttMicros          // the sum of rttCount measurements
	rttCount
	firstCount
)

func countFields(c *apitypes.MailCounts) []*int64 {
	return []*int64{&c.Internal, &c.Inbound, &c.Outbound, &c.Spam, &c.Viruses, &c.Attachments, &c.Delivered, &c.Rejected, &c.Bounced,
		&c.DeliveryMillis, &c.SignIns, &c.FailedSignIns}
}

// sampleLen is the number of figures that this version knows.
const sampleLen = firstCount + 12

// merge returns the figures of two samples of the same office together. Either may be shorter than sampleLen, or nil.
func (a sample) merge(b sample) sample {
	sum := make(sample, sampleLen)
	copy(sum, a)
	for i, v := range b[:min(len(b), sampleLen)] {
		switch {
		case i == peakQueued:
			sum[i] = max(sum[i], v)
		case i == leastFreeMB && v > 0 && sum[i] > 0:
			sum[i] = min(sum[i], v)
		default:
			sum[i] += v
		}
	}
	return sum
}

// resolution is a kind of stored sample.
type resolution struct {
	prefix  string
	seconds int64
	keep    time.Duration
}

var (
	minutes = resolution{"timeline/minutes/", 60, 2 * 24 * time.Hour}
	hours   = resolution{"timeline/hours/", 3600, 397 * 24 * time.Hour} // 13 months
)

// floor returns the start of the sample that contains the Unix time t.
func (r resolution) floor(t int64) int64 { return t - t%r.seconds }

// batch is a part of one office's history. It is the response of copyService.
type batch struct {
	// Until is the Unix time up to which the batch completes the history.
	Until   int64    `cbor:"1,keyasint"`
	Periods []period `cbor:"2,keyasint,omitempty"`
	// Minutes and Hours are keyed by their start.
	Minutes map[int64]sample `cbor:"3,keyasint,omitempty"`
	Hours   map[int64]sample `cbor:"4,keyasint,omitempty"`
}

func (b *batch) samples(r resolution) map[int64]sample {
	if r == minutes {
		return b.Minutes
	}
	return b.Hours
}
