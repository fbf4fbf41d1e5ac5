package operator

import (
	"fmt"
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/volume"
)

func TestEachStepOfAdviceHasItsLine(t *testing.T) {
	for want, p := range map[string]cluster.ViewProblem{
		"":                                 {},
		"→ add a disk\n":                   {First: "add a disk"},
		"→ look; then:\n→ on h: weedd x\n": {First: "look", On: "h", Command: "weedd x"},
		"→ 1. restore\n→ 2. salvage; then:\n→ weedd x\n": {First: "restore" + cluster.Then + "salvage", Command: "weedd x"},
	} {
		if got := strings.ReplaceAll(remedyText(p), "         →", "→"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestNamesHaveAColumnOnlyIfANodeHasOne(t *testing.T) {
	for _, name := range []string{"", "store-1"} {
		v := cluster.View{Masters: []cluster.ViewMaster{{Name: name}}, Nodes: []cluster.ViewNode{{Name: name}}}
		var b strings.Builder
		printMasters(&b, v)
		printNodes(&b, v)
		if both := strings.Count(b.String(), " NAME\n") == 2 && strings.Count(b.String(), " store-1\n") == 2; both != (name != "") {
			t.Errorf("with the name %q:%s", name, &b)
		}
	}
}

// threeDisks is the view of a host with the key disks.
func threeDisks() cluster.View {
	v := cluster.View{Leader: cluster.ViewLeader{ID: "n0", Address: "127.0.0.1:9402"}, Disks: &cluster.HostDisks{}, Survives: "any one disk, not this host",
		S3: &cluster.ViewS3{Phase: cluster.NamesOpen, Leader: "n0"}}
	for i, path := range []string{"/mnt/a", "/mnt/b", "/mnt/new\nline"} {
		id, master := cluster.NodeID(fmt.Sprint("n", i)), fmt.Sprint("127.0.0.1:", 9402+4*i)
		v.Disks.Disks = append(v.Disks.Disks, cluster.HostDisk{Path: path, State: cluster.DiskWorking, Node: id, Name: "disk-" + string(id), Master: true})
		v.Masters = append(v.Masters, cluster.ViewMaster{ID: id, Address: master, Voter: true, Alive: true})
		v.S3.Members = append(v.S3.Members, cluster.NamesMember{ID: id, Address: master, S3: "127.0.0.1:9000", Alive: true, Voter: true, Current: true})
		v.Nodes = append(v.Nodes, cluster.ViewNode{ID: id, URL: fmt.Sprint("127.0.0.1:", 9403+4*i), Alive: true, Ready: true,
			Disks: []volume.DiskReport{{Used: 2, FreeB: 1 << 30, AllB: 4 << 30}}})
	}
	return v
}

func TestTheStatusNamesDisksByTheirMountPoints(t *testing.T) {
	alone, amongOthers := threeDisks(), threeDisks()
	alone.Disks.Disks[1].State = cluster.DiskDead
	alone.Drains = []cluster.ViewDrain{{Node: "n0", Done: true}}
	amongOthers.Nodes = append(amongOthers.Nodes, cluster.ViewNode{ID: "other", URL: "10.0.0.2:8080"})
	for text, wanted := range map[string][]string{
		viewText(alone, viewOptions{}): {"disks 2 of 3 work", "survives any one disk, not this host", "S3 127.0.0.1:9000 metadata /mnt/a leads",
			"/mnt/a data, metadata working 2 1.0 GiB of 4.0 GiB", "/mnt/b data, metadata dead - -", `/mnt/new\nline`, "/mnt/a: nothing is left there"},
		viewText(amongOthers, viewOptions{}):      {"leader /mnt/a", "/mnt/b n1 follower", "10.0.0.2:8080 other"},
		knownText(threeDisks(), "localhost:9333"): {"/mnt/b data, metadata working"},
	} {
		for _, want := range wanted {
			if !strings.Contains(strings.Join(strings.Fields(text), " "), want) || strings.Contains(text, ":94") {
				t.Errorf("want %q, and no port of a disk's node:\n%s", want, text)
			}
		}
	}
}

func TestTheStatusLeadsWithWhatItsUserHas(t *testing.T) {
	v := threeDisks()
	v.Survives, v.Oldest = "no dead disk: it has a single copy", cluster.FirstRelease(5)
	v.Space, v.Backup = cluster.ViewSpace{Available: 6 << 30, Usable: 3 << 30, Copies: 2, Even: 6 << 30}, &cluster.ViewBackup{}
	v.Coding.Coded.Bytes, v.Coding.Coded.Disk = 2, 3
	v.S3.Contents = &cluster.S3Contents{Buckets: 2, Objects: 7}
	text := strings.Join(strings.Fields(viewText(v, viewOptions{})), " ")
	rest := text
	for _, next := range []string{"objects 7 in 2 buckets", "usable space 3.0 GiB free, in 2 copies, or about 4.0 GiB once it is in shards", "at risk if a disk dies: it has a single copy",
		"last backup", "metadata", "volumes", "a downgrade is still possible, as far back as release 0.5.0"} {
		_, after, found := strings.Cut(rest, next)
		if !found {
			t.Fatalf("%q does not come next in %s", next, text)
		}
		rest = after
	}
}

func TestAStoreIsNotWholeUntilEachDiskIsInUse(t *testing.T) {
	v := threeDisks()
	v.Summary = &cluster.ViewSummary{}
	if problems := missingForWhole(v); len(problems) > 0 {
		t.Fatal(problems)
	}
	v.Nodes, v.Masters = v.Nodes[1:], v.Masters[:2]
	if text := fmt.Sprint(missingForWhole(v)); strings.Count(text, "is not in use yet") != 2 {
		t.Error(text)
	}
}
