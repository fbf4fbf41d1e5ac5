package wire

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"weedd/volume"
)

// Compressing and checking a manifest wait for their memory, and leave only the buffer.
func TestWorkOnAnUploadIsCharged(t *testing.T) {
	t.Parallel()
	var text strings.Builder
	for i := range 200_000 {
		fmt.Fprintln(&text, i*i)
	}
	for path, body := range map[string]string{"/": text.String(), "/?cm=true": `{"chunks":[]}` + strings.Repeat(" ", firstPiece/2)} {
		synctest.Test(t, func(t *testing.T) {
			b := NewBudget(64<<20, 0)
			other := b.work.Room()
			if err := other.Add(t.Context(), 8<<20); err != nil {
				t.Fatal(err)
			}
			r := httptest.NewRequest("PUT", path, strings.NewReader(body))
			r.Header.Set("Content-Type", "text/plain")
			room, err := b.Admit(r, 1<<30, nil)
			if err != nil {
				t.Fatal(err)
			}
			defer room.End()
			go func() {
				if synctest.Wait(); b.work.Waiting() != 1 {
					t.Errorf("%s does not wait", path)
				}
				other.End()
			}()
			up, err := ParseUpload(r, UploadOptions{Limit: 1 << 30, Room: room})
			if err != nil || b.work.used.Load() != 0 {
				t.Fatalf("%s: %d bytes are still borrowed, %v", path, b.work.used.Load(), err)
			}
			n := &up.Needle
			zr, err := gzip.NewReader(bytes.NewReader(n.Data))
			if err != nil {
				t.Fatal(err)
			}
			if plain, err := io.ReadAll(zr); err != nil || string(plain) != body || n.Frame != nil && n.TakeFrame() == nil {
				t.Errorf("%s: %d of %d bytes, %v; or they are not in the buffer", path, len(plain), len(body), err)
			}
		})
	}
}

func TestWhatWouldTakeMuchMemoryForNothingIsRefused(t *testing.T) {
	t.Parallel()
	field := "--b\r\nContent-Disposition: form-data; name=%s\r\n\r\n" + strings.Repeat("x", 2*maxPartHead) + "\r\n"
	for padding, want := range map[int]error{maxPartHead / 2: nil, 2 * maxPartHead: volume.ErrBadRequest} {
		r := httptest.NewRequest("POST", "/", strings.NewReader(fmt.Sprintf(field+field, "one", "two")+
			"--b\r\nContent-Disposition: form-data; filename=a\r\nX: "+strings.Repeat("x", padding)+"\r\n\r\ncontent\r\n--b--"))
		r.Header.Set("Content-Type", "multipart/form-data; boundary=b")
		if _, err := ParseUpload(r, UploadOptions{Limit: 1 << 20}); !errors.Is(err, want) {
			t.Errorf("a header of %d bytes: %v, want %v", padding, err, want)
		}
	}
	if _, err := ParseManifest([]byte(`{"chunks":[` + strings.Repeat("{},", 100_000) + `{}]}`)); !errors.Is(err, volume.ErrBadRequest) {
		t.Errorf("a manifest of empty chunks: %v", err)
	}
}
