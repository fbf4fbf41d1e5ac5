package volume_test

import (
	"testing"

	"weedd/volume"
)

func TestAQuotedWordStaysOneWord(t *testing.T) {
	for word, want := range map[string]string{
		"/mnt/backup-1": "/mnt/backup-1", "10.0.0.1:9333,b:9333": "10.0.0.1:9333,b:9333",
		"": "''", "a b": "'a b'", "it's": `'it'\''s'`, "$HOME": "'$HOME'", "~": "'~'", "A=b": "'A=b'", "*": "'*'", "a\n": "'a\n'", "[::1]:9333": "'[::1]:9333'",
	} {
		if got := volume.ShellQuote(word); got != want {
			t.Errorf("%q becomes %s, want %s", word, got, want)
		}
	}
}
