// Package masterhttp is the public HTTP API of the master role: the routes that clients of
// SeaweedFS know, and /cluster/view for our own tools.
//
// It parses requests, calls the master, and renders the responses. Every master answers every route;
// what only the leader can do is forwarded below this package. Deliberate differences from
// SeaweedFS are listed in daemon/docs/seaweedfs/DIFFERENCES.md.
package masterhttp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/julienschmidt/httprouter"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/singleflight"

	"weedd/cluster"
	"weedd/cluster/history"
	"weedd/cluster/master"
	"weedd/cluster/placement"
	"weedd/volume"
	"weedd/volume/base/membudget"
	"weedd/volume/bulk/bulkhttp"
	"weedd/volume/needle"
	"weedd/volume/web"
	"weedd/volume/web/access"
	"weedd/volume/web/upload"
)

// Master is the master role as this API needs it. *master.Master is one. Safe
// for concurrent use.
type Master interface {
	Assign(ctx context.Context, req master.Request) (master.Assignment, error)
	Submit(ctx context.Context, req master.Request, n *needle.Needle) (master.Assignment, volume.PutResult, error)
	// Discard deletes files that Submit stored, in the background, as far as possible.
	Discard(stored []master.Assignment)
	// IsDeleted reports whether a stored file has been deleted. It returns false if that cannot be
	// determined.
	IsDeleted(ctx context.Context, id volume.FileID) bool
	Lookup(ctx context.Context, id volume.ID, collection string) ([]volume.Node, error)
	Grow(ctx context.Context, req placement.GrowRequest) ([]*volume.Entry, error)
	DeleteCollection(ctx context.Context, name string) (away []string, err error)
	Compact(ctx context.Context, what cluster.Compact) error
	Operate(ctx context.Context, op cluster.Operation) (cluster.Outcome, error)
	View(ctx context.Context) (cluster.View, error)
	// Summary is View with the totals of all volumes, and a list of those that q selects.
	Summary(ctx context.Context, q cluster.ViewQuery) (cluster.View, error)
	// Outline is View without the reports of copies.
	Outline(ctx context.Context) (cluster.View, error)
}

// Group is what this master itself knows of the masters. Safe for concurrent use.
type Group interface {
	// Status returns who leads, as host:port of the public HTTP port; leader is "" while there is
	// none.
	Status() (leader string, self bool, peers []string, maxVolume volume.ID)
	// CountVolumes returns how many volumes the catalog here has.
	CountVolumes() int
	// Stats returns raft's own statistics.
	Stats() map[string]string
}

// Options configure an API. The comments say what zero values mean.
type Options struct {
	Master        Master
	Group         Group
	Keys          Keys                                       // nil: idempotency keys are remembered only at this master
	Self          func() cluster.Node                        // as this node announces itself
	Ready         func() (reasons []string)                  // why this node should get no requests; empty if it should
	Disks         func() []volume.DiskReport                 // of this node, for the notes of /readyz
	WrongKeyHosts func() []string                            // hosts with another cluster key, also for those notes
	Events        func(q cluster.EventQuery) []cluster.Event // what the cluster did, newest last; never nil
	Known         func() cluster.View                        // the nodes that this master knows without a leader
	Log           *slog.Logger
	Version       string
	Metrics       http.Handler        // serves /metrics; nil for none
	History       *web.TrafficHistory // records the requests of clients; may be nil
	// Traffic returns the recent requests of clients to all nodes, within 200 ms.
	Traffic func(ctx context.Context, last time.Duration) cluster.Traffic
	// Past returns the hourly figures of the store, and Forecast what follows from them. Both are nil, or neither.
	Past     func() history.Points
	Forecast func() history.Forecast
	// DialFiles connects to volume.Node.Internal for HTTP, to ask for the metadata of a file. If
	// nil, volume.Node.URL is asked.
	DialFiles func(ctx context.Context, addr string) (net.Conn, error)
	// Bulk returns the bulk calls of a node. They fail if it cannot be reached.
	Bulk     func(cluster.NodeID) bulkhttp.Node
	Stopping <-chan struct{} // closed when a planned stop begins; may be nil
	S3       []web.Route     // for admins
	Console  Console         // nil: its routes do not exist
	// IsOnDisks reports whether this master's host has a store on several disks; nil is false.
	IsOnDisks func() bool
	// TestAlerts answers an admin's request for test messages. If it is nil, that route does not exist.
	TestAlerts func(http.ResponseWriter, *http.Request) error

	DefaultReplication volume.Placement
	GarbageThreshold   float64            // default for /vol/vacuum; 0 is 0.3
	VolumeLimit        int64              // bytes of a full volume, for /collection/info; 0 is 30 GiB
	FileLimit          int64              // bytes of one file; 0 is 256 MiB
	Uploads            *membudget.Uploads // limits the memory of /submit; nil is no limit
	HeldRequests       int                // requests that may wait at once; 0 is 1024
	Access             access.Rules       // who may use the API, and the tokens in its responses
	Origins            access.Origins     // web pages that may use the API
	TLS                bool               // redirects to volume servers use https
	NoFiles            bool               // serve only the state of the cluster and operations: no file ids, lookups or uploads
}

