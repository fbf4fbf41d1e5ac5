package catalog_test

import (
	"errors"
	"strings"
	"testing"

	"weedd/cluster/catalog"
	"weedd/volume"
)

const storeA, storeB = "aaaaaaaaaaaaaaaa", "bbbbbbbbbbbbbbbb"

func namesStep(step catalog.NamesStep, store string, founding uint64) catalog.Command {
	return catalog.Command{Names: &catalog.NamesChange{Step: step, Store: store, Founding: founding, Founder: "n"}}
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
	found, open := namesStep(catalog.FoundNames, storeA, 1), namesStep(catalog.OpenNames, storeA, 1)
	recovery, abandon := namesStep(catalog.RecoverNames, storeA, 2), namesStep(catalog.AbandonNames, storeA, 2)
	again := namesStep(catalog.FoundNames, storeB, 3)
	for name, tt := range map[string]struct {
		before []catalog.Command
		cmd    catalog.Command
		want   error
	}{
		"a store that never opened is replaced":    {[]catalog.Command{found}, again, nil},
		"an open store is not replaced":            {[]catalog.Command{found, open}, again, volume.ErrExists},
		"a recovering store is not replaced":       {[]catalog.Command{found, recovery}, again, volume.ErrExists},
		"a store that was given up is replaced":    {[]catalog.Command{found, open, abandon}, again, nil},
		"a number is used once":                    {[]catalog.Command{found}, namesStep(catalog.FoundNames, storeB, 1), volume.ErrStale},
		"a replaced founding does not open":        {[]catalog.Command{found, again}, open, volume.ErrStale},
		"nothing opens without a founding":         {nil, namesStep(catalog.OpenNames, "", 0), volume.ErrStale},
		"the second of two recoveries is refused":  {[]catalog.Command{found, open, recovery}, recovery, volume.ErrStale},
		"another store is not recovered over it":   {[]catalog.Command{found, open}, namesStep(catalog.RecoverNames, storeB, 2), volume.ErrExists},
		"a lost cluster's store is recovered":      {nil, recovery, nil},
		"only the named store is given up":         {[]catalog.Command{found, open}, namesStep(catalog.AbandonNames, storeB, 2), volume.ErrStale},
		"a recovery opens only once it is on file": {[]catalog.Command{found, open, recovery}, namesStep(catalog.OpenNames, storeA, 2), volume.ErrStale},
		"an unknown step is refused":               {nil, namesStep("split", storeA, 1), volume.ErrBadRequest},
	} {
		before := applyAll(t, tt.before...)
		after, res := before.Apply(tt.cmd)
		if !errors.Is(res.Err, tt.want) || (after.Names() == before.Names()) != (tt.want != nil) {
			t.Errorf("%s: %v; %+v became %+v", name, res.Err, before.Names(), after.Names())
		}
		if read, err := catalog.Read(strings.NewReader(write(after))); err != nil || read.Names() != after.Names() || read.Version() != catalog.NamesVersion {
			t.Errorf("%s: the snapshot of %+v: %v", name, after.Names(), err)
		}
	}
}

// Rule N10.
func TestRecoveredNamesStayClosedUntilTheySpareAllKeys(t *testing.T) {
	t.Parallel()
	c := applyAll(t, catalog.Command{Keys: &catalog.Keys{Count: 500}}, namesStep(catalog.RecoverNames, storeA, 7))
	wantClosedThenOpen := func(above, floor volume.Key) {
		t.Helper()
		if n := c.Names(); n.IsOpen() || n.Spare <= above {
			t.Fatalf("%+v; key %d was given out", n, above)
		}
		c, _ = apply(t, c, catalog.Command{Names: &catalog.NamesChange{Step: catalog.OpenNames, Store: storeA, Founding: 7, Spared: c.Names().Spare, Floor: floor}})
		if !c.Names().IsOpen() || c.KeyFloor() < floor {
			t.Fatalf("%+v; keys from %d on are given out, and the store refuses those below %d", c.Names(), c.KeyFloor(), floor)
		}
	}
	wantClosedThenOpen(500, 0)

	late := taken(9, 1, 9000) // a volume of the store turns up in a takeover
	late.Entry.Spec.Collection = volume.ReservedCollection(storeA)
	c, _ = apply(t, c, takeOver(late))
	wantClosedThenOpen(9000, 1<<50)
}

// Rule R26. The names are recovered first, and their floor raises the ceiling of the new cluster.
func TestAClusterBeginsWithATakeoverAlsoAfterItsNamesWereRecovered(t *testing.T) {
	t.Parallel()
	open := catalog.NamesChange{Step: catalog.OpenNames, Store: storeA, Founding: 7, Spared: 1, Floor: 4000}
	before := applyAll(t, namesStep(catalog.RecoverNames, storeA, 7), catalog.Command{Names: &open})
	c, _ := apply(t, before, takeOver(taken(9, 1, 5000)))
	if e, _ := c.Volume(9); !c.Inherited().BeganWithTakeover() || e.Adopted() || e.State != volume.StateOpen || c.KeyFloor() < before.Ceiling() {
		t.Errorf("%+v; %+v; keys from %d on are given out", c.Inherited(), e, c.KeyFloor())
	}
}

func TestEncryptionKeyOutlivesTheNames(t *testing.T) {
	t.Parallel()
	encrypt := catalog.Command{Names: &catalog.NamesChange{Step: catalog.EncryptNames, EncryptionKey: "k"}}
	c := applyAll(t, namesStep(catalog.FoundNames, storeA, 1), encrypt, namesStep(catalog.AbandonNames, storeA, 2), namesStep(catalog.FoundNames, storeB, 3))
	read, err := catalog.Read(strings.NewReader(write(c)))
	if err != nil || read.EncryptionKey() != "k" || read.Version() != 4 {
		t.Errorf("the snapshot %s: %v", write(c), err)
	}
}
