package metadata_test

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
)

var vault = metadata.BucketRef{Name: "vault"}

// wholeHistory is history, followed by versions and locks in the bucket "vault". Its entries, and
// its rows, are in testdata/history.txt.
func wholeHistory(l *lab) []metadata.Entry {
	log := history(l)
	do := func(c metadata.Command) metadata.Result {
		l.t.Helper()
		l.now, c.Bucket = l.now.Add(time.Millisecond), vault
		c = l.stamp(c)
		log = append(log, l.entry(c))
		outcome := l.apply(c)[0]
		wantCode(l.t, outcome.Err(), "")
		return outcome.Result
	}
	do(l.inPhotos(metadata.Command{CreateBucket: &metadata.CreateBucket{}}))
	do(l.put("k", l.content(1)))
	do(l.setVersioning(metadata.VersioningSuspended))
	do(l.delete("k\x00"))
	do(l.setVersioning(metadata.VersioningEnabled))
	do(l.deleteVersion("k", do(l.put("k", l.content(2))).Object.Version))
	do(l.setLock(metadata.BucketLock{Mode: metadata.Governance, Days: 1}))
	ref := metadata.UploadRef{Key: "k", ID: do(l.inPhotos(metadata.Command{CreateUpload: &metadata.CreateUpload{Key: "k"}})).UploadID}
	part := l.content(3)
	do(l.putPart(ref, 1, part))
	completion := l.complete(&metadata.CompleteUpload{Upload: ref, Parts: []metadata.ChosenPart{{Number: 1, ETag: etagOf(part)}}})
	id := do(completion).Object.Version
	do(l.put("k", l.content(1, 2, 3)))
	do(l.delete("k"))
	do(completion)
	do(l.update(metadata.UpdateObject{Key: "k", Version: id, LegalHold: new(true), Retention: &metadata.Retention{}, BypassGovernance: true}))
	do(restore(metadata.Object{Key: "k", Size: 4, Version: absentVersion, Modified: epoch.AddDate(-1, 0, 0), Replaced: epoch}, l.content(4), ""))
	do(restore(metadata.Object{Key: "gone", Version: metadata.NullVersion, Place: absentVersion, DeleteMarker: true}, metadata.Content{}, ""))
	return log
}

// versionQuestions has the queries about versions in the rows of wholeHistory.
func versionQuestions(l *lab) []metadata.Query {
	queries := []metadata.Query{
		{GetObject: &metadata.GetObject{Key: "k", Version: metadata.NullVersion, Blobs: true}},
		{GetObject: &metadata.GetObject{Key: "k", Version: absentVersion}},
		{ListVersions: &metadata.ListVersions{Page: metadata.Page{Delimiter: "o", Limit: 9}}},
		{ListVersions: &metadata.ListVersions{Page: metadata.Page{After: "k", Limit: 9}, AfterVersion: metadata.NullVersion}},
	}
	for i := range queries {
		queries[i].Bucket, queries[i].Caller = vault, l.owner
	}
	return queries
}

// The file has the rows of history as the first release of S3 wrote them.
func TestRowsFromBeforeVersionsKeepTheirMeaning(t *testing.T) {
	l := newLab(t)
	history(l)
	text, err := os.ReadFile("testdata/rows-before-versions.txt")
	wantCode(t, err, "")
	old := &metatest.Table{}
	for line := range strings.Lines(string(text)) {
		var key, value []byte
		keyText, valueText, _ := strings.Cut(line[len("row x "):], ":")
		_, _ = fmt.Sscanf(keyText, "%x", &key) // the state's key is empty
		_, _ = fmt.Sscanf(valueText, "%x", &value)
		old.Set(append([]byte{line[len("row ")]}, key...), value)
	}
	for _, q := range append(questions(l), metadata.Query{Caller: admin, Bucket: photos, GetObject: &metadata.GetObject{Key: "dir/small", Blobs: true}}) {
		want, _ := metadata.Ask(l.table, q)
		got, err := metadata.Ask(old, q)
		wantCode(t, err, "")
		equal(t, got, want)
	}
	l.table = old
	l.verify()
	l.must(l.setVersioning(metadata.VersioningEnabled))
	l.must(l.delete("dir/small", "large"))
	equal(t, l.version("large", metadata.NullVersion).PartCount, 2)
	equal(t, l.must(l.deleteVersion("dir/small", metadata.NullVersion)).Deleted, []metadata.Deleted{{Version: metadata.NullVersion}})
}
