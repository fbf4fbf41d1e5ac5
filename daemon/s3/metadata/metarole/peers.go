package metarole

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/consensus"
	"weedd/daemon/s3/data/seal"
	"weedd/volume/base/peercall"
)

// service is the name of the gRPC service by which the masters agree on the life of the metadata.
const service = "weedd.NamesRole"

const (
	methodReport peercall.Method[reportRequest, report]            = service + "/Report"
	methodChange peercall.Method[catalog.MetadataChange, struct{}] = service + "/Change"
	methodUse    peercall.Method[catalog.Use, useResponse]         = service + "/Use"
)

const (
	reportTimeout = 2 * time.Second // more than maxLag, for which a report may wait
	changeTimeout = 5 * time.Second
)

// reportRequest asks a master for its report.
type reportRequest struct {
	// Await is a log index. The master first waits for it, at most for maxLag.
	Await uint64 `json:"await,omitempty"`
	Terms bool   `json:"terms,omitempty"` // asks for report.Terms
	// ReadKeys has the master read its key file first.
	ReadKeys bool `json:"read_keys,omitempty"`
	Refusals bool `json:"refusals,omitempty"` // asks for those of report.SignIns
}

// report is what a master says about its part in the metadata.
type report struct {
	HasDirs       bool   `json:"has_dirs,omitempty"` // it runs no member, but has the directory of some founding
	Error         string `json:"error,omitempty"`
	HalfRecovered bool   `json:"half_recovered,omitempty"` // weedd recover was interrupted, and has its metadata in a directory that nothing opens
	AuditTrouble  string `json:"audit_trouble,omitempty"`

	Keys           []seal.KeyID `json:"keys,omitempty"` // of encryption; see keyring.Reading
	UnsavedKeys    []seal.KeyID `json:"unsaved_keys,omitempty"`
	KeyFileTrouble string       `json:"key_file_trouble,omitempty"`

	SetsTrash    bool  `json:"sets_trash,omitempty"` // see cluster.NamesMember
	TrashSeconds int64 `json:"trash_seconds,omitempty"`

	SignIns *signIns `json:"sign_ins,omitempty"` // nil from an older release

	// The rest is about its running member, if it has one.
	Founding    uint64  `json:"founding,omitempty"`
	RaftID      string  `json:"raft_id,omitempty"`
	Leads       bool    `json:"leads,omitempty"`
	Follows     bool    `json:"follows,omitempty"`  // it has heard the leader within maxLag, or leads
	Compared    bool    `json:"compared,omitempty"` // it has compared its log with that of the present leader
	HasMetadata bool    `json:"has_names,omitempty"`
	Voters      []voter `json:"voters,omitempty"` // as it knows them
	Applied     uint64  `json:"applied,omitempty"`
	Size        int64   `json:"size,omitempty"`
	Full        bool    `json:"full,omitempty"`
	Damage      string  `json:"damage,omitempty"`

	Logged   consensus.Position  `json:"log_end,omitzero"`
	Contents *cluster.S3Contents `json:"contents,omitempty"` // if it leads
	Targets  []cluster.S3Target  `json:"targets,omitempty"`  // if it leads

	Terms []consensus.TermStart `json:"terms,omitempty"` // if it leads
	// Remains is what weedd recover would make of its damaged metadata; nil if that is intact, or cannot be read.
	Remains *consensus.Remains `json:"remains,omitempty"`

	node     cluster.Node
	answered bool
}

type voter struct {
	RaftID string `json:"raft_id"`
	Addr   string `json:"addr"`
}

// runs reports whether the master has a running member of the present founding.
func (r report) runs(have catalog.Metadata) bool {
	return r.RaftID != "" && r.Founding == have.Founding
}

func (r report) leads(have catalog.Metadata) bool { return r.runs(have) && r.Leads }

func (r report) hasMetadata(have catalog.Metadata) bool { return r.runs(have) && r.HasMetadata }

// mayRecover reports whether the master has damaged metadata of which something may remain. An older
// release does not tell.
func (r report) mayRecover() bool { return r.Error != "" && (r.Remains == nil || r.Remains.Usable) }

// kept returns how far a recovery of its damaged metadata would reach; 0 if that is not known.
func (r report) kept() uint64 {
	if r.Remains == nil {
		return 0
	}
	return r.Remains.Kept
}

// register offers the service.
func register(to grpc.ServiceRegistrar, cat Catalog, own func(context.Context, reportRequest) report) {
	peercall.Register(to, service, []grpc.MethodDesc{
		methodReport.Handler(func(ctx context.Context, req reportRequest) (report, error) { return own(ctx, req), nil }),
		methodChange.Handler(func(ctx context.Context, change catalog.MetadataChange) (struct{}, error) {
			res, err := cat.Propose(ctx, catalog.Command{Metadata: &change})
			if err != nil {
				return struct{}{}, err
			}
			return struct{}{}, res.Err
		}),
		methodUse.Handler(func(ctx context.Context, use catalog.Use) (useResponse, error) { return serveUse(ctx, cat, &use) }),
	})
}

// peers calls the service of the masters. It calls this master like any other, so a disk that
// hangs here costs only a timeout.
type peers struct {
	conns   peercall.Conns
	catalog Catalog
}

// change has the catalog's leader apply a change.
func (p *peers) change(ctx context.Context, change catalog.MetadataChange) error {
	lead, ok := p.catalog.Leader()
	if !ok {
		return &cluster.NotLeaderError{}
	}
	_, err := call(ctx, p.conns, lead, methodChange, change, changeTimeout)
	return err
}

// reports asks the masters for their reports, without the optional parts.
func (p *peers) reports(ctx context.Context, masters []cluster.Node) []report {
	return p.ask(ctx, masters, reportRequest{})
}

// ask sends a request to the masters that are alive, all at once. It returns one report for each
// master, in which answered is false if that is down or silent.
func (p *peers) ask(ctx context.Context, masters []cluster.Node, req reportRequest) []report {
	reports := make([]report, len(masters))
	var calls sync.WaitGroup
	for i, n := range masters {
		reports[i].node = n
		if !n.Alive {
			continue
		}
		calls.Go(func() {
			r, err := call(ctx, p.conns, n, methodReport, req, reportTimeout)
			if err != nil {
				reports[i].Error = "it does not answer: " + err.Error()
				return
			}
			r.node, r.answered = n, true
			reports[i] = r
		})
	}
	calls.Wait()
	return reports
}

// leaderOf returns the report of the leader.
func leaderOf(have catalog.Metadata, reports []report) (report, bool) {
	i := slices.IndexFunc(reports, func(r report) bool { return r.leads(have) })
	if i < 0 {
		return report{}, false
	}
	return reports[i], true
}

// call calls a method of the master n once, and waits for it no longer than timeout.
func call[Req, Resp any](ctx context.Context, conns peercall.Conns, n cluster.Node, method peercall.Method[Req, Resp], req Req, timeout time.Duration) (Resp, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return method.Call(ctx, peercall.Connect(conns, n.Internal, n.ID, peercall.UseControl), req)
}
