package masterrole

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"weedd/cluster"
	"weedd/cluster/consensus"
	"weedd/daemon/config"
	"weedd/daemon/datadir"
	"weedd/volume"
	"weedd/volume/vfs"
)

// Recovered describes the result of Recover.
type Recovered struct {
	Cluster string             `json:"cluster"`
	Was     []consensus.Member `json:"was"`     // the masters before the recovery
	Volumes int                `json:"volumes"` // volumes that wait for their nodes to report
	Waived  []volume.NodeID    `json:"waived,omitempty"`
}

// Recover makes a stopped master the only master of its cluster (rule R3), for when a
// majority is permanently lost. The nodes in without count as lost, too: volumes do not
// wait for their copies.
func Recover(fs vfs.FS, cfg config.Config, without []volume.NodeID) (Recovered, error) {
	if !cfg.Has(cluster.RoleMaster) {
		return Recovered{}, fmt.Errorf("this node is not configured as a master: run recover on the host of a surviving master")
	}
	dir, err := datadir.Open(fs, cfg.Data)
	if err != nil {
		return Recovered{}, err
	}
	defer dir.Close()
	m := &recoveryMachine{without: without}
	m.catalogMachine = newCatalogMachine(func(error) {}, nil)
	were, err := consensus.Recover(filepath.Join(cfg.Data, datadir.RaftDir), cfg.InternalAddr(), m)
	if err != nil {
		return Recovered{}, err
	}
	cat, _ := m.Catalog()
	return Recovered{Cluster: cat.ClusterID(), Was: were, Volumes: len(cat.Volumes()), Waived: cat.Waived()}, nil
}

// recoveryMachine is a catalog whose snapshot becomes the recovered state.
type recoveryMachine struct {
	*catalogMachine
	without []volume.NodeID
}

// Snapshot implements consensus.Machine.
func (r *recoveryMachine) Snapshot() func(io.Writer) error {
	now, _ := r.Catalog()
	next, err := now.Recovered(r.without)
	if err = errors.Join(err, r.stop(nil)); err != nil {
		return func(io.Writer) error { return fmt.Errorf("recover the catalog: %w", err) }
	}
	r.set(next)
	return next.Write
}
