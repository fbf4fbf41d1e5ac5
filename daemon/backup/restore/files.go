package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/daemon/backup"
	"weedd/volume"
	"weedd/volume/bulk"
)

// FileOptions are the choices of a restore of files.
type FileOptions struct {
	Overwrite bool // replace a file that has other content now
	DryRun    bool
	Progress  Progress
}

// FileState says what a restore has done with a file, or would do.
type FileState string

// The states of a FileResult.
const (
	FileRestored    FileState = "restored"
	FileUnchanged   FileState = "unchanged" // the cluster has it as it is in the backup
	FileNewer       FileState = "newer"     // the cluster has other content under its id, which stays
	FileExpired     FileState = "expired"
	FileNotInBackup FileState = "not_in_backup"
	FileUnproven    FileState = "unproven"  // a lost part of the backup may have deleted or replaced it
	FileNoVolume    FileState = "no_volume" // its volume, or that of a chunk, is deleted or being restored
	FileReadOnly    FileState = "read_only" // its volume, or that of a chunk, is read-only
	FileRefused     FileState = "refused"   // the cluster uses the number of its volume for other files
	FileFailed      FileState = "failed"

	fileRepaired FileState = "repaired" // only of objects: the cluster had its name, and has got its bytes back
)

// FileResult is the result for one file.
type FileResult struct {
	ID     string    `json:"fid"`
	State  FileState `json:"state"`
	Name   string    `json:"name,omitempty"`
	Backup RunID     `json:"backup,omitzero"` // the run that has it
	Why    string    `json:"why,omitempty"`
	// Volume and Collection are those that are meant by FileNoVolume, FileReadOnly and FileRefused.
	Volume     volume.ID `json:"volume,omitempty"`
	Collection string    `json:"collection,omitempty"`
}

// Files puts files back into volumes that are in use. One goroutine uses it.
type Files struct {
	cluster Cluster
	finder  *Finder
	opt     FileOptions
	givenUp map[volume.ID]error // volumes that have used up the patience, which is not spent twice

	mu sync.Mutex
	// failing are the volumes that are left out for the rest of this round of writes, so a dead host costs few timeouts.
	failing map[volume.ID]error
}

// NewFiles returns a restore of the files that finder finds.
func NewFiles(c Cluster, finder *Finder, opt FileOptions) *Files {
	return &Files{cluster: c, finder: finder, opt: opt, givenUp: map[volume.ID]error{}}
}

// Restore returns a result for each id. It needs memory for all of them. An error has ended the
// restore as a whole.
func (r *Files) Restore(ctx context.Context, ids []volume.FileID) ([]FileResult, error) {
	files, err := r.finder.Find(ctx, ids)
	if err != nil {
		return nil, err
	}
	if err := r.refuseUnfit(ctx, files); err != nil {
		return nil, err
	}
	changed, err := r.putFiles(ctx, found(files))
	if err != nil {
		return nil, err
	}
	results := make([]FileResult, len(files))
	for i, f := range files {
		results[i] = fileResult(f, changed[f])
	}
	return results, nil
}

// found returns the files that have no error so far.
func found(files []*File) []*File {
	return slices.DeleteFunc(slices.Clone(files), func(f *File) bool { return f.Err != nil })
}

// volumeError says that a volume cannot take a file.
type volumeError struct {
	state  FileState
	volume *backup.Volume
	why    string
}

func (e *volumeError) Error() string { return e.why }

var errExpired = errors.New("it expired")

// refuseUnfit sets the Err of files that have expired, and of those whose volumes are not in use.
func (r *Files) refuseUnfit(ctx context.Context, files []*File) error {
	inv, err := inventory(ctx, r.cluster, cluster.InventoryQuery{After: ^volume.ID(0)})
	if err != nil {
		return err
	}
	unfit, err := findUnfitVolumes(ctx, r.cluster, found(files))
	if err != nil {
		return err
	}
	for _, f := range found(files) {
		for _, part := range f.parts() {
			if !part.Expires.IsZero() && !inv.Now.Before(part.Expires) {
				f.Err = fmt.Errorf("%w at %s", errExpired, part.Expires.UTC().Format(time.RFC3339))
			} else if f.Err == nil {
				f.Err = unfit[part.ID.Volume]
			}
		}
	}
	return nil
}

