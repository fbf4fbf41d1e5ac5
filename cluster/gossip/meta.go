package gossip

import (
	"encoding/binary"
	"fmt"
	"math"
	"net"
	"strings"

	"weedd/cluster"
	"weedd/volume"
)

// metaVersion is the first byte of the metadata. Other versions are refused. Fields that a later
// build adds at the end are ignored.
const metaVersion = 1

const (
	flagReady = 1 << iota
	flagNoForeign
	flagStopping
	flagReturning
	flagHolding
	flagOnDisk
	flagExpiring
)

// maxMeta is memberlist's limit; memberlist panics beyond it.
const maxMeta = 512

// longestID is the length reserved for ids that a node gets only after Open.
const longestID = 40

// encodeMeta encodes what a node announces, apart from its id and gossip address, which
// memberlist itself carries:
//
//	version, flags, roles, protocol version                1 byte each
//	start of the process (ms since 1970), expect           uvarints
//	internal, master HTTP, volume HTTP, public URL         texts
//	cluster id, raft id, data centre, rack                 texts
//	a host with another key, if there is room              text
//	gRPC ports of master and volume server, 0 for none     uvarints
//	a host whose deletes are refused, if there is room     text
//	S3's address, the raft id in the metadata's group      texts; only if it has either, or a later field
//	the founding of the metadata                           uvarint; likewise
//	the node's name                                        text; likewise
//	its lone writes                                        uvarint; likewise, and 0 if there is no room for more
//	its floating address                                   text; only if it has one
//	the peers of its weedd-floating                        text; only if it has any, and there is room
//
// The flags are 1 for ready, 2 for no foreign volumes, 4 for stopping, 8 for returning, 16 for holding, 32 for a disk's node
// and 64 for an expiring certificate.
// A text is preceded by its length, as a uvarint. Addresses on the host of the gossip address omit
// the host. A public URL equal to the volume HTTP address is "=".
func encodeMeta(n cluster.Node, started int64) ([]byte, error) {
	flags := byte(0)
	if n.Ready {
		flags |= flagReady
	}
	if n.NoForeign {
		flags |= flagNoForeign
	}
	if n.Stopping {
		flags |= flagStopping
	}
	if n.Returning {
		flags |= flagReturning
	}
	if n.Holding {
		flags |= flagHolding
	}
	if n.OnDisk {
		flags |= flagOnDisk
	}
	if n.Expiring {
		flags |= flagExpiring
	}
	b := []byte{metaVersion, flags, byte(n.Roles), n.Version}
	b = binary.AppendUvarint(b, uint64(started))
	b = binary.AppendUvarint(b, uint64(n.Expect))
	public := n.PublicURL
	if public == n.VolumeHTTP && public != "" {
		public = "="
	}
	host, _, _ := net.SplitHostPort(n.Gossip)
	for _, addr := range []string{n.Internal, n.MasterHTTP, n.VolumeHTTP, public} {
		b = appendText(b, shortAddr(addr, host))
	}
	for _, s := range []string{n.ClusterID, n.RaftID, n.DataCenter, n.Rack} {
		b = appendText(b, s)
	}
	ports := binary.AppendUvarint(binary.AppendUvarint(nil, uint64(n.MasterGRPC)), uint64(n.VolumeGRPC))
	var tail []byte // built from its end: a field is written if it or a later one is set
	if n.Floating != "" {
		tail = appendText(nil, n.Floating)
	}
	if n.Floating != "" && n.VRRPPeers != "" {
		tail = appendText(tail, n.VRRPPeers)
	}
	if n.LoneWrites > 0 || tail != nil {
		tail = append(binary.AppendUvarint(nil, n.LoneWrites), tail...)
	}
	if n.Name != "" || tail != nil {
		tail = append(appendText(nil, n.Name), tail...)
	}
	if n.S3HTTP != "" || n.MetadataID != "" || tail != nil {
		tail = append(binary.AppendUvarint(appendText(appendText(nil, shortAddr(n.S3HTTP, host)), n.MetadataID), n.Founding), tail...)
	}
	least := len(b) + 1 + len(ports) // without the two hosts, whose empty texts take a byte each
	if tail != nil {
		least += 1 + len(tail)
	}
	if least > maxMeta && (n.LoneWrites > 0 || n.VRRPPeers != "") {
		n.LoneWrites, n.VRRPPeers = 0, ""
		return encodeMeta(n, started)
	}
	if least > maxMeta {
		return nil, fmt.Errorf("%w: this node's gossip metadata takes %d bytes, but the limit is %d; shorten name (%d), data_center (%d), rack (%d) or public_url (%d)",
			volume.ErrTooLarge, least, maxMeta, len(n.Name), len(n.DataCenter), len(n.Rack), len(n.PublicURL))
	}
	if least-1+len(appendText(nil, n.Stranger)) > maxMeta {
		n.Stranger = ""
	}
	b = append(appendText(b, n.Stranger), ports...)
	if len(b)+len(appendText(nil, n.Denied))+len(tail) > maxMeta {
		if tail == nil {
			return b, nil
		}
		n.Denied = ""
	}
	return append(appendText(b, n.Denied), tail...), nil
}

