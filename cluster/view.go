package cluster

import (
	"fmt"
	"strings"
	"time"

	"weedd/volume"
)

// View is what a master knows about the whole cluster. GET /cluster/view returns it as
// JSON, and `weedd status` prints it. Decisions (the entries of volumes) come from the
// catalog; everything else is observation and may be some seconds old. Lists are sorted:
// masters by address, nodes by id, volumes by number, problems by severity, errors first.
type View struct {
	ClusterID   string        `json:"cluster_id"`
	Leader      ViewLeader    `json:"leader"`         // zero while nobody leads
	Term        uint64        `json:"term,omitempty"` // raft's, 0 when unknown
	Masters     []ViewMaster  `json:"masters"`
	Nodes       []ViewNode    `json:"nodes"`
	Volumes     []ViewVolume  `json:"volumes"`
	Foreign     []ViewForeign `json:"foreign,omitempty"`
	Problems    []ViewProblem `json:"problems"`
	Repair      ViewWork      `json:"repair"`
	RepairWaits ViewWait      `json:"repair_waits,omitzero"`
	Balance     ViewBalance   `json:"balance"`
	Drains      []ViewDrain   `json:"drains,omitempty"`
	Coding      ViewCoding    `json:"coding"`
	Space       ViewSpace     `json:"space,omitzero"`
	// LeftOvers must be removed before the directories are given back to SeaweedFS.
	LeftOvers []ViewLeftOver `json:"left_overs,omitempty"`
	// Adopting lists SeaweedFS's volumes whose adoption has yet to begin.
	Adopting []volume.ID `json:"adopting,omitempty"`
	// Oldest is the oldest release that can still run the cluster. It never goes back. Zero
	// if the leader is of a release that does not report it.
	Oldest Release `json:"oldest_release,omitzero"`
	// Backup is nil if the leader is of a release that does not report it.
	Backup *ViewBackup `json:"backup,omitempty"`
	// S3 is nil while no master has the section [s3] and there is no store.
	S3 *ViewS3 `json:"s3,omitempty"`
	// OutOfReach gives one reason why some stored data of S3 cannot be searched now; "" if all can.
	OutOfReach string `json:"s3_out_of_reach,omitempty"`
	// Floating is empty unless a master that is up has master.floating_address.
	Floating []ViewFloating `json:"floating_addresses,omitempty"`
	// Survives says in words which loss a cluster on one host survives. It is "" if there are several hosts.
	Survives string `json:"survives,omitempty"`
	// HostsSurvive says the same of hosts, where Survives is empty.
	HostsSurvive string `json:"hosts_survive,omitempty"`
	// Disks is nil unless a host with the key disks is up. Such a host joins no cluster, so there is at most one.
	Disks *HostDisks `json:"host_disks,omitempty"`
	// UnknownSeconds says for how long Health has begun with NotKnownYet under this leader.
	UnknownSeconds int64 `json:"unknown_seconds,omitempty"`
	// Summary is nil if Volumes and Foreign are complete. Otherwise they have what a ViewQuery
	// has selected.
	Summary *ViewSummary `json:"summary,omitempty"`
}

// ViewLeftOver is a copy in a data directory that no longer belongs to its volume. weedd
// does not serve it. A SeaweedFS started there would take it for a replica and show files
// deleted or overwritten since.
type ViewLeftOver struct {
	Volume volume.ID `json:"volume"`
	Node   NodeID    `json:"node"`
	Path   string    `json:"path"`
	Why    string    `json:"why"`            // why it is there, and what happens to it
	Ours   bool      `json:"ours,omitempty"` // a copy that weedd made, which is dropped automatically
}

// ViewWork is the copying that remains to be done.
type ViewWork struct {
	Copies  int    `json:"copies"`          // copies that are missing, catching up, or to be replaced
	Bytes   int64  `json:"bytes"`           // yet to be copied
	Rate    int64  `json:"rate"`            // recent bytes per second, 0 while unknown
	Seconds int64  `json:"seconds_left"`    // at that rate, or UnknownSeconds
	Waits   string `json:"waits,omitempty"` // what a repair waits for, if it cannot end by itself
}

// ViewSpace sums up the disks that work, and are not drained.
type ViewSpace struct {
	Available int64 `json:"available"` // bytes that copies and shards can take beside the reserves
	Freeable  int64 `json:"freeable"`  // the part of these that compactions free when it is needed
	Usable    int64 `json:"usable"`    // bytes of new data that fit into them
	Copies    int   `json:"copies"`    // in which that data is kept: by the replication of S3, or the default one once files are stored by id
	Even      int64 `json:"even"`      // the part of Available that shards can take, which need as much room on each of several nodes
	// DataShards and ParityShards are set if new data goes into such shards by itself. Usable counts with that.
	DataShards   int `json:"data_shards,omitempty"`
	ParityShards int `json:"parity_shards,omitempty"`
	// Trash is the part that the trash of S3 has in this space.
	Trash TrashSpace `json:"trash,omitzero"`
}

