package scrub

import (
	"cmp"
	"slices"
	"strings"

	"weedd/volume"
	"weedd/volume/store"
)

// maxNamedFiles is how many damaged files a report names. It names more damaged blobs of S3, since only
// those count as lost to their objects.
const maxNamedFiles, maxNamedBlobs = 50, 2000

// badPlaces are the places of one copy with damage that could not be repaired. A place stays in
// the list until it is repaired, or until a whole pass does not find it any more. Offsets
// are only valid within one generation.
type badPlaces struct {
	copy       volume.CopyID
	generation uint32
	at         map[store.Place]badPlace
	repaired   int // places that were repaired
}

// badPlace is damage that could not be repaired.
type badPlace struct {
	retry bool          // it is a record or a shard, so a repair may succeed later
	file  volume.FileID // of a record of which no copy that is up has good bytes; else zero
}

// badPlaceOf returns what the scrubber remembers of the damage d in v: whether a repair is worth a retry, and which
// stored file is lost. A file is lost only if its record is damaged in every copy that is up. The id of a
// live file needs the cookie from its header on disk; if that cannot be read, no file is named.
func badPlaceOf(v store.Served, d store.Damage) badPlace {
	inRecord, inShard := d.Key != 0, d.File != "" // d.File is a file of a shard on disk
	p := badPlace{retry: inRecord || inShard}     // only these can be repaired from other nodes
	if !d.Everywhere {
		return p
	}
	id := volume.FileID{Volume: v.ID(), Key: d.Key}
	if row, ok := v.Lookup(d.Key); ok && !row.Deleted() { // a deleted file is named without its cookie
		h, err := v.ReadHeader(row)
		if err != nil {
			return p
		}
		id.Cookie = h.Cookie
	}
	p.file = id
	return p
}

// addTo returns rep, the report of the copy v, with the counts of its bad and repaired places, and the ids of the first
// damaged files by key. Damage in the record of a file that was since deleted or replaced costs no file, so it is
// counted apart, as DeadDamage.
func (b badPlaces) addTo(rep volume.CopyReport, v store.Served) volume.CopyReport {
	var files []volume.FileID
	rep.Mended = b.repaired
	for place, p := range b.at {
		switch row, ok := v.Lookup(p.file.Key); {
		case p.file.Key == 0: // no file is known to be affected
			rep.Damaged++
		case ok && !row.Deleted() && row.Offset == place.Offset: // the record is the file's newest
			rep.Damaged++
			files = append(files, p.file)
		default:
			rep.DeadDamage++
		}
	}
	slices.SortFunc(files, func(a, b volume.FileID) int { return cmp.Compare(a.Key, b.Key) })
	var names []string
	limit := maxNamedFiles
	if volume.IsReserved(v.Spec().Collection) { // blobs of S3: only those that the report lists count as lost to their objects
		limit = maxNamedBlobs
	}
	for _, id := range files[:min(len(files), limit)] {
		names = append(names, id.String())
	}
	rep.BadFiles = strings.Join(names, " ")
	return rep
}
