// Package recent caches recently used values, such as those derived from messages. It uses two maps instead of a linked list,
// so an entry with a small value takes a third of the memory that it takes in hashicorp/golang-lru.
package recent

import (
	"cmp"
	"sync"
)

const defaultGeneration = 8192

// Cache holds at least the last Generation values that were used, and at most twice as many. The zero value is an empty
// cache. It is safe for concurrent use.
type Cache[K comparable, V any] struct {
	// Generation is the number of entries in each of the two maps; 0 means 8,192. Set it before the first use.
	Generation int

	mu                sync.Mutex
	current, previous map[K]V
}

// Get returns the value for key, and counts as a use of it.
func (c *Cache[K, V]) Get(key K) (V, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if value, ok := c.current[key]; ok {
		return value, true
	}

	value, ok := c.previous[key]
	if ok {
		c.putLocked(key, value)
	}
	return value, ok
}

// Put stores the value for key.
func (c *Cache[K, V]) Put(key K, value V) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.putLocked(key, value)
}

func (c *Cache[K, V]) putLocked(key K, value V) {
	if c.current == nil || len(c.current) >= cmp.Or(c.Generation, defaultGeneration) {
		c.previous = c.current
		c.current = map[K]V{}
	}
	c.current[key] = value
}
