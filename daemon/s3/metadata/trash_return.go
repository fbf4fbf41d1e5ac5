package metadata

import (
	"cmp"
	"time"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
)

// MaxReturns is the most items of one ReturnVersions. It bounds the time for which that delays other writes.
const MaxReturns = 250

// ReturnVersions makes versions in the trash current again. It needs Command.UndoableTo. Each item is decided on its
// own, and Result.Refused lists those that stay.
type ReturnVersions struct {
	Items []Return
}

// Return is one item of a ReturnVersions. It is refused with NoSuchVersion if the trash no longer has its bytes.
type Return struct {
	Key       string
	From      TrashRef
	Condition Condition // for the key's latest version
}

func returnVersions(w *writer, a *access, c *ReturnVersions) (result Result, _ error) {
	switch {
	case len(c.Items) > MaxReturns:
		return Result{}, invalid("The command returns %d versions; the limit is %d.", len(c.Items), MaxReturns)
	case !w.rewinds:
		return Result{}, s3error.New(s3error.InternalError, "Only a rewind returns versions.")
	}
	for i, item := range c.Items {
		if err := returnVersion(w, a, item); err != nil {
			result.Refused = append(result.Refused, RefusedKey{Index: i, Code: string(s3error.CodeOf(err)), Message: err.Error()})
		}
	}
	return result, nil
}

// returnVersion passes the bytes of a row of the trash to a new version, without a copy (rule N5). The row stays, so
// that the key's history is known to a later rewind.
func returnVersion(w *writer, a *access, item Return) error {
	b, s := a.bucket, w.stack(a.bucket, item.Key)
	row, found := get[trashedRow](w.reader, trashKey(b.name, item.Key, item.From))
	t := &trashed{row, b.name, item.Key, item.From}
	if err := cmp.Or(checkReachable(b, item.Key), item.Condition.check(item.Key, s.latest)); err != nil {
		return err
	}
	if !found || !t.hasBytes() {
		return s3error.New(s3error.NoSuchVersion, "Its version of that time has left the trash.")
	}
	if err := s.makeRoom(a, Usage{Objects: 1, Bytes: t.Head.Size}); err != nil {
		return err
	}
	o := w.takeFromTrash(t)
	o.Modified, o.Owner, o.SourceID = w.state.Now, a.ownerOfNew(), "" // with its old date, a wrong rule would take it again at once
	o.Rank, o.HasID = rank{}, false
	o.Written, o.Replaced = time.Time{}, time.Time{}
	o.objectHead = s.newVersion(o.objectHead)
	o.Meta.Lock = b.Lock.withDefault(Lock{}, w.state.Now)
	o.Meta.ACL = b.brief().ReturningACL(o.Meta.ACL)
	if t.Bucket != b.ID { // the deleted bucket may have had a setting that kept its ACLs from applying
		o.Meta.ACL = rights.Private
	}
	if !o.isMultipart() { // the parts of an upload find their version by the row that insert writes
		putBoth(w, idKey(contentTable, o.Content), ownerOfVersion(b, item.Key, o.objectHead), w.blobs(o.Content))
	}
	w.announce(b, CreatedByCopy, item.Key, o)
	s.add(o)
	return nil
}

// takeFromTrash returns the version of a row, and leaves the row without its bytes.
func (w *writer) takeFromTrash(t *trashed) *object {
	w.uncountTrashed(t)
	t.Head.Origin = cmp.Or(t.Head.Origin, t.ref.Serial)
	o := t.object()
	t.HasReturned, t.Tail = true, objectTail{Meta: t.Tail.Meta}
	put(w, trashKey(t.bucket, t.key, t.ref), t.trashedRow)
	w.batch.Delete(inTrashKey(o.Content, o.Upload))
	w.countTrashed(t)
	w.state.Trash.Returns++
	return o
}

// ReturningACL returns the ACL with which a rewind brings a version back: its own, unless b no longer accepts that.
func (b *Bucket) ReturningACL(acl rights.ACL) rights.ACL {
	if b.Ownership == rights.BucketOwnerEnforced || b.PublicAccess != nil && b.PublicAccess.BlockPublicACLs {
		return rights.Private
	}
	return acl
}
