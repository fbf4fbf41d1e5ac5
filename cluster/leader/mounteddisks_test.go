package leader

import (
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/volume"
)

func TestNoLossIsOfferedWhileAMountedDiskMayHaveTheBytes(t *testing.T) {
	t.Parallel()
	const removal, salvage = "weedd rm 7,0101", "weedd s3 salvage --from /a/weedd-node/volumes"
	further := func(path string, state cluster.DiskState) cluster.HostDisk {
		return cluster.HostDisk{Path: path, State: state}
	}
	member := func(state cluster.DiskState) cluster.HostDisk {
		return cluster.HostDisk{Path: "/a", Node: "a", State: state}
	}
	type disks = []cluster.HostDisk
	for name, c := range map[string]struct {
		disks              disks
		forObjects, forIDs string // the commands
	}{
		"a former disk":       {disks{further("/a", cluster.DiskReplaced)}, salvage, ""},
		"a clone":             {disks{further("/a", cluster.DiskDuplicate)}, salvage, ""},
		"one without a label": {disks{further("/a", cluster.DiskForeign)}, salvage, ""},
		"two former disks, and a stranger": {disks{further("/x", cluster.DiskForeign), further("/a", cluster.DiskReplaced), further("/b c", cluster.DiskReplaced)},
			salvage + " --from '/b c/weedd-node/volumes'", ""},
		"one that cannot be read": {disks{further("/a", cluster.DiskFailing)}, "", ""},
		"a read-only member":      {disks{member(cluster.DiskReadOnly)}, "", ""},
		"a missing member":        {disks{member(cluster.DiskMissing)}, acceptLossCommand, removal},
		"a blank disk":            {disks{member(cluster.DiskWorking), further("/b", cluster.DiskBlank)}, acceptLossCommand, removal},
	} {
		v := &cluster.View{Disks: &cluster.HostDisks{Disks: c.disks}, S3: &cluster.ViewS3{}, Summary: &cluster.ViewSummary{}}
		v.S3.Contents = &cluster.S3Contents{Lost: &cluster.S3Loss{Blobs: 1}}
		problems := append(lostObjectProblems(v), cluster.ViewProblem{Type: string(filesLost), Command: removal})
		problems = (&adviser{view: v, catalog: new(catalog.Catalog)}).withDiskProblems(problems)
		objects, files := problems[len(problems)-2], problems[len(problems)-1]
		if objects.Command != c.forObjects || files.Command != c.forIDs {
			t.Errorf("%s: the commands are %q and %q", name, objects.Command, files.Command)
		}
		namesDisk := strings.Contains(objects.First, "/a ") && strings.Contains(files.First, "/a ")
		if c.forIDs == "" && (!namesDisk || strings.Contains(objects.First, "accept")) {
			t.Errorf("%s: the steps are %q and %q", name, objects.First, files.First)
		}
	}
}

func TestCommandsNameDisksSoThatTheyCanBeTyped(t *testing.T) {
	t.Parallel()
	v := &cluster.View{Disks: &cluster.HostDisks{Disks: []cluster.HostDisk{{Path: "/a", Node: "new", Name: "disk-a", Master: true, State: cluster.DiskWorking}}},
		Masters: []cluster.ViewMaster{{ID: "new", Name: "disk-a", Address: "h:9406"}, {ID: "old", Name: "disk-a", Address: "h:9402"}},
		Nodes:   make([]cluster.ViewNode, 2)}
	v.Nodes[0].ID, v.Nodes[0].Name, v.Nodes[0].URL = "new", "disk-a", "h:9407"
	v.Nodes[1].ID, v.Nodes[1].Name, v.Nodes[1].URL = "old", "disk-a", "h:9403"
	a := adviser{view: v, absent: map[cluster.NodeID]bool{"new": true, "old": true}}
	v.Problems = append(a.nodeProblems(v.Names()), a.masterProblems(0, false)...)
	replaceNodeIDs(v, v.Names().Replacer())
	for i, command := range []string{"weedd drain /a", "weedd drain old", "weedd master remove new", "weedd master remove old"} {
		if what := v.Problems[i].What; !strings.HasSuffix(what, command) {
			t.Errorf("%q does not end with %q", what, command)
		}
	}
	if what := v.Problems[1].What; !strings.HasPrefix(what, "disk old (once at /a) is down") {
		t.Errorf("the former disk is described as %q", what)
	}
}

func TestNobodyIsToldToWaitForADiskThatWasReplaced(t *testing.T) {
	t.Parallel()
	disk := cluster.HostDisk{Path: "/a", Node: "new", Name: "disk-a", State: cluster.DiskWorking}
	v := &cluster.View{Disks: &cluster.HostDisks{Disks: []cluster.HostDisk{disk}}, Nodes: make([]cluster.ViewNode, 2)}
	v.Nodes[0].ID, v.Nodes[0].Name = "new", "disk-a"
	v.Nodes[1].ID, v.Nodes[1].Name = "old", "disk-a"
	a := adviser{view: v}
	for _, n := range v.Nodes {
		_, isExpected := a.expectedBack(n.ID)
		step := a.adviseOnDownServer(cluster.ViewProblem{}, n).First
		if returns := n.ID == "new"; isExpected != returns || strings.Contains(step, "starts it by itself") != returns {
			t.Errorf("the %s disk is expected back: %t, with the advice %q", n.ID, isExpected, step)
		}
	}
}

func TestAProblemGetsAllAdaptationsToDisks(t *testing.T) {
	t.Parallel()
	disk := cluster.HostDisk{Path: "/a", Node: "a", State: cluster.DiskWorking}
	v := &cluster.View{Disks: &cluster.HostDisks{Disks: []cluster.HostDisk{disk}, SurvivesTwo: true}}
	v.Leader.ID = "a"
	problems := []cluster.ViewProblem{{First: "weedd disk replace --force", Command: "weedd recover"}}
	adaptCommandsToDisks(v, problems)
	if p := problems[0]; p.First != "weedd disk replace" || p.Command != "weedd recover --disk /a" {
		t.Errorf("%+v", p)
	}
}

func TestADrainedDiskOfAHostIsNotSentToVolumeDisks(t *testing.T) {
	t.Parallel()
	v := &cluster.View{Disks: &cluster.HostDisks{Disks: []cluster.HostDisk{{Path: "/a", Node: "a"}}}, Drains: []cluster.ViewDrain{{Node: "a"}}}
	p := (&adviser{view: v}).diskProblem("a", "/a", volume.DiskReport{Full: true})
	if !strings.HasSuffix(p.First, "weedd disk remove /a") {
		t.Errorf("the step is %q", p.First)
	}
}
