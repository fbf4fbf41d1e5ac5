//go:build e2e

package drill

import (
	"net/http"
	"time"
)

// This file holds small disks to their promise: deleting gives space back, and a disk of which at most half is live data
// takes overwrites for ever.

// With -small, a disk and the space that weedd leaves free are a 32nd of the least that the promise covers.
const (
	smallDisk       = diskSize / 32
	smallMinFree    = 64 << 20 / 32
	smallShardBlock = 1 << 20 / 32
	pieceSize       = chunkSize - 1000
	// roomLimit is how long a writer may have to wait for room.
	roomLimit = time.Minute
	// smallMachineDisk has volumes of just under 4 MiB. Shards grow by whole MiB, so smaller ones would gain nothing.
	smallMachineDisk = 56 << 20
)

// capacity returns the size of a new disk.
func (s shape) capacity() int64 {
	switch {
	case !s.small:
		return diskSize
	case s.machine:
		return smallMachineDisk
	}
	return smallDisk
}

// pieces are files or objects of one size, by number.
type pieces interface {
	put(n int) bool
	remove(n int) bool
}

type filePieces struct {
	w   *world
	all map[int]*file
}

func (p filePieces) put(n int) bool {
	c, a := p.w.clients, p.w.addresses.Load()
	data := randomData(c.random, pieceSize)
	if f := p.all[n]; f != nil {
		return c.write(choose(n, a.servers...), f, data)
	}
	f := &file{collection: "cold"}
	if c.submit(choose(n, a.masters...), "collection=cold", f, data) != nil {
		return false
	}
	p.all[n] = f
	return true
}

func (p filePieces) remove(n int) bool {
	c, server := p.w.clients, choose(n, p.w.addresses.Load().servers...)
	return c.delete(server, p.all[n]) || c.read(server, p.all[n]).status == http.StatusNotFound
}

type objectPieces struct {
	w       *world
	folders map[int]*folder
}

func (p objectPieces) find(n int) (gateway string, _ *folder, _ access) {
	if p.folders[n/folderKeys] == nil {
		p.folders[n/folderKeys] = p.w.objects.newFolder()
	}
	return choose(n, p.w.addresses.Load().gateways...), p.folders[n/folderKeys], access{key: n % folderKeys}
}

func (p objectPieces) put(n int) bool {
	gateway, f, a := p.find(n)
	return p.w.s3.put(gateway, f, a, s3Request{body: randomData(p.w.s3.random, pieceSize)})
}

func (p objectPieces) remove(n int) bool { return p.w.s3.delete(p.find(n)) }

// withPieces pauses the clients, and calls f with objects if S3 is on, and otherwise with files. room is how many the
// disks could hold.
func (w *world) withPieces(f func(p pieces, room int)) {
	if !w.shape.small {
		return
	}
	w.clients.pause()
	defer w.clients.start()
	copies := 1
	for _, digit := range w.shape.replication {
		copies += int(digit - '0')
	}
	room := len(w.addresses.Load().servers) * w.shape.disks * int(w.shape.capacity()) / copies / pieceSize
	if w.s3.ready.Load() {
		f(objectPieces{w, map[int]*folder{}}, room)
	} else {
		f(filePieces{w, map[int]*file{}}, room)
	}
}

// persist repeats a request for a piece, and reports whether it has succeeded within a time.
func (w *world) persist(limit time.Duration, request func(int) bool, n int) bool {
	for began := time.Now(); !request(n); w.sleep(2 * time.Second) {
		if time.Since(began) > limit {
			return false
		}
	}
	return true
}

func (w *world) mustPersist(what string, request func(int) bool, n int) {
	if !w.persist(roomLimit, request, n) {
		w.operator.status()
		w.fail(checkSpace, "%s has been refused for %v:\n%s", what, roomLimit, w.operator.lastStatus())
	}
}

// fillDisks writes until the disks are full. It deletes two pieces of three, and writes half as many new ones.
func fillDisks(w *world, _ *host, _ step) {
	w.withPieces(func(p pieces, room int) {
		stored := 0
		for w.persist(noticeTime, p.put, stored) {
			stored++
		}
		least := room / 2
		if w.shape.racks > 1 { // each volume may need a copy on the same host (limit 21)
			least = min(least, w.shape.disks*smallDisk/2/pieceSize)
		}
		if view, _ := w.operator.status(); stored < least || !view.RefusesUploads() {
			w.fail(checkSpace, "uploads fail after %d of %d pieces, and the status says %q", stored, room, view.Health())
		}
		if w.machine != nil {
			w.checkNotStuckInCopies()
		}
		var live []int
		for n := range stored {
			if n%3 == 0 {
				live = append(live, n)
			} else {
				w.mustPersist("a deletion on a full disk", p.remove, n)
			}
		}
		for n := stored; n < stored+stored/3; n++ {
			w.mustPersist("an upload after two thirds were deleted", p.put, n)
			live = append(live, n)
		}
		for _, n := range live {
			w.mustPersist("a deletion", p.remove, n)
		}
		if w.machine != nil { // until s3.garbage_after has passed, it warns that a dead disk's objects would not fit
			w.passTwoDays()
		}
	})
}

// checkNotStuckInCopies fails if a machine refuses uploads while coding could free much of its disks.
func (w *world) checkNotStuckInCopies() {
	view, _ := w.operator.status()
	if inShards, inCopies := view.Coding.Coded.Bytes, view.Coding.Plain.Bytes; inShards < 3*inCopies {
		w.fail(checkSpace, "uploads are refused with %d bytes in shards, and %d still in copies", inShards, inCopies)
	}
}

// overwriteDisks keeps a third of the disks live, and writes twice what they hold. The clients have a little, too.
func overwriteDisks(w *world, _ *host, _ step) {
	w.withPieces(func(p pieces, room int) {
		live := room / 3
		for i := range 2 * room {
			w.mustPersist("an overwrite on disks that are less than half full", p.put, i%live)
		}
		for n := range live {
			w.mustPersist("a deletion", p.remove, n)
		}
	})
}
