package names

// Quota bounds what a bucket stores. Old versions count for both limits, and the parts of open
// uploads for Bytes. A limit of 0 is none.
type Quota struct {
	Bytes, Objects int64
}
