package masterhttp

import (
	"context"
	_ "embed"
	"html/template"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/cluster/history"
	"weedd/cluster/summary"
	"weedd/volume"
	"weedd/volume/web"
)

// pageWait is how long the page waits for the leader's view. After that it shows only what this
// master itself knows.
const pageWait = 2 * time.Second

// pageEvents is how many events the page has; weedd events has more. All but the newest
// pageUnfoldedEvents are folded away.
const (
	pageEvents         = 30
	pageUnfoldedEvents = 6
)

var (
	//go:embed page.html
	pageText string
	//go:embed page.css
	pageStyle string
	//go:embed page.js
	pageScript string
	//go:embed pagelisting.js
	pageListingScript string
)

var pageTemplate = web.NewPageTemplate(pageText, pageStyle, pageScript+pageListingScript, template.FuncMap{
	"gather": cluster.GroupProblems, "size": formatSize, "available": formatAvailable, "percent": percent, "plural": plural, "number": formatNumber, "duration": formatDuration, "state": summary.StateText,
	"capitalize": capitalize, "files": countFiles, "listed": listedProblems, "unlisted": unlistedProblems,
})

// pageData is the data of the page.
type pageData struct {
	Version string
	Scheme  string    // of the addresses of masters and volume servers
	Now     time.Time // when the page was made
	Leader  string    // "" while there is no leader
	Self    bool      // this master leads
	Others  []string  // addresses of the other masters
	Peers   []string  // the masters, as this one knows them
	Reasons []string  // why this node is not ready
	View    cluster.View
	ViewErr string // why there is no View
	Names   cluster.Names

	IsOnlyDisks bool // see cluster.View.IsOnlyDisks

	Health            pageHealth
	Total             cluster.ViewGroup // all volumes
	Own               cluster.ViewGroup // those with files by id
	Space             pageDisk          // all disks
	Nodes             []pageNode
	Shown, Folded     []pageNode // Nodes in two parts
	Listed            pageList
	Traffic           *pageTraffic // nil if not known
	History           *pageHistory // nil if this master keeps none
	Events            []pageEvent  // newest first
	Earlier           []pageEvent  // those before Events
	File              *pageFile    // the file that was looked up; nil for none
	NoFiles           bool         // this master does not store or find files
	S3Only            bool         // the reason for NoFiles is access.s3_only
	Warning           string       // about the access rules
	Refused           string       // the caller's address, if uploads from there are refused
	WriteKey, ReadKey bool         // writes, and reads, need tokens
}

// pageEvent is an event with its age.
type pageEvent struct {
	cluster.Event
	Ago string
}

// handlePage is the first page that an operator opens. It works with and without a leader.
func (a *API) handlePage(w http.ResponseWriter, r *http.Request) error {
	q := r.URL.Query()
	d := pageData{Version: a.version, Scheme: a.scheme(), Now: time.Now(), Reasons: a.opts.Ready(), NoFiles: a.opts.NoFiles,
		WriteKey: len(a.opts.Access.WriteKey) > 0, ReadKey: len(a.opts.Access.ReadKey) > 0}
	d.S3Only, d.Warning = a.opts.Access.S3Only, a.opts.Access.Warning
	d.NoFiles = d.NoFiles || d.S3Only
	d.Leader, d.Self, d.Peers, _ = a.opts.Group.Status()
	if a.opts.Access.CheckAddress(r) != nil {
		d.Refused, _, _ = net.SplitHostPort(r.RemoteAddr)
	}
	ctx, cancel := context.WithTimeout(r.Context(), pageWait)
	defer cancel()
	var queries sync.WaitGroup
	queries.Go(func() { d.Traffic = drawGraphs(a.opts.Traffic(ctx, pageHour), d.Now) })
	if fid := q.Get("fid"); fid != "" && !d.NoFiles {
		queries.Go(func() {
			d.File = a.findFile(ctx, fid)
			d.File.Copies = a.copiesOf(ctx, d.File.Volume)
		})
	}
	d.Listed = parseList(q)
	v, err := a.opts.Master.Summary(ctx, d.Listed.query())
	if err != nil {
		v = summary.Of(cluster.View{}, cluster.ViewQuery{})
		d.ViewErr = err.Error()
		known := a.opts.Known()
		v.S3 = known.S3 // the metadata may be served all the same
		if known.Disks != nil {
			v.Disks, v.Masters, v.Nodes, v.Problems = known.Disks, known.Masters, known.Nodes, known.Problems
		}
	}
	for _, e := range slices.Backward(a.opts.Events(cluster.EventQuery{Limit: pageEvents})) {
		d.Events = append(d.Events, pageEvent{e, formatAge(e.Time, d.Now)})
	}
	queries.Wait()
	d.Others = otherMasters(d.Peers, v.Masters, a.opts.Self().MasterHTTP)
	v = d.speakOfDisks(v)
	v.Nodes = cluster.SortByLocation(v.Nodes)
	d.View, d.Names = v, v.Names()
	names := d.Names.Replacer()
	for i := range d.Events {
		d.Events[i].What = names.Replace(d.Events[i].What)
	}
	if len(d.Events) > pageUnfoldedEvents {
		d.Events, d.Earlier = d.Events[:pageUnfoldedEvents], d.Events[pageUnfoldedEvents:]
	}
	d.prepareView()
	if a.opts.Past != nil {
		d.History = drawHistory(a.opts.Past(), a.opts.Forecast(), history.PointOf(&v))
	}
	return pageTemplate.Send(w, r, http.StatusOK, d)
}

// copiesOf returns the copies of a volume; nil if they are not known.
func (a *API) copiesOf(ctx context.Context, id volume.ID) []cluster.ViewCopy {
	if id == 0 {
		return nil
	}
	v, _ := a.opts.Master.Summary(ctx, cluster.ViewQuery{Volumes: []volume.ID{id}, Limit: 1}) // the page's own query reports an error
	if all := v.All(); len(all) > 0 {
		return all[0].Copies
	}
	return nil
}

func (a *API) scheme() string {
	if a.opts.TLS {
		return "https"
	}
	return "http"
}

func otherMasters(peers []string, masters []cluster.ViewMaster, self string) (out []string) {
	for _, m := range masters {
		peers = append(slices.Clip(peers), m.Address)
	}
	for _, p := range peers {
		if p != "" && p != self && !slices.Contains(out, p) {
			out = append(out, p)
		}
	}
	return out
}
