package operator

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"weedd/cluster"
	"weedd/daemon/cli/command"
	"weedd/daemon/disks/diskset"
	"weedd/volume"
	"weedd/volume/base/pace"
)

func newDiskMastersCommand() *cobra.Command {
	var o diskRequester
	cmd := &cobra.Command{
		Use:   "masters COUNT",
		Short: "Keep one master on this host once two other hosts have joined, or all again",
		Long: `Set how many disks of this host have a master, and so a copy of the metadata: 1, 3 or 5.

A host alone needs 3, or 5 if it survives two disks. Once two other hosts have joined with
masters, it needs 1, or else its loss would take the majority with it. If the command is
interrupted, run it again.` + diskHelp,
		Example: "  weedd disk masters 1",
		RunE: func(cmd *cobra.Command, args []string) error {
			count, ok := map[string]int{"1": 1, "3": 3, "5": 5}[args[0]]
			if !ok {
				return command.UsageError("a host has 1 master, 3 or 5, not %q", args[0])
			}
			a, err := o.setMasters(cmd, count)
			if err != nil {
				return err
			}
			done := "weedd status says which losses the store survives now"
			if count == 1 {
				done += "; list the other hosts in gossip.join here, so that blank disks never begin a second cluster"
			}
			return o.printDisks(cmd, a, done)
		},
	}
	o.addFlags(cmd)
	return cmd
}

// setMasters leaves count disks with a master. It prefers those that have one.
func (o *diskRequester) setMasters(cmd *cobra.Command, count int) (diskset.Answer, error) {
	a, err := o.call(cmd.Context(), diskset.Request{})
	switch {
	case err != nil:
		return a, err
	case a.Converting != "":
		return a, diskset.ErrUnconverted
	case slices.ContainsFunc(a.Disks, cluster.HostDisk.IsFaulty):
		return a, errDiskOutOfUse
	case count != 1 && count != a.MetadataCopies():
		return a, fmt.Errorf("this host is set up to survive the loss of %s, which takes %d masters; see weedd disk survive", volume.Count(a.Losses(), "disk"), a.MetadataCopies())
	}
	v, err := o.awaitMasters(cmd, a.HostDisks)
	if err != nil {
		return a, err
	}
	if count == 1 && countOtherHosts(v, a.HostDisks) < 2 {
		return a, errors.New("one master is enough only while two other hosts have masters that vote and are up to date; weedd status shows the masters")
	}
	with := slices.DeleteFunc(slices.Clone(a.Disks), func(d cluster.HostDisk) bool { return !d.Master })
	without := slices.DeleteFunc(slices.Clone(a.Disks), func(d cluster.HostDisk) bool { return d.Master || !d.IsMember() })
	for i, d := range slices.Concat(with, without) {
		switch {
		case i < count && !d.Master:
			a, err = o.restartDisk(cmd, diskset.Request{Step: &diskset.Step{Kind: diskset.StartMaster, Node: d.Node}})
		case i >= count && (d.Master || isListedMaster(v, d.Node)):
			a, err = o.stopMaster(cmd, d.Node, diskset.StopMaster)
		}
		if err != nil {
			return a, err
		}
	}
	_, err = o.awaitMasters(cmd, a.HostDisks)
	return a, err
}

// restartDisk sends a request that restarts the node of a disk. It returns once that has its master and its copies
// again, so that no two disks are away at once.
func (o *diskRequester) restartDisk(cmd *cobra.Command, r diskset.Request) (a diskset.Answer, err error) {
	before, err := o.summary(cmd)
	if err != nil {
		return a, err
	}
	if a, err = o.call(cmd.Context(), r); err != nil {
		return a, err
	}
	for {
		v, err := o.awaitMasters(cmd, a.HostDisks)
		switch {
		case err != nil:
			return a, err
		case len(v.Disks.Faulty()) > 0:
			return a, errDiskOutOfUse
		case !v.AwaitsReports() && countReady(v) >= countReady(before) && v.Summary.NotWhole <= before.Summary.NotWhole:
			return a, nil
		case !pace.Sleep(cmd.Context(), drainPoll):
			return a, fmt.Errorf("stopped waiting: %w", cmd.Context().Err())
		}
	}
}

var errDiskOutOfUse = errors.New("a disk is out of use; weedd status says what to do first")

func countReady(v cluster.View) int {
	return command.CountIf(v.Nodes, func(n cluster.ViewNode) bool { return n.Alive && n.Ready })
}

