package recent

import "testing"

func TestCacheKeepsOnlyWhatIsUsed(t *testing.T) {
	c := Cache[int, int]{Generation: 100}
	for i := range 3 * c.Generation {
		c.Put(i, i+1)
		if value, _ := c.Get(0); value != 1 {
			t.Fatalf("a used entry was dropped after %d others", i)
		}
	}
	if _, ok := c.Get(1); ok || len(c.current)+len(c.previous) > 2*c.Generation {
		t.Error("unused entries stay")
	}
}
