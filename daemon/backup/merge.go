package backup

import (
	"container/heap"
	"context"
)

// mergeMemory is how many bytes of rows a merge reads ahead. Each segment gets at least a page.
const mergeMemory = 2 << 20

// liveRow is the newest record of a key.
type liveRow struct {
	row
	part     int
	number   int  // of the row in its index
	unproven bool // a later record may be lost
}

// cursor walks the rows of one index.
type cursor struct {
	liveRow
	index     *index
	buf, rest []byte
}

// next moves to the next row, and reports false after the last. It reads the given number of pages
// at a time.
func (c *cursor) next(pages int) (ok bool, err error) {
	c.number++
	if c.number >= c.index.rows {
		return false, nil
	}
	if len(c.rest) == 0 {
		if c.buf, err = c.index.readRows(c.buf, c.number/pageRows, pages); err != nil {
			return false, err
		}
		c.rest = c.buf
	}
	c.row, c.rest = decodeRow(c.rest), c.rest[rowSize:]
	return true, nil
}

// cursors is a heap by key. Of equal keys the newest comes first.
type cursors []*cursor

func (h cursors) Len() int { return len(h) }
func (h cursors) Less(i, j int) bool {
	return h[i].key < h[j].key || h[i].key == h[j].key && h[i].part > h[j].part
}
func (h cursors) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *cursors) Push(c any)   { *h = append(*h, c.(*cursor)) }
func (h *cursors) Pop() any {
	c := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return c
}

// eachLive calls do for the files of the log that are not deleted, in the order of their keys.
// Afterwards l.lost tells whether damage may have hidden some.
func (l *Log) eachLive(ctx context.Context, do func(liveRow) error) error {
	return l.eachNewest(ctx, func(e liveRow) error {
		if e.kind == rowDeleted {
			return nil
		}
		return do(e)
	})
}

// eachNewest calls do for the newest row of each key, tombstones included, in the order of the
// keys. It merges the indexes of all parts.
func (l *Log) eachNewest(ctx context.Context, do func(liveRow) error) error {
	pages := min(max(mergeMemory/pageSize/max(len(l.parts), 1), 1), 64)
	h, err := l.openCursors(ctx, pages)
	if err != nil {
		return err
	}
	for len(h) > 0 {
		newest := h[0].liveRow
		if err := do(newest); err != nil {
			return err
		}
		for len(h) > 0 && h[0].key == newest.key {
			switch ok, err := h[0].next(pages); {
			case err != nil:
				return err
			case ok:
				heap.Fix(&h, 0)
			default:
				heap.Pop(&h)
			}
		}
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	return nil
}

// openCursors returns a heap with a cursor at the first row of each part that has rows. The rows of
// a part are unproven if it or a later part has lost records.
func (l *Log) openCursors(ctx context.Context, pages int) (h cursors, err error) {
	unproven := false
	for i := len(l.parts) - 1; i >= 0; i-- {
		p := &l.parts[i]
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if err := p.loadIndex(true); err != nil {
			return nil, err
		}
		unproven = unproven || p.lost != nil
		if p.index == nil {
			continue
		}
		c := &cursor{part: i, number: -1, unproven: unproven, index: p.index}
		if ok, err := c.next(pages); err != nil {
			return nil, err
		} else if ok {
			heap.Push(&h, c)
		}
	}
	return h, nil
}

// lost returns why some records of the log are unknown, or nil. It knows only of the parts whose
// indexes were loaded.
func (l *Log) lost() error {
	for _, p := range l.parts {
		if p.lost != nil {
			return p.lost
		}
	}
	return nil
}
