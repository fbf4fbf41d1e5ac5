package store

import (
	"slices"
	"testing"
)

// shortOr returns short under -short, and whole otherwise.
func shortOr[T any](short, whole T) T {
	if testing.Short() {
		return short
	}
	return whole
}

// stride returns the step from one operation that gets a fault to the next. It is a prime, so that the
// tests which vary the fault by the operation's number still meet every variant under -short.
func stride() int { return shortOr(13, 1) }

// skipIfShortUnless skips the case name of a costly table under -short, unless it is one of kept.
func skipIfShortUnless(t *testing.T, name string, kept ...string) {
	t.Helper()
	if testing.Short() && !slices.Contains(kept, name) {
		t.Skip("-short runs only some cases, since each writes many megabytes")
	}
}
