package backup

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"

	"weedd/volume"
	"weedd/volume/bulk"
)

// maxDamage is the most entries in Report.Damage.
const maxDamage = 1000

// Report is the result of a Check.
type Report struct {
	Runs     int   `json:"runs"`
	Segments int   `json:"segments"`
	Bytes    int64 `json:"bytes"` // of the logs in them

	Damaged  int      `json:"damaged"`             // files, and gaps between segments
	Damage   []Damage `json:"damage,omitempty"`    // the first of them
	HurtRuns []uint64 `json:"hurt_runs,omitempty"` // the numbers of the runs that cannot be restored as they were written
}

// Damage is one damaged file, or the missing segments between two others.
type Damage struct {
	File   string    `json:"file"` // within the directory; the volume's folder for missing segments
	Why    string    `json:"why"`  // it continues a sentence that begins with File
	Volume volume.ID `json:"volume,omitempty"`
	// Twin says that another file has the same bytes intact. A prune removes this one.
	Twin bool `json:"twin,omitempty"`
	// Runs are the numbers of the runs that it hurts. There are none if no run needs the file, or if
	// what is damaged can be had in another way.
	Runs []uint64 `json:"runs,omitempty"`
	// Files are those that the first of these runs has lost with it. Later ones may have deleted some.
	Files bulk.Missing `json:"files,omitzero"`
	// Unproven counts the intact files that a lost part may have deleted or replaced; see ErrUnproven.
	Unproven int `json:"unproven,omitempty"`
}

// newDamage returns the report's entry for err, which must wrap a damageError.
func newDamage(id volume.ID, err error) *Damage {
	e, _ := errors.AsType[*damageError](err)
	return &Damage{File: e.file, Why: e.why, Volume: id}
}

func (r *Report) add(d *Damage) {
	r.Damaged++
	if len(r.Damage) < maxDamage {
		r.Damage = append(r.Damage, *d)
	}
	for _, run := range d.Runs {
		if i, found := slices.BinarySearch(r.HurtRuns, run); !found {
			r.HurtRuns = slices.Insert(r.HurtRuns, i, run)
		}
	}
}

// Check reads every run, file of metadata and segment, each once. Damage is in the report, and no error. Files
// that a run or a prune adds or removes meanwhile are left out. progress may be nil.
func (d *Dir) Check(ctx context.Context, progress func(done, total int64)) (Report, error) {
	refs, err := d.readReferences(ctx)
	if err != nil {
		return Report{}, err
	}
	c := &checker{dir: d, refs: refs, progress: progress}
	if err := c.checkTextFiles(); err != nil {
		return Report{}, err
	}
	if err := c.checkMetadata(ctx); err != nil {
		return Report{}, err
	}
	for _, step := range []func(context.Context, volume.ID, *Segments) error{c.measure, c.checkVolume} {
		for _, id := range refs.volumes {
			g, err := d.Segments(id)
			err = cmp.Or(err, ctx.Err())
			if err == nil {
				err = step(ctx, id, g)
			}
			if err != nil {
				return c.report, err
			}
		}
	}
	return c.report, nil
}

type checker struct {
	dir         *Dir
	refs        *references
	progress    func(done, total int64)
	done, total int64
	report      Report
}

// checkTextFiles reports a damaged marker and the run files that cannot be read.
func (c *checker) checkTextFiles() error {
	if _, err := c.dir.readMarker(); errors.Is(err, ErrDamaged) {
		if !isMissing(err) || len(c.refs.runs) > 0 { // else the first run is just making it, or was killed
			c.report.add(newDamage(0, err))
		}
	} else if err != nil {
		return err
	}
	c.report.Runs = len(c.refs.runs)
	for _, u := range c.refs.unreadable {
		if !isMissing(u.Err) {
			damage := newDamage(0, u.Err)
			damage.Runs = []uint64{u.Number}
			c.report.add(damage)
		}
	}
	return nil
}

