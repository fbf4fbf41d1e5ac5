//go:build e2e

package drill

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"reflect"
	"slices"
	"strings"
	"time"

	"weedd/daemon/s3/metadata"
	"weedd/volume/base/vnet/faultnet"
)

// This file is the second site, its faults, and the check of its mirror.

const (
	// checkMirror fails if the mirror lacks an object, or changes after a recovery before the operator agrees.
	checkMirror = "mirror"

	mirrorName   = "offsite"
	mirrorBucket = "mirror" // of bucketName
)

var mirrorKey = newCredentials("mirror")

// A site is a second cluster on the story's network, with an encryption key of its own. It has the mirror and the
// replica, and no clients. It skips no days, since senders sign by the Date of its answers, which net/http takes from
// fake time. Only the goroutine of the steps uses it.
type site struct {
	*world
	source *world

	kept      map[versionKey]string // the ETag of each version that the replica ever had
	leftovers map[string]bool       // keys that a fault may have left in the mirror
	hold      *mirrorHold           // nil unless the mirror may have to stand still
	founding  uint64                // of the metadata of the source, when the operator has last agreed

	mayMissRemovals bool // after an overflow or a restore of the site; no comparison makes up for them (limit 8)
}

// A mirrorHold is what the mirror had when its source was rolled back.
type mirrorHold struct {
	objects map[string]metadata.Object
	isDue   bool // else only if the source has taken the recovered metadata
}

func (w *world) foundSite() {
	dir, err := os.MkdirTemp(w.dir, "site")
	w.must(err)
	s := smallShape(w.shape.seed, shape{hosts: w.shape.site, replication: "000", s3: true, sealed: true})
	if strings.Count(s.hosts, "v") > 1 {
		s.replication = "001"
	}
	other := newWorld(s, dir, w.journal, w.net)
	other.prefix, other.lastIP = "site-", 200
	other.found()
	w.site = &site{world: other, source: w, kept: map[versionKey]string{}, leftovers: map[string]bool{}}
	w.site.furnish()
}

// furnish gives a new site its keys and buckets.
func (s *site) furnish() {
	if !s.s3.addKey(teamKey, "--create-buckets") || !s.s3.addKey(sourceKey) {
		s.source.fail(checkStatus, "the second site takes no key")
	}
	s.at(mirrorBucket).create(false)
	s.at(replicaBucket).create(false)
	s.s3.addKey(mirrorKey, "--write", mirrorBucket)
}

func (s *site) at(bucket string) place { return place{s.s3, s.addresses.Load().gateways[0], bucket} }

// targetFlags returns the flags for a target that copies a bucket to a place.
func (w *world) targetFlags(kind, bucket string, to place, as credentials) []string {
	profile := fmt.Sprintf("[default]\naws_access_key_id = %s\naws_secret_access_key = %s\n", as.accessKey, as.secret)
	return []string{"--" + kind, "http://" + to.gateway + "/" + to.bucket, "--bucket", bucket, "--credentials", w.writeSecret(kind, profile)}
}

// prepare adds the targets that the source lacks.
func (s *site) prepare() {
	w := s.source
	s.followAdvice()
	s.releaseMirror()
	if !w.hasTarget(replicaName) {
		s.accept()
	}
	w.addTarget(replicaName, w.targetFlags("replica", replicaBucket, s.at(replicaBucket), sourceKey)...)
	w.addTarget(mirrorName, append(w.targetFlags("mirror", bucketName, s.at(mirrorBucket), mirrorKey), "--deletes")...)
}

// check is called when the source says that the site lacks nothing.
func (s *site) check() {
	s.checkReplica()
	s.checkMirror()
	s.checkMembers()
	s.checkNothingIsPlain()
}

func byKey(objects []metadata.Object) map[string]metadata.Object {
	all := map[string]metadata.Object{}
	for _, o := range objects {
		all[o.Key] = o
	}
	return all
}

func (s *site) mirrored() map[string]metadata.Object {
	return byKey(s.versionsByBucket()[mirrorBucket])
}

