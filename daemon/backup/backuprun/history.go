package backuprun

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"weedd/cluster"
	"weedd/daemon/backup"
	"weedd/volume"
	"weedd/volume/base/iolock"
)

// history is what the earlier runs of a directory say. A damaged run file counts as far as it can be
// read. Safe for concurrent use.
type history struct {
	newest  backup.Run                  // zero in a new directory
	volumes map[volume.ID]backup.Volume // of newest, and from a run's second pass on of the pass before
	// logs returns the logs of all runs, oldest first. It reads all run files, so only repairs call it.
	logs func() (map[volume.ID][]namedLog, error)
}

// namedLog is a log that a run names.
type namedLog struct {
	prefix     volume.LogPrefix
	generation uint32
}

func readHistory(dir *backup.Dir) (*history, error) {
	newest, err := dir.NewestRun()
	if err != nil {
		return nil, err
	}
	h := &history{newest: newest, volumes: map[volume.ID]backup.Volume{}}
	var reading iolock.Mutex // the callers wait here, and not in the sync.Mutex of once
	once := sync.OnceValues(func() (map[volume.ID][]namedLog, error) { return readLogs(dir) })
	h.logs = func() (map[volume.ID][]namedLog, error) {
		reading.Lock()
		defer reading.Unlock()
		return once()
	}
	if newest.Number == 0 {
		return h, nil
	}
	return h, eachVolume(dir, h.newest, func(v backup.Volume) { h.volumes[v.ID] = v })
}

func readLogs(dir *backup.Dir) (map[volume.ID][]namedLog, error) {
	runs, _, err := dir.Runs()
	if err != nil {
		return nil, err
	}
	logs := map[volume.ID][]namedLog{}
	for _, run := range runs {
		err := eachVolume(dir, run, func(v backup.Volume) { logs[v.ID] = slices.Compact(append(logs[v.ID], namedLog{v.Log, v.Generation})) })
		if err != nil {
			return nil, err
		}
	}
	return logs, nil
}

func eachVolume(dir *backup.Dir, run backup.Run, do func(backup.Volume)) error {
	for v, err := range dir.Volumes(run) {
		if err == nil {
			do(v)
		} else if !errors.Is(err, backup.ErrDamaged) {
			return err
		}
	}
	return nil
}

// checkLineage refuses a cluster that does not descend from the newest run's. A timer on a new, empty
// cluster would otherwise push the good runs out.
func (h *history) checkLineage(inventory cluster.Inventory) error {
	was := h.newest.Cluster
	if was == "" || was == inventory.Cluster || slices.Contains(inventory.Ancestors, was) {
		return nil
	}
	return fmt.Errorf("%w, %s, and the masters are of %s; check --master, or name a new directory. "+
		"If this cluster has taken over the other's disks, `weedd restore` from this directory tells it so, and leaves volumes in use alone", ErrOtherCluster, was, inventory.Cluster)
}
