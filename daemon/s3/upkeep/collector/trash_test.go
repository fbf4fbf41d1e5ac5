package collector_test

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/upkeep/collector"
)

const week = 7 * day

// trashLab is a store with a trash of a week, whose garbage nothing collects.
type trashLab struct {
	*lab
	claims   cluster.TrashSpace
	rowLimit int64
	objects  int
}

func inTrashLab(t *testing.T, test func(*trashLab)) {
	inLab(t, func(_ *testing.T, l *lab) {
		l.must(metadata.Command{ChangeTrash: &metadata.ChangeTrash{KeepFor: new(week)}})
		l.must(metadata.Command{CreateBucket: &metadata.CreateBucket{}, Bucket: metadata.BucketRef{Name: "cache"}})
		test(&trashLab{lab: l})
	})
}

// lead lets a Releaser work for a while. Each call is a term.
func (l *trashLab) lead(d time.Duration) {
	ctx, cancel := context.WithTimeout(l.t.Context(), d+time.Second/2)
	defer cancel()
	defer time.Sleep(time.Second / 2) // the next term begins at a whole second again
	view := cluster.View{Space: cluster.ViewSpace{Trash: l.claims}, S3: &cluster.ViewS3{Contents: &cluster.S3Contents{GarbageHeld: l.summary().Holds > 0}}}
	collector.NewReleaser(collector.Options{GarbageAfter: garbageAfter, Now: time.Now, Log: slog.New(slog.DiscardHandler)}).Run(ctx, collector.Trash{
		Metadata:        l.metadata,
		View:            func(context.Context) (cluster.View, error) { return view, nil },
		LacksOpenVolume: func() bool { return l.claims != cluster.TrashSpace{} },
		RowLimit:        func() int64 { return l.rowLimit },
	})
}

// claim asks for room for as long as one release takes, and then collects the garbage.
func (l *trashLab) claim(claims cluster.TrashSpace) {
	l.claims = claims
	l.lead(5 * time.Second)
	l.claims = cluster.TrashSpace{}
	time.Sleep(garbageAfter)
	l.run(time.Minute)
}

// fill stores n objects, and returns a function that deletes them.
func (l *trashLab) fill(bucket string, n int) (remove func()) {
	var keys []metadata.Deletion
	for range n {
		l.objects++
		put := putCommand(fmt.Sprint(l.objects), l.store(1))
		put.Bucket.Name, keys = bucket, append(keys, metadata.Deletion{Key: put.PutObject.Key})
		l.must(put)
	}
	return func() {
		time.Sleep(time.Second)
		l.must(metadata.Command{Bucket: metadata.BucketRef{Name: bucket}, DeleteObjects: &metadata.DeleteObjects{Objects: keys}})
	}
}

// destroyPhotos deletes 200 objects that are older than a week.
func (l *trashLab) destroyPhotos() {
	remove := l.fill("photos", 200)
	time.Sleep(week + day)
	remove()
}

func (l *trashLab) trashOf(bucket string) metadata.BucketTrash {
	a, err := l.metadata.Store.Ask(l.t.Context(), metadata.Query{Caller: admin, Trashes: &metadata.Page{Prefix: bucket}})
	if err != nil || len(a.Trashes) == 0 {
		l.t.Fatal(a.Trashes, err)
	}
	return a.Trashes[0]
}

func (l *trashLab) wantTrash(when, bucket string, objects int64) {
	l.t.Helper()
	if got := l.trashOf(bucket).Usage.Objects; got != objects {
		l.t.Fatalf("%s, the trash of %s has %d objects; want %d", when, bucket, got, objects)
	}
}

func (l *trashLab) wantIdle(when string) {
	l.t.Helper()
	before := l.metadata.writes.Load()
	l.lead(5 * time.Minute)
	if writes := l.metadata.writes.Load() - before; writes > 0 {
		l.t.Fatalf("%s, %d commands were sent", when, writes)
	}
}

func TestTrashExpiresAfterItsTime(t *testing.T) {
	inTrashLab(t, func(l *trashLab) {
		l.fill("cache", metadata.MaxReleases+1)()
		time.Sleep(week - time.Hour)
		l.fill("cache", 3)()
		l.wantIdle("before a week has passed")
		time.Sleep(time.Hour)
		l.lead(time.Minute)
		l.wantTrash("after a week", "cache", 3)
		l.wantIdle("after the release")
	})
}

func TestTrashDoesNotExpireAfterARecovery(t *testing.T) {
	inTrashLab(t, func(l *trashLab) {
		l.fill("cache", 3)()
		l.must(metadata.Command{Recovered: &metadata.Recovered{Ceiling: l.volumes.Ceiling()}})
		time.Sleep(2 * week)
		l.wantIdle("after a recovery")
		l.claim(cluster.TrashSpace{ForUploads: blobSize})
		l.wantTrash("after an upload has waited", "cache", 2)
	})
}