// API answers requests. Safe for concurrent use.
type API struct {
	opts       Options
	version    string // as shown in responses
	frame      web.Frame
	keys       *keyTable
	listings   *Listings
	fileLimit  atomic.Int64 // Options.FileLimit
	maxHeld    atomic.Int64 // Options.HeldRequests
	held       atomic.Int64 // requests that wait
	fixed      *httprouter.Router
	files      *httprouter.Router
	fileClient *http.Client // asks volume servers for the metadata of files

	longLists chan struct{}      // has an element for each long list of volumes that is being made
	verdicts  singleflight.Group // of handleHealthy
}

// New makes an API. It starts no goroutines.
func New(o Options) *API {
	o.FileLimit = cmp.Or(o.FileLimit, 256<<20)
	o.HeldRequests = cmp.Or(o.HeldRequests, 1024)
	if o.Uploads == nil {
		o.Uploads = membudget.NewUploads(0, 0)
	}
	o.GarbageThreshold = cmp.Or(o.GarbageThreshold, 0.3)
	o.VolumeLimit = cmp.Or(o.VolumeLimit, 30<<30)
	a := &API{
		opts: o, version: "weedd " + o.Version, frame: web.Frame{Log: o.Log, Metrics: web.NewMetrics("master", web.Submit, web.Assign, web.Lookup), History: o.History},
	}
	a.longLists = make(chan struct{}, maxLongLists)
	a.keys = newKeyTable(a.isDeleted)
	a.listings = newListings(listedCluster{o.Master, o.Bulk})
	a.fileClient = newFileClient(o.DialFiles)
	a.SetLimits(o.FileLimit, o.HeldRequests)
	a.route()
	return a
}

// SetLimits changes Options.FileLimit and HeldRequests.
func (a *API) SetLimits(file int64, heldRequests int) {
	a.fileLimit.Store(file)
	a.maxHeld.Store(int64(heldRequests))
}

// Handler serves the whole API.
func (a *API) Handler() http.Handler { return http.HandlerFunc(a.serve) }

// Collectors is what the process registers with Prometheus.
func (a *API) Collectors() []prometheus.Collector { return a.frame.Metrics.Collectors() }

type handler func(w http.ResponseWriter, r *http.Request) error

// writeOK ends a handler with v as JSON.
func writeOK(w http.ResponseWriter, r *http.Request, v any) error {
	web.WriteJSON(w, r, http.StatusOK, v)
	return nil
}

// route builds the two routers. httprouter does not allow a fixed word and a parameter at the same
// place. So the paths of files, which begin with a digit, have a router of their own.
func (a *API) route() {
	a.fixed, a.files = a.newRouter(), a.newRouter()
	if !a.opts.NoFiles {
		a.routeFiles()
	}
	read := []string{"GET", "HEAD"}
	a.handle("/cluster/status", a.requireMonitor(a.handleClusterStatus), read)
	a.handle("/cluster/healthz", a.handleClusterHealthz, read)
	a.handle("/cluster/healthy", a.handleHealthy, read)
	a.handle("/cluster/gossip", a.handleGossip, read)
	a.handle("/cluster/view", a.requireMonitor(a.handleView), read)
	a.handle("/cluster/known", a.requireMonitor(a.handleKnown), read)
	a.handle("/cluster/events", a.requireMonitor(a.handleEvents), read)
	a.handle("/cluster/traffic", a.requireMonitor(a.handleTraffic), read)
	a.handle("/cluster/operation", withRequester(a.handleOperation), []string{"POST"})
	a.handle("/cluster/self", withCheck(a.opts.Access.CheckAdminView, a.handleSelf), read)
	a.fixed.POST("/cluster/nodes/:node/volumes/:volume/:call", a.handleBulk)
	a.handle("/cluster/files", withCheck(a.opts.Access.CheckAdminView, withParams(a.handleListing)), []string{"GET", "POST"})
	a.handle("/cluster/thumbnail", withCheck(a.opts.Access.CheckAdminView, a.handleThumbnail), []string{"GET", "POST"})
	a.handle("/cluster/collection", withCheck(a.opts.Access.CheckAdmin, withRequester(a.handleRemoveCollection)), []string{"DELETE"})
	if a.opts.TestAlerts != nil {
		a.handle("/cluster/alerts/test", withCheck(a.opts.Access.CheckAdmin, a.opts.TestAlerts), []string{"POST"})
	}
	for _, route := range a.opts.S3 {
		check := a.opts.Access.CheckAdmin
		if slices.Contains(s3Views, route.Path) {
			check = a.opts.Access.CheckAdminView
		}
		a.fixed.Handle(route.Method, route.Path, a.wrap(web.Other, withCheck(check, withRequester(route.Handle))))
	}
	a.handle("/raft/stats", a.requireMonitor(a.handleRaftStats), read)
	a.handle("/", a.requireMonitor(a.handlePage), read)
	a.handle("/ui/index.html", a.requireMonitor(a.handlePage), read)
	if a.opts.Console != nil {
		a.routeConsole(read)
	}
	a.handle("/healthz", a.handleHealthz, read)
	a.handle("/readyz", a.handleReadyz, read)
	for _, method := range read {
		a.fixed.Handler(method, "/favicon.ico", a.frame.Uncounted(web.Favicon))
		if a.opts.Metrics != nil {
			a.fixed.Handler(method, "/metrics", a.frame.Uncounted(a.opts.Access.RequireMonitor(a.opts.Metrics)))
		}
	}
}

