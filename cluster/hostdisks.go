package cluster

import (
	"fmt"
	"slices"
	"strings"

	"weedd/volume"
)

// What a host needs to survive the loss of any two disks.
const (
	DisksToSurviveTwo                  = 6
	ThreeDisks        volume.Placement = 2 // the replication 002
	SurviveTwoVersion                  = 6 // of the protocol
	hostDisksVersion                   = 5
)

// MastersToSurvive returns how many masters keep a majority without so many.
func MastersToSurvive(losses int) int { return 2*losses + 1 }

// HostDisks describes a host that runs one node for each of its disks.
type HostDisks struct {
	Set   string     `json:"set"`             // the id that the labels of its disks share
	Trial bool       `json:"trial,omitempty"` // its paths may share a device
	Disks []HostDisk `json:"disks"`           // first the store's own, then whatever else is at the configured paths

	// SurvivesTwo says that the host is set up to survive the loss of any two disks. View.Survives says whether it does now.
	SurvivesTwo bool `json:"survives_two,omitempty"`
	// Widest is on how many disks the shards of some volume must lie. Only a leader sets it.
	Widest int `json:"widest,omitempty"`
	// Converting is the single node that the host ran before it got one for each disk. Until it is "", a dead disk can lose data.
	Converting NodeID `json:"converting,omitempty"`
	// AcceptsOneCopy says that master.require_two_copies is off. Only a master on that host sets it.
	AcceptsOneCopy bool `json:"accepts_one_copy,omitempty"`
	// Ignored has a sentence for each setting of the host that has no effect.
	Ignored []string `json:"ignored_settings,omitempty"`
	// Former lists what is on the mounted disks that were replaced or removed. A leader's view lists only what the store's disks lack.
	Former []FormerCopy `json:"former_copies,omitempty"`
}

// FormerCopy is a copy of a volume on a disk that was replaced or removed.
type FormerCopy struct {
	Path       string        `json:"path"` // of the disk
	Volume     volume.ID     `json:"volume"`
	Collection string        `json:"collection,omitempty"`
	Copy       volume.CopyID `json:"copy"`
	Generation uint32        `json:"generation"`
	Size       int64         `json:"size"`            // of its log
	Shards     volume.Shards `json:"shards,omitzero"` // zero if it has the whole volume

	Written  int64 `json:"written,omitempty"`  // in seconds since 1970; the copy has all that was written until then
	Outdated bool  `json:"outdated,omitempty"` // the copy may lack later writes to the volume; only a leader sets it
	Unknown  bool  `json:"unknown,omitempty"`  // the masters have lost their record of the volume; only a leader sets it
}

// HostDisk is a disk of the store, or a configured path that has none.
type HostDisk struct {
	Path   string    `json:"path"` // where it is mounted, or is expected
	State  DiskState `json:"state"`
	Why    string    `json:"why,omitempty"`    // the cause of a state other than DiskWorking
	Node   NodeID    `json:"node,omitempty"`   // "" unless the disk belongs to the store
	Name   string    `json:"name,omitempty"`   // of that node; a replacement inherits it
	Master bool      `json:"master,omitempty"` // it has a copy of the cluster's state, and of the metadata of S3
	Shares string    `json:"shares,omitempty"` // the path of another disk of the store on the same device
	Unfit  string    `json:"unfit,omitempty"`  // what keeps a blank or returning disk from being taken at the path, as when nothing is mounted there

	// BlankMaster says that its master runs without raft state, and so has no vote until a leader gives it one.
	BlankMaster bool `json:"blank_master,omitempty"`
	// DeviceUnknown says that the kernel does not tell which device it is on, so it may share one unnoticed.
	DeviceUnknown bool `json:"device_unknown,omitempty"`

	Duplicates string `json:"duplicates,omitempty"` // of a DiskDuplicate: the path at which the disk with its id is in use
	Replaces   NodeID `json:"replaces,omitempty"`   // the node of the disk whose place it has taken
	OldClone   bool   `json:"old_clone,omitempty"`  // it has the id of a disk that is out of use, but older contents
	GivenUp    bool   `json:"given_up,omitempty"`   // weedd recover has given up its master, so its node waits for a leader
	CanReturn  bool   `json:"can_return,omitempty"` // it was replaced, but still has its vote, and may take its place again
	RanApart   bool   `json:"ran_apart,omitempty"`  // it has been in use with other masters than the store's present ones
}

// DiskState says how a HostDisk is.
type DiskState string

// The states of a disk that belongs to the store. A path without one can be missing, dead, read-only or hanging too.
const (
	DiskWorking  DiskState = "working"
	DiskStarting DiskState = "starting"
	DiskFailing  DiskState = "failing" // it responds, but its node cannot use it
	DiskMissing  DiskState = "missing"
	DiskDead     DiskState = "dead"
	DiskReadOnly DiskState = "read-only"
	DiskHanging  DiskState = "hanging"
)