// checkMetadata reads the files of metadata, and notes the runs that have no intact one.
func (c *checker) checkMetadata(ctx context.Context) error {
	files, err := c.dir.metadataFiles()
	if err != nil {
		return err
	}
	users := map[string][]int32{}
	for i, r := range c.refs.runs {
		if r.Metadata != nil {
			users[r.Metadata.Sum] = append(users[r.Metadata.Sum], int32(i))
			if _, ok := files[r.Metadata.Sum]; !ok { // it is checked also if it has no file
				files[r.Metadata.Sum] = nil
			}
		}
	}
	for _, sum := range slices.Sorted(maps.Keys(files)) {
		if err := c.checkMetadataTwins(ctx, sum, files[sum], users[sum]); err != nil {
			return err
		}
	}
	return nil
}

// checkMetadataTwins reports the damaged ones among the files of metadata that have one sum. If none is
// intact, the runs that need the sum are hurt; users are their indexes in refs.runs.
func (c *checker) checkMetadataTwins(ctx context.Context, sum string, twins []metadataFile, users []int32) error {
	intact, bad, err := c.dir.verifyMetadata(ctx, twins)
	if err != nil {
		return err
	}
	maps.DeleteFunc(bad, func(_ metadataFile, err error) bool { return isMissing(err) }) // a prune has removed it
	var hurt []uint64
	for i := 0; i < len(users) && intact == ""; i++ {
		run, err := c.existingRuns(use{first: users[i], last: users[i]}) // one run or none
		if err != nil {
			return err
		}
		hurt = append(hurt, run...)
	}
	if len(bad) == 0 && len(hurt) > 0 { // there is no file at all
		bad[""] = missingMetadata(sum)
	}
	for _, f := range slices.Sorted(maps.Keys(bad)) {
		damage := newDamage(0, bad[f])
		damage.Twin, damage.Runs = intact != "", hurt
		c.report.add(damage)
	}
	return nil
}

// measure adds the segments of a volume to the total that progress is told.
func (c *checker) measure(_ context.Context, _ volume.ID, g *Segments) error {
	for _, s := range g.all {
		c.total += s.length()
	}
	return nil
}

func (c *checker) advance(n int64) {
	c.done += n
	if c.progress != nil {
		c.progress(c.done, max(c.done, c.total))
	}
}

// finding is a damaged file or a gap.
type finding struct {
	*Damage
	bad   blockSet
	named bool // its files were looked for
}

// findings are those of one volume. The key of a gap has only a Span.
type findings map[segment]*finding

// checkVolume verifies all segments of a volume, and reports the damaged ones and the gaps, each
// with the runs that it hurts.
func (c *checker) checkVolume(ctx context.Context, id volume.ID, g *Segments) (err error) {
	found, vanished := findings{}, false
	for _, s := range g.all {
		switch bad, err := c.dir.verifySegment(ctx, s, c.advance); {
		case isMissing(err):
			vanished = true
			continue
		case errors.Is(err, ErrDamaged):
			found[s] = &finding{Damage: newDamage(id, err), bad: bad}
		case err != nil:
			return err
		}
		c.report.Segments++
		c.report.Bytes += s.length()
	}
	if vanished { // a prune is at work, so the listing is out of date
		if g, err = c.dir.Segments(id); err != nil {
			return err
		}
	}
	if err := c.findHurt(ctx, id, g, found); err != nil {
		return err
	}
	var all []*Damage
	for s, f := range found {
		f.Twin = slices.ContainsFunc(g.twins(s.Span), func(twin segment) bool { return found[twin] == nil })
		slices.Sort(f.Runs)
		all = append(all, f.Damage)
	}
	slices.SortFunc(all, func(a, b *Damage) int { return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Why, b.Why)) })
	for _, damage := range all {
		c.report.add(damage)
	}
	return nil
}

