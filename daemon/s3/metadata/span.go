package metadata

// run describes parts of an object that have one size and consecutive numbers. Most objects have
// two runs. With them a ranged read finds its parts without reading the others.
type run struct {
	First, Count int // First is the number of a part
	Size         int64
}

// runsOf groups parts into runs, in which the numbers follow each other and the sizes are equal.
func runsOf(parts []Part) (runs []run) {
	for _, part := range parts {
		if i := len(runs) - 1; i >= 0 && runs[i].Size == part.Size && runs[i].First+runs[i].Count == part.Number {
			runs[i].Count++
		} else {
			runs = append(runs, run{First: part.Number, Count: 1, Size: part.Size})
		}
	}
	return runs
}

// partsInSpan returns the parts of o that s selects, and the size of the parts before them. That is the one part at
// s.Place if that is set, and otherwise those that hold the bytes of s.
func partsInSpan(r *reader, o *object, s Span) (parts []Part, skipped int64) {
	start := s.Start
	if start < 0 { // it counts from the end
		start = max(o.Size+start, 0)
	}
	length := min(s.Length, o.Size-start)
	if s.Place <= 0 && length <= 0 {
		return nil, 0
	}
	first, skipped, found := findPart(need[[]run](r, idKey(runTable, o.Upload)), s.Place, start)
	if !found {
		return nil, 0
	}
	end := skipped
	for part := range r.parts(o.Upload, first-1) {
		parts = append(parts, part)
		end += part.Size
		if s.Place > 0 || end >= start+length {
			return parts, skipped
		}
	}
	r.damaged(idKey(partTable, o.Upload), "some of its parts are missing")
	return nil, 0
}

// findPart returns the number of a part, and where it starts in its object. If place is positive, that
// is the part at this place, counted from 1. Otherwise it is the part that holds the byte at offset.
func findPart(runs []run, place int, offset int64) (number int, start int64, found bool) {
	partsBefore := 0
	for _, run := range runs {
		i := int64(run.Count) // the index within this run; no byte lies in a run of empty parts
		if place > 0 {
			i = int64(place - 1 - partsBefore)
		} else if run.Size > 0 {
			i = (offset - start) / run.Size
		}
		if i < int64(run.Count) {
			return run.First + int(i), start + i*run.Size, true
		}
		partsBefore += run.Count
		start += int64(run.Count) * run.Size
	}
	return 0, 0, false
}