// countOtherHosts returns how many hosts besides this one have a sound master.
func countOtherHosts(v cluster.View, here cluster.HostDisks) int {
	hosts, own := map[string]bool{}, ""
	for _, m := range v.Masters {
		if host, _, _ := net.SplitHostPort(m.Address); here.Has(m.ID) {
			own = host
		} else if isSoundMaster(v, m.ID) {
			hosts[host] = true
		}
	}
	delete(hosts, own)
	return len(hosts)
}

func isListedMaster(v cluster.View, node cluster.NodeID) bool {
	return slices.ContainsFunc(v.Masters, func(m cluster.ViewMaster) bool { return m.ID == node })
}

// isSoundMaster reports whether a node votes in the groups of the catalog and of the metadata, and is up to date.
func isSoundMaster(v cluster.View, node cluster.NodeID) bool {
	votes := slices.ContainsFunc(v.Masters, func(m cluster.ViewMaster) bool { return m.ID == node && m.Voter && m.Alive })
	return votes && (v.S3 == nil || slices.ContainsFunc(v.S3.Members, func(m cluster.NamesMember) bool {
		return m.ID == node && m.Voter && m.Current && m.Damage == ""
	}))
}

// awaitMasters waits until the masters of all disks are sound, and returns the view that shows it.
func (o *diskRequester) awaitMasters(cmd *cobra.Command, host cluster.HostDisks) (cluster.View, error) {
	for began, sayAt := time.Now(), time.Now(); ; {
		v, err := o.summary(cmd)
		late := slices.IndexFunc(host.Disks, func(d cluster.HostDisk) bool { return d.Master && !isSoundMaster(v, d.Node) })
		isWarmingUp := isListedMaster(v, "") && time.Since(began) < o.timeout // a leader that has just started lists a master that is down without its id
		if err != nil || late < 0 && !isWarmingUp {
			return v, err
		}
		if late >= 0 && time.Now().After(sayAt) {
			command.Lines(cmd.ErrOrStderr()).Linef("waiting for the master on %s; weedd status shows how it is", host.Disks[late].Path)
			for _, d := range v.Disks.Faulty() {
				command.Lines(cmd.ErrOrStderr()).Linef("%s; this command may have to wait until that is mended", d.Fault())
			}
			sayAt = time.Now().Add(time.Minute)
		}
		if !pace.Sleep(cmd.Context(), drainPoll) {
			return v, fmt.Errorf("stopped waiting: %w", cmd.Context().Err())
		}
		if a, err := o.call(cmd.Context(), diskset.Request{}); err == nil { // another command may have removed the disk
			host = a.HostDisks
		}
	}
}

// stopMaster takes a step that stops the master of a node, and ends its vote. The masters that stay must be sound first.
func (o *diskRequester) stopMaster(cmd *cobra.Command, node cluster.NodeID, kind diskset.StepKind) (diskset.Answer, error) {
	a, err := o.call(cmd.Context(), diskset.Request{})
	if err != nil {
		return a, err
	}
	v, err := o.awaitMasters(cmd, a.HostDisks)
	if err != nil {
		return a, err
	}
	a, err = o.step(cmd, diskset.Step{Kind: kind, Node: node})
	if err != nil || !isListedMaster(v, node) {
		return a, err
	}
	return a, o.removeStoppingMaster(cmd, node)
}

func (o *diskRequester) step(cmd *cobra.Command, s diskset.Step) (diskset.Answer, error) {
	return o.call(cmd.Context(), diskset.Request{Step: &s})
}

// summary returns the view without the list of volumes.
func (o *requester) summary(cmd *cobra.Command) (cluster.View, error) {
	return o.query(cmd, cluster.ViewQuery{})
}

// reportsWithin is how long a node that has just started may take to report its volumes.
const reportsWithin = time.Minute

// awaitReports returns a summary once lacksReports is false of it, or reportsWithin has passed.
func (o *requester) awaitReports(cmd *cobra.Command, lacksReports func(cluster.View) bool) (cluster.View, error) {
	for until := time.Now().Add(reportsWithin); ; {
		v, err := o.summary(cmd)
		if err != nil || !lacksReports(v) || time.Now().After(until) || !pace.Sleep(cmd.Context(), statusInterval) {
			return v, err
		}
	}
}

func (o *requester) query(cmd *cobra.Command, q cluster.ViewQuery) (cluster.View, error) {
	c, err := o.client(cmd.Context())
	if err != nil {
		return cluster.View{}, err
	}
	defer c.Close()
	v, err := c.Summary(cmd.Context(), q)
	if err != nil {
		return v, command.WithExitCode(command.ExitUnreachable, err)
	}
	return v, nil
}
