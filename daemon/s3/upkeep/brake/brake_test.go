package brake_test

import (
	"slices"
	"testing"
	"time"

	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/upkeep/brake"
)

var byProgram, byOther, byRule = metadata.Remover{Key: "program"}, metadata.Remover{Key: "other"}, metadata.Remover{Rule: "tidy"}

// newLabWithPhotos has 300 old objects, and 10 young ones that are listed first. It is noon.
func newLabWithPhotos(t *testing.T) *lab {
	l := newLab(t)
	l.add("photos/", 300, 4*mib)
	l.pass(28 * day)
	l.add("new/", 10, 4*mib)
	l.pass(2 * day)
	l.waitUntil(12 * time.Hour)
	return l
}

func (l *lab) versions() (all []metadata.Object) {
	return l.ask(metadata.Query{ListVersions: &metadata.ListVersions{Page: metadata.Page{Limit: metadata.MaxPage}}}).Objects
}

func (l *lab) deleteAllVersions() {
	for _, o := range l.versions() {
		l.pass(10 * time.Millisecond)
		l.do(l.other, metadata.Command{DeleteObjects: &metadata.DeleteObjects{Objects: []metadata.Deletion{{Key: o.Key, Version: o.Version}}}})
	}
}

func (l *lab) applyWrongRule() {
	l.do(l.other, metadata.Command{UpdateBucket: &metadata.UpdateBucket{Lifecycle: &[]s3rules.LifecycleRule{{ID: "tidy", ExpireDays: 1}}}})
	for batch := range slices.Chunk(l.versions(), metadata.MaxExpiries) {
		var c metadata.Expire
		for _, o := range batch {
			c.Items = append(c.Items, metadata.Expiry{Key: o.Key, Version: o.Version, Modified: o.Modified})
		}
		l.pass(time.Second)
		l.do(admin, metadata.Command{Expire: &c})
	}
}

func TestEachAccidentSetsTheBrake(t *testing.T) {
	for _, c := range []struct {
		name     string
		by       metadata.Remover
		accident func(*lab)
	}{
		{"a sync from an empty directory", byOther, func(l *lab) { l.removeAs(l.other, l.keys("")...) }},
		{"slow overwrites", byOther, func(l *lab) {
			for _, key := range l.keys("") {
				l.putAs(l.other, key, 4*mib)
				l.pass(time.Minute)
			}
		}},
		{"waves with long pauses", byOther, func(l *lab) {
			l.removeAs(l.other, l.keys("")[:70]...)
			l.pass(time.Hour)
			l.removeAs(l.other, l.keys("")...)
		}},
		{"deleted versions", byOther, (*lab).deleteAllVersions},
		{"a deleted bucket", byOther, func(l *lab) {
			l.deleteAllVersions()
			l.do(l.program, metadata.Command{DeleteBucket: new(struct{})})
		}},
		{"a wrong rule", byRule, (*lab).applyWrongRule},
	} {
		for kind, prepare := range map[string]func(*lab){
			"":                       func(*lab) {},
			", just before midnight": func(l *lab) { l.waitUntil(day - 1200*time.Millisecond) },
			", with many old versions": func(l *lab) {
				l.enableVersioning()
				for _, key := range l.keys("photos/") {
					l.putAs(l.program, key, mib)
				}
				l.do(admin, metadata.Command{ChangeTrash: &metadata.ChangeTrash{Empty: &metadata.TrashPage{}}})
				l.pass(8 * day)
			},
		} {
			t.Run(c.name+kind, func(t *testing.T) {
				l := newLabWithPhotos(t)
				prepare(l)
				l.wantBrake(c.by, func() { c.accident(l) })
			})
		}
	}
}

func TestAnAccidentIsToldFromThePrunesBeforeIt(t *testing.T) {
	weekly := pgBackRest{fullEvery: 7, keeps: 2, files: 120, walPerDay: 100 * mib}
	for name, night := range map[string]func(*lab, int){"restic": (*lab).restic, "kopia": (*lab).kopia, "pgBackRest": weekly.night} {
		for when, wait := range map[string]time.Duration{"on the same day": 12 * time.Hour, "on the next day": time.Hour} {
			t.Run(name+" "+when, func(t *testing.T) {
				l := newLab(t)
				l.nights(22, func(n int) { night(l, n) })
				l.waitUntil(wait)
				l.wantBrake(byOther, func() { l.removeAs(l.other, l.keys("")...) })
			})
		}
	}
}

