package lifecycle

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/volume/base/textfile"
)

// element is an element of XML, or a value of JSON under the name that XML has for it.
type element struct {
	XMLName  xml.Name
	Text     string    `xml:",chardata"`
	Children []element `xml:",any"`
}

func (e *element) name() string { return e.XMLName.Local }

// child returns the first child with a name, or nil. A nil element has none.
func (e *element) child(name string) *element {
	if all := e.all(name); len(all) > 0 {
		return all[0]
	}
	return nil
}

func (e *element) all(name string) (found []*element) {
	for i := 0; e != nil && i < len(e.Children); i++ {
		if e.Children[i].name() == name {
			found = append(found, &e.Children[i])
		}
	}
	return found
}

// text returns the text of e, or "" if e is nil.
func (e *element) text() string {
	if e == nil {
		return ""
	}
	return e.Text
}

// grammar has the children that each element may have. A + marks one that may be repeated. The other
// elements have only text.
var grammar = map[string][]string{
	root:                             {"Rule+"},
	"Rule":                           {"ID", "Status", "Prefix", "Filter", "Expiration", "NoncurrentVersionExpiration", "AbortIncompleteMultipartUpload", "Transition+", "NoncurrentVersionTransition+"},
	"Filter":                         {"Prefix", "Tag", "ObjectSizeGreaterThan", "ObjectSizeLessThan", "And"},
	"And":                            {"Prefix", "Tag+", "ObjectSizeGreaterThan", "ObjectSizeLessThan"},
	"Tag":                            {"Key", "Value"},
	"Expiration":                     {"Days", "Date", "ExpiredObjectDeleteMarker"},
	"NoncurrentVersionExpiration":    {"NoncurrentDays", "NewerNoncurrentVersions"},
	"AbortIncompleteMultipartUpload": {"DaysAfterInitiation"},
	"Transition":                     {"Days", "Date", "StorageClass"},
	"NoncurrentVersionTransition":    {"NoncurrentDays", "NewerNoncurrentVersions", "StorageClass"},
}

// checkGrammar refuses an element, at any depth, that has a child or a text which grammar does not allow.
// Nothing may be ignored, because a filter that lost a condition would select more objects for deletion.
func (e *element) checkGrammar() error {
	allowed, seen := grammar[e.name()], map[string]bool{}
	if allowed != nil && strings.TrimSpace(e.Text) != "" {
		return malformed("%s must hold elements, but has text.", e.name())
	}
	if strings.ContainsFunc(e.Text, isNotXML) { // only JSON can bring one, and no client could put it
		return malformed("%s has a character that XML does not allow.", e.name())
	}
	for i := range e.Children {
		name := e.Children[i].name()
		switch repeats := slices.Contains(allowed, name+"+"); { // in grammar, a + marks a child that may be repeated
		case !repeats && (!slices.Contains(allowed, name) || strings.HasSuffix(name, "+")):
			return malformed("%s has no element %.40q.", e.name(), name)
		case !repeats && seen[name]:
			return malformed("%s may have only one %s.", e.name(), name)
		}
		seen[name] = true
		if err := e.Children[i].checkGrammar(); err != nil {
			return err
		}
	}
	return nil
}

func isNotXML(r rune) bool {
	return r < ' ' && r != '\t' && r != '\n' && r != '\r' || r == 0xfffe || r == 0xffff
}

func malformed(format string, args ...any) error {
	return s3error.New(s3error.MalformedXML, format, args...)
}

// size returns the number of bytes in e, or nil if e is nil.
func (e *element) size() (*int64, error) {
	if e == nil {
		return nil, nil
	}
	n, err := strconv.ParseInt(strings.TrimSpace(e.Text), 10, 64)
	if err != nil {
		return nil, malformed("%s %.40q is not a whole number.", e.name(), e.Text)
	}
	return &n, nil
}

// count returns a positive number, or 0 for a nil element.
func (e *element) count() (int, error) {
	if e == nil {
		return 0, nil
	}
	n, err := strconv.ParseInt(strings.TrimSpace(e.Text), 10, 32)
	switch {
	case err != nil:
		return 0, malformed("%s %.40q is not a whole number of 32 bits.", e.name(), e.Text)
	case n <= 0:
		return 0, s3error.New(s3error.InvalidArgument, "%s must be a positive integer.", e.name())
	}
	return int(n), nil
}

// date returns a midnight in UTC, or the zero time for a nil element.
func (e *element) date() (time.Time, error) {
	if e == nil {
		return time.Time{}, nil
	}
	t, err := ParseTime(strings.TrimSpace(e.Text))
	switch {
	case err != nil || t.Year() < 1970 || t.Year() > 9999:
		return t, malformed("Date %.40q is not a date such as 2030-01-01T00:00:00Z.", e.Text)
	case !t.Equal(t.Truncate(24 * time.Hour)):
		return t, s3error.New(s3error.InvalidArgument, "Date must be at midnight GMT, but is %s.", t.Format(time.RFC3339Nano))
	}
	return t, nil
}

// ParseTime reads a time of RFC 3339, or a date, which means its first moment in UTC.
func ParseTime(text string) (time.Time, error) {
	t, err := time.Parse(time.DateOnly, text)
	if err != nil {
		t, err = time.Parse(time.RFC3339, text)
	}
	return t.UTC(), err
}

// decodeJSON reads rules in the JSON that the aws command and mc take and print, and returns the
// elements that their XML would have.
func decodeJSON(document []byte) (*element, error) {
	var top map[string]any
	decoder := json.NewDecoder(bytes.NewReader(document))
	decoder.UseNumber()
	if err := decoder.Decode(&top); err != nil {
		err = cmp.Or(textfile.CheckJSON(document), err)
		return nil, malformed("The rules are neither XML nor a JSON object: %.200s.", err.Error())
	}
	if len(bytes.TrimSpace(document[decoder.InputOffset():])) > 0 {
		return nil, malformed("Something follows the JSON object of the rules.")
	}
	delete(top, "TransitionDefaultMinimumObjectSize") // a header, which the aws command prints with the rules
	configuration := &elementsOf(root, top)[0]
	for _, rule := range configuration.all("Rule") {
		if rule.child("Filter") == nil && rule.child("Prefix") == nil { // mc leaves out an empty filter
			rule.Children = append(rule.Children, element{XMLName: xml.Name{Local: "Filter"}})
		}
	}
	return configuration, nil
}

// elementsOf turns a value of JSON into elements: one for an object or a plain value, and one for each
// item of a list. A list has a plural name, such as Rules, and its items get the singular.
func elementsOf(name string, value any) (all []element) {
	e := element{XMLName: xml.Name{Local: name}}
	switch value := value.(type) {
	case nil:
		return nil
	case []any:
		for _, item := range value {
			all = append(all, elementsOf(strings.TrimSuffix(name, "s"), item)...)
		}
		return all
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(value)) {
			e.Children = append(e.Children, elementsOf(key, value[key])...)
		}
	default:
		e.Text = fmt.Sprint(value)
	}
	return []element{e}
}
