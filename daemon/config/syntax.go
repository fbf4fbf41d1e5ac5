package config

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pelletier/go-toml/v2/unstable"

	"weedd/volume"
)

// This file explains a syntax error. The parser's own words name characters and states, so a hint
// for a common mistake takes their place where one fits.

// complainOfSyntax replaces all complaints by one about the statement at which the parser has failed.
// That is the first statement after the line lastRead.
func (s *scan) complainOfSyntax(data []byte, lastRead int, err error) {
	lines := strings.Split(string(data), "\n")
	failedLine := len(lines)
	if pe, ok := errors.AsType[*unstable.ParserError](err); ok && pe.Highlight != nil {
		failedLine = s.lineAt(cap(data) - cap(pe.Highlight)) // the highlight is a part of data
	}
	line := min(lastRead+1, failedLine)
	for line < failedLine && blankOrComment.MatchString(lines[line-1]) {
		line++
	}
	key, hint := s.explainSyntax(strings.TrimSpace(lines[line-1]))
	if hint == "" {
		hint = fmt.Sprintf("is not valid TOML (%v); a line is KEY = VALUE, [SECTION] or # COMMENT", err)
	}
	if failedLine > line {
		hint += fmt.Sprintf(" (the error is in line %d, or before it)", failedLine)
	}
	s.complaints, s.invalid = nil, true
	s.complain(line, key, "%s", hint)
}

var (
	blankOrComment = regexp.MustCompile(`^\s*(#|$)`)
	assignment     = regexp.MustCompile(`^["']?(\w[\w.-]*)["']?\s*([:=])\s*(.*)$`)
	remark         = regexp.MustCompile(`(^|\s)(#|//|;|--\s).*`)
	leadingZero    = regexp.MustCompile(`^0\d+$`)
)

// otherFormatLines lists lines that come from other formats and mean nothing in TOML.
var otherFormatLines = []struct {
	looks *regexp.Regexp
	what  string
}{
	{regexp.MustCompile(`^(---|\.\.\.)$|^[{}\]),;]+$`), "means nothing in TOML; remove the line"},
	{regexp.MustCompile("^(```|~~~)"), "is a Markdown code fence; remove the line"},
	{regexp.MustCompile(`^(//|;|--|/\*|\*|<!--|%|')`), "is not a TOML comment; comments begin with #"},
	{regexp.MustCompile(`^(<<<<<<<|=======|>>>>>>>)`), "is a git conflict marker; keep one of the two sides, and remove the markers"},
	{regexp.MustCompile(`^([>+|$]|\d+[:.]?\s+\w.*=)`), "begins with a mark or a number from a mail, a diff or a listing; remove that"},
}

// explainSyntax returns a hint for the first line of an invalid statement, and the key that the line
// sets. Each is "" if there is none.
func (s *scan) explainSyntax(text string) (name, hint string) {
	for _, f := range otherFormatLines {
		if f.looks.MatchString(text) {
			return "", f.what
		}
	}
	typed := replaceLookalikes(text)
	if strings.HasPrefix(typed, "[") {
		return "", cmp.Or(characterHint(text), "a section name must be in brackets, on its own line")
	}
	m := assignment.FindStringSubmatch(typed)
	if m == nil {
		return "", characterHint(text)
	}
	name = strings.Join(append(slices.Clone(s.section), m[1]), ".")
	sign, value := m[2], m[3]
	if name == disksKey && strings.Contains(value, "{") {
		return name, errDisks.Error()
	}
	if name == issuersKey {
		return name, `write a list of tables, each on one line, as in [{ url = "https://id.example.org" }]`
	}
	corrected, err := correctValue(name, value)
	if err != nil {
		return name, err.Error()
	}
	hint = cmp.Or(characterHint(text), assignmentHint(sign, value, corrected))
	if corrected != "" {
		hint += fmt.Sprintf("; write %s = %s", m[1], corrected)
	}
	return name, hint
}

// correctValue returns in TOML what a value was meant to be, or an error if it does not suit its key.
// It returns "" for an unknown key, for a list, and for a key whose value may be a secret.
func correctValue(name, value string) (string, error) {
	k, known := findKey(name)
	if !known || strings.HasPrefix(value, "[") || strings.Contains(name, "key") || name == alertsToKey || name == heartbeatKey {
		return "", nil
	}
	bare := strings.Trim(remark.ReplaceAllString(value, ""), "\"',; \t")
	if bare == "" {
		return k.example(), nil
	}
	v, err := k.decodeText(bare, strconv.Quote(volume.Clip(bare)))
	if err != nil {
		return "", err
	}
	return literalOf(v), nil
}

// characterHint names a character of text that only looks like one on the keyboard; "" if there is none.
func characterHint(text string) string {
	if repairQuotes.Replace(text) != text {
		return "the quotes are garbled, probably by a web page or an editor"
	}
	for _, r := range text {
		if c, ok := keyboardChar(r); ok {
			return lookalike(r, c)
		}
	}
	return ""
}

// assignmentHint says why a key followed by sign and value is not valid TOML, or returns "". corrected
// comes from correctValue.
func assignmentHint(sign, value, corrected string) string {
	comment := strings.TrimSpace(remark.FindString(value))
	value = strings.TrimSpace(remark.ReplaceAllString(value, ""))
	switch {
	case sign != "=":
		return "= must separate the key from its value"
	case value == "":
		return "has no value"
	case comment != "" && comment[0] != '#':
		return "comments begin with #"
	case strings.Contains(value, `""`):
		return "the quotes are doubled, probably by a spreadsheet"
	case strings.Count(value, `"`)%2 == 1, strings.Count(value, "'")%2 == 1:
		return "a quote is missing"
	case strings.Contains(value, `"`) && strings.Contains(value, `\`):
		return `\ starts an escape sequence inside quotes`
	case value[0] == '[':
		return "a list has its items in quotes, with commas between them, and ends with ]"
	case value[0] == '{':
		return ""
	case strings.ContainsAny(value, `"'`), strings.HasSuffix(value, ","), strings.HasSuffix(value, ";"):
		return "nothing may follow the value"
	case corrected == "true" || corrected == "false":
		return "TOML's only booleans are true and false"
	case strings.Contains(corrected, `"`):
		return "text needs quotes"
	case leadingZero.MatchString(value):
		return "numbers must not have leading zeros"
	case corrected != "":
		return volume.Clip(value) + " is not a TOML number"
	}
	return "text needs quotes"
}
