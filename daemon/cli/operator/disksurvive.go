package operator

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"weedd/cluster"
	"weedd/daemon/cli/command"
	"weedd/daemon/disks/diskset"
)

func newDiskSurviveCommand() *cobra.Command {
	var o diskRequester
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "survive COUNT",
		Short: "Make a host with six or more disks survive the loss of any two",
		Long: `Make the store survive the loss of any two disks, while it serves its clients. COUNT is 2.

The command checks the room, and copies the metadata to five disks. It then gives a third
copy to all data that is not in shards, and spreads the shards to one on each disk. No
copy is given up before its successor is complete. Five disks restart, one at a time, and
the copies on each are out of reach until it is back. The change cannot be undone, and ends
the option to downgrade to 0.5.0. If it is interrupted, even by a power cut, run it again.` + diskHelp,
		Example: "  weedd disk survive 2 --dry-run\n  weedd disk survive 2",
		RunE: func(cmd *cobra.Command, args []string) error {
			if args[0] != "2" {
				return command.UsageError("the count must be 2, not %q; a new store survives one disk with disks_survive = 1", args[0])
			}
			a, err := o.checkSurviveTwo(cmd)
			switch {
			case err != nil:
				return fmt.Errorf("nothing was changed: %w", err)
			case dryRun && a.SurvivesTwo:
				return o.printDisks(cmd, a, "nothing was changed; the change has begun already, and weedd status shows what is left")
			case dryRun:
				return o.printDisks(cmd, a, "nothing was changed; the store can be made to survive two disks")
			}
			if a, err = o.surviveTwo(cmd, a); err != nil {
				return fmt.Errorf("the change is not finished; run `weedd disk survive 2` again: %w", err)
			}
			return o.printDisks(cmd, a, "the store is set up to survive the loss of any two disks; weedd status shows whether it does at the moment")
		},
	}
	o.addFlags(cmd)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only check whether the store can be changed")
	return cmd
}

// checkSurviveTwo returns an error unless the disks and the configuration allow the change, and the third copies fit.
func (o *diskRequester) checkSurviveTwo(cmd *cobra.Command) (diskset.Answer, error) {
	a, err := o.call(cmd.Context(), diskset.Request{Step: &diskset.Step{Kind: diskset.SurviveTwo}, DryRun: true})
	if err != nil {
		return a, err
	}
	if _, err := o.awaitReports(cmd, cluster.View.AwaitsReports); err != nil {
		return a, err
	}
	v, err := o.query(cmd, cluster.ViewQuery{Limit: cluster.NoLimit})
	switch {
	case err != nil:
		return a, err
	case a.Converting != "":
		return a, diskset.ErrUnconverted
	case !v.IsOnlyDisks():
		return a, errors.New("the cluster has other hosts; see weedd replication")
	case len(a.Faulty()) > 0:
		return a, errDiskOutOfUse
	case a.SurvivesTwo: // the change has begun, and had its room then
		return a, nil
	case v.AwaitsReports():
		return a, errors.New("not all disks have reported their volumes; see weedd status")
	}
	return a, checkRoomToSurviveTwo(v)
}

// checkRoomToSurviveTwo returns an error unless the disks take the third copies and two more of the metadata, and six of
// them a shard of each volume. A disk takes volumes whole, and keeps room for one more, so twice the largest stays
// free, and an eighth of the rest. A disk takes no second copy of a volume, so its room counts only for the data that it lacks.
func checkRoomToSurviveTwo(v cluster.View) error {
	plain, metadata := v.Coding.Plain, int64(0)
	needed := 3*plain.Bytes - plain.Disk
	if v.S3 != nil && len(v.S3.Members) > 0 {
		metadata = v.S3.Members[0].Size
		needed += int64(cluster.MastersToSurvive(2)-len(v.S3.Members)) * metadata
	}
	inCopies := float64(plain.Disk) / float64(max(plain.Disk+v.Coding.Coded.Disk, 1)) // of what each disk holds, presumably
	held := map[cluster.NodeID]int64{}
	for _, dir := range v.Summary.Dirs {
		held[dir.Node] += dir.Disk
	}
	var margin int64
	for _, vol := range v.Volumes {
		margin = max(margin, 2*vol.Sum().Size)
		if c := vol.Entry.Coding; c != nil && c.Data+c.Parity > len(v.Nodes) { // it cannot be spread, so it becomes three copies first
			plain.Bytes += vol.Sum().Size
			needed += 3 * vol.Sum().Size
		}
	}
	share := v.Coding.Coded.Disk / cluster.DisksToSurviveTwo
	var room, roomForShards int64
	var tooFull []string
	for _, n := range v.Nodes {
		for _, d := range n.Disks {
			spare := int64(d.FreeB) - int64(d.MinFreeB+2*d.KeptB) - margin
			if spare < 0 {
				tooFull = append(tooFull, fmt.Sprintf("%s lacks %s", v.Names().Of(n.ID), command.FormatBytes(-spare)))
			}
			free := max(spare, 0) / 8 * 7
			lacks := max(plain.Bytes-int64(inCopies*float64(held[n.ID])), 0) + metadata
			room += min(free, lacks)
			roomForShards += min(held[n.ID]+free, share)
		}
	}
	const advice = "add a disk, or delete objects"
	switch lacking := share*cluster.DisksToSurviveTwo - roomForShards; {
	case share > 0 && len(v.Nodes)-len(tooFull) < cluster.DisksToSurviveTwo: // a disk gives shards up only after others have taken them
		return fmt.Errorf("six disks need room for new shards: %s; try again once weedd has balanced the disks, or else %s", strings.Join(tooFull, ", "), advice)
	case room < needed:
		return fmt.Errorf("the further copies take %s, and the disks that lack them have room for %s beside their reserves; %s", command.FormatBytes(needed), command.FormatBytes(room), advice)
	case lacking > 0:
		return fmt.Errorf("six disks must each take %s of shards, and the fullest lack %s for that; %s", command.FormatBytes(share), command.FormatBytes(lacking), advice)
	}
	return nil
}

// surviveTwo takes the steps that are left. Each of them only adds redundancy.
func (o *diskRequester) surviveTwo(cmd *cobra.Command, a diskset.Answer) (_ diskset.Answer, err error) {
	progress := command.Lines(cmd.ErrOrStderr())
	if !a.SurvivesTwo {
		if err := o.giveUpDowngrade(cmd, "a store that survives two disks cannot be downgraded, because releases before 0.6.0 refuse its disks"); err != nil {
			return a, err
		}
		if a, err = o.step(cmd, diskset.Step{Kind: diskset.SurviveTwo}); err != nil {
			return a, err
		}
	}
	progress.Linef("1 of 3: copying the metadata to five disks")
	if a, err = o.setMasters(cmd, a.MetadataCopies()); err != nil {
		return a, err
	}
	progress.Linef("2 of 3: restarting the masters one by one, for their new defaults")
	for _, d := range a.MastersWithState() {
		if _, err := o.restartDisk(cmd, diskset.Request{Restart: d.Path}); err != nil {
			return a, err
		}
	}
	progress.Linef("3 of 3: making the third copies, and spreading the shards")
	if err := o.makeCopies(cmd, cluster.ThreeDisks); err != nil {
		return a, err
	}
	if isWhole, err := o.awaitRebuild(cmd); err != nil || !isWhole {
		return a, errors.Join(err, errors.New("some volumes lack copies, and weedd status says what they need"))
	}
	return o.call(cmd.Context(), diskset.Request{})
}
