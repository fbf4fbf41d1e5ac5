package store

import (
	"weedd/volume/needle"
	"weedd/volume/store/format"
)

// merelyDamaged reports whether .dat is still the file that c describes, although
// its bytes before c.committed are not as they were written. It is if some of the
// records in the last MiB are damaged, while at least as many are whole and where
// the index says. Another program never writes into the middle of a file: it
// appends, or makes a new file, whose records are good and elsewhere. A damaged
// copy stays ours, so that it can be repaired from another one.
func (v *Volume) merelyDamaged(c *format.Checkpoint) (bool, error) {
	from := (c.Committed - 1) / format.SumBlock * format.SumBlock
	rows, bad, good := int64(0), 0, 0
	var rec []byte
	var n needle.Needle
	err := format.EachRow(v.idx, 0, func(row format.Row, _ []byte) bool {
		if rows++; rows > c.Rows {
			return false
		}
		end := row.End(needle.V3)
		if end <= from || end > c.Committed || row.Offset < format.SuperBlockSize || v.dat().InShards(row.Offset) {
			return true
		}
		if need := end - row.Offset; int64(cap(rec)) < need {
			rec = make([]byte, need)
		} else {
			rec = rec[:need]
		}
		if _, err := v.dat().ReadAt(rec, row.Offset); err != nil || format.DecodeMatching(&n, row, rec) != nil {
			bad++
		} else {
			good++
		}
		return true
	})
	return err == nil && bad > 0 && good >= bad, err
}
