package mailstore

import "testing"

func TestSmallBodiesDoNotDisplaceLargeOnesFromTheCache(t *testing.T) {
	var c bodyCache
	large, sum := bodyCacheKey{seq: 1, size: 5 << 20}, make([]byte, 32)
	c.put(large, sum)
	small := bodyCacheKey{size: 4 << 10}
	for small.seq = 2; small.seq < 50_000; small.seq++ {
		c.put(small, sum)
	}
	if _, ok := c.get(large); !ok {
		t.Error("the large body was evicted")
	}
	if got, want := len(c.classes[small.class()].values), maxClassBytes/small.cost(sum); got != want {
		t.Errorf("%d small bodies are cached, want %d", got, want)
	}
}
