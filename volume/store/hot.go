package store

import (
	"sync/atomic"
	"time"
)

// hot is a cache of small records that are read again and again, so that reading them costs
// no system call. It keeps them as they were in .dat, where no published record moves or
// changes, and each read checks them. After a second a record is read from .dat again, so
// that damage shows.
type hot struct {
	seen    [hotRecords]atomic.Uint64 // the place read last among those that share a slot
	records [hotRecords]atomic.Pointer[hotRecord]
}

const (
	hotRecords  = 4096    // a power of two
	hotSize     = 4 << 10 // bytes of the largest record
	hotLifetime = time.Second
)

// hotRecord is a cached record. It does not keep its .dat open.
type hotRecord struct {
	file   uint64
	offset int64
	until  time.Time
	bytes  []byte
}

// hashPlace hashes the place of r; hardly any two places have the same hash.
func hashPlace(r Row) uint64 { return (r.in.Number<<40 ^ uint64(r.Offset)) * 0x9e3779b97f4a7c15 }

// get fills buf with the record of r, if it is cached.
func (h *hot) get(r Row, buf []byte, now time.Time) bool {
	if h == nil {
		return false
	}
	k := h.records[hashPlace(r)>>32%hotRecords].Load()
	return k != nil && k.file == r.in.Number && k.offset == r.Offset && now.Before(k.until) && copy(buf, k.bytes) == len(buf)
}

// put caches a good record when it is read from .dat for the second time.
func (h *hot) put(r Row, buf []byte, now time.Time) {
	if h == nil || len(buf) > hotSize {
		return
	}
	place := hashPlace(r)
	if i := place >> 32 % hotRecords; h.seen[i].Swap(place) == place {
		h.records[i].Store(&hotRecord{r.in.Number, r.Offset, now.Add(hotLifetime), append([]byte(nil), buf...)})
	}
}