// The bucket was empty when the day began, and a restore has brought objects with old dates since.
func TestAnAccidentNeverHasLostMoreThanThereWas(t *testing.T) {
	now := time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)
	all := metadata.Amount{Objects: 300, Bytes: 300 * mib}
	set := brake.Decide(metadata.BucketTrash{Today: metadata.DayOfLosses{Day: now.Truncate(day), Lost: all}}, now)
	if set == nil || set.Accident.Lost != all || set.Accident.Of != all {
		t.Fatalf("%+v", set)
	}
}

func TestAnUploadOfHalfTheBucketDoesNotHideItsDeletion(t *testing.T) {
	l := newLabWithPhotos(t)
	old := l.keys("")
	l.add("today/", 1, 600*mib)
	l.pass(time.Hour)
	l.wantBrake(byOther, func() { l.removeAs(l.other, old...) })
}

func TestTheLossOfMostObjectsSetsTheBrakeWhateverTheirSize(t *testing.T) {
	for name, c := range map[string]struct {
		size      int64
		meanwhile func(*lab)
	}{
		"small ones":            {2 * kib, func(*lab) {}},
		"empty ones":            {0, func(*lab) {}},
		"beside a large upload": {2 * kib, func(l *lab) { l.pass(2 * time.Minute); l.add("today/", 1, 10*mib) }},
		"in waves":              {2 * kib, func(l *lab) { l.pass(time.Hour) }},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			l.add("docs/", 300, c.size)
			l.add("video", 1, 100*mib)
			l.pass(10*day + 12*time.Hour)
			l.wantBrake(byOther, func() {
				l.removeAs(l.other, l.some("docs/", 60)...)
				c.meanwhile(l)
				l.removeAs(l.other, l.keys("docs/")...)
			})
		})
	}
}

func TestAnAccidentThatGoesOnTheNextDayBeganOnTheFirst(t *testing.T) {
	l := newLabWithPhotos(t)
	l.wantBrake(byOther, func() {
		l.removeAs(l.other, l.some("", 90)...)
		l.waitUntil(9 * time.Hour)
		l.removeAs(l.other, l.keys("")...)
	})
}

// Litestream deletes something every few seconds, and its uploads go on between the accident's deletions.
func TestAnAccidentBesideARunningProgramHasItsOwnBeginning(t *testing.T) {
	l := newLabWithPhotos(t)
	l.litestream(day, day)
	l.litestream(time.Hour, day)
	for range 100 {
		l.litestream(15*time.Second, day)
	}
	l.wantBrake(byOther, func() {
		for batch := range slices.Chunk(l.keys(""), 5) {
			l.removeAs(l.other, batch...)
			l.add("ltx/1/", 1, mib)
		}
	})
}

func TestAHeartbeatDoesNotMoveTheBeginningOfAnAccident(t *testing.T) {
	l := newLabWithPhotos(t)
	l.remove(l.some("photos/", 1)...)
	for range 60 {
		l.pass(time.Minute)
		l.putAs(l.program, "status", kib)
	}
	l.pass(time.Second)
	l.wantBrake(byOther, func() { l.removeAs(l.other, l.keys("")...) })
}

func TestABrakeRestsOnceItIsSetAndEndsWithAnAnswer(t *testing.T) {
	l := newLabWithPhotos(t)
	l.wantBrake(byOther, func() { l.removeAs(l.other, l.keys("")...) })
	for range 20 {
		l.litestream(time.Hour, day)
		if set := brake.Decide(l.trash(), l.now); set != nil {
			t.Fatalf("the brake is set again: %+v", set)
		}
	}
	l.do(admin, metadata.Command{ChangeTrash: &metadata.ChangeTrash{AnswerBrake: new(struct{})}})
	l.nights(2, func(int) {})
	if b := l.trash().Brake; b.Warns(l.now) || !b.Keeps(l.trash().Oldest, l.now) {
		t.Errorf("after the answer, the brake is %+v", b)
	}
}
