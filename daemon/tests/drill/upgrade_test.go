//go:build e2e

package drill

import "time"

// upgrade restarts one host after the other with this build's protocol version. Until the last, nobody can finalize
// that, and until somebody does, the masters must keep their files as the old release reads them.
func upgrade(w *world, _ *host, _ step) {
	hosts := w.present()
	defer w.clients.start()
	for i, h := range hosts {
		if i == len(hosts)-1 {
			w.clients.pause() // their conditional deletions would rule out a downgrade
		}
		if w.operator.run("finalize", "--yes") {
			w.fail(checkStatus, "the upgrade was finalized before that of %s", h)
		}
		h.stop()
		h.upgraded = true
		h.start()
		w.sleep(3 * time.Second)
	}
	for _, h := range w.masters() {
		if len(h.metadataFiles("journal")) > 0 {
			w.fail(checkStatus, "%s has begun a journal while the cluster can be downgraded", h)
		}
	}
}

func finalize(w *world, _ *host, _ step) {
	if !w.operator.run("finalize", "--yes") {
		w.fail(checkAdvice, "weedd finalize has failed after the upgrade of all hosts")
	}
}
