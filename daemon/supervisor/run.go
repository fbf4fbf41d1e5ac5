package supervisor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"

	"weedd/cluster"
	"weedd/daemon"
	"weedd/daemon/config"
	"weedd/daemon/diskset"
	"weedd/volume/base/pace"
	"weedd/volume/base/vfs"
)

// A run is the life of a worker's node. Its methods do nothing for nil.
type run struct {
	work   *work
	last   order         // that the node has been given
	stages latest[stage] // ending, before finishing, stops this node alone
}

// start opens and runs the node of an order.
func (w *work) start(o order) *run {
	r := &run{work: w, last: o, stages: newLatest[stage]()}
	options := daemon.Options{
		Net: newHandedNet(*o.Config, w.connections), Memory: o.Memory, HostDisks: w.hostDisks, Reload: w.reload,
		Ready: w.noteNode, Failing: func(err error) { w.ended <- err },
		SocketDir: filepath.Join(daemon.RuntimeDir(), "nodes"),
	}
	w.Prepare(*o.Config, &options)
	go func() { w.ended <- r.serve(o, options) }()
	return r
}

func (r *run) serve(o order, options daemon.Options) error {
	w := r.work
	if err := diskset.AdmitRescued(vfs.OS{}, o.Config.Data); err != nil {
		return err
	}
	node, err := daemon.Open(*o.Config, options)
	if err != nil {
		return err
	}
	if node.Node() != o.Node {
		return fmt.Errorf("the disk at %s was exchanged while its node started", w.path)
	}
	w.change(func() { w.node, w.report.Runs, w.report.IsMaster = node, true, o.Config.Has(cluster.RoleMaster) })
	go func() { w.ended <- awaitUnmount(o.Config.Data) }()
	ctx, stop := context.WithCancelCause(context.Background())
	go func() { stop(r.awaitEnd(node)) }()
	return errors.Join(node.Run(ctx), node.Close())
}

// awaitEnd returns when the node is to end, with the cause for daemon.Daemon.Run.
func (r *run) awaitEnd(node *daemon.Daemon) error {
	if <-r.stages == ending || node.KnowsOtherHosts() {
		return nil // the planned stop hands the node's work to those that stay
	}
	node.FinishRequests()
	r.work.change(func() { r.work.report.Finished = true })
	for <-r.stages != ending {
	}
	return daemon.ErrKilled
}

// follow applies a later order. Other roles need a restart, and so a new worker.
func (r *run) follow(o order) {
	switch {
	case r == nil:
	case o.Stage != serving:
		r.stages.put(o.Stage)
	case o.Config == nil || o.Node != r.last.Node || o.Config.Roles != r.last.Config.Roles:
		r.work.change(func() { r.work.report.Runs = false }) // so that new connections go elsewhere at once
		r.stages.put(ending)
	case o.Reloads != r.last.Reloads || !reflect.DeepEqual(o.Config, r.last.Config):
		r.last = o
		r.work.Reloaded(*o.Config)
		r.work.reload.put(func() config.Config { return *o.Config })
	}
}

var errUnmounted = errors.New("its disk is no longer mounted")

// awaitUnmount returns when dir has gone, or is another one. A look that waits for a hung disk does not notice
// that, and the node would go on writing, to the empty mount point or to the disk that is to replace its own.
func awaitUnmount(dir string) error {
	var first fs.FileInfo
	for ; ; <-pace.AfterTick(reportInterval) {
		now, err := os.Stat(dir)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return errUnmounted
		case err != nil: // the look reports it
		case first == nil:
			first = now
		case !os.SameFile(first, now):
			return errUnmounted
		}
	}
}

// checkDisk returns an error if the node's disk is gone. The node would otherwise keep the mount busy, or write to
// whatever is at its path now. A disk that hangs may come back.
func (r *run) checkDisk(s diskset.Sight) error {
	switch {
	case r == nil || s.Trouble == cluster.DiskHanging:
		return nil
	case s.Trouble != "":
		return errors.New(s.Why)
	case r.last.Node == r.last.Host.Converting: // the old node's id is not where a disk has its own
	case s.Node != r.last.Node:
		return errUnmounted
	}
	return nil
}
