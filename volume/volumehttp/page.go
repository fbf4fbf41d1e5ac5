package volumehttp

import (
	_ "embed"
	"net/http"

	"weedd/volume"
	"weedd/volume/web"
)

// pageVolumes is how many volumes the page lists; /status has them all.
const pageVolumes = 1000

//go:embed page.html
var pageText string

var pageTemplate = web.NewPageTemplate(pageText, "", "", map[string]any{"count": volume.Count[int]})

// Place is where a node is in its cluster.
type Place struct {
	Node    volume.Node
	Masters []string // host:port of those that are up
}

// pageData is what the page shows.
type pageData struct {
	Place
	Scheme  string
	Version string
	Reasons []string // why this node is not ready
	Disks   []volume.DiskReport
	Volumes []web.VolumeRecord
	More    int // volumes not listed
}

const whyNoPage = "this volume server shows no page, because access.write_key is set; open the page of a master, or run weedd status"

// handlePageIfAny shows the page. As in SeaweedFS, there is none if writes need a token.
func (a *API) handlePageIfAny(x *exchange) error {
	if len(a.opts.Access.WriteKey) > 0 {
		x.sendError(http.StatusBadRequest, whyNoPage) // a returned error would have no body
		return nil
	}
	return a.requireMonitor(a.handlePage)(x)
}

// handlePage shows operators the disks and volumes of this node. The state of the cluster is on
// the page of any master.
func (a *API) handlePage(x *exchange) error {
	d := pageData{Scheme: a.scheme(), Version: a.opts.Version, Reasons: a.blobs.Ready(), Disks: a.blobs.Disks(), Volumes: web.VolumeRecords(a.blobs.Copies())}
	if a.opts.Place != nil {
		d.Place = a.opts.Place()
	}
	if len(d.Volumes) > pageVolumes {
		d.More = len(d.Volumes) - pageVolumes
		d.Volumes = d.Volumes[:pageVolumes]
	}
	return pageTemplate.Send(x, x.r, http.StatusOK, d)
}
