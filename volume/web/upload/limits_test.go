package upload

import (
	"errors"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"weedd/volume"
	"weedd/volume/chunked"
)

func TestWhatWouldTakeMuchMemoryForNothingIsRefused(t *testing.T) {
	t.Parallel()
	field := "--b\r\nContent-Disposition: form-data; name=%s\r\n\r\n" + strings.Repeat("x", 2*maxPartHead) + "\r\n"
	for padding, want := range map[int]error{maxPartHead / 2: nil, 2 * maxPartHead: volume.ErrBadRequest} {
		r := httptest.NewRequest("POST", "/", strings.NewReader(fmt.Sprintf(field+field, "one", "two")+
			"--b\r\nContent-Disposition: form-data; filename=a\r\nX: "+strings.Repeat("x", padding)+"\r\n\r\ncontent\r\n--b--"))
		r.Header.Set("Content-Type", "multipart/form-data; boundary=b")
		if _, err := Parse(r, Options{Limit: 1 << 20}); !errors.Is(err, want) {
			t.Errorf("a header of %d bytes: %v, want %v", padding, err, want)
		}
	}
	if _, err := chunked.ParseManifest([]byte(`{"chunks":[` + strings.Repeat("{},", 100_000) + `{}]}`)); !errors.Is(err, volume.ErrBadRequest) {
		t.Errorf("a manifest of empty chunks: %v", err)
	}
}
