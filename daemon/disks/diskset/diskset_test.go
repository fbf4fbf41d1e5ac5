package diskset

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
)

// member returns the disk with a number, at the path of that number, and on a device of its own.
func member(number int, label *Roster) Sight {
	s := blank(number)
	s.Node, s.Roster, s.IsUsed = volume.NodeID(strings.Repeat(fmt.Sprint(number), 16)), label, label != nil
	return s
}

func blank(number int) Sight {
	return Sight{Path: fmt.Sprint("/", number), Place: Place{Devices: []string{fmt.Sprint("sd", number)}}}
}

func at(path string, s Sight) Sight { s.Path = path; return s }

func dead(number int) Sight { return Sight{Path: blank(number).Path, Trouble: cluster.DiskDead} }

func fourDisks() *Roster {
	return NewRoster([]Sight{member(1, nil), member(2, nil), member(3, nil), member(4, nil)})
}

// describe lists each disk as the first digit of its node, its path and its state.
func describe(disks []cluster.HostDisk) string {
	var words []string
	for _, d := range disks {
		words = append(words, fmt.Sprintf("%.1s%s:%s", d.Node, d.Path, d.State))
	}
	return strings.Join(words, " ")
}

func TestAPathCountsOnlyForWhatIsOnIt(t *testing.T) {
	t.Parallel()
	r, other := fourDisks(), fourDisks().With(member(7, nil)).With(member(8, nil))
	replaced := r.Replacing(member(2, nil).Node, at("/2", member(5, nil)))
	m := func(number int) Sight { return member(number, r) }
	for name, c := range map[string]struct {
		sights []Sight
		want   string
	}{
		"all are there":        {[]Sight{m(1), m(2), m(3), m(4)}, "1/1:working 2/2:working 3/3:working 4/4:working"},
		"an empty mount point": {[]Sight{m(1), blank(2), m(3), m(4)}, "1/1:working 2/2:missing 3/3:working 4/4:working"},
		"a dead disk":          {[]Sight{m(1), m(2), dead(3), m(4), blank(5)}, "1/1:working 2/2:working 3/3:dead 4/4:working /5:blank"},
		"swapped":              {[]Sight{at("/1", m(4)), m(2), m(3), at("/4", m(1))}, "1/4:working 2/2:working 3/3:working 4/1:working"},
		"swapped, and one is missing": {
			[]Sight{at("/1", m(4)), m(2), m(3), blank(4)}, "1/4:missing 2/2:working 3/3:working 4/1:working"},
		"another machine, with one dead": {
			[]Sight{at("/6", m(3)), blank(5), dead(7), at("/8", m(1)), at("/9", m(2))}, "1/8:working 2/9:working 3/6:working 4/7:dead /5:blank"},
		"a path was dropped": {[]Sight{m(1), m(2), m(3)}, "1/1:working 2/2:working 3/3:working 4/4:missing"},
		"a damaged label":    {[]Sight{member(1, nil), m(2), m(3), m(4)}, "1/1:working 2/2:working 3/3:working 4/4:working"},
		"mounted twice":      {[]Sight{at("/0", m(1)), m(1), m(2), m(3), m(4)}, "1/1:working 2/2:working 3/3:working 4/4:working /0:duplicate"},
		"a disk of a store with more changes": {
			[]Sight{member(8, other), m(1), m(2), m(3), m(4)}, "1/1:working 2/2:working 3/3:working 4/4:working /8:foreign"},
		"a replaced disk is back": {
			[]Sight{at("/0", m(2)), m(1), at("/2", member(5, replaced)), m(3), m(4)}, "1/1:working 5/2:working 3/3:working 4/4:working /0:replaced"},
		"it is back with a damaged label": {
			[]Sight{{Path: "/0", Node: m(2).Node, IsUsed: true}, m(1), at("/2", member(5, replaced)), m(3), m(4)}, "1/1:working 5/2:working 3/3:working 4/4:working /0:replaced"},
		"an unknown disk has a damaged label": {
			[]Sight{{Path: "/0", Node: m(9).Node, IsUsed: true}, m(1), m(2), m(3), m(4)}, "1/1:working 2/2:working 3/3:working 4/4:working /0:foreign"},
		"a disk has lost its id": {
			[]Sight{{Path: "/1", Roster: r, IsUsed: true}, m(2), m(3), m(4)}, "1/1:failing 2/2:working 3/3:working 4/4:working"},
		"a replaced disk is in place of its successor": {
			[]Sight{m(1), m(2), member(3, replaced), m(4)}, "1/1:working 5/5:missing 3/3:working 4/4:working /2:replaced"},
		"another machine, where a disk has the path of the dead one": {
			[]Sight{m(1), at("/2", m(3)), at("/3", m(4))}, "1/1:working 2/4:missing 3/2:working 4/3:working"},
		"the same with two dead ones": {[]Sight{at("/1", m(3)), at("/2", m(4))}, "1/3:missing 2/4:missing 3/1:working 4/2:working"},
		"a change that one disk got before a crash, and another that the rest got": {
			[]Sight{member(1, r.With(member(6, nil))), at("/2", member(5, replaced)), member(3, replaced), member(4, replaced)},
			"1/1:working 5/2:working 3/3:working 4/4:working"},
	} {
		roster, disks := Judge(nil, c.sights)
		if got := describe(disks); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
		if again, _ := Judge(roster, c.sights); !again.Equal(roster) {
			t.Errorf("%s: a second look changes the roster from %+v to %+v", name, roster, again)
		}
	}
}

