package collector

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"weedd/cluster"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/upkeep/brake"
	"weedd/volume/base/pace"
)

const (
	// releaseLag is how long it may take until the masters' view shows the effect of a release.
	releaseLag = 4 * time.Second
	// While uploads wait, the steps begin at firstStep at most. They double up to maxSteps of those that the masters name.
	firstStep = 1 << 30
	maxSteps  = 4
	// stepMemory is after how long the last step has been enough.
	stepMemory = 5 * releaseLag
)

// Trash is what a Releaser works on.
type Trash struct {
	Metadata metadata.Store
	// View returns the leading master's view with a summary.
	View            func(context.Context) (cluster.View, error)
	LacksOpenVolume func() bool  // see Volumes
	RowLimit        func() int64 // in bytes; 0 while it is not known
}

// Releaser sets the brakes of the trash, and makes garbage of the trash that has expired or is in the way. It outlives terms.
type Releaser struct {
	opts     Options
	released *prometheus.CounterVec
}

// NewReleaser returns a Releaser. It starts nothing.
func NewReleaser(o Options) *Releaser {
	r := &Releaser{opts: o, released: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "weedd_s3_trash_released_bytes_total",
		Help: "Bytes that this master has released from the trash as the leader of the metadata, by reason: age, room, upload or rows.",
	}, []string{"reason"})}
	for _, reason := range []string{forAge, forRoom, forUpload, forRows} {
		r.released.WithLabelValues(reason)
	}
	return r
}

// The reasons for a release.
const (
	forAge    = "age"
	forRoom   = "room"
	forUpload = "upload"
	forRows   = "rows"
)

// Collectors is what the process registers with Prometheus.
func (r *Releaser) Collectors() []prometheus.Collector { return []prometheus.Collector{r.released} }

// Run works on a trash until ctx ends. It writes nothing while nothing is due. Calls must not overlap.
func (r *Releaser) Run(ctx context.Context, trash Trash) {
	l := &trashLoop{Releaser: r, Trash: trash, store: Store{Metadata: trash.Metadata}, polledAt: time.Now()}
	for pace.Sleep(ctx, pace.UntilTick(time.Second)) {
		isPoll := time.Since(l.polledAt) >= min(time.Minute, r.opts.GarbageAfter)
		if !isPoll && !l.isShort && !l.LacksOpenVolume() {
			continue
		}
		if isPoll {
			l.polledAt = time.Now()
		}
		if err := l.step(ctx, isPoll); err != nil && ctx.Err() == nil {
			r.opts.Log.Debug("cannot release trash now", "err", err)
		}
	}
}

// trashLoop is the work of a Releaser in one term.
type trashLoop struct {
	*Releaser
	Trash
	store Store

	polledAt   time.Time
	isShort    bool      // the masters have asked for room at the last look
	excess     int64     // the least that they have asked for since busyAt
	busyAt     time.Time // when room was last being made, or not needed
	uploadStep int64     // the last one
	uploadAt   time.Time // when that was taken

	summary *metadata.Summary // of this step, as are the trashes
	trashes []metadata.BucketTrash
}

// step does all that is due. Without isPoll it only makes room. The brakes come first, so that no release takes what they keep.
func (l *trashLoop) step(ctx context.Context, isPoll bool) error {
	l.isShort = false
	summary, err := l.store.summary(ctx)
	if err != nil || !summary.Trash.IsChosen { // even without rows a brake may be due, since delete markers remove nothing
		return err
	}
	excess, forUploads := l.claims(ctx, summary)
	if !isPoll && excess == 0 && forUploads == 0 {
		return nil
	}
	if err := l.readTrashes(ctx); err != nil {
		return err
	}
	if err := l.setBrakes(ctx); err != nil {
		return err
	}
	before := l.summary.Trash.Usage
	expired, expiryErr := l.expire(ctx) // its failure must not hold up uploads
	room, err := l.giveWay(ctx, forRoom, metadata.ReleaseTrash{Bytes: excess - expired.Bytes})
	if freed := expired.Bytes + room.Bytes; err == nil && !mayBeEnough(freed, forUploads) {
		_, err = l.giveWay(ctx, forUpload, metadata.ReleaseTrash{Bytes: forUploads - freed})
	}
	if limit := l.RowLimit(); err == nil && limit > 0 {
		_, err = l.giveWay(ctx, forRows, metadata.ReleaseTrash{RowBytes: before.RowBytes - expired.RowBytes - room.RowBytes - limit})
	}
	if excess > 0 || forUploads > 0 {
		l.busyAt, l.excess = time.Now(), 0
	}
	return cmp.Or(err, expiryErr)
}

