package supervisor

import (
	"encoding/gob"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"weedd/daemon"
	"weedd/daemon/config"
)

// On a busy machine the preparation takes seconds, and a worker that is silent for that long counts as hanging.
func TestAWorkerReportsWhileItsNodeIsPrepared(t *testing.T) {
	connections, theirs, err := socketPair(unix.SOCK_STREAM)
	if err != nil {
		t.Fatal(err)
	}
	defer theirs.Close()
	defer connections.Close()
	w := &work{connections: connections, news: newLatest[struct{}](), toWrite: newLatest[order]()}
	w.Prepare = func(config.Config, *daemon.Options) {
		w.change(func() { w.report.Sight.Path = "/mnt/disk1" })
		<-t.Context().Done()
		runtime.Goexit() // no node is to open
	}
	orders := make(chan order, 1)
	defer close(orders)
	orders <- order{Config: &config.Config{}}
	link, theirLink := net.Pipe()
	defer link.Close()
	go w.obey(orders, gob.NewEncoder(theirLink))

	must(0, link.SetDeadline(time.Now().Add(killAfter)))
	if err := gob.NewDecoder(link).Decode(new(report)); err != nil {
		t.Fatalf("no report: %v", err)
	}
}

func TestANodeEndsWhenItsDirectoryIsGoneOrAnother(t *testing.T) {
	for _, isExchanged := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "weedd-node")
			must(0, os.Mkdir(dir, 0o750))
			ended := make(chan error)
			go func() { ended <- awaitUnmount(dir) }()
			hasEnded := func() bool {
				select {
				case <-ended:
					return true
				case <-time.After(4*reportInterval + time.Millisecond):
					return false
				}
			}
			if hasEnded() {
				t.Fatal("it has ended without a cause")
			}
			must(0, os.Rename(dir, dir+".old"))
			if isExchanged {
				must(0, os.Mkdir(dir, 0o750))
			}
			if !hasEnded() {
				t.Fatalf("it goes on; exchanged: %v", isExchanged)
			}
		})
	}
}