func TestAnOldCloneIsUsedOnlyWithoutItsOriginalAndIsKnownThen(t *testing.T) {
	t.Parallel()
	labelled := func(r *Roster) []Sight { return []Sight{member(1, r), member(2, r), member(3, r), member(4, r)} }
	early := fourDisks()
	stamped := early.clone()
	stamped.Stamp++
	if _, disks := Judge(nil, append(labelled(stamped)[1:], member(1, early))); disks[0].OldClone {
		t.Error("a disk that has only missed a start counts as a clone")
	}
	late, _ := Judge(nil, labelled(stamped))
	clone, others := member(1, early), labelled(late)[1:]
	if _, disks := Judge(nil, append([]Sight{clone}, others...)); !disks[0].OldClone || disks[0].State != cluster.DiskWorking {
		t.Errorf("without the original: %+v", disks[0])
	}
	_, disks := Judge(nil, append([]Sight{clone, at("/5", member(1, late))}, others...))
	if got := describe(disks); got != "1/5:working 2/2:working 3/3:working 4/4:working /1:duplicate" || disks[0].OldClone {
		t.Errorf("beside the original: %s", got)
	}
}

func TestTheDisksOfAnEarlierStoreDoNotTakeOverTheHost(t *testing.T) {
	t.Parallel()
	own := NewRoster([]Sight{member(1, nil), member(2, nil), member(3, nil)})
	earlier := NewRoster([]Sight{at("/1", member(5, nil)), at("/2", member(6, nil)), at("/3", member(7, nil)), at("/4", member(8, nil))})
	ownDisks := []Sight{member(1, own), member(2, own), member(3, own)}
	others := []Sight{member(5, earlier), member(6, earlier), member(7, earlier), member(8, earlier)}
	for name, c := range map[string]struct {
		known  *Roster
		sights []Sight
	}{
		"at a start":                      {nil, slices.Concat(others, ownDisks)},
		"while it runs, with a dead disk": {own, slices.Concat(others, ownDisks[:2], []Sight{at("/4", member(8, earlier)), dead(3)})},
		"one of them has responded first": {earlier, slices.Concat(others[:1], ownDisks)},
	} {
		if got, disks := Judge(c.known, c.sights); got.Set != own.Set {
			t.Errorf("%s: %s", name, describe(disks))
		}
	}
}