// findUnfitVolumes returns an error for each volume of the files that the cluster does not have in
// use. It asks the leader for a dry run of their restore, because that also tells a volume from
// another one with the same number.
func findUnfitVolumes(ctx context.Context, c Cluster, files []*File) (map[volume.ID]error, error) {
	volumes := map[volume.ID]*backup.Volume{}
	request := cluster.Restore{DryRun: true}
	for _, f := range files {
		for _, part := range f.parts() {
			if volumes[part.ID.Volume] == nil {
				volumes[part.ID.Volume] = part.volume
				request.Cluster = part.cluster
				request.Volumes = append(request.Volumes, restoreVolume(*part.volume))
			}
		}
	}
	outcomes, err := requestVolumes(ctx, c, request)
	unfit := map[volume.ID]error{}
	for _, o := range outcomes {
		switch o.State {
		case cluster.RestoreInUse:
		case cluster.RestoreFilling:
			unfit[o.Volume] = notInUse(volumes[o.Volume])
		default:
			unfit[o.Volume] = &volumeError{FileRefused, volumes[o.Volume], o.Why}
		}
	}
	return unfit, err
}

func notInUse(v *backup.Volume) error {
	return &volumeError{FileNoVolume, v, fmt.Sprintf("volume %d is not in use in the cluster", v.ID)}
}

// putFiles stores the files, sets the Err of those that fail, and returns which it has changed. For
// a file in chunks it first tries the manifest in a dry run, then writes the chunks, and the
// manifest last. So no chunk is written for a manifest that would be refused.
func (r *Files) putFiles(ctx context.Context, files []*File) (changed map[*File]bool, err error) {
	var total int64
	var trials []*write
	for _, f := range files {
		for _, part := range f.parts() {
			total += part.length
		}
		if len(f.chunks) > 0 {
			trials = append(trials, &write{file: f, part: f})
			total += f.length
		}
	}
	r.opt.Progress.Start(total)
	put := bulk.PutOptions{Overwrite: r.opt.Overwrite, DryRun: r.opt.DryRun}
	if err := r.writeAll(ctx, trials, bulk.PutOptions{Overwrite: put.Overwrite, DryRun: true}); err != nil {
		return nil, err
	}
	var chunks, heads []*write
	for _, f := range found(files) {
		for _, c := range f.chunks {
			chunks = append(chunks, &write{file: f, part: c})
		}
	}
	if err := r.writeAll(ctx, chunks, put); err != nil {
		return nil, err
	}
	for _, f := range found(files) {
		heads = append(heads, &write{file: f, part: f})
	}
	err = r.writeAll(ctx, heads, put)
	changed = map[*File]bool{}
	for _, w := range slices.Concat(chunks, heads) {
		changed[w.file] = changed[w.file] || !w.unchanged
	}
	return changed, err
}

func fileResult(f *File, changed bool) FileResult {
	result := FileResult{ID: f.ID.String(), State: FileFailed, Name: f.Name, Backup: f.Backup}
	if f.Err != nil {
		result.Why = f.Err.Error()
	}
	var unfit *volumeError
	switch {
	case f.Err == nil && changed:
		result.State = FileRestored
	case f.Err == nil:
		result.State = FileUnchanged
	case errors.As(f.Err, &unfit):
		result.State, result.Volume, result.Collection = unfit.state, unfit.volume.ID, unfit.volume.Spec.Collection
	case errors.Is(f.Err, ErrNotInBackup):
		result.State = FileNotInBackup
	case errors.Is(f.Err, backup.ErrUnproven):
		result.State = FileUnproven
	case errors.Is(f.Err, errExpired):
		result.State = FileExpired
	case errors.Is(f.Err, errNewer):
		result.State = FileNewer
	}
	return result
}
