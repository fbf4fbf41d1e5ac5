package transfer

import (
	"bufio"
	"bytes"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	encoding "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// manifestReader reads the entries of a manifest. People edit manifests with editors and
// spreadsheets, so it accepts all changes of format that keep the content, and reports
// the other lines.
type manifestReader struct {
	lines       *bufio.Reader
	lineNumber  int            // lines read
	indexByPath map[string]int // index in entries by path
	lineByPath  map[string]int // lineByPath of each path
	draft       bool           // later lines for a path replace earlier ones
	entries     []manifestEntry
	bad         []error
}

// readManifest reads a manifest: JSON lines, or a table with columns of the same names.
// Invalid lines are skipped, with one error for each in bad. err says that the rest could
// not be read.
func readManifest(r io.Reader) (entries []manifestEntry, bad []error, err error) {
	text, err := plainText(r)
	if err != nil {
		return nil, nil, err
	}
	m := &manifestReader{lines: bufio.NewReaderSize(text, maxLineLength), indexByPath: map[string]int{}, lineByPath: map[string]int{}}
	err = m.read()
	return m.entries, m.bad, err
}

// plainText converts a file to UTF-8 with \n line ends.
func plainText(r io.Reader) (io.Reader, error) {
	in := bufio.NewReader(r)
	start, _ := in.Peek(4) // the next read returns the error
	var decoder transform.Transformer = encoding.BOMOverride(transform.Nop)
	switch {
	case bytes.HasPrefix(start, []byte("PK\x03\x04")):
		return nil, errors.New("it is a workbook or an archive; save the sheet as CSV UTF-8")
	case bytes.HasPrefix(start, []byte{0x1f, 0x8b}):
		return nil, errors.New("it is compressed; gunzip it first")
	case len(start) > 1 && start[0] != 0 && start[1] == 0:
		decoder = encoding.UTF16(encoding.LittleEndian, encoding.IgnoreBOM).NewDecoder()
	case len(start) > 1 && start[0] == 0 && start[1] != 0:
		decoder = encoding.UTF16(encoding.BigEndian, encoding.IgnoreBOM).NewDecoder()
	}
	return &lineEnds{r: transform.NewReader(in, decoder)}, nil
}

// lineEnds converts \r\n and \r to \n.
type lineEnds struct {
	r       io.Reader
	afterCR bool
}

func (l *lineEnds) Read(p []byte) (int, error) {
	for {
		n, err := l.r.Read(p)
		out := p[:0]
		for _, b := range p[:n] {
			if b != '\n' || !l.afterCR {
				out = append(out, b)
			}
			if l.afterCR = b == '\r'; l.afterCR {
				out[len(out)-1] = '\n'
			}
		}
		if len(out) > 0 || err != nil || len(p) == 0 {
			return len(out), err
		}
	}
}

const maxLineLength = 1 << 20

// next returns the next line that is not blank, trimmed.
func (m *manifestReader) next() (string, error) {
	for {
		b, err := m.lines.ReadSlice('\n')
		if len(b) > 0 {
			m.lineNumber++
		}
		if err == bufio.ErrBufferFull {
			return "", fmt.Errorf("line %d is too long for a manifest", m.lineNumber)
		}
		if b = bytes.TrimSpace(b); len(b) > 0 {
			return string(b), nil
		}
		if err != nil {
			return "", err
		}
	}
}

const maxHeaderLine = 30 // lines; spreadsheets may have titles above the column names

// read determines which of the two formats the manifest has, and reads it.
func (m *manifestReader) read() error {
	first := ""
	for range maxHeaderLine {
		s, err := m.next()
		switch {
		case err == io.EOF && first == "":
			return nil
		case err == io.EOF:
			return errNoManifest
		case err != nil:
			return err
		case s[0] == '{':
			return m.readLines(s)
		case s[0] == '[':
			return fmt.Errorf("line %d: the entries are one JSON array, but each must be on its own line; convert them with jq -c '.[]'", m.lineNumber)
		}
		for _, comma := range ",;\t|" {
			if columns := columnsOf(s, comma); columns != nil {
				return m.readTable(columns, comma, strings.Contains(s, string(comma)+" "))
			}
		}
		first = s
	}
	return errNoManifest
}

var errNoManifest = errors.New("found neither JSON lines nor a header with the columns path, fid and sha256")

// readLines reads JSON lines, beginning with the line s.
func (m *manifestReader) readLines(s string) error {
	var mark draftMark
	if json.Unmarshal([]byte(s), &mark) == nil && mark.Upload != "" {
		m.draft = true
		s = ""
	}
	for {
		switch {
		case s == "{":
			return fmt.Errorf("line %d: an entry spans several lines, but must be on one; convert the file with jq -c '.'", m.lineNumber)
		case s == "", strings.HasPrefix(s, "//"), strings.HasPrefix(s, "#"), strings.HasPrefix(s, "```"):
		default:
			m.add(m.lineNumber, jsonFields(s))
		}
		var err error
		if s, err = m.next(); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
	}
}

// fields returns the value of a column in a line, or an error if the line is invalid.
type fields func(column string) (string, error)

func jsonFields(line string) fields {
	var given map[string]json.RawMessage
	err := checkUTF8(line)
	if err == nil {
		err = json.Unmarshal([]byte(strings.TrimSuffix(line, ",")), &given)
	}
	all := map[string]json.RawMessage{}
	for name, v := range given {
		all[columnName(name)] = v
	}
	return func(column string) (string, error) {
		v := all[column]
		var text string
		if err != nil || json.Unmarshal(v, &text) == nil {
			return text, err
		}
		return string(v), nil
	}
}

func checkUTF8(s string) error {
	if utf8.ValidString(s) {
		return nil
	}
	return fmt.Errorf("%q is not in UTF-8; save the file as UTF-8, which Excel calls CSV UTF-8", strings.ToValidUTF8(s, "?"))
}

// columnName normalises the name of a column: "Path " to path, and SHA-256 to sha256.
func columnName(s string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsLetter(r) && !unicode.IsDigit(r) {
			return -1
		}
		return unicode.ToLower(r)
	}, s)
}

