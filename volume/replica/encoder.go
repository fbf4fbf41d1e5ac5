package replica

import (
	"time"

	"weedd/volume"
	"weedd/volume/base/iolock"
	"weedd/volume/base/vfs"
	"weedd/volume/needle"
)

// encoder decides ops, and encodes their records for the writer. It appends nothing.
type encoder struct {
	log  Log
	now  func() time.Time
	copy interface {
		Entry() volume.Entry
		changedAfter(volume.Epoch, int64) (bool, error)
		admit(o *writeOp, n int64) bool
	}

	mu    iolock.Mutex            // held while the needles of callers are read; taken after Replica.logMu
	keys  map[volume.Key]struct{} // of one batch
	frame *needle.Frame           // holds the encoded batch; usually nil
}

// releaseBatch ends the use of the buffer that encodeBatch has returned.
func (e *encoder) releaseBatch() {
	e.frame.Release()
	e.frame = nil
}

// bufferSizeFor returns the buffer size that encodeBatch may need for the first ops of batch. It
// is 0 if the first record lies in a frame, or is longer than a whole batch: such a record has a
// buffer of its own.
func bufferSizeFor(batch []*writeOp) int64 {
	if batch[0].inFrame || batch[0].length > maxBatch {
		return 0
	}
	size := int64(0)
	for _, o := range batch {
		if o.inFrame || size >= maxBatch {
			break
		}
		size += o.length
	}
	return min(size, maxBatch)
}

// encodeBatch decides the first ops of batch, and appends their records to buf. It returns the buffer and how many ops
// it has handled. It stops before the batch gets too large, before and after an op that needs an append of its own, and
// before a second op for one key: that op must be decided by the record of the first, which the log does not have yet.
func (e *encoder) encodeBatch(batch []*writeOp, buf []byte) (_ []byte, count int) {
	e.mu.Lock() // a caller that gives up takes this lock to wait until its needle is no longer read
	defer e.mu.Unlock()
	now, logEnd := e.now(), e.log.End()
	clear(e.keys)
	for count < len(batch) && count < maxBatchOps && (len(buf) == 0 || int64(len(buf))+batch[count].length <= maxBatch) { // the first record may have any size
		o := batch[count]
		if count > 0 && (o.goesAlone() || batch[count-1].goesAlone()) {
			break
		}
		if len(batch) > 1 && !o.multiDelete { // a lone op cannot clash, and a multiDelete goes alone
			if _, ok := e.keys[o.key]; ok {
				break
			}
			e.keys[o.key] = struct{}{}
		}
		count++
		if !o.claimed.CompareAndSwap(false, true) {
			o.refuse(volume.ErrUnavailable) // the caller gave up and has returned an error itself
			continue
		}
		if isUpload := o.needle != nil; isUpload {
			buf = e.encodePut(o, buf, now)
		} else {
			buf = e.encodeDeletes(o, buf, now)
		}
		if o.recordBytes > 0 {
			o.needsCommitted = logEnd + int64(len(buf)) // where its records will end in the log
		}
		o.releaseData()
	}
	return buf, count
}

// encodePut appends the record of the upload o to buf, unless o needs none or a disk lacks the room, and sets the
// result of o. If buf is empty and too small for the record, it returns another buffer in its place.
func (e *encoder) encodePut(o *writeOp, buf []byte, now time.Time) []byte {
	if !e.decidePut(o) {
		return buf
	}
	e.padForDirectWrite(o)
	if !e.copy.admit(o, int64(len(buf))+o.length) {
		return buf
	}
	if len(buf) == 0 && o.length > int64(cap(buf)) {
		buf = o.needle.ClaimFrame() // the buffer in which the data arrived, which spares a copy; nil if there is none
		if buf != nil {
			e.frame = o.needle.Frame // releaseBatch releases it
		} else {
			buf = make([]byte, 0, o.length)
		}
	}
	o.needle.AppendedAt = e.log.NextAppendTime(now)
	next, err := needle.Append(buf, o.needle)
	if err != nil {
		o.refuse(err)
		return buf
	}
	o.recordBytes = len(next) - len(buf)
	o.res.put = volume.PutResult{Checksum: o.needle.Checksum, Size: int64(len(o.needle.Data))}
	return next
}

// padForDirectWrite lets the record of a long blob of S3 end at a whole block. A run of such records then passes the
// page cache by, on every copy. Other files are not padded, since clients get their pairs back.
func (e *encoder) padForDirectWrite(o *writeOp) {
	if o.inFrame && o.length >= vfs.MinDirect && volume.IsReserved(e.log.Spec().Collection) {
		o.needle = o.needle.Padded(e.log.End(), vfs.DirectAlign)
		o.length = o.needle.RecordLength()
	}
}

// encodeDeletes decides for each file of o whether it is deleted, and appends a tombstone to
// buf if it is. The outcomes are stored in o.res.
func (e *encoder) encodeDeletes(o *writeOp, buf []byte, now time.Time) []byte {
	o.res.deleted = make([]volume.Deleted, len(o.targets))
	var deleted map[volume.Key]bool // by this op: the log does not know yet
	if len(o.targets) > 1 {
		deleted = make(map[volume.Key]bool, len(o.targets))
	}
	start := len(buf)
	for i := range o.targets {
		f, res := &o.targets[i], &o.res.deleted[i]
		if deleted[f.Key] {
			res.Err = volume.ErrNotFound
			continue
		}
		if !e.decideDelete(o, f, res, now) {
			continue
		}
		// A tombstone always fits the format.
		buf, _ = needle.Append(buf, &needle.Needle{
			Key: f.Key, Cookie: f.cookie, Checksum: f.checksum, Tombstone: true, AppendedAt: e.log.NextAppendTime(now),
		})
		if deleted != nil {
			deleted[f.Key] = true
		}
	}
	o.recordBytes = len(buf) - start
	return buf
}
