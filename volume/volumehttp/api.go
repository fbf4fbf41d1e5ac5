// Package volumehttp is the public HTTP API of the volume role, with the routes that
// clients of SeaweedFS know.
//
// It parses requests, calls Blobs, and renders the responses. Blobs keeps the files and
// forwards writes. Reads are forwarded here, to the nodes that an error of Blobs names.
// Deliberate differences from SeaweedFS are listed in daemon/docs/seaweedfs/DIFFERENCES.md.
package volumehttp

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"weedd/volume"
	"weedd/volume/base/membudget"
	"weedd/volume/needle"
	"weedd/volume/picture"
	"weedd/volume/web"
	"weedd/volume/web/access"
)

// Blobs is the volume role as this API needs it. Safe for concurrent use.
type Blobs interface {
	// Put stores n under id; the key and cookie of n are those of id. With
	// createOnly a key that is there with other bytes is volume.ErrExists. n and
	// its bytes belong to Put until it returns, and are not changed after that.
	Put(ctx context.Context, id volume.FileID, n *needle.Needle, createOnly bool) (volume.PutResult, error)
	// Get returns the needle, whose Release must be called when done. The data of a long
	// file may not be in memory: see needle.Long. Get calls needle.Reserve before it reads.
	// *volume.ElsewhereError when another node must be asked.
	Get(ctx context.Context, id volume.FileID, readDeleted bool) (*needle.Needle, error)
	// Delete returns the size of the record deleted. modified is the time of the tombstone
	// in seconds since 1970.
	Delete(ctx context.Context, id volume.FileID, modified uint64) (size int64, err error)
	// DeleteMany deletes files of any volumes, and returns the outcomes in the order of ids.
	DeleteMany(ctx context.Context, ids []volume.FileID, rule volume.DeleteRule) []volume.Deleted
	// Disks and Copies list what this node has.
	Disks() []volume.DiskReport
	Copies() []volume.CopyReport
	// Ready returns the reasons why this node should get no requests; none when it should.
	Ready() (reasons []string)
}

// Scrubber scrubs the volumes of this node. Safe for concurrent use.
type Scrubber interface {
	// Scrub queues a pass over the given volumes, or over all, and returns how many they
	// are. volume.ErrNoVolume if one is not here.
	Scrub(ids ...volume.ID) (int, error)
	// ScrubProgress returns how far each volume is scrubbed, as something that can be written as
	// JSON.
	ScrubProgress() any
	// HostDisks returns the value of DisksHeader; "" unless each disk of this host has a node.
	HostDisks() string
}

// ReadMode says what to do with reads of volumes that other nodes hold.
type ReadMode string

// The read modes. Writes and deletes are always forwarded, by Blobs.
const (
	ReadProxy    ReadMode = "proxy" // fetch and forward; the default
	ReadRedirect ReadMode = "redirect"
	ReadLocal    ReadMode = "local" // 404
)

// Options configure an API. The comments say what zero values mean.
type Options struct {
	Blobs   Blobs
	Log     *slog.Logger
	Version string              // of weedd, as in "1.2.3"
	Metrics http.Handler        // serves /metrics; nil for none
	History *web.TrafficHistory // records the requests of clients; nil for none
	Scrub   Scrubber            // for /admin/scrub; nil for none
	About   About               // for reads with stat=true; nil for none

	Limits   Limits
	Uploads  *membudget.Uploads // limits the memory of uploads; nil is no limit
	ReadMode ReadMode           // "" is ReadProxy
	Access   access.Rules       // who may use it
	Origins  access.Origins     // who may use it from web pages, with cookies; none is all, without cookies
	TLS      bool               // redirects use https
	// DialPeer connects to the internal address of a node, where PeerHandler is served. If
	// nil, peers are asked at their public address instead.
	DialPeer      func(ctx context.Context, addr string) (net.Conn, error)
	WrongKeyHosts func() []string // hosts with another cluster key, for the notes of /readyz; nil for none
	Place         func() Place    // for the page; nil if it is not known
	Website       bool            // files may run scripts as pages of this server, and be service workers
	Images        *picture.Editor // nil serves all images as they are
}

func (o *Options) wrongKeyHosts() []string {
	if o.WrongKeyHosts == nil {
		return nil
	}
	return o.WrongKeyHosts()
}

// Limits bound the requests of one API. The comments say what zero values mean.
type Limits struct {
	File      int64         // bytes of one file; 256 MiB
	Downloads int64         // bytes of memory for reads, and a quarter more for deletes; no limit
	Hold      time.Duration // how long a read waits for Downloads (then 429), or for a holder of its volume to answer; 10 s
}

// API answers requests. Safe for concurrent use.
type API struct {
	blobs        Blobs
	log          *slog.Logger
	opts         Options
	serverHeader []string // value of the Server header
	frame        web.Frame
	limits       atomic.Pointer[Limits]
	readMemory   *membudget.Gate
	deleteMemory *membudget.Gate // for what writes and deletes read; slow downloads must not hold them up
	peers        *http.Client    // fetches what other nodes hold
}

// New makes an API. It starts nothing; Close drops its idle connections.
func New(o Options) *API {
	if o.Uploads == nil {
		o.Uploads = membudget.NewUploads(0, 0)
	}
	o.ReadMode = cmp.Or(o.ReadMode, ReadProxy)
	a := &API{
		blobs: o.Blobs, log: o.Log, opts: o,
		serverHeader: []string{"weedd/" + o.Version},
		frame:        web.Frame{Log: o.Log, Metrics: web.NewMetrics("volume", web.Read, web.Write, web.Delete, web.Peer), History: o.History},
		peers:        newPeerClient(o.DialPeer),
	}
	a.readMemory, a.deleteMemory = membudget.NewGate(0, 0, &a.frame.Metrics.DownloadBytes), membudget.NewGate(0, 0, nil)
	a.SetLimits(o.Limits)
	return a
}

// SetLimits changes Options.Limits. Requests under way go on.
func (a *API) SetLimits(l Limits) {
	l.File = cmp.Or(l.File, 256<<20)
	l.Hold = cmp.Or(l.Hold, 10*time.Second)
	a.limits.Store(&l)
	a.readMemory.Set(l.Downloads, l.Hold)
	a.deleteMemory.Set(l.Downloads/4, l.Hold)
}

// Handler is the whole API.
func (a *API) Handler() http.Handler { return a.routes(false) }

// PeerHandler is the whole API for other nodes, who may do everything: it must not be
// reachable by anybody else.
func (a *API) PeerHandler() http.Handler { return a.routes(true) }

// Waiting is how many reads and deletes wait for Limits.Downloads.
func (a *API) Waiting() int64 { return a.readMemory.Waiting() + a.deleteMemory.Waiting() }

// ReadMemory is the budget of Limits.Downloads, for the node's other readers.
func (a *API) ReadMemory() *membudget.Gate { return a.readMemory }

// Collectors is what the process registers with Prometheus.
func (a *API) Collectors() []prometheus.Collector { return a.frame.Metrics.Collectors() }

// Close drops idle connections to other nodes. Requests that run are not
// touched: they end with the http.Server.
func (a *API) Close() error {
	a.peers.CloseIdleConnections()
	return nil
}
