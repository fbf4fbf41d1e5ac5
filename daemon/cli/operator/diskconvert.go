package operator

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"weedd/cluster"
	"weedd/daemon/cli/command"
	"weedd/daemon/disks/diskset"
	"weedd/volume"
	"weedd/volume/base/vfs"
)

func newDiskConvertCommand() *cobra.Command {
	var o diskRequester
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "convert",
		Short: "Make a store of one node survive the loss of a disk",
		Long: `Convert a store that is one node, with single copies, while it serves its clients.

First add the key disks to its configuration, with the mount points of three or more disks,
and restart weedd. Leave data and [[volume.disks]] as they are; the disks may be the ones
that they use. For "weedd server DIR", name the other disks after DIR. So far nothing has
changed, and you can go back.

This command checks that the disks have room for two copies of everything. It then moves
the data and the metadata there, and gives all collections replication 001. That cannot
be undone. If it is interrupted, even by a power cut, run it again.` + diskHelp,
		Example: "  weedd disk convert --dry-run\n  weedd disk convert",
		RunE: func(cmd *cobra.Command, _ []string) error {
			a, err := o.call(cmd.Context(), diskset.Request{Step: &diskset.Step{Kind: diskset.LabelDisks}, DryRun: true})
			if err == nil && a.Set == "" {
				err = o.checkConversion(cmd, a.HostDisks)
			}
			switch {
			case err != nil:
				return err
			case a.Converting == "":
				return o.printDisks(cmd, a, "the store needs no conversion")
			case dryRun:
				return o.printDisks(cmd, a, "nothing was changed; the store can be converted")
			}
			if a, err = o.convert(cmd, a); err != nil {
				return fmt.Errorf("the conversion is not finished; run `weedd disk convert` again: %w", err)
			}
			return o.printDisks(cmd, a, "the store is converted; you can remove data and [[volume.disks]] from a configuration that has them, and delete the old node's files in "+
				strings.Join(a.OldDirs, ", ")+"; keep every directory weedd-node, and any key that the configuration names")
		},
	}
	o.addFlags(cmd)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only check whether the store can be converted")
	return cmd
}

// convert takes the steps that are left. The drain comes before the second copies, so the disks never hold more than at the end.
func (o *diskRequester) convert(cmd *cobra.Command, a diskset.Answer) (_ diskset.Answer, err error) {
	old, progress := a.Converting, command.Lines(cmd.ErrOrStderr())
	if a.Set == "" {
		if err := o.giveUpDowngrade(cmd, "a converted store cannot be downgraded, because releases before 0.5.0 do not know the key disks"); err != nil {
			return a, err
		}
		for _, d := range a.Disks {
			handToOwner(d.Path, a)
		}
	}
	if a, err = o.step(cmd, diskset.Step{Kind: diskset.LabelDisks}); err != nil {
		return a, err
	}
	progress.Linef("1 of 3: copying the metadata to three disks")
	v, err := o.awaitMasters(cmd, a.HostDisks)
	if err != nil {
		return a, err
	}
	progress.Linef("2 of 3: moving the data")
	if !slices.ContainsFunc(v.Drains, func(d cluster.ViewDrain) bool { return d.Node == old && d.Dir == "" }) {
		if _, err := o.request(cmd, cluster.Operation{Drain: &cluster.Drain{Node: string(old)}}); err != nil {
			return a, err
		}
	}
	if _, err := o.awaitDrain(cmd.Context(), cluster.ViewDrain{Node: old}, cmd.ErrOrStderr()); err != nil {
		return a, err
	}
	if _, err := o.stopMaster(cmd, old, diskset.StopOldNode); err != nil {
		return a, err
	}
	progress.Linef("3 of 3: making the second copies")
	if err := o.makeCopies(cmd, twoDisks); err != nil {
		return a, err
	}
	return o.step(cmd, diskset.Step{Kind: diskset.ForgetOldNode})
}

// giveUpDowngrade says that no earlier release can run the store from now on, and has the status say so too.
func (o *diskRequester) giveUpDowngrade(cmd *cobra.Command, warning string) error {
	if err := command.WarnOfWayBack(cmd.ErrOrStderr())(cmd.Context(), errors.New(warning)); err != nil {
		return err
	}
	_, err := o.request(cmd, cluster.Operation{Finalize: &cluster.Finalize{}})
	return err
}

// twoDisks is the replication 001.
const twoDisks volume.Placement = 1

// makeCopies gives replication p to every collection that has volumes with no more copies, and waits for them.
func (o *diskRequester) makeCopies(cmd *cobra.Command, p volume.Placement) error {
	v, err := o.summary(cmd)
	if err != nil {
		return err
	}
	for _, g := range v.Summary.Groups {
		if g.Spec.Placement.Copies() > p.Copies() {
			continue
		}
		r := cluster.Replication{Collection: g.Spec.Collection, Placement: &p}
		out, err := o.request(cmd, cluster.Operation{Replication: &r})
		if err == nil {
			err = o.awaitReplication(cmd, r, &out)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkConversion returns an error unless the old node is the whole store, and all that it has fits the disks.
func (o *diskRequester) checkConversion(cmd *cobra.Command, host cluster.HostDisks) error {
	isUnready := func(v cluster.View) bool { return len(v.Nodes) == 0 || len(v.Nodes) == 1 && !v.Nodes[0].Ready }
	v, err := o.awaitReports(cmd, isUnready)
	switch {
	case err != nil:
		return err
	case v.Leader.ID != host.Converting || len(v.Masters) != 1 || len(v.Nodes) > 1:
		return errors.New("only a store that is one node, and works, can be converted; see weedd status")
	case isUnready(v):
		return errors.New("the node is not ready, or has not reported its volumes; see weedd status")
	}
	for _, g := range v.Summary.Groups {
		switch {
		case g.Foreign:
			return errors.New("volumes of SeaweedFS are not adopted, and would stay behind; weedd status says why")
		case g.Spec.Disk != "":
			return fmt.Errorf("volumes have the disk type %s, and the key disks knows no types", g.Spec.Disk)
		case g.Unreported > 0:
			return errors.New("volumes are missing; weedd status says what to do")
		}
	}
	var spaces []vfs.Space
	for _, d := range host.Disks {
		space, err := vfs.OS{}.Space(d.Path)
		if err != nil {
			return err
		}
		spaces = append(spaces, space)
	}
	return checkRoom(v, spaces)
}

// checkRoom returns an error unless the disks can hold two copies of what the only node has, once that has given its own
// space back. An eighth of the space stays free, and no disk can hold both copies.
func checkRoom(v cluster.View, disks []vfs.Space) error {
	var data, metadata, room int64
	freed, sharers := map[string]int64{}, map[string]int64{} // by device
	for _, dir := range v.Summary.Dirs {
		data += dir.Bytes
		if i := slices.IndexFunc(v.Nodes[0].Disks, func(d volume.DiskReport) bool { return d.Dir == dir.Dir }); i >= 0 {
			freed[v.Nodes[0].Disks[i].Device] += dir.Disk
		}
	}
	if v.S3 != nil && len(v.S3.Members) > 0 {
		metadata = v.S3.Members[0].Size
	}
	for _, d := range disks {
		sharers[d.Device]++
	}
	for _, d := range disks {
		usable := (int64(d.Free)+freed[d.Device])/sharers[d.Device]/8*7 - metadata
		room += min(max(usable, 0), data)
	}
	if room < 2*data {
		return fmt.Errorf("two copies of everything take %s, and the disks have room for %s; nothing was changed; add a disk to the key disks, or delete data",
			command.FormatBytes(2*data), command.FormatBytes(room))
	}
	return nil
}