func TestTheTrashOfAnAccidentStaysForAMonth(t *testing.T) {
	inTrashLab(t, func(l *trashLab) {
		l.destroyPhotos()
		l.lead(time.Minute)
		l.wantIdle("after the brake was set")
		time.Sleep(29 * day)
		l.wantIdle("after 29 days")
		time.Sleep(day)
		l.lead(time.Minute)
		l.wantTrash("after 30 days", "photos", 0)
	})
}

func TestTheLargestTrashGivesWayAndNoMoreThanIsAsked(t *testing.T) {
	inTrashLab(t, func(l *trashLab) {
		l.fill("photos", 20)()
		l.fill("cache", 50)()
		l.claims.Excess = 10 * blobSize
		l.lead(3 * time.Second)
		l.wantTrash("after a short lack of room", "cache", 50)
		l.claim(l.claims)
		l.wantTrash("after a lack of room", "cache", 40)
		l.wantTrash("after a lack of room", "photos", 20)
	})
}

func TestGarbageGoesBeforeTrash(t *testing.T) {
	inTrashLab(t, func(l *trashLab) {
		l.fill("cache", 50)()
		l.claims.ForUploads = 10 * blobSize
		l.lead(time.Minute)
		l.wantTrash("while the first step is still garbage", "cache", 40)
	})
}

func TestChurnSparesBrakedTrash(t *testing.T) {
	inTrashLab(t, func(l *trashLab) {
		l.destroyPhotos() // no poll sets its brake before the first lack of room
		destroyed := time.Now()
		l.fill("cache", 10)()
		l.claim(cluster.TrashSpace{Excess: 100 * blobSize})
		l.wantTrash("after a lack of room", "cache", 0)
		l.wantTrash("after a lack of room", "photos", 200)

		l.fill("cache", 10)()
		l.fill("photos", 30)()
		l.claim(cluster.TrashSpace{ForUploads: 10 * blobSize})
		l.wantTrash("after an upload has waited", "cache", 0)
		l.claim(cluster.TrashSpace{ForUploads: 30 * blobSize})
		l.wantTrash("after an upload has waited", "photos", 200)
		l.claim(cluster.TrashSpace{ForUploads: blobSize})
		l.wantTrash("after one more has", "photos", 199)
		if newest := l.trashOf("photos").Newest; newest.After(destroyed) {
			l.t.Errorf("the junk of %v has stayed", newest)
		}
	})
}

func TestBrakedTrashGoesOnlyIfOtherTrashHasNotHelped(t *testing.T) {
	for name, c := range map[string]struct {
		junk   int
		claims cluster.TrashSpace
		left   int64
	}{
		"a third of a step":        {10, cluster.TrashSpace{ForUploads: 30 * blobSize}, 200},
		"the same, for a tenth":    {10, cluster.TrashSpace{ForUploads: 30 * blobSize, Excess: 30 * blobSize}, 200},
		"a trickle of little junk": {1, cluster.TrashSpace{ForUploads: 30 * blobSize}, 171},
	} {
		t.Run(name, func(t *testing.T) {
			inTrashLab(t, func(l *trashLab) {
				l.destroyPhotos()
				l.fill("cache", c.junk)()
				l.claim(c.claims)
				l.wantTrash("after one step", "photos", c.left)
			})
		})
	}
}

func TestTrashThatABackupHoldsIsNotReleasedInVain(t *testing.T) {
	inTrashLab(t, func(l *trashLab) {
		l.fill("photos", 5)()
		time.Sleep(time.Second)
		l.must(metadata.Command{Hold: &metadata.Hold{ID: "backup", For: time.Hour}})
		l.fill("cache", 50)()
		l.claims.ForUploads = 10 * blobSize
		l.lead(time.Minute)
		l.wantTrash("of what was deleted before the backup", "photos", 0)
		l.wantTrash("of what was deleted during the backup", "cache", 50)
		l.wantIdle("while all is held")
	})
}

func TestTheRowsOfTheTrashAreBounded(t *testing.T) {
	inTrashLab(t, func(l *trashLab) {
		l.destroyPhotos()
		l.fill("cache", 300)()
		l.rowLimit = l.trashOf("photos").Usage.RowBytes
		l.lead(time.Minute)
		l.wantTrash("at the limit", "cache", 0)
		l.wantTrash("at the limit", "photos", 200)
		l.wantIdle("at the limit")
		l.rowLimit /= 2
		l.lead(time.Minute)
		if rows := l.summary().Trash.Usage.RowBytes; rows > l.rowLimit || rows < l.rowLimit*9/10 {
			l.t.Errorf("the rows take %d bytes, and the limit is %d", rows, l.rowLimit)
		}
	})
}