// The states of a path that has no disk of the store.
const (
	DiskBlank     DiskState = "blank"
	DiskReplaced  DiskState = "replaced"  // it was replaced or removed
	DiskForeign   DiskState = "foreign"   // it belongs to another store
	DiskDuplicate DiskState = "duplicate" // it shows a disk that is in use at another path
)

// IsMember reports whether the disk belongs to the store.
func (d HostDisk) IsMember() bool { return d.Node != "" }

// IsFaulty reports whether the disk belongs to the store, and neither works nor is about to.
func (d HostDisk) IsFaulty() bool {
	return d.IsMember() && d.State != DiskWorking && d.State != DiskStarting
}

// IsUnexamined reports whether weedd cannot tell what a further disk has, as when its files belong to another user.
func (d HostDisk) IsUnexamined() bool {
	return !d.IsMember() && (d.State == DiskFailing || d.State == DiskHanging)
}

// VolumesDir returns the directory in which the disk has its volumes.
func (d HostDisk) VolumesDir() string { return d.Path + "/weedd-node/volumes" }

// Fault describes a faulty disk.
func (d HostDisk) Fault() string { return fmt.Sprintf("disk %s is %s: %s", d.Path, d.State, d.Why) }

// FaultProblem reports a faulty disk while no master leads.
func (d HostDisk) FaultProblem() ViewProblem {
	return ViewProblem{
		Type: ProblemDiskOutOfUse, About: d.Path, Severity: SeverityError, What: d.Fault(), First: d.HowToBringBack(),
	}
}

// HowToBringBack says what may make a faulty disk work again. weedd then uses it by itself.
func (d HostDisk) HowToBringBack() string {
	if d.GivenUp {
		return "wait until a master leads"
	}
	switch d.State {
	case DiskMissing:
		return "mount it again"
	case DiskHanging:
		return "remove the cause, which dmesg may show"
	case DiskFailing:
		return "remove that cause"
	}
	return "see the cause with dmesg, unmount it, check it with fsck, and mount it again"
}

// Losses returns how many disks the host is set up to lose at once.
func (h HostDisks) Losses() int {
	if h.SurvivesTwo {
		return 2
	}
	return 1
}

// MetadataCopies returns how many disks of the host have a master, unless other hosts have some.
func (h HostDisks) MetadataCopies() int { return MastersToSurvive(h.Losses()) }

// Fewest returns how many disks must stay in the store.
func (h HostDisks) Fewest() int {
	if h.SurvivesTwo {
		return max(DisksToSurviveTwo, h.Widest)
	}
	return max(h.MetadataCopies(), h.Widest)
}

// Members returns the disks of the store. h may be nil.
func (h *HostDisks) Members() []HostDisk {
	if h == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(h.Disks), func(d HostDisk) bool { return !d.IsMember() })
}

// Faulty returns the disks of the store that are faulty. h may be nil.
func (h *HostDisks) Faulty() []HostDisk {
	return slices.DeleteFunc(h.Members(), func(d HostDisk) bool { return !d.IsFaulty() })
}

// MastersWithState returns the disks in use whose masters may have a vote.
func (h *HostDisks) MastersWithState() []HostDisk {
	return slices.DeleteFunc(h.Members(), func(d HostDisk) bool { return !d.Master || d.IsFaulty() || d.BlankMaster })
}

// Has reports whether the node runs on one of the disks.
func (h HostDisks) Has(node NodeID) bool {
	for _, d := range h.Disks {
		if d.IsMember() && d.Node == node {
			return true
		}
	}
	return node != "" && node == h.Converting
}

// HowToBeginAnew is the advice for a host that has none of its store's disks.
const HowToBeginAnew = "only if all are permanently lost, stop weedd, mount only blank disks, remove any other mount point, start weedd, and restore a backup into the new store"

