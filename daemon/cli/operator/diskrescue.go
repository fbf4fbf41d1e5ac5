package operator

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"weedd/cluster"
	"weedd/daemon/cli/command"
	"weedd/daemon/disks/diskset"
	"weedd/volume"
	"weedd/volume/base/pace"
)

func newDiskRescueCommand() *cobra.Command {
	var o diskRequester
	var yes bool
	cmd := &cobra.Command{
		Use:   "rescue PATH",
		Short: "Take back the data that only a replaced or removed disk has",
		Long: `Copy the volumes and shards that no disk of the store has from a disk that was replaced or
removed, and use them again. Mount it at a free path of the setting disks first. It is only
read, and does not become part of the store. Each disk that gets data pauses for a moment.
Shards that its volumes also need are taken from other such disks that are mounted.

If a copy on it is outdated or damaged, the command says so and exits with 2, unless you add
--yes. That is final: a better copy that turns up later is not taken. After an interruption,
run the command again. An image that was made before the disk left the store can pass for
up to date, so try the disks themselves first.` + diskHelp,
		Example: "  mount -o ro /dev/sdf /srv/weedd/disk9 && weedd disk rescue /srv/weedd/disk9",
		RunE: func(cmd *cobra.Command, args []string) error {
			return o.rescue(cmd, absoluteIfPath(args[0]), yes)
		},
	}
	o.addFlags(cmd)
	cmd.Flags().BoolVar(&yes, "yes", false, "take outdated and damaged copies too, because all better ones are permanently lost")
	return cmd
}

// checkExamined refuses a path of which weedd cannot tell whether it has data.
func checkExamined(disks []cluster.HostDisk, path string) error {
	i := slices.IndexFunc(disks, func(d cluster.HostDisk) bool { return d.Path == path })
	if i < 0 {
		return fmt.Errorf("weedd has not looked at %s; mount the disk at a free path of the setting disks, or of the command line of weedd server, and run this again once weedd disk list shows it", path)
	}
	if d := disks[i]; slices.Contains([]cluster.DiskState{cluster.DiskFailing, cluster.DiskHanging, cluster.DiskDead, cluster.DiskMissing}, d.State) {
		return errors.New(d.Fault())
	}
	return nil
}

// rescue takes the copies at path that the leader names. One that cannot be taken does not hold up the others.
func (o *diskRequester) rescue(cmd *cobra.Command, path string, takesAny bool) error {
	a, err := o.call(cmd.Context(), diskset.Request{})
	if err != nil {
		return err
	}
	if err := checkExamined(a.Disks, path); err != nil {
		return err
	}
	// A second rescue would delete the unfinished files of this one. The socket is a lock that ends with the process, and is on no disk.
	lock, err := net.Listen("unix", "@weedd-rescue-"+a.Set)
	if errors.Is(err, syscall.EADDRINUSE) {
		return errors.New("another weedd disk rescue is running; once it has ended, weedd status says whether this disk is still needed")
	}
	if err != nil {
		return err
	}
	defer lock.Close()
	v, err := o.awaitReports(cmd, cluster.View.AwaitsReports) // an interrupted rescue may have just restarted a disk
	if err != nil {
		return err
	}
	var needed []cluster.FormerCopy
	if v.Disks != nil && v.Disks.Set == a.Set {
		needed = v.Disks.Former
	}
	copies := copiesToTake(needed, path)
	if len(copies) == 0 && len(needed) > 0 { // which of several disks is needed can change while the nodes report
		return fmt.Errorf("%w. Now run weedd disk rescue %s", nothingToRescue(path), volume.ShellQuote(needed[0].Path))
	}
	if len(copies) == 0 {
		return nothingToRescue(path)
	}
	isDamaged, err := findDamaged(cmd, copies, a.Former)
	if err != nil {
		return err
	}
	var failures error
	if hasOutdated := o.tellOfOutdated(cmd, copies); (hasOutdated || len(isDamaged) > 0) && !takesAny {
		copies = slices.DeleteFunc(copies, func(c cluster.FormerCopy) bool { return c.Outdated || isDamaged[c] })
		failures = command.NeedsYes("the outdated or damaged copies were not taken; if a disk with better ones can be read, mount that instead, and see the status again, " +
			"since it is not taken afterwards; otherwise add --yes")
	}
	working := slices.DeleteFunc(a.Members(), cluster.HostDisk.IsFaulty)
	taken := map[volume.ID][]cluster.HostDisk{}
	for _, c := range copies {
		command.Lines(cmd.ErrOrStderr()).Linef("copying volume %d from %s", c.Volume, c.Path)
		free := slices.DeleteFunc(slices.Clone(working), func(d cluster.HostDisk) bool { return slices.Contains(taken[c.Volume], d) })
		if to, err := o.takeCopy(cmd, c, free); err != nil {
			failures = errors.Join(failures, fmt.Errorf("volume %d: %w", c.Volume, err))
		} else {
			taken[c.Volume] = append(taken[c.Volume], to)
		}
	}
	if err := o.restartDisks(cmd, taken); err != nil {
		return errors.Join(failures, err)
	}
	known, isOutdated := maps.Clone(taken), map[volume.ID]bool{}
	for _, c := range copies {
		isOutdated[c.Volume] = c.Outdated && c.Shards.Data == 0
		if c.Unknown {
			delete(known, c.Volume)
		}
	}
	failures = errors.Join(failures, o.useRescued(cmd, known, isOutdated))
	if unknown := len(taken) - len(known); unknown > 0 {
		failures = errors.Join(failures, fmt.Errorf("one more step is needed: the masters have no record of %s that the disks have got; "+
			"run the weedd takeover that weedd status prints, and keep %s until weedd status says that you may unmount it", volume.Count(unknown, "volume"), path))
	}
	if failures != nil {
		return failures
	}
	return o.printDisks(cmd, a, fmt.Sprintf("the store has %s back; keep %s until weedd status says that you may unmount it", volume.Count(len(taken), "volume"), path))
}