func TestRolesNamesAndPortsFollowTheDiskInAnyOrder(t *testing.T) {
	t.Parallel()
	host, r := config.Default(), fourDisks()
	host.Address = "127.0.0.1"
	for seed := range uint64(50) {
		var sights []Sight
		for place, disk := range rand.New(rand.NewPCG(seed, 0)).Perm(4) {
			sights = append(sights, at(blank(place+1).Path, member(disk+1, r)))
		}
		now, _ := Judge(nil, sights)
		for _, s := range sights {
			was, _ := r.Member(s.Node)
			is, _ := now.Member(s.Node)
			before, after := r.NodeConfig(host, was), now.NodeConfig(host, is)
			if after.Data != NodeDir(s.Path) || after.Roles != before.Roles || after.Name != before.Name || after.Internal != before.Internal {
				t.Fatalf("seed %d: %s was %+v, and is %+v", seed, s.Node, was, is)
			}
			if err := after.Validate(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestOnlyABlankDiskOfItsOwnIsTaken(t *testing.T) {
	t.Parallel()
	others := []Sight{blank(1), blank(2), {Path: "/3", Trouble: cluster.DiskDead}}
	with := func(change func(*Sight)) Sight { s := blank(4); change(&s); return s }
	for _, c := range []struct {
		sight        Sight
		want         string
		allowsATrial bool
	}{
		{blank(4), "", true},
		{member(4, nil), "", true}, // a claim that was interrupted
		{with(func(s *Sight) { s.Place.IsSystem = true }), "the system's disk", true},
		{with(func(s *Sight) { s.Place.Devices = []string{"sd9", "sd2"} }), "same device as /2", true},
		{with(func(s *Sight) { s.Place.Depth = 2 }), "no disk mounted", true},
		{with(func(s *Sight) { s.Place.IsRemote = true }), "remote storage", false},
		{with(func(s *Sight) { s.IsUsed = true }), "is not blank", false},
		{with(func(s *Sight) { s.Other = "has the files of MinIO" }), "MinIO", false},
		{with(func(s *Sight) { s.Trouble = cluster.DiskReadOnly }), "read-only", false},
	} {
		if err := CheckBlank(c.sight, others, false); (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: %v, want %q", c.sight, err, c.want)
		}
		if err := CheckBlank(c.sight, others, true); (err == nil) != c.allowsATrial {
			t.Errorf("%+v, in a trial: %v", c.sight, err)
		}
	}
}

func TestChangesOfTheRoster(t *testing.T) {
	t.Parallel()
	r := fourDisks()
	three := r.Without(member(4, nil).Node, "")
	all := []Sight{member(1, r), member(2, r), member(3, r), member(4, r), blank(5)}
	without := func(numbers ...int) []Sight {
		sights := slices.Clone(all)
		for _, n := range numbers {
			sights[n-1] = blank(n)
		}
		return sights
	}
	for _, c := range []struct {
		change Change
		sights []Sight
		want   string // the nodes, with m for a master, or a part of the refusal
	}{
		{Change{Kind: Add, New: "/5"}, all, "1m 2m 3m 4 9"},
		{Change{Kind: Add, New: "/4"}, all, "part of the store already"},
		{Change{Kind: Add, New: "/6"}, all, "not among the configured"},
		{Change{Kind: Add, New: "/5"}, without(2), "weedd disk replace /5"},
		{Change{Kind: Add, New: "/5", Force: true}, without(2), "1m 2m 3m 4 9"},
		{Change{Kind: Replace, New: "/2"}, without(2), "1m 9m 3m 4"},
		{Change{Kind: Replace, New: "/5"}, without(4), "1m 2m 3m 9"},
		{Change{Kind: Replace, New: "/5"}, all, "weedd disk add /5"},
		{Change{Kind: Replace, New: "/5", Old: "/1"}, all, "/1 works"},
		{Change{Kind: Replace, New: "/1"}, without(2), "name the path of the new"},
		{Change{Kind: Replace, New: "/2"}, without(2, 4), "/4 is missing too"},
		{Change{Kind: Replace, New: "/5"}, without(2, 4), "name one with --old"},
		{Change{Kind: Replace, New: "/4", Force: true}, without(2, 4), "1m 2m 3m 9"},
		{Change{Kind: Remove, Old: "/4"}, all, "1m 2m 3m"},
		{Change{Kind: Remove, Old: "/2"}, without(2), "1m 3m 4m"},
		{Change{Kind: Remove, Old: "/2"}, without(4), "/4 is missing too"},
		{Change{Kind: Remove, Old: "/2", Force: true}, without(4), "no other disk can take over"},
		{Change{Kind: Remove, Old: "/2", Force: true}, without(1), "the store would stop"},
		{Change{Kind: Remove, Old: "/2", Force: true}, without(1, 2), "1m 3m 4m"},
		{Change{Kind: Remove, Old: "/5"}, all, "no disk of the store"},
		{Change{Kind: Remove, Old: "/1"}, []Sight{member(1, three), member(2, three), member(3, three)}, "needs 3 disks"},
	} {
		roster, disks := Judge(nil, c.sights)
		plan, err := c.change.Plan(cluster.HostDisks{Disks: disks}, c.sights)
		if err != nil {
			if !strings.Contains(err.Error(), c.want) {
				t.Errorf("%+v: %v, want %q", c.change, err, c.want)
			}
			continue
		}
		plan.Blank.Node = member(9, nil).Node
		next := plan.Apply(roster)
		var words []string
		for _, m := range next.Disks {
			words = append(words, string(m.Node[:1])+map[bool]string{true: "m"}[m.Master])
		}
		if got := strings.Join(words, " "); got != c.want || next.Generation <= roster.Generation {
			t.Errorf("%+v: %s in generation %d, want %s", c.change, got, next.Generation, c.want)
		}
	}
}

func TestAReplacementInheritsTheNameAndNotThePorts(t *testing.T) {
	t.Parallel()
	r := fourDisks()
	old := r.Disks[1]
	heir := r.Replacing(old.Node, member(5, nil)).Disks[1]
	if heir.Name != old.Name || slices.ContainsFunc(r.Disks, func(m Member) bool { return m.Slot == heir.Slot }) {
		t.Errorf("%+v replaces %+v", heir, old)
	}
	if next := r.Replacing(old.Node, member(5, nil)).With(member(6, nil)).Disks[4]; next.Slot == old.Slot {
		t.Error("the next disk gets the ports that the old one's process may still have")
	}
}

var threePaths = []string{"/1", "/2", "/3"}

func mounted(t *testing.T) *faultfs.FS {
	disks := faultfs.New(1)
	for _, path := range threePaths {
		if err := disks.MkdirAll(path); err != nil {
			t.Fatal(err)
		}
	}
	return disks
}

func lookAtAll(t *testing.T, disks vfs.FS) (sights []Sight) {
	for _, path := range threePaths {
		s, err := Look(disks, path)
		if err != nil {
			t.Fatal(err)
		}
		sights = append(sights, s)
	}
	return sights
}

// begin does what the first start does, as far as it can.
func begin(t *testing.T, disks vfs.FS) (err error) {
	for _, path := range threePaths {
		if err := Claim(disks, path); err != nil {
			return err
		}
	}
	sights := lookAtAll(t, disks)
	if i := slices.IndexFunc(sights, func(s Sight) bool { return s.Trouble != "" }); i >= 0 {
		return fmt.Errorf("%+v", sights[i])
	}
	r := NewRoster(sights)
	for _, path := range threePaths {
		if err := WriteLabel(disks, path, r); err != nil {
			return err
		}
	}
	return nil
}

func TestAPowerCutLeavesTheDisksBlankOrAWholeStore(t *testing.T) {
	t.Parallel()
	for cutAt, isOver := 0, false; !isOver; cutAt++ {
		for seed := range uint64(4) {
			disks, operations := mounted(t), 0
			disks.SetFault(func(faultfs.Op) error {
				operations++
				if operations > cutAt {
					return syscall.EIO
				}
				return nil
			})
			isOver = begin(t, disks) == nil
			sights := lookAtAll(t, disks.Crash(seed))
			roster, found := Judge(nil, sights)
			if causes := CheckNewStore(config.Config{}, sights); roster == nil && (isOver || len(causes) > 0) {
				t.Fatalf("a cut at operation %d leaves no store, and %q", cutAt, causes)
			}
			if slices.ContainsFunc(found, func(d cluster.HostDisk) bool { return d.State != cluster.DiskWorking }) {
				t.Fatalf("a cut at operation %d leaves %s", cutAt, describe(found))
			}
		}
	}
}

func TestNoDamageToALabelChangesTheRoster(t *testing.T) {
	t.Parallel()
	disks := mounted(t)
	if err := begin(t, disks); err != nil {
		t.Fatal(err)
	}
	want, _ := Judge(nil, lookAtAll(t, disks))
	path := NodeDir("/1") + "/" + labelFile
	label := slices.Clone(disks.Files()[path])
	for i := range label {
		damaged := slices.Clone(label)
		damaged[i] ^= 2
		if err := vfs.Replace(disks, path, damaged); err != nil {
			t.Fatal(err)
		}
		sights := lookAtAll(t, disks)
		if got, _ := Judge(nil, sights); !got.Equal(want) || !sights[0].IsUsed || !cmp.Or(sights[0].Roster, want).Equal(want) {
			t.Fatalf("with byte %d damaged, the disk is %+v, and the roster %+v", i, sights[0], got)
		}
	}
}

func TestALookNamesTheTroubleAndChangesNothing(t *testing.T) {
	t.Parallel()
	for want, spoil := range map[cluster.DiskState]func(*faultfs.FS){
		"":                   func(*faultfs.FS) {},
		cluster.DiskReadOnly: func(disks *faultfs.FS) { disks.SetReadOnly("/1") },
		cluster.DiskDead:     func(disks *faultfs.FS) { disks.SetFault(func(faultfs.Op) error { return syscall.EIO }) },
		cluster.DiskFailing:  func(disks *faultfs.FS) { disks.SetFault(func(faultfs.Op) error { return syscall.EACCES }) },
	} {
		disks := mounted(t)
		if err := begin(t, disks); err != nil {
			t.Fatal(err)
		}
		before := fmt.Sprint(disks.Files())
		spoil(disks)
		if s := lookAtAll(t, disks)[0]; s.Trouble != want || fmt.Sprint(disks.Files()) != before {
			t.Errorf("%+v, want %q", s, want)
		}
	}
	disks := mounted(t)
	disks.SetFault(func(faultfs.Op) error { return syscall.EMFILE })
	if _, err := Look(disks, "/1"); err == nil {
		t.Error("a lack of descriptors is blamed on the disk")
	}
}

func TestAFormerDiskThatIsMountedReadOnlyCountsAsReplaced(t *testing.T) {
	t.Parallel()
	roster := fourDisks()
	former := member(5, roster)
	former.Trouble = cluster.DiskReadOnly
	if state, _ := roster.stateOfNonMember(former); state != cluster.DiskReplaced {
		t.Errorf("it is %s", state)
	}
}
