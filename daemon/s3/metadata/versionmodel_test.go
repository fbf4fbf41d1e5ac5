package metadata_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// modelVersion is a version that the model has seen.
type modelVersion struct {
	metadata.Object     // as its command has returned it
	age             int // the number of versions that came before it
	blobs           []metadata.Blob
	held            bool
	completion      *metadata.CompleteUpload
}

// versionModel is the bucket "photos" with versioning, as one sorted list.
type versionModel struct {
	*model
	state        metadata.Versioning
	locked       bool
	all, removed []*modelVersion
	written      int
}

func (m *versionModel) find(key string, id metadata.VersionID) *modelVersion {
	for _, v := range m.all {
		if v.Key == key && (id == "" || cmp.Or(v.Version, metadata.NullVersion) == id) {
			return v
		}
	}
	return nil
}

func (m *versionModel) remove(v *modelVersion) {
	if i := slices.Index(m.all, v); i >= 0 {
		m.all, m.removed = slices.Delete(m.all, i, i+1), append(m.removed, v)
	}
}

func compareVersions(a, b *modelVersion) int {
	return cmp.Or(strings.Compare(a.Key, b.Key), cmp.Compare(b.age, a.age))
}

// insert replaces the version of the same id.
func (m *versionModel) insert(v *modelVersion) {
	m.remove(m.find(v.Key, cmp.Or(v.Version, metadata.NullVersion)))
	m.all = append(m.all, v)
	slices.SortFunc(m.all, compareVersions)
}

func (m *versionModel) wrote(v modelVersion) {
	equal(m.t, []bool{v.Version == "", v.Version == metadata.NullVersion}, []bool{m.state == metadata.Unversioned, m.state == metadata.VersioningSuspended})
	m.written++
	v.age = m.written
	m.insert(&v)
}

func (m *versionModel) write(key string) {
	content := m.newContent()
	condition, refusal := metadata.Condition{}, s3error.Code("")
	if latest := m.find(key, ""); m.random.IntN(5) == 0 {
		condition.IfNoneMatch = "*"
		if latest != nil && !latest.DeleteMarker {
			refusal = s3error.PreconditionFailed
		}
	}
	c := m.putIf(key, content, condition)
	if refusal == "" && m.random.IntN(3) == 0 {
		c = m.complete(m.upload(key, metadata.Checksum{}, content))
	}
	if result := m.send(c, refusal); refusal == "" {
		m.wrote(modelVersion{Object: *result.Object, blobs: content.Blobs, completion: c.CompleteUpload})
	}
}

func (m *versionModel) deleteByID(v *modelVersion) {
	c := m.deleteVersion(v.Key, cmp.Or(v.Version, metadata.NullVersion))
	if v.held {
		m.expectDeletion(s3error.AccessDenied, c)
		return
	}
	if result := m.send(c, ""); m.state != metadata.Unversioned {
		equal(m.t, result.Deleted, []metadata.Deleted{{Version: c.DeleteObjects.Objects[0].Version, DeleteMarker: v.DeleteMarker}})
	}
	m.remove(v)
}

// bringBack restores a removed version with new blobs.
func (m *versionModel) bringBack(v modelVersion) {
	var content metadata.Content
	if !v.DeleteMarker {
		content = m.newContent()
	}
	v.Version, v.Size, v.blobs, v.completion = cmp.Or(v.Version, metadata.NullVersion), int64(len(content.Blobs))*metadata.MinPartSize, content.Blobs, nil
	if present := m.find(v.Key, v.Version); present != nil && present.held {
		m.send(restore(v.Object, content, ""), s3error.AccessDenied)
		return
	}
	m.send(restore(v.Object, content, ""), "")
	m.insert(&v)
}

func (m *versionModel) step(number int) {
	m.now = m.now.Add(time.Millisecond)
	key := m.text(1, 1+m.random.IntN(2))
	var some *modelVersion
	if len(m.all) > 0 {
		some = m.all[m.random.IntN(len(m.all))]
		if m.random.IntN(4) > 0 {
			key = some.Key
		}
	}
	switch n := m.random.IntN(20); {
	case n < 6 || some == nil:
		m.write(key)
	case n < 9 && m.state == metadata.Unversioned:
		m.send(m.delete(key), "")
		m.remove(m.find(key, ""))
	case n < 9:
		deleted, versions := m.send(m.delete(key), "").Deleted, m.versions()
		marker := versions[slices.IndexFunc(versions, func(o metadata.Object) bool { return o.Key == key })]
		equal(m.t, deleted, []metadata.Deleted{{Version: marker.Version, DeleteMarker: true}})
		m.wrote(modelVersion{Object: marker})
	case n < 14:
		m.deleteByID(some)
	case n < 16 && len(m.removed) > 0 && m.state != metadata.Unversioned:
		m.bringBack(*m.removed[m.random.IntN(len(m.removed))])
	case n == 16 && some.completion != nil:
		equal(m.t, m.send(m.complete(some.completion), "").Object.ETag, some.ETag)
	case m.locked && !some.DeleteMarker:
		some.held = !some.held
		m.send(m.update(metadata.UpdateObject{Key: some.Key, Version: cmp.Or(some.Version, metadata.NullVersion), LegalHold: &some.held}), "")
	case number > 90 && m.state == metadata.VersioningEnabled:
		m.send(m.setLock(metadata.BucketLock{}), "")
		m.locked = true
	case number > 10:
		m.state = []metadata.Versioning{metadata.VersioningEnabled, metadata.VersioningSuspended}[m.random.IntN(2)]
		m.send(m.setVersioning(m.state), "")
	}
}

