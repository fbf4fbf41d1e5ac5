//go:build e2e

package drill

import (
	"context"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

var (
	teamKey    = newCredentials("team")
	visitorKey = newCredentials("visitor") // it has only what a policy gives it
)

// A feature is one use of S3, in a bucket of its own.
type feature interface {
	bucket() string
	// prepare sets the bucket up, unless that was done, and begins a history. The cluster is whole.
	prepare(gateway string)
	// act sends a request or a few.
	act(r *rand.Rand, gateway string)
	// endHistory is called before the metadata may forget.
	endHistory()
	// noteLoss is called before a version of a key is deleted, because a fault has destroyed it.
	noteLoss(key string)
	// checkWhole checks the metadata. If it could forget, it has kept all before keptUntil, which may be zero.
	checkWhole(gateway string, keptUntil time.Time)
	// checkRestored checks the cluster into which a complete run was restored.
	checkRestored(run *savedRun, restored place)
}

// team is the clients that use versions, locks, lifecycle rules, quotas, policies, the trash and a replica.
type team struct {
	w         *world
	random    *rand.Rand // for the goroutine of the steps
	locks     *lockFeature
	lifecycle *lifecycleFeature
	replica   *replicaFeature // nil without a second site
	trash     *trashFeature   // nil without a trash
	features  []feature

	isActive      atomic.Bool // the buckets are prepared, and the metadata has not forgotten since
	hadWrongClock atomic.Bool // a master
	wasPrepared   bool
	hasLoss       bool     // in this chapter
	sent          sync.Map // from an ETag to its first time.Time
}

func newTeam(w *world) *team {
	t := &team{w: w, random: rand.New(rand.NewPCG(w.shape.seed, 6)), locks: newLockFeature(w), lifecycle: &lifecycleFeature{w: w}}
	if w.shape.team {
		t.features = []feature{newVersionFeature(w), t.locks, t.lifecycle, newQuotaFeature(w), newPolicyFeature(w)}
	}
	if w.shape.secrets {
		t.features = append(t.features, &secretFeature{w: w, acked: map[secret]time.Time{}})
	}
	if w.shape.trash > 0 {
		t.trash = &trashFeature{w: w}
		t.features = append(t.features, t.trash)
	}
	if w.shape.site != "" {
		t.replica = &replicaFeature{w: w}
		t.features = append(t.features, t.replica)
	}
	return t
}

func (t *team) gateway() string { return choose(t.random.IntN(100), t.w.addresses.Load().gateways...) }

func (t *team) at(bucket string) place { return place{t.w.s3, t.gateway(), bucket} }

// doubtsTime reports whether a wrong clock may have been that of the only member of the metadata (limit 7).
func (t *team) doubtsTime() bool {
	return t.hadWrongClock.Load() && (len(t.w.addresses.Load().masters) < 3 || t.w.objects.hasEverForgotten())
}

// judged returns the features whose promises hold.
func (t *team) judged() (all []feature) {
	for _, f := range t.features {
		if needsTime := f == feature(t.locks) || f == feature(t.lifecycle); !needsTime || !t.doubtsTime() {
			all = append(all, f)
		}
	}
	return all
}

// prepare is called on a whole cluster, so that no setting is ever in doubt.
func (t *team) prepare() {
	if len(t.features) == 0 || !t.w.hasS3 {
		return
	}
	if !t.w.s3.addKey(teamKey, "--create-buckets") || !t.w.s3.addKey(visitorKey) {
		t.w.fail(checkStatus, "the cluster is whole, and takes no key")
	}
	for _, f := range t.judged() {
		f.prepare(t.gateway())
	}
	t.wasPrepared, t.hasLoss = true, false
	t.isActive.Store(true)
}

// start starts a client for each gateway.
func (t *team) start(ctx context.Context, running *sync.WaitGroup) {
	for i := 0; i < clientCount && t.isActive.Load(); i++ {
		r := rand.New(rand.NewPCG(t.random.Uint64(), 0))
		running.Go(func() {
			keepActing(ctx, r, 2500, func(r *rand.Rand) { t.act(r, choose(i, t.w.addresses.Load().gateways...)) })
		})
	}
}

func (t *team) act(r *rand.Rand, gateway string) {
	if t.isActive.Load() {
		oneOf(r, t.judged()...).act(r, gateway)
	}
}

// crowd starts requests at all gateways within a time.
func (t *team) crowd(within time.Duration) {
	for i := 0; i < 9 && t.isActive.Load(); i++ {
		r, gateway := rand.New(rand.NewPCG(t.random.Uint64(), 0)), choose(i, t.w.addresses.Load().gateways...)
		t.w.clients.running.Go(func() {
			time.Sleep(time.Duration(r.Int64N(int64(within))))
			t.act(r, gateway)
		})
	}
}

// remember records the bytes of a version before they are sent, and returns their ETag.
func (t *team) remember(body []byte) string {
	etag := t.w.objects.remember(etagOf(body), body)
	t.sent.LoadOrStore(etag, time.Now())
	return etag
}

func (t *team) firstSent(etag string) time.Time {
	stored, _ := t.sent.Load(etag)
	sent, _ := stored.(time.Time)
	return sent
}

func (t *team) endHistories() {
	t.isActive.Store(false)
	for _, f := range t.features {
		f.endHistory()
	}
}

// checkMetadata ends the histories, and checks them. The cluster is whole, and no client runs.
func (t *team) checkMetadata() {
	if !t.wasPrepared {
		return
	}
	var keptUntil time.Time
	if m := t.w.objects; m.isForgetful() && !t.hasLoss && !t.w.chapter.has(restored) { // restored masters may decide anew (limit 2)
		keptUntil = m.sureBefore(time.Now())
	}
	for _, f := range t.judged() {
		f.checkWhole(t.gateway(), keptUntil)
	}
	if t.isActive.Load() {
		checkUsage(t)
	}
}

func (t *team) readAll() {
	for _, f := range t.judged() {
		if t.isActive.Load() {
			t.at(f.bucket()).readAll(checkVersions, t.w.objects)
		}
	}
}

// checkLater checks what the days at rest must have changed, and what they must have kept.
func (t *team) checkLater() {
	if t.w.shape.team && t.isActive.Load() && !t.doubtsTime() {
		t.lifecycle.awaitExpiry(t.gateway())
		t.locks.deleteUnlocked(t.gateway())
	}
}

func (t *team) checkRestored(run *savedRun, other *world) {
	if !run.s3.hasTeam || run.Metadata.Missing.Any() {
		return
	}
	for _, f := range t.judged() {
		restored := place{other.s3, other.addresses.Load().gateways[0], f.bucket()}
		f.checkRestored(run, restored)
		restored.readAll(checkBackup, t.w.objects)
	}
}

// clearChangingSettings clears the settings that clients change during a backup. The histories check those.
func clearChangingSettings(b *metadata.Bucket) {
	switch b.Name {
	case versionBucket:
		b.Versioning = ""
	case policyBucket:
		b.Policy, b.PublicPolicy = "", false
	case lifecycleBucket:
		for i := range b.Lifecycle {
			b.Lifecycle[i].ID = ""
		}
	}
}

// deleteLost deletes a version whose bytes a fault has destroyed. It is nil if it has expired meanwhile.
func (t *team) deleteLost(bucket string, o *metadata.Object) {
	if o == nil {
		return
	}
	t.hasLoss = true
	for _, f := range t.features {
		if f.bucket() == bucket {
			f.noteLoss(o.Key)
		}
	}
	t.delete(t.at(bucket), o)
}

// delete deletes a version as its owner can: it ends a legal hold, bypasses governance, and waits for compliance.
func (t *team) delete(p place, o *metadata.Object) {
	v, lock := version{key: o.Key, id: string(o.Version)}, o.Meta.Lock
	if v.id == "" {
		v.id = nullID
	}
	if lock.LegalHold != nil && *lock.LegalHold {
		p.mustSend(holdRequest(v, false), s3error.NoSuchVersion)
	}
	if lock.Retention.Mode == metadata.Compliance {
		t.w.sleep(lock.Retention.Until.Add(storeTimeLag).Sub(t.w.now()))
	}
	q := s3Request{method: http.MethodDelete, path: versionPath(v)}
	if lock.Retention.Mode == metadata.Governance {
		q.header = map[string]string{bypassHeader: "true"}
	}
	p.mustSend(q)
}

// deleteAll reads all versions a last time, and deletes them.
func (t *team) deleteAll() {
	t.readAll()
	bucket := ""
	for _, item := range t.w.exportAll() {
		if item.Bucket != nil {
			bucket = item.Bucket.Name
		} else if item.Object != nil && bucket != bucketName {
			t.delete(t.at(bucket), item.Object)
		}
	}
}