func shortAddr(addr, host string) string {
	if h, port, err := net.SplitHostPort(addr); err == nil && h == host {
		return ":" + port
	}
	return addr
}

func fullAddr(addr, host string) string {
	if port, short := strings.CutPrefix(addr, ":"); short {
		return net.JoinHostPort(host, port)
	}
	return addr
}

// withLongestFields returns n with the longest ids and ports that it may get later.
func withLongestFields(n cluster.Node) cluster.Node {
	long := strings.Repeat("x", longestID)
	n.MasterGRPC, n.VolumeGRPC = 1<<16-1, 1<<16-1
	if len(n.ClusterID) < longestID {
		n.ClusterID = long
	}
	if len(n.RaftID) < longestID && n.Roles&cluster.RoleMaster != 0 {
		n.RaftID = long
	}
	if n.S3HTTP != "" {
		n.MetadataID, n.Founding = long, math.MaxUint64
	}
	return n
}

func appendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// reader takes fields off b until one is missing.
type reader struct {
	b   []byte
	bad bool
}

func (r *reader) number() uint64 {
	n, k := binary.Uvarint(r.b)
	if k <= 0 {
		r.bad = true
		return 0
	}
	r.b = r.b[k:]
	return n
}

func (r *reader) text() string {
	n := r.number()
	if r.bad || n > uint64(len(r.b)) {
		r.bad = true
		return ""
	}
	s := string(r.b[:n])
	r.b = r.b[n:]
	return s
}

// decodeMeta decodes the output of encodeMeta for the node with this id and gossip address.
func decodeMeta(id cluster.NodeID, gossipAddr string, b []byte) (n cluster.Node, started int64, err error) {
	if len(b) < 4 || b[0] != metaVersion {
		return n, 0, fmt.Errorf("%w: metadata of node %q: %d bytes that this build does not understand", volume.ErrBadRequest, id, len(b))
	}
	n = cluster.Node{ID: id, Gossip: gossipAddr, Ready: b[1]&flagReady != 0, NoForeign: b[1]&flagNoForeign != 0, Stopping: b[1]&flagStopping != 0, Roles: cluster.Role(b[2]), Version: b[3]}
	n.Returning, n.Holding, n.OnDisk = b[1]&flagReturning != 0, b[1]&flagHolding != 0, b[1]&flagOnDisk != 0
	n.Expiring = b[1]&flagExpiring != 0
	r := reader{b: b[4:]}
	started = int64(r.number())
	n.Expect = int(r.number() & 0xffff)
	host, _, _ := net.SplitHostPort(gossipAddr)
	for _, addr := range []*string{&n.Internal, &n.MasterHTTP, &n.VolumeHTTP, &n.PublicURL} {
		*addr = fullAddr(r.text(), host)
	}
	if n.PublicURL == "=" {
		n.PublicURL = n.VolumeHTTP
	}
	for _, s := range []*string{&n.ClusterID, &n.RaftID, &n.DataCenter, &n.Rack} {
		*s = r.text()
	}
	if r.bad {
		return cluster.Node{}, 0, fmt.Errorf("%w: metadata of node %q is truncated", volume.ErrBadRequest, id)
	}
	if len(r.b) > 0 { // else it comes from an older build, or there was no room
		n.Stranger = r.text()
	}
	if len(r.b) > 0 { // else it comes from an older build
		n.MasterGRPC, n.VolumeGRPC = int(r.number()&0xffff), int(r.number()&0xffff)
	}
	if len(r.b) > 0 { // else it comes from an older build, or there was no room
		n.Denied = r.text()
	}
	if s3, id, founding := r.text(), r.text(), r.number(); !r.bad { // else it has no part in S3
		n.S3HTTP, n.MetadataID, n.Founding = fullAddr(s3, host), id, founding
		n.Name, n.LoneWrites, n.Floating, n.VRRPPeers = r.text(), r.number(), r.text(), r.text()
	}
	return n, started, nil
}
