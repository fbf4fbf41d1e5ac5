package config

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pelletier/go-toml/v2"
	"github.com/pelletier/go-toml/v2/unstable"

	"weedd/volume"
)

// A scan reads the file key by key and remembers the line of each, which viper cannot
// tell. Values are in their final types.
type scan struct {
	file       string
	values     map[string]any
	lines      map[string]int // of each key and section in the file, and of disks as "volume.disks[0]"
	disks      []diskTable
	guesses    []guess
	vague      []string // keys that an unknown key may stand for, and so are not reported as missing
	complaints []Complaint
	broken     bool // part of the file was not understood, and may contain what seems missing
	invalid    bool // the file has a syntax error, which is the only complaint

	parser  unstable.Parser
	onKey   keyReader // handles the keys of the current section
	section []string
	lineAt  func(offset int) int // line of an offset in the file
}

// A keyReader reads a key of the file, with its value.
type keyReader func(path []string, line int, v *unstable.Node)

// A guess is an unknown key with its value, and the key that was probably meant.
type guess struct {
	key
	line  int
	value any
}

// maxComplaints is the number of complaints after which reading stops: such a file is not a configuration.
const maxComplaints = 100

// scanFile reads a whole file. Unless the file sets it itself, a key that an unknown key was probably
// meant to be gets that one's value, so that the value is checked in the same run.
func scanFile(file string, data []byte) *scan {
	s := &scan{file: file, values: map[string]any{}, lines: map[string]int{}, lineAt: countLines(data)}
	s.onKey = s.put
	lastRead := s.read(data)
	switch err := s.parser.Error(); {
	case err != nil:
		s.complainOfSyntax(data, lastRead, err)
		return s
	case len(s.complaints) > maxComplaints:
		s.giveUp()
	default:
		s.checkWhole(data)
	}
	for _, g := range s.guesses {
		if _, ok := s.lines[g.name]; !ok {
			s.lines[g.name] = g.line
			s.set(g.key, g.line, g.value)
		}
	}
	s.finishDisks()
	return s
}

// read reads statements up to the end, the parser's first error, or too many complaints. It returns the
// line on which the last statement that it has read ends.
func (s *scan) read(data []byte) (lastLine int) {
	s.parser.Reset(data)
	for len(s.complaints) <= maxComplaints && s.parser.NextExpression() {
		n := s.parser.Expression()
		path, line := s.path(n.Key())
		lastLine = line
		switch n.Kind {
		case unstable.Table:
			s.section, s.onKey = path, s.table(path, line)
		case unstable.ArrayTable:
			s.section, s.onKey = path, s.arrayTable(path, line)
		case unstable.KeyValue:
			s.onKey(slices.Concat(s.section, path), line, n.Value())
			lastLine = s.lineAt(int(n.Raw.Offset + n.Raw.Length))
		}
	}
	return lastLine
}

// giveUp adds the last complaint about a file that has too many.
func (s *scan) giveUp() {
	s.broken = true
	if len(s.lines) == 0 {
		s.complaints = nil
		s.complain(0, "", "is not a weedd configuration: it has no known key; `weedd config default` prints one to start from")
		return
	}
	s.complain(s.complaints[len(s.complaints)-1].line, "", "too many errors; the rest of the file was not read")
}

// checkWhole lets the TOML library check rules that span the file, such as tables defined
// in two ways. It does nothing if a duplicate was already found, because the library
// would only report that.
func (s *scan) checkWhole(data []byte) {
	var whole map[string]any
	err := toml.Unmarshal(data, &whole)
	if err == nil || slices.ContainsFunc(s.complaints, func(c Complaint) bool { return strings.HasPrefix(c.Text, "given twice") }) {
		return
	}
	s.broken = true
	line := 0
	if de, ok := errors.AsType[*toml.DecodeError](err); ok {
		line, _ = de.Position()
	}
	if slices.ContainsFunc(s.complaints, func(c Complaint) bool { return c.line == line && line > 0 }) {
		return
	}
	s.complain(line, "", "not TOML: %s", strings.TrimPrefix(err.Error(), "toml: "))
}

// countLines returns a function from offsets in data to line numbers. It is fast if
// offsets mostly increase.
func countLines(data []byte) func(offset int) int {
	at, line := 0, 1
	return func(offset int) int {
		if offset < at {
			at, line = 0, 1
		}
		line += bytes.Count(data[at:offset], []byte("\n"))
		at = offset
		return line
	}
}

func (s *scan) complain(line int, key, format string, args ...any) {
	s.complaints = append(s.complaints, Complaint{s.place(line), key, fmt.Sprintf(format, args...), line})
}

func (s *scan) place(line int) string {
	if line == 0 {
		return s.file
	}
	return s.file + ":" + strconv.Itoa(line)
}

// path returns the parts of a dotted key, and its line.
func (s *scan) path(it unstable.Iterator) (path []string, line int) {
	for it.Next() {
		n := it.Node()
		if line == 0 {
			line = s.lineAt(int(n.Raw.Offset))
		}
		path = append(path, string(n.Data))
	}
	return path, line
}

// checkOnce records that the file has name, or complains if it had it before.
func (s *scan) checkOnce(name string, line int) bool {
	if first, ok := s.lines[name]; ok {
		s.complain(line, name, "given twice, first on line %d; remove one", first)
		return false
	}
	s.lines[name] = line
	return true
}

// ignore skips the keys of a section that already has a complaint.
func (s *scan) ignore([]string, int, *unstable.Node) {}

