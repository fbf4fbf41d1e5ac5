package backup

import (
	"fmt"
	"testing"
	"time"

	"weedd/daemon/s3/admin/s3backup"
)

// runsWith returns runs in which the bucket photos has 1000 objects of these total sizes, beside a larger bucket.
func runsWith(every time.Duration, sizes ...int64) (runs []Run) {
	for i, size := range sizes {
		n := &Metadata{Store: "a", Objects: 2000, Bytes: size + 1e6}
		n.Sizes = map[string]s3backup.Size{"photos": {Objects: 1000, Bytes: size}, "films": {Objects: 1000, Bytes: 1e6}}
		began := epoch.Add(time.Duration(i) * every)
		n.NoteShrinkage(runs, began)
		runs = append(runs, Run{Number: uint64(i + 1), Began: began, Metadata: n})
	}
	return runs
}

func TestARunSaysWhichBucketHasShrunk(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		runs []Run
		want string
	}{
		"once for an accident":            {runsWith(time.Hour, 900, 910, 905, 10, 10, 10), "4 has less photos than 3;"},
		"after a long pause":              {runsWith(9*day, 900, 0), "2 has less photos than 1;"},
		"for a deletion that takes hours": {runsWith(time.Hour, 900, 600, 350, 200, 190), "4 has less photos than 1;"},
		"again after a rewind":            {runsWith(time.Hour, 900, 0, 900, 0), "2 has less photos than 1;4 has less photos than 3;"},
		"not for one of two full backups": {runsWith(time.Hour, 900, 450, 900, 450), ""},
		"not for a slow decline":          {runsWith(day, 900, 600, 400, 250, 150), ""},
	} {
		got := ""
		for _, r := range c.runs {
			for _, s := range r.Metadata.Shrunk {
				got += fmt.Sprintf("%d has less %s than %d;", r.Number, s.Bucket, s.Backup)
			}
		}
		if got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestWhatCountsAsShrinkage(t *testing.T) {
	t.Parallel()
	type sizes = map[string]s3backup.Size
	large := sizes{"photos": {Objects: 100, Bytes: 900}}
	for name, c := range map[string]struct {
		was, is Metadata
		want    int
	}{
		"a deleted bucket":          {Metadata{Sizes: large}, Metadata{Sizes: sizes{}}, 1},
		"a small bucket":            {Metadata{Sizes: sizes{"photos": {Objects: 99, Bytes: 900}}}, Metadata{Sizes: sizes{}}, 0},
		"a bucket that gets small":  {Metadata{Sizes: large}, Metadata{Sizes: sizes{"photos": {Objects: 99, Bytes: 890}}}, 0},
		"most objects, few bytes":   {Metadata{Sizes: large}, Metadata{Sizes: sizes{"photos": {Objects: 33, Bytes: 890}}}, 1},
		"half of the objects":       {Metadata{Sizes: large}, Metadata{Sizes: sizes{"photos": {Objects: 50, Bytes: 890}}}, 0},
		"empty objects":             {Metadata{Sizes: sizes{"photos": {Objects: 100}}}, Metadata{Sizes: sizes{}}, 1},
		"a cache":                   {Metadata{Sizes: large}, Metadata{Sizes: sizes{"photos": {NoTrash: true}}}, 0},
		"another store":             {Metadata{Sizes: large}, Metadata{Store: "b", Sizes: sizes{}}, 0},
		"the totals of an old run":  {Metadata{Objects: 100, Bytes: 900}, Metadata{Bytes: 300, Sizes: sizes{}}, 1},
		"a master that lacks sizes": {Metadata{Objects: 100, Bytes: 900, Sizes: large}, Metadata{Objects: 100, Bytes: 900}, 0},
	} {
		c.is.NoteShrinkage([]Run{{Metadata: &c.was}}, epoch)
		if len(c.is.Shrunk) != c.want {
			t.Errorf("%s: %+v", name, c.is.Shrunk)
		}
	}
}

func TestASlowLossOfSmallObjectsNamesTheRunThatHasThemAll(t *testing.T) {
	t.Parallel()
	var runs []Run
	for i, objects := range []int64{900, 600, 350, 200} {
		n := &Metadata{Sizes: map[string]s3backup.Size{"docs": {Objects: objects, Bytes: 1e6 + objects}}}
		began := epoch.Add(time.Duration(i) * time.Hour)
		n.NoteShrinkage(runs, began)
		runs = append(runs, Run{Number: uint64(i + 1), Began: began, Metadata: n})
	}
	if got := runs[3].Metadata.Shrunk; len(got) != 1 || got[0].Backup != 1 || !got[0].IsSmaller() {
		t.Errorf("%+v", got)
	}
}

func TestTheRunBeforeAShrinkageIsSparedForThirtyDays(t *testing.T) {
	t.Parallel()
	runs := runsWith(10*24*time.Hour, 900, 900, 900, 0, 0, 0, 0)
	backups := []Candidate{{Good: true}, {Good: true}, {}, {Good: true}, {Good: true}, {Good: true}, {Good: true}}
	for newest, want := range map[int]string{4: "[2 3]", 6: "[2 3]", 7: "[]"} {
		var spared []uint64
		for i, until := range sparedUntil(runs[:newest], backups[:newest]) {
			if !until.IsZero() {
				spared = append(spared, runs[i].Number)
			}
		}
		if fmt.Sprint(spared) != want {
			t.Errorf("up to run %d, the spared ones are %v, want %s", newest, spared, want)
		}
	}
}
