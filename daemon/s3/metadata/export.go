package metadata

import (
	"iter"

	"weedd/daemon/s3/access/policy"
)

// Item is one thing that a backup holds. Exactly one of its pointers is set.
type Item struct {
	Key    *Key     // with its secret
	Bucket *Bucket  // with all its settings
	Object *Object  // a version or a delete marker of the latest Bucket, with its metadata and its parts
	Blobs  [][]Blob // for each part of Object
	Mark   *Mark
	Target *Target // with its secret, and without its feed

	Policies []KeyPolicy // of Key

	NamedPolicy *NamedPolicy // without its holders
	Group       *Group       // without its members
}

// Export passes all marks, named policies, groups, keys and targets to visit, and then each bucket followed by its objects, all in the
// order of their names. The versions of a key come newest first. It leaves out open uploads, and holds
// one item at a time. It ends at the first error, and passes no item that a failed read has touched.
func Export(table Reader, visit func(Item) error) error {
	r := &reader{table: table}
	for item := range items(r) {
		if r.err != nil {
			break
		}
		if err := visit(item); err != nil {
			return err
		}
	}
	return r.err
}

// items yields the items of a backup, in the order that Export describes.
func items(r *reader) iter.Seq[Item] {
	everything := &Query{Caller: Caller{Admin: true}, GetBucket: new(policy.GetBucketACL)}
	return func(yield func(Item) bool) {
		for row := range r.under(markTable) {
			if !yield(Item{Mark: new(Mark(row[1:]))}) {
				return
			}
		}
		for row, value := range r.under(namedPolicyTable) {
			if !yield(Item{NamedPolicy: new(decode[NamedPolicy](r, row, value))}) {
				return
			}
		}
		for row, value := range r.under(groupTable) {
			if !yield(Item{Group: new(r.withOwnPolicies(decode[Group](r, row, value)))}) {
				return
			}
		}
		for row, value := range r.under(keyNameTable) {
			key := need[Key](r, textKey(accessKeyTable, decode[string](r, row, value)))
			if !yield(Item{Key: &key, Policies: r.policiesOf(key)}) {
				return
			}
		}
		for _, f := range r.feeds() {
			if f.Kind.IsPermanent() && !f.BucketGone && !yield(Item{Target: new(need[Target](r, textKey(targetTable, f.name)))}) {
				return
			}
		}
		for row, value := range r.under(bucketTable) {
			stored := &bucket{string(row[1:]), decode[bucketRow](r, row, value)}
			b := describeBucket(r, stored, everything)
			if !yield(Item{Bucket: b}) {
				return
			}
			for key, o := range allVersions(r, b.ID) {
				if !yield(objectItem(r, stored, key, o)) {
					return
				}
			}
		}
	}
}

func objectItem(r *reader, b *bucket, key string, o *object) Item {
	var item Item
	item.Object, _ = describeObject(r, b, key, o, nil)
	for _, part := range item.Object.Parts {
		item.Blobs = append(item.Blobs, r.blobs(part.Content))
	}
	return item
}
