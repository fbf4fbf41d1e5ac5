package catalog

import (
	"reflect"
	"slices"
	"testing"
)

// SnapshotType is the type that is written to disk.
var SnapshotType = reflect.TypeFor[snapshot]()

// Listed returns the table of what was added after version 1.
func Listed() []Feature { return laterFeatures }

// Pretend adds to the table until the test ends. The test must not run in parallel with
// others.
func Pretend(t *testing.T, more ...Feature) {
	was := laterFeatures
	laterFeatures = slices.Concat(was, more)
	t.Cleanup(func() { laterFeatures = was })
}
