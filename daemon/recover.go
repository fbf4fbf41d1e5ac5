package daemon

import (
	"errors"
	"fmt"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/daemon/config"
	"weedd/daemon/datadir"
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
}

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
	dir, err := datadir.Open(fs, cfg.Data)
	if err != nil {
		return done, err
	}
	defer dir.Close()
	var metadata *metarole.Recovery
	planMetadata := func(have *catalog.Metadata) (err error) {
		metadata, err = metarole.PlanRecovery(cfg, have, o.EmptyMetadata)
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

// PreviewRecovery says what Recover would do with the metadata of S3, and changes nothing. The result is nil
// if the master has never had any.
func PreviewRecovery(fs vfs.FS, cfg config.Config, o RecoverOptions) (*metarole.Recovered, error) {
	if !metarole.HasMetadata(cfg) {
		return nil, nil
	}
	dir, err := datadir.Open(fs, cfg.Data)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	plan, err := metarole.PlanRecovery(cfg, nil, o.EmptyMetadata)
	if err != nil {
		return nil, err
	}
	return new(plan.Outcome()), nil
}
