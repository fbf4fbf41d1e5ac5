//go:build e2e

package drill

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"path"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing/synctest"
	"time"

	"weedd/volume"
	"weedd/volume/store/format"
)

// This file checks that the cluster comes to rest, and gives back what it no longer needs.

// usage is what the daemons hold.
type usage struct {
	hosts      int
	copies     int            // of the volumes of S3, which cannot be deleted
	openFiles  map[bool]int   // the most on one host, by whether it is a volume server
	goroutines map[string]int // by the function that has started them
}

var (
	creator = regexp.MustCompile(`(?m)^created by (weedd/(?:volume|cluster)/\S+)`)
	perPeer = regexp.MustCompile(`/(volumepeer|masterpeer|consensus)\.`) // these keep a stream to each node that they have called
)

func stacks() string {
	buffer := make([]byte, 2048*runtime.NumGoroutine())
	return string(buffer[:runtime.Stack(buffer, true)])
}

func (w *world) measure() usage {
	synctest.Wait()
	u := usage{hosts: len(w.present()), openFiles: map[bool]int{}, goroutines: map[string]int{}}
	for _, h := range w.present() {
		open := h.openFiles()
		for _, d := range h.disks {
			for name := range d.fs.Files() {
				switch ext := path.Ext(name); {
				case !volume.IsReserved(collectionOf(name)), strings.HasPrefix(name, "/cut/"):
				case ext == ".wckpt":
					u.copies++
				case ext == ".idx" || holdsRecords(name):
					open--
				}
			}
		}
		u.openFiles[h.server] = max(u.openFiles[h.server], open)
	}
	for _, m := range creator.FindAllStringSubmatch(stacks(), -1) {
		u.goroutines[m[1]]++
	}
	return u
}

