package masterrole

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"weedd/cluster/catalog"
)

// Between a command that this build does not know and the end of the process, raft
// continues. None of its further commands may be applied, or saved for the next start.
func TestNothingFollowsACommandOfANewerVersion(t *testing.T) {
	t.Parallel()
	keys := catalog.Command{Keys: &catalog.Keys{Count: 10}}.Encode()
	for name, meet := range map[string]func(*catalogMachine) error{
		"a command": func(r *catalogMachine) error {
			return r.Apply(2, time.Time{}, []byte(`{"dance":{}}`)).(catalog.Result).Err
		},
		"a snapshot": func(r *catalogMachine) error {
			return r.Restore(strings.NewReader(`{"format":1,"ceiling":5,"dance":1}`))
		},
	} {
		told := 0
		r := newCatalogMachine(func(error) { told++ }, nil)
		r.Apply(1, time.Time{}, keys)
		if err := meet(r); !errors.Is(err, catalog.ErrNewer) {
			t.Errorf("%s: %v", name, err)
		}
		r.Apply(3, time.Time{}, keys)
		if cat, _ := r.Catalog(); cat.Ceiling() != 11 {
			t.Errorf("%s: something was applied after it: keys end at %d", name, cat.Ceiling())
		}
		if err := r.Snapshot()(io.Discard); !errors.Is(err, catalog.ErrNewer) {
			t.Errorf("%s: a snapshot was written after it: %v", name, err)
		}
		var older bytes.Buffer
		if err := catalog.New().Write(&older); err != nil {
			t.Fatal(err)
		}
		if err := r.Restore(&older); !errors.Is(err, catalog.ErrNewer) {
			t.Errorf("%s: an older snapshot was taken in its place: %v", name, err)
		}
		if told != 1 {
			t.Errorf("%s: the process was told %d times to end", name, told)
		}
	}
}
