//go:build e2e

package drill

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing/synctest"
	"time"

	"weedd/cluster"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/base/vnet/faultnet"
)

// This file has the steps that concern only S3, and what the other faults do to the metadata.

func (h *host) metadataDir() string { return filepath.Join(h.dataDir(), "names") }
func (h *host) gatewayPort() int    { return 9000 + h.member.Slot }
func (h *host) gatewayAddr() string { return fmt.Sprint(h.ip, ":", h.gatewayPort()) }

// metadataFiles returns the paths in the directory of the member that match a pattern.
func (h *host) metadataFiles(pattern string) []string {
	paths, err := filepath.Glob(filepath.Join(h.metadataDir(), "*", "member", pattern))
	h.w.must(err)
	return paths
}

func (w *world) masters() []*host {
	return slices.DeleteFunc(w.present(), func(h *host) bool { return !h.master })
}

// metadataState returns the state of the metadata as the first master that runs finds it.
func (w *world) metadataState() cluster.NamesState {
	for _, h := range w.masters() {
		if h.responsive() && h.process.Daemon() != nil {
			return h.process.Daemon().Metadata().State(context.Background())
		}
	}
	return cluster.NamesState{}
}

// freezeMetadata copies the files of the metadata at the moment of a crash. The files are on the real file system,
// where the dead daemon could still flush what it had in memory. thawMetadata undoes all that.
func (h *host) freezeMetadata() {
	if h.master && h.w.hasS3 && h.process != nil {
		synctest.Wait()
		h.w.must(copyDir(h.metadataDir()+".crash", h.metadataDir()))
		h.hasCrashImage = true
	}
}

func (h *host) thawMetadata() {
	if h.hasCrashImage {
		h.w.must(os.RemoveAll(h.metadataDir()))
		if err := os.Rename(h.metadataDir()+".crash", h.metadataDir()); !errors.Is(err, os.ErrNotExist) {
			h.w.must(err)
		}
		h.hasCrashImage = false
	}
}

// noteMetadataLost records that a host has no metadata any more, or none yet. All is lost if no master has any.
// Enough masters without state may found a cluster while the others are down. That has none of the metadata.
func (h *host) noteMetadataLost() {
	h.lacksMetadata = true
	stateless := slices.DeleteFunc(h.w.masters(), (*host).hasState)
	if h.master && h.w.hasS3 && len(stateless) >= strings.Count(h.w.shape.hosts, "m") {
		h.w.allowForgetting(h.w.chapter.firstFaultOrNow().Add(-replicationLag))
	}
	if h.master && h.w.hasS3 && !slices.ContainsFunc(h.w.masters(), func(o *host) bool { return !o.lacksMetadata }) {
		h.w.allowForgetting(time.Time{})
	}
}

// allowForgetting lets the metadata lose what was acknowledged since a time, until the cluster is whole.
func (w *world) allowForgetting(since time.Time) {
	w.objects.allowForgetting(since)
	w.team.endHistories()
}

// replicationLag is how far a master of a whole cluster may be behind.
const replicationLag = 2 * time.Second

// metadataKeptUntil returns a time before which this master has got every acknowledged change.
func (h *host) metadataKeptUntil() time.Time {
	if h.lacksMetadata {
		return time.Time{}
	}
	return h.w.chapter.firstFaultOrNow().Add(-replicationLag)
}

// enableS3 adds the section to all masters, and restarts one after the other.
func enableS3(w *world, _ *host, s step) {
	w.hasS3 = true
	w.announce()
	for _, h := range w.masters() {
		if h.process != nil {
			w.blame(map[bool]cause{true: stopped, false: died}[h.responsive()])
			h.stop()
			h.start()
			w.sleep(choose(s.pick, 0, time.Second, 3*time.Second))
		}
	}
}

// closeS3 restarts all masters without the section [s3], as a mistake in their configuration would.
func closeS3(w *world, _ *host, s step) {
	restartAll := func(lacksPorts bool) {
		w.lacksPorts = lacksPorts
		for _, h := range w.masters() {
			if h.responsive() {
				w.blame(stopped)
				h.stop()
				h.start()
			}
		}
	}
	restartAll(true)
	w.later(s.lasts, "S3 has its ports again", func() { restartAll(false) })
}

// loseMetadata removes the directory of the metadata from a master, from all but that one, or from all.
func loseMetadata(w *world, h *host, s step) {
	h = w.master(h)
	for _, other := range w.masters() {
		if choose(s.pick, other == h, other == h, other != h, true) {
			other.kill()
			other.reap()
			w.must(os.RemoveAll(other.metadataDir()))
			other.noteMetadataLost()
			w.startLater(min(s.lasts, 3*time.Second), other)
		}
	}
}

