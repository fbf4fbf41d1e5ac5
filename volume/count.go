package volume

import (
	"fmt"
	"strings"
)

// Count puts a number before a noun, for messages: "1 file", "2 files", "3 more copies".
func Count[T int | int64 | uint64](n T, noun string) string {
	switch stem, y := strings.CutSuffix(noun, "y"); {
	case n == 1:
	case y && !strings.HasSuffix(stem, "e"): // copy, but not key
		noun = stem + "ies"
	default:
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}

// Agree returns the words that agree with a number, such as "is" or "are".
func Agree(n int, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}
