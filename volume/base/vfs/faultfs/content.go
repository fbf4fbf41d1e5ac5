package faultfs

import (
	"math/rand/v2"
	"slices"
)

// content is one state of a file.
type content struct {
	data  []byte
	holes []span // parts of data that take no space; sorted, and apart from each other
	// ballast is nil for an ordinary file. Otherwise data is its beginning, and is shared; see SetBallast.
	ballast []byte
}

// span is the bytes from one offset up to another.
type span struct{ from, to int64 }

// write is a write, a punched hole or a truncation.
type write struct {
	off       int64
	data      []byte
	truncates bool
	hole      bool // data is zeros that take no space
}

func (c *content) clone() content {
	if c.ballast != nil {
		return *c
	}
	return content{data: slices.Clone(c.data), holes: slices.Clone(c.holes)}
}

// allocated returns how much space c takes.
func (c *content) allocated() int64 {
	n := int64(len(c.data))
	for _, h := range c.holes {
		n -= h.to - h.from
	}
	return n
}

// apply carries out w. If w begins past the end, the gap becomes a hole.
func (c *content) apply(w write) {
	size, end := int64(len(c.data)), w.off+int64(len(w.data))
	if c.ballast != nil {
		if w.truncates || end > size {
			c.data = c.ballast[:end]
		}
		return
	}
	if w.truncates && end < size {
		c.data = c.data[:end]
		c.fill(span{end, size})
		return
	}
	if end > int64(cap(c.data)) { // append would copy a growing file five times
		c.data = append(make([]byte, 0, max(end, 2*size)), c.data...)
	}
	c.data = c.data[:max(size, end)]
	if w.off > size {
		clear(c.data[size:w.off])
		c.punch(span{size, w.off})
	}
	copy(c.data[w.off:], w.data)
	if w.hole {
		c.punch(span{w.off, end})
	} else {
		c.fill(span{w.off, end})
	}
}

// punch adds s to the holes.
func (c *content) punch(s span) {
	if s.from == s.to {
		return
	}
	i, j := c.adjacentHoles(s)
	if i < j {
		s = span{min(s.from, c.holes[i].from), max(s.to, c.holes[j-1].to)}
	}
	c.holes = slices.Replace(c.holes, i, j, s)
}

// fill takes s out of the holes.
func (c *content) fill(s span) {
	i, j := c.adjacentHoles(s)
	if i == j || s.from == s.to {
		return
	}
	rest := []span{{c.holes[i].from, s.from}, {s.to, c.holes[j-1].to}}
	c.holes = slices.Replace(c.holes, i, j, slices.DeleteFunc(rest, func(h span) bool { return h.from >= h.to })...)
}

// adjacentHoles returns the range of the holes that overlap s or border on it.
func (c *content) adjacentHoles(s span) (i, j int) {
	for i < len(c.holes) && c.holes[i].to < s.from {
		i++
	}
	for j = i; j < len(c.holes) && c.holes[j].from <= s.to; {
		j++
	}
	return i, j
}

// tear applies w completely, in part or not at all.
func (c *content) tear(w write, rng *rand.Rand) {
	switch rng.IntN(4) {
	case 0:
		return
	case 1: // the beginning only
		if !w.truncates {
			w.data = w.data[:rng.IntN(len(w.data)+1)]
		}
	case 2: // the length, but not all of the bytes: a hole
		if !w.truncates && len(w.data) > 0 {
			w.data = slices.Clone(w.data)
			from := rng.IntN(len(w.data))
			to := from + rng.IntN(len(w.data)-from) + 1
			clear(w.data[w.border(from):w.border(to+sector-1)])
		}
	}
	c.apply(w)
}

// sector is the unit that a disk writes completely or not at all. Real sectors
// have 512 bytes or more. Files in tests are small and should meet borders
// often.
const sector = 8

// border rounds at, an index into the bytes of w, down to a border between two sectors of the file. The
// result stays within those bytes.
func (w write) border(at int) int {
	return min(max(at-int((w.off+int64(at))%sector), 0), len(w.data))
}
