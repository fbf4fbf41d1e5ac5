package metadata

import (
	"cmp"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"weedd/cluster"
)

// Expectation says how often a bucket should get an upload. The zero value expects none.
type Expectation struct {
	Every  time.Duration
	Prefix string // only uploads of such keys count
}

// The bounds of Expectation.Every.
const (
	minExpectedEvery = time.Minute
	maxExpectedEvery = 1000 * 24 * time.Hour
)

// Check refuses an expectation that cannot be stored.
func (e Expectation) Check() error {
	switch {
	case e == Expectation{}:
	case e.Every == 0:
		return invalid("A prefix of expected uploads needs a time between them, such as 24h.")
	case e.Every < minExpectedEvery || e.Every > maxExpectedEvery || e.Every%time.Second != 0:
		return invalid("The time between expected uploads must be from 1m to 1000d, in whole seconds; 0 expects none.")
	case len(e.Prefix) > MaxKeyLength || !utf8.ValidString(e.Prefix):
		return invalid("The prefix of expected uploads must be UTF-8, of at most %d bytes.", MaxKeyLength)
	}
	return nil
}

// Seconds returns Every in seconds.
func (e Expectation) Seconds() int64 { return int64(e.Every / time.Second) }

// String reads as in: an upload below "snapshots/" every 24h.
func (e Expectation) String() string {
	switch {
	case e.Every == 0:
		return "no upload"
	case e.Prefix == "":
		return "an upload every " + cluster.Period(e.Seconds())
	}
	return fmt.Sprintf("an upload below %q every %s", e.Prefix, cluster.Period(e.Seconds()))
}

// UploadWait is a bucket's wait for the upload that it expects. It stays zero in other buckets, so that older masters
// can decode their rows.
type UploadWait struct {
	Since      time.Time // the last upload, or a later change of the expectation
	LastUpload time.Time // zero if none has come since the prefix was set
	LastKey    string    // the name of the key that sent it; "" for an anonymous client
}

// waitTime returns the time for an UploadWait. That is the masters' time, by which it is judged. The store's time
// may be years ahead of it.
func (w *writer) waitTime() time.Time {
	return cmp.Or(w.entryTime, w.state.Now).UTC().Truncate(time.Second)
}

// expect gives b an expectation, and begins its wait anew. The caller writes the row.
func (w *writer) expect(b *bucket, e Expectation) {
	if e.Every == 0 || e.Prefix != b.Expect.Prefix {
		b.Wait = UploadWait{}
	}
	if e.Every != 0 {
		b.Wait.Since = w.waitTime()
	}
	b.Expect = e
}

// counts reports whether an upload of key is one that e expects. A folder's marker is none. Slashes in front do not
// matter: users copy the prefix from a program's path, and a bucket like MinIO drops them from its keys.
func (e Expectation) counts(key string) bool {
	isFolder := strings.HasSuffix(key, "/")
	return e.Every != 0 && !isFolder && strings.HasPrefix(strings.TrimLeft(key, "/"), strings.TrimLeft(e.Prefix, "/"))
}

// noteUpload ends the wait of b, if the event is an upload that it expects. A rewind only brings old data back.
func (w *writer) noteUpload(b *bucket, event Event, key string) {
	isUpload := strings.HasPrefix(string(event), "ObjectCreated:") && !w.rewinds
	if !isUpload || !b.Expect.counts(key) {
		return
	}
	now := w.waitTime()
	if b.Wait.LastUpload.Equal(now) && b.Wait.LastKey == w.who.Name { // a busy bucket needs no second write of its row
		return
	}
	b.Wait = UploadWait{Since: now, LastUpload: now, LastKey: w.who.Name}
	w.putBucket(b)
}

// Expected describes what b expects, without judging it. It returns the zero value if that is nothing.
//
// A bucket is due after a quarter more than its time, since a job does not take equally long each night. One that is
// being imported refuses uploads, so its wait begins when the import is finished.
func (b *Bucket) Expected() cluster.S3Expected {
	if b.Expect.Every == 0 {
		return cluster.S3Expected{}
	}
	e := cluster.S3Expected{
		Bucket: b.Name, EverySeconds: b.Expect.Seconds(), Prefix: b.Expect.Prefix,
		LastUpload: b.Wait.LastUpload, LastKey: b.Wait.LastKey, Since: b.Wait.Since,
	}
	if e.LastUpload.IsZero() && b.Import.Finished.After(e.Since) {
		e.Since = b.Import.Finished
	}
	if !b.Import.IsOpen() {
		e.Due = e.Since.Add(b.Expect.Every + b.Expect.Every/4)
	}
	return e
}