// damageMetadata destroys a part of the files of a master's metadata.
func damageMetadata(w *world, h *host, s step) {
	h = w.master(h)
	h.kill()
	h.reap()
	for _, path := range h.metadataFiles(choose(s.pick, "raft.db", "rows/MANIFEST-*", "raft-id")) {
		w.journal.note("destroy %s", path)
		if info, err := os.Stat(path); err == nil && s.pick/3%2 == 0 {
			w.must(os.WriteFile(path, randomData(w.s3.random, int(info.Size())), 0o600))
		} else {
			w.must(os.Remove(path))
		}
	}
	h.noteMetadataLost()
	w.startLater(min(s.lasts, 3*time.Second), h)
}

// growLog adds entries of 1 MB to the log of the metadata. The entries delete long keys that do not exist, and bypass
// the gateway, whose XML would cost most of the time.
func (w *world) growLog(entries int) {
	h := find(w.masters(), (*host).responsive)
	deletions := slices.Repeat([]metadata.Deletion{{Key: strings.Repeat("x", 1024)}}, metadata.MaxPage)
	for range entries {
		_, err := h.process.Daemon().Store().Do(context.Background(), metadata.Command{
			Caller: metadata.Caller{Admin: true}, Bucket: metadata.BucketRef{Name: bucketName}, DeleteObjects: &metadata.DeleteObjects{Objects: deletions},
		})
		w.must(err)
	}
}

// outrunMaster kills a master, and lets the log of the metadata grow until that needs a checkpoint.
func outrunMaster(w *world, h *host, _ step) {
	h = w.master(h)
	h.kill()
	w.sleep(11 * time.Second) // the log keeps more for a member that has answered lately
	w.growLog(72)             // it keeps 64 MiB
	w.sleep(2 * time.Second)
	installed := w.journal.installed.Load()
	h.start()
	w.await("a master that is far behind gets no checkpoint", func() error {
		if w.journal.installed.Load() == installed {
			return errors.New(h.String())
		}
		return nil
	})
}

// leadMetadata lets the leaders of the metadata hand over until a master leads, if that is possible.
func leadMetadata(w *world, h *host, _ step) {
	for range 20 {
		leader := w.host(-1)
		if leader == w.master(h) || !leader.responsive() || leader.process.Daemon() == nil {
			return
		}
		w.journal.note("%s hands the metadata over: %v", leader, leader.process.Daemon().Metadata().HandOver(context.Background()))
		w.sleep(300 * time.Millisecond)
	}
}

// depose has the leader of the metadata hand over while all that it hears comes late. So it learns of its successor
// only after that has deleted an object, and is asked for a listing meanwhile.
func depose(w *world, _ *host, s step) {
	const delay = 200 * time.Millisecond // less than a leader waits for responses
	old, c := w.host(-1), w.s3
	others := slices.DeleteFunc(w.masters(), func(h *host) bool { return h == old })
	if !c.ready.Load() || len(others) < 2 || !old.responsive() || old.process.Daemon() == nil {
		return
	}
	f, gateway, leader := w.objects.newFolder(), choose(s.pick, others...).gatewayAddr(), old.process.Daemon().Metadata()
	if !c.put(gateway, f, access{}, s3Request{body: drawBody(c.random)}) {
		return
	}
	for _, other := range others {
		w.link(other, old, faultnet.Link{Delay: delay}, time.Second)
	}
	w.operator.running.Go(func() { w.journal.note("%s hands the metadata over: %v", old, leader.HandOver(context.Background())) })
	time.Sleep(time.Millisecond)
	if c.delete(gateway, f, access{}) {
		time.Sleep(time.Millisecond) // requests of one instant count as concurrent
		c.list(old.gatewayAddr(), f, "")
	}
}

// master returns h if it is a master, and otherwise one that is.
func (w *world) master(h *host) *host {
	if h.master {
		return h
	}
	return choose(h.number, w.masters()...)
}

// addMaster adds a master to a cluster that has several.
func addMaster(w *world, _ *host, _ step) {
	if len(w.masters()) >= 3 && len(w.present()) < mostHosts {
		w.newHost("m", 0).start()
	}
}

