package metadata_test

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// model is the bucket "photos" in plain maps.
type model struct {
	*lab
	random  *rand.Rand
	objects map[string][]metadata.Content // by key
	uploads map[metadata.UploadRef]map[int]metadata.Content
	stored  map[metadata.Blob]bool // brought by a command, and not collected
	sent    []metadata.Command
	first   []metadata.Outcome // of sent
}

// text draws from few characters, so that keys collide and are prefixes of each other.
func (m *model) text(least, most int) (text string) {
	alphabet := []string{"a", "b", "/", "/", "\x00", "\x01", "é", "\U0010ffff"}
	for range least + m.random.IntN(most-least+1) {
		text += alphabet[m.random.IntN(len(alphabet))]
	}
	return text
}

func (m *model) newContent() metadata.Content {
	c := m.content(slices.Repeat([]int64{metadata.MinPartSize}, 1+m.random.IntN(2))...)
	for _, b := range c.Blobs {
		m.stored[b] = true
	}
	return c
}

func (m *model) send(c metadata.Command, want s3error.Code) metadata.Result {
	m.t.Helper()
	c, err := metadata.Decode[metadata.Command](metadata.Encode(m.stamp(c)))
	wantCode(m.t, err, "")
	outcome := m.apply(c)[0]
	wantCode(m.t, outcome.Err(), want)
	m.sent, m.first = append(m.sent, c), append(m.first, outcome)
	return outcome.Result
}

func (m *model) sortedUploads() []metadata.UploadRef {
	return slices.SortedFunc(maps.Keys(m.uploads), func(a, b metadata.UploadRef) int {
		return cmp.Or(strings.Compare(a.Key, b.Key), strings.Compare(a.ID, b.ID))
	})
}

// condition returns a random condition on a key, and the refusal that it must cause.
func (m *model) condition(key string) (metadata.Condition, s3error.Code) {
	_, exists := m.objects[key]
	switch n := m.random.IntN(8); {
	case n == 0 && !exists:
		return metadata.Condition{IfMatch: "*"}, s3error.NoSuchKey
	case n <= 2 && exists:
		return metadata.Condition{IfNoneMatch: "*"}, s3error.PreconditionFailed
	case exists:
		return metadata.Condition{IfMatch: m.object(key).ETag}, ""
	}
	return metadata.Condition{IfNoneMatch: "*"}, ""
}

func (m *model) step() {
	key := m.text(1, 3)
	switch n := m.random.IntN(20); {
	case n < 5:
		condition, refusal := m.condition(key)
		content := m.newContent()
		m.send(m.putIf(key, content, condition), refusal)
		if refusal == "" {
			m.objects[key] = []metadata.Content{content}
		}
	case n < 7:
		m.send(m.delete(key, key+"/"), "")
		delete(m.objects, key)
		delete(m.objects, key+"/")
	case n < 10:
		id := m.send(m.inPhotos(metadata.Command{CreateUpload: &metadata.CreateUpload{Key: key}}), "").UploadID
		m.uploads[metadata.UploadRef{Key: key, ID: id}] = map[int]metadata.Content{}
	case n < 16 && len(m.uploads) > 0:
		m.stepUpload(m.sortedUploads()[m.random.IntN(min(len(m.uploads), 3))])
	case n == 16:
		garbage := slices.DeleteFunc(m.garbage(), func(metadata.Garbage) bool { return m.random.IntN(3) == 0 })
		m.send(collected(garbage...), "")
		for _, g := range garbage {
			for _, b := range g.Blobs {
				delete(m.stored, b)
			}
		}
	case n == 17:
		m.pass(time.Duration(m.random.IntN(200)) * time.Second)
	case len(m.sent) > 0:
		i := m.random.IntN(len(m.sent))
		if again := m.apply(m.sent[i])[0]; !again.Unknown {
			equal(m.t, again, m.first[i])
		}
	}
}

