package reader

import "sync"

const (
	// sumsMemory is how many bytes the sums of a node's long files take at most. Those of 100 GB fit into half of it.
	sumsMemory = 8 << 20
	// sumsOverhead is what the sums of a file take besides their hashes.
	sumsOverhead = 128
)

// longSums remembers the sums of long files that were read, so that reading a part of one costs no more than that
// part. Those that have not been used for a while are forgotten.
type longSums struct {
	mu                sync.Mutex
	current, previous map[recordPlace]dataSums
	memory            int // of current
}

type recordPlace struct {
	file   uint64
	offset int64
}

func placeOf(r Row) recordPlace { return recordPlace{r.in.Number, r.Offset} }

// sumsOf returns the sums of a record; the zero value if they are not known. c may be nil.
func (c *Cache) sumsOf(r Row) dataSums {
	if c == nil {
		return dataSums{}
	}
	c.long.mu.Lock()
	defer c.long.mu.Unlock()
	if sums, ok := c.long.current[placeOf(r)]; ok {
		return sums
	}
	return c.long.previous[placeOf(r)]
}

// putSums remembers sums. When the current map is full it becomes the previous one, and what was in that
// is forgotten. c may be nil.
func (c *Cache) putSums(r Row, sums dataSums) {
	if c == nil {
		return
	}
	s := &c.long
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, ok := s.current[placeOf(r)]; ok {
		return
	}
	if s.current == nil || s.memory >= sumsMemory/2 {
		s.previous, s.current, s.memory = s.current, map[recordPlace]dataSums{}, 0
	}
	s.current[placeOf(r)] = sums
	s.memory += sumsOverhead + 8*len(sums.hashes)
}

func (c *Cache) forgetSums(r Row) {
	if c == nil {
		return
	}
	c.long.mu.Lock()
	defer c.long.mu.Unlock()
	delete(c.long.current, placeOf(r))
	delete(c.long.previous, placeOf(r))
}
