//go:build e2e

package drill

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"weedd/cluster"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// This file checks, while faults are in effect, that an object with a living copy is readable.

const checkReadable = "readable"

// checkLivingCopies reads at one gateway that has the metadata. No client runs, and the faults in held go on. It fails only
// for what lasts, since a copy may be dropped between the look at its disk and the read.
func (w *world) checkLivingCopies(held []ending) {
	if !w.s3.ready.Load() || w.objects.isForgetful() || w.chapter.has(moved) {
		return
	}
	masters := w.masters()
	for i := range masters {
		gateway := choose(int(w.shape.seed%100)+i, masters...)
		isServed, err := w.readLivingObjects(gateway, held)
		for tries := 1; err != nil && tries < 3; tries++ {
			w.journal.note("%v", err)
			w.sleep(noticeTime)
			isServed, err = w.readLivingObjects(gateway, held)
		}
		if err != nil {
			w.fail(checkReadable, "%v", err)
		}
		if isServed {
			return
		}
	}
}

// readLivingObjects returns an error for the first object that a gateway does not serve, although it finds the object,
// and each blob has a living copy.
func (w *world) readLivingObjects(gateway *host, held []ending) (isServed bool, _ error) {
	items, ok := gateway.tryExport()
	if !ok {
		return false, nil
	}
	view, _ := w.operator.status()
	living, bucket, count := w.livingCopies(view, gateway, held), "", 0
	for _, item := range items {
		if item.Bucket != nil {
			bucket = item.Bucket.Name
		}
		if item.Object == nil || bucket != bucketName || !living.hasObject(item, w.objects.body(item.Object.ETag)) {
			continue
		}
		count++
		r := w.s3.sender.send(gateway.gatewayAddr(), s3Request{method: http.MethodGet, path: item.Object.Key})
		if r.ok() && !bytes.Equal(r.body, w.objects.body(r.etag())) {
			w.fail(checkObjects, "%s has %d wrong bytes: %s", item.Object.Key, len(r.body), r)
		}
		if r.ok() {
			continue
		}
		head := w.s3.sender.send(gateway.gatewayAddr(), s3Request{method: http.MethodHead, path: item.Object.Key})
		if !head.ok() || head.etag() != item.Object.ETag || strings.Contains(r.refusal.Message, "encryption key") {
			return false, nil
		}
		return true, fmt.Errorf("living copies have the blobs %v of %s, and it cannot be read: %s", item.Blobs, item.Object.Key, r)
	}
	w.journal.note("%s serves the %d objects that have living copies", gateway, count)
	return true, nil
}

// tryExport returns the metadata, if h is up, has its encryption keys, and reaches the leader of the metadata.
func (h *host) tryExport() (items []metadata.Item, ok bool) {
	if !h.responsive() || h.process.Daemon() == nil || h.wrongKeys != nil {
		return nil, false
	}
	ctx, cancel := context.WithTimeout(context.Background(), faultDelay)
	defer cancel()
	rows, err := h.process.Daemon().Metadata().Snapshot(ctx)
	if err != nil {
		return nil, false
	}
	err = metadata.Export(rows, func(item metadata.Item) error { items = append(items, item); return nil })
	return items, errors.Join(err, rows.Close()) == nil
}

// livingCopies returns the whole copies, in sync or not, of the volumes that exist, on the hosts that work for a gateway.
// A host that has set a volume aside, or has it twice, may not serve the files that the drill has read.
func (w *world) livingCopies(view cluster.View, gateway *host, held []ending) stored {
	living, disks := stored{}, w.readDisks()
	for id := range entries(view) {
		for _, c := range disks[id] {
			i := slices.IndexFunc(view.Nodes, func(n cluster.ViewNode) bool { return string(n.ID) == c.host.nodeID() })
			if i < 0 || c.log != nil || !c.host.works(view.Nodes[i]) || hasLinkFault(held, gateway, c.host) {
				continue
			}
			isAside := slices.ContainsFunc(view.Nodes[i].Aside, func(a volume.SetAside) bool { return a.Volume == id && !a.Moved })
			isTwice := slices.ContainsFunc(disks[id], func(o *storedCopy) bool { return o != c && o.host == c.host })
			if !isAside && !isTwice {
				living[id] = append(living[id], c)
			}
		}
	}
	return living
}

// works reports whether h runs as the node n of the cluster, and can read all its disks.
func (h *host) works(n cluster.ViewNode) bool {
	isFaulty := func(d *disk) bool { return d.dead || d.unmounted || d.littered || d.delay > 0 || len(d.broken) > 0 }
	isRefused := func(d volume.DiskReport) bool { return d.Trouble() != "" && !d.Full }
	return h.responsive() && n.Alive && len(n.Disks) == len(h.disks) && !slices.ContainsFunc(h.disks, isFaulty) && !slices.ContainsFunc(n.Disks, isRefused)
}

func hasLinkFault(held []ending, a, b *host) bool {
	return slices.ContainsFunc(held, func(e ending) bool {
		return e.what == linkName(a, b) || e.what == linkName(b, a)
	})
}

// hasObject reports whether some copy has each blob of an object.
func (s stored) hasObject(item metadata.Item, body []byte) bool {
	for _, blob := range slices.Concat(item.Blobs...) {
		if int64(len(body)) < blob.Size || !s.holds(blob.ID, contentOf(body[:blob.Size])) {
			return false
		}
		body = body[blob.Size:]
	}
	return true
}