// nothingToRescue says what else gets data from a disk of which the store needs no whole copy.
func nothingToRescue(path string) error {
	dir := volume.ShellQuote(cluster.HostDisk{Path: path}.VolumesDir())
	return fmt.Errorf("%s is not known to have data that a rescue can take back, since that takes only whole volumes and shards which the store lacks. "+
		"If objects of S3 are lost, it may still have their bytes: run weedd s3 salvage --from %s. Files by id are read from there with weedd volume export. "+
		"weedd status names each disk that still needs a rescue; if it names another with the same data, unmount that one first", path, dir)
}

// copiesToTake returns the needed copies at path, and what their volumes need from other disks, since shards help only together.
func copiesToTake(needed []cluster.FormerCopy, path string) []cluster.FormerCopy {
	isAtPath := map[volume.ID]bool{}
	for _, c := range needed {
		isAtPath[c.Volume] = isAtPath[c.Volume] || c.Path == path
	}
	return slices.DeleteFunc(slices.Clone(needed), func(c cluster.FormerCopy) bool { return !isAtPath[c.Volume] })
}

// takeCopy copies c to one of the disks, and returns that.
func (o *diskRequester) takeCopy(cmd *cobra.Command, c cluster.FormerCopy, disks []cluster.HostDisk) (cluster.HostDisk, error) {
	if c.Unknown {
		return diskset.Rescue(cmd.Context(), c, disks)
	}
	v, err := o.viewOfVolume(cmd, c.Volume)
	if err != nil {
		return cluster.HostDisk{}, err
	}
	return diskset.Rescue(cmd.Context(), c, disksThatKeep(c, v.Volumes[0].Entry, disks))
}

// disksThatKeep returns the disks on which c would not be set aside. A node that is to build shards of the volume does that
// to any other copy, unless this has those very shards.
func disksThatKeep(c cluster.FormerCopy, e volume.Entry, disks []cluster.HostDisk) []cluster.HostDisk {
	return slices.DeleteFunc(slices.Clone(disks), func(d cluster.HostDisk) bool {
		h, _, isHolder := e.Holder(d.Node)
		return isHolder && h.Copy != c.Copy && c.Shards.Data > 0 && e.Coding.Shards(h.Copy)&^c.Shards.Here != 0
	})
}

// viewOfVolume returns a view that lists one volume.
func (o *diskRequester) viewOfVolume(cmd *cobra.Command, id volume.ID) (cluster.View, error) {
	c, err := o.client(cmd.Context())
	if err != nil {
		return cluster.View{}, err
	}
	defer c.Close()
	v, err := c.Summary(cmd.Context(), cluster.ViewQuery{Volumes: []volume.ID{id}, Limit: 1})
	if err == nil && len(v.Volumes) == 0 {
		err = volume.ErrNoVolume
	}
	return v, err
}

