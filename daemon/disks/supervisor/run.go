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
	"weedd/daemon/disks/diskset"
	"weedd/volume/base/pace"
	"weedd/volume/base/vfs"
)

// A run is a worker's node, from its start to its end. It is nil before the start; follow and checkDisk then do nothing.
type run struct {
	work   *work
	last   order         // the last whose configuration the node has applied
	stages latest[stage] // all in turn if the host stops; only ending if this node alone does
}

// start opens and runs the node of an order.
func (w *work) start(o order) *run {
	r := &run{work: w, last: o, stages: newLatest[stage]()}
	options := daemon.Options{
		Net: newHandedNet(*o.Config, w.connections), Memory: o.Memory, HostDisks: w.hostDisks, Reload: w.reload,
		Ready: w.noteNode, Failing: func(err error) { w.ended <- err },
		SocketDir: filepath.Join(daemon.RuntimeDir(), "nodes"),
	}
	go func() { w.ended <- r.serve(o, options) }()
	return r
}

func (r *run) serve(o order, options daemon.Options) error {
	w := r.work
	w.Prepare(*o.Config, &options)
	if err := diskset.AdmitRescued(vfs.OS{}, o.Config.Data); err != nil {
		return err
	}
	node, err := daemon.Open(*o.Config, options)
	if err != nil {
		return o.Config.WithReadRemedy(err)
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

// awaitEnd returns when the node is to end, with the cause for daemon.Daemon.Run. If other nodes go on running, that is
// nil, and the node hands its work over to them. If the whole cluster stops, the node lets its clients finish, and serves
// the other nodes until theirs have finished too.
func (r *run) awaitEnd(node *daemon.Daemon) error {
	s := <-r.stages
	if s == ending || node.KnowsOtherHosts() {
		return nil
	}
	node.FinishRequests()
	r.work.change(func() { r.work.report.Finished = finishing })
	for ; s != ending; s = <-r.stages {
		if s == settling {
			node.StopDeciding()
			r.work.change(func() { r.work.report.Finished = settling })
		}
	}
	return daemon.ErrKilled
}

// follow applies a later order. If that has another node or other roles, it ends the run, and the next process starts anew.
func (r *run) follow(o order) {
	switch {
	case r == nil:
	case o.Stage != serving && o.Config != nil:
		r.stages.put(o.Stage)
	case o.Config == nil || o.Node != r.last.Node || o.Config.Roles != r.last.Config.Roles:
		r.work.change(func() { r.work.report.Runs = false }) // so that new connections go elsewhere at once
		r.stages.put(ending)
	case o.Reloads != r.last.Reloads || !reflect.DeepEqual(o.Config, r.last.Config):
		r.last = o
		r.work.reload.put(func() config.Config {
			r.work.Reloaded(*o.Config)
			return *o.Config
		})
	}
}

var errUnmounted = errors.New("its disk is no longer mounted")

// awaitUnmount returns when dir has gone, or is another one. watchDisk cannot notice that while it waits for a hung disk,
// and the node would go on writing, to the empty mount point or to the disk that is to replace its own.
func awaitUnmount(dir string) error {
	var first fs.FileInfo
	for ; ; <-pace.AfterTick(reportInterval) {
		now, err := os.Stat(dir)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return errUnmounted
		case err != nil: // watchDisk reports any other failure of the disk
		case first == nil:
			first = now
		case !os.SameFile(first, now):
			return errUnmounted
		}
	}
}

// checkDisk returns an error if the node's disk has failed, or is no longer at its path. The node must then end, or it
// would keep the mount busy, or write to whatever is there now. A disk that hangs is no error, since it may come back.
//
// The old node of a conversion keeps its id outside diskset.NodeDir, so the id in s is never its own.
func (r *run) checkDisk(s diskset.Sight) error {
	switch {
	case r == nil || s.Trouble == cluster.DiskHanging:
		return nil
	case s.Trouble != "":
		return errors.New(s.Why)
	case s.Node != r.last.Node && r.last.Node != r.last.Host.Converting:
		return errUnmounted
	}
	return nil
}
