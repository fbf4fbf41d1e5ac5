package leader

import (
	"fmt"
	"slices"
	"strings"

	"weedd/cluster"
)

// A disk that is mounted but not in use may have single objects or files that the store has lost. No rescue takes
// those, since their volumes have copies in use. Only a search shows whether it has them, so the loss is not offered
// until the operator has unmounted it.

const untilUnmounted = "if some are still lost, unmount %s without deleting anything, and see the status again"

// adviseOnMountedDisks replaces the advice to give up objects or files, while a mounted disk that is not in use may
// have their bytes. A disk that can be searched comes before one that must first be made readable.
func adviseOnMountedDisks(v *cluster.View, problems []cluster.ViewProblem) {
	searchable := searchableDisks(v.Disks)
	firstUnread := slices.IndexFunc(v.Disks.Disks, isMountedButUnread)
	if len(searchable) == 0 && firstUnread < 0 {
		return
	}
	for i, p := range problems {
		givesUpObjects, givesUpFiles := p.Command == acceptLossCommand, strings.HasPrefix(p.Command, "weedd rm ")
		maySearch := givesUpObjects && p.Remedy != nil && len(searchable) > 0
		switch {
		case !givesUpObjects && !givesUpFiles:
			continue
		case len(searchable) == 0:
			p = withOnlyStep(p, "%s", howToMakeSearchable(v.Disks.Disks[firstUnread]))
		case givesUpObjects:
			p = withSalvage(v, p, searchable)
		case givesUpFiles:
			d := searchable[0]
			p = withOnlyStep(p, "%s may have these files; %s; upload them again under their ids; "+untilUnmounted,
				d.Path, howToExport(d), d.Path)
		}
		if givesUpObjects { // records that were cut off a log may have them too, but are not kept for long
			p = withCutTailSteps(v, p)
		}
		if maySearch {
			p = p.WithRemedy(searchOf(v, searchable))
		}
		problems[i] = p
	}
}

// searchOf returns the remedy that takes lost objects from disks which are not in use.
func searchOf(v *cluster.View, disks []cluster.HostDisk) cluster.Remedy {
	sources := leftoverDirs(v)
	onThatHost := v.Disks.Disks[0].Node // the members come first
	for _, d := range disks {
		sources = withSources(sources, onThatHost, d.VolumesDir())
	}
	return cluster.Remedy{Kind: cluster.SearchDisks, Sources: sources}
}

// searchableDisks returns the mounted disks that are not in use, but once belonged to this store. If there are none, it
// returns the unrecognized disks, which may have belonged to it.
func searchableDisks(h *cluster.HostDisks) []cluster.HostDisk {
	var own, unrecognized []cluster.HostDisk
	for _, d := range h.Disks {
		switch {
		case wasOfThisStore(d):
			own = append(own, d)
		case isUnrecognized(d):
			unrecognized = append(unrecognized, d)
		}
	}
	if len(own) > 0 {
		return own
	}
	return unrecognized
}

// isMountedButUnread reports whether d is there but cannot be searched, so that nobody knows what it has.
func isMountedButUnread(d cluster.HostDisk) bool {
	return d.IsUnexamined() || d.IsFaulty() && d.State != cluster.DiskMissing
}

func howToMakeSearchable(d cluster.HostDisk) string {
	if d.IsMember() {
		return fmt.Sprintf("disk %s may have this data; first bring it back, or replace it and mount it at a free path",
			d.Path)
	}
	return d.Path + " cannot be read, but may have this data; first remove that cause, or unmount it"
}

// withSalvage replaces the advice of p by weedd s3 salvage from the disks. One command names all of them, since an
// object may need pieces from several.
func withSalvage(v *cluster.View, p cluster.ViewProblem, disks []cluster.HostDisk) cluster.ViewProblem {
	var paths, arguments []string
	for _, d := range disks {
		paths = append(paths, d.Path)
		arguments = append(arguments, "--from", d.VolumesDir())
	}
	named := strings.Join(paths, " and ")
	p = withFirstStep(p, "%s may have their bytes, which the command takes back; "+untilUnmounted, named, named)
	return withCommand(p, remoteDiskHost(v), "weedd s3 salvage", arguments...)
}
