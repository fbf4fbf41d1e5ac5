package upload

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"net/url"
	"strings"

	"weedd/volume/web"
)

// maxParts is how many parts a form may have.
const maxParts = 1000

// form is a body in parts. One of them is the file, others are fields. Fields that are
// not known parameters are ignored.
type form struct {
	parts             *partReader
	count             int
	body              io.Reader        // what parts reads
	checks            web.DigestChecks // of all of it
	params            formParams
	hasEmptyFileField bool // a field for a file was left empty
}

// openForm finds the file in a form: the first part with a file name, or else the first part that is not a
// parameter. Such a part is read into memory, because a part with a file name may still follow it.
func openForm(r *http.Request, query url.Values, o Options, digest web.DigestChecks) (bodyFile, error) {
	body := io.Reader(r.Body)
	if len(digest) == 0 {
		f, unread, ok := openPlain(r, o)
		if ok {
			return f, nil
		}
		body = unread
	}
	mt, params, err := mime.ParseMediaType(r.Header.Get(headerType))
	if err != nil || !strings.HasPrefix(mt, "multipart/") {
		return bodyFile{}, badRequest("request Content-Type isn't multipart/form-data")
	}
	if params["boundary"] == "" {
		return bodyFile{}, badRequest("no multipart boundary param in Content-Type")
	}
	fm := &form{body: digest.Tee(&cappedReader{r: body, left: o.maxFileSize() + formOverhead, limit: o.maxFileSize()}), checks: digest}
	fm.params = formParams{names: o.Params, values: query}
	fm.parts = newPartReader(fm.body, params["boundary"])
	var fallback *bodyFile
	for {
		part, content, isFile, err := fm.next()
		if err == io.EOF {
			if fallback == nil || fm.hasEmptyFileField {
				return bodyFile{}, badRequest("there is no file in the form")
			}
			return *fallback, nil
		}
		if err != nil {
			return bodyFile{}, err
		}
		if !isFile {
			known, err := fm.params.readField(part, false)
			if err != nil {
				return bodyFile{}, err
			}
			if known || fallback != nil {
				continue // a field that will not be the file
			}
		}
		f, err := fm.open(part, content, r.ContentLength, o)
		if err != nil || isFile {
			return f, err
		}
		data, _, err := readUpTo(io.LimitReader(part, o.Limit+1), -1, o.Limit+1, o.Charge)
		if err != nil {
			return bodyFile{}, err
		}
		o.Charge.Retain(int64(len(data)))
		f.from = bytes.NewReader(data)
		if int64(len(data)) > o.Limit { // too long to look behind it
			f.from = io.MultiReader(f.from, part)
			return f, nil
		}
		f.expectedSize = int64(len(data))
		fallback = &f
	}
}

// next returns the next part, with its content. It skips parts with neither file name nor
// content, which browsers send for a file field that was left empty. At the end of the
// form the error is io.EOF.
func (fm *form) next() (part *multipart.Part, content io.Reader, isFile bool, err error) {
	for fm.count < maxParts {
		fm.count++
		if part, err = fm.parts.NextPart(); err != nil {
			return nil, nil, false, err
		}
		isFile = hasFileName(part)
		if !isFile || part.FileName() != "" {
			return part, part, isFile, nil
		}
		one := make([]byte, 1)
		_, err = io.ReadFull(part, one)
		if err == nil {
			return part, io.MultiReader(bytes.NewReader(one), part), true, nil
		}
		if err != io.EOF {
			return nil, nil, false, err
		}
		fm.hasEmptyFileField = true
	}
	return nil, nil, false, badRequest("the form has more than %d parts", maxParts)
}

// hasFileName reports whether a part is a file, as it has a file name. That may be empty,
// or in an unknown character set.
func hasFileName(part *multipart.Part) bool {
	disposition := strings.ReplaceAll(part.Header.Get("Content-Disposition"), " ", "")
	return strings.Contains(strings.ToLower(disposition), ";filename")
}

// open returns the file in a part, with the name, type, encoding and digests that its headers state.
func (fm *form) open(part *multipart.Part, content io.Reader, length int64, o Options) (f bodyFile, err error) {
	f.inForm, f.form, f.from, f.expectedSize = true, fm, content, length
	f.name = cmp.Or(baseName(part.FileName()), o.Name)
	f.mime = web.MediaTypeOf(part.Header.Get(headerType), f.name, o.TypeName)
	f.md5 = part.Header.Get(headerMD5)
	f.isGzip, f.coding = parseContentEncoding(part.Header.Get(headerEncoding))
	f.sentChecks, err = web.NewDigestChecks(http.Header(part.Header))
	return f, err
}

// finish reads what follows the file. It refuses the form if there is another file or a
// parameter, which would be lost.
func (fm *form) finish() error {
	for {
		part, _, isFile, err := fm.next()
		if errors.Is(err, io.EOF) { // some clients leave the last boundary out
			break
		}
		if err != nil {
			return err
		}
		if isFile {
			return badRequest("there are several files in the form; send one file per request")
		}
		if _, err := fm.params.readField(part, true); err != nil {
			return err
		}
	}
	if len(fm.checks) > 0 {
		if _, err := io.Copy(io.Discard, fm.body); err != nil {
			return err
		}
	}
	return fm.checks.Verify()
}
