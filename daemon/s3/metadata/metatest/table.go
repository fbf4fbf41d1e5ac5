package metatest

import (
	"bytes"
	"slices"
	"strings"

	"weedd/daemon/s3/metadata"
)

// Table is an ordered table in memory. It is a metadata.Batch whose changes count at once. The zero
// value is empty. It is not safe for concurrent changes.
type Table struct {
	rows []row
}

type row struct {
	key   string
	value []byte
}

func search(rows []row, key []byte) (int, bool) {
	return slices.BinarySearchFunc(rows, string(key), func(r row, key string) int { return strings.Compare(r.key, key) })
}

// Clone returns a table that has the same rows, and changes on its own.
func (t *Table) Clone() *Table { return &Table{slices.Clone(t.rows)} }

// Get implements metadata.Reader.
func (t *Table) Get(key []byte) ([]byte, bool, error) {
	i, found := search(t.rows, key)
	if !found {
		return nil, false, nil
	}
	return bytes.Clone(t.rows[i].value), true, nil
}

// Set implements metadata.Batch.
func (t *Table) Set(key, value []byte) {
	i, found := search(t.rows, key)
	if !found {
		t.rows = slices.Insert(t.rows, i, row{key: string(key)})
	}
	t.rows[i].value = bytes.Clone(value)
}

// Delete implements metadata.Batch.
func (t *Table) Delete(key []byte) {
	if i, found := search(t.rows, key); found {
		t.rows = slices.Delete(t.rows, i, i+1)
	}
}

// DeleteRange implements metadata.Batch.
func (t *Table) DeleteRange(lower, upper []byte) {
	from, _ := search(t.rows, lower)
	to, _ := search(t.rows, upper)
	t.rows = slices.Delete(t.rows, from, to)
}

// Scan implements metadata.Reader.
func (t *Table) Scan(lower, upper []byte) (metadata.Cursor, error) {
	from, _ := search(t.rows, lower)
	to, _ := search(t.rows, upper)
	return &cursor{rows: slices.Clone(t.rows[from:max(from, to)])}, nil
}

// cursor reuses its buffers, as a database does, so that a caller who keeps them is found out.
type cursor struct {
	rows       []row
	at         int
	key, value []byte
}

func (c *cursor) moveTo(i int) bool {
	clear(c.key)
	clear(c.value)
	c.at = i
	if i < 0 || i >= len(c.rows) {
		return false
	}
	c.key, c.value = append(c.key[:0], c.rows[i].key...), append(c.value[:0], c.rows[i].value...)
	return true
}

func (c *cursor) Seek(key []byte) bool {
	i, _ := search(c.rows, key)
	return c.moveTo(i)
}

func (c *cursor) SeekBefore(key []byte) bool {
	i, _ := search(c.rows, key)
	return c.moveTo(i - 1)
}

func (c *cursor) Next() bool    { return c.moveTo(c.at + 1) }
func (c *cursor) Key() []byte   { return c.key }
func (c *cursor) Value() []byte { return c.value }

func (c *cursor) Close() error {
	c.moveTo(len(c.rows))
	return nil
}
