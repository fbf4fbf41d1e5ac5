package salvage

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/bulk"
)

// node lists one blob of ten bytes for each label, one to a page. A later one is newer.
type node struct {
	bulk.Lists
	labels []string
	isOld  bool
}

func (n node) ListFiles(_ context.Context, id volume.ID, q bulk.ListQuery) (bulk.FileList, error) {
	key := max(q.From, 1)
	list := bulk.FileList{Files: []bulk.File{{ID: volume.FileID{Volume: id, Key: key}.String(), Size: 10}}}
	if !n.isOld {
		list.Pairs = []bulk.Pairs{{JSON: `{"Bucket":"photos","Key":"k",` + n.labels[key-1] + `}`, AppendedAt: int64(key)}}
	}
	if int(key) < len(n.labels) {
		list.Next = key + 1
	}
	return list, nil
}

// lateMetadata knows no blob at the first query, and all from then on.
type lateMetadata struct {
	metadata.Store
	asked bool
}

func (n *lateMetadata) Ask(_ context.Context, q metadata.Query) (a metadata.Answer, err error) {
	if !n.asked {
		a.Unreferenced = q.Unreferenced.Keys
	}
	n.asked = true
	return a, nil
}

const store = "0123456789abcdef"

// sourceOf returns a cluster with one volume on each node.
func sourceOf(nodes ...node) Source {
	s := Source{Lists: func(id cluster.NodeID) bulk.Lists { return nodes[len(id)] }}
	for i := range nodes {
		s.Inventory.Volumes = append(s.Inventory.Volumes, cluster.InventoryVolume{
			Entry:   volume.Entry{Volume: volume.ID(i + 1), Spec: volume.Spec{Collection: volume.ReservedCollection(store)}},
			Readers: []cluster.NodeID{cluster.NodeID(strings.Repeat("n", i))},
		})
	}
	return s
}

// find describes each object by the keys of its blobs.
func find(t *testing.T, s Source) (objects, problems []string) {
	found, err := s.Find(t.Context(), func() {})
	if err != nil {
		t.Fatal(err)
	}
	if present, missing, err := CheckKeys(t.Context(), nil, found.Objects); len(present)+len(missing) > 0 || err != nil {
		t.Errorf("unsealed blobs need the keys %v and %v: %v", present, missing, err)
	}
	for _, o := range found.Objects {
		var keys []uint64
		for _, c := range o.contents {
			for _, b := range c.blobs {
				keys = append(keys, uint64(b.ID.Key))
			}
		}
		objects = append(objects, fmt.Sprint(keys, " ", strings.Replace(o.names()[0], o.ID, "ID", 1)))
	}
	return objects, found.Problems
}

// The labels are spelled as 0.3.0 has stored them.
func TestObjectsArePutTogetherByTheirLabels(t *testing.T) {
	const (
		head, middle, tail = `"Write":"A"`, `"Write":"A","Offset":"10"`, `"Write":"A","Offset":"20","Last":"true"`
		whole              = `"Write":"B","Last":"true"`
		part1, part2       = `"Upload":"7","Part":"1",`, `"Upload":"7","Part":"2",`
	)
	for name, c := range map[string]struct{ labels, want []string }{
		"blobs in any order":            {[]string{tail, head, middle}, []string{"[2 3 1] photos/k"}},
		"a blob that was stored twice":  {[]string{head, middle, middle, tail}, []string{"[1 2 4] photos/k"}},
		"no first blob":                 {[]string{middle, tail}, []string{"[1 2] photos/k.incomplete-ID"}},
		"a gap":                         {[]string{head, tail}, []string{"[1 2] photos/k.incomplete-ID"}},
		"a later upload":                {[]string{head, middle, tail, whole}, []string{"[4] photos/k", "[1 2 3] photos/k.salvaged-ID"}},
		"a later upload that broke off": {[]string{whole, head}, []string{"[2] photos/k.incomplete-ID", "[1] photos/k"}},
		"a part that was sent again":    {[]string{part2 + whole, part1 + whole, part1 + head, part1 + middle, part1 + tail}, []string{"[3 4 5 1] photos/k"}},
		"a repetition that broke off":   {[]string{part1 + whole, part1 + head}, []string{"[1] photos/k"}},
		"a missing part":                {[]string{part2 + whole}, []string{"[1] photos/k.incomplete-ID"}},
	} {
		if got, problems := find(t, sourceOf(node{labels: c.labels})); !slices.Equal(got, c.want) || len(problems) > 0 {
			t.Errorf("%s: got %q and %q, want %q", name, got, problems, c.want)
		}
	}
}

func TestBytesWithAClientsKeyEndAtAGapInTheirPart(t *testing.T) {
	stamp := `,"Customer":"` + strings.Repeat("ab", 48) + `"`
	head, middle, tail := `"Write":"A"`+stamp, `"Write":"A","Offset":"10"`+stamp, `"Write":"A","Offset":"20","Last":"true"`+stamp
	const part1, part2 = `"Upload":"7","Part":"1",`, `"Upload":"7","Part":"2",`
	for name, c := range map[string]struct {
		labels        []string
		want, problem string
	}{
		"no gap":             {[]string{head, middle, tail}, "[1 2 3] photos/k", ""},
		"no last blob":       {[]string{head, middle}, "[1 2] photos/k.incomplete-ID", ""},
		"no first blob":      {[]string{middle, tail}, "[] photos/k.incomplete-ID", "20 bytes of photos/k follow a gap"},
		"a gap":              {[]string{head, tail}, "[1] photos/k.incomplete-ID", "10 bytes of photos/k follow a gap"},
		"a part after a gap": {[]string{part1 + head, part1 + tail, part2 + head, part2 + middle, part2 + tail}, "[1 3 4 5] photos/k.incomplete-ID", "10 bytes of photos/k follow a gap"},
	} {
		got, problems := find(t, sourceOf(node{labels: c.labels}))
		if problem, _, _ := strings.Cut(strings.Join(problems, ""), ","); !slices.Equal(got, []string{c.want}) || problem != c.problem {
			t.Errorf("%s: got %q and %q, want %q and %q", name, got, problems, c.want, c.problem)
		}
	}
}

func TestAVolumeThatCannotBeSearchedMayHaveMoreParts(t *testing.T) {
	labels := []string{`"Upload":"7","Part":"1","Write":"A","Last":"true"`}
	got, problems := find(t, sourceOf(node{labels: labels, isOld: true}, node{labels: labels}))
	if !slices.Equal(got, []string{"[1] photos/k.incomplete-ID"}) || len(problems) != 1 || !strings.Contains(problems[0], "upgrade it") {
		t.Errorf("got %q and %q", got, problems)
	}
}

func TestAnUploadThatGetsItsNameDuringTheSearchIsLeftOut(t *testing.T) {
	s := sourceOf(node{labels: []string{`"Write":"A","Last":"true"`}})
	s.Inventory.Store, s.Metadata = store, new(lateMetadata)
	if got, _ := find(t, s); len(got) > 0 {
		t.Errorf("got %q", got)
	}
}