// routeFiles adds the routes for files and volumes.
func (a *API) routeFiles() {
	any := []string{"GET", "HEAD", "POST", "PUT"}
	read := []string{"GET", "HEAD"}
	a.handle("/dir/assign", a.requireAllowed(a.requireOrigin(withParams(a.handleAssign))), any)
	a.handle("/dir/lookup", a.requireAllowed(withParams(a.handleLookup)), any)
	a.handle("/dir/status", a.requireAllowed(a.handleDirStatus), read)
	a.handle("/vol/grow", a.requireAllowed(a.requireMaintainer(withRequester(withParams(a.handleGrow)))), []string{"GET", "POST", "PUT"})
	a.handle("/vol/vacuum", a.requireAllowed(a.requireMaintainer(withRequester(withParams(a.handleVacuum)))), []string{"GET", "POST", "PUT"})
	a.handle("/vol/status", a.requireAllowed(a.handleVolStatus), read)
	a.handle("/col/delete", a.requireAllowed(withRequester(withParams(a.handleDeleteCollection))), []string{"GET", "POST", "PUT", "DELETE"})
	a.handle("/collection/info", a.requireAllowed(withParams(a.handleCollectionInfo)), read)
	a.handle("/submit", a.requireAllowed(a.requireOrigin(a.handleSubmit)), []string{"GET", "HEAD", "POST", "PUT", "DELETE"})
	for _, m := range []string{"GET", "HEAD", "POST", "PUT", "DELETE"} {
		a.files.Handle(m, "/:fid", a.wrap(web.Lookup, a.requireMonitor(a.handleRedirect)))
	}
}

// s3Views are the routes of Options.S3 whose GET changes nothing.
var s3Views = []string{"/cluster/s3/keys", "/cluster/s3/policies", "/cluster/s3/groups", "/cluster/s3/buckets", "/cluster/s3/trash", "/cluster/s3/encryption", "/cluster/s3/targets", "/cluster/s3/sign-ins"}

// routeKinds are the routes with counters of their own; all others count as web.Other.
var routeKinds = map[string]web.RequestKind{"/submit": web.Submit, "/dir/assign": web.Assign, "/dir/lookup": web.Lookup}

// handle registers h for a path and its methods. It also answers OPTIONS there, which is the preflight of a
// browser.
func (a *API) handle(path string, h handler, methods []string) {
	for _, m := range methods {
		a.fixed.Handle(m, path, a.wrap(routeKinds[path], h))
	}
	a.fixed.Handle(http.MethodOptions, path, a.wrap(web.Other, func(w http.ResponseWriter, r *http.Request) error {
		if w.Header()[access.HeaderAllowOrigin] != nil {
			access.Preflight(w.Header(), r, methods...)
		}
		w.WriteHeader(http.StatusNoContent)
		return nil
	}))
}

func (a *API) requireAllowed(h handler) handler { return withCheck(a.opts.Access.CheckAddress, h) }

func (a *API) requireOrigin(h handler) handler { return withCheck(a.opts.Origins.CheckPage, h) }

func (a *API) requireMaintainer(h handler) handler {
	return withCheck(a.opts.Access.CheckMaintainer, h)
}

func (a *API) requireMonitor(h handler) handler { return withCheck(a.opts.Access.CheckMonitor, h) }

func withCheck(check func(*http.Request) error, h handler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		if err := check(r); err != nil {
			return err
		}
		return h(w, r)
	}
}

