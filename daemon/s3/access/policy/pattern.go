package policy

import (
	"strings"
	"unicode/utf8"
)

// matches reports whether text matches a pattern, in which * is any text and ? is one character. It
// matches the two ends first, and then finds the literals between the stars from left to right, so it
// never backtracks. For that, Parse refuses a ? between two stars.
func matches(pattern, text string) bool {
	head, rest, starred := strings.Cut(pattern, "*")
	text, ok := cutHead(text, head)
	if !ok || !starred {
		return ok && text == ""
	}
	last := strings.LastIndexByte(rest, '*')
	text, ok = cutTail(text, rest[last+1:])
	if !ok {
		return false
	}
	for literal := range strings.SplitSeq(rest[:max(last, 0)], "*") {
		_, text, ok = strings.Cut(text, literal)
		if !ok {
			return false
		}
	}
	return true
}

// cutHead removes from the start of text what a pattern without * matches, and reports whether it matched.
func cutHead(text, pattern string) (string, bool) {
	for {
		literal, rest, wild := strings.Cut(pattern, "?")
		after, ok := strings.CutPrefix(text, literal)
		if !ok || !wild {
			return after, ok
		}
		if after == "" { // no character is left for the ?
			return "", false
		}
		_, size := utf8.DecodeRuneInString(after)
		text, pattern = after[size:], rest
	}
}

// cutTail removes from the end of text what a pattern without * matches, and reports whether it matched.
func cutTail(text, pattern string) (string, bool) {
	for {
		wild := strings.LastIndexByte(pattern, '?')
		before, ok := strings.CutSuffix(text, pattern[wild+1:])
		if !ok || wild < 0 {
			return before, ok
		}
		if before == "" { // no character is left for the ?
			return "", false
		}
		_, size := utf8.DecodeLastRuneInString(before)
		text, pattern = before[:len(before)-size], pattern[:wild]
	}
}

// searches returns the part of a pattern between its first and its last *. Only that part makes
// matches read the whole text.
func searches(pattern string) string {
	_, rest, _ := strings.Cut(pattern, "*")
	return rest[:max(strings.LastIndexByte(rest, '*'), 0)]
}

// literal returns a text in the spelling in which patterns match it: each * and ? becomes a byte that UTF-8 lacks.
// The value of a variable gets into a pattern in the same spelling, and so is no wildcard there.
var literal = strings.NewReplacer("*", "\xff", "?", "\xfe").Replace

var fromLiteral = strings.NewReplacer("\xff", "*", "\xfe", "?").Replace

// literalHead returns a pattern up to its first wildcard.
func literalHead(pattern string) string {
	if i := strings.IndexAny(pattern, "*?"); i >= 0 {
		return pattern[:i]
	}
	return pattern
}
