package metadata_test

import (
	"testing"

	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
)

func TestAKeyIsInUseUntilItsLastBlobIsCollected(t *testing.T) {
	l := newLab(t)
	older, newer := seal.KeyID{2}, seal.KeyID{1}
	sealed := func(id seal.KeyID, sizes ...int64) metadata.Content {
		c := l.content(sizes...)
		for i := range c.Blobs {
			c.Blobs[i].Seal.Key = id
		}
		return c
	}
	want := func(plain int64, uses ...metadata.KeyUse) {
		t.Helper()
		summary := l.summary()
		equal(t, summary.KeysInUse, metadata.KeyUses(uses))
		equal(t, summary.PlainBytes(), plain)
		l.verify()
	}
	l.must(l.put("plain", l.content(5)))
	want(5)

	l.must(metadata.Command{Caller: admin, UseKey: &metadata.UseKey{ID: older}})
	l.must(l.put("k", sealed(older, 3, 4)))
	l.upload("open", metadata.Checksum{}, sealed(older, 2))
	want(5, metadata.KeyUse{ID: older, Blobs: 3, Bytes: 9})

	l.must(metadata.Command{Caller: admin, UseKey: &metadata.UseKey{ID: newer}})
	l.must(l.put("k", sealed(newer, 1)))
	l.must(l.delete("plain"))
	want(5, metadata.KeyUse{ID: newer, Blobs: 1, Bytes: 1}, metadata.KeyUse{ID: older, Blobs: 3, Bytes: 9})

	l.must(l.delete("k"))
	var garbage []metadata.GarbageRef
	for _, g := range l.garbage() {
		garbage = append(garbage, g.Ref)
	}
	l.must(metadata.Command{Caller: admin, Collected: &metadata.Collected{Garbage: garbage}})
	want(0, metadata.KeyUse{ID: older, Blobs: 1, Bytes: 2})
}
