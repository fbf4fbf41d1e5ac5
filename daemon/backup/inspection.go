package backup

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"weedd/volume"
	"weedd/volume/needle"
)

// stored is what a run tells the next about the files of the directory. Its JSON is part of the format.
type stored struct {
	Sizes   map[string]int64 `json:"sizes"`             // by groupOf
	Damaged []uint32         `json:"damaged,omitempty"` // the markOf each damaged file, sorted
}

// add adds a file's size to its group, and one byte more, so that the sum also changes with an empty file.
func (s stored) add(file string, size int64) { s.Sizes[groupOf(file)] += size + 1 }

// groupOf returns the name of the group in which a file's size is summed: the segments of a volume, or the twins of a file of metadata.
func groupOf(file string) string {
	if folder := filepath.Dir(file); folder != metadataFolder {
		return folder
	}
	return file[:len(metadataFolder+"/")+12]
}

func markOf(file string) uint32 { return needle.Checksum([]byte(file)) }

// storedPart is the twins of a segment, the newest first, or those of a file of metadata.
type storedPart struct {
	sum   uint32 // see Proof.next
	twins []storedFile
}

type storedFile struct {
	path string
	size int64
	// verify reads the file. Unless whole is set, it may read only enough to tell that the size is right.
	verify func(ctx context.Context, whole bool) error
}

// Inspection is what a run knows of the files that were there before it (rule R34).
type Inspection struct {
	Proof
	NewestHurt time.Time // when the last run in Hurt began

	dir  *Dir
	refs *references
	// hurt has the logs that lack a part, oldest first. Those that only a killed run has saved come last.
	hurt map[volume.ID][]Volume
}

// Progress is told how many bytes will be read, and then of those that were.
type Progress interface {
	Start(total int64)
	Add(n int64)
}

// Inspect looks for damage before a run. It reads the parts whose turn has come or that were damaged, and the
// indexes of a volume whose files do not have the sizes that the last run left. From then on, the session
// counts a damaged segment as missing.
func (s *Session) Inspect(ctx context.Context, now time.Time, o ProveOptions, progress Progress) (*Inspection, error) {
	refs, err := s.readReferences(ctx)
	if err != nil {
		return nil, err
	}
	last, before, err := s.lastProof(refs.runs)
	if err != nil {
		return nil, err
	}
	in := &Inspection{dir: s.Dir, refs: refs, hurt: map[volume.ID][]Volume{}}
	parts, err := in.listParts()
	if err != nil {
		return nil, err
	}
	var isDue func(uint32) bool
	in.Proof, isDue = last.next(now.UTC(), o)
	s.stored, s.damaged = stored{Sizes: map[string]int64{}}, map[string]bool{}
	var total int64
	for _, p := range parts {
		for _, f := range p.twins {
			s.stored.add(f.path, f.size)
			if _, was := slices.BinarySearch(before.Damaged, markOf(f.path)); was {
				s.damaged[f.path] = true
			}
		}
		if isDue(p.sum) {
			total += p.twins[0].size
		}
	}
	progress.Start(total)
	for _, p := range parts {
		group := groupOf(p.twins[0].path)
		if err := in.inspect(ctx, p, isDue(p.sum), s.stored.Sizes[group] != before.Sizes[group], progress); err != nil {
			return nil, err
		}
	}
	for file := range s.damaged {
		s.stored.Damaged = append(s.stored.Damaged, markOf(file))
	}
	slices.Sort(s.stored.Damaged)
	in.Found, err = in.Assess()
	return in, err
}

// lastProof returns the proof and the stored files of the newest run that has a proof, and whose file is not damaged.
func (d *Dir) lastProof(runs []Run) (Proof, stored, error) {
	for _, r := range slices.Backward(runs) {
		if r.Proof == nil {
			continue
		}
		if files, err := d.readStored(r); !errors.Is(err, ErrDamaged) {
			return *r.Proof, files, err
		}
	}
	return Proof{Days: DefaultProveDays}, stored{}, nil
}

func (d *Dir) readStored(r Run) (files stored, err error) {
	f, size, err := d.openRun(r.File())
	if err != nil {
		return files, err
	}
	defer f.Close()
	lines := bufio.NewScanner(io.NewSectionReader(f, 0, size))
	lines.Buffer(nil, maxLine)
	for lines.Scan() {
		if kind, value, ok := parseLine(lines.Bytes()); ok && kind == storedKind && json.Unmarshal(value, &files) == nil {
			return files, nil
		}
	}
	return files, damaged(r.File(), "has bad lines")
}

