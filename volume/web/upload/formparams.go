package upload

import (
	"io"
	"maps"
	"mime/multipart"
	"net/url"
	"slices"
)

// maxParam is the most bytes of a parameter in the form of an upload.
const maxParam = 1 << 10

// fileParams are the parameters of every upload.
var fileParams = []string{"ts", "ttl", "cm"}

// formParams collects the parameters in the form of an upload. A field that is empty, or
// repeats what was said before, changes nothing and may be anywhere.
type formParams struct {
	names  []string   // known in addition to fileParams
	values url.Values // of the query, and of the fields so far
	added  bool       // a field has added to values
}

// readField reads a field if it is a known parameter, and reports whether it is. afterFile says that
// the file came before it, and may be partly stored.
func (p *formParams) readField(field *multipart.Part, afterFile bool) (known bool, err error) {
	name := field.FormName()
	if !slices.Contains(fileParams, name) && !slices.Contains(p.names, name) {
		return false, nil
	}
	b, err := io.ReadAll(io.LimitReader(field, maxParam+1))
	switch value, before := string(b), p.values.Get(name); {
	case err != nil:
		return true, err
	case len(value) > maxParam:
		return true, badRequest("the form field %q exceeds %d bytes", name, maxParam)
	case value == "" || value == before:
	case before != "":
		return true, ConflictingParam(name)
	case afterFile:
		return true, badRequest("the form field %q comes after the file; put it before the file, or into the query", name)
	default:
		values := url.Values{}
		maps.Copy(values, p.values)
		values.Set(name, value)
		p.values, p.added = values, true
	}
	return true, nil
}

// ConflictingParam returns the error for a form that contradicts the query, or itself.
func ConflictingParam(name string) error {
	return badRequest("the parameter %q is given twice, with different values", name)
}
