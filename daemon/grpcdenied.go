package daemon

import (
	"sync"
	"time"

	"weedd/cluster/masterpb"
	"weedd/volume/volumepb"
)

// deniedFor is how long a refused delete stays a problem. Filers repeat theirs after 5 min,
// and then at doubling intervals.
const deniedFor = time.Hour

// deletes lists the methods by which a filer frees space. It does not tell its own clients if
// they are refused.
var deletes = map[string]bool{
	volumepb.VolumeServer_BatchDelete_FullMethodName: true,
	masterpb.Seaweed_CollectionDelete_FullMethodName: true,
}

// deniedDeleter is a host whose deletes this node has refused lately. It keeps to the first
// one, so that clients cannot flood the gossip. Safe for concurrent use.
type deniedDeleter struct {
	announce func(host string) // "" for none

	mu     sync.Mutex
	host   string
	forget *time.Timer // nil before the first host
	closed bool
}

func (d *deniedDeleter) note(host string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.closed:
	case d.host == "":
		d.host, d.forget = host, time.AfterFunc(deniedFor, d.clear)
		d.announce(host)
	case d.host == host && d.forget.Stop():
		d.forget.Reset(deniedFor)
	}
}

func (d *deniedDeleter) clear() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.closed {
		d.host = ""
		d.announce("")
	}
}

// Close ends the announcements.
func (d *deniedDeleter) Close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed = true; d.forget != nil {
		d.forget.Stop()
	}
	return nil
}
