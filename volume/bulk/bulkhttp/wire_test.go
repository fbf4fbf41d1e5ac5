package bulkhttp

import (
	"bytes"
	"encoding/binary"
	"testing"
)

// A response is accepted only with its last frame, and then its stream is that of the frames before.
func FuzzReadFrames(f *testing.F) {
	f.Add([]byte("d\x00\x00\x00\x02abd\x00\x00\x00\x01cr\x00\x00\x00\x04null"))
	f.Add([]byte("d\x00\x00\x00\x01ae\x00\x00\x00\x10{\"code\":\"stale\"}"))
	f.Add([]byte("r\xff\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, response []byte) {
		var stream bytes.Buffer
		r := bytes.NewReader(response)
		if _, err := readFrames(r, &stream, new(any)); err != nil {
			return
		}
		var want []byte
		for rest := response; rest[0] == frameData; {
			end := frameHeaderSize + int(binary.BigEndian.Uint32(rest[1:]))
			want, rest = append(want, rest[frameHeaderSize:end]...), rest[end:]
		}
		if !bytes.Equal(stream.Bytes(), want) {
			t.Errorf("the stream is %q, want %q", stream.Bytes(), want)
		}
		for n := range min(len(response)-r.Len(), 500) {
			if _, err := readFrames(bytes.NewReader(response[:n]), new(bytes.Buffer), new(any)); err == nil {
				t.Errorf("its first %d bytes are accepted too", n)
			}
		}
	})
}