// findHurt adds the gaps to found, and notes the runs and files that each finding hurts.
func (c *checker) findHurt(ctx context.Context, id volume.ID, g *Segments, found findings) error {
	for _, u := range c.refs.uses[id] {
		if len(found) == 0 && g.Has(u.log) {
			continue
		}
		runs, err := c.existingRuns(u)
		if err != nil {
			return err
		}
		if len(runs) == 0 {
			continue
		}
		l := c.dir.newLog(Volume{ID: id, Log: u.log, Generation: uint32(u.revision)}, g)
		err = nameFiles(ctx, l, found.hurt(l, runs))
		l.Close()
		if err != nil {
			return err
		}
	}
	return nil
}

// existingRuns returns the numbers of the runs of u, without those that were pruned meanwhile. A
// prune removes runs before segments, so a segment that was missing before this call is truly
// missing from the runs that are returned.
func (c *checker) existingRuns(u use) (numbers []uint64, err error) {
	for _, r := range c.refs.runs[u.first : u.last+1] {
		_, err := c.dir.fs.Stat(c.dir.join(r.File()))
		switch err := readError(r.File(), err); {
		case err == nil:
			numbers = append(numbers, r.Number)
		case !isMissing(err):
			return nil, err
		}
	}
	return numbers, nil
}

// hurt finds the parts of l that cannot be read whole, because they have no file or because a block
// is bad in all their twins. It adds runs to the findings of these parts. It returns, by the index
// of the part, the findings whose lost files nobody has looked for yet.
func (found findings) hurt(l *Log, runs []uint64) map[int]*finding {
	unnamed := map[int]*finding{}
	for i, p := range l.parts {
		keys := p.twins
		if gap := (segment{Span: p.Span}); len(keys) == 0 {
			keys = []segment{gap}
			if found[gap] == nil {
				found[gap] = &finding{Damage: newDamage(l.volume.ID, gapError(l.volume.ID, p.Span))}
			}
		} else if !found.spoilAll(keys) {
			continue
		}
		for _, key := range keys {
			found[key].Runs = append(found[key].Runs, runs...)
		}
		if f := found[keys[0]]; !f.named {
			f.named = true
			unnamed[i] = f
		}
	}
	return unnamed
}

// spoilAll reports whether some block is bad in all twins.
func (found findings) spoilAll(twins []segment) bool {
	if slices.ContainsFunc(twins, func(s segment) bool { return found[s] == nil || found[s].bad == nil }) {
		return false
	}
	for block := range found[twins[0]].bad {
		if !slices.ContainsFunc(twins, func(s segment) bool { return !found[s].bad[block] }) {
			return true
		}
	}
	return false
}

// nameFiles reads the live files of l that lie in the bad blocks of parts, and notes in each part's
// finding the files that are damaged. For a part whose index is lost too, it can only count the
// files up to there, which the lost records may have deleted or replaced.
func nameFiles(ctx context.Context, l *Log, parts map[int]*finding) error {
	if len(parts) == 0 {
		return nil
	}
	live := make([]int, len(l.parts))
	err := l.eachLive(ctx, func(e liveRow) error {
		live[e.part]++
		found := parts[e.part]
		if found == nil || !found.bad.touches(e.row) {
			return nil
		}
		f := l.newFile(&l.parts[e.part], e.row)
		err := f.loadFrame()
		if err == nil {
			err = f.WriteData(io.Discard)
		}
		if errors.Is(err, ErrDamaged) {
			found.Files.Add(f.ID.String())
			return nil
		}
		return err
	})
	if err != nil && !errors.Is(err, ErrDamaged) { // a prune may be removing the files
		return err
	}
	sum := 0
	for i, p := range l.parts {
		sum += live[i]
		if p.lost != nil && parts[i] != nil {
			parts[i].Files.Why, parts[i].Unproven = "files are lost whose ids are unknown", sum
		}
	}
	return nil
}
