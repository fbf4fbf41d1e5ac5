package needle_test

import (
	"strings"
	"testing"

	"weedd/volume/needle"
)

func TestALongNameKeepsItsExtension(t *testing.T) {
	t.Parallel()
	n := strings.Repeat
	for _, c := range []struct{ why, name, want string }{
		{"one that just fits", n("n", 251) + ".txt", n("n", 251) + ".txt"},
		{"one byte more", n("n", 252) + ".txt", n("n", 251) + ".txt"},
		{"no extension", n("n", 300), n("n", 255)},
		{"a dot that begins no extension", "Dr. " + n("n", 300), "Dr. " + n("n", 251)},
		{"a packed archive", n("n", 300) + ".tar.gz", n("n", 248) + ".tar.gz"},
		{"characters of three bytes", n("語", 100) + ".pdf", n("語", 83) + ".pdf"},
		{"characters of four bytes", n("🌱", 100) + ".png", n("🌱", 62) + ".png"},
		{"another character set", n("\xa4", 300) + ".png", n("\xa4", 248) + ".png"},
	} {
		if got := needle.FitName(c.name); got != c.want {
			t.Errorf("%s: %q", c.why, got)
		}
	}
}