// columnsOf returns the column names in a line, if they are those of a manifest.
func columnsOf(line string, comma rune) []string {
	r := csv.NewReader(strings.NewReader(line))
	r.Comma, r.TrimLeadingSpace = comma, true
	columns, err := r.Read()
	for i := range columns {
		columns[i] = columnName(columns[i])
	}
	for _, must := range []string{"path", "fid", "sha256"} {
		if err != nil || !slices.Contains(columns, must) {
			return nil
		}
	}
	return columns
}

// readTable reads the rows below the column names.
func (m *manifestReader) readTable(columns []string, comma rune, spaced bool) error {
	above := m.lineNumber
	r := csv.NewReader(m.lines)
	r.Comma, r.TrimLeadingSpace, r.FieldsPerRecord, r.ReuseRecord = comma, spaced, -1, true
	for {
		row, err := r.Read()
		var broken *csv.ParseError
		switch {
		case err == io.EOF:
			return nil
		case errors.As(err, &broken):
			m.bad = append(m.bad, fmt.Errorf("line %d: %w", above+broken.StartLine, broken.Err))
			continue
		case err != nil:
			return err
		case strings.TrimSpace(strings.Join(row, "")) == "", strings.HasPrefix(row[0], "```"):
			continue
		}
		line, _ := r.FieldPos(0)
		m.add(above+line, func(column string) (string, error) {
			i := slices.Index(columns, column)
			switch {
			case len(row) > len(columns) && strings.Join(row[len(columns):], "") != "":
				return "", fmt.Errorf("it has %d fields for %d columns; a field that contains %q must be quoted", len(row), len(columns), comma)
			case i < 0 || i >= len(row):
				return "", nil
			}
			return row[i], checkUTF8(row[i])
		})
	}
}

// add adds the entry of a line, or records what is wrong with it.
func (m *manifestReader) add(line int, get fields) {
	e, err := readEntry(get)
	path := filepath.ToSlash(filepath.Clean(filepath.FromSlash(e.Path)))
	i, again := m.indexByPath[path]
	switch {
	case err == nil && again && m.draft:
		m.entries[i] = e
		return
	case err == nil && again:
		err = fmt.Errorf("path %q is already on line %d", e.Path, m.lineByPath[path])
	}
	if err != nil {
		m.bad = append(m.bad, fmt.Errorf("line %d: %w", line, err))
		return
	}
	m.indexByPath[path], m.lineByPath[path] = len(m.entries), line
	m.entries = append(m.entries, e)
}

func readEntry(get fields) (e manifestEntry, err error) {
	var size string
	for _, f := range []struct {
		column string
		to     *string
	}{{"path", &e.Path}, {"fid", &e.FID}, {"size", &size}, {"sha256", &e.SHA256}} {
		if *f.to, err = get(f.column); err != nil {
			return e, err
		}
	}
	e.FID, e.SHA256 = strings.TrimSpace(e.FID), strings.ToLower(strings.TrimSpace(e.SHA256))
	if e.Size, err = strconv.ParseInt(strings.TrimSpace(size), 10, 64); err != nil || e.Size < 0 {
		e.Size = sizeUnknown // such as 1.2E+07, which may be rounded
	}
	return e, e.check()
}