// checkMirror allows for a late request only after a fault. A comparison then heals what it has overwritten, and
// leaves what it has brought back (limit 8).
func (s *site) checkMirror() {
	w := s.source
	hadFault := w.chapter.upsets > 0 || w.chapter.has(^operated) || w.objects.hasEverForgotten() || s.mayMissRemovals
	want, limit := byKey(w.versionsByBucket()[bucketName]), map[bool]time.Duration{true: 3 * recoveryLimit}[hadFault]
	var err error
	if !w.persist(limit, func(int) bool { err = s.compareMirror(want); return err == nil }, 0) {
		w.fail(checkMirror, "the source has no backlog, and %v", err)
	}
	for key := range s.mirrored() {
		if _, exists := want[key]; !exists && !hadFault && !s.leftovers[key] {
			w.fail(checkMirror, "%s is deleted, and the mirror has it", key)
		} else if !exists {
			s.leftovers[key] = true
		}
	}
	w.mustRun("s3", "target", "compare", mirrorName)
}

func (s *site) compareMirror(want map[string]metadata.Object) error {
	have := s.mirrored()
	for _, key := range slices.Sorted(maps.Keys(want)) {
		a, b := have[key], want[key]
		body := s.source.objects.body(b.ETag)
		if a.Key == "" || a.ETag != b.ETag && a.ETag != etagOf(body) || !reflect.DeepEqual(a.Meta.Tags, b.Meta.Tags) {
			return fmt.Errorf("the mirror has\n%+v instead of\n%+v", a, b)
		}
		if r := s.at(mirrorBucket).mustSend(s3Request{method: http.MethodGet, path: key}); !bytes.Equal(r.body, body) {
			return fmt.Errorf("the mirror has %d wrong bytes as %s", len(r.body), key)
		}
		s.objects.remember(a.ETag, body)
	}
	return nil
}

// holdMirror is called when the source was rolled back, and before it can send anything.
func (s *site) holdMirror(isDue bool) {
	if s != nil {
		s.followAdvice()
		s.noteVersions()
		s.hold = &mirrorHold{s.mirrored(), isDue}
	}
}

// releaseMirror is called when the operator agrees that the mirror follows again.
func (s *site) releaseMirror() {
	founding := s.source.metadataState().Founding
	if s.hold != nil && (s.hold.isDue || founding != s.founding) {
		s.journal.note("compare the mirror with the %d objects that it had when its source was rolled back", len(s.hold.objects))
		have := s.mirrored()
		for key, had := range s.hold.objects {
			if have[key].ETag != had.ETag {
				s.fail(checkMirror, "the source was rolled back, and has changed %s from %q to %q without the operator", key, had.ETag, have[key].ETag)
			}
		}
	}
	s.hold, s.founding = nil, founding
}

// limitBacklog lets the feeds of the mirror and the replica overflow within seconds.
func limitBacklog(w *world, _ *host, _ step) {
	w.site.mayMissRemovals = true
	for _, t := range w.targets() {
		if t.Kind.IsCopy() {
			t.BacklogLimit = 8
			_, err := w.masters()[0].process.Daemon().Store().Do(context.Background(), metadata.Command{
				Caller: metadata.Caller{Admin: true}, PutTarget: &metadata.PutTarget{Target: t, Replace: true},
			})
			w.must(err)
		}
	}
}

// linkSites changes all links between the sites for a while. With oneWay, only the answers are hit.
func (w *world) linkSites(l faultnet.Link, lasts time.Duration, oneWay bool) {
	if w.site == nil {
		return
	}
	w.upsetTarget()
	for _, h := range w.masters() {
		for _, other := range w.site.masters() {
			w.link(other, h, l, lasts)
			if !oneWay {
				w.link(h, other, l, lasts)
			}
		}
	}
}

func cutSite(w *world, _ *host, s step) {
	w.linkSites(faultnet.Link{Cut: true}, s.lasts, s.pick%2 == 1)
}

func slowSite(w *world, _ *host, s step) {
	w.linkSites(choose(s.pick, slowLinks...), s.lasts, false)
}

// freezeSite lets all hosts of the second site take connections, and answer nothing.
func freezeSite(w *world, _ *host, s step) {
	if w.site != nil {
		w.upsetTarget()
		w.site.blame(partitioned)
		for _, h := range w.site.present() {
			freeze(w, h, s)
		}
	}
}

// killSite hits the leader of the second site's metadata.
func killSite(w *world, _ *host, s step) {
	if w.site != nil {
		h := w.site.host(-1)
		w.upsetTarget()
		w.site.blame(died | partitioned | powerLost)
		choose(s.pick, h.kill, h.powerOff)()
		w.later(s.lasts, "start "+h.String(), h.start)
	}
}
