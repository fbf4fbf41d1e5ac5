package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"

	"weedd/cluster"
	"weedd/daemon/cli/doctor"
	"weedd/daemon/config"
	"weedd/daemon/config/datadir"
	"weedd/daemon/disks/diskset"
	"weedd/volume/base/vnet"
)

// inspectDisks gathers the facts about the disks and the nodes of a host with the key disks. The disks that are in use
// become f.Dirs, and those that should be become f.BadDisks. It returns what one of them says about its node.
func inspectDisks(ctx context.Context, cfg config.Config, inspect dirInspector, f *doctor.Facts) (home datadir.Summary, err error) {
	paths, _ := cfg.DiskPaths() // the configuration is valid
	found, sights := make([]dirFacts, len(paths)), make([]diskset.Sight, len(paths))
	var all sync.WaitGroup
	for i, path := range paths {
		all.Go(func() {
			var err error
			if found[i], err = inspect(ctx, diskset.NodeDir(path)); err != nil {
				found[i].Sight = diskset.Sight{Path: path, Trouble: cluster.DiskHanging, Why: "it does not respond"}
			}
			found[i].Dir.Path, found[i].Dir.Key, sights[i] = path, "disks", found[i].Sight
		})
	}
	asking, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	answer, unanswered := diskset.Call(asking, cfg.Master.HTTP.Port, diskset.Request{Reasons: true})
	all.Wait()
	roster, disks := diskset.Judge(nil, sights)
	if unanswered == nil {
		disks, f.DiskReasons = answer.Disks, answer.Reasons
	}
	runs := !errors.Is(unanswered, diskset.ErrNoSupervisor)
	f.Expect, home.Runs = 0, runs
	if unanswered != nil && os.Geteuid() != 0 && slices.ContainsFunc(sights, func(s diskset.Sight) bool { return s.Trouble == cluster.DiskFailing }) {
		return home, errors.New("the disks, which this user may not use")
	}
	if roster == nil && runs && unanswered != nil {
		f.BadDisks = append(f.BadDisks, doctor.Finding{
			What: fmt.Sprintf("no disk of a store is mounted, and weedd does not say which it lacks (%v)", unanswered),
			Do:   "check the cables and the mounts",
		})
	}
	if roster == nil && !runs {
		for _, cause := range diskset.CheckNewStore(cfg, sights) {
			f.BadDisks = append(f.BadDisks, doctor.Finding{What: cause})
		}
	}
	for _, d := range (&cluster.HostDisks{Disks: disks}).Faulty() {
		f.BadDisks = append(f.BadDisks, doctor.Finding{What: d.Fault(), Do: d.HowToBringBack() + "; if it is permanently lost, weedd status says how to replace it"})
	}
	var asked diskset.Member
	for i, s := range sights {
		m, isMember := roster.Member(s.Node)
		if s.Trouble == "" && (isMember || roster == nil && diskset.CheckBlank(s, sights, cfg.DisksTrial) == nil) {
			f.Dirs = append(f.Dirs, found[i].Dir)
		}
		if s.Trouble == "" && isMember && !asked.Master {
			asked, home, f.Metadata = m, found[i].Home, found[i].Metadata
		}
	}
	if asked.Node != "" && cfg.ClusterKey != "" { // without a key there are no other hosts
		err = doctor.QueryCluster(ctx, vnet.OS{}, roster.NodeConfig(cfg, asked), "", func() datadir.Summary { return home }, f)
		f.Others = slices.DeleteFunc(f.Others, func(o doctor.Other) bool { return o.Host() == cfg.Address })
	}
	f.Runs, home.Runs = runs, runs
	return home, err
}