// OnDisks returns how much of the disks so many bytes of new data take in the end.
func (s ViewSpace) OnDisks(bytes int64) int64 {
	if s.DataShards > 0 {
		return bytes / int64(s.DataShards) * int64(s.DataShards+s.ParityShards)
	}
	return bytes * int64(s.Copies)
}

// UnknownSeconds is the ViewWork.Seconds of work whose rate is not known yet.
const UnknownSeconds = -1

// ViewWait is the repair that has not begun, because nodes that are down may come back within
// master.repair_after.
type ViewWait struct {
	Copies  int   `json:"copies"`       // on those nodes
	Seconds int64 `json:"seconds_left"` // until the first of them count as lost
}

// ViewBalance shows how evenly the disks are filled, and which copies move to even them
// out.
type ViewBalance struct {
	Spread []ViewSpread `json:"spread,omitempty"` // by disk type
	Moves  []ViewMove   `json:"moves,omitempty"`  // first those under way, then the planned ones in order
	More   int          `json:"more,omitempty"`   // how many more moves there are than Moves lists
	Work   ViewWork     `json:"work"`             // of all moves
	Rests  string       `json:"rests,omitempty"`  // why no planned move starts now; "" if moves do start
}

// ViewSpread shows how evenly the disks of one type are filled.
type ViewSpread struct {
	Disk  volume.DiskType `json:"disk,omitempty"`
	Nodes ViewRange       `json:"nodes"` // each with all of its disks of the type
	Disks ViewRange       `json:"disks"` // each alone
}

// ViewRange names the emptiest and the fullest node or disk.
type ViewRange struct {
	Least ViewFullness `json:"least"`
	Most  ViewFullness `json:"most"`
}

// ViewFullness is the used share of the space available for volumes: 0 is empty, 1 is full. A
// moving copy counts at its destination. Space used by other files is not counted as
// available.
type ViewFullness struct {
	Node NodeID  `json:"node"`
	Dir  string  `json:"dir,omitempty"` // "" for all of the node
	Full float64 `json:"full"`
}

// ViewMove is a copy that is moving, or should move, to another disk.
type ViewMove struct {
	Volume   volume.ID `json:"volume"`
	From     NodeID    `json:"from"`
	FromDir  string    `json:"from_dir,omitempty"`
	To       NodeID    `json:"to"`                  // From for a move within a node
	ToDir    string    `json:"to_dir,omitempty"`    // where the node will put it, as far as known
	Bytes    int64     `json:"bytes"`               // yet to be copied
	Relief   bool      `json:"relief,omitempty"`    // its disk is nearly full, so only repairs come before this move
	UnderWay bool      `json:"under_way,omitempty"` // the copy is being made
	Reason   string    `json:"reason,omitempty"`    // a sentence without its subject; "" if it is under way
}

// ViewDrain is the progress of draining a node, or one of its directories. The drain is
// done when nothing is left there. It keeps new copies away until it is undone.
type ViewDrain struct {
	Node      NodeID    `json:"node"`
	Dir       string    `json:"dir,omitempty"`    // "" for all of the node
	Work      ViewWork  `json:"work"`             // copies there that entries still name, and their bytes
	Dropping  int       `json:"dropping"`         // copies that have left their volumes but whose files are still there
	Foreign   int       `json:"foreign"`          // SeaweedFS's volumes there, which are not moved
	Stuck     int       `json:"stuck"`            // how many of Work.Copies cannot be moved now, for lack of a source or a destination
	Why       string    `json:"why,omitempty"`    // of the first of those
	Volume    volume.ID `json:"volume,omitempty"` // the volume that Why is about
	Done      bool      `json:"done"`
	Shortfall int64     `json:"shortfall,omitempty"` // bytes of Work for which the other disks have no room; only when the drain begins
}

// ViewCoding compares volumes kept as copies with volumes kept in shards, and lists those
// being converted. It may be some seconds old.
type ViewCoding struct {
	Plain   ViewKept    `json:"plain"`
	Coded   ViewKept    `json:"coded"`
	Into    []volume.ID `json:"into,omitempty"`    // volumes whose shards are being made
	Out     []volume.ID `json:"out,omitempty"`     // volumes that are being turned back into copies
	Waiting int         `json:"waiting,omitempty"` // volumes that an operator wants in shards and that have yet to start
	Short   int         `json:"short,omitempty"`   // volumes that stay plain because there are too few nodes for their shards
	Why     string      `json:"why,omitempty"`     // of the first of those

	// Schemes counts the volumes in shards by their numbers of data and parity shards, as in "4+2".
	Schemes map[string]int `json:"schemes,omitempty"`
}