// mayBeEnough reports whether so many freed bytes are worth a try of the waiting uploads, before more of a step goes.
// A trickle is not, or it would hold the uploads up for ever.
func mayBeEnough(freed, step int64) bool { return freed > step/8 }

// claims returns how many bytes are to go now for a tenth of free room or for rebuilds, and how many for waiting
// uploads. A claim counts only once it has lasted for releaseLag, since the masters learn late of garbage and of room.
func (l *trashLoop) claims(ctx context.Context, s metadata.Summary) (excess, forUploads int64) {
	view, err := l.View(ctx)
	if err != nil || view.S3 == nil || view.S3.Contents == nil {
		return 0, 0
	}
	claim, now := view.Space.Trash, time.Now()
	l.isShort = claim.Excess > 0 || claim.ForUploads > 0
	if l.excess == 0 && claim.ForUploads == 0 {
		l.busyAt = now
	}
	l.excess = min(cmp.Or(l.excess, claim.Excess), claim.Excess)
	hasGarbage := mayBeEnough(s.GarbageBytes, min(claim.ForUploads, firstStep)) && !view.S3.Contents.GarbageHeld
	goesFirst := claim.ForUploads > 0 && hasGarbage
	if goesFirst {
		l.busyAt, l.uploadAt = now, now
	}
	if now.Sub(l.busyAt) < releaseLag {
		return 0, 0
	}
	if claim.ForUploads == 0 {
		return l.excess, 0
	}
	if now.Sub(l.uploadAt) > stepMemory {
		l.uploadStep = 0
	}
	l.uploadStep, l.uploadAt = min(max(2*l.uploadStep, min(claim.ForUploads, firstStep)), maxSteps*claim.ForUploads), now
	return l.excess, l.uploadStep
}

func (l *trashLoop) readTrashes(ctx context.Context) (err error) {
	l.trashes, l.summary, err = metadata.AllTrashes(ctx, l.store.ask)
	return err
}

// now returns the time that the next command will have.
func (l *trashLoop) now() time.Time {
	if now := l.opts.Now(); now.After(l.summary.Now) {
		return now
	}
	return l.summary.Now
}

func (l *trashLoop) change(ctx context.Context, bucket string, change metadata.ChangeTrash) (metadata.Result, error) {
	return l.Metadata.Do(ctx, metadata.Command{Caller: metadata.Caller{Admin: true}, Bucket: metadata.BucketRef{Name: bucket}, ChangeTrash: &change})
}

func (l *trashLoop) setBrakes(ctx context.Context) error {
	hasSet := false
	for _, t := range l.trashes {
		set := brake.Decide(t, l.now())
		if set == nil {
			continue
		}
		if _, err := l.change(ctx, t.Bucket, metadata.ChangeTrash{SetBrake: set}); err != nil {
			return err
		}
		hasSet = true
	}
	if hasSet {
		return l.readTrashes(ctx)
	}
	return nil
}

// hasUnbraked reports whether a trash has a row that no brake keeps. A brake keeps all from some time on.
func (l *trashLoop) hasUnbraked(t metadata.BucketTrash) bool {
	return t.Usage.Rows > 0 && !t.Brake.Keeps(t.Oldest, l.now())
}

