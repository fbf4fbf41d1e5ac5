package textfile

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
)

// maxSecretFile leaves room for a credentials file with hundreds of sessions.
const maxSecretFile = 1 << 20

// ReadSecret returns the text of a file with a secret, without the space around it. Its errors name the
// file, and quote nothing of it.
func ReadSecret(path string) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, maxSecretFile+1))
	if err != nil {
		return "", err
	}
	if len(data) > maxSecretFile {
		return "", fmt.Errorf("%s is too large for a file with secrets; the limit is 1 MiB", path)
	}
	text := strings.TrimSpace(string(Normalize(data)))
	if !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' }) {
		return text, nil // printable ASCII is accepted, even if Decode would take its first bytes for another file format
	}
	if _, err := Decode(data); err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}

var comment = regexp.MustCompile(`\s+[#;].*`)

// Uncomment removes a comment from the end of a value.
func Uncomment(value string) string { return comment.ReplaceAllString(value, "") }

// Unquote removes a pair of quotes around a value.
func Unquote(value string) string {
	if len(value) > 1 && value[0] == value[len(value)-1] && (value[0] == '"' || value[0] == '\'') {
		return value[1 : len(value)-1]
	}
	return value
}

// Stray says what a secret has that was probably not meant as a part of it; "" if nothing. The result
// is a sentence without its subject. Nothing is removed from a secret, since it may have any punctuation.
func Stray(secret string) string {
	switch {
	case Unquote(secret) != secret:
		return "has quotes around it, which count as a part of it"
	case Uncomment(secret) != secret:
		return "seems to end with a comment, which counts as a part of it"
	}
	return ""
}
