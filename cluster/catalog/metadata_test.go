package catalog_test

import (
	"errors"
	"strings"
	"testing"

	"weedd/cluster/catalog"
	"weedd/volume"
)

const storeA, storeB = "aaaaaaaaaaaaaaaa", "bbbbbbbbbbbbbbbb"

func metadataStep(step catalog.MetadataStep, store string, founding uint64) catalog.Command {
	return catalog.Command{Metadata: &catalog.MetadataChange{Step: step, Store: store, Founding: founding, Founder: "n"}}
}

func applyAll(t *testing.T, cmds ...catalog.Command) *catalog.Catalog {
	t.Helper()
	c := catalog.New()
	for _, cmd := range cmds {
		c, _ = apply(t, c, cmd)
	}
	return c
}

// Rule N10.
func TestAStoreThatWasOpenedIsNeverFoundedAgain(t *testing.T) {
	t.Parallel()
	found, open := metadataStep(catalog.FoundMetadata, storeA, 1), metadataStep(catalog.OpenMetadata, storeA, 1)
	recovery, abandon := metadataStep(catalog.RecoverMetadata, storeA, 2), metadataStep(catalog.AbandonMetadata, storeA, 2)
	again := metadataStep(catalog.FoundMetadata, storeB, 3)
	for name, tt := range map[string]struct {
		before []catalog.Command
		cmd    catalog.Command
		want   error
	}{
		"a store that never opened is replaced":    {[]catalog.Command{found}, again, nil},
		"an open store is not replaced":            {[]catalog.Command{found, open}, again, volume.ErrExists},
		"a recovering store is not replaced":       {[]catalog.Command{found, recovery}, again, volume.ErrExists},
		"a store that was given up is replaced":    {[]catalog.Command{found, open, abandon}, again, nil},
		"a number is used once":                    {[]catalog.Command{found}, metadataStep(catalog.FoundMetadata, storeB, 1), volume.ErrStale},
		"a replaced founding does not open":        {[]catalog.Command{found, again}, open, volume.ErrStale},
		"nothing opens without a founding":         {nil, metadataStep(catalog.OpenMetadata, "", 0), volume.ErrStale},
		"the second of two recoveries is refused":  {[]catalog.Command{found, open, recovery}, recovery, volume.ErrStale},
		"another store is not recovered over it":   {[]catalog.Command{found, open}, metadataStep(catalog.RecoverMetadata, storeB, 2), volume.ErrExists},
		"a lost cluster's store is recovered":      {nil, recovery, nil},
		"only the named store is given up":         {[]catalog.Command{found, open}, metadataStep(catalog.AbandonMetadata, storeB, 2), volume.ErrStale},
		"a recovery opens only once it is on file": {[]catalog.Command{found, open, recovery}, metadataStep(catalog.OpenMetadata, storeA, 2), volume.ErrStale},
		"an unknown step is refused":               {nil, metadataStep("split", storeA, 1), volume.ErrBadRequest},
	} {
		before := applyAll(t, tt.before...)
		after, res := before.Apply(tt.cmd)
		if !errors.Is(res.Err, tt.want) || (after.Metadata() == before.Metadata()) != (tt.want != nil) {
			t.Errorf("%s: %v; %+v became %+v", name, res.Err, before.Metadata(), after.Metadata())
		}
		if read, err := catalog.Read(strings.NewReader(write(after))); err != nil || read.Metadata() != after.Metadata() || read.Version() != catalog.MetadataVersion {
			t.Errorf("%s: the snapshot of %+v: %v", name, after.Metadata(), err)
		}
	}
}

// Rule N10.
func TestRecoveredMetadataStaysClosedUntilItSparesAllKeys(t *testing.T) {
	t.Parallel()
	c := applyAll(t, catalog.Command{Keys: &catalog.Keys{Count: 500}}, metadataStep(catalog.RecoverMetadata, storeA, 7))
	wantClosedThenOpen := func(above, floor volume.Key) {
		t.Helper()
		if n := c.Metadata(); n.IsOpen() || n.Spare <= above {
			t.Fatalf("%+v; key %d was given out", n, above)
		}
		c, _ = apply(t, c, catalog.Command{Metadata: &catalog.MetadataChange{Step: catalog.OpenMetadata, Store: storeA, Founding: 7, Spared: c.Metadata().Spare, Floor: floor}})
		if !c.Metadata().IsOpen() || c.KeyFloor() < floor {
			t.Fatalf("%+v; keys from %d on are given out, and the store refuses those below %d", c.Metadata(), c.KeyFloor(), floor)
		}
	}
	wantClosedThenOpen(500, 0)

	late := taken(9, 1, 9000) // a volume of the store turns up in a takeover
	late.Entry.Spec.Collection = volume.ReservedCollection(storeA)
	c, _ = apply(t, c, takeOver(late))
	wantClosedThenOpen(9000, 1<<50)
}

// Rule R26. The metadata is recovered first, and its floor raises the ceiling of the new cluster.
func TestAClusterBeginsWithATakeoverAlsoAfterItsMetadataWasRecovered(t *testing.T) {
	t.Parallel()
	open := catalog.MetadataChange{Step: catalog.OpenMetadata, Store: storeA, Founding: 7, Spared: 1, Floor: 4000}
	before := applyAll(t, metadataStep(catalog.RecoverMetadata, storeA, 7), catalog.Command{Metadata: &open})
	c, _ := apply(t, before, takeOver(taken(9, 1, 5000)))
	if e, _ := c.Volume(9); !c.Inherited().BeganWithTakeover() || e.Adopted() || e.State != volume.StateOpen || c.KeyFloor() < before.Ceiling() {
		t.Errorf("%+v; %+v; keys from %d on are given out", c.Inherited(), e, c.KeyFloor())
	}
}

func TestEncryptionKeyOutlivesTheMetadata(t *testing.T) {
	t.Parallel()
	encrypt := catalog.Command{Metadata: &catalog.MetadataChange{Step: catalog.EncryptMetadata, EncryptionKey: "k"}}
	c := applyAll(t, metadataStep(catalog.FoundMetadata, storeA, 1), encrypt, metadataStep(catalog.AbandonMetadata, storeA, 2), metadataStep(catalog.FoundMetadata, storeB, 3))
	read, err := catalog.Read(strings.NewReader(write(c)))
	if err != nil || read.EncryptionKey() != "k" || read.Version() != 4 {
		t.Errorf("the snapshot %s: %v", write(c), err)
	}
}
