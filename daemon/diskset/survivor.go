package diskset

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/datadir"
	"weedd/volume"
	"weedd/volume/base/vfs"
)

// Survivor returns the configuration of the node that `weedd recover` continues with, and the nodes that are lost: those
// of the masters' disks that are out of use, and those of all disks that were replaced. chosen is the path of the
// survivor's disk. It may be "" if only one disk with a master is left.
func Survivor(files vfs.FS, host config.Config, chosen string) (cfg config.Config, lost []volume.NodeID, err error) {
	paths, _ := host.DiskPaths() // the configuration is valid
	if chosen != "" {
		chosen, _ = filepath.Abs(chosen) // without a working directory, "" is no disk
		paths = append(paths, chosen)
		if r := lookInTime(files, chosen).Roster; r != nil {
			for _, m := range r.Disks {
				paths = append(paths, m.Path)
			}
		}
	}
	var sights []Sight
	for _, path := range slices.Compact(slices.Sorted(slices.Values(paths))) {
		sights = append(sights, lookInTime(files, path))
	}
	roster, disks := Judge(nil, sights)
	if old, _ := FindOldNode(files, host); roster == nil && chosen == "" && old != "" { // the store is not converted yet
		return OldNodeConfig(host), nil, nil
	}
	var left []string
	for _, d := range disks {
		if d.Replaces != "" {
			lost = append(lost, d.Replaces)
		}
		switch {
		case d.Master && d.State != cluster.DiskWorking:
			lost = append(lost, d.Node)
		case d.Master && (chosen == "" || chosen == d.Path) && hasJoined(files, d.Path):
			m, _ := roster.Member(d.Node)
			cfg, left = roster.NodeConfig(host, m), append(left, d.Path)
		}
	}
	switch {
	case len(left) == 1:
		return cfg, lost, nil
	case len(left) > 1:
		return cfg, nil, fmt.Errorf("%s each have a master, which is a majority unless their files are damaged; if they are, name the best one with --disk", strings.Join(left, " and "))
	case chosen != "":
		return cfg, nil, fmt.Errorf("%s is no working disk with a master; `weedd disk list` shows those as holding metadata", chosen)
	}
	return cfg, nil, errors.New("no disk with a master is left; start weedd, replace each lost disk with `weedd disk replace --force PATH`, and run `weedd takeover --without PATH,PATH,PATH` with their paths")
}

// hasJoined reports whether the node of a disk belongs to a cluster. That of a new disk does only once it has met a leader.
func hasJoined(files vfs.FS, path string) bool {
	id, err := datadir.Unlocked(files, NodeDir(path)).Read(datadir.ClusterFile)
	return id != "" || err != nil
}

// lookInTime is Look for a process that must go on if the disk hangs.
func lookInTime(files vfs.FS, path string) Sight {
	seen := make(chan Sight, 1)
	go func() {
		if s, err := Look(files, path); err == nil {
			seen <- s
		}
	}()
	select {
	case s := <-seen:
		return s
	case <-time.After(10 * time.Second): // a disk may have to spin up
		return Sight{Path: path, Trouble: cluster.DiskHanging}
	}
}