// ProblemsWithoutLeader says what to do while no master leads, if all masters are on these disks. votes is the number of
// voting masters, and left lists the disks that have such a master and are not faulty.
func (h *HostDisks) ProblemsWithoutLeader(left []HostDisk, votes int) []ViewProblem {
	p := ViewProblem{Severity: SeverityError, What: fmt.Sprintf("no master leads: %d of the %d disks with the metadata %s in use", len(left), votes, volume.Agree(len(left), "is", "are"))}
	const tryReplaced = "if a disk that was replaced can be read, mount it at a free path, and see the status again; otherwise "
	mayReturn := slices.ContainsFunc(h.Faulty(), func(d HostDisk) bool { return d.Master && !d.GivenUp })
	hasData := slices.ContainsFunc(h.Members(), func(d HostDisk) bool { return !d.IsFaulty() && (!d.BlankMaster || d.Replaces == "") })
	givenUp := slices.IndexFunc(h.Disks, func(d HostDisk) bool { return d.GivenUp })
	replaced := slices.IndexFunc(h.Disks, func(d HostDisk) bool { return d.CanReturn })
	unexamined := slices.IndexFunc(h.Disks, HostDisk.IsUnexamined)
	original := slices.IndexFunc(h.Disks, func(d HostDisk) bool { return len(left) > 0 && d.Duplicates == left[0].Path })
	switch {
	case len(left) > votes/2 || slices.ContainsFunc(h.Disks, func(d HostDisk) bool { return d.Master && d.State == DiskStarting }):
		p.What, p.First = "no master leads", "wait a moment for the election; if it does not end, weedd doctor checks the disks"
	case replaced >= 0 && h.Disks[replaced].Unfit != "":
		p.First = h.Disks[replaced].Path + " was replaced, but has the metadata" + Then + h.Disks[replaced].Unfit + Then + "see the status again"
	case replaced >= 0:
		p.First = h.Disks[replaced].Path + " was replaced, but has the metadata; put it back, or unmount it to go on without it"
		p.Command = "weedd disk replace --undo " + volume.ShellQuote(h.Disks[replaced].Path)
		p.Remedy = &Remedy{Kind: ReturnDisk, Paths: []string{h.Disks[replaced].Path}}
	case unexamined >= 0:
		p.First = h.Disks[unexamined].Fault() + "; it may have the metadata, so remove that cause or unmount it, and see the status again"
	case len(left) > 0 && left[0].OldClone && original >= 0:
		p.First = fmt.Sprintf("%s is an old clone, so put its original into use: stop weedd, unmount the clone, start weedd with the disk at %s, and see the status again",
			left[0].Path, h.Disks[original].Path)
	case len(left) > 0 && mayReturn:
		lacking := "one"
		if len(left) < votes/2 {
			lacking = "two"
		}
		p.First = "bring back " + lacking + " of the others, and nothing else is needed; only if they are permanently lost, stop weedd (see weedd recover --help)"
		p = p.withRecoveryOn(left[0])
	case len(left) > 0:
		p.First = tryReplaced + "stop weedd (see weedd recover --help); waiting does not help, because a new disk gets its vote only from a leader"
		p = p.withRecoveryOn(left[0])
	case givenUp >= 0:
		p.First = "bring back the disk with which weedd recover has continued; only if it is permanently lost, stop weedd, and go back to the metadata from before that recovery; " +
			"if another mounted disk has newer metadata, the command names that"
		p.Command = "weedd recover --disk " + volume.ShellQuote(h.Disks[givenUp].Path)
	case mayReturn && !hasData:
		p.First = "bring them back, and nothing else is needed; " + HowToBeginAnew
	case mayReturn:
		p.First = "bring them back, and nothing else is needed; only if all are permanently lost, mount blank disks in their places, and run weedd disk replace --force for each"
	default:
		p.First, p.Command = tryReplaced+"make sure that you want to go on without the buckets and objects of S3, which only a backup has now", "weedd takeover --without "+volume.ShellQuote(strings.Join(h.masterPaths(), ","))
		p.Remedy = &Remedy{Kind: TakeOverVolumes, Paths: h.masterPaths()}
	}
	if p.Command != "" && len(left) > 0 && left[0].OldClone {
		p = p.WithFirst(left[0].Path + " is an old clone, and lacks the latest metadata; if its original can be read, mount that at a free path, and see the status again" + Then + p.First)
	}
	return append(h.FaultProblems(), p)
}

// withRecoveryOn advises to go on with the master on the disk d alone.
func (p ViewProblem) withRecoveryOn(d HostDisk) ViewProblem {
	p.Command = "weedd recover --disk " + volume.ShellQuote(d.Path)
	return p.WithRemedy(Remedy{Kind: RecoverMasters, On: d.Node, Paths: []string{d.Path}})
}

// masterPaths returns the paths of the disks with a master.
func (h *HostDisks) masterPaths() (paths []string) {
	for _, d := range h.Disks {
		if d.Master {
			paths = append(paths, d.Path)
		}
	}
	return paths
}

// FaultProblems reports the faulty disks while no leader can say whether the others have all their data.
func (h *HostDisks) FaultProblems() (problems []ViewProblem) {
	for _, d := range h.Faulty() {
		problems = append(problems, d.FaultProblem())
	}
	return problems
}

// NeededVersion returns the first protocol version whose releases can open these disks; 0 if h is nil.
func (h *HostDisks) NeededVersion() uint8 {
	switch {
	case h == nil:
		return 0
	case h.SurvivesTwo:
		return SurviveTwoVersion
	}
	return hostDisksVersion
}