// ViewKept sums up the volumes kept in one form, and the disk space that they take.
type ViewKept struct {
	Volumes int   `json:"volumes"`
	Bytes   int64 `json:"bytes"`      // of one copy
	Disk    int64 `json:"disk_bytes"` // of all copies or shards
}

// Add counts a volume.
func (k *ViewKept) Add(v ViewVolume) {
	sum := v.Sum()
	k.Volumes++
	k.Bytes += sum.Size
	k.Disk += sum.Physical
}

// ViewLeader names the leading master.
type ViewLeader struct {
	ID      NodeID `json:"id,omitempty"`
	Address string `json:"address,omitempty"` // host:port of its public HTTP port
}

// ViewMaster is one master: a configured raft member, or one seen in gossip.
type ViewMaster struct {
	ID      NodeID `json:"id,omitempty"`
	Name    string `json:"name,omitempty"` // from its configuration
	Address string `json:"address"`        // host:port of its public HTTP port
	GRPC    int    `json:"grpc,omitempty"` // port on the same host, 0 for none
	Voter   bool   `json:"voter"`
	Alive   bool   `json:"alive"`
	Leader  bool   `json:"leader"`
	Version uint8  `json:"version,omitempty"`  // its protocol version when last seen; 0 if it was never seen
	Stopped bool   `json:"stopped,omitempty"`  // it is down after a planned stop
	ClockMS int64  `json:"clock_ms,omitempty"` // milliseconds by which its clock is ahead of the masters' time

	Internal string `json:"-"` // its last internal address, for AddressTaken
	RaftID   string `json:"-"` // names it in advice if nothing else does
}

// ViewNode is one volume server.
type ViewNode struct {
	volume.Node
	Name         string              `json:"name,omitempty"` // from its configuration
	Alive        bool                `json:"alive"`
	Ready        bool                `json:"ready"`
	LastReportMS int64               `json:"last_report_ms"` // milliseconds since its last report; -1 for none
	Disks        []volume.DiskReport `json:"disks"`
	Aside        []volume.SetAside   `json:"aside,omitempty"`
	Version      string              `json:"version,omitempty"`
	ClockMS      int64               `json:"clock_ms,omitempty"`    // milliseconds by which its clock was ahead of the masters' time at its last report
	Stopped      bool                `json:"stopped,omitempty"`     // it is down after a planned stop
	ReplacedBy   NodeID              `json:"replaced_by,omitempty"` // it is down, and this node has succeeded it
	Shortfall    int64               `json:"shortfall,omitempty"`   // on a host with the key disks: bytes of its data for which the other disks have no room
	CutTails     []volume.CutTail    `json:"-"`                     // for the leader's events
}

// Unheard reports whether the node seems alive but has not yet sent this leader a report.
// That is normal just after an election.
func (n ViewNode) Unheard() bool { return n.Alive && n.LastReportMS < 0 }

// ViewVolume is one volume: what is decided about it, and what its holders report.
type ViewVolume struct {
	Entry  volume.Entry `json:"entry"`
	Copies []ViewCopy   `json:"copies"`
}

// ViewForeign is a volume that volume servers have and the cluster has not adopted. Clients
// find and read it like any other. Its entry is not a decision, see volume.Entry.Foreign.
type ViewForeign struct {
	ViewVolume
	Why string `json:"why"` // why it is not adopted, and what to do about it
}

// ViewCopy is one copy of a volume that the entry names. Report is nil until its
// node has reported it.
type ViewCopy struct {
	Node   NodeID             `json:"node"`
	InSync bool               `json:"in_sync"` // by decision, also while its node is down
	State  CopyState          `json:"state,omitempty"`
	Bad    string             `json:"bad,omitempty"` // why it can never be used again
	Report *volume.CopyReport `json:"report"`
}

