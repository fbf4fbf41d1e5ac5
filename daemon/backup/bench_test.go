package backup

import (
	"io"
	"path/filepath"
	"testing"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/needle"
)

// BenchmarkLog writes 256 MiB to the disk, and reads them from it.
func BenchmarkLog(b *testing.B) {
	key := []*Key{newKey(b)}
	for name, c := range map[string]struct {
		size int
		keys []*Key
	}{"1KiB": {1 << 10, nil}, "1MiB": {1 << 20, nil}, "1KiB-age": {1 << 10, key}, "1MiB-age": {1 << 20, key}} {
		log := newTestLog(7, 0)
		log.bytes = append(make([]byte, 0, 258<<20), log.bytes...)
		for n := (needle.Needle{Data: make([]byte, c.size)}); len(log.bytes) < 256<<20; n.Key++ {
			log.bytes, _ = needle.Append(log.bytes, &n)
		}
		v := log.volume()
		write := func(b *testing.B) *Session {
			s, err := Create(vfs.OS{}, filepath.Join(b.TempDir(), "b"), c.keys...)
			must(b, err)
			must(b, saveSpan(s, log, Span{volume.LogPrefix{}, v.Log}))
			must(b, s.Close())
			return s
		}
		b.Run("write/"+name, func(b *testing.B) {
			for b.SetBytes(v.Log.End); b.Loop(); {
				write(b)
			}
		})
		b.Run("read/"+name, func(b *testing.B) {
			l, err := write(b).OpenLog(v)
			must(b, err)
			defer l.Close()
			for b.SetBytes(v.Log.End); b.Loop(); {
				must(b, l.CopyTo(b.Context(), io.Discard, 0, v.Log.End))
			}
		})
	}
}
