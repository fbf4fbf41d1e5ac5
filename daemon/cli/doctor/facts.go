package doctor

import (
	"cmp"
	"net"
	"time"

	"weedd/cluster"
	"weedd/daemon/network/certs"
)

// Facts is everything gathered about a node. A missing fact could not be determined, or
// does not concern the node.
type Facts struct {
	Before []Finding // found while gathering: configuration errors, and what could not be checked

	Address  string // by which other nodes reach this one
	Loopback bool   // no other host can reach the address
	Expect   int    // masters; 0 without that role
	FileSize int64  // limits.file_size
	Coding   bool   // volumes are erasure coded
	S3       bool   // the node serves S3
	IsSilent bool   // it is a master that tells nobody of problems

	BadChannels  []string // as this process sees the files of [alerts]
	Certificates []certs.Expiry
	PortsInUse   []Port // ports that this node needs but other programs use
	Joins        []Join
	Dirs         []Dir
	BadDisks     []Finding // about the paths in the key disks that are not among Dirs
	Metadata     Metadata
	Uncertified  []string // host names of s3.domains that the certificate lacks
	Floating     Floating
	Limits       Limits
	NTP          NTP
	Unit         Unit
	Firewall     Firewall

	Release    string // of this program
	Runs       bool   // the daemon is running
	Ran        bool   // it has run before
	NoFile     bool   // no configuration was found
	Start      string // the command that starts it
	ClusterID  string // "" if there is none yet, or it is unknown
	NotQueried bool   // neither the local daemon nor other nodes could be asked
	KeyFile    string // cluster key file; "" for none
	Old        bool   // the running daemon is of a release that cannot answer
	OtherKey   bool   // the running daemon has another cluster key than the configuration
	Self       *State // from the local daemon; nil if it was not asked
	Others     []Other

	DiskReasons map[string][]string // State.Reasons of the disks that have some, by path; nil unless a supervisor has answered
}

// A Port is a port that this node needs and another program uses.
type Port struct {
	Key  string // configuration key
	Addr string
	By   string // the program, if known
}

// A Join is an address of gossip.join.
type Join struct {
	Addr string
	Err  string // why its name cannot be resolved
	Own  bool   // it is this node's own address
}

// State is what a node reports about itself to others.
type State struct {
	Now       int64    `json:"now"` // ns since 1970
	Node      string   `json:"node"`
	Release   string   `json:"release"`
	ClusterID string   `json:"cluster_id,omitempty"`
	Reasons   []string `json:"reasons,omitempty"`   // why it should get no requests, and MetadataReasons
	Disks     []string `json:"disks,omitempty"`     // directories with problems other than a full disk
	Strangers []string `json:"strangers,omitempty"` // hosts that it hears with another cluster key
	Members   []Member `json:"members"`             // all members of the cluster, including itself
	Limits    Limits   `json:"limits"`
	Floating  string   `json:"floating,omitempty"` // see cluster.Node
	Holding   bool     `json:"holding,omitempty"`  // its host has that address

	BadChannels []string `json:"bad_channels,omitempty"` // why it cannot use files of [alerts]

	Removed []cluster.NodeID `json:"removed,omitempty"` // members that are down, and have been taken out of the cluster; only a master knows them
}

// A Member is a node as known by gossip.
type Member struct {
	ID        string `json:"id"`
	Internal  string `json:"internal"` // host:port, as are the others
	Gossip    string `json:"gossip"`
	Master    string `json:"master,omitempty"`
	Volume    string `json:"volume,omitempty"`
	Expect    int    `json:"expect,omitempty"`
	ClusterID string `json:"cluster_id,omitempty"`
	Stopped   bool   `json:"stopped,omitempty"` // it is down, and had stopped accepting requests before, as in a planned stop
}

// Name returns the address by which operators know it.
func (m Member) Name() string { return cmp.Or(m.Master, m.Volume, m.Internal, m.Gossip) }

// Host returns the host part of its addresses.
func (m Member) Host() string {
	host, _, err := net.SplitHostPort(cmp.Or(m.Internal, m.Gossip))
	if err != nil {
		return m.Name()
	}
	return host
}

// Results of trying a port.
const (
	wayOpen    = ""
	wayRefused = "refused"     // the host answers that nothing listens there
	waySilent  = "silent"      // no response at all
	wayBarred  = "unreachable" // rejected by a router or a firewall
)

// A Way is the result of trying a port of one node from another.
type Way struct {
	Use  string `json:"use"` // purpose of the port: a configuration key
	Net  string `json:"net"` // tcp or udp
	Addr string `json:"addr"`
	How  string `json:"how,omitempty"`
}

// An Other is another node of the cluster.
type Other struct {
	Member
	State *State        // nil if it did not answer
	Old   bool          // it answers, but its release cannot report its state
	Key   bool          // it has another cluster key
	Ahead time.Duration // how far its clock is ahead of this host's; 0 if it did not answer
	From  []Way         // from here to its ports
	To    []Way         // from there to the ports here; nil if it did not try
}

// Limits are the resources of a process and their limits.
type Limits struct {
	Files    int    `json:"files,omitempty"` // open
	MaxFiles uint64 `json:"max_files,omitempty"`
	Memory   int64  `json:"memory,omitempty"` // that it may use
	Swapped  int64  `json:"swapped,omitempty"`
}

// NTP is the kernel's state of clock synchronisation.
type NTP struct {
	Known, Synced bool
}

// A Unit is the systemd unit that runs the node.
type Unit struct {
	Name     string // "" for none
	Enabled  bool   // it starts at boot
	Active   string // as reported by systemctl: active, failed, ...
	Restarts int    // automatic restarts by systemd since the last manual start
	MaxFiles uint64
}
