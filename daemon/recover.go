package daemon

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/consensus"
	"weedd/daemon/config"
	"weedd/daemon/config/datadir"
	"weedd/daemon/masterrole"
	"weedd/daemon/s3/metadata/metarole"
	"weedd/volume"
	"weedd/volume/base/vfs"
)

// RecoverOptions say what Recover does.
type RecoverOptions struct {
	Without       []volume.NodeID // volume servers that are lost, too
	MetadataOnly  bool            // the catalog still has its majority
	EmptyMetadata bool            // no master has the metadata of S3 any more

	// Others are the other masters of a host with disks, by the paths of their disks. None may have newer metadata.
	Others map[string]config.Config
}

// ErrNewerMetadata refuses a recovery that would drop what one of RecoverOptions.Others has.
var ErrNewerMetadata = errors.New("newer metadata of S3, which this recovery would lose")

// Recovered describes the result of Recover. A group that was not recovered is nil.
type Recovered struct {
	*masterrole.Recovered
	Metadata *metarole.Recovered `json:"names,omitempty"`
}

// Recover makes a stopped master the only member of the catalog's group, and of the metadata's.
// If it refuses to recover the metadata, it leaves the catalog as it is.
func Recover(fs vfs.FS, cfg config.Config, o RecoverOptions) (done Recovered, err error) {
	if !cfg.Has(cluster.RoleMaster) {
		return done, errors.New("this node is not configured as a master: run recover on the host of a surviving master")
	}
	if _, err := os.Stat(filepath.Join(cfg.Data, datadir.RaftDir)); errors.Is(err, os.ErrNotExist) && datadir.Inspect(cfg.Data).Node == "" { // Open would begin a node there
		return done, fmt.Errorf("%s has no node: this host was never a master of a cluster, or has lost its state (if all masters have, see weedd takeover --help)", cfg.Data)
	}
	dir, err := datadir.Open(fs, cfg.Data)
	if err != nil {
		return done, err
	}
	defer dir.Close()
	defer func() { err = errors.Join(err, o.handBack(cfg)) }()
	var metadata *metarole.Recovery
	planMetadata := func(have *catalog.Metadata) (err error) {
		metadata, err = o.plan(cfg, have)
		return err
	}
	if o.MetadataOnly {
		err = planMetadata(nil)
	} else {
		done.Recovered, err = masterrole.Recover(cfg, o.Without, func(cat *catalog.Catalog) error { return planMetadata(new(cat.Metadata())) })
	}
	if err != nil || metadata == nil {
		return done, err
	}
	recovered, err := metadata.Run()
	if err != nil && done.Recovered != nil {
		err = fmt.Errorf("the catalog was recovered, but not the metadata: %w", err)
	}
	done.Metadata = &recovered
	return done, err
}

// StepAside renames the raft state of a stopped master, so that it joins another one that is recovered. It returns the new path.
func StepAside(fs vfs.FS, cfg config.Config) (aside string, _ error) {
	state := filepath.Join(cfg.Data, datadir.RaftDir)
	if _, err := os.Stat(state); err != nil {
		return "", fmt.Errorf("this host has no state of a master: %w", err)
	}
	dir, err := datadir.Open(fs, cfg.Data)
	if err != nil {
		return "", err
	}
	defer dir.Close()
	aside = state + ".given-up-" + time.Now().UTC().Format("20060102T150405")
	if err := os.Rename(state, aside); err != nil {
		return "", err
	}
	return aside, vfs.OS{}.SyncDir(cfg.Data)
}

// plan is metarole.PlanRecovery, unless another master is the better choice. With MetadataOnly, the masters compare their metadata when they start.
func (o RecoverOptions) plan(cfg config.Config, have *catalog.Metadata) (*metarole.Recovery, error) {
	plan, err := metarole.PlanRecovery(cfg, have, o.EmptyMetadata)
	if plan == nil || o.MetadataOnly {
		return plan, err
	}
	for path, other := range o.Others {
		if plan.IsBehind(other) && consensus.IsIntact(filepath.Join(other.Data, datadir.RaftDir)) {
			return nil, fmt.Errorf("nothing was changed, because %s has %w. If you have just mounted it, start weedd, which may need no recovery now; "+
				"otherwise run weedd recover --disk %s instead, or unmount that disk to go on without it", path, ErrNewerMetadata, volume.ShellQuote(path))
		}
	}
	return plan, nil
}

// PreviewRecovery says what Recover would do with the metadata of S3, and changes nothing. The result is nil
// if the master has never had any.
func PreviewRecovery(fs vfs.FS, cfg config.Config, o RecoverOptions) (_ *metarole.Recovered, err error) {
	if !metarole.HasMetadata(cfg) {
		return nil, nil
	}
	dir, err := datadir.Open(fs, cfg.Data)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	defer func() { err = errors.Join(err, o.handBack(cfg)) }()
	plan, err := o.plan(cfg, nil)
	if err != nil {
		return nil, err
	}
	return new(plan.Outcome()), nil
}

// handBack gives what root has written to the daemon's user. Even reading a master's metadata writes files.
func (o RecoverOptions) handBack(cfg config.Config) error {
	err := datadir.HandBack(cfg.Data, datadir.RaftDir, datadir.MetadataDir)
	for _, other := range o.Others {
		err = errors.Join(err, datadir.HandBack(other.Data, datadir.RaftDir, datadir.MetadataDir))
	}
	return err
}