// listParts lists all files of metadata and all segments, with their sizes.
func (in *Inspection) listParts() (parts []storedPart, err error) {
	d := in.dir
	metadata, err := d.metadataFiles()
	if err != nil {
		return nil, err
	}
	for _, sum := range slices.Sorted(maps.Keys(metadata)) {
		p := storedPart{sum: markOf(sum)}
		for _, f := range metadata[sum] {
			p.twins = append(p.twins, storedFile{path: f.path(), verify: func(ctx context.Context, _ bool) error {
				return d.readMetadataFile(ctx, f, func(string, []byte) error { return nil })
			}})
		}
		parts = append(parts, p)
	}
	for _, id := range in.refs.volumes {
		g, err := d.Segments(id)
		if err != nil {
			return nil, err
		}
		for i, s := range g.all {
			if i == 0 || g.all[i-1].Span != s.Span {
				parts = append(parts, storedPart{sum: s.To.Sum})
			}
			p := &parts[len(parts)-1]
			p.twins = append(p.twins, storedFile{path: s.file(), verify: d.verifierOf(s)})
		}
	}
	for _, p := range parts {
		for i, f := range p.twins {
			info, err := d.fs.Stat(d.join(f.path))
			if err != nil && !errors.Is(readError(f.path, err), ErrDamaged) { // a damaged file counts as empty, which changes its group's sum, so it is read
				return nil, err
			}
			p.twins[i].size = info.Size
		}
	}
	return parts, nil
}

// verifierOf returns the storedFile.verify of a segment. Its index is at its end, and tells its size.
func (d *Dir) verifierOf(s segment) func(context.Context, bool) error {
	return func(ctx context.Context, whole bool) error {
		if whole {
			_, err := d.verifySegment(ctx, s, nil)
			return err
		}
		f, err := d.openFile(s.file())
		if err != nil {
			return readError(s.file(), err)
		}
		defer f.Close()
		_, err = verifyIndex(f, s)
		return cmp.Or(ctx.Err(), err)
	}
}

// inspect reads the twins of a part until one is intact, if the part is due, if its group's size has changed, or if all twins
// were damaged. The twins that were damaged before come last; they are tried because somebody may have replaced them.
func (in *Inspection) inspect(ctx context.Context, p storedPart, due, resized bool, progress Progress) error {
	var trusted, doubted []storedFile
	for _, f := range p.twins {
		if in.dir.damaged[f.path] {
			doubted = append(doubted, f)
		} else {
			trusted = append(trusted, f)
		}
	}
	if len(trusted) > 0 && !due && !resized {
		return nil
	}
	for i, f := range slices.Concat(trusted, doubted) {
		whole := due || i >= len(trusted)
		err := f.verify(ctx, whole)
		if whole {
			in.Read += f.size
			progress.Add(f.size)
		}
		if !errors.Is(err, ErrDamaged) {
			delete(in.dir.damaged, f.path)
			return err
		}
		in.dir.damaged[f.path] = true
	}
	return nil
}

// Assess sets Hurt and NewestHurt from what the directory has now, and counts the parts that these runs lack. It reads no file.
func (in *Inspection) Assess() (lacking int, err error) {
	runs, parts := map[uint64]time.Time{}, map[any]bool{}
	for _, u := range in.refs.unreadable {
		runs[u.Number], parts[u.File] = u.Began, true
	}
	metadata, err := in.dir.metadataFiles()
	if err != nil {
		return 0, err
	}
	for _, r := range in.refs.runs {
		if r.Metadata != nil && !slices.ContainsFunc(metadata[r.Metadata.Sum], func(f metadataFile) bool { return !in.dir.damaged[f.path()] }) {
			runs[r.Number], parts[r.Metadata.Sum] = r.Began, true
		}
	}
	clear(in.hurt)
	for _, id := range in.refs.volumes {
		g, err := in.dir.Segments(id)
		if err != nil {
			return 0, err
		}
		for _, u := range in.refs.uses[id] {
			if g.Has(u.log) {
				continue
			}
			v := Volume{ID: id, Log: u.log, Generation: uint32(u.revision)}
			in.hurt[id] = append(in.hurt[id], v)
			for _, gap := range in.dir.newLog(v, g).Gaps() {
				parts[segment{volume: id, Span: gap}] = true
			}
			for _, r := range in.refs.runs[u.first : u.last+1] {
				runs[r.Number] = r.Began
			}
		}
		for _, s := range g.all {
			if in.dir.damaged[s.file()] && !g.Has(s.To) {
				in.hurt[id] = append(in.hurt[id], Volume{ID: id, Log: s.To, Generation: uint32(s.revision)})
			}
		}
	}
	in.Hurt = slices.Sorted(maps.Keys(runs))
	in.NewestHurt = runs[slices.Max(append([]uint64{0}, in.Hurt...))]
	return len(parts), nil
}

// HurtLogs returns the logs of a volume that lacked a part at the last Assess, oldest first.
func (in *Inspection) HurtLogs(id volume.ID) []Volume { return in.hurt[id] }