// findDamaged returns the damaged ones among the copies. For each it names the other disks that have its volume among the mounted copies.
func findDamaged(cmd *cobra.Command, copies, mounted []cluster.FormerCopy) (map[cluster.FormerCopy]bool, error) {
	found, lines := map[cluster.FormerCopy]bool{}, command.Lines(cmd.ErrOrStderr())
	for _, c := range copies {
		lines.Linef("checking volume %d on %s", c.Volume, c.Path)
		isDamaged, err := diskset.IsDamaged(cmd.Context(), c)
		if err != nil {
			return nil, err
		}
		if !isDamaged {
			continue
		}
		found[c] = true
		lines.Linef("the copy of volume %d is damaged; weedd volume check %s has the details", c.Volume, volume.ShellQuote(cluster.HostDisk{Path: c.Path}.VolumesDir()))
		for _, other := range mounted {
			if other.Volume == c.Volume && other.Path != c.Path {
				lines.Linef("%s has volume %d too; to try that, unmount %s once this command has ended, and see the status again", other.Path, c.Volume, c.Path)
			}
		}
	}
	return found, nil
}

// tellOfOutdated says what the outdated ones among the copies lack, and reports whether there are any.
func (o *diskRequester) tellOfOutdated(cmd *cobra.Command, copies []cluster.FormerCopy) bool {
	var ids []volume.ID
	hasObjects := false
	for _, c := range copies {
		if !c.Outdated {
			continue
		}
		ids, hasObjects = append(ids, c.Volume), hasObjects || volume.IsReserved(c.Collection)
		since := "the disk was last in use"
		if c.Written > 0 {
			since = time.Unix(c.Written, 0).UTC().Format(time.DateTime + " UTC")
		}
		command.Lines(cmd.ErrOrStderr()).Linef("the copy of volume %d is outdated: it may lack whatever was written or deleted after %s", c.Volume, since)
	}
	if hasObjects {
		fmt.Fprint(cmd.ErrOrStderr(), o.findObjectCost(cmd, ids).text(mayLoseBytes))
	}
	return len(ids) > 0
}

// rescueWithin is how long the leader may take to use the copies that a disk has got.
const rescueWithin = time.Minute

// restartDisks lets the disks find the copies that they have got.
func (o *diskRequester) restartDisks(cmd *cobra.Command, taken map[volume.ID][]cluster.HostDisk) error {
	isRestarted := map[string]bool{}
	for _, disk := range slices.Concat(slices.Collect(maps.Values(taken))...) {
		if isRestarted[disk.Path] {
			continue
		}
		isRestarted[disk.Path] = true
		if _, err := o.call(cmd.Context(), diskset.Request{Restart: disk.Path}); err != nil {
			return err
		}
	}
	return nil
}

// useRescued waits until the volumes can be read whose copies the disks have got.
func (o *diskRequester) useRescued(cmd *cobra.Command, taken map[volume.ID][]cluster.HostDisk, isOutdated map[volume.ID]bool) (failures error) {
	ids := slices.Sorted(maps.Keys(taken))
	if len(ids) > 0 {
		command.Lines(cmd.ErrOrStderr()).Linef("waiting up to %v until they can be read", rescueWithin)
	}
	for until := time.Now().Add(rescueWithin); ; { // in turns, so that a volume with too few shards holds up no other
		failures = nil
		ids = slices.DeleteFunc(ids, func(id volume.ID) bool {
			disk := taken[id][0]
			err := o.continueWith(cmd, id, disk.Node, isOutdated[id])
			if err != nil {
				failures = errors.Join(failures, fmt.Errorf("volume %d is on %s now, but cannot be read yet; weedd status says what it needs: %w", id, disk.Path, err))
			}
			return err == nil
		})
		if failures == nil || time.Now().After(until) || !pace.Sleep(cmd.Context(), statusInterval) {
			return failures
		}
	}
}

// continueWith returns nil if a volume can be read. It promotes the copy on node if the volume has none in sync. Shards, and an up-to-date copy of a
// volume that waits since a recovery, are taken into use by the leader itself.
func (o *diskRequester) continueWith(cmd *cobra.Command, id volume.ID, node cluster.NodeID, isOutdated bool) error {
	v, err := o.viewOfVolume(cmd, id)
	if err != nil {
		return err
	}
	vol := v.Volumes[0]
	available, _ := vol.Available()
	isUnreported := func(c cluster.ViewCopy) bool { return c.Report == nil && c.State != cluster.CopyAway }
	switch shards, isCoded := vol.Shards(); {
	case vol.Entry.Unsure && !isOutdated:
		return errors.New("it waits since the masters were recovered")
	case vol.Entry.Unsure || available == 0:
		_, err = o.request(cmd, cluster.Operation{Promote: &cluster.Promote{Volume: id, Node: string(node)}})
	case isCoded && (!shards.Readable || slices.ContainsFunc(vol.Copies, isUnreported)): // the count takes those on trust
		err = errors.New("it has too few shards")
	}
	return err
}
