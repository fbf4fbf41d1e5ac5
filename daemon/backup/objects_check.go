package backup

import (
	"context"
	"errors"
	"slices"

	"weedd/volume"
	"weedd/volume/bulk"
)

// LostObjects are the objects of a run that lack bytes.
type LostObjects struct {
	Run     uint64       `json:"run"`
	Objects bulk.Missing `json:"objects"`
}

// CheckObjects looks up the blobs of the newest run, and of those that report says are hurt. It returns the
// runs that lack more objects than when they were written, and adds them to the report's hurt runs.
func CheckObjects(ctx context.Context, dir *Dir, report *Report) (all []LostObjects, err error) {
	runs, _, err := dir.Runs()
	if err != nil {
		return nil, err
	}
	for i, run := range runs {
		at, hurt := slices.BinarySearch(report.HurtRuns, run.Number)
		if run.Metadata == nil || !hurt && i < len(runs)-1 {
			continue
		}
		missing, err := findLost(ctx, dir, run, report.Damage)
		switch {
		case errors.Is(err, ErrDamaged): // the report has that
		case err != nil:
			return nil, err
		case missing.Count > run.Metadata.Missing.Count && isThere(dir, run):
			all = append(all, LostObjects{run.Number, missing})
			if !hurt {
				report.HurtRuns = slices.Insert(report.HurtRuns, at, run.Number)
			}
		}
	}
	return all, nil
}

// isThere reports whether a run still exists, and was not pruned meanwhile. In doubt it reports
// true.
func isThere(dir *Dir, run Run) bool {
	runs, _, err := dir.Runs()
	return err != nil || slices.ContainsFunc(runs, func(r Run) bool { return r.Number == run.Number })
}

// findLost returns the objects of a run that have a blob which is absent, or which damage names as
// lost.
func findLost(ctx context.Context, dir *Dir, run Run, damage []Damage) (bulk.Missing, error) {
	volumes, lost := map[volume.ID]Volume{}, map[volume.FileID]bool{}
	for v, err := range dir.Volumes(run) {
		if err == nil {
			volumes[v.ID] = v
		} else if !errors.Is(err, ErrDamaged) {
			return bulk.Missing{}, err
		}
	}
	for _, d := range damage {
		for _, file := range d.Files.Files {
			if id, err := volume.ParseFileID(file); err == nil && slices.Contains(d.Runs, run.Number) {
				lost[id] = true
			}
		}
	}
	return FindMissing(ctx, dir, run.Metadata, volumes, lost, nil)
}
