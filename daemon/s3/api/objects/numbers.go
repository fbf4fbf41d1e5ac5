package objects

import (
	"fmt"
	"strconv"
	"strings"

	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
)

const partNumberParameter = "partNumber"

func parsePartNumber(r *s3request.Request) (int, error) {
	number, err := r.Int(partNumberParameter, 0)
	if err != nil || number < 1 || number > metadata.MaxParts {
		return 0, s3request.InvalidArgument(partNumberParameter, r.Query.Get(partNumberParameter), fmt.Sprintf("must be an integer between 1 and %d", metadata.MaxParts))
	}
	return number, nil
}

// parseNumber reads the value of a header or an element: digits that fit in so many bits.
func parseNumber(name, text string, bits int) (int64, error) {
	n, err := strconv.ParseUint(text, 10, bits)
	if err != nil {
		return 0, s3request.InvalidArgument(name, text, fmt.Sprintf("must be an integer between 0 and %d", uint64(1)<<bits-1))
	}
	return int64(n), nil
}

// parseSize reads a number of bytes. It returns nil if there are no values.
func parseSize(name string, values []string) (*int64, error) {
	if len(values) == 0 {
		return nil, nil
	}
	size, err := parseNumber(name, strings.Join(values, ","), 63)
	return &size, err
}
