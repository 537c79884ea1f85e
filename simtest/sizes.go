package simtest

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
)

// randomBytes limits the total size of a random plan's mail, counted once per receiving mailbox. More makes a seed
// slower without finding more faults.
const randomBytes = 12 << 20

// MeanSize is the mean of realistic body sizes, in bytes.
const MeanSize = 70_000

// largestSize keeps bodies below the default size limit when the mean is high.
const largestSize = 20_000_000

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

// RealSizes gives a plan's messages realistic body sizes, up to bytes in total over all offices. If that is not
// enough for all of them, a random selection across the whole plan stays small.
func (p *Plan) RealSizes(r *rand.Rand, bytes int) {
	copies := func(e Event) (n int) {
		for _, to := range e.B {
			if n++; to == "all" {
				n += len(p.Offices) - 1
			} else if i := slices.IndexFunc(p.Groups, func(g Group) bool { return g.Name == to }); i >= 0 {
				n += len(p.Groups[i].Members) - 1 // an office stores a message once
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
	mean := cmp.Or(p.MeanSize, MeanSize)
	share := min(1, float64(bytes)/(all*float64(mean)))
	for i, e := range p.Events {
		if e.Do != EvMail {
			continue
		}
		sizes := make([]int, e.N)
		for j := range sizes {
			if n := min(realSize(r)*mean/MeanSize, largestSize); r.Float64() < share && n*copies(e) <= bytes {
				sizes[j] = n
				bytes -= n * copies(e)
			}
		}
		p.Events[i].Size = sizes
	}
}
