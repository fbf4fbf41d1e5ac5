package blobpeer

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"
	"testing/iotest"
	"time"

	"weedd/volume"
)

// writeSizes notes the size of each write.
type writeSizes []int

func (w *writeSizes) Write(p []byte) (int, error) {
	*w = append(*w, len(p))
	return len(p), nil
}

// All that has arrived is passed on, also of a response that breaks off: the next copy is asked only for the rest.
func TestAStreamIsPassedOnInFullBuffers(t *testing.T) {
	const length = 2*copyBuffer + 5
	for _, c := range []struct {
		arrives int
		want    writeSizes
		err     error
	}{
		{length, writeSizes{copyBuffer, copyBuffer, 5}, nil},
		{copyBuffer + 7, writeSizes{copyBuffer, 7}, volume.ErrUnavailable},
		{copyBuffer, writeSizes{copyBuffer}, volume.ErrUnavailable},
	} {
		arriving := io.MultiReader(iotest.HalfReader(bytes.NewReader(make([]byte, c.arrives))), iotest.ErrReader(io.ErrUnexpectedEOF))
		body := &responseBody{body: io.NopCloser(arriving), length: length, silence: time.NewTimer(time.Hour)}
		var got writeSizes
		if err := body.CopyTo(&got); !errors.Is(err, c.err) || !slices.Equal(got, c.want) {
			t.Errorf("%d bytes: writes of %v, %v; want %v, %v", c.arrives, got, err, c.want, c.err)
		}
	}
}
