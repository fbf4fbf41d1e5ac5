package backup

import (
	"errors"
	"io"
	"slices"
	"testing"

	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/bulk"
)

func TestNoPolicyPushesOutTheLastRunBeforeAnOpenLoss(t *testing.T) {
	t.Parallel()
	run := func(store string, withoutBytes int, losses ...Loss) Run {
		return Run{Metadata: &Metadata{Store: store, Missing: bulk.Missing{Count: withoutBytes}}, Losses: losses}
	}
	lacking := func(urls ...string) Run {
		return Run{Metadata: &Metadata{Store: "a", Missing: bulk.Missing{Count: len(urls), Files: urls}}}
	}
	incomplete := func(r Run) Run { r.Missing = []string{"a volume"}; return r }
	whole, after, unread := run("a", 0), run("a", 0, Loss{Store: "a"}), incomplete(Run{MetadataUnread: true})
	first, second := Loss{"a", epoch.AddDate(0, 0, 2)}, Loss{"a", epoch.AddDate(0, 0, 4)} // run n begins on day n
	for name, c := range map[string]struct {
		runs []Run
		want []uint64
	}{
		"metadata is lost":         {[]Run{whole, whole, after, after}, []uint64{2, 4}},
		"the loss is accepted":     {[]Run{whole, after, whole}, []uint64{3}},
		"no run is good":           {[]Run{incomplete(whole), incomplete(whole), after, after, unread}, []uint64{2, 4, 5}},
		"the loss is noticed late": {[]Run{whole, whole, whole, run("a", 0, first)}, []uint64{2, 4}},
		"there are two losses":     {[]Run{whole, whole, run("a", 0, first), run("a", 0, first), run("a", 0, first, second)}, []uint64{2, 4, 5}},
		"a new store has as much":  {[]Run{whole, whole, run("b", 0, Loss{Store: "a"}), run("b", 0, Loss{Store: "a"})}, []uint64{2, 4}},
		"bytes are lost twice":     {[]Run{incomplete(whole), run("a", 1), run("a", 1), run("a", 5), run("a", 5)}, []uint64{1, 3, 5}},
		"fewer others are lost":    {[]Run{whole, lacking("a", "b"), lacking("c"), lacking("c")}, []uint64{1, 2, 4}},
		"the bytes are back":       {[]Run{whole, run("a", 1), whole}, []uint64{3}},
	} {
		for _, policy := range []Retention{{Last: 1}, {Daily: 1}, {Yearly: 1}} {
			fs := faultfs.New(1)
			s := create(t, fs)
			for i, r := range c.runs {
				if r.Metadata != nil {
					metadata := *r.Metadata
					var err error
					metadata.Sum, err = s.AddMetadata(t.Context(), func(w io.Writer) error {
						_, err := w.Write(appendLine(nil, "key", []byte("{}")))
						return err
					})
					must(t, err)
					r.Metadata = &metadata
				}
				w, err := s.BeginRun(r.Metadata)
				must(t, err)
				r.Began = epoch.AddDate(0, 0, i+1)
				_, err = w.Commit(r)
				must(t, err)
			}
			_, err := s.Prune(t.Context(), policy)
			must(t, errors.Join(err, s.Close()))
			if got := runNumbers(t, fs); !slices.Equal(got, c.want) {
				t.Errorf("%s, %+v: the runs %v stay, want %v", name, policy, got, c.want)
			}
		}
	}
}
