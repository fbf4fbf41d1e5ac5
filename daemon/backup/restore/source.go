package restore

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"weedd/cluster"
	"weedd/daemon/backup"
	"weedd/volume"
)

// Source is the runs of a backup directory that a restore may use.
type Source struct {
	dir  *backup.Dir
	runs []backup.Run // newest first; not empty
	// beforeLosses are the last runs before the open losses of metadata, oldest first. It is empty if a run was chosen.
	beforeLosses []backup.Run
}

// RunID identifies a run.
type RunID struct {
	Number uint64    `json:"number"`
	Began  time.Time `json:"began"`
}

func idOf(r backup.Run) RunID { return RunID{r.Number, r.Began} }

func (r RunID) String() string {
	return fmt.Sprintf("backup %d of %s", r.Number, r.Began.UTC().Format(time.RFC3339))
}

// At chooses one run, by one of its fields. The zero value chooses none.
type At struct {
	Number uint64
	Time   time.Time // the last run that began by then, to the second
}

func (a At) allows(r RunID) bool {
	return (a.Number == 0 || a.Number == r.Number) && (a.Time.IsZero() || !r.Began.Truncate(time.Second).After(a.Time))
}

// NewSource returns the run that at chooses, or else all runs of dir. If the newest run that fits
// is unreadable, it fails rather than quietly using an older one.
func NewSource(dir *backup.Dir, at At) (*Source, error) {
	runs, unreadable, err := dir.Runs()
	if err != nil {
		return nil, err
	}
	s := &Source{dir: dir, runs: slices.DeleteFunc(slices.Clone(runs), func(r backup.Run) bool { return !at.allows(idOf(r)) })}
	slices.Reverse(s.runs)
	for _, bad := range slices.Backward(unreadable) {
		switch {
		case !at.allows(RunID{bad.Number, bad.Began}):
		case len(s.runs) == 0:
			return nil, bad.Err
		case bad.Number > s.runs[0].Number:
			return nil, &UnreadableError{bad.Err, idOf(s.runs[0])}
		}
	}
	switch {
	case len(runs) == 0:
		return nil, errors.New("the directory has no backup yet")
	case len(s.runs) == 0:
		return nil, fmt.Errorf("there is no such backup; the oldest is %s, and the newest %s", idOf(runs[0]), idOf(runs[len(runs)-1]))
	case at != At{}:
		s.runs = s.runs[:1]
	default:
		s.beforeLosses = backup.BeforeLosses(runs)
	}
	return s, nil
}

// BeforeLosses returns a source for the last run before each open loss of metadata, oldest first.
func (s *Source) BeforeLosses() (sources []*Source) {
	for _, run := range s.beforeLosses {
		sources = append(sources, &Source{dir: s.dir, runs: []backup.Run{run}})
	}
	return sources
}

// UnreadableError says that the run which was asked for cannot be used, but an earlier one can.
type UnreadableError struct {
	Err     error
	Earlier RunID
}

func (e *UnreadableError) Error() string { return e.Err.Error() }
func (e *UnreadableError) Unwrap() error { return e.Err }

// Selection is the volumes that are to be restored, with the settings of their cluster.
type Selection struct {
	Runs []SelectedRun // newest first

	dir      *backup.Dir
	settings cluster.PrepareRestore
	volumes  []backup.Volume // by id
}

// SelectedRun is a run that a Selection takes volumes from.
type SelectedRun struct {
	RunID
	Collections []string `json:"collections,omitempty"` // that are taken from it; none if it is taken whole
	// Missing says what it lacks of them, apart from what its volumes say.
	Missing []string `json:"missing,omitempty"`
}

// Select returns each collection from the newest run that has it. Without collections, it returns
// all of the newest run. It leaves out the volumes that hold blobs of S3 (rule N7). The error is
// volume.ErrNotFound if no run has one of the collections.
func (s *Source) Select(collections []string) (*Selection, error) {
	selection := &Selection{dir: s.dir}
	wanted := slices.Compact(slices.Sorted(slices.Values(collections)))
	for _, run := range s.runs {
		volumes, damage := s.volumesOf(run, func(v backup.Volume) bool {
			return !volume.IsReserved(v.Spec.Collection) && (len(collections) == 0 || slices.Contains(wanted, v.Spec.Collection))
		})
		if damage != nil && (!errors.Is(damage, backup.ErrDamaged) || len(volumes) == 0) {
			return nil, damage
		}
		var names []string
		wanted = slices.DeleteFunc(wanted, func(name string) bool {
			has := slices.ContainsFunc(volumes, func(v backup.Volume) bool { return v.Spec.Collection == name })
			if has {
				names = append(names, name)
			}
			return has
		})
		if len(collections) == 0 {
			run.Missing = slices.Concat(run.Missing, s.describeLosses())
		}
		if len(collections) == 0 || len(names) > 0 {
			selection.add(run, names, volumes, damage)
		}
		if len(wanted) == 0 {
			slices.SortFunc(selection.volumes, func(a, b backup.Volume) int { return cmp.Compare(a.ID, b.ID) })
			return selection, nil
		}
	}
	return nil, notFoundError(fmt.Sprintf("the backup has no collection %q", wanted[0]))
}

