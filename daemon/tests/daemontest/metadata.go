package daemontest

import (
	"context"
	"fmt"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/s3/metadata"
)

// WithS3 gives a master the section [s3].
func WithS3(_ int, cfg *config.Config) { cfg.S3.HTTP = config.Listen{Port: config.DefaultS3Port} }

// Metadata returns the metadata of S3 as this master's gateway has it.
func (n *Node) Metadata() metadata.Store { return n.process.Daemon().Store() }

// MetadataState returns the state of the metadata as this master finds it.
func (n *Node) MetadataState() cluster.NamesState {
	return n.process.Daemon().Metadata().State(context.Background())
}

// AwaitMetadata waits until the metadata is open at every running master, and has exactly those as
// members that vote and are current.
func (c *Cluster) AwaitMetadata() (s cluster.NamesState) {
	c.T.Helper()
	var masters []*Node
	for _, n := range c.Running() {
		if n.Config.Has(cluster.RoleMaster) {
			masters = append(masters, n)
		}
	}
	for _, n := range masters {
		c.Await("the metadata is whole", func() error {
			s = n.MetadataState()
			if s.Phase != cluster.NamesOpen || !s.IsWhole() || len(s.Members) != len(masters) {
				return fmt.Errorf("%+v", s)
			}
			return nil
		})
	}
	return s
}

// MetadataRows returns the keys and values of all rows of this master's metadata, one after the other.
func (n *Node) MetadataRows() (all []byte, _ error) {
	rows, err := n.process.Daemon().Metadata().Snapshot(context.Background())
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	cursor, err := rows.Scan([]byte{0}, []byte{0xff})
	if err != nil {
		return nil, err
	}
	for ok := cursor.Seek([]byte{0}); ok; ok = cursor.Next() {
		all = append(append(all, cursor.Key()...), cursor.Value()...)
	}
	return all, cursor.Close()
}