func (m *model) stepUpload(ref metadata.UploadRef) {
	parts := m.uploads[ref]
	switch n := m.random.IntN(10); {
	case n == 0:
		m.send(m.inPhotos(metadata.Command{AbortUpload: &ref}), "")
		delete(m.uploads, ref)
	case n < 7 || len(parts) == 0:
		number := 1 + m.random.IntN(3)*200
		parts[number] = m.newContent()
		m.send(m.putPart(ref, number, parts[number]), "")
	default:
		condition, refusal := m.condition(ref.Key)
		c := &metadata.CompleteUpload{Upload: ref, Condition: condition}
		var chosen []metadata.Content
		for _, number := range slices.Sorted(maps.Keys(parts))[m.random.IntN(len(parts)):] {
			c.Parts, chosen = append(c.Parts, metadata.ChosenPart{Number: number, ETag: etagOf(parts[number])}), append(chosen, parts[number])
		}
		m.send(m.complete(c), refusal)
		if refusal == "" {
			m.objects[ref.Key] = chosen
			delete(m.uploads, ref)
		}
	}
}

// checkBlobs wants each object to have its blobs, and each other blob to be garbage or a part.
func (m *model) checkBlobs() {
	unreferenced := maps.Clone(m.stored)
	for key, contents := range m.objects {
		got := m.ask(metadata.Query{GetObject: &metadata.GetObject{Key: key, Blobs: true}}).Blobs
		equal(m.t, len(got), len(contents))
		for i, c := range contents {
			equal(m.t, got[i], c.Blobs)
			maps.DeleteFunc(unreferenced, func(b metadata.Blob, _ bool) bool { return slices.Contains(c.Blobs, b) })
		}
	}
	for _, parts := range m.uploads {
		for _, c := range parts {
			maps.DeleteFunc(unreferenced, func(b metadata.Blob, _ bool) bool { return slices.Contains(c.Blobs, b) })
		}
	}
	garbage := map[metadata.Blob]bool{}
	for _, b := range m.garbageBlobs() {
		garbage[b] = true
	}
	equal(m.t, garbage, unreferenced)
}

// listed returns what all pages from p on must hold. A common prefix has the ID "prefix".
func listed(all []metadata.UploadRef, p metadata.Page) (want []metadata.UploadRef) {
	for _, ref := range all {
		rest, ok := strings.CutPrefix(ref.Key, p.Prefix)
		if before, _, found := strings.Cut(rest, p.Delimiter); found && p.Delimiter != "" {
			ref = metadata.UploadRef{Key: p.Prefix + before + p.Delimiter, ID: "prefix"}
		}
		if ok && ref.Key > p.After && !slices.Contains(want, ref) {
			want = append(want, ref)
		}
	}
	return want
}

// checkListing pages through a random listing of objects, or of uploads.
func (m *model) checkListing(all []metadata.UploadRef, query func(metadata.ListUploads) metadata.Query) {
	q := metadata.ListUploads{Page: metadata.Page{Prefix: m.text(0, 1), Delimiter: m.text(0, 1+m.random.IntN(2)), After: m.text(0, 2), Limit: 1 + m.random.IntN(4)}}
	for want := listed(all, q.Page); ; {
		answer := m.ask(query(q))
		var got []metadata.UploadRef
		for _, o := range answer.Objects {
			got = append(got, metadata.UploadRef{Key: o.Key})
		}
		for _, u := range answer.Uploads {
			got = append(got, metadata.UploadRef{Key: u.Key, ID: u.ID})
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
		q.Page.After, q.AfterID, want = got[n-1].Key, strings.TrimPrefix(got[n-1].ID, "prefix"), want[n:]
	}
}

func TestRandomCommandsAgreeWithAModel(t *testing.T) {
	for seed := range seeds(6, 1) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			m := &model{
				lab: newLab(t), random: rand.New(rand.NewPCG(seed, 0)), objects: map[string][]metadata.Content{},
				uploads: map[metadata.UploadRef]map[int]metadata.Content{}, stored: map[metadata.Blob]bool{},
			}
			for range 200 {
				m.step()
				m.verify()
				m.checkBlobs()
				var keys []metadata.UploadRef
				for _, key := range slices.Sorted(maps.Keys(m.objects)) {
					keys = append(keys, metadata.UploadRef{Key: key})
				}
				m.checkListing(keys, func(q metadata.ListUploads) metadata.Query { return metadata.Query{ListObjects: &q.Page} })
				m.checkListing(m.sortedUploads(), func(q metadata.ListUploads) metadata.Query { return metadata.Query{ListUploads: &q} })
			}
		})
	}
}
