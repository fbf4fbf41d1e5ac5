package metarole

import (
	"context"
	"log/slog"
	"os"
	"testing"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// storeWithOldMaster refuses what the gate would.
type storeWithOldMaster struct {
	metadata.Store
	done []metadata.Command
}

func (s *storeWithOldMaster) Do(_ context.Context, c metadata.Command) (metadata.Result, error) {
	if c.Version() > metadata.FirstVersion {
		return metadata.Result{}, &cluster.UpgradeError{Version: c.Version()}
	}
	s.done = append(s.done, c)
	return metadata.Result{}, nil
}

type newCatalog struct{ ofMaster }

// ofMaster names the embedded interface, whose own name its method has.
type ofMaster = Catalog

func (newCatalog) Catalog() (*catalog.Catalog, <-chan struct{}) { return catalog.New(), nil }

func TestLostBlobsAreSparedDuringAnUpgrade(t *testing.T) {
	const store = "0123456789abcdef"
	ds, old := dirs{t.TempDir()}, new(storeWithOldMaster)
	forked, recovered := dir{store: store, founding: 1}, dir{store: store, founding: 2}
	for d, ceiling := range map[dir]volume.Key{forked: 1 << 50, recovered: 0} {
		if err := ds.create(d); err != nil {
			t.Fatal(err)
		}
		if err := ds.writeLoss(d, metadata.NoteLoss{Ceiling: ceiling}); err != nil {
			t.Fatal(err)
		}
	}
	lossReporter{dirs: ds, store: old, catalog: newCatalog{}, log: slog.New(slog.DiscardHandler)}.run(t.Context(), store)
	if len(old.done) != 1 || old.done[0].Recovered == nil || old.done[0].Recovered.Ceiling != 1<<50 {
		t.Errorf("%+v", old.done)
	}
	if _, err := os.Stat(ds.lossPath(forked)); err == nil {
		t.Error("the loss would be reported again")
	}
}