// exceeds returns an error if u is more than an empty cluster needs. Each host may have one
// goroutine more of each kind: some start on first use, and some only pass by.
func (u usage) exceeds(empty usage) (err error) {
	for server, n := range u.openFiles {
		if n > empty.openFiles[server]+1 {
			err = errors.Join(err, fmt.Errorf("a host has %d open files, and had %d", n, empty.openFiles[server]))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(u.goroutines)) {
		n, was := u.goroutines[name], empty.goroutines[name]
		most := ((was+empty.hosts-1)/empty.hosts + 1) * u.hosts
		if perPeer.MatchString(name) {
			most *= u.hosts
		}
		if n > most+u.copies {
			err = errors.Join(err, fmt.Errorf("%s has %d goroutines, and had %d", name, n, was))
		}
	}
	return err
}

// await fails the check of rest unless f returns nil within recoveryLimit.
func (w *world) await(what string, f func() error) {
	for began := time.Now(); ; w.sleep(min(time.Second+time.Since(began)/5, 30*time.Second)) {
		err := f()
		if err == nil {
			return
		}
		if time.Since(began) > recoveryLimit {
			w.operator.status("--whole")
			w.fail(checkRest, "%s:\n%v", what, err)
		}
	}
}

// checkRest deletes everything: first file by file, then by collection. No client runs.
func (w *world) checkRest(empty usage) {
	w.blame(operated)
	w.await("work goes on without clients", w.idle)
	w.deleteFiles()
	master := w.addresses.Load().masters[0]
	w.await("the collections cannot be deleted", func() error {
		for _, name := range collections {
			if status := w.operator.request(master, "/col/delete?collection="+name); status != http.StatusNoContent && status != http.StatusBadRequest {
				return fmt.Errorf("%s: status %d", name, status)
			}
		}
		return nil
	})
	w.checkS3Rest()
	for _, h := range w.present() {
		if slices.ContainsFunc(h.disks, func(d *disk) bool { return d.littered }) {
			w.blame(stopped)
			h.stop()
			h.start()
			w.followAdvice()
		}
	}
	w.await("no event says how to delete these", w.deleteKeptTails)
	w.await("all is deleted, and this is left", func() error { return errors.Join(w.leftovers(), w.measure().exceeds(empty)) })
}

// deleteKeptTails deletes what recovery has cut off and kept, as the events say. It returns an error for each
// such folder that no event names.
func (w *world) deleteKeptTails() (err error) {
	events := sync.OnceValue(func() string {
		stdout, _, _ := w.operator.exec(nil, w.operator.withMasters("events", "--since", "0")...)
		return string(stdout)
	})
	for _, h := range w.present() {
		for _, d := range h.disks {
			for name := range d.fs.Files() {
				switch folder := path.Dir(name); {
				case !strings.HasSuffix(folder, "-kept") || path.Ext(name) != ".dat":
				case strings.Contains(events(), "rm -r "+d.path+folder+","):
					w.journal.note("rm -r %s:%s%s", h, d.path, folder)
					d.fs.Unlink(name)
				default:
					err = errors.Join(err, fmt.Errorf("%s:%s%s", h, d.path, name))
				}
			}
		}
	}
	return err
}

// idle returns an error if a daemon logs anything, or the masters decide anything, for a while.
func (w *world) idle() error {
	before, _ := w.operator.status()
	lines := w.journal.lines.Load()
	w.sleep(12 * time.Second) // longer than the shortest pause before any retry
	after, _ := w.operator.status()
	was := entries(before)
	for id, e := range entries(after) {
		if e.Version != was[id].Version {
			return fmt.Errorf("the entry of volume %d changes", id)
		}
	}
	if w.journal.lines.Load() != lines {
		return errors.New("the daemons keep logging")
	}
	return nil
}

// deleteFiles deletes the files one by one, and checks that their space comes back and takes
// new ones.
func (w *world) deleteFiles() {
	a, deleted := w.addresses.Load(), map[content]*file{}
	w.setFreeSpace(map[bool]int64{true: 40 << 20, false: diskSize}[w.shape.tight])
	for i, f := range w.files.list() {
		if f.acked != gone && f.ttl == 0 {
			for _, c := range append(f.chunks, f.acked) {
				deleted[c] = f
			}
			w.await("a healthy cluster does not delete a file", func() error {
				if w.clients.delete(choose(i, a.servers...), f) || w.clients.read(a.servers[0], f).status == http.StatusNotFound {
					return nil
				}
				return errors.New(f.id.String())
			})
		}
	}
	w.await("deleted files keep their space", func() error {
		w.operator.request(a.masters[0], "/vol/vacuum?garbageThreshold=0.001")
		for _, h := range w.present() {
			for _, d := range h.disks {
				files, names := volumeFiles(d)
				for _, name := range slices.DeleteFunc(names, func(name string) bool { return !holdsRecords(name) }) {
					for _, r := range parseLog(files[name]) {
						if f := deleted[r.content]; f != nil && f.id.Key == r.key && r.content.size > chunkSize/8 {
							return fmt.Errorf("%s is still in %s:%s%s", f.id, h, d.path, name)
						}
					}
				}
			}
		}
		return nil
	})
	w.setFreeSpace(diskSize)
	if w.chapter.ever&(stateLost|restored) == 0 { // a volume that was taken over may get no new ids (R26, limit 3)
		w.await("emptied volumes take no files", w.emptiedAreOpen)
	}
	w.await("an emptied cluster takes no files", func() error {
		return w.clients.submit(a.masters[0], "collection=hot", &file{collection: "hot"}, []byte("a new beginning"))
	})
}

// emptiedAreOpen returns an error for a volume that compaction has emptied, and that is still full.
func (w *world) emptiedAreOpen() error {
	view, _ := w.operator.status()
	for _, v := range view.Volumes {
		e := v.Entry
		if e.State == volume.StateFull && e.Generation > 0 && e.Spec.TTL.IsZero() && e.Coding == nil && v.Sum().Size < chunkSize {
			return fmt.Errorf("volume %d has %d bytes", e.Volume, v.Sum().Size)
		}
	}
	return nil
}

func (w *world) setFreeSpace(free int64) {
	if free < diskSize {
		w.blame(diskTrouble)
	}
	for _, h := range w.present() {
		for _, d := range h.disks {
			d.size = d.fs.Used() + free
			d.apply()
		}
	}
}

// leftovers returns an error for each file of a volume on the disks. The tails in cut/ are
// kept for a week on purpose, and the collection of S3 cannot be deleted.
func (w *world) leftovers() (err error) {
	objects := volume.ReservedCollection(w.metadataState().Store)
	for _, h := range w.present() {
		for _, d := range h.disks {
			for _, name := range slices.Sorted(maps.Keys(d.fs.Files())) {
				if path.Ext(name) == format.ExtFailure && w.chapter.ever&damaged != 0 { // a copy has failed after its files were removed (limit 5)
					continue
				}
				if !holdsRecords(name) && slices.Contains(d.removed, baseOf(name)) { // limit 5
					continue
				}
				if !strings.HasPrefix(name, "/.weedd-") && !strings.HasPrefix(name, "/cut/") && name != "/vol_dir.uuid" &&
					(path.Dir(name) != "/" || collectionOf(name) != objects) {
					err = errors.Join(err, fmt.Errorf("%s:%s%s", h, d.path, name))
				}
			}
		}
	}
	return err
}
