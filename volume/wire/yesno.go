package wire

import "strings"

// Yes reports whether the value of a parameter switches something on. Each language prints
// its booleans differently, so all usual spellings count, in any case.
func Yes(value string) bool { return oneOf(value, "true", "1", "t", "yes", "y", "on") }

// No reports whether the value of a parameter switches something off. A value that is
// neither leaves the default.
func No(value string) bool { return oneOf(value, "false", "0", "f", "no", "n", "off") }

func oneOf(value string, words ...string) bool {
	if value == "" {
		return false
	}
	for _, w := range words {
		if strings.EqualFold(value, w) {
			return true
		}
	}
	return false
}
