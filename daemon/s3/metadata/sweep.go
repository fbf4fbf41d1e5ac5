package metadata

import (
	"encoding/binary"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/volume"
)

// noteCeiling records the catalog's ceiling of file keys, and raises the floor to the ceiling that was
// noted before. It does nothing while that one is younger than c.MinAge. The floor never falls (rule N6).
func (s *state) noteCeiling(c *NoteCeiling) {
	if !s.CeilingNoted.IsZero() {
		if s.Now.Sub(s.CeilingNoted) < c.MinAge {
			return
		}
		s.Floor = max(s.Floor, s.Ceiling)
	}
	s.Ceiling, s.CeilingNoted = c.Ceiling, s.Now
}

// lostIDs is more ids than the entries that a recovery drops can have used.
const lostIDs = 1 << 40

// recovered makes the state safe after a recovery, which may have dropped the newest entries of the log.
func (s *state) recovered(c *Recovered) {
	s.Spared = max(s.Spared, c.Ceiling) // the blobs of those entries have no rows, but must stay (rule N10)
	s.LastID += lostIDs                 // gateways may still hold ids that those entries gave out
	s.Requests.Oldest = s.Index         // gateways may repeat commands whose outcomes are lost
	s.Holds = nil                       // a hold may have lapsed in those entries, so none can be renewed
	// The noted ceiling may be that of a lost catalog, and above all keys that the present one gives out.
	// As the floor it would refuse all blobs.
	s.Ceiling, s.CeilingNoted = 0, time.Time{}
}

// isRecovered reports whether a recovery or a loss still waits for the operator; see Summary.IsRecovered.
func (s *state) isRecovered() bool { return s.Spared != 0 }

// resumeSweep records that the operator has agreed to go on after a recovery or a loss.
func (s *state) resumeSweep() { s.Spared, s.Losses = 0, nil }

func (s *state) summary() *Summary {
	return &Summary{
		Store: s.Store, Index: s.Index, Now: s.Now, Buckets: s.Buckets, Keys: s.Keys, Usage: s.Usage,
		Garbage: s.Garbage.Contents, GarbageBytes: s.Garbage.Bytes, OldestGarbage: s.Garbage.Oldest,
		Floor: s.Floor, Spared: s.Spared, Losses: s.Losses, Holds: len(s.Holds),
		Lifecycles: s.Lifecycle.Buckets, LifecycleChanged: s.Lifecycle.Changed, ActiveKey: s.ActiveKey, KeysInUse: s.KeysInUse,
		Targets: s.Targets, TargetSecrets: s.TargetSecrets, Trash: s.Trash, HeldSince: s.heldSince(),
	}
}

func summarize(r *reader) Answer {
	s := r.state()
	return Answer{Summary: s.summary()}
}

// findUnreferenced returns those file keys of q that have no row of a blob, with a summary of the same snapshot.
func findUnreferenced(r *reader, q *Unreferenced) (Answer, error) {
	if len(q.Keys) > maxUnreferencedKeys {
		return Answer{}, s3error.New(s3error.InvalidArgument, "The query names %d keys; the limit is %d.", len(q.Keys), maxUnreferencedKeys)
	}
	a := summarize(r)
	for _, key := range q.Keys {
		if !r.has(blobKey(q.Volume, key)) {
			a.Unreferenced = append(a.Unreferenced, key)
		}
	}
	return a, nil
}

// listBlobRows returns a page of the blobs that have a row. Unless q.Bare is set, it adds the object or upload of each.
func listBlobRows(r *reader, q *BlobRows) Answer {
	a := summarize(r)
	for key, value := range r.between(successor(blobKey(q.After.Volume, q.After.Key)), tableEnd(blobTable)) {
		a.More = len(a.BlobRows) == limitOrMax(q.Limit)
		if a.More {
			break
		}
		row := decode[blobRow](r, key, value)
		// The key is the table's byte, the volume and the file key.
		id := volume.FileID{Volume: volume.ID(binary.BigEndian.Uint32(key[1:])), Key: volume.Key(lastID(key)), Cookie: row.Cookie}
		listed := BlobRow{Blob: Blob{ID: id, Size: row.Size, Seal: row.Seal}, Content: row.Content, Accepted: row.Accepted}
		if !q.Bare {
			owner := ownerOf(r, row.Content)
			if version, named := r.referrerOf(row.Content, owner); named {
				listed.Bucket, listed.Key, listed.Version = owner.Bucket, owner.Key, version
			} else {
				listed.InTrash = r.isInTrash(row.Content, owner)
			}
		}
		a.BlobRows = append(a.BlobRows, listed)
	}
	return a
}

// acceptLoss notes in the rows of these blobs that the operator has accepted their loss. It skips a blob without a
// row.
func acceptLoss(w *writer, c *AcceptLoss) error {
	if len(c.Blobs) > MaxPage {
		return s3error.New(s3error.InvalidArgument, "The command names %d blobs; the limit is %d.", len(c.Blobs), MaxPage)
	}
	for _, id := range c.Blobs {
		key := blobKey(id.Volume, id.Key)
		if row, found := get[blobRow](w.reader, key); found {
			row.Accepted = true
			put(w, key, row)
		}
	}
	return nil
}

// ownerOf returns for whom a content, which must exist, was stored. It does not decode the content's blobs.
func ownerOf(r *reader, id ContentID) contentOwner {
	key := idKey(contentTable, id)
	value, found := r.value(key)
	if !found {
		r.damaged(key, "it is missing")
	}
	owner, _ := decodeHead[contentOwner](r, key, value)
	return owner
}
