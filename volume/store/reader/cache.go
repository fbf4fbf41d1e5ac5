package reader

import (
	"sync/atomic"
	"time"
)

// Cache holds small records that are read again and again, so that reading them costs
// no system call. It keeps them as they were in .dat, where no published record moves or
// changes, and each read checks them. After a second a record is read from .dat again, so
// that damage shows. It also has the sums of long records.
type Cache struct {
	seen    [cacheSlots]atomic.Uint64 // the place read last among those that share a slot
	records [cacheSlots]atomic.Pointer[cachedRecord]
	long    longSums
}

const (
	cacheSlots    = 4096        // a power of two
	maxCachedSize = 4 << 10     // bytes of the largest record
	CacheLifetime = time.Second // of a cached record
)

// cachedRecord is a cached record. It does not keep its .dat open.
type cachedRecord struct {
	file   uint64
	offset int64
	until  time.Time
	bytes  []byte
}

// hashPlace hashes the place of r; hardly any two places have the same hash.
func hashPlace(r Row) uint64 { return (r.in.Number<<40 ^ uint64(r.Offset)) * 0x9e3779b97f4a7c15 }

// get fills buf with the record of r and reports true, if the cache has it and it is still fresh. c
// may be nil.
func (c *Cache) get(r Row, buf []byte, now time.Time) bool {
	if c == nil {
		return false
	}
	k := c.records[hashPlace(r)>>32%cacheSlots].Load()
	return k != nil && k.file == r.in.Number && k.offset == r.Offset && now.Before(k.until) && copy(buf, k.bytes) == len(buf)
}

// put offers a good record to the cache. A slot takes it only if the previous read from the disk that
// fell into this slot was of the same record. So records that are read only once displace nothing.
func (c *Cache) put(r Row, buf []byte, now time.Time) {
	if c == nil || len(buf) > maxCachedSize {
		return
	}
	place := hashPlace(r)
	i := place >> 32 % cacheSlots // the upper bits of the hash are the well-mixed ones
	previous := c.seen[i].Swap(place)
	if previous == place {
		c.records[i].Store(&cachedRecord{file: r.in.Number, offset: r.Offset, until: now.Add(CacheLifetime), bytes: append([]byte(nil), buf...)})
	}
}