// withS3 runs f beside the next steps, with a gateway and a new folder, unless S3 is not ready.
func (w *world) withS3(pick int, f func(gateway string, in *folder)) {
	if w.s3.ready.Load() {
		gateway, in := choose(pick, w.addresses.Load().gateways...), w.objects.newFolder()
		w.operator.running.Go(func() { f(gateway, in) })
	}
}

const (
	bucketTags = "<Tagging><TagSet><Tag><Key>story</Key><Value>drill</Value></Tag></TagSet></Tagging>"
	bucketCORS = "<CORSConfiguration><CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod></CORSRule></CORSConfiguration>"
)

// fillBucket gives the bucket settings, and objects that stay. By the pick, one of them is large enough for shards
// to save space, or has two parts.
func fillBucket(w *world, _ *host, s step) {
	r := w.s3.newRandom()
	w.withS3(s.pick, func(gateway string, f *folder) {
		w.s3.send(gateway, s3Request{method: http.MethodPut, path: "?tagging", body: []byte(bucketTags)})
		w.s3.send(gateway, s3Request{method: http.MethodPut, path: "?cors", body: []byte(bucketCORS)})
		w.s3.put(gateway, f, access{key: 0}, s3Request{body: drawBody(r), header: map[string]string{
			"Content-Type": "text/plain", "x-amz-meta-story": "drill", "x-amz-tagging": "kind=kept", "x-amz-acl": "public-read",
		}})
		body := largeBody(r)
		if w.shape.large { // a salvage owes only objects of one blob
			body = randomData(r, w.shape.blobSize())
		}
		w.s3.put(gateway, f, access{key: 1}, s3Request{body: body})
		switch s.pick % 4 {
		case 1:
			w.s3.put(gateway, f, access{key: 2}, s3Request{body: randomData(r, 14*chunkSize-100)})
		case 2:
			w.s3.uploadParts(gateway, f, access{key: 2}, completed, randomData(r, metadata.MinPartSize+16), drawBody(r))
		}
	})
}

// killUpload kills a gateway that has stored the first blob of an upload. That leaves an orphan.
func killUpload(w *world, h *host, s step) {
	h, body := w.master(h), largeBody(w.s3.random)
	w.withS3(0, func(_ string, f *folder) {
		w.s3.put(h.gatewayAddr(), f, access{}, s3Request{body: body, pause: time.Second})
	})
	w.sleep(500 * time.Millisecond)
	kill(w, h, s)
}

// damageObject stores an object, and damages each copy of it before any backup has it.
func damageObject(w *world, _ *host, s step) {
	body := randomData(w.s3.random, 1000)
	if w.s3.ready.Load() && w.s3.put(choose(s.pick, w.addresses.Load().gateways...), w.objects.newFolder(), access{}, s3Request{body: body}) {
		w.flipAllCopies(contentOf(body))
	}
}

// changeBucket gives the collection of the objects shards, or another replication.
func changeBucket(w *world, _ *host, s step) {
	store := w.metadataState().Store
	if store == "" {
		return
	}
	name := volume.ReservedCollection(store)
	if s.pick%2 == 1 {
		w.operator.background("code", "--collection", name)
		return
	}
	w.replicationChanged = true
	w.operator.background("replication", name, w.chooseReplication(s.pick/2))
}

// revokeKey adds a key, uses it at all gateways, and removes it. Its next request must be refused at each.
func revokeKey(w *world, _ *host, s step) {
	c := w.s3
	w.withS3(s.pick, func(_ string, f *folder) {
		key := newCredentials("guest" + strings.Trim(f.prefix, "/"))
		if !c.addKey(key, "--write", bucketName) {
			return
		}
		var using sync.WaitGroup
		for i, gateway := range w.addresses.Load().gateways {
			using.Go(func() {
				c.put(gateway, f, access{key: i % folderKeys}, s3Request{body: []byte(fmt.Sprint(key.name, " at ", gateway)), as: key})
			})
		}
		using.Wait()
		if w.operator.run("s3", "key", "remove", key.name) {
			w.objects.noteRevoked(key)
			c.checkRevoked(key)
		}
	})
}

func (c *s3Clients) checkRevoked(key credentials) {
	for _, gateway := range c.w.addresses.Load().gateways {
		for _, q := range []s3Request{{method: http.MethodGet, as: key}, {method: http.MethodDelete, path: "nothing", as: key}} {
			if r := c.send(gateway, q, s3error.InvalidAccessKeyID); r.ok() && !c.model.isForgetful() {
				c.w.fail(checkObjects, "the key %s was removed, and may still %s: %s", key.name, q.method, r)
			}
		}
	}
}
