package metarole

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// gate is a metadata.Store that keeps a command out of the log until all members can decode it. The members
// of the metadata are the masters. So it first has the catalog record the command's protocol version, which
// the catalog does only if all masters have that version, and after which it admits no older master.
type gate struct {
	metadata.Store
	peers *peers
	hold  func() time.Duration // how long a request may wait
}

// Do implements metadata.Store. While a master is too old for c, the error is a *cluster.UpgradeError.
func (g gate) Do(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	c.PolicyVersion = c.NeededPolicyVersion()
	revised, err := g.revises(ctx, &c)
	if err != nil {
		return metadata.Result{}, err
	}
	c.Revised = revised
	if !revised {
		c = c.Unrevised()
	}
	if version := c.Version(); version > metadata.FirstVersion {
		if err := g.requireVersion(ctx, version); err != nil {
			return metadata.Result{}, err
		}
	}
	return g.Store.Do(ctx, c)
}

// revises reports whether c gets the decisions of metadata.RevisedVersion. Once it uses them, the cluster cannot
// downgrade to an earlier release. So until the catalog has recorded that version, only a command whose outcome
// depends on them asks for it. If a master is too old, a command that can do without is decided the old way.
func (g gate) revises(ctx context.Context, c *metadata.Command) (bool, error) {
	switch dependence := c.Dependence(); {
	case dependence == metadata.NeedsRevision, g.hasRecorded(metadata.RevisedVersion):
		return true, nil
	case dependence == metadata.Independent:
		return false, nil
	case dependence == metadata.DiffersWithPolicy:
		if has, err := g.hasPolicy(ctx, c.Bucket); !has {
			return false, err
		}
	}
	err := g.requireVersion(ctx, metadata.RevisedVersion)
	if _, tooOld := errors.AsType[*cluster.UpgradeError](err); tooOld {
		return false, nil
	}
	return true, err
}

// hasPolicy reports whether a bucket has a policy. A missing bucket is no error here: the command
// itself must be refused, so that its blobs become garbage.
func (g gate) hasPolicy(ctx context.Context, bucket metadata.BucketRef) (bool, error) {
	answer, err := g.Store.Ask(ctx, metadata.Query{Caller: metadata.Caller{Admin: true}, Bucket: bucket, GetBucket: new(policy.GetBucketPolicy)})
	if s3error.CodeOf(err) == s3error.NoSuchBucket {
		return false, nil
	}
	return err == nil && answer.Bucket.Policy != "", err
}

// Ask implements metadata.Store. If the leader is too old to decode a query with a referer, it asks again
// without. Such a leader has no policy that needs one. No query prevents a downgrade.
//
// The writes of a session need metadata.RevisedVersion. So that no session begins that could read but not write, its
// queries are refused while a master is known to be too old, or while ctx demands that a downgrade stays possible.
func (g gate) Ask(ctx context.Context, q metadata.Query) (metadata.Answer, error) {
	if q.Caller.Session != nil && !g.hasRecorded(metadata.RevisedVersion) {
		if err := cmp.Or(g.peers.checkVersions(metadata.RevisedVersion), cluster.CheckWayBack(ctx, metadata.FirstVersion, metadata.RevisedVersion)); err != nil {
			return metadata.Answer{}, err
		}
	}
	if q.GetBucket != nil && *q.GetBucket == policy.GetBucketNotification && !g.hasRecorded(metadata.RevisedVersion) {
		q.GetBucket = new(policy.ListBucket) // an older leader knows only this action for it, and no bucket has rules yet
	}
	answer, err := g.Store.Ask(ctx, q)
	if (q.WithFolders || q.ForVisitor) && errors.Is(err, volume.ErrBadRequest) { // a leader that cannot decode these answers as it always has
		q.WithFolders, q.ForVisitor = false, false
		return g.Ask(ctx, q)
	}
	if (q.WithMetadata || q.OnlyListable) && errors.Is(err, volume.ErrBadRequest) { // without these its answer would be wrong
		return answer, s3error.New(s3error.ServiceUnavailable, "The master that leads is too old for this listing. Try again once all masters are upgraded.")
	}
	if q.Caller.Referer == "" || !errors.Is(err, volume.ErrBadRequest) || g.hasRecorded(metadata.RevisedVersion) {
		return answer, err
	}
	q.Caller.Referer = ""
	return g.Store.Ask(ctx, q)
}

func (g gate) hasRecorded(version uint8) bool {
	cat, _ := g.peers.catalog.Catalog()
	return cat.Version() >= version
}

// requireVersion has the catalog record that a protocol version is in use, unless it has already. It returns a
// *cluster.UpgradeError if a master is too old, and waits for a leader of the catalog as long as a request may.
func (g gate) requireVersion(ctx context.Context, version uint8) error {
	ctx, cancel := context.WithTimeout(ctx, g.hold())
	defer cancel()
	for {
		cat, changed := g.peers.catalog.Catalog()
		if cat.Version() >= version {
			return nil
		}
		err := g.peers.use(ctx, version)
		if _, tooOld := errors.AsType[*cluster.UpgradeError](err); err == nil || tooOld || errors.Is(err, volume.ErrWayBack) {
			return err
		}
		await(ctx, catchUpRetry, changed, nil)
		if ctx.Err() != nil {
			return fmt.Errorf("%w: the masters have not confirmed that all of them know this command: %v", volume.ErrUnavailable, err)
		}
	}
}

// useResponse is the outcome of a catalog.Use.
type useResponse struct {
	Waits *cluster.UpgradeError `json:"waits,omitempty"`
}

// checkVersions returns a *cluster.UpgradeError if a master is known to be older than a version.
func (p *peers) checkVersions(version uint8) error {
	for _, n := range p.catalog.Masters() {
		if n.Version != 0 && n.Version < version {
			return &cluster.UpgradeError{Version: version, Masters: []string{n.MasterHTTP}}
		}
	}
	return nil
}

// use has the catalog's leader record a version.
func (p *peers) use(ctx context.Context, version uint8) error {
	if err := p.checkVersions(version); err != nil { // as the leader, such a master would not know the call
		return err
	}
	cat, _ := p.catalog.Catalog()
	if err := cluster.CheckWayBack(ctx, cat.Version(), version); err != nil {
		return err
	}
	lead, ok := p.catalog.Leader()
	if !ok {
		return &cluster.NotLeaderError{}
	}
	resp, err := call(ctx, p.conns, lead, methodUse, catalog.Use{Version: version}, changeTimeout)
	if err == nil && resp.Waits != nil {
		return resp.Waits
	}
	return err
}

func serveUse(ctx context.Context, cat Catalog, use *catalog.Use) (useResponse, error) {
	res, err := cat.Propose(ctx, catalog.Command{Use: use})
	if waits, ok := errors.AsType[*cluster.UpgradeError](err); ok {
		return useResponse{Waits: waits}, nil
	}
	if err != nil {
		return useResponse{}, err
	}
	return useResponse{}, res.Err
}