// describeLosses says which runs have what the newest lacks of S3.
func (s *Source) describeLosses() (lines []string) {
	for _, run := range s.beforeLosses {
		lines = append(lines, fmt.Sprintf("it lacks the objects that S3 has lost since %s; to get them, restore s3:// with --at %d", idOf(run), run.Number))
	}
	return lines
}

// notFoundError is volume.ErrNotFound in other words.
type notFoundError string

func (e notFoundError) Error() string { return string(e) }
func (e notFoundError) Unwrap() error { return volume.ErrNotFound }

// volumesOf returns the volumes of a run that are wanted. With backup.ErrDamaged it returns those
// that can be read.
func (s *Source) volumesOf(run backup.Run, wanted func(backup.Volume) bool) (volumes []backup.Volume, err error) {
	for v, err := range s.dir.Volumes(run) {
		if err != nil {
			return volumes, err
		}
		if wanted(v) {
			volumes = append(volumes, v)
		}
	}
	return volumes, nil
}

// add takes the volumes and the settings of some collections from a run; of all if there are no names.
func (s *Selection) add(run backup.Run, names []string, volumes []backup.Volume, damage error) {
	selected := SelectedRun{RunID: idOf(run), Collections: names, Missing: slices.Clone(run.Missing)}
	if damage != nil {
		selected.Missing = append(selected.Missing, damage.Error())
	}
	s.Runs = append(s.Runs, selected)
	s.volumes = append(s.volumes, volumes...)
	to := &s.settings
	to.Cluster = cmp.Or(to.Cluster, run.Cluster)
	to.Ceiling = max(to.Ceiling, run.Ceiling)
	to.MaxVolume = max(to.MaxVolume, run.MaxVolume)
	for _, r := range run.Replications {
		if !volume.IsReserved(r.Collection) && (len(names) == 0 || slices.Contains(names, r.Collection)) {
			to.Replications = append(to.Replications, r)
		}
	}
}

// Volumes returns the volumes, by id. The caller must not change them.
func (s *Selection) Volumes() []backup.Volume { return s.volumes }

// OpenLog opens one of the volumes. The caller closes it.
func (s *Selection) OpenLog(v backup.Volume) (*backup.Log, error) { return s.dir.OpenLog(v) }

// checkNotPruned fails if one of the runs was removed since. Its missing segments are no damage then.
func (s *Selection) checkNotPruned() error {
	for _, selected := range s.Runs {
		if err := checkNotPruned(s.dir, selected.RunID); err != nil {
			return err
		}
	}
	return nil
}

func checkNotPruned(dir *backup.Dir, run RunID) error {
	runs, _, err := dir.Runs()
	if err == nil && !slices.ContainsFunc(runs, func(r backup.Run) bool { return r.Number == run.Number }) {
		err = fmt.Errorf("%s was pruned during the restore", run)
	}
	return err
}

// EarlierRun is a run with volumes that later ones lack.
type EarlierRun struct {
	RunID
	Collections []string `json:"collections"` // of those volumes
}

// FindEarlier returns the newest run with volumes of the collections that selection lacks, and nil if
// there is none. After a wrong delete, new uploads bring the collection back into later backups,
// without its old volumes. Volumes with a time to live or without files go by themselves, and do not count.
func (s *Source) FindEarlier(selection *Selection, collections []string) *EarlierRun {
	for _, run := range s.runs[1:] {
		gone := map[string]bool{}
		for v, err := range s.dir.Volumes(run) {
			_, selected := slices.BinarySearchFunc(selection.volumes, v.ID, func(v backup.Volume, id volume.ID) int { return cmp.Compare(v.ID, id) })
			wanted := !volume.IsReserved(v.Spec.Collection) && (len(collections) == 0 || slices.Contains(collections, v.Spec.Collection))
			lasting := v.Files > 0 && v.Spec.TTL.IsZero()
			if err == nil && !selected && wanted && lasting {
				gone[v.Spec.Collection] = true
			}
		}
		if len(gone) > 0 {
			return &EarlierRun{idOf(run), slices.Sorted(maps.Keys(gone))}
		}
	}
	return nil
}

// restoreVolume returns what the leader must know of v.
func restoreVolume(v backup.Volume) cluster.RestoreVolume {
	return cluster.RestoreVolume{
		Volume: v.ID, Origin: v.Origin, Spec: v.Spec, Super: v.Super, Generation: v.Generation, Epoch: v.Epoch,
		Restoring: volume.Restoring{Log: v.Log, ReadOnly: v.ReadOnly, Adopted: v.Adopted, Form: v.Form},
	}
}