// expire releases what is older than the store keeps it. That pauses after a recovery.
func (l *trashLoop) expire(ctx context.Context) (sum metadata.TrashUsage, _ error) {
	for _, t := range l.trashes {
		if l.summary.IsRecovered() || !l.hasUnbraked(t) || l.now().Sub(t.Oldest) < l.summary.Trash.Lasts {
			continue
		}
		for isDue := true; isDue; {
			result, err := l.release(ctx, forAge, t.Bucket, metadata.ReleaseTrash{Of: metadata.ExpiredTrash})
			if err != nil {
				return sum, err
			}
			sum.Add(result.Released)
			isDue = result.More
		}
	}
	return sum, nil
}

func (l *trashLoop) release(ctx context.Context, reason, bucket string, r metadata.ReleaseTrash) (metadata.Result, error) {
	result, err := l.change(ctx, bucket, metadata.ChangeTrash{Release: &r})
	l.released.WithLabelValues(reason).Add(float64(result.Released.Bytes))
	return result, err
}

// giveWay releases so many bytes, or bytes of rows, before their time. It goes on with braked trash, unless it is only for room.
func (l *trashLoop) giveWay(ctx context.Context, reason string, want metadata.ReleaseTrash) (sum metadata.TrashUsage, _ error) {
	var unbraked int64 // of the bytes in sum
	for sum.Bytes < want.Bytes || sum.RowBytes < want.RowBytes {
		t, kind := l.next(reason)
		canBrakedWait := reason == forUpload && mayBeEnough(unbraked, want.Bytes)
		if t == nil || kind == metadata.AnyTrash && canBrakedWait {
			break
		}
		rest := metadata.ReleaseTrash{Of: kind, Bytes: want.Bytes - sum.Bytes, RowBytes: want.RowBytes - sum.RowBytes}
		result, err := l.release(ctx, reason, t.Bucket, rest)
		if err != nil {
			return sum, err
		}
		sum.Add(result.Released)
		if kind == metadata.UnbrakedTrash {
			unbraked += result.Released.Bytes
		} else {
			l.opts.Log.Info("the trash of an accident gives way", "bucket", t.Bucket, "objects", result.Released.Objects)
		}
		t.Usage.Bytes -= result.Released.Bytes
		t.Usage.RowBytes -= result.Released.RowBytes
		if result.Released.Rows == 0 { // the store has judged otherwise
			t.Usage = metadata.TrashUsage{}
		} else if !result.More { // it has no more of that kind, or that was enough
			if err := l.readTrashes(ctx); err != nil {
				return sum, err
			}
		}
	}
	if sum.Rows > 0 {
		l.opts.Log.Info("trash was released before its time", "for", reason, "objects", sum.Objects, "bytes", sum.Bytes)
	}
	return sum, nil
}

// next returns the trash that is the next to give way; nil if none may. That is the largest with unbraked rows. Of
// the braked ones it is that with the latest removal, so that an intruder's junk goes before what he has destroyed.
func (l *trashLoop) next(reason string) (*metadata.BucketTrash, metadata.TrashKind) {
	size := func(t *metadata.BucketTrash) int64 {
		if reason == forRows {
			return t.Usage.RowBytes
		}
		return t.Usage.Bytes
	}
	var unbraked, braked []*metadata.BucketTrash
	for i, t := range l.trashes {
		switch {
		case size(&t) <= 0 || reason != forRows && l.summary.HoldsAll(t):
		case l.hasUnbraked(t):
			unbraked = append(unbraked, &l.trashes[i])
		case reason != forRoom:
			braked = append(braked, &l.trashes[i])
		}
	}
	switch {
	case len(unbraked) > 0:
		return slices.MaxFunc(unbraked, func(a, b *metadata.BucketTrash) int { return cmp.Compare(size(a), size(b)) }), metadata.UnbrakedTrash
	case len(braked) > 0:
		return slices.MaxFunc(braked, func(a, b *metadata.BucketTrash) int { return a.Newest.Compare(b.Newest) }), metadata.AnyTrash
	}
	return nil, 0
}
