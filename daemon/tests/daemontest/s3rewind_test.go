package daemontest_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/metadata"
)

var printedRewind = regexp.MustCompile(`(?m)^  weedd (s3 rewind .*)$`)

// lastRewind returns the last command that a text advises.
func lastRewind(t *testing.T, text string) string {
	t.Helper()
	found := printedRewind.FindAllStringSubmatch(text, -1)
	if found == nil {
		t.Fatalf("no command in\n%s", text)
	}
	return strings.ReplaceAll(found[len(found)-1][1], "'", "")
}

// folder returns the keys and ETags under a prefix of the bucket photos.
func (h *s3BackupHost) folder(prefix string) (keys string) {
	for _, o := range h.ask(metadata.Query{Bucket: metadata.BucketRef{Name: "photos"}, ListObjects: &metadata.Page{Prefix: prefix, Limit: metadata.MaxPage}}).Objects {
		keys += o.Key + " " + o.ETag + "\n"
	}
	return keys
}

func (h *s3BackupHost) wantFolder(prefix, want string) {
	h.t.Helper()
	if got := h.folder(prefix); got != want {
		h.t.Fatalf("the folder has\n%swant\n%s", got, want)
	}
}

func TestTheDayAfterABadSync(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 3, twoCopies)
		master := " --master " + h.c.Nodes[0].Self.MasterHTTP + "," + h.c.Nodes[1].Self.MasterHTTP
		rewind := "s3 rewind s3://photos/2026/ --at 90s" + master
		h.run(1, rewind, "Versioning is not enabled")
		h.s3("PUT", "/photos/2026/old.jpg", "from before versioning")
		h.s3("PUT", "/photos?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
		h.s3("PUT", "/photos/2026/cat.jpg", "a cat")
		h.s3("PUT", "/photos/2026/cat.jpg.txt", "about a cat")
		h.putInParts("/photos/2026/film.mp4", "a film")
		good := h.folder("2026/")
		time.Sleep(2 * time.Minute)

		h.s3("DELETE", "/photos/2026/film.mp4", "")
		for _, key := range []string{"2026/cat.jpg", "2026/cat.jpg.txt", "2026/old.jpg", "2026/new.jpg", "2026x"} {
			h.s3("PUT", "/photos/"+key, "ransom")
		}
		bad := h.folder("")
		h.run(0, rewind+" --limit 1", "back to an older version: 3\n  2026/cat.jpg\n  and 2 more", "back from deletion: 1", "may have expired", "  2026/new.jpg\n", "would change 4 keys")
		h.run(0, "s3 rewind s3://photos/2026/cat.jpg --at 90s"+master, "would change 1 key,")
		h.run(1, "s3 rewind s3://photos/2026 --at 90s"+master, "must end with a slash")
		h.run(1, "s3 rewind s3://photos --at 2100-01-01"+master, "in the future")
		h.run(2, "s3 rewind s3://photos --at yesterday"+master, "is not a time")
		h.run(0, "s3 bucket set photos --quota-bytes 80B"+master)
		h.run(1, rewind+" --apply", "quota has room for", "nothing was changed yet")
		h.run(0, "s3 bucket set photos --quota-bytes 0"+master)
		h.wantFolder("", bad)

		apply := lastRewind(t, h.run(0, rewind+" --remove-newer"))
		undo := lastRewind(t, h.run(0, apply, "changed 5 keys"))
		h.wantFolder("2026/", good)
		h.wantObject("/photos/2026x", "ransom")
		h.run(0, apply, "nothing to change")

		// The undo is interrupted, and is repeated while the first master is down.
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := h.c.Dial(ctx, network, addr)
			return interruptingConn{conn, interrupt}, err
		}
		if out := h.command(ctx, dial, undo); out.Exit == 0 || !strings.Contains(out.Text(), "this goes on with it") {
			t.Fatalf("the interrupted command says %s", out.Text())
		}
		h.c.Nodes[0].Stop()
		h.run(0, undo)
		h.c.Nodes[0].Start()
		h.c.AwaitMetadata()
		h.wantFolder("", bad)

		h.s3("PUT", "/photos/2026/cat.jpg", "a new cat")
		var result struct {
			Actions map[string]struct{ Count int }
			Undo    string
		}
		if err := json.Unmarshal([]byte(h.run(0, apply+" --json")), &result); err != nil || fmt.Sprint(result.Actions) != "map[changed:{5}]" {
			t.Errorf("an old preview has done %+v, %v", result, err)
		}
	})
}

// interruptingConn interrupts its command once that has asked for changes.
type interruptingConn struct {
	net.Conn
	interrupt func()
}

func (c interruptingConn) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte(`"apply":true`)) {
		defer c.interrupt()
	}
	return c.Conn.Write(b)
}

func TestARewindThatDoesNotFitChangesNothing(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		a := smallDisks{nodes: 3, disk: scaledDisk, object: 256 << 10, way: byVersions, writers: 4}.start(t)
		a.add(a.half())
		time.Sleep(10 * time.Second)
		for i := range a.stored {
			a.mustSend(http.MethodDelete, fmt.Sprint("/docs/", i), nil)
		}
		flags := " --at 5s --apply --master " + a.node(0).Self.MasterHTTP
		if err := a.c.Weedd("s3 rewind s3://docs"+flags).Want(1, "the store has room for", "nothing was changed yet"); err != nil {
			t.Fatal(err)
		}
		if err := a.c.Weedd("s3 rewind s3://docs/1"+flags).Want(0, "changed 1 key"); err != nil {
			t.Fatal(err)
		}
	})
}
