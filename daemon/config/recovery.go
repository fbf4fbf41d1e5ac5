package config

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pelletier/go-toml/v2/unstable"

	"weedd/cluster"
)

// maxComplaints is the number of complaints after which reading stops: such a file is not a configuration.
const maxComplaints = 100

// readAll reads the whole file. It skips statements that are not valid TOML, and
// complains with the correct spelling. So all errors are reported at once, and the
// corrected statements are checked as well.
func (s *scan) readAll(data []byte) {
	lines, valid := countLines(data), true
	for at := 0; ; {
		s.lineAt = func(offset int) int { return lines(at + offset) }
		end := s.read(data[at:])
		err := s.parser.Error()
		if err == nil || len(s.complaints) > maxComplaints {
			break
		}
		valid = false
		begin, stop := findStatement(data[at:], end, err)
		s.recoverStatement(string(data[at+begin:at+stop]), s.lineAt(begin))
		at += stop
	}
	switch {
	case len(s.lines) == 0 && (len(s.complaints) > maxComplaints || !valid && len(s.guesses) == 0):
		s.broken = true
		s.complaints = nil
		s.complain(0, "", "is not a weedd configuration: it has no known key; `weedd config default` prints one to start from")
	case len(s.complaints) > maxComplaints:
		s.broken = true
		s.complain(s.complaints[len(s.complaints)-1].line, "", "too many errors; the rest of the file was not read")
	case valid:
		s.checkWhole(data)
	}
}

var (
	nextStatement = regexp.MustCompile(`^\s*(["']?[\w.-]+["']?\s*=|\[+[\w. ]+\]+\s*(#|$))`)
	openList      = regexp.MustCompile(`^[^#]*[=:]\s*\[[^\]]*$`)
	yamlItem      = regexp.MustCompile(`^\s*-\s`)
)

// findStatement finds the statement on which the parser failed, in whole lines. It begins
// after the last statement read, which ends at end. A list includes all its lines.
func findStatement(data []byte, end int, err error) (begin, stop int) {
	at := len(data)
	var pe *unstable.ParserError
	if errors.As(err, &pe) && pe.Highlight != nil {
		at = cap(data) - cap(pe.Highlight)
	}
	if end > 0 {
		begin = lineEnd(data, end)
	}
	for stop = lineEnd(data, begin); stop <= at && stop < len(data); stop = lineEnd(data, begin) {
		if line := bytes.TrimSpace(data[begin:stop]); len(line) > 0 && line[0] != '#' {
			break
		}
		begin = stop
	}
	if bytes.HasSuffix(bytes.TrimSpace(data[begin:stop]), []byte(":")) { // a YAML list continues below
		for stop < len(data) && yamlItem.Match(data[stop:lineEnd(data, stop)]) {
			stop = lineEnd(data, stop)
		}
	}
	if openList.Match(bytes.TrimSpace(data[begin:stop])) {
		for closed := false; !closed && stop < len(data); {
			next := data[stop:lineEnd(data, stop)]
			if nextStatement.Match(next) {
				break
			}
			closed = bytes.ContainsRune(next, ']')
			stop += len(next)
		}
	}
	return begin, stop
}

// lineEnd returns where the line after the one at offset at begins.
func lineEnd(data []byte, at int) int {
	if i := bytes.IndexByte(data[at:], '\n'); i >= 0 {
		return at + i + 1
	}
	return len(data)
}

var (
	header     = regexp.MustCompile(`^(\[+)\s*["']?([\w.-]+)["']?\s*\]*[,;:]?\s*(.*)$`)
	assignment = regexp.MustCompile(`(?s)^(?:export\s+|set\s+|-+)?["']?(\w[\w.-]*)["']?(\s*[:=]+>?|\s+)(.*)$`)
	pasted     = regexp.MustCompile(`^([>+|$]+|\d+[:.]?)\s*(.*)$`)
)

// recoverStatement complains about a statement that is not valid TOML, and reads what it was meant to
// be.
func (s *scan) recoverStatement(text string, line int) {
	text = strings.TrimSpace(text)
	for _, f := range otherFormatLines {
		if f.looks.MatchString(text) {
			s.complain(line, "", "%s", f.what)
			return
		}
	}
	typed := replaceLookalikes(text)
	if len(text) > 4096 { // too long to be typed by hand
		typed = ""
	}
	if m := header.FindStringSubmatch(typed); m != nil {
		fixed := "[" + m[2] + "]"
		if m[2] == disksKey {
			fixed = "[" + fixed + "]"
		}
		s.readCorrected(line, m[2], fixed, "a section name must be in brackets, on its own line")
		s.readLine(line, m[3])
		return
	}
	if m := pasted.FindStringSubmatch(typed); m != nil && nextStatement.MatchString(m[2]) {
		s.complain(line, "", "%q does not belong before %s; remove it", m[1], shorten(m[2]))
		s.readLine(line, m[2])
		return
	}
	m := assignment.FindStringSubmatch(typed)
	if m == nil || !s.assigns(m[1], strings.TrimSpace(m[2])) {
		s.broken = true
		s.complain(line, "", "%q is not valid TOML; a line is KEY = VALUE, [SECTION] or # COMMENT", shorten(text))
		return
	}
	name, value := m[1], strings.TrimSpace(m[3])
	path := slices.Concat(s.section, strings.Split(name, "."))
	switch full := strings.Join(path, "."); {
	case isSection(name) && strings.Trim(value, "{},") == "":
		s.readCorrected(line, name, "["+name+"]", "a section name must be in brackets, on its own line")
		return
	case (full == disksKey || name == "disks") && strings.Contains(value, "path"):
		s.complain(line, disksKey, "%v", errDisks)
		s.vague = append(s.vague, disksKey)
		return
	}
	literal, bare := s.spellValue(path, value)
	if inlineSecret.MatchString(bare) && strings.HasSuffix(name, "key") { // reported later, without printing it
		s.readLine(line, name+" = "+literal)
		return
	}
	s.readCorrected(line, strings.Join(path, "."), name+" = "+literal, syntaxCause(text, m[2], value, bare, literal))
}

