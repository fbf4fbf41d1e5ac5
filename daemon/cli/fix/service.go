package fix

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"weedd/cluster"
	"weedd/daemon/config/datadir"
	"weedd/daemon/disks/diskset"
	"weedd/volume/base/vfs"
	"weedd/volume/store/volumedir"
)

// Unit is the Service that systemd runs.
type Unit struct {
	Name   string
	Stderr io.Writer
}

// Start implements Service.
func (u Unit) Start(ctx context.Context) error { return u.control(ctx, "start") }

// Stop implements Service.
func (u Unit) Stop(ctx context.Context) error { return u.control(ctx, "stop") }

// IsRunning implements Service.
func (u Unit) IsRunning(ctx context.Context) bool {
	return u.control(ctx, "is-active", "--quiet") == nil
}

func (u Unit) control(ctx context.Context, args ...string) error {
	cmd := exec.CommandContext(ctx, "systemctl", append(args, "--no-ask-password", u.Name)...)
	cmd.Stderr = u.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("systemctl %s %s has failed (%w); it needs root, and weedd doctor checks this host", args[0], u.Name, err)
	}
	return nil
}

// reachStore returns nil once a master answers. It offers to start weedd on this host.
func (r *run) reachStore() error {
	r.look()
	service := r.Host.Service
	if r.unanswered == nil || service == nil || service.IsRunning(r.ctx) {
		return r.unanswered
	}
	r.say("weedd is not running on this host.")
	if dir, isMissing := r.missingDisk(); isMissing {
		return r.exchangeOwnDisk(dir)
	}
	r.say("Do not start it if this host was restored from a snapshot, or was given up on another host: see EMERGENCIES.md.")
	if err := r.askOrWait(Question{Topic: MayStart, Text: "Otherwise it is safe to start weedd. Start it now?"}); err != nil {
		return err
	}
	defer func() { r.actedAt = time.Now() }()
	r.handBack()
	return service.Start(r.ctx)
}

// handBack gives weedd the files that a recovery has left to root, because it was killed.
func (r *run) handBack() {
	dirs := []string{r.Host.Config.Data}
	disks, _ := r.Host.Config.DiskPaths() // the configuration is valid
	for _, path := range disks {
		dirs = append(dirs, diskset.NodeDir(path))
	}
	for _, dir := range dirs {
		datadir.HandBack(dir, datadir.RaftDir, datadir.MetadataDir) // a disk may be dead; weedd names a file that it cannot use
	}
}

// guardKeys asks before a stop that could lose an encryption key, which a master has only in its memory.
func (r *run) guardKeys(s step) error {
	hasUnsaved := func(m cluster.NamesMember) bool { return m.Keys != nil && len(m.Keys.Unsaved) > 0 }
	if r.view.S3 == nil || !slices.ContainsFunc(r.view.S3.Members, hasUnsaved) {
		return nil
	}
	r.say("The next step stops weedd. But an encryption key has vanished from a master's key file, and a stop may lose it for good.")
	r.say("Go on only if you have a copy of that key, or if nothing is encrypted with it any more.")
	err := r.askPhrase(s, "stop without that key")
	if errors.Is(err, errDeclined) {
		r.toDo(`Put the key back into the file first: see "A lost encryption key" in EMERGENCIES.md.`)
	}
	return orWait(err)
}

// missingDisk returns a directory of volumes that has lost its marker file, which keeps weedd from starting.
func (r *run) missingDisk() (dir string, isMissing bool) {
	inUse, _ := datadir.Unlocked(r.env.FS, r.Host.Config.Data).Disks() // what cannot be read is left to the start
	for _, d := range r.Host.Config.Volume.Disks {
		isMarked, err := vfs.Exists(r.env.FS, filepath.Join(d.Path, volumedir.MarkerName))
		if slices.Contains(inUse, d.Path) && (!isMarked || err != nil) {
			return d.Path, true
		}
	}
	return "", false
}

// ownNode returns the id of the node on this host.
func (r *run) ownNode() (cluster.NodeID, error) {
	if r.Host.NoConfig != nil {
		return "", r.Host.NoConfig
	}
	id, err := datadir.Unlocked(r.env.FS, r.Host.Config.Data).Read(datadir.NodeFile)
	return cluster.NodeID(id), err
}

// beOn returns nil if the master runs on this host. Otherwise it notes where to go on, and ends the run.
func (r *run) beOn(master cluster.NodeID) error {
	if d, isOnDisk := r.view.FindDisk(master); isOnDisk && r.hasDisk(d.Path, master) {
		return nil
	}
	own, err := r.ownNode()
	switch {
	case err != nil:
		r.say("The next step needs this host's data directory: %v", err)
		r.toDo("Run weedd fix as root on %s. After \"weedd server DIR\", add --data DIR.", r.hostOfMaster(master))
	case own != master:
		r.toDo("Run weedd fix as root on %s, since the next step needs the files of its master.", r.hostOfMaster(master))
	default:
		return nil
	}
	return errWait
}

// hasDisk reports whether this host has the disk of a node at path. A configuration must list that path.
func (r *run) hasDisk(path string, node cluster.NodeID) bool {
	configured, _ := r.Host.Config.DiskPaths() // the configuration is valid
	if !isPlainPath(path) || r.Host.NoConfig == nil && !slices.Contains(configured, path) {
		return false
	}
	id, _ := datadir.Unlocked(r.env.FS, diskset.NodeDir(path)).Read(datadir.NodeFile) // what cannot be read is not that node's
	return id == string(node)
}

func (r *run) hostOfMaster(id cluster.NodeID) string {
	for _, m := range r.view.Masters {
		if m.ID == id {
			return missing{id: id, name: m.Name, address: m.Address}.String()
		}
	}
	return "a master's host"
}

// whileStopped stops weedd on this host, calls f, and starts weedd again, also after a refusal or Ctrl-C. recovery is
// the command that f will run.
func (r *run) whileStopped(s step, recovery []string, f func() error) (err error) {
	if err := r.guardKeys(s); err != nil {
		return err
	}
	defer func() { r.actedAt = time.Now() }()
	service := r.Host.Service
	if service == nil {
		return r.whileStoppedByHand(s, recovery, f)
	}
	defer func() {
		r.say("Starting weedd ...")
		if failure := service.Start(context.WithoutCancel(r.ctx)); failure != nil {
			r.say("%v", failure)
			err = errors.Join(err, errWait)
		}
	}()
	r.say("Stopping weedd ...")
	if err := service.Stop(r.ctx); err != nil {
		r.say("%v", err)
		return err
	}
	return f()
}

func (r *run) whileStoppedByHand(s step, recovery []string, f func() error) error {
	r.say("Stop weedd now, in the way that you started it.")
	r.say("In a container, that ends this command too. Then run this line in a second container with the same volumes:")
	r.say("  %s", commandLine(recovery...))
	r.say("Add --yes once you have read what it costs. Afterwards start weedd, and run weedd fix again.")
	if err := r.askOrWait(Question{Topic: IsDone, Remedy: s.Remedy, Text: "Is weedd stopped?"}); err != nil {
		return err
	}
	err := f()
	r.say("Start weedd now, as before.")
	if r.ctx.Err() != nil {
		return err
	}
	return errors.Join(err, r.askOrWait(Question{Topic: IsDone, Remedy: s.Remedy, Text: "Is it started?"}))
}
