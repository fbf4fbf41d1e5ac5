package names_test

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"weedd/cluster/names"
	"weedd/cluster/names/namestest"
)

var vault = names.BucketRef{Name: "vault"}

// wholeHistory is history, followed by versions and locks in the bucket "vault". Its entries, and
// its rows, are in testdata/history.txt.
func wholeHistory(l *lab) []names.Entry {
	log := history(l)
	do := func(c names.Command) names.Result {
		l.t.Helper()
		l.now, c.Bucket = l.now.Add(time.Millisecond), vault
		c = l.stamp(c)
		log = append(log, l.entry(c))
		outcome := l.apply(c)[0]
		wantCode(l.t, outcome.Err(), "")
		return outcome.Result
	}
	do(l.inPhotos(names.Command{CreateBucket: &names.CreateBucket{}}))
	do(l.put("k", l.content(1)))
	do(l.setVersioning(names.VersioningSuspended))
	do(l.delete("k\x00"))
	do(l.setVersioning(names.VersioningEnabled))
	do(l.deleteVersion("k", do(l.put("k", l.content(2))).Object.Version))
	do(l.setLock(names.BucketLock{Mode: names.Governance, Days: 1}))
	ref := names.UploadRef{Key: "k", ID: do(l.inPhotos(names.Command{CreateUpload: &names.CreateUpload{Key: "k"}})).UploadID}
	part := l.content(3)
	do(l.putPart(ref, 1, part))
	completion := l.complete(&names.CompleteUpload{Upload: ref, Parts: []names.ChosenPart{{Number: 1, ETag: etagOf(part)}}})
	id := do(completion).Object.Version
	do(l.put("k", l.content(1, 2, 3)))
	do(l.delete("k"))
	do(completion)
	do(l.update(names.UpdateObject{Key: "k", Version: id, LegalHold: new(true), Retention: &names.Retention{}, BypassGovernance: true}))
	do(restore(names.Object{Key: "k", Size: 4, Version: absentVersion, Modified: epoch.AddDate(-1, 0, 0), Replaced: epoch}, l.content(4), ""))
	do(restore(names.Object{Key: "gone", Version: names.NullVersion, Place: absentVersion, DeleteMarker: true}, names.Content{}, ""))
	return log
}

// versionQuestions has the queries about versions in the rows of wholeHistory.
func versionQuestions(l *lab) []names.Query {
	queries := []names.Query{
		{GetObject: &names.GetObject{Key: "k", Version: names.NullVersion, Blobs: true}},
		{GetObject: &names.GetObject{Key: "k", Version: absentVersion}},
		{ListVersions: &names.ListVersions{Page: names.Page{Delimiter: "o", Limit: 9}}},
		{ListVersions: &names.ListVersions{Page: names.Page{After: "k", Limit: 9}, AfterVersion: names.NullVersion}},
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
	old := &namestest.Table{}
	for line := range strings.Lines(string(text)) {
		var key, value []byte
		keyText, valueText, _ := strings.Cut(line[len("row x "):], ":")
		_, _ = fmt.Sscanf(keyText, "%x", &key) // the state's key is empty
		_, _ = fmt.Sscanf(valueText, "%x", &value)
		old.Set(append([]byte{line[len("row ")]}, key...), value)
	}
	for _, q := range append(questions(l), names.Query{Caller: admin, Bucket: photos, GetObject: &names.GetObject{Key: "dir/small", Blobs: true}}) {
		want, _ := names.Ask(l.table, q)
		got, err := names.Ask(old, q)
		wantCode(t, err, "")
		equal(t, got, want)
	}
	l.table = old
	l.verify()
	l.must(l.setVersioning(names.VersioningEnabled))
	l.must(l.delete("dir/small", "large"))
	equal(t, l.version("large", names.NullVersion).PartCount, 2)
	equal(t, l.must(l.deleteVersion("dir/small", names.NullVersion)).Deleted, []names.Deleted{{Version: names.NullVersion}})
}