// shownID returns the id that answers have for v.
func (m *versionModel) shownID(v *modelVersion) metadata.VersionID {
	if m.state == metadata.Unversioned {
		return ""
	}
	return cmp.Or(v.Version, metadata.NullVersion)
}

// checkRows wants each version to have its blobs, and each other blob to be garbage.
func (m *versionModel) checkRows() {
	var current []metadata.UploadRef
	var usage metadata.Usage
	owners := map[metadata.Blob]string{}
	for b := range m.stored {
		owners[b] = ""
	}
	for _, v := range m.all {
		switch {
		case v.DeleteMarker:
			usage.DeleteMarkers++
			continue
		case v == m.find(v.Key, ""):
			current = append(current, metadata.UploadRef{Key: v.Key})
			usage.Objects++
		default:
			usage.OldVersions++
		}
		usage.Bytes += v.Size
		equal(m.t, m.ask(metadata.Query{GetObject: &metadata.GetObject{Key: v.Key, Version: cmp.Or(v.Version, metadata.NullVersion), Blobs: true}}).Blobs, [][]metadata.Blob{v.blobs})
		for _, b := range v.blobs {
			owners[b] = v.Key + string(m.shownID(v))
		}
	}
	got := map[metadata.Blob]string{}
	for _, row := range m.ask(metadata.Query{BlobRows: &metadata.BlobRows{}}).BlobRows {
		got[row.Blob] = row.Key + string(row.Version)
	}
	equal(m.t, got, owners)
	equal(m.t, m.summary().Usage, usage)
	m.checkListing(current, func(q metadata.ListUploads) metadata.Query { return metadata.Query{ListObjects: &q.Page} })
}

// checkVersionListing pages through a random listing. It sometimes deletes the version at which a page has ended.
func (m *versionModel) checkVersionListing() {
	q := metadata.ListVersions{Page: metadata.Page{Prefix: m.text(0, m.random.IntN(2)), Delimiter: m.text(0, 1), After: m.text(0, 1), Limit: 1 + m.random.IntN(5)}}
	var all []metadata.UploadRef
	for _, v := range m.all {
		all = append(all, metadata.UploadRef{Key: v.Key, ID: string(m.shownID(v))})
	}
	for want := listed(all, q.Page); ; {
		answer := m.ask(metadata.Query{ListVersions: &q})
		var got []metadata.UploadRef
		for _, o := range answer.Objects {
			got = append(got, metadata.UploadRef{Key: o.Key, ID: string(o.Version)})
			v := m.find(o.Key, o.Version)
			equal(m.t, []bool{o.DeleteMarker, o.Replaced.IsZero(), o.Modified.Equal(v.Modified)}, []bool{v.DeleteMarker, v == m.find(o.Key, ""), true})
		}
		for _, prefix := range answer.Prefixes {
			got = append(got, metadata.UploadRef{Key: prefix, ID: "prefix"})
		}
		slices.SortStableFunc(got, func(a, b metadata.UploadRef) int { return strings.Compare(a.Key, b.Key) })
		n := min(len(want), q.Page.Limit)
		if !slices.Equal(got, want[:n]) || answer.More != (n < len(want)) {
			m.t.Fatalf("%#v: got %q, more %t; want the start of %q", q, got, answer.More, want)
		}
		if !answer.More {
			return
		}
		q.Page.After, q.AfterVersion, want = got[n-1].Key, metadata.VersionID(strings.TrimPrefix(got[n-1].ID, "prefix")), want[n:]
		if q.AfterVersion == metadata.NullVersion && m.random.IntN(3) == 0 || q.AfterVersion != "" && m.random.IntN(10) == 0 {
			m.deleteByID(m.find(q.Page.After, q.AfterVersion))
		}
	}
}

func TestRandomVersionsAgreeWithAModel(t *testing.T) {
	for seed := range seeds(5, 1) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			m := &versionModel{model: &model{lab: newLab(t), random: rand.New(rand.NewPCG(seed, 1)), stored: map[metadata.Blob]bool{}}}
			for i := range 130 {
				m.step(i)
				m.checkVersionListing()
				m.verify()
				m.checkRows()
			}
		})
	}
}