// ViewBackup is what the masters know of backups. A good backup is one that has all files.
type ViewBackup struct {
	Last         time.Time `json:"last,omitzero"`                   // when the last good backup began; zero if there was none
	Place        string    `json:"place,omitempty"`                 // as in BackedUp; "" if it is not known
	AgeSeconds   int64     `json:"age_seconds,omitempty"`           // since Last, by the masters' time
	OverdueAfter int64     `json:"overdue_after_seconds,omitempty"` // master.backup_overdue; 0 if no backup is expected
	Keys         string    `json:"encryption_keys,omitempty"`       // as in BackedUp
	// LostKey is one of them that no master which is up has in its file. Then the backup is no longer good.
	LostKey string `json:"lost_key,omitempty"`
	// ByOldCommand is set if a release before 0.7.0 has made it, and the masters had a later one.
	ByOldCommand bool `json:"by_old_command,omitempty"`

	Proof        BackupProof `json:"proof,omitzero"`          // the last that a backup has reported
	ProofOverdue bool        `json:"proof_overdue,omitempty"` // backups are expected, and have not read all in time
}

// Damaged reports whether a later backup has found the last good one damaged, and has not repaired it.
func (b ViewBackup) Damaged() bool {
	isSamePlace := b.Place == "" || b.Place == b.Proof.Place
	return b.Proof.Hurt > 0 && isSamePlace && !b.Last.IsZero() && b.Proof.NewestHurt.Unix() >= b.Last.Unix()
}

// Overdue reports whether a backup is expected, and the last good one is too old or missing.
func (b ViewBackup) Overdue() bool {
	return b.OverdueAfter > 0 && (b.Last.IsZero() || b.AgeSeconds > b.OverdueAfter)
}

// Began returns the time of the last good backup, as in "2026-03-01 02:00 UTC".
func (b ViewBackup) Began() string { return formatMinute(b.Last) }

// RestoreAdvice returns the advice to restore from the last backup. arguments is what weedd restore needs
// after the backup's directory or bucket. The masters do not know how the operator's host reaches that, so the
// advice calls it DIR. b may be nil.
func (b *ViewBackup) RestoreAdvice(arguments string) string {
	command := strings.TrimSpace("weedd restore DIR " + arguments)
	if b == nil || b.Last.IsZero() {
		return "the masters know of no backup; if you have one in a directory or bucket DIR, run " + command
	}
	return fmt.Sprintf("run %s, where DIR has the backup of %s%s", command, b.Began(), b.inPlace())
}

// inPlace continues a sentence with the place of the last good backup, if that is known.
func (b ViewBackup) inPlace() string {
	if b.Place == "" {
		return ""
	}
	return ", in " + b.Place
}

// Age returns the age of the last good backup, as in "5 h ago", or "none".
func (b ViewBackup) Age() string {
	const minute, hour, day = 60, 3600, 86400
	switch s := b.AgeSeconds; {
	case b.Last.IsZero():
		return "none"
	case s < 2*hour:
		return fmt.Sprintf("%d min ago", s/minute)
	case s < 3*day:
		return fmt.Sprintf("%d h ago", s/hour)
	default:
		return fmt.Sprintf("%d days ago", s/day)
	}
}

// String returns the time, the age and the place of the last good backup, and whether the next is overdue.
func (b ViewBackup) String() string {
	text := b.Age()
	if !b.Last.IsZero() {
		text = b.Began() + ", " + text
	}
	if b.Overdue() {
		text += " (overdue)"
	}
	if b.LostKey != "" {
		text += " (needs a missing key)"
	}
	if b.Damaged() {
		text += " (damaged)"
	}
	return text + b.inPlace()
}

// Traffic is the recent client load on all nodes, in steps of equal length, the oldest
// first. The current step is left out.
type Traffic struct {
	Step   int            `json:"step_seconds"`
	Points []TrafficPoint `json:"points"`
	Nodes  []TrafficNode  `json:"nodes"`            // those that answered, sorted by id
	Silent []string       `json:"silent,omitempty"` // nodes that did not answer in time, host:port
}

// TrafficPoint is one step. A request counts in the step in which its response ended.
type TrafficPoint struct {
	At       int64   `json:"at"` // seconds since 1970, the start of the step
	Reads    int64   `json:"reads"`
	Writes   int64   `json:"writes"`
	Deletes  int64   `json:"deletes"`
	Errors   int64   `json:"errors"`    // of these, those answered with 5xx
	In       int64   `json:"bytes_in"`  // request bodies
	Out      int64   `json:"bytes_out"` // response bodies
	ReadP50  float64 `json:"read_p50_ms"`
	ReadP99  float64 `json:"read_p99_ms"`
	WriteP50 float64 `json:"write_p50_ms"`
	WriteP99 float64 `json:"write_p99_ms"` // like the other latencies, 0 without requests
}

// TrafficNode is the client load on one node in the last minute.
type TrafficNode struct {
	Node     NodeID  `json:"node"`
	Requests float64 `json:"requests"` // per second
	Errors   float64 `json:"errors"`   // of these, those answered with 5xx
	P50      float64 `json:"p50_ms"`
	P99      float64 `json:"p99_ms"`
}