func (a *API) newRouter() *httprouter.Router {
	framed := func(h handler) http.HandlerFunc {
		handle := a.wrap(web.Other, h)
		return func(w http.ResponseWriter, r *http.Request) { handle(w, r, nil) }
	}
	return &httprouter.Router{
		HandleMethodNotAllowed: true,
		NotFound:               framed(a.handleNoRoute),
		MethodNotAllowed: framed(func(w http.ResponseWriter, _ *http.Request) error {
			web.WriteEmpty(w, http.StatusMethodNotAllowed)
			return nil
		}),
	}
}

// corsRoutes are the routes that web pages in Options.Origins may use: to store and find files, and
// to see the state of the cluster, but not to change it.
var corsRoutes = map[string]bool{
	"/dir/assign": true, "/dir/lookup": true, "/submit": true,
	"/dir/status": true, "/vol/status": true, "/collection/info": true,
	"/cluster/status": true, "/cluster/healthz": true, "/cluster/view": true, "/cluster/known": true, "/cluster/events": true, "/cluster/traffic": true, "/healthz": true, "/readyz": true,
}

// noStore is set in every response: what a master says is true only now, and a file id belongs to
// one client. The slice is shared, so it must not be modified.
var noStore = []string{"no-store"}

func (a *API) serve(w http.ResponseWriter, r *http.Request) {
	w.Header()["Cache-Control"] = noStore
	if len(a.opts.Origins) > 0 && corsRoutes[r.URL.Path] {
		a.opts.Origins.PutHeaders(w.Header(), r)
	}
	if web.IsFilePath(r.URL.Path) {
		a.files.ServeHTTP(w, r)
		return
	}
	a.fixed.ServeHTTP(w, r)
}

// wrap makes a route of h. The route counts and logs each request under kind, and turns the error of h into
// the response.
func (a *API) wrap(kind web.RequestKind, h handler) httprouter.Handle {
	return func(rw http.ResponseWriter, r *http.Request, _ httprouter.Params) {
		w := &web.FrameWriter{ResponseWriter: rw, Kind: kind}
		a.frame.Run(w, r, func() error { return access.Ask(w, r, h(w, r)) }, func(err error) { web.WriteError(w, r, a.opts.Log, err) })
	}
}

// handleNoRoute answers paths without a route. A single segment is treated as a file id.
func (a *API) handleNoRoute(w http.ResponseWriter, r *http.Request) error {
	if web.WantsPage(r) {
		return a.requireMonitor(a.handlePage)(w, r)
	}
	if a.opts.NoFiles || strings.LastIndexByte(r.URL.Path, '/') > 0 {
		const text = "404 page not found\n"
		h := w.Header() // as by http.Error, but with a length, so that the response can precede the end of an upload
		h.Set("Content-Type", "text/plain; charset=utf-8")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Content-Length", strconv.Itoa(len(text)))
		w.WriteHeader(http.StatusNotFound)
		_, _ = io.WriteString(w, text) // fails only if the client is gone
		return nil
	}
	return a.requireMonitor(a.handleRedirect)(w, r)
}

// maxForm is the most bytes of a body that are read for its parameters.
const maxForm = 64 << 10

// withParams makes a handler of h, which gets the parameters of the request.
func withParams(h func(w http.ResponseWriter, r *http.Request, params url.Values) error) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		params, err := parseParams(w, r)
		if err != nil {
			return err
		}
		return h(w, r, params)
	}
}

// parseParams returns the parameters of a request, from its query and from a form.
func parseParams(w http.ResponseWriter, r *http.Request) (url.Values, error) {
	if r.URL.RawQuery == "" && r.Method == http.MethodGet {
		return nil, nil
	}
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	err := web.ParseForm(r, maxForm)
	if tooLong := new(http.MaxBytesError); errors.As(err, &tooLong) {
		return nil, fmt.Errorf("%w: the parameters exceed %d bytes", volume.ErrTooLarge, maxForm)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: parameters: %w", volume.ErrBadRequest, err)
	}
	if r.MultipartForm != nil {
		return r.Form, checkConsistentParams(r.Form)
	}
	return r.Form, nil
}

// checkConsistentParams drops the empty values of parameters, and refuses those that are left with different
// ones, as in the form of an upload.
func checkConsistentParams(q url.Values) error {
	for name, values := range q {
		q[name] = slices.Compact(slices.DeleteFunc(values, func(v string) bool { return v == "" }))
		if len(q[name]) > 1 && slices.Contains(submitParams, name) {
			return upload.ConflictingParam(name)
		}
	}
	return nil
}

// hold counts a request as waiting, until the caller calls release. It fails, and counts nothing, if too many
// are waiting already.
func (a *API) hold() error {
	most := a.maxHeld.Load()
	if held := a.held.Add(1); held > most {
		a.release()
		return fmt.Errorf("%w: %d requests are already waiting", volume.ErrUnavailable, most)
	}
	return nil
}

func (a *API) release() { a.held.Add(-1) }