// table handles a header such as [master] and returns the function that reads the keys
// below it.
func (s *scan) table(path []string, line int) keyReader {
	name := strings.Join(path, ".")
	switch {
	case isSection(name):
		s.checkOnce(name, line)
		return s.put
	case name == disksKey: // a single disk, with single brackets
		if !s.checkOnce(name, line) {
			return s.ignore
		}
		return s.disk(path, line)
	case name == issuersKey: // and a single issuer
		return s.issuer(path, line)
	}
	if _, ok := findKey(name); ok {
		s.complain(line, name, "is a key, not a section; write %s = … below [%s]", path[len(path)-1], strings.Join(path[:len(path)-1], "."))
		return s.ignore
	}
	meant, ok := Nearest(name, sectionNames())
	if !ok {
		s.complain(line, name, "unknown section; the sections are %s", strings.Join(sectionNames(), ", "))
		return s.ignore
	}
	s.complain(line, name, "unknown section; did you mean %s?", meant)
	return s.redirectSection(meant, path, line)
}

// redirectSection returns the function for keys below a header that was meant to be another section's.
func (s *scan) redirectSection(section string, path []string, line int) keyReader {
	if _, ok := s.lines[section]; ok {
		return s.ignore
	}
	s.lines[section] = line
	return func(p []string, line int, v *unstable.Node) {
		s.put(slices.Concat([]string{section}, p[len(path):]), line, v)
	}
}

// arrayTable does the same for headers such as [[volume.disks]].
func (s *scan) arrayTable(path []string, line int) keyReader {
	name := strings.Join(path, ".")
	switch {
	case name == disksKey:
		if _, ok := s.lines[disksKey]; ok { // disks = [...] before
			s.checkOnce(name, line)
			return s.ignore
		}
		return s.disk(path, line)
	case name == issuersKey:
		return s.issuer(path, line)
	case isSection(name):
		s.complain(line, name, "is a section, not a list; write [%s]", name)
		return s.redirectSection(name, path, line)
	}
	s.complain(line, name, "unknown list%s", cmp.Or(didYouMean(name, []string{disksKey, issuersKey}), "; the lists of tables are [["+disksKey+"]] and [["+issuersKey+"]]"))
	return s.ignore
}

// put reads a key with its value.
func (s *scan) put(path []string, line int, v *unstable.Node) {
	name := strings.Join(path, ".")
	k, known := findKey(name)
	switch {
	case isSection(name) && v.Kind == unstable.InlineTable: // log = { level = "warn" }
		s.checkOnce(name, line)
		s.inline(v, func(sub []string, line int, v *unstable.Node) { s.put(slices.Concat(path, sub), line, v) })
	case isSection(name):
		s.complain(line, name, "is a section; write [%s] and its keys below", name)
	case !known:
		s.putUnknown(path, line, v)
	default:
		s.putKnown(k, line, v)
	}
}

func (s *scan) putKnown(k key, line int, v *unstable.Node) {
	if !s.checkOnce(k.name, line) {
		return
	}
	lists := map[string]func([]string, int) keyReader{disksKey: s.disk, issuersKey: s.issuer}
	if begin := lists[k.name]; begin != nil && isListOfTables(v) { // disks = [{ path = … }, …]
		for it := v.Children(); it.Next(); {
			s.inline(it.Node(), begin(nil, line))
		}
		return
	}
	s.set(k, line, literal(v))
}

// putUnknown complains about an unknown key, and notes the keys that may have been meant.
func (s *scan) putUnknown(path []string, line int, v *unstable.Node) {
	meant := guessKey(path)
	s.complain(line, strings.Join(path, "."), "unknown key%s", hintFor(path, meant))
	s.vague = append(s.vague, meant...)
	if len(meant) != 1 {
		return
	}
	if k, ok := findKey(meant[0]); ok && k.name != disksKey {
		s.guesses = append(s.guesses, guess{k, line, literal(v)})
	}
}

// set stores the value of a known key in its final type, or complains that it does not fit.
func (s *scan) set(k key, line int, v any) {
	s.markSection(k, line)
	value, err := k.decode(v)
	if err != nil {
		s.complain(line, k.name, "%v", err)
		return
	}
	s.values[k.name] = value
}

// markSection records a section that exists only through dotted keys.
func (s *scan) markSection(k key, line int) {
	if _, ok := s.lines[k.section()]; !ok && k.section() != "" {
		s.lines[k.section()] = line
	}
}

// inline calls put for each key of an inline table, as in { level = "warn" }.
func (s *scan) inline(v *unstable.Node, put keyReader) {
	for it := v.Children(); it.Next(); {
		path, line := s.path(it.Node().Key())
		put(path, line, it.Node().Value())
	}
}

// literal converts a value in the file to a Go value.
func literal(n *unstable.Node) any {
	switch n.Kind {
	case unstable.String:
		return string(n.Data)
	case unstable.Bool:
		return string(n.Data) == "true"
	case unstable.Integer:
		text := strings.ReplaceAll(string(n.Data), "_", "")
		if i, err := strconv.ParseInt(text, 0, 64); err == nil {
			return i
		}
		return badValue(volume.Clip(text))
	case unstable.Float:
		text := strings.ReplaceAll(string(n.Data), "_", "")
		if f, err := strconv.ParseFloat(text, 64); err == nil {
			return f
		}
		return badValue(volume.Clip(text))
	case unstable.Array:
		list := []any{}
		for it := n.Children(); it.Next(); {
			if it.Node().Kind != unstable.Comment {
				list = append(list, literal(it.Node()))
			}
		}
		return list
	case unstable.InlineTable:
		return badValue("a table")
	}
	return badValue(volume.Clip(string(n.Data))) // dates, which no key accepts
}

func isSection(name string) bool { return slices.Contains(sectionNames(), name) }

func sectionNames() []string {
	var names []string
	for _, s := range sections[1:] {
		names = append(names, s.name)
	}
	return names
}
