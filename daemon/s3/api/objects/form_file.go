package objects

import (
	"io"
	"math"
	"mime/multipart"

	"weedd/daemon/s3/api/s3error"
)

const unlimitedSize = math.MaxInt64

// sizeRange is the lengths that a file may have, with both ends.
type sizeRange struct{ min, max int64 }

func anySize() sizeRange { return sizeRange{0, unlimitedSize} }

// formFile reads the file of a form, and then the rest of the form.
type formFile struct {
	source *formReader
	parts  *multipart.Reader
	part   *multipart.Part
	sizes  sizeRange
	read   int64
}

// Read implements io.Reader. It fails if the file is longer or shorter than the policy allows, and
// returns io.EOF only once the rest of the form has been read.
func (f *formFile) Read(p []byte) (int, error) {
	n, err := f.part.Read(p)
	f.read += int64(n)
	switch {
	case f.read > f.sizes.max:
		return 0, s3error.New(s3error.EntityTooLarge, "The file is longer than the %d bytes that the policy allows.", f.sizes.max)
	case err != io.EOF:
		return n, err
	case f.read < f.sizes.min:
		return 0, s3error.New(s3error.EntityTooSmall, "The file has %d bytes, but the policy asks for at least %d.", f.read, f.sizes.min)
	}
	return n, f.skipRest()
}

// skipRest reads past the fields after the file, which S3 ignores. It returns io.EOF if the form is
// whole and has no second file.
func (f *formFile) skipRest() error {
	f.source.left = maxAroundFile // only the file may be large
	for {
		part, err := f.parts.NextRawPart()
		switch {
		case err == io.EOF:
			return io.EOF
		case err != nil:
			return formError(err)
		case isFile(part):
			return errNotOneFile()
		}
	}
}

// formReader bounds how much of a form may be read before its file, and after it.
type formReader struct {
	source io.Reader
	left   int64
}

func (l *formReader) Read(p []byte) (int, error) {
	if l.left == 0 {
		return 0, errFieldsTooLong()
	}
	n, err := l.source.Read(p[:min(int64(len(p)), l.left)])
	l.left -= int64(n)
	return n, err
}
