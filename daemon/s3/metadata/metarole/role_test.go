package metarole

import (
	"fmt"
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/consensus"
)

const testStore = "0123456789abcdef"

func catalogAfter(t *testing.T, steps ...catalog.MetadataStep) *catalog.Catalog {
	t.Helper()
	cat, res := catalog.New().Apply(catalog.Command{Found: &catalog.Found{Cluster: "ours"}})
	for _, step := range steps {
		cat, res = cat.Apply(catalog.Command{Metadata: &catalog.MetadataChange{Step: step, Store: testStore, Founding: 1, Founder: "a"}})
		if res.Err != nil {
			t.Fatal(res.Err)
		}
	}
	return cat
}

func TestWhyTheMetadataIsNotServed(t *testing.T) {
	t.Parallel()
	none, open := catalogAfter(t), catalogAfter(t, catalog.FoundMetadata, catalog.OpenMetadata)
	for name, tt := range map[string]struct {
		cat    *catalog.Catalog
		change func(master, server *cluster.Node)
		want   string
	}{
		"an open store is served":          {open, func(m, s *cluster.Node) { m.S3HTTP, s.Version = "", 1 }, "<nil>"},
		"nothing keeps it from beginning":  {none, func(_, _ *cluster.Node) {}, "being created"},
		"a master lacks the section":       {none, func(m, _ *cluster.Node) { m.S3HTTP = "" }, "add it to the configuration of m:9333"},
		"a master is down":                 {none, func(m, _ *cluster.Node) { m.Alive = false }, "start m:9333"},
		"a volume server is old":           {none, func(_, s *cluster.Node) { s.Version = 2 }, "upgrade s:8080"},
		"an old, empty server has left":    {none, func(_, s *cluster.Node) { s.Version, s.Alive = 2, false }, "being created"},
		"a recovery is not on file yet":    {catalogAfter(t, catalog.RecoverMetadata), func(_, _ *cluster.Node) {}, "being recovered"},
		"a master was recovered elsewhere": {open, func(m, _ *cluster.Node) { m.Founding = 1001 }, "newer metadata"},
		"another cluster counts its own":   {open, func(m, _ *cluster.Node) { m.Founding, m.ClusterID = 1001, "theirs" }, "<nil>"},
	} {
		master := cluster.Node{Alive: true, Version: 3, ClusterID: "ours", MasterHTTP: "m:9333", S3HTTP: "m:9000"}
		server := cluster.Node{Alive: true, Version: 3, ClusterID: "ours", VolumeHTTP: "s:8080"}
		tt.change(&master, &server)
		err := whyClosed(tt.cat, func() []cluster.Node { return []cluster.Node{master} }, []cluster.Node{master, server})
		if !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%s: %v, want %q", name, err, tt.want)
		}
	}
}

func TestOnlyDirectoriesInUseAreRecognised(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]bool{
		testStore + "-7": true, testStore + "-7.recovering": true, testStore + "-7.recovered": true, "empty-3": true,
		testStore + "-7.aside-20300301T120000.000": false, testStore + "-7.recovered.aside-20300301T120000.000": false,
		testStore + "-07": false, testStore + "-": false, testStore: false, "lost+found": false, "backup-1": false,
	} {
		if _, ok := parseDir(name); ok != want {
			t.Errorf("%s: %v", name, ok)
		}
	}
}

// A leader that was cut off has a long log, whose end nobody has acknowledged.
func TestTheNewestMetadataIsThatOfTheLatestTerm(t *testing.T) {
	t.Parallel()
	member := func(id string, term, index uint64) report {
		return report{answered: true, Founding: 1, RaftID: id, HasMetadata: true, Logged: consensus.Position{Term: term, Index: index}}
	}
	reports := []report{member("cut off", 2, 90), member("behind", 3, 20), member("newest", 3, 21)}
	if best := mostAdvanced(catalog.Metadata{Founding: 1}, reports); best.RaftID != "newest" {
		t.Errorf("%+v", best)
	}
}
