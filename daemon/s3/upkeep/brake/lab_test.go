package brake_test

import (
	"crypto/md5"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
	"weedd/daemon/s3/upkeep/brake"
	"weedd/volume"
)

const (
	day = 24 * time.Hour
	// Only ratios count, so a byte stands for a KiB.
	kib, mib = 1, 1024
)

var (
	admin  = metadata.Caller{Admin: true}
	bucket = metadata.BucketRef{Name: "backups"}
)

// lab is a bucket in the real metadata, with a leader that decides on the brake after each batch of removals.
type lab struct {
	*testing.T
	store   *metatest.Store
	random  *rand.Rand
	now     time.Time
	program metadata.Caller // of the backup program
	other   metadata.Caller

	objects map[string]object // the current ones
	serial  int
}

type object struct {
	size    int64
	written time.Time
}

func newLab(t *testing.T) *lab {
	t.Parallel()
	l := &lab{T: t, store: metatest.New(), random: rand.New(rand.NewPCG(1, 2)), objects: map[string]object{}}
	l.now = time.Date(2030, 1, 6, 0, 0, 0, 0, time.UTC)
	l.store.SetTime(l.now)
	l.do(admin, metadata.Command{ChangeTrash: &metadata.ChangeTrash{KeepFor: new(7 * day)}})
	_, l.program = l.store.AddKey("program")
	_, l.other = l.store.AddKey("other")
	l.do(l.program, metadata.Command{CreateBucket: &metadata.CreateBucket{}})
	l.do(admin, metadata.Command{Grant: &metadata.Grant{Key: "other", Right: rights.Own}})
	return l
}

func (l *lab) do(who metadata.Caller, c metadata.Command) metadata.Result {
	l.Helper()
	c.Caller, c.Bucket = who, bucket
	result, err := l.store.Do(l.Context(), c)
	if err != nil || len(result.Refused) > 0 {
		l.Fatal(err, result.Refused)
	}
	return result
}

func (l *lab) ask(q metadata.Query) metadata.Answer {
	l.Helper()
	q.Caller, q.Bucket = admin, bucket
	a, err := l.store.Ask(l.Context(), q)
	if err != nil {
		l.Fatal(err)
	}
	return a
}

func (l *lab) pass(d time.Duration) {
	l.now = l.now.Add(d)
	l.store.SetTime(l.now)
}

// waitUntil goes on to the next time of day. The leader decides then too, since the days that count have changed.
func (l *lab) waitUntil(timeOfDay time.Duration) {
	next := l.now.Truncate(day).Add(timeOfDay)
	if !next.After(l.now) {
		next = next.Add(day)
	}
	l.pass(next.Sub(l.now))
	l.decide()
}

func (l *lab) trash() (t metadata.BucketTrash) {
	for _, t = range l.ask(metadata.Query{Trashes: &metadata.Page{}}).Trashes {
	}
	return t
}

func (l *lab) decide() {
	if set := brake.Decide(l.trash(), l.now); set != nil {
		l.do(admin, metadata.Command{ChangeTrash: &metadata.ChangeTrash{SetBrake: set}})
	}
}

func (l *lab) putAs(who metadata.Caller, key string, size int64) {
	l.serial++
	content := metadata.Content{MD5: md5.Sum(fmt.Append(nil, l.serial))}
	if size > 0 {
		content.Blobs = []metadata.Blob{{ID: volume.FileID{Volume: 1, Key: volume.Key(l.serial), Cookie: 1}, Size: size}}
	}
	l.pass(10 * time.Millisecond)
	l.do(who, metadata.Command{PutObject: &metadata.PutObject{Key: key, Content: content}})
	l.objects[key] = object{size, l.now}
}

// add stores objects under new names with a prefix.
func (l *lab) add(prefix string, count int, size int64) {
	for range count {
		l.putAs(l.program, fmt.Sprintf("%s%08x", prefix, l.random.Uint32()), size)
	}
}

func (l *lab) removeAs(who metadata.Caller, keys ...string) {
	for batch := range slices.Chunk(keys, 20) {
		var c metadata.DeleteObjects
		for _, key := range batch {
			c.Objects = append(c.Objects, metadata.Deletion{Key: key})
			delete(l.objects, key)
		}
		l.pass(100 * time.Millisecond)
		l.do(who, metadata.Command{DeleteObjects: &c})
		l.decide()
	}
}

func (l *lab) remove(keys ...string) { l.removeAs(l.program, keys...) }

// older returns the sorted keys with a prefix that have at least an age.
func (l *lab) older(prefix string, age time.Duration) (keys []string) {
	for key, o := range l.objects {
		if strings.HasPrefix(key, prefix) && l.now.Sub(o.written) >= age {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

func (l *lab) keys(prefix string) []string { return l.older(prefix, 0) }

// some returns keys with a prefix, chosen at random.
func (l *lab) some(prefix string, count int) []string {
	keys := l.keys(prefix)
	l.random.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
	return keys[:count]
}

// nights calls night at two o'clock on each of some days.
func (l *lab) nights(count int, night func(n int)) {
	for n := range count {
		l.waitUntil(2 * time.Hour)
		night(n)
	}
}

func (l *lab) wantQuiet() {
	l.Helper()
	l.nights(2, func(int) {})
	if b := l.trash().Brake; b != (metadata.Brake{}) {
		l.Errorf("the brake is set: %+v", b)
	}
}

// wantBrake lets an accident happen. The brake must name its cause, and keep its trash. Just before the time that it
// gives, each object must have been as the accident has found it.
func (l *lab) wantBrake(by metadata.Remover, accident func()) {
	l.Helper()
	if b := l.trash().Brake; !b.Until.IsZero() {
		l.Fatalf("the brake is set before the accident: %+v", b)
	}
	before, began := maps.Clone(l.objects), l.now
	accident()
	l.decide()
	b := l.trash().Brake
	if !b.Warns(l.now) || b.Accident.By != by || !b.Keeps(began, began.Add(brake.KeepFor-time.Second)) {
		l.Fatalf("after an accident by %+v at %v, the brake is %+v", by, began, b)
	}
	if lost, of := b.Accident.Lost, b.Accident.Of; lost.Objects < 100 || lost.Objects > of.Objects || lost.Bytes > of.Bytes {
		l.Errorf("the accident has lost %+v of %+v", lost, of)
	}
	page := metadata.HistoryPage{At: b.Accident.Began.Add(-time.Nanosecond)}
	for more := true; more; {
		a := l.ask(metadata.Query{Histories: &page})
		for _, h := range a.Histories {
			then := h.Then
			if h.Past == metadata.PastAsNow {
				then = h.Latest
			}
			if then != nil && h.Past != metadata.PastGone && then.Modified.Equal(before[h.Key].written) {
				delete(before, h.Key)
			}
			page.After = h.Key
		}
		more = a.More
	}
	if len(before) > 0 {
		l.Errorf("a rewind to %v loses %d objects of %v", b.Accident.Began, len(before), began)
	}
}
