package volume

import (
	"fmt"
	"strings"
)

// Count puts a number before a noun, for messages: "1 file", "2 files", "3 more copies".
func Count[T int | int64 | uint64](n T, noun string) string {
	switch {
	case n == 1:
		return fmt.Sprint(n, " ", noun)
	case strings.HasSuffix(noun, "ey"), strings.HasSuffix(noun, "ay"): // key, day
	case strings.HasSuffix(noun, "y"):
		return fmt.Sprint(n, " ", strings.TrimSuffix(noun, "y"), "ies")
	}
	return fmt.Sprint(n, " ", noun, "s")
}

// Agree returns the words that agree with a number, such as "is" or "are".
func Agree(n int, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}