// assigns reports whether a line is meant to set a key although it has something else in
// place of =.
func (s *scan) assigns(name, sign string) bool {
	if strings.Contains(sign, "=") {
		return true
	}
	path := slices.Concat(s.section, strings.Split(name, "."))
	_, known := findKey(strings.Join(path, "."))
	return known || isSection(name) || len(path) == 3 && slices.Contains(diskKeys, path[2]) || sign != "" && len(guessKey(path)) > 0
}

// readCorrected reads the corrected form of an invalid line. If that has errors of its own,
// only those are reported, because they also show the right spelling.
func (s *scan) readCorrected(line int, name, fixed, why string) {
	before := len(s.complaints)
	s.readLine(line, fixed)
	if len(s.complaints) == before {
		s.complain(line, name, "%s; write %s", why, fixed)
	}
}

// readLine reads text as if it were that line of the file.
func (s *scan) readLine(line int, text string) {
	s.lineAt = func(int) int { return line }
	s.read([]byte(text))
}

var remark = regexp.MustCompile(`(^|\s)(#|//|;|--\s).*`)

// spellValue returns the value of a key in TOML, and its bare text without quotes and the
// like.
func (s *scan) spellValue(path []string, value string) (literal, bare string) {
	lines := strings.Split(value, "\n")
	for i, l := range lines {
		lines[i] = strings.TrimSpace(yamlItem.ReplaceAllString(remark.ReplaceAllString(l, ""), ""))
	}
	bare = strings.TrimRight(strings.Join(lines, " "), ",; ")
	k, known := findKey(strings.Join(path, "."))
	if meant := guessKey(path); !known && len(meant) == 1 {
		k, known = findKey(meant[0])
	}
	if !known || len(path) > 2 {
		bare = strings.Trim(bare, `"'`)
		if n, err := parseMax(bare); err == nil && path[len(path)-1] == "max" {
			return strconv.Itoa(n), bare
		}
		return quote(bare), bare
	}
	switch k.value(Default()).(type) {
	case []string, cluster.Role, []Disk:
		bare = strings.NewReplacer(`"`, "", "'", "").Replace(bare)
		bare = strings.TrimSuffix(strings.TrimPrefix(bare, "["), "]")
	default:
		bare = strings.Trim(bare, `"'`)
	}
	if bare == "" {
		return k.example(), bare
	}
	v, err := k.read(bare)
	if err != nil {
		return quote(bare), bare
	}
	return literalOf(v), bare
}

// syntaxCause says why a line is not valid TOML. text is the line as typed, sign and value are
// its parts with lookalikes replaced, and literal is the correct form.
func syntaxCause(text, sign, value, bare, literal string) string {
	if repairQuotes.Replace(text) != text {
		return "the quotes are garbled, probably by a web page or an editor"
	}
	for _, r := range text {
		if c, ok := keyboardChar(r); ok {
			return lookalike(r, c)
		}
	}
	quotes := strings.Count(value, `"`) + strings.Count(value, "'")
	words := strings.Count(literal, `"`) / 2
	list := strings.HasPrefix(literal, "[")
	switch {
	case bare == "":
		return "has no value"
	case strings.TrimSpace(sign) != "=":
		return "= must separate the key from its value"
	case remark.MatchString(value) && !strings.Contains(value, "#"):
		return "comments begin with #"
	case strings.Contains(value, `""`):
		return "the quotes are doubled, probably by a spreadsheet"
	case strings.Count(value, `"`)%2 == 1, strings.Count(value, "'")%2 == 1:
		return "a quote is missing"
	case strings.Contains(value, `\`):
		return `\ starts an escape sequence inside quotes`
	case list && strings.HasPrefix(value, "[") && !strings.Contains(value, "]"):
		return "a list must end with ]"
	case list && quotes == 2*words:
		return "list items must be separated by commas"
	case quotes > 0 && !list, strings.HasSuffix(value, ","), strings.HasSuffix(value, ";"):
		return "nothing may follow the value"
	case literal == "true" || literal == "false":
		return "TOML's only booleans are true and false"
	case words == 0 && strings.Trim(bare, "0123456789") == "":
		return "numbers must not have leading zeros"
	case words == 0:
		return fmt.Sprintf("%s is not a TOML number", shorten(bare))
	}
	return "text needs quotes"
}
