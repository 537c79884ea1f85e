package mailstore

import (
	"crypto/sha256"
	mathbits "math/bits"
	"sync"

	"posthouse/mailstore/log"
	"posthouse/transport"
)

// BodyOffer lets a replica store a delivered message without its bytes, if its node has them for another message.
type BodyOffer struct {
	Sum       [sha256.Size]byte   `cbor:"1,keyasint"` // of the message as served
	Delivered transport.MessageID `cbor:"2,keyasint"`
}

const (
	// minOfferBytes is the size below which sharing a body saves less than it costs.
	minOfferBytes = 2 << 10
	// alwaysOfferBytes is the size from which a message is offered even if its delivery had one recipient. Others may
	// have got it in a later attempt.
	alwaysOfferBytes = 256 << 10
)

// offer returns the offer for a message, or nil if it is unlikely to be shared or cannot be read.
func (s *Store) offer(m *DeltaMessage) *BodyOffer {
	var r deliverRecord
	rec, err := s.j.Record(m.ref)
	if err != nil || rec.Kind != log.KindDeliver || decode(rec.Meta, &r) != nil {
		return nil
	}
	wasSharedByReplica := r.Source != nil && r.LegSeq == 0
	if len(r.Copies) == 1 && !wasSharedByReplica && m.Size < alwaysOfferBytes {
		return nil
	}
	body, source := s.servedBody(m.ref, &r)
	key := bodyCacheKey{seq: source.Seq, size: m.Size, prefix: string(r.Prefix)}
	sum, ok := s.sums.get(key)
	if !ok {
		computed, err := Sum(body)
		if err != nil {
			return nil
		}
		sum = computed[:]
		s.sums.put(key, sum)
	}
	return &BodyOffer{Sum: [sha256.Size]byte(sum), Delivered: r.ID}
}

// ForgetOffers makes AddSums read bodies again before it offers them. Call it when an offered body is unreadable.
func (s *Store) ForgetOffers() { s.sums.clear() }

// bodyCache stores what was computed from bodies. Each power of two of the body size has its own space, so that
// millions of small messages do not displace the large ones. The zero value is empty. It is safe for concurrent use.
type bodyCache struct {
	mu      sync.Mutex
	classes [64]struct {
		values map[bodyCacheKey][]byte
		bytes  int
	}
}

type bodyCacheKey struct {
	seq    uint64 // of the record with the body
	size   int64  // bytes as served
	prefix string
}

// maxClassBytes bounds one size class. Messages of 2 KiB to 72 MiB fall into 16 classes.
const maxClassBytes = 512 << 10

func (k bodyCacheKey) class() int { return mathbits.Len64(uint64(k.size)) }

func (k bodyCacheKey) cost(value []byte) int {
	const overheadBytes = 96
	return overheadBytes + len(k.prefix) + cap(value)
}

func (c *bodyCache) get(key bodyCacheKey) ([]byte, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	value, ok := c.classes[key.class()].values[key]
	return value, ok
}

// put evicts at random, because a first copy passes over the same bodies once for each mailbox. Evicting the oldest
// would always remove the next one that is needed.
func (c *bodyCache) put(key bodyCacheKey, value []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	class := &c.classes[key.class()]
	if _, ok := class.values[key]; ok || key.cost(value) > maxClassBytes {
		return
	}
	class.bytes += key.cost(value)
	for k, v := range class.values {
		if class.bytes <= maxClassBytes {
			break
		}
		class.bytes -= k.cost(v)
		delete(class.values, k)
	}
	if class.values == nil {
		class.values = map[bodyCacheKey][]byte{}
	}
	class.values[key] = value
}

func (c *bodyCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.classes[:])
}
