package metadata_test

import (
	"testing"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
)

// turnTo makes a key active. Its id is n and then zeros.
func turnTo(n byte) metadata.Command {
	return metadata.Command{Caller: admin, UseKey: &metadata.UseKey{ID: seal.KeyID{n}}}
}

// stamped marks the blobs of c as sealed with the key that turnTo(n) makes active; 0 leaves them plain.
func stamped(n byte, c metadata.Content) metadata.Content {
	for i := range c.Blobs {
		c.Blobs[i].Seal = seal.Stamp{Key: seal.KeyID{n}, Salt: seal.Salt{n}}
	}
	return c
}

func TestOnlyBlobsWithTheActiveKeyGetARow(t *testing.T) {
	l := newLab(t)
	upload := l.upload("parts", metadata.Checksum{}, l.content(1)).Upload
	stranger := l.addKey("stranger")
	l.must(l.put("swapped", l.content(2)))
	for _, active := range []byte{0, 1, 2} {
		if active > 0 {
			l.must(turnTo(active))
		}
		for _, key := range []byte{0, 1, 2} {
			swap := l.swap(l.object("swapped").Parts[0].Content, 2)
			stamped(key, swap.SwapBlobs.New)
			mixed := stamped(active, l.content(1, 1))
			stamped(key, metadata.Content{Blobs: mixed.Blobs[1:]})
			restore := &metadata.RestoreObject{Object: metadata.Object{Key: "k", Size: 1}, Content: stamped(key, l.content(1))}
			for _, c := range []metadata.Command{swap, l.put("k", mixed), l.putPart(upload, 1, stamped(key, l.content(1))), {Caller: admin, Bucket: photos, RestoreObject: restore}} {
				garbage := l.summary().Garbage
				_, err := l.do(c)
				demanded, refused := metadata.KeyDemandedBy(err)
				if key == active && err != nil || key != active && (!refused || demanded != seal.KeyID{active} || l.summary().Garbage != garbage+1) {
					t.Errorf("key %d while %d is active: %v, in %+v", key, active, err, c)
				}
			}
		}
		l.verify()
	}
	l.expect(s3error.InvalidArgument, turnTo(0))
	l.expect(s3error.AccessDenied, metadata.Command{Caller: stranger, UseKey: turnTo(3).UseKey})
	equal(t, l.summary().ActiveKey, seal.KeyID{2})
}

func TestAVersionIsSealedOnceAllItsPartsAre(t *testing.T) {
	l := newLab(t)
	l.must(l.setVersioning(metadata.VersioningEnabled))
	l.must(l.complete(l.largeUpload("k", 2)))
	l.must(l.put("k", l.content(3)))
	l.must(l.complete(l.largeUpload("k", 3)))
	for _, key := range []byte{1, 2} {
		l.must(turnTo(key))
		for _, id := range l.versionIDs() {
			for _, part := range l.version("k", id).Parts {
				equal(t, l.version("k", id).Sealed, key > 1)
				swap := l.swap(part.Content, part.Size)
				stamped(key, swap.SwapBlobs.New)
				l.must(swap)
				l.verify()
			}
			equal(t, l.version("k", id).Sealed, true)
		}
	}
}

func TestAnOlderMasterKnowsNoPolicyAboutEncryption(t *testing.T) {
	for _, statement := range []string{
		`"Action": "s3:PutEncryptionConfiguration", "Resource": "*"`,
		`"Action": "s3:PutObject", "Resource": "*", "Condition": {"Null": {"s3:x-amz-server-side-encryption": "true"}}`,
	} {
		document := `{"Statement": {"Effect": "Deny", "Principal": "*", ` + statement + `}}`
		_, err := policy.ParseAs(metadata.FirstVersion, photos.Name, document)
		wantCode(t, err, s3error.MalformedPolicy)
		equal(t, (&metadata.Command{Bucket: photos, UpdateBucket: &metadata.UpdateBucket{Policy: &document}}).Dependence(), metadata.NeedsRevision)
	}
}
