package lifecycle

import (
	"context"
	"time"

	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
)

// noteEvery is after how many steps a pass notes its progress in the metadata. The next leader repeats a
// shorter pass.
const noteEvery = 20

// pass is one walk over the keys of a bucket that its rules cover.
type pass struct {
	bucket metadata.BucketRef
	rules  uint64               // metadata.Lifecycle.Changed
	day    time.Time            // on which it began
	next   *metadata.ScanCursor // nil once it is complete

	steps   int
	noted   bool // the metadata has its progress, so it must learn of its end
	expired map[s3rules.ExpiryKind]int64
	bytes   int64
}

// notedPass returns the pass whose progress an earlier leader has stored in the metadata. If none has,
// the pass counts as complete on no day, so requeue begins it.
func notedPass(l metadata.Lifecycle) *pass {
	return &pass{bucket: l.Bucket, rules: l.Changed, day: l.Progress.Day, next: l.Progress.Next, noted: true}
}

func (p *pass) isComplete() bool { return p.next == nil }

func (p *pass) begin(day time.Time) {
	*p = pass{bucket: p.bucket, rules: p.rules, day: day, next: new(metadata.ScanCursor)}
}

// step scans the next page of the bucket, deletes what is due by the time at and not locked, and returns what has
// expired. Every noteEvery steps it also stores its progress, so that the next leader can go on from there. A pass that
// has stored progress stores its end too. After an error p is unchanged, and the step can be repeated.
func (p *pass) step(ctx context.Context, store metadata.Store, at time.Time) ([]metadata.Expired, error) {
	a, err := store.Ask(ctx, metadata.Query{Caller: admin, Bucket: p.bucket, Scan: &metadata.Scan{At: at, From: *p.next}})
	if err != nil {
		return nil, err
	}
	var expire metadata.Expire
	for _, item := range a.Scanned.Due {
		if !item.Locked {
			expire.Items = append(expire.Items, item.Expiry)
		}
	}
	next := a.Scanned.Next // nil at the end of the bucket
	if (p.steps+1)%noteEvery == 0 || p.noted && next == nil {
		expire.Rules, expire.Progress = p.rules, &metadata.ScanProgress{Day: p.day, Next: next}
	}
	var result metadata.Result
	if len(expire.Items) > 0 || expire.Progress != nil {
		if result, err = store.Do(ctx, metadata.Command{Caller: admin, Bucket: p.bucket, Expire: &expire}); err != nil {
			return nil, err
		}
	}
	p.next = next
	p.steps++
	p.noted = p.noted || expire.Progress != nil
	p.count(result.Expired)
	return result.Expired, nil
}

func (p *pass) count(expired []metadata.Expired) {
	for _, x := range expired {
		if p.expired == nil {
			p.expired = map[s3rules.ExpiryKind]int64{}
		}
		p.expired[x.Kind]++
		p.bytes += x.Size
	}
}
