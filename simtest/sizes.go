package simtest

import (
	"math"
	"math/rand/v2"
)

// randomBytes limits the total size of a random plan's mail, counted once per receiving mailbox. More makes a seed
// slower without finding more faults.
const randomBytes = 12 << 20

// MeanSize is the mean of realistic body sizes, in bytes.
const MeanSize = 70_000

// realSize returns a realistic body size: 90% are text and small images, 9% are documents, and 1% are several
// megabytes.
func realSize(r *rand.Rand) int {
	least, most := 2e3, 30e3
	switch n := r.IntN(100); {
	case n == 0:
		least, most = 1e6, 6e6
	case n < 10:
		least, most = 100e3, 1e6
	}
	return int(least * math.Pow(most/least, r.Float64()))
}

// RealSizes gives a plan's messages realistic body sizes, up to bytes in total over all mailboxes. If that is not
// enough for all of them, a random selection across the whole plan stays small.
func (p *Plan) RealSizes(r *rand.Rand, bytes int) {
	copies := func(e Event) (n int) {
		for _, to := range e.B {
			if n++; to == "all" {
				n += len(p.Offices) - 1
			}
		}
		return n
	}
	all := 0.0
	for _, e := range p.Events {
		if e.Do == EvMail {
			all += float64(e.N * copies(e))
		}
	}
	share := min(1, float64(bytes)/(all*MeanSize))
	for i, e := range p.Events {
		if e.Do != EvMail {
			continue
		}
		sizes := make([]int, e.N)
		for j := range sizes {
			if n := realSize(r); r.Float64() < share && n*copies(e) <= bytes {
				sizes[j] = n
				bytes -= n * copies(e)
			}
		}
		p.Events[i].Size = sizes
	}
}
