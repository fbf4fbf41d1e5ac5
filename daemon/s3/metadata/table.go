package metadata

// Reader reads rows from one consistent state, in the order of their keys. A failed read is an
// error, and never looks like a missing row (rule N6).
type Reader interface {
	// Get returns the value of a row. The caller may keep it, but must not change it.
	Get(key []byte) (value []byte, found bool, err error)
	// Scan returns a cursor over the rows from lower up to, but without, upper.
	Scan(lower, upper []byte) (Cursor, error)
}

// Cursor walks over rows. It has no row until Seek. Key and Value hold until the next call.
type Cursor interface {
	// Seek moves to the first row at or after key, and reports whether there is one.
	Seek(key []byte) bool
	// SeekBefore moves to the last row before key, and reports whether there is one.
	SeekBefore(key []byte) bool
	Next() bool
	Key() []byte
	Value() []byte
	// Close returns the error that has ended the walk early, if any.
	Close() error
}

// Batch changes rows, all or none. Its reads see its own changes, except in cursors that are
// open already.
type Batch interface {
	Reader
	Set(key, value []byte)
	Delete(key []byte)
	// DeleteRange deletes the rows from lower up to, but without, upper. It costs the same however many they are.
	DeleteRange(lower, upper []byte)
}
